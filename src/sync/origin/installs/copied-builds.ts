import { bytesOfText } from '../../../util/index.ts';
import type { TypedCommands } from '../../../commands/rules/shell/command-walk.ts';
import { childPath } from '../../../protocol/sync/tree-path.ts';
import { COPIED_BUILDS } from '../../../toolchains/tables/builds.ts';
import { foldersAbove } from '../../rules/round/path-states.ts';
import type { Survey } from '../../thread/origin-interface.ts';

/** The command's build folders that this work tree lacks. The executor may copy those of another. */
export function missingBuilds(
  { invocations }: TypedCommands,
  commandFolder: string,
  { lockfiles, ignoredFolders }: Pick<Survey, 'lockfiles' | 'ignoredFolders'>,
): string[] {
  const called = new Set(invocations.flatMap(({ name }) => COPIED_BUILDS.get(name) ?? []));
  const builds = [...called].flatMap(({ lockfile, folder }) => {
    const locks = new Set(lockfiles.map(bytesOfText));
    const nearestFirst = [commandFolder, ...foldersAbove(commandFolder), ''];
    const top = nearestFirst.find((one) => locks.has(childPath(one, lockfile)));
    return top === undefined ? [] : childPath(top, folder);
  });
  return builds.filter((build) => !ignoredFolders.includes(build));
}
