import { join } from 'node:path';
import { userFiles } from '../../../platform/files/user-files.ts';
import { MS_PER_SECOND, textOfBytes, type Variables } from '../../../util/index.ts';
import { askForPath } from '../../packages/ask-for-path.ts';
import { foldersAbove } from '../../rules/round/path-states.ts';
import { PNPM_ANSWER_S_MAX, PNPM_OFFLINE, PNPM_RECORD } from '../../rules/sent-dependencies.ts';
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
  const call = calls.find(({ program }) => program === 'pnpm');
  if (call === undefined || terms.installed?.includes('node_modules') !== true) return terms;

  const folder = textOfBytes(call.folder);
  for (const above of [folder, ...foldersAbove(folder), ''])
    if (await userFiles.exists(join(root, above, PNPM_RECORD))) return terms;

  const pnpmStore = await askForPath('pnpm', ['store', 'path'], {
    cwd: join(root, folder),
    env: { ...env, ...PNPM_OFFLINE },
    limitMs: PNPM_ANSWER_S_MAX * MS_PER_SECOND,
  });
  return { ...terms, pnpmStore };
}
