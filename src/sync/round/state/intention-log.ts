// What is noted on the disk before files are placed, so that the next round can tell what an
// interrupted one did. `intentions.ts` writes and concludes these notes.
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import { StoredMap } from '../../files/stored-map.ts';
import { withStoredNames } from '../../files/stored-names.ts';
import type { MaybeEntry } from '../../rules/round/path-states.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';

/**
 * Notes that a file here came from a node. A file with any other hash was made by a person or a
 * command here.
 */
export interface Provenance {
  readonly hash: string;
  readonly atMs: number;
  /**
   * The file came from a batch's duplicate of a slow job, and wins conflicts with what the first
   * copy leaves.
   */
  readonly isSecondCopy?: true;
}

/** The planned change of one path, and what is to be stored once it has happened. */
export interface PathIntent {
  readonly path: string;
  readonly seen: MaybeEntry;
  readonly entry: MaybeEntry;
  /** The agreed entry afterwards, if that is not `entry`. */
  readonly agreed?: Entry | null | undefined;
  /** The file's provenance afterwards. Null removes the note that it came from a node. */
  readonly provenance?: Provenance | null | undefined;
  /** For `undo` and `apply`: the path's new record in the shelf's set. */
  readonly shelfFile?: ShelfFile | undefined;
}

export interface Intention {
  readonly intents: readonly PathIntent[];
  /** The tree from which a round brings these changes into the project. */
  readonly tree?: readonly [node: string, name: string];
  /** The id of the shelf's set from which `undo` or `apply` takes them. */
  readonly set?: string;
  /** Only in a stored intention: the tree has kept no receipt of this call. */
  readonly hasNoReceipt?: boolean;
}

const INTENT_FORMAT = withStoredNames<PathIntent>({ provenance: 'made', shelfFile: 'turns' });
const INTENTION_FORMAT = withStoredNames<Intention>({ tree: 'pair' });

export function openIntentionLog(file: string): StoredMap<Intention> {
  return new StoredMap<Intention>(file, {
    encode: (intention) => ({
      ...INTENTION_FORMAT.encode(intention),
      intents: intention.intents.map(INTENT_FORMAT.encode),
    }),
    decode: (stored) => {
      const intention = INTENTION_FORMAT.decode(stored);
      return { ...intention, intents: intention.intents.map(INTENT_FORMAT.decode) };
    },
  });
}
