// Finds the dependencies that lie outside of the project, in a cache of their package manager. No
// ignored folder shows them to the scan, and they can't be sent, so each node has to install them.
import { join } from 'node:path';
import { PLUG_N_PLAY_FILES } from '../../../toolchains/node.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import { childPath, folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import { bytesOfText } from '../../../util/index.ts';
import { poetryStepOf } from '../../rules/prepare-steps.ts';
import type { ProjectFacts } from '../../thread/executor-interface.ts';
import type { ProjectSettings } from '../project-settings.ts';

/** How many lockfiles of each package manager are examined. */
const LOCKFILES_MAX = 256;

interface OutsideInstalls {
  /**
   * The files of Plug'n'Play that are sources, as text. They lead to Yarn's cache by its path on
   * this machine, so they count as dependencies, of which each node has its own.
   */
  readonly trackedFiles: readonly string[];
  /** The steps that make poetry's environments, each for the commands that `poetry run` in it. */
  readonly stepsOnDemand: readonly PrepareStep[];
}

export async function findOutsideInstalls(
  root: string,
  { lockfiles, dependencies }: Pick<ProjectFacts, 'dependencies' | 'lockfiles'>,
  { prepare }: Pick<ProjectSettings, 'prepare'>,
): Promise<OutsideInstalls> {
  if (prepare.run !== null) return { trackedFiles: [], stepsOnDemand: [] };

  const foldersWith = (lockName: string): string[] =>
    lockfiles
      .filter((file) => nameOf(file) === lockName)
      .slice(0, LOCKFILES_MAX)
      .map(folderOf);

  const yarnFolders = await foldersLacking('.yarn/cache', root, foldersWith('yarn.lock'));
  const plugNPlayFiles = yarnFolders
    .flatMap((folder) => PLUG_N_PLAY_FILES.map((name) => childPath(folder, name)))
    .filter((file) => !dependencies.includes(file));
  const exists = await whichExist(root, plugNPlayFiles);
  const trackedFiles = plugNPlayFiles.filter((_, at) => exists[at]);

  const poetryFolders = await foldersLacking('.venv', root, foldersWith('poetry.lock'));
  const files = lockfiles.map(bytesOfText);
  const stepsOnDemand = poetryFolders.map((folder) =>
    poetryStepOf(bytesOfText(folder), files, prepare.inputs.map(bytesOfText)),
  );

  return { trackedFiles, stepsOnDemand };
}

/** Those of the folders that lack what their package manager would install in them. */
async function foldersLacking(
  installFolder: string,
  root: string,
  folders: readonly string[],
): Promise<string[]> {
  const installs = folders.map((folder) => childPath(folder, installFolder));
  const isInstalled = await whichExist(root, installs);
  return folders.filter((_, at) => !isInstalled[at]);
}

const whichExist = (root: string, paths: readonly string[]): Promise<boolean[]> =>
  Promise.all(paths.map((path) => userFiles.exists(join(root, path))));
