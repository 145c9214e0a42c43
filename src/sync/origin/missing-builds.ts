import { bytesOfText } from '../../util/index.ts';
import type { Typed } from '../../commands/rules/command-walk.ts';
import type { Survey } from '../thread/origin-interface.ts';
import { below, folderOf } from '../../protocol/sync/tree-path.ts';

/** The tool whose build folder may come from another work tree: it checks itself what in it is up to date. */
const TOOL = { name: 'cargo', lock: 'Cargo.lock', makes: 'target' } as const;

/** A cargo command's build folder, if this work tree has none. The executor may copy that of another work tree. */
export function missingBuilds(
  { invocations }: Typed,
  folder: string,
  { lockfiles, ignoredFolders }: Pick<Survey, 'lockfiles' | 'ignoredFolders'>,
): string[] {
  if (!invocations.some(({ name }) => name === TOOL.name)) return [];
  const locks = new Set(lockfiles.map(bytesOfText));
  for (let at = folder; ; at = folderOf(at)) {
    const made = below(at, TOOL.makes);
    if (locks.has(below(at, TOOL.lock))) {
      return ignoredFolders.includes(made) ? [] : [made];
    }
    if (at === '') return [];
  }
}
