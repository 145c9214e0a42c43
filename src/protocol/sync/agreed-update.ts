// What an origin tells a tree at the end of a round, so that the tree's node can prove alone which
// files are copies.
import { z } from 'zod';
import { type Entry, filePathSchema } from './file-entry.ts';
import { MANIFEST_ENTRIES_MAX, TREE_PATH_BYTES_MAX } from './file-limits.ts';

const LINK = 'link ';

export const longList = <T extends z.ZodType>(item: T) =>
  z.array(item).max(MANIFEST_ENTRIES_MAX).readonly();
/** Any path, even one that can't travel because of its name or its length. */
export const anyPath = z.string().max(2 * TREE_PATH_BYTES_MAX);
const content = z.string().max(LINK.length + TREE_PATH_BYTES_MAX);
export const agreedVersionSchema = z.string().max(64);

export const contentOfLink = (target: string): string => LINK + target;

/**
 * A file's hash, or a link's target. It is null for a folder, and for a file that no round has
 * read.
 */
export function contentOf(entry: Entry): string | null {
  if (entry.kind === 'folder') return null;
  return entry.kind === 'link' ? contentOfLink(entry.target) : entry.hash;
}

const agreedRepositorySchema = z.object({
  folder: anyPath,
  /**
   * The fingerprint that the repository in the tree had when it was agreed; null if none is known.
   */
  mark: z.string().max(256).nullable(),
  /** The objects that its refs, HEAD and stashes named. */
  tips: longList(z.string().regex(/^[0-9a-f]{40,64}$/)),
});
export type AgreedRepository = z.infer<typeof agreedRepositorySchema>;

export const agreedUpdateSchema = z.object({
  /**
   * The version of the tree's record that this update changes. With null, it replaces the record.
   */
  from: agreedVersionSchema.nullable(),
  to: agreedVersionSchema,
  /**
   * The agreed files and links that have changed, with null for a path that is agreed no longer.
   */
  files: longList(z.tuple([filePathSchema, content.nullable()])),
  /** What the origin has at paths that `--out` named. These are in no agreed state. */
  fetched: longList(z.tuple([filePathSchema, content])),
  /** The dependency folders, caches and builds that a tool can make again. Absent: as before. */
  remakeable: longList(anyPath).optional(),
  /** Absent: as before. */
  repositories: longList(agreedRepositorySchema).optional(),
});
export type AgreedUpdate = z.infer<typeof agreedUpdateSchema>;
