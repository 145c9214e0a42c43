// Runs commands through a launcher: a program such as `srun` or `qrsh` that starts them on a machine of a cluster.
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type AttemptKey, attemptName, type Variables } from '../../util/index.ts';
import { LAUNCH_FILES, NO_HOME } from '../../protocol/launch-files.ts';
import { ifThere } from '../../platform/if-there.ts';
import { AS_CHILD, type Launchable, type Launcher } from '../../processes/index.ts';
import type { Home } from '../../settings/home-paths.ts';

/** The cluster sets these variables for each job. A caller that runs in a cluster's job would pass on wrong values. */
const OF_THE_CLUSTER =
  /^(?:SLURM_(?!(?:CONF|CONF_SERVER|ACCOUNT|QOS|PARTITION|CLUSTERS)$)|SLURMD_|SRUN_|(?:CUDA|ROCR)_VISIBLE_DEVICES$|GPU_DEVICE_ORDINAL$)/;

export const withoutClusterVariables = (env: Variables): Variables =>
  Object.fromEntries(Object.entries(env).filter(([name]) => !OF_THE_CLUSTER.test(name)));

export const launchesIn = (home: Pick<Home, 'path'>): string => join(home.path, 'launches');
export const folderOf = (home: Pick<Home, 'path'>, key: AttemptKey): string => join(launchesIn(home), attemptName(key));

/** The names of the attempts that were handed to the launcher and are still open, even by earlier daemons. */
export const openLaunches = (home: Pick<Home, 'path'>): Promise<string[]> => readdir(launchesIn(home));

/** Removes the folders that a killed runner left, since they hold the variables of commands. */
export function removeOldLaunches(home: Pick<Home, 'path'>): void {
  mkdirSync(launchesIn(home), { recursive: true, mode: 0o700 });
  const found = readdirSync(launchesIn(home));
  const open = ifThere(() => readdirSync(join(home.path, 'runner-jobs'))) ?? [];
  for (const name of found.filter((one) => !open.includes(one)))
    rmSync(join(launchesIn(home), name), { recursive: true, force: true });
}

/**
 * Turns a request into one that runs the launcher's `words` on a script in `folder`. The runner writes that script from
 * the original command and variables.
 * @param login the environment of the launcher itself
 */
export function launched<T extends Launchable>(
  request: T,
  words: readonly string[],
  folder: string,
  login: Variables,
): T {
  const env = { ...withoutClusterVariables(request.env), MESHWORK_HOME: NO_HOME };
  return {
    ...request,
    command: { kind: 'argv', argv: [...words, '/bin/sh', join(folder, LAUNCH_FILES.script)] },
    env: withoutClusterVariables(login),
    launch: { folder, command: request.command, env },
  };
}

/** A generic launcher such as `qrsh`. Only its command line is known, so the cluster's size is unknown. */
export function launcherOfWords(words: readonly string[], home: Pick<Home, 'path'>, login: Variables): Launcher {
  return {
    ...AS_CHILD,
    elsewhere: { whyNoViews: () => 'exec.launcher runs commands on other machines', onViews: () => undefined },
    // Without `jobs_slotless`, origins know that every job takes a slot.
    load: ({ jobs_slotless: _slotless, memory_room_bytes: _room, ...own }) => ({ ...own, cluster: '' }),
    // The slots limit how many jobs the cluster is given, and the cluster finds memory for them.
    asked: ({ slotless: _slotless, memory_peak_bytes: _peak, ...reserve }) => reserve,
    order: (request) => launched(request, words, folderOf(home, request), login),
  };
}
