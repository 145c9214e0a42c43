// Tells a starting job which files it does not get in their newest version, and why.
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { formatDuration } from '../../util/index.ts';
import { newestUnportable } from '../rules/round/carried-products.ts';
import { isSame, pathsWhere } from '../rules/round/path-states.ts';
import type { RoundOutcome, RoundRequest } from '../thread/origin-interface.ts';
import type { Decided, Situation } from './decide.ts';
import { Report } from './report.ts';

/** Writes the notices about what starting jobs do not get. `boundHere`: unportable builds that are newer here. */
export function startNoticesOf(
  { nodeName: node, budget }: RoundRequest,
  { states, scans }: Situation,
  { postponed, open }: Decided,
): Pick<RoundOutcome, 'startNotices' | 'boundHere'> {
  const report = new Report();
  const offBy = formatDuration(Math.abs(scans.skewMs));
  if (scans.skewMs !== 0 && budget !== null && states.overBudget.length > 0)
    report.notify(`ignored files do not travel, since the clock of ${node} is off by ${offBy}: set the clocks`);
  const older = open.there.filter(
    (path) => postponed.has(path) && !isSame(states.here.get(path), states.agreed.get(path)),
  );
  report.notifyOf(older, (names) => `${names} on ${node} is older than here, since a program there is writing to it`);
  const folded = states.folded.filter((path) => states.here.has(path) && !states.there.has(path));
  const why = `the disk of ${node} takes each for another name of the project`;
  report.notifyOf(folded, (names) => `${names} did not go along: ${why}`);
  const [mine, theirs] = [newestUnportable(states, 'here'), newestUnportable(states, 'there')];
  const newer = pathsWhere(mine, (timeUs, top) => timeUs > (theirs.get(top) ?? -1));
  return { startNotices: [...report.notices], boundHere: newer.map((top) => shownPath(top)) };
}
