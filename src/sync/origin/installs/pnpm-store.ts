import { join } from 'node:path';
import { childPath } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText, textOfBytes, type Variables } from '../../../util/index.ts';
import { lstatOrNull } from '../../files/byte-files.ts';
import { askForPath } from '../../packages/ask-for-path.ts';
import { foldersAbove } from '../../rules/round/path-states.ts';
import { PNPM_RECORD } from '../../rules/sent-dependencies.ts';
import type { TreeTerms } from '../../thread/origin-interface.ts';
import type { JobProject } from '../job-project.ts';

/**
 * Asks pnpm for its store here, if the command calls pnpm where nothing is installed yet. The record
 * of an install that comes home has to name that store.
 */
export async function withPnpmStore(
  terms: TreeTerms,
  { calls, project: { root } }: JobProject,
  env: Variables,
): Promise<TreeTerms> {
  const hasRecord = (folder: string): boolean =>
    lstatOrNull(`${bytesOfText(root)}/${childPath(folder, PNPM_RECORD)}`) !== null;
  const first = calls.find(
    ({ program, folder }) =>
      program === 'pnpm' && ![folder, ...foldersAbove(folder), ''].some(hasRecord),
  );
  if (first === undefined || terms.installed?.includes('node_modules') !== true) return terms;

  const cwd = join(root, textOfBytes(first.folder));
  return { ...terms, pnpmStore: await askForPath('pnpm', ['store', 'path'], cwd, env) };
}
