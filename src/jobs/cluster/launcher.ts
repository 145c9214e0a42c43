// Runs commands through a launcher: a program such as `srun` or `qrsh` that starts them on a
// machine of a cluster.
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type AttemptKey,
  attemptName,
  parseAttemptName,
  type Variables,
} from '../../util/index.ts';
import { LAUNCH_FILES, NO_HOME } from '../../protocol/jobs/launch-files.ts';
import { namesIn } from '../../platform/files/if-there.ts';
import { LOCAL_LAUNCHER, type Launchable, type Launcher } from '../../processes/index.ts';
import type { Home } from '../../settings/home-paths.ts';

/**
 * The cluster sets these variables for each job. A caller that runs in a cluster's job would pass
 * on wrong values.
 */
const CLUSTER_VARIABLES =
  /^(?:SLURM_(?!(?:CONF|CONF_SERVER|ACCOUNT|QOS|PARTITION|CLUSTERS)$)|SLURMD_|SRUN_|(?:CUDA|ROCR)_VISIBLE_DEVICES$|GPU_DEVICE_ORDINAL$)/;

export const withoutClusterVariables = (env: Variables): Variables =>
  Object.fromEntries(Object.entries(env).filter(([name]) => !CLUSTER_VARIABLES.test(name)));

export const launchesFolder = (home: Pick<Home, 'path'>): string => join(home.path, 'launches');
export const folderOf = (home: Pick<Home, 'path'>, key: AttemptKey): string =>
  join(launchesFolder(home), attemptName(key));

/** The user may keep other files in a folder of that name. */
const isAttemptName = (name: string): boolean => parseAttemptName(name) !== null;

/**
 * The names of the attempts that were handed to the launcher and are still open, even by earlier
 * daemons.
 */
export const openLaunches = (home: Pick<Home, 'path'>): Promise<string[]> =>
  readdir(launchesFolder(home)).then((names) => names.filter(isAttemptName));

/** Removes the folders that a killed runner left, since they hold the variables of commands. */
export function removeOldLaunches(home: Pick<Home, 'path'>): void {
  mkdirSync(launchesFolder(home), { recursive: true, mode: 0o700 });
  const found = readdirSync(launchesFolder(home)).filter(isAttemptName);
  const inRunner = namesIn(join(home.path, 'runner-jobs'));
  for (const name of found.filter((one) => !inRunner.includes(one)))
    rmSync(join(launchesFolder(home), name), { recursive: true, force: true });
}

/**
 * Turns a request into one that runs the launcher's `words` on a script in `folder`. The runner
 * writes that script from the original command and variables.
 * @param login the environment of the launcher itself
 */
export function launchRequest<T extends Launchable>(
  request: T,
  words: readonly string[],
  folder: string,
  login: Variables,
  changeList: string | undefined,
): T {
  const env = { ...withoutClusterVariables(request.env), MESHWORK_HOME: NO_HOME };
  return {
    ...request,
    command: { kind: 'argv', argv: [...words, '/bin/sh', join(folder, LAUNCH_FILES.script)] },
    env: withoutClusterVariables(login),
    launch: { folder, command: request.command, env, change_list: changeList },
  };
}

/**
 * A generic launcher such as `qrsh`. Only its command line is known, so the cluster's size is
 * unknown.
 */
export function genericLauncher(
  words: readonly string[],
  home: Pick<Home, 'path'>,
  login: Variables,
): Launcher {
  return {
    ...LOCAL_LAUNCHER,
    elsewhere: {
      whyNoViews: () => 'exec.launcher runs commands on other machines',
      onViews: () => undefined,
    },
    // Without `jobs_slotless`, origins know that every job takes a slot. The field `cluster` is a
    // note for users. Even an empty one shows that this node is a cluster. The speed of this
    // machine's cores says nothing about the cluster's.
    load: ({ jobs_slotless: _slotless, memory_room_bytes: _room, core_speed: _speed, ...own }) => ({
      ...own,
      cluster: '',
    }),
    // The slots limit how many jobs the cluster is given, and the cluster finds memory for them.
    adaptReserve: ({ slotless: _slotless, memory_peak_bytes: _peak, ...reserve }) => reserve,
    adaptRun: (request, changeList) =>
      launchRequest(request, words, folderOf(home, request), login, changeList),
  };
}
