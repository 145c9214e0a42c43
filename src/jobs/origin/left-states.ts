// Notes the builds and the data of coverage that a job has left on its node, for `state-needs.ts`.
import { join } from 'node:path';
import { coverageAmong } from '../../commands/index.ts';
import { mayFilterOutput } from '../../commands/rules/line-checks.ts';
import { mayAdviseHome } from '../../commands/rules/machine-questions.ts';
import { hasPassed } from '../../protocol/jobs/jobs.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import { holdsPath } from '../../util/index.ts';
import type { ActiveJob } from './active-job.ts';
import type { EndedResult } from './groups.ts';
import type { LeftState } from './history/track-store.ts';
import { outcomeOfTry } from './job-tries.ts';
import { type StateNeed, UNTESTED, usesSharedTree } from './preparation/state-needs.ts';
import type { SharedState } from './shared-state.ts';

export const buildOf = ({ prepared }: ActiveJob): StateNeed | undefined =>
  prepared?.states?.find(({ kind, leaves }) => kind === 'build' && leaves !== null);

/** @returns the notices for a job that has read an older state, or one for another path */
export function learnStates(
  { track, projects, self }: SharedState,
  active: ActiveJob,
  { place, ended }: EndedResult,
  changes: Changes | null,
): string[] {
  const { spec, prepared } = active;
  const { node, name } = place;
  const isHere = node === self();
  const otherPath = projects.returns.otherPathOf(ended);
  const isOtherPath = otherPath !== null;
  const terms = prepared?.placement.workspace;
  const isLasting = isHere || (terms !== undefined && usesSharedTree(spec));

  const earlier = track
    .statesElsewhere(spec.cwd)
    .filter((state) => state.kind === 'build' && state.node === node);
  const isNewTree = earlier.length > 0 && terms?.lacksCopy(node) === true;
  if (isLasting && earlier.length > 0 && (isNewTree || mayRemoveBuilds(active))) {
    const untested = earlier.map((state) => ({ ...state, limit: UNTESTED }));
    track.noteStates(spec.cwd, { kind: 'build', node, name }, untested);
  }
  const hadTests = (key: string): boolean =>
    !isNewTree && earlier.some((state) => state.key === key && state.limit !== UNTESTED);

  const needs = prepared?.states ?? [];
  const seen = isOtherPath && changes !== null ? coverageAmong(changes, otherPath.here) : [];
  // Other programs measure too, such as jest. What a report of c8 or nyc writes is no new data.
  const ofOthers = seen.length > 0 && needs.every(({ kind }) => kind !== 'coverage');
  const made = ofOthers ? [...needs, { kind: 'coverage' as const, leaves: seen }] : needs;
  const returned = isOtherPath
    ? (changes?.returned ?? []).map((path) => join(otherPath.here, path))
    : [];
  for (const { kind, leaves } of made) {
    if (leaves === null || !isLasting) continue;
    const isOnlyThere = isOtherPath || (kind === 'build' && terms?.keepsOwnBuild?.(node) === true);
    // The data of coverage has just come home, whereas a build here during the job is the newer one.
    const sinceMs = Date.now() - (kind === 'build' ? ended.duration_ms : 0);
    const isExpected = kind === 'coverage' && isOtherPath && !ofOthers;
    const left = isExpected
      ? coverageLeft(leaves, seen, returned, hasPassed(outcomeOfTry(active, ended)))
      : leaves;
    const states = left.map(({ key, signs }) => ({
      key,
      limit: kind === 'build' ? limitOfBuild(active, ended, hadTests(key)) : '',
      signs: [...signs],
      since_ms: sinceMs,
    }));
    if (!isHere && isOnlyThere) track.noteStates(spec.cwd, { kind, node, name }, states);
    else {
      const kept = kind === 'coverage' ? coverageBeside(left, track.statesElsewhere(spec.cwd)) : [];
      track.noteStates(spec.cwd, { kind, node, name }, null);
      for (const state of kept) track.noteStates(spec.cwd, state, [state]);
    }
  }

  return needs.flatMap(({ kind, reads, elsewhere, perhapsElsewhere, isAlsoHere }) => {
    const isSure = elsewhere.length > 0;
    const states = isSure ? elsewhere : perhapsElsewhere;
    const missed = states.find((state) => state.node !== node || !usesSharedTree(spec));
    if (kind === 'build' && isHere) return missed ? [newerBuildText(missed.name, isSure)] : [];
    if (kind === 'build') return isAlsoHere && missed === undefined ? [otherBuildText(name)] : [];
    const measured = isSure ? 'last measured' : 'perhaps last measured';
    if (missed !== undefined) return [otherPathText(`${measured} on ${missed.name}`, 'there')];
    const lacksData = reads.length > 0 && states.length === 0 && isOtherPath;
    return lacksData ? [otherPathText(`not measured on ${name}`, 'with --local')] : [];
  });
}

type States = NonNullable<StateNeed['leaves']>;

/** A job may fail before it measures coverage, so the data that it has returned decides. */
function coverageLeft(
  expected: States,
  seen: States,
  returned: readonly string[],
  isPassed: boolean,
): States {
  // A file of settings may name another folder than the command line lets expect.
  const unexpected = seen.filter((state) => expected.every(({ key }) => key !== state.key));
  const moreSigns = unexpected
    .filter(({ key, signs }) => signs.includes(key))
    .map(({ key }) => key);
  return expected.flatMap(({ key, signs }) => {
    const isSeen =
      seen.some((state) => state.key === key) || returned.some((path) => holdsPath(key, path));
    if (isSeen) return [{ key, signs }];
    if (moreSigns.length > 0) return [{ key, signs: [...signs, ...moreSigns] }];
    // The exit code may be that of `tail`. A state without signs only brings a notice.
    return isPassed ? [{ key, signs: [] }] : [];
  });
}

/** Keeps the notes on other packages' coverage. A note without signs goes, since it never ages. */
const coverageBeside = (left: States, noted: readonly LeftState[]): LeftState[] =>
  noted.filter(
    ({ kind, key, signs }) =>
      kind === 'coverage' && signs.length > 0 && left.every((state) => state.key !== key),
  );

/** Only checks, readers of a state and lines that change nothing are taken to leave a build alone. */
const mayRemoveBuilds = ({ spec, prepared }: ActiveJob): boolean =>
  prepared?.aim !== 'verdict' &&
  prepared?.states?.some(({ reads }) => reads.length > 0) !== true &&
  !mayAdviseHome(spec.command);

/** A job may fail before its ctest, and then leave a folder in which ctest finds nothing and passes. */
function limitOfBuild(active: ActiveJob, ended: EndedResult['ended'], hadTests: boolean): string {
  const { spec, prepared, streams, attempt } = active;
  const { leaves, selection = '' } = buildOf(active) ?? {};
  const isOutputHidden = streams === null || mayFilterOutput(spec.command);
  const hasTests = attempt?.seen.hasRunCtest === true || (isOutputHidden && hadTests);

  // Unless the checks of a line are known, its exit code may be that of `tail`.
  if (hasPassed(outcomeOfTry(active, ended)))
    return hasTests || prepared?.checks !== undefined ? selection : UNTESTED;
  // Of several builds, a failed job may have reached only the first.
  const isOnlyBuild = new Set(leaves?.map(({ key }) => key)).size === 1;
  return hasTests && (isOnlyBuild || hadTests) ? '' : UNTESTED;
}

const newerBuildText = (name: string, isSure: boolean): string =>
  `${name} ${isSure ? 'has' : 'may have'} a newer build than this machine, so ctest may have found old tests or none: build here first${isSure ? `, or run it on ${name}` : ''}`;

const otherBuildText = (name: string): string =>
  `ctest used the build on ${name}, which may have other options and tests than yours. To test yours, build here first`;

const otherPathText = (measured: string, where: string): string =>
  `coverage was ${measured}, where the project has another path, so this result may be empty or wrong: run it ${where}`;
