import { bytesOfText } from '../../../util/index.ts';
import type { TypedCommands } from '../../../commands/rules/shell/command-walk.ts';
import { childPath } from '../../../protocol/sync/tree-path.ts';
import { foldersAbove } from '../../rules/round/path-states.ts';
import type { Survey } from '../../thread/origin-interface.ts';

/**
 * Only cargo's build folder may be copied from another work tree, since cargo checks itself what is
 * up to date.
 */
const CARGO = { name: 'cargo', lock: 'Cargo.lock', makes: 'target' } as const;

/**
 * A cargo command's build folder, if this work tree has none. The executor may copy that of another
 * work tree.
 */
export function missingBuilds(
  { invocations }: TypedCommands,
  commandFolder: string,
  { lockfiles, ignoredFolders }: Pick<Survey, 'lockfiles' | 'ignoredFolders'>,
): string[] {
  if (!invocations.some(({ name }) => name === CARGO.name)) return [];
  const locks = new Set(lockfiles.map(bytesOfText));
  const nearestFirst = [commandFolder, ...foldersAbove(commandFolder), ''];
  const cargoRoot = nearestFirst.find((folder) => locks.has(childPath(folder, CARGO.lock)));
  if (cargoRoot === undefined) return [];

  const build = childPath(cargoRoot, CARGO.makes);
  const existsHere = ignoredFolders.includes(build);
  return existsHere ? [] : [build];
}
