// How a scan lists a file, symbolic link or folder. Paths and link targets have one character per
// byte (TreePath).
import { z } from 'zod';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';
import { filePathProblem } from './tree-path.ts';

/**
 * The permission bits, the sticky bit and setgid. On a folder, the last two give no program any
 * rights.
 */
export const FOLDER_MODE_BITS = 0o3777;

/** Why a scan leaves out a path that exists. A round never takes such a path for deleted. */
export const EXCLUSION_REASONS = [
  /** `.meshworkignore`, `[ship] exclude`, or the defaults of a project without git. */
  'ignore_file',
  /** `--exclude`. */
  'option',
  'secret',
  'dependency',
  'cache',
  /** A link that leads out of the project. */
  'outward',
  /** A linked work tree of the project's repository. It is a project of its own. */
  'work_tree',
  'unreadable',
  'too_many',
  /** A FIFO, socket or device, or a name that can't travel. */
  'special',
] as const;
export type ExclusionReason = (typeof EXCLUSION_REASONS)[number];

/** Whether a path stays below the project's root, and out of `.git`. */
const isFilePath = (path: string): boolean => filePathProblem(path) === null;
export const filePathSchema = z.string().refine(isFilePath, 'is no path of a file in a project');
export const contentHashSchema = z.string().regex(/^[0-9a-f]{64}$/);
const top = z.string().max(TREE_PATH_BYTES_MAX).optional();

const fileEntrySchema = z.object({
  kind: z.literal('file'),
  size: z.int().nonnegative(),
  /** Permission bits, at most 0o777. */
  mode: z.int().min(0).max(0o777),
  /** The time of the last modification, in microseconds since 1970, rounded down. */
  timeUs: z.int().nonnegative(),
  /** SHA-256 of the content in hexadecimal; null until a round has needed to read the file. */
  hash: contentHashSchema.nullable(),
  /**
   * For a hard link: the project's first path, in byte order, that names the same file. That first
   * path has none. Paths in dependencies come last.
   */
  twin: filePathSchema.optional(),
  /**
   * The ignored root of a product: the topmost ignored folder above it, or the path itself. Sources
   * have none. Entries are stored and sent with this spelling; `ignoredRootOfEntry` reads it.
   */
  top,
  /**
   * The file is ignored, and is machine code or the state of a build tool. One such file in each
   * ignored root suffices.
   */
  isBuilt: z.literal(true).optional(),
  /**
   * The file was last changed in place, and is to be written in place at the other end.
   */
  isRewritten: z.literal(true).optional(),
});
export type FileEntry = Readonly<z.infer<typeof fileEntrySchema>>;

const BYTES_WITHOUT_NUL = /^[^\0\u0100-\uffff]+$/;
const linkTarget = z.string().max(TREE_PATH_BYTES_MAX).regex(BYTES_WITHOUT_NUL);
const linkEntrySchema = z.object({ kind: z.literal('link'), target: linkTarget, top });
type LinkEntry = Readonly<z.infer<typeof linkEntrySchema>>;

const folderEntrySchema = z.object({
  kind: z.literal('folder'),
  /** The folder's FOLDER_MODE_BITS. A stored entry may lack them. */
  mode: z.int().min(0).max(FOLDER_MODE_BITS).optional(),
  /**
   * The folder is not empty, but the scan lists nothing in it: it holds only a secret or
   * dependencies, say.
   */
  isHollow: z.literal(true).optional(),
  top,
});
export type FolderEntry = Readonly<z.infer<typeof folderEntrySchema>>;

export const entrySchema: z.ZodType<Entry> = z.discriminatedUnion('kind', [
  fileEntrySchema,
  linkEntrySchema,
  folderEntrySchema,
]);
export type Entry = FileEntry | LinkEntry | FolderEntry;

/** The topmost ignored folder above a product, or its own path. Null for a source or no entry. */
export const ignoredRootOfEntry = (entry: Pick<Entry, 'top'> | null | undefined): string | null =>
  entry?.top ?? null;

/** Whether there is an entry, and git ignores its path. */
export const isProductEntry = (entry: Pick<Entry, 'top'> | null | undefined): boolean =>
  entry?.top !== undefined;

/** Entries by path. Every folder above an entry has an entry, except the root. */
export type Entries = ReadonlyMap<string, Entry>;

export const hashOfEntry = (entry: Entry | null | undefined): string | null =>
  entry?.kind === 'file' ? entry.hash : null;
