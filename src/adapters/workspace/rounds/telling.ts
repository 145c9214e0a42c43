import { ownCommand } from '../../../base/own-command.ts';
import { formatDuration } from '../../../base/units.ts';
import { leftThereOf, newestIn } from '../../../core/workspace/rounds/scope.ts';
import { isSame } from '../../../core/workspace/rounds/states.ts';
import type { RoundOutcome, RoundRequest } from '../../../ports/rounds.ts';
import type { LeftThere } from '../../../wire/changes.ts';
import type { OutReason } from '../../../wire/entry.ts';
import { PATHS_PER_CALL_MAX } from '../../../wire/tree-calls.ts';
import { shownPath } from '../../../wire/tree-path.ts';
import type { Looks, RoundParts } from './compare.ts';
import type { Decided, Situation } from './decide.ts';
import { namesOfPaths, wordFor } from './report.ts';

/** Says what a round did not carry: to jobs that have ended, and to those that start. */

const BUILDS_NAMED_MAX = 3;

const about = (paths: readonly string[], text: (names: string) => string): string[] =>
  paths.length === 0 ? [] : [text(namesOfPaths(paths))];

const outThere = ({ there }: Looks, reason: OutReason): string[] =>
  [...there.out].flatMap(([path, why]) => (why === reason ? [path] : []));

/** @param isTaken whether `--out` has fetched the file */
export async function tellOfLeft(
  parts: RoundParts,
  situation: Situation,
  decided: Decided,
  isTaken: (path: string) => boolean,
): Promise<void> {
  const { request, report, pair } = parts;
  const { states, looks, jobs } = situation;
  const { dropped, left, openHere, openThere, unitOf } = decided;
  const node = request.nodeName;
  for (const name of dropped) report.conflicts.add(name);
  const lost = `was built both here and on ${node}: one build stayed, and of the other the largest files were not kept`;
  for (const notice of about(dropped, (names) => `${names} ${lost}`)) report.tell(notice);
  const ended = jobs.filter(({ stage }) => stage !== 'running');
  if (ended.length === 0) return;
  const sinceUs = (Math.min(...ended.map(({ sinceMs }) => sinceMs)) + looks.skewMs) * 1000;
  report.leftThere = [...leftThereOf(states, sinceUs, isTaken), ...(await unlisted(parts, looks, sinceUs))];
  const bound = report.leftThere.map(({ path }) => path).filter((path) => states.bound.has(path));
  const builds = `${namesOfPaths(bound, BUILDS_NAMED_MAX)} ${wordFor(bound, 'stays', 'stay')} on ${node}`;
  const owed = [...left].filter((path) => pair.owed.get(path) === true);
  const blocked = owed.filter((path) => (unitOf.get(path)?.members ?? [path]).some((one) => openHere.has(one)));
  for (const path of blocked) report.held.add(path);
  const apply = `\`${ownCommand(`apply ${jobs[0]?.job ?? ''}`)}\``;
  const unclosed = ended.length === jobs.length ? owed.filter((path) => openThere.has(path)) : [];
  const unreadable = outThere(looks, 'unreadable').filter((path) => !looks.here.out.has(path));
  const folded = states.folded.filter((path) => states.there.has(path) && !states.here.has(path));
  const wasCut = jobs.length > 1 && ended.some(({ stage, isLive }) => stage === 'cut' && !isLive);
  const notices = [
    ...about(
      bound,
      () =>
        `${builds}, which has another platform or shows the project at another path: each machine keeps its own build, and --out fetches files from it`,
    ),
    ...about(
      blocked,
      (names) =>
        `a program here is writing to ${names}, so what was changed in it on ${node} is not here: once it is closed, ${apply} or the next command there brings the change`,
    ),
    ...about(
      unclosed,
      (names) => `a program on ${node} is still writing to ${names}: the next command there brings it`,
    ),
    ...about(unreadable, (names) => `${names} can't be read on ${node}, and stayed there`),
    ...about(folded, (names) => `${names} stayed on ${node}: this disk takes each for another name that is there, too`),
    ...(wasCut && report.returned.size + report.deleted.size > 0
      ? [`a command was cut off on ${node} while others ran in the project there, so all that they changed came here`]
      : []),
  ];
  for (const notice of notices) report.tell(notice);
}

/** What `.meshworkignore` names, and was made there by these jobs or by earlier ones. Routing follows it. */
export function unlistedProducts({ request, report }: RoundParts, looks: Looks): LeftThere[] {
  const earlier = request.newerThere.filter((path) => report.leftThere.every((left) => left.path !== path));
  // Their size is not known any more. Several files stand for something that a command may need.
  const all = [...report.leftThere, ...earlier.map((path) => ({ path, files: 2, bytes: 0 }))];
  return all.filter(({ path }) => looks.there.out.get(path) === 'ignore_file');
}

/** What jobs wrote there that `.meshworkignore` names. */
async function unlisted({ tree }: RoundParts, looks: Looks, sinceUs: number): Promise<LeftThere[]> {
  const paths = outThere(looks, 'ignore_file').slice(0, PATHS_PER_CALL_MAX);
  const sums = await tree.written(paths, Math.floor(sinceUs / 1000));
  return sums.flatMap((sum, at) => (sum.files === 0 ? [] : [{ path: paths[at] ?? '', ...sum }]));
}

/** What starting jobs do not get. */
export function lackedAtStart(
  { nodeName: node, budget }: RoundRequest,
  { states, looks }: Situation,
  { left, openThere }: Decided,
): Pick<RoundOutcome, 'startNotices' | 'boundHere'> {
  const open = [...left].filter(
    (path) => openThere.has(path) && !isSame(states.here.get(path), states.agreed.get(path)),
  );
  const folded = states.folded.filter((path) => states.here.has(path) && !states.there.has(path));
  const apart = `ignored files do not travel, since the clock of ${node} is off by ${formatDuration(Math.abs(looks.skewMs))}: set the clocks`;
  const [mine, theirs] = [newestIn(states.here, states.bound), newestIn(states.there, states.bound)];
  return {
    startNotices: [
      ...(looks.skewMs !== 0 && budget !== null && states.overBudget.length > 0 ? [apart] : []),
      ...about(open, (names) => `${names} on ${node} is older than here, since a program there is writing to it`),
      ...about(
        folded,
        (names) => `${names} did not go along: the disk of ${node} takes each for another name of the project`,
      ),
    ],
    boundHere: [...mine].flatMap(([top, timeUs]) => (timeUs > (theirs.get(top) ?? -1) ? [shownPath(top)] : [])),
  };
}

/** Tells a job that has ended, or `apply`, that its commits are still there. */
export function tellOfOwedGit({ request, report, pair }: RoundParts, { jobs, git }: Situation): void {
  const ended = jobs.find(({ stage }) => stage !== 'running');
  if (!pair.facts.owesGit || (ended === undefined && (request.isTick || request.starting.length > 0))) return;
  const then = ended === undefined ? 'try again' : `\`${ownCommand(`apply ${ended.job}`)}\` brings it`;
  report.tell(
    `what changed in git on ${request.nodeName} is not here yet, since ${git.whyUnsettled}: ${then} afterwards`,
  );
}
