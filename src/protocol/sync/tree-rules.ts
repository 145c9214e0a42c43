import { z } from 'zod';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';

/** Limit for all ignore rules of a project together. */
export const RULES_CHARS_MAX = 256 * 1024;
const PARTS_MAX = 16;
export const RULE_REPOSITORIES_MAX = 1024;
/** Size limit of each list of paths. A path counts as its length plus one. */
export const RULE_PATHS_CHARS_MAX = 1024 * 1024;

export const charsOf = (texts: readonly string[]): number =>
  texts.reduce((sum, text) => sum + text.length + 1, 0);

const path = z.string().max(TREE_PATH_BYTES_MAX + 1);
const paths = z
  .array(path)
  .refine((all) => charsOf(all) <= RULE_PATHS_CHARS_MAX, { message: 'has too many paths' });
const patterns = z
  .array(z.string())
  .refine((all) => charsOf(all) <= RULES_CHARS_MAX, { message: 'is too long' });

/**
 * What an executor needs, besides the ignore files in its tree, to scan that tree by the same rules
 * as the origin scans the project. Paths and patterns are bytes.
 */
export const treeRulesSchema = z.object({
  /** The folders that belong to the project. Mostly that is '', the root. */
  parts: z.array(z.object({ folder: path, kind: z.enum(['git', 'plain']) })).max(PARTS_MAX),
  /** `[ship] git` of the project's settings: whether its git repositories travel, too. */
  git: z.boolean(),
  /** What is sent despite other rules: `--include` and `[ship] include`. */
  include: patterns,
  /** `[ship] ignored`: ignored files that travel as sources. */
  asIs: patterns,
  /**
   * Replaces `asIs` if the executor has another platform. Ignored files that it matches are then
   * not sent.
   */
  ofThisPlatform: patterns.optional(),
  /**
   * What is left out. `typedExclude` repeats the patterns of `--exclude`, so that a scan can name
   * that reason.
   */
  exclude: patterns,
  typedExclude: patterns,
  /**
   * Each repository has its own rules. `excludes` adds to its .gitignore files; `foldsCase` is
   * core.ignoreCase.
   */
  repositories: z
    .array(z.object({ folder: path, excludes: z.string(), foldsCase: z.boolean() }))
    .max(RULE_REPOSITORIES_MAX)
    .refine((all) => charsOf(all.map(({ excludes }) => excludes)) <= RULES_CHARS_MAX, {
      message: 'is too long',
    }),
  /** Those tracked files that would not be sources otherwise. A submodule ends with a slash. */
  tracked: paths,
  /** The secrets that the user decided to send. A folder ends with a slash. */
  sent: paths,
});
export type TreeRules = z.infer<typeof treeRulesSchema>;
