// A tree learns what its origin has only at the end of a round. Until its first round has ended, the
// time of an empty file tells instead: all that has not changed since then was written by that round.
import { existsSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DAY_MS } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';

export class FirstCopyMark {
  readonly #file: string;
  readonly #wasTreeUsed: () => boolean;

  /** @param meta the folder of the tree's records */
  constructor(meta: string, wasTreeUsed: () => boolean) {
    this.#file = join(meta, 'first-copy');
    this.#wasTreeUsed = wasTreeUsed;
  }

  /** Null once a round has ended, or a command has begun. */
  get sentUntilMs(): number | null {
    const stat = statSync(this.#file, { throwIfNoEntry: false });
    return stat === undefined || this.#wasTreeUsed() ? null : stat.mtimeMs;
  }

  /** Call this for a new, empty tree. */
  begin(): void {
    writeFileSync(this.#file, '');
  }

  /** Runs a call of the origin. The mark lies ahead meanwhile, since a crash may end the call. */
  async during<T>(call: () => Promise<T>): Promise<T> {
    if (this.sentUntilMs === null) return call();
    const ahead = new Date(Date.now() + DAY_MS);
    ifThere(() => utimesSync(this.#file, ahead, ahead));
    try {
      return await call();
    } finally {
      if (existsSync(this.#file)) writeFileSync(this.#file, '');
    }
  }

  end(): void {
    rmSync(this.#file, { force: true });
  }
}
