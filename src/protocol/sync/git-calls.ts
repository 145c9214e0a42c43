import { z } from 'zod';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';
import { filePathProblem } from './tree-path.ts';

const REPOSITORIES_MAX = 4096;
const ERROR_CHARS_MAX = 1000;
/** A call's body (the bytes beside its JSON) is sent in pieces if it is larger than this. */
export const GIT_PIECE_BYTES = 2 * 1024 * 1024;
/**
 * In `MESHWORK_HOME/workspaces`, this folder notes the locks and temporary files that rounds have
 * in repositories.
 */
export const GIT_LEFTOVERS_FOLDER = 'git-locks';

/** The folder of a repository below the project's root, in bytes; '' is the root. */
export const isRepositoryFolder = (folder: string): boolean =>
  folder === '' || filePathProblem(folder) === null;

const repository = z
  .string()
  .max(TREE_PATH_BYTES_MAX)
  .refine(isRepositoryFolder, 'is no folder of a project');
/** A fingerprint of a repository's state: its refs, index and settings. */
const mark = z.string().max(64);
const count = z.int().nonnegative();
const objectId = z.string().regex(/^(?:[0-9a-f]{40}|[0-9a-f]{64})$/);
const packFileName = z.string().regex(/^pack-[0-9a-f]+\.(?:pack|idx|promisor)$/);
const format = z.enum(['sha1', 'sha256']);
export type ObjectFormat = z.infer<typeof format>;
/** The name of an object has this many bytes, and twice as many digits. */
export const OBJECT_BYTES = { sha1: 20, sha256: 32 };

export const gitFingerprintsSchema = z
  .record(repository, z.object({ mark, busy: z.enum(['locked', 'rebase']).nullable() }))
  .refine(
    (marks) => Object.keys(marks).length <= REPOSITORIES_MAX,
    `has more than ${REPOSITORIES_MAX} repositories`,
  );
export type GitFingerprints = z.infer<typeof gitFingerprintsSchema>;

/**
 * Changes to a GitState (sync/rules/git-state.ts): keys with their new values. Null removes a key.
 */
export const gitDeltaSchema = z
  .array(z.tuple([z.string(), z.string().nullable()]).readonly())
  .readonly();
export const objectIdsSchema = z.array(objectId);
export const packOrderSchema = z.object({ wanted: objectIdsSchema, known: objectIdsSchema });
export type PackOrder = z.infer<typeof packOrderSchema>;

const requestSchema = z.discriminatedUnion('kind', [
  /** Brings a piece of the next request's body. */
  z.object({ kind: z.literal('put') }),
  /** Asks for a piece of the last answer's body. */
  z.object({ kind: z.literal('get'), from: count }),
  /**
   * `known` is the mark (a fingerprint) of a state that the origin has, so that a delta suffices as
   * the answer.
   */
  z.object({ kind: z.literal('read'), repository, known: mark.nullable() }),
  /**
   * For `workspaces check`. The answer is a delta with the refs, HEAD and the index,
   * as git itself lists them.
   */
  z.object({ kind: z.literal('list'), repository }),
  /** The body is a delta with the settings. The answer says whether the folder exists. */
  z.object({ kind: z.literal('make'), repository, format }),
  z.object({ kind: z.literal('remove'), repository }),
  /** The body is a list of objects, and the answer lists those that exist in the repository. */
  z.object({ kind: z.literal('has'), repository }),
  /** The body is a PackOrder, and the answer's body the pack. */
  z.object({ kind: z.literal('pack'), repository }),
  /** The body is a pack. */
  z.object({ kind: z.literal('unpack'), repository }),
  /** The body is a file for `objects/pack`, which is stored as it is. */
  z.object({ kind: z.literal('store'), repository, name: packFileName }),
  /**
   * Only for a node that has answered `hasSiblings`. It stores the file of this name from the tree of
   * another work tree, if that ends with this checksum of its content. The answer says whether it did.
   */
  z.object({ kind: z.literal('copy'), repository, name: packFileName, checksum: objectId }),
  /**
   * The body is a delta, applied if the mark is still `from`. `endsRebase` first drops an
   * unfinished rebase.
   */
  z.object({ kind: z.literal('move'), repository, from: mark, endsRebase: z.boolean() }),
]);
export type GitRequest = z.infer<typeof requestSchema>;

export const gitCallSchema = z.object({
  request: requestSchema,
  /** The place of this call's body within the whole body of the request. */
  at: count,
  id: mark.optional(),
  /**
   * A call that is sent before the last one is answered names that one's `id`
   * here, and fails unless that one has succeeded.
   */
  after: mark.optional(),
});

/**
 * What `failed` is if the node has no git. These very characters are a code of the protocol.
 */
export const FAILED_WITHOUT_GIT = 'git is not on PATH';

/**
 * `bytes` is the size of the answer's whole body, which is a pack or JSON. Its first piece comes at
 * once.
 */
export const gitAnswerSchema = z.union([
  z.object({ failed: z.string().max(ERROR_CHARS_MAX) }),
  z.object({ bytes: count }),
]);
export type GitAnswer = z.infer<typeof gitAnswerSchema>;

export const readAnswerSchema = z.object({
  mark,
  /** If this differs from the last answer's, the repository was replaced. */
  identity: mark,
  format,
  /** It is a linked work tree (git-worktree(1)). */
  isLinked: z.boolean(),
  /** The delta is either the whole state, or its difference from the known one. */
  isWhole: z.boolean(),
  delta: gitDeltaSchema,
  /**
   * The repository is empty, and the node has trees of other work trees.
   */
  hasSiblings: z.boolean(),
});
export type ReadAnswer = z.infer<typeof readAnswerSchema>;

/**
 * The answer to `move`; null if git was busy or had another state. `missed` has the values that
 * ended up other than the delta asked for. The mark is empty if something else changed meanwhile.
 */
export const moveAnswerSchema = z.object({ mark, missed: gitDeltaSchema }).nullable();
export type MoveAnswer = z.infer<typeof moveAnswerSchema>;
