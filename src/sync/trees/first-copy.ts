// A tree learns what its origin has only at the end of a round. Until its first round has ended, it
// lists the contents that were sent to it instead, so that a half-sent tree can be proved spare.
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere, NO_ROOM, textIn } from '../../platform/files/if-there.ts';
import { contentOf } from '../../protocol/sync/agreed-update.ts';
import type { Placing } from '../../protocol/sync/tree-calls.ts';

/** Neither a hash nor a link's target holds this. */
const SEPARATOR = '\0';

export class FirstCopy {
  readonly #file: string;

  /** @param meta the folder of the tree's records */
  constructor(meta: string) {
    this.#file = join(meta, 'first-copy');
  }

  /** Call this for a new, empty tree. */
  begin(): void {
    writeFileSync(this.#file, '');
  }

  /** No round has ended in the tree, so no command has run there either. */
  get isUnfinished(): boolean {
    return existsSync(this.#file);
  }

  /** What a full disk keeps from being listed counts as an only copy. */
  noteSent(placings: readonly Placing[]): void {
    if (!this.isUnfinished) return;
    const contents = placings.flatMap(({ entry }) => (entry && contentOf(entry)) ?? []);
    const text = SEPARATOR + contents.join(SEPARATOR);
    ifThere(() => writeFileSync(this.#file, text, { flag: 'a' }), NO_ROOM);
  }

  /** In the form of `contentOf`. Null once a round has ended. */
  readSent(): ReadonlySet<string> | null {
    const text = textIn(this.#file);
    return text === null ? null : new Set(text.split(SEPARATOR).slice(1));
  }

  end(): void {
    rmSync(this.#file, { force: true });
  }
}
