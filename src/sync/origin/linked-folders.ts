// A link that leads out of the project is not sent. A script or a test that reads a folder through it
// finds nothing there, and may well pass. So one that has to leave is refused.
import { join } from 'node:path';
import { onlyAsksAboutMachine } from '../../commands/rules/machine-questions.ts';
import { aimOf } from '../../commands/rules/purpose.ts';
import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { realPathOrNull, userFiles, userNamesIn } from '../../platform/files/user-files.ts';
import { escapeControls, quoteWord } from '../../util/index.ts';
import { isLog } from '../rules/round/path-states.ts';
import { isCacheName } from '../rules/tool-caches.ts';
import type { JobProject } from './job-project.ts';
import { fromOwnFolder } from './joined-folders.ts';
import type { Submission } from './unscanned-project.ts';

/** Tools make these for themselves, as Bazel, direnv and editors do. */
const LINK_OF_TOOL = /(?:^|\/)(?:\.|bazel-|node_modules(?:\/|$))/;
const STORE_OF_TOOL = /^\/(?:nix|gnu)\/store\//;
/** A folder with one of these is a build, a cache or an environment, which a node makes anew. */
const MARKS_OF_TOOLS = ['CACHEDIR.TAG', 'CMakeCache.txt', 'pyvenv.cfg'];
/** A link with more folders behind it counts as one to data. */
const FOLDERS_SEARCHED_MAX = 256;

export async function whyLinkedFolderRefuses(
  { project, survey }: JobProject,
  submission: Submission,
): Promise<ReasonToStay | null> {
  if (!submission.isPlacedByUser || !isScriptOrTest(submission)) return null;

  for (const link of survey.outward) {
    const isPackage = survey.dependencies.some((folder) => link.startsWith(`${folder}/`));
    if (isPackage || LINK_OF_TOOL.test(link)) continue;

    const target = await realPathOrNull(join(project.root, link));
    if (target === null || !(await holdsUsersFiles(target))) continue;

    const name = fromOwnFolder(project, link);
    const toOmit = `\`--exclude ${quoteWord(name)}\` runs the command without it`;
    const text = `${name} leads out of the project, and the files behind it would be missing there. ${howToSend(target, project.root)}, and ${toOmit}`;
    return { kind: 'linked folder', text };
  }
  return null;
}

function isScriptOrTest({ spec, classified }: Submission): boolean {
  if (spec.shell === true || spec.serves !== undefined) return false;
  if (classified.class === 'bound' || classified.class === 'light') return false;
  if (classified.purpose === 'check') return classified.programUse !== undefined;
  return aimOf(classified) !== 'products' && !onlyAsksAboutMachine(spec.command);
}

async function holdsUsersFiles(folder: string): Promise<boolean> {
  const names = STORE_OF_TOOL.test(folder) ? [] : await userNamesIn(folder);
  if (names.length === 0 || MARKS_OF_TOOLS.some((mark) => names.includes(mark))) return false;
  return !(await holdsOnlyLogsAndCaches(folder));
}

async function holdsOnlyLogsAndCaches(top: string): Promise<boolean> {
  const folders = [top];
  for (const folder of folders) {
    for (const name of await userNamesIn(folder)) {
      if (isLog(name) || isCacheName(name)) continue;
      const path = join(folder, name);
      const stat = await whenThere(userFiles.lstat(path), UNREADABLE);
      if (stat?.isDirectory() !== true || folders.length >= FOLDERS_SEARCHED_MAX) return false;
      folders.push(path);
    }
  }
  return true;
}

/** `--sync` joins only folders that have more in common than `/`. */
function howToSend(folder: string, root: string): string {
  if (folder.split('/')[1] === root.split('/')[1])
    return `\`--sync ${escapeControls(quoteWord(folder))}\` sends that folder along`;
  return 'A copy in the project would be sent (`--sync` does not reach that folder)';
}
