// Whoever takes a job for lost may redo its work by hand. A merge would then give a ledger its row
// twice, and the job's products would replace newer ones. So such a file is a conflict.
import { isFileOrLink, isLog } from '../../rules/round/path-states.ts';
import { namesOfPaths } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import { provenanceOf, type Situation } from '../situation.ts';

/** @param isWrittenHere whether a path has changed here during the jobs */
export function redoneAmong(
  { store }: Pick<Round, 'store'>,
  { states, jobs }: Situation,
  isWrittenHere: (path: string) => boolean,
): Set<string> {
  if (!jobs.some(({ wasGivenUp, isLive }) => wasGivenUp === true && !isLive)) return new Set();

  const isOwnFile = (path: string): boolean =>
    isFileOrLink(states.here.get(path)) && provenanceOf(store, states, path) === undefined;
  return new Set(
    [...states.changed].filter((path) => !isLog(path) && isOwnFile(path) && isWrittenHere(path)),
  );
}

export function noteRedone({ report }: Pick<Round, 'report'>, paths: readonly string[]): void {
  if (paths.length === 0) return;
  const text = `what it wrote to ${namesOfPaths(paths)} is not here, since that was written here too while its node was away`;
  report.doubts.set('redone here', text);
}
