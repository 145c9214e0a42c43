// Notes the builds and the data of coverage that a job has left on its node, for `state-needs.ts`.
import { coverageAmong } from '../../commands/index.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import type { ActiveJob } from './active-job.ts';
import type { EndedResult } from './groups.ts';
import { usesSharedTree } from './preparation/state-needs.ts';
import type { SharedState } from './shared-state.ts';

/** @returns the notices for a job that has read an older state, or one for another path */
export function learnStates(
  { track, projects, self }: SharedState,
  { spec, prepared }: ActiveJob,
  { place, ended }: EndedResult,
  changes: Changes | null,
): string[] {
  const { node, name } = place;
  const isHere = node === self();
  const otherPath = projects.returns.otherPathOf(ended);
  const isOtherPath = otherPath !== null;
  const terms = prepared?.placement.workspace;
  const isLasting = isHere || (terms !== undefined && usesSharedTree(spec));

  const needs = prepared?.states ?? [];
  const seen = isOtherPath && changes !== null ? coverageAmong(changes, otherPath.here) : [];
  // Other programs measure too, such as jest. What a report of c8 or nyc writes is no new data.
  const ofOthers = seen.length > 0 && needs.every(({ kind }) => kind !== 'coverage');
  const made = ofOthers ? [...needs, { kind: 'coverage' as const, leaves: seen }] : needs;
  // A file of settings may name another folder than the command line lets expect.
  const seenFolders = seen.filter(({ key, signs }) => signs.includes(key)).map(({ key }) => key);
  for (const { kind, leaves } of made) {
    if (leaves === null || !isLasting) continue;
    const isOnlyThere = isOtherPath || (kind === 'build' && terms?.keepsOwnBuild?.(node) === true);
    // The data of coverage has just come home, whereas a build here during the job is the newer one.
    const sinceMs = Date.now() - (kind === 'build' ? ended.duration_ms : 0);
    const moreSigns = kind === 'coverage' && !ofOthers ? seenFolders : [];
    const states = leaves.map(({ key, signs }) => ({
      key,
      signs: [...signs, ...moreSigns],
      since_ms: sinceMs,
    }));
    track.noteStates(spec.cwd, { kind, node, name }, !isHere && isOnlyThere ? states : null);
  }

  return needs.flatMap(({ kind, reads, elsewhere, perhapsElsewhere }) => {
    const isSure = elsewhere.length > 0;
    const states = isSure ? elsewhere : perhapsElsewhere;
    const missed = states.find((state) => state.node !== node || !usesSharedTree(spec));
    if (kind === 'build') return isHere && missed ? [newerBuildText(missed.name, isSure)] : [];
    const measured = isSure ? 'last measured' : 'perhaps last measured';
    if (missed !== undefined) return [otherPathText(`${measured} on ${missed.name}`, 'there')];
    const lacksData = reads.length > 0 && states.length === 0 && isOtherPath;
    return lacksData ? [otherPathText(`not measured on ${name}`, 'with --local')] : [];
  });
}

const newerBuildText = (name: string, isSure: boolean): string =>
  `${name} ${isSure ? 'has' : 'may have'} a newer build than this machine, so ctest may have found old tests or none: build here first, or run it on ${name}`;

const otherPathText = (measured: string, where: string): string =>
  `coverage was ${measured}, where the project has another path, so this result may be empty or wrong: run it ${where}`;
