/** Tells work that nobody waits for when it has to stop for work that somebody does wait for. */
export class RightOfWay {
  #claims = 0;
  #unclaimed = new AbortController();

  /** Is aborted by the next claim. While one lasts, it is aborted already. */
  get signal(): AbortSignal {
    return this.#unclaimed.signal;
  }

  /** Claims the way until `work` is over, and returns `work`. */
  claimFor<T>(work: Promise<T>): Promise<T> {
    this.#claims += 1;
    this.#unclaimed.abort();
    void Promise.allSettled([work]).then(() => this.#release());
    return work;
  }

  #release(): void {
    this.#claims -= 1;
    if (this.#claims === 0) this.#unclaimed = new AbortController();
  }
}
