// Where each machine keeps its own build, either may run an old program without anybody noticing.
// This compares the programs that both have, before a test is placed and once a command has ended.
import { type Entries, type Entry, isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { largestOf } from '../../../util/index.ts';
import { isCompiledSource } from '../../rules/machine-code.ts';
import { pathSearch } from '../../rules/related-maps.ts';
import { isWritten } from '../../rules/round/left-there.ts';
import {
  builtThere,
  isToolFile,
  outdatedPrograms,
  programsOfBoth,
  programsThere,
} from '../../rules/round/named-builds.ts';
import { filesOf, pathsWhere, timeOf } from '../../rules/round/path-states.ts';
import type { OlderPrograms, RoundJob } from '../../thread/origin-interface.ts';
import { machineCodeAmong } from '../contents/machine-code-there.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import { madeHereUs, timesOf } from '../steps/named-build.ts';
import type { Outputs } from '../steps/out-files.ts';
import { doubtProducts } from './missed-products.ts';
import { namesOfPaths, pluralize } from './report.ts';
import { BUILDS_NAMED_MAX } from './ways-home.ts';

/** A failed try runs here again, so what it has found there does not count. */
const hasResult = ({ stage, isFailedTry }: RoundJob): boolean =>
  stage === 'done' && isFailedTry !== true;

/** The programs here that are outdated after a command that compiles. */
export async function findOutdatedHere(
  round: Round,
  situation: Situation,
  outputs: Outputs,
): Promise<string[]> {
  const { states } = situation;
  const jobs = situation.jobs.filter((job) => hasResult(job) && job.namesOs !== true);
  if (jobs[0] === undefined) return [];

  const times = timesOf(round, situation, jobs[0]);
  const programs = programsOfBoth(states).filter((path) => !outputs.isTaken(path));
  const hasCompiled =
    jobs.some(({ programUse }) => programUse === 'compiles') ||
    filesOf(states.there, programs).some(({ path, entry }) => isWritten(path, entry, times.start));
  if (!hasCompiled || programs.length === 0) return [];

  const outdated = filesOf(states.here, outdatedPrograms(states, programs, times));
  return [...(await machineCodeAmong(round.store.endpoint, outdated))];
}

/** @param outdatedHere as `findOutdatedHere` gives them */
export async function doubtLostPrograms(
  round: Round,
  situation: Situation,
  outputs: Outputs,
  outdatedHere: readonly string[],
): Promise<void> {
  const { states, jobs } = situation;
  if (states.unportable.size === 0) return;

  for (const job of jobs.filter(hasResult)) {
    const { losesPrograms, purpose } = job;
    if (losesPrograms === undefined) continue;

    const kind = purpose === 'check' ? 'outdated program' : 'unfit build';
    if (losesPrograms === 'outdated') doubtProducts(round, kind, outdatedHere);
    else if (jobs.every((other) => !isRival(other, job))) {
      const { start } = timesOf(round, situation, job);
      const candidates = losesPrograms === 'made' ? builtThere(states) : outdatedHere;
      const written = filesOf(states.there, candidates).filter(
        ({ path, entry }) =>
          isWritten(path, entry, start) &&
          !isToolFile(states.there, path) &&
          !outputs.isTaken(path),
      );
      if (!round.report.doubts.has(kind))
        doubtProducts(round, kind, [...(await machineCodeAmong(round.tree, written))]);
    }
  }
}

/** Whether another job may have written a program, without being bound to bring it here. */
function isRival(other: RoundJob, job: RoundJob): boolean {
  if (other === job || other.isLive) return false;
  if (other.purpose === 'check') return other.programUse === 'compiles';
  return other.losesPrograms !== job.losesPrograms;
}

/** The noted time of a program that is set aside. It is older than any, so routed tests avoid its node. */
export const SET_ASIDE = -1;

/** Placement can't ask a node for its programs, so their times are kept from round to round. */
export function noteProgramsThere({ syncState }: Round, { states, scans }: Situation): void {
  const noted = syncState.programsThere;
  const programs = new Set(programsThere(states));
  for (const [path, madeUs] of noted.all) {
    const isStillAside = madeUs === SET_ASIDE && !states.there.has(path);
    if (!programs.has(path) && !isStillAside) noted.delete(path);
  }
  for (const path of programs)
    noted.set(path, timeOf(states.there.get(path)) - scans.skewMs * 1000);
  noted.flush();
}

/** The programs that were made later here than in the tree, as its last full round saw it. */
export async function programsOlderIn(
  { programsThere: noted }: SyncState,
  store: ProjectStore,
  here: Entries,
): Promise<string[]> {
  const older = pathsWhere(noted.all, (madeUs, path) => madeUs < madeHereUs(store, here, path));
  return [...(await machineCodeAmong(store.endpoint, filesOf(here, older)))];
}

async function olderInTree({ syncState, store }: Round, here: Entries): Promise<string[]> {
  const older = await programsOlderIn(syncState, store, here);
  return older.filter((path) => syncState.programsThere.get(path) !== SET_ASIDE);
}

/** Headers count, too. */
const isCode = (path: string): boolean => isCompiledSource(path) || /\.h(?:h|pp|xx)?$/.test(path);
const codeIn = pathSearch<Entry>((entry, path) => !isProductEntry(entry) && isCode(path));

/**
 * Those of the older programs that were built there before the last edit of code. Others may well be
 * the same as here, and a build there would leave them as old as they are.
 */
export async function outdatedInTree(round: Round, here: Entries): Promise<string[]> {
  const noted = round.syncState.programsThere;
  const older = await olderInTree(round, here);
  if (older.length === 0) return [];
  const editedUs = largestOf(codeIn(here).map((path) => timeOf(here.get(path))));
  return older.filter((program) => (noted.all.get(program) ?? Infinity) < editedUs);
}

/** A test meets older programs only if its node was named, or if it can't run here. */
export async function findOlderThere(
  round: Round,
  { states: { here }, jobs }: Situation,
): Promise<OlderPrograms | undefined> {
  if (!jobs.some((job) => hasResult(job) && job.programUse === 'tests')) return undefined;

  const programs = await olderInTree(round, here);
  if (programs.length === 0) return undefined;

  const notice =
    `${namesOfPaths(programs, BUILDS_NAMED_MAX)} ${pluralize(programs, 'is', 'are')} older on ` +
    `${round.request.nodeName} than here. If the tests use ${pluralize(programs, 'it', 'one')}, ` +
    'they have passed on an old build: run them with --local';
  const timesUs = programs.map((path) => madeHereUs(round.store, here, path));
  return { notice, builtHereUs: largestOf(timesUs) };
}
