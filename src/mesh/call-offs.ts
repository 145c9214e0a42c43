import { setMaxListeners } from 'node:events';

/** For each target of dials, the signal that calls them off. It is kept until it is used. */
export class CallOffs {
  readonly #byKey = new Map<string, AbortController>();

  get keys(): string[] {
    return [...this.#byKey.keys()];
  }

  signalOf(key: string): AbortSignal {
    const callOff = this.#byKey.get(key) ?? new AbortController();
    this.#byKey.set(key, callOff);
    // Each dial under way has a listener.
    setMaxListeners(0, callOff.signal);
    return callOff.signal;
  }

  callOff(key: string): void {
    this.#byKey.get(key)?.abort();
    this.#byKey.delete(key);
  }
}
