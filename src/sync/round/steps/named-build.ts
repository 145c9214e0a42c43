// Finds what is to be fetched after a build on a named node, and what can't come and so fails the
// command. `src/sync/rules/round/named-builds.ts` has the rule.
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import { escapeControls, pathWord, textOfBytes } from '../../../util/index.ts';
import { OLDEST_US } from '../../rules/round/file-times.ts';
import {
  type BuildTimes,
  builtThere,
  configuredFromLaterSources,
  configuredOnlyThere,
  type DueFile,
  dueFiles,
  isAskedFor,
  isIdleForUnknownGoal,
  outdatedPrograms,
} from '../../rules/round/named-builds.ts';
import { filesOf, hasSameContent, timeOf } from '../../rules/round/path-states.ts';
import type { RoundJob } from '../../thread/origin-interface.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { machineCodeAmong } from '../contents/machine-code-there.ts';
import { doubtProducts } from '../notices/missed-products.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { lastScanUpTo } from '../state/start-scans.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';

const GOALS_KEPT_MAX = 32;

interface NamedBuild {
  readonly toFetch: readonly string[];
  /** The files that need no notice: they are fetched, or nobody misses them here. */
  readonly settled: readonly string[];
}

const NOTHING: NamedBuild = { toFetch: [], settled: [] };

export async function decideNamedBuild(round: Round, situation: Situation): Promise<NamedBuild> {
  const { states, jobs } = situation;
  const build = jobs.find((job) => job.doesBuildRunHere !== undefined && job.awaitsProducts);
  if (build === undefined || states.unportable.size === 0) return NOTHING;

  // A program may have the project's path built in.
  const canProgramsCome = build.doesBuildRunHere === true && round.request.isOwnPath === true;
  const times = timesOf(round, situation, build);
  const due = dueFiles(states, times, canProgramsCome ? configuredOnlyThere(states) : () => false);
  await reportOutdatedFolders(round, situation, configuredFromLaterSources(states, due, times));

  const toRead = due.filter((file) => (canProgramsCome ? file.mayBeConfiguration : file.isWritten));
  const machineCode = await machineCodeAmong(round.tree, filesOf(states.there, pathsOf(toRead)));
  const products = due.filter((file) => !file.mayBeConfiguration || machineCode.has(file.path));
  if (canProgramsCome) return { toFetch: pathsOf(products), settled: builtThere(states) };

  const written = pathsOf(products.filter((file) => file.isWritten));
  const earlier = pathsOf(due.filter((file) => !file.isWritten));
  const idle = await programsOfIdleBuild(round, situation, build, earlier, times);
  if (machineCode.size + idle.length === 0) return { toFetch: written, settled: written };

  // Half a build is worse than none, so nothing comes.
  if (machineCode.size > 0) noteGoals(round, build);
  noteLost(round, situation, build, [...written, ...idle]);
  return NOTHING;
}

const pathsOf = (files: readonly DueFile[]): string[] => files.map(({ path }) => path);

export function timesOf(
  { store, syncState }: Round,
  { states: { here, there }, scans }: Situation,
  { sinceMs }: RoundJob,
): BuildTimes {
  const startScan = lastScanUpTo(syncState, sinceMs);
  return {
    start: {
      sinceUs: (sinceMs + scans.skewMs) * 1000,
      // After a restart, only the times of files tell what the command wrote.
      entries: startScan?.entries ?? there,
    },
    skewUs: scans.skewMs * 1000,
    madeHereUs: (path) => madeHereUs(store, here, path),
  };
}

/** As in `BuildTimes`. */
export function madeHereUs({ fetchedTimes }: ProjectStore, here: Entries, path: string): number {
  if (!here.has(path)) return -Infinity;
  const timeUs = timeOf(here.get(path));
  return timeUs > OLDEST_US ? timeUs : (fetchedTimes.get(path) ?? timeUs);
}

/** Without this notice, `ctest` here would pass with the old list of tests and the old inputs. */
async function reportOutdatedFolders(
  { report, request, store, tree }: Round,
  { states }: Situation,
  configuredByFolder: ReadonlyMap<string, readonly string[]>,
): Promise<void> {
  for (const [folder, paths] of configuredByFolder) {
    if (paths.length === 0) continue;
    const here = new Map(filesOf(states.here, paths).map(({ path, entry }) => [path, entry]));
    const there = new Map(filesOf(states.there, paths).map(({ path, entry }) => [path, entry]));
    await Promise.all([
      fillInHashes(store.endpoint, here, paths),
      fillInHashes(tree, there, paths),
    ]);
    const differing = paths.filter((path) => !hasSameContent(here.get(path), there.get(path)));
    const programs = await machineCodeAmong(tree, filesOf(there, differing));

    const name = textOfBytes(folder) || '.';
    const remedy = `run \`cmake ${pathWord(name)}\` here, in the project's folder,`;
    report.informIfAny(
      differing.filter((path) => !programs.has(path)),
      (names) =>
        `${escapeControls(name)}/ is out of date here, since what ${request.nodeName} has configured from newer sources stays there (${names}): ${remedy} before you test or use it`,
    );
  }
}

/** The programs that the command had no need to make again, and that are outdated here. */
async function programsOfIdleBuild(
  { syncState, tree }: Round,
  { states }: Situation,
  { goals = [] }: RoundJob,
  earlierFiles: readonly string[],
  times: BuildTimes,
): Promise<string[]> {
  const hasMadePrograms = syncState.facts.goalsOfPrograms?.includes(goals.join(' ')) === true;
  const mayBeForAny = hasMadePrograms || isIdleForUnknownGoal(goals, states, times);
  const programs = outdatedPrograms(states, earlierFiles, times).filter(
    (path) => mayBeForAny || isAskedFor(path, goals, states),
  );
  return [...(await machineCodeAmong(tree, filesOf(states.there, programs)))];
}

function noteGoals({ syncState }: Round, { goals = [] }: RoundJob): void {
  const known = new Set(syncState.facts.goalsOfPrograms).add(goals.join(' '));
  syncState.update({ goalsOfPrograms: [...known].slice(-GOALS_KEPT_MAX) });
}

function noteLost(
  round: Round,
  { states, jobs }: Situation,
  build: RoundJob,
  paths: readonly string[],
): void {
  // Nobody knows which of several builds has made a file, and one may have been sent there for it.
  const isSentAway = (job: RoundJob): boolean =>
    job.purpose === 'build' && job.doesBuildRunHere === undefined && job.wantsBuildHere !== true;
  if (jobs.some(isSentAway)) return;

  // A node that only has another path always keeps its build. That fails only over an older one.
  const lost = build.doesBuildRunHere ? paths.filter((path) => states.here.has(path)) : paths;
  const roots = filesOf(states.there, lost).map(
    ({ path, entry }) => states.unportableRootOf(path, entry) ?? path,
  );
  doubtProducts(round, 'unfit build', roots);
}
