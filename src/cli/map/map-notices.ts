import { printError } from '../output/print.ts';

/** How many different notices are counted. Further ones are printed with each job. */
const NOTICES_COUNTED_MAX = 100;

export class MapNotices {
  readonly #announced = new Set<string>();
  /** For each notice, how many further jobs had it after the first. */
  readonly #repeats = new Map<string, number>();

  /** Prints, once, a notice that must not wait for the end of its job. */
  announce(notice: string): void {
    if (this.#announced.has(notice)) return;
    if (this.#announced.size < NOTICES_COUNTED_MAX) this.#announced.add(notice);
    printError(notice);
  }

  /** Prints a notice with the first argument that has it, and only counts it for the others. */
  report(arg: string, notice: string): void {
    if (this.#announced.has(notice)) return;

    const repeats = this.#repeats.get(notice);
    if (repeats !== undefined) return void this.#repeats.set(notice, repeats + 1);

    printError(`${arg}: ${notice}`);
    if (this.#repeats.size < NOTICES_COUNTED_MAX) this.#repeats.set(notice, 0);
  }

  printRepeats(): void {
    for (const [notice, count] of this.#repeats)
      if (count > 0) printError(`${count} more: ${notice}`);
  }
}
