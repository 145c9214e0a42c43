import { z } from 'zod';
import { cliCommand, escapeControls, namesOf, quoteWord } from '../../util/index.ts';
import { leftThereSchema } from './changes.ts';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';

export const ONLY_COPY_PATHS_MAX = 20;
export const TREES_REPORTED_MAX = 16;

const text = z.string().max(TREE_PATH_BYTES_MAX);

export const onlyCopiesSchema = z.object({
  /** The project's name in `workspaces`, and its folder at its origin. */
  name: text,
  root: text,
  /** The tree's real path on its node. */
  tree: text,
  /** Paths from the tree's root, as text. `more` counts those that are not listed. */
  paths: z.array(leftThereSchema).max(ONLY_COPY_PATHS_MAX).readonly(),
  more: z.int().nonnegative(),
});
export type OnlyCopies = z.infer<typeof onlyCopiesSchema>;

/**
 * Names the files and the ways to save them.
 * @param node the name of the node that has the tree
 */
export function onlyCopiesText(
  { name, root, tree, paths, more }: OnlyCopies,
  node: string,
): string {
  const names = paths.map(({ path }) => path);
  const example = quoteWord(`${node}:${tree}/${names[0] ?? ''}`);
  const what = `${node} has the only copy of ${namesOf(names, names.length + more)} of ${root}`;
  const save = `\`${cliCommand(`cp ${example} .`)}\` or \`--out\` fetches such files, and \`apply JOB\` a job's changes`;
  return escapeControls(
    `${what}: ${save}. \`meshwork workspaces rm ${quoteWord(name)} --force\` on ${node} gives them up`,
  );
}

/** The jobs whose changes wait on the shelf of a project. */
export interface HeldChanges {
  /** The project's name in `workspaces`. */
  readonly name: string;
  readonly root: string;
  readonly waiting: readonly string[];
}

/** One line for a project's held changes, if it has any. */
export function keptChangesNotices({ name, root, waiting }: HeldChanges): string[] {
  const [job, ...others] = waiting;
  if (job === undefined) return [];
  const jobs = others.length === 0 ? `job ${job}` : `${waiting.length} jobs`;
  const save = `\`${cliCommand(`apply ${job}`)}\` takes ${others.length === 0 ? 'them' : 'the oldest'}`;
  const giveUp = `\`${cliCommand(`workspaces rm ${quoteWord(name)} --force`)}\` deletes all its saved versions`;
  return [escapeControls(`changes of ${jobs} to ${root} are still held: ${save}, and ${giveUp}`)];
}

/**
 * Names the changes that wait on a project's shelf, which has their only copy, and the way to save
 * them.
 */
export function heldChangesTexts({ root, waiting }: Omit<HeldChanges, 'name'>): string[] {
  return waiting.map(
    (job) =>
      `changes of job ${job} to ${root} are held: \`${cliCommand(`apply ${job}`)}\` takes them, \`diff\` shows them`,
  );
}
