// The calls by which an origin works on its tree at an executor during a round. Calls and answers
// are JSON plus a body of bytes (`sync/endpoint/call-frame.ts`). The executor decides nothing, and
// the origin trusts no answer.
import { z } from 'zod';
import { MIB } from '../../util/index.ts';
import { agreedUpdateSchema, agreedVersionSchema, anyPath, longList } from './agreed-update.ts';
import { diskStateSchema, installStateSchema } from './check.ts';
import { contentHashSchema, entrySchema, filePathSchema, EXCLUSION_REASONS } from './file-entry.ts';
import { gitFingerprintsSchema } from './git-calls.ts';
import { jobIdSchema } from '../jobs/jobs.ts';
import { CHUNKS_PER_FILE_MAX } from './chunks.ts';
import { treeRulesSchema } from './tree-rules.ts';
import {
  outputGlobsSchema,
  projectKeySchema,
  treeNameSchema,
  wantedFilesSchema,
} from './tree-session.ts';

/**
 * Limit for a call or an answer. The largest is the first list of a tree, with about 200 bytes for
 * each file.
 */
export const CALL_BYTES_MAX = 128 * MIB;
/** Limit for the contents that one call or answer carries. */
export const BODY_BYTES_MAX = 8 * MIB;
/** A large file is carried in pieces of up to this size. */
export const PIECE_BYTES = 4 * MIB;
export const PATHS_PER_CALL_MAX = 4096;
/**
 * Limits for files sent along with a scan, to save a round trip. Of a larger file, only changed
 * chunks are sent.
 */
export const AHEAD_BYTES_MAX = 4 * MIB;
export const AHEAD_FILE_BYTES_MAX = MIB;
/** A file list is compared in this many sections, see `sync/endpoint/list-sections.ts`. */
export const LIST_SECTIONS = 64;
const REPOSITORIES_MAX = 4096;
export const WRITTEN_BESIDE_MAX = 16;
export const FAULT_CHARS_MAX = 2000;

const count = z.int().nonnegative();
const shortList = <T extends z.ZodType>(item: T) =>
  z.array(item).max(PATHS_PER_CALL_MAX).readonly();
const folderPath = z.union([z.literal(''), filePathSchema]);
const repositories = z.array(folderPath).max(REPOSITORIES_MAX).readonly();
const chunkSchema = z.object({ hash: contentHashSchema, size: count });
/**
 * Names a staged file: a temporary file in the endpoint's private folder, in which content is
 * assembled.
 */
const stagedName = z.string().regex(/^[0-9a-z-]{1,64}$/);

const pieceSchema = z.object({ path: filePathSchema, offset: count, size: count });
export type Piece = z.infer<typeof pieceSchema>;

/** A placing is a request to write or delete one path. */
const placingSchema = z.object({
  path: filePathSchema,
  /** What the round saw at the path. If something else lies there by now, nothing is placed. */
  seen: entrySchema.optional(),
  /** Absent: the path is deleted. */
  entry: entrySchema.optional(),
  /**
   * How many bytes of the body hold the content, or a staged file's name. Absent if the file or a
   * hard link has it, and in an offer: after `siblings`, the node looks for a new file's content.
   */
  content: z.union([count, stagedName]).optional(),
  /** The staged file has parts that the sender has not seen, so its hash has to be checked. */
  isUnchecked: z.literal(true).optional(),
  /** The content is only what the file has gained at its end. */
  appends: z.literal(true).optional(),
});
export type Placing = z.infer<typeof placingSchema>;
/**
 * How a placing ended: true if done, false if the path had changed since the scan, else the
 * system's error code.
 */
export type PlacingResult = boolean | string;
/** In place of such a code: the path belongs to the user of a container that runs. */
export const USED_BY_CONTAINER = 'a running container owns it';

/**
 * A receipt has one character for each placing of a call (sync/endpoint/receipts.ts). Unknown ones
 * mean `doubt`.
 */
export const RECEIPT = { placed: 'y', unplaced: 'n', doubt: '?' } as const;

/**
 * A round's "count" is its number plus random digits, which differ if a restore from a backup
 * repeats the number.
 */
export const roundCountSchema = z.string().regex(/^\d{12}-[0-9a-f]{8}$/);
const countsSchema = z.object({ last: roundCountSchema.nullable(), next: roundCountSchema });
/**
 * The last round count that the tree confirmed to the origin, and the count that the tree shall
 * store now.
 */
export type RoundCounts = z.infer<typeof countsSchema>;

const toHashSchema = z.object({
  path: filePathSchema,
  size: count,
  timeUs: count,
  prefixBytes: count,
});
/**
 * A file to hash, as scanned. Its first `prefixBytes` get a hash of their own, which shows whether
 * it only grew.
 */
export type FileToHash = z.infer<typeof toHashSchema>;
const hashedSchema = z.object({
  hash: contentHashSchema,
  prefixHash: contentHashSchema,
  /**
   * False if the file has changed since the scan. The hash then covers only the size that was
   * scanned.
   */
  isSteady: z.boolean(),
});
export type Hashed = z.infer<typeof hashedSchema>;

const uvRecordSchema = z.object({
  path: filePathSchema,
  text: z.string(),
  /**
   * The folder or archive from which the package was built, and its times at the origin, as uv
   * writes them.
   */
  source: folderPath,
  times: shortList(z.string()),
  /**
   * Only for pnpm's state: the origin's root as JSON spells it, and when pnpm
   * wrote the file.
   */
  ofPnpm: z.object({ root: anyPath, timeUs: count }).optional(),
});
/**
 * A file in which uv or pnpm notes an install, to be fitted to the tree
 * (`sync/endpoint/install-records.ts`).
 */
export type UvRecord = z.infer<typeof uvRecordSchema>;

/** The part of a `look` that decides which paths a scan lists. */
export const scanRequestSchema = z.object({
  rules: treeRulesSchema,
  outputs: outputGlobsSchema,
  prepared: shortList(anyPath),
  /**
   * Folders of dependencies with these names travel, except the `prepared` paths, which the
   * executor installs.
   */
  installed: shortList(anyPath).optional(),
});

/** `look` scans the tree, and `writing` asks which files are open for writing. */
export const treeCallSchema = z.discriminatedUnion('op', [
  z.object({
    op: z.literal('look'),
    ...scanRequestSchema.shape,
    /**
     * Folders for which the origin wants fingerprints of git's state, besides those that the scan
     * finds.
     */
    repositories,
    /**
     * Trust in the file watcher: none (`thorough`), if it reports at once (`watched`), even if late
     * (`hinted`).
     */
    depth: z.enum(['thorough', 'watched', 'hinted']),
    /**
     * The version of the tree's list that the origin has, so that a difference suffices as the
     * answer.
     */
    version: z.string().max(64).nullable(),
    /**
     * From an origin without a list: a hash of each section of its agreed state.
     */
    sections: z.array(contentHashSchema).length(LIST_SECTIONS).readonly().optional(),
    /** The `Scan.identity` of the tree with which the origin has an agreed state. */
    identity: z.string().max(256).nullable(),
    /**
     * `open` has the ids of the calls of `place` whose answers the origin lacks.
     */
    counts: countsSchema.optional(),
    open: shortList(stagedName).optional(),
    /** The answer may bring these files. */
    wanted: wantedFilesSchema.optional(),
    /** A job was cut off, and those that still run only follow containers. */
    has_dead_locks: z.literal(true).optional(),
  }),
  /** Whether a `hinted` scan finds what the `look` with this answer has found. */
  z.object({ op: z.literal('unchanged'), version: z.string().max(64) }),
  /** Counts a round that has no `look` of its own. */
  z.object({ op: z.literal('count'), counts: countsSchema }),
  z.object({ op: z.literal('hash'), files: shortList(toHashSchema) }),
  z.object({ op: z.literal('writing'), paths: longList(filePathSchema) }),
  z.object({ op: z.literal('read'), pieces: shortList(pieceSchema) }),
  z.object({ op: z.literal('chunks'), path: filePathSchema }),
  /**
   * Appends to a staged file. Each part is a number of bytes of the body, or a piece of a file in
   * the tree.
   */
  z.object({
    op: z.literal('stage'),
    name: stagedName,
    offset: count,
    parts: shortList(z.union([count, pieceSchema])),
  }),
  /** Asks for the size of a staged file, so that a transfer that was cut off can resume. */
  z.object({ op: z.literal('staged'), name: stagedName }),
  /**
   * Counts the files written since `sinceMs` at and below each of these paths, which scans leave
   * out.
   */
  z.object({ op: z.literal('written'), paths: shortList(filePathSchema), sinceMs: count }),
  /**
   * Like `written`, for folders of dependencies that do not travel. Caches and
   * what an install has made don't count. The tree records who has made each file.
   */
  z.object({
    op: z.literal('writtenInDependencies'),
    folders: shortList(filePathSchema),
    sinceMs: count,
  }),
  /**
   * Removes from these folders what the tree's records prove to be a copy, or the
   * work of an install.
   */
  z.object({ op: z.literal('removeDependencies'), folders: shortList(filePathSchema) }),
  /** Lists those files and links of `written` that may be new at their path. */
  z.object({ op: z.literal('writtenFiles'), paths: shortList(filePathSchema), sinceMs: count }),
  /**
   * Counts how many of these files the trees of the repository's other work trees
   * have, by path and size. Until the round ends, a `place` without a body copies from those trees.
   */
  z.object({ op: z.literal('siblings'), sample: shortList(z.tuple([filePathSchema, count])) }),
  /** Removes these paths with all that is in them. */
  z.object({ op: z.literal('clear'), paths: longList(filePathSchema) }),
  z.object({
    op: z.literal('place'),
    placings: shortList(placingSchema),
    /** The clocks of the two nodes differ, so no file gets a time in the executor's future. */
    areClocksApart: z.boolean(),
    id: stagedName.optional(),
  }),
  /** Renames files or folders. Nothing may exist at the new paths. */
  z.object({
    op: z.literal('rename'),
    renames: shortList(z.object({ from: filePathSchema, to: filePathSchema })),
  }),
  /** Moves outdated programs out of the tree, into the folder of its records. */
  z.object({ op: z.literal('setAside'), paths: shortList(filePathSchema) }),
  /** Writes uv's records of built packages with the times of their files there, and pnpm's state. */
  z.object({ op: z.literal('uv'), records: shortList(uvRecordSchema) }),
  /** Writes pnpm's record of an install, or reads it if there is no `text`. */
  z.object({ op: z.literal('pnpm'), path: filePathSchema, text: z.string().optional() }),
  /**
   * Ends a round. `isSettled` says that the origin has every change that the ended jobs made in the
   * tree.
   */
  z.object({
    op: z.literal('finish'),
    isSettled: z.boolean(),
    repositories,
    /** What has changed in the agreed state, for the tree's own record of it. */
    agreed: agreedUpdateSchema.optional(),
  }),
  /** Walks the tree afresh, for `workspaces check`. */
  z.object({
    op: z.literal('audit'),
    /**
     * Only these paths are wanted, and the files among them are hashed. Null: all paths, without
     * hashes.
     */
    paths: longList(anyPath).nullable(),
    /**
     * Later scans shall believe these hashes, and the next one shall not trust the file watcher.
     */
    corrects: z.boolean(),
  }),
  /** For `workspaces check`. Hashes the lockfiles of the recorded installs. */
  z.object({ op: z.literal('installStates') }),
  z.object({ op: z.literal('git'), args: z.unknown() }),
]);
export type TreeCall = z.infer<typeof treeCallSchema>;
export type TreeCallOf<Op extends TreeCall['op']> = Extract<TreeCall, { op: Op }>;

export const addressedCallSchema = z.object({
  project: projectKeySchema,
  tree: treeNameSchema,
  call: treeCallSchema,
  /** The call belongs to a copy that is sent ahead, for which the node gives up nothing. */
  isAhead: z.boolean().optional(),
});

/**
 * The files sent along with a scan, with their sizes, and (`closed`) files that nobody has open for
 * writing.
 */
const filesAheadSchema = z.object({
  files: shortList(z.tuple([filePathSchema, count])),
  closed: shortList(filePathSchema),
});
export type FilesAhead = z.infer<typeof filesAheadSchema>;

export const TREE_ANSWERS = {
  look: z.object({
    identity: z.string().max(256),
    version: z.string().max(64),
    /**
     * False: `entries` is the difference from the list that the origin has, with null for what is
     * gone.
     */
    isWhole: z.boolean(),
    /**
     * With `isWhole`: the call's `sections` that the tree has, too, and that `entries` leaves out.
     */
    sameSections: z.array(count).max(LIST_SECTIONS).readonly().optional(),
    entries: longList(z.tuple([filePathSchema, entrySchema.nullable()])),
    /** The paths that the scan left out, and why. Null: as in the list that the origin has. */
    out: longList(z.tuple([anyPath, z.enum(EXCLUSION_REASONS)])).nullable(),
    repositories,
    /** The disk ignores the case of names. */
    foldsNames: z.boolean(),
    /** A fingerprint of each git repository's state. */
    marks: gitFingerprintsSchema,
    /** False if git's state changed during the scan. */
    isSteady: z.boolean(),
    nowMs: count,
    /** The jobs that use the tree. */
    running: shortList(jobIdSchema),
    /** A job has run in the tree, and no round has brought all of its changes home since. */
    isUnsettled: z.boolean(),
    /**
     * The paths changed since the tree was last settled. Empty if the origin has an agreed state
     * with the tree.
     */
    newer: longList(filePathSchema),
    /** The tree's count of rounds, and a receipt for each call that is `open`. */
    count: roundCountSchema.nullable().optional(),
    receipts: shortList(z.string().max(PATHS_PER_CALL_MAX)),
    ahead: filesAheadSchema.optional(),
    /**
     * The version of the tree's record of what was agreed; null if it has none.
     */
    agreedVersion: agreedVersionSchema.nullable(),
    /**
     * The folders of dependencies that were made in the tree while they did not
     * travel, by the installer or by a command.
     */
    recordedDependencies: longList(anyPath),
    /** The links that the node has made for projects that lie in this one. */
    ownLinks: longList(filePathSchema),
    /** Paths such as `../site`, to which the last job has written in folders made for its view. */
    writtenBeside: z.array(anyPath).max(WRITTEN_BESIDE_MAX).readonly().optional(),
    /**
     * Only in a scan sent at a job's end: a hash of the request that it answers, see
     * `TreeList.requestHashOf`.
     */
    question: contentHashSchema.optional(),
  }),
  unchanged: z.boolean(),
  count: roundCountSchema.nullable(),
  hash: shortList(hashedSchema.nullable()),
  writing: longList(filePathSchema),
  /** For each piece, whether it is in the body. */
  read: shortList(z.boolean()),
  chunks: z.array(chunkSchema).max(CHUNKS_PER_FILE_MAX).readonly(),
  stage: z.boolean(),
  staged: count,
  siblings: count,
  /**
   * `isPartial`: the path has too many files below it, and not all were looked at.
   */
  written: shortList(
    z.object({ files: count, bytes: count, isPartial: z.literal(true).optional() }),
  ),
  /** A folder stands for the files in it only if it holds nothing that is installed. */
  writtenInDependencies: longList(z.object({ path: filePathSchema, files: count, bytes: count })),
  /** For each folder, whether it is gone. */
  removeDependencies: shortList(z.boolean()),
  writtenFiles: longList(z.tuple([filePathSchema, entrySchema])),
  clear: z.null(),
  uv: z.null(),
  pnpm: z.string(),
  rename: shortList(z.boolean()),
  /** For each path, whether the tree is now without it. */
  setAside: shortList(z.boolean()),
  place: shortList(z.union([z.boolean(), z.string().max(32)])),
  finish: z.null(),
  audit: longList(z.tuple([anyPath, diskStateSchema])),
  installStates: longList(z.tuple([anyPath, installStateSchema])),
  git: z.unknown(),
} as const satisfies Record<TreeCall['op'], z.ZodType>;
export type TreeAnswer<Op extends TreeCall['op']> = z.infer<(typeof TREE_ANSWERS)[Op]>;

export const treeFaultSchema = z.object({
  code: z.enum(['no_space', 'quota', 'refused', 'io', 'gone']),
  message: z.string().max(FAULT_CHARS_MAX),
});
export type TreeFault = z.infer<typeof treeFaultSchema>;
export const answerSchema = z.union([
  z.object({ fault: treeFaultSchema }),
  z.object({ value: z.unknown() }),
]);
