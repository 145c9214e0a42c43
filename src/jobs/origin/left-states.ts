// Notes the builds and the data of coverage that a job has left on its node, for `state-needs.ts`.
import type { ActiveJob } from './active-job.ts';
import type { EndedResult } from './groups.ts';
import { usesSharedTree } from './preparation/state-needs.ts';
import type { SharedState } from './shared-state.ts';

/** @returns the notices for a job that has read an older state, or one for another path */
export function learnStates(
  { track, projects, self }: SharedState,
  { spec, prepared }: ActiveJob,
  { place, ended }: EndedResult,
): string[] {
  const { node, name } = place;
  const isHere = node === self();
  const isOtherPath = projects.returns.otherPathOf(ended) !== null;
  const terms = prepared?.placement.workspace;
  const isLasting = isHere || (terms !== undefined && usesSharedTree(spec));

  const needs = prepared?.states ?? [];
  for (const { kind, leaves } of needs) {
    if (leaves === null || !isLasting) continue;
    const isOnlyThere = isOtherPath || (kind === 'build' && terms?.keepsOwnBuild?.(node) === true);
    // The data of coverage has just come home, whereas a build here during the job is the newer one.
    const sinceMs = Date.now() - (kind === 'build' ? ended.duration_ms : 0);
    const states = leaves.map(({ key, signs }) => ({ key, signs: [...signs], since_ms: sinceMs }));
    track.noteStates(spec.cwd, { kind, node, name }, !isHere && isOnlyThere ? states : null);
  }

  return needs.flatMap(({ kind, reads, elsewhere }) => {
    const missed = elsewhere.find((state) => state.node !== node || !usesSharedTree(spec));
    if (kind === 'build') return isHere && missed ? [newerBuildText(missed.name)] : [];
    if (missed !== undefined) return [otherPathText(`last measured on ${missed.name}`, 'there')];
    const lacksData = reads.length > 0 && elsewhere.length === 0 && isOtherPath;
    return lacksData ? [otherPathText(`not measured on ${name}`, 'with --local')] : [];
  });
}

const newerBuildText = (name: string): string =>
  `${name} has a newer build than this machine, so ctest may have found old tests or none: build here first, or run it on ${name}`;

const otherPathText = (measured: string, where: string): string =>
  `coverage was ${measured}, where the project has another path, so this result may be empty or wrong: run it ${where}`;
