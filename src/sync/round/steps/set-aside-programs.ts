// Before a test that compiles nothing starts on a named node, the outdated programs of that node's own
// build leave the tree. The suite then builds them or fails, and does not pass on an old one.
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { filesOf, sizeOf } from '../../rules/round/path-states.ts';
import { outdatedInTree, SET_ASIDE } from '../notices/old-programs.ts';
import { namesOfPaths, pluralize } from '../notices/report.ts';
import { BUILDS_NAMED_MAX } from '../notices/ways-home.ts';
import type { Conclusion, Round } from '../running-round.ts';
import { isTreeIdle, type Situation } from '../situation.ts';

const REMEDY = 'put your build command before the test in one line, or run the test with --local';

/** Nothing is set aside that another job may need, even one that only starts after this round. */
export async function findProgramsToSetAside(
  round: Round,
  situation: Situation,
): Promise<Pick<Conclusion, 'programsToSetAside' | 'refusalOfTests'>> {
  const { namedTests = [], starting, containerWork } = round.request;
  if (namedTests.length === 0) return {};

  const programs = await unlikeHere(
    round,
    situation,
    await outdatedInTree(round, situation.states.here),
  );
  const isTreeFree =
    isTreeIdle(situation) && containerWork === undefined && starting.length === namedTests.length;
  if (isTreeFree || programs.length === 0) return { programsToSetAside: programs };

  const obstacle = 'another job or a container uses the project there. Wait for its end';
  return { refusalOfTests: `${outdatedText(round, programs)}, and ${obstacle}, ${REMEDY}` };
}

/** Times say nothing of a program with the same bytes as here, such as a downloaded tool. */
async function unlikeHere(
  { store, tree }: Round,
  { states: { here, there } }: Situation,
  programs: readonly string[],
): Promise<readonly string[]> {
  const ofOneSize = programs.filter((path) => sizeOf(here.get(path)) === sizeOf(there.get(path)));
  if (ofOneSize.length === 0) return programs;

  const [ours, theirs] = await Promise.all([
    hashesOf(store.endpoint, here, ofOneSize),
    hashesOf(tree, there, ofOneSize),
  ]);
  return programs.filter(
    (path) => ours.get(path) === undefined || ours.get(path) !== theirs.get(path),
  );
}

async function hashesOf(
  endpoint: Pick<Endpoint, 'hash'>,
  entries: Entries,
  paths: readonly string[],
): Promise<Map<string, string | undefined>> {
  const files = filesOf(entries, paths);
  const answers = await endpoint.hash(
    files.map(({ path, entry: { size, timeUs } }) => ({ path, size, timeUs, prefixBytes: 0 })),
  );
  return new Map(files.map(({ path }, at) => [path, answers[at]?.hash]));
}

export async function setAsidePrograms(
  round: Round,
  { programsToSetAside: programs = [], ...conclusion }: Conclusion,
): Promise<Conclusion> {
  if (programs.length === 0) return conclusion;
  const { syncState, tree } = round;

  // A path without an agreed state can't come home as a deletion, even if builds travel again.
  for (const path of programs) {
    syncState.agreed.delete(path);
    syncState.programsThere.set(path, SET_ASIDE);
  }
  syncState.flush();

  const areGone = await tree.setAside(programs);
  const kept = programs.filter((_, at) => areGone[at] !== true);
  if (kept.length > 0) {
    const refusalOfTests = `${outdatedText(round, kept)}, and can't be set aside: ${REMEDY}`;
    return { ...conclusion, refusalOfTests };
  }

  const notice =
    `${outdatedText(round, programs)}, and ${pluralize(programs, 'was', 'were')} set aside. ` +
    `If the tests miss a program, ${REMEDY}`;
  return { ...conclusion, startNotices: [...conclusion.startNotices, notice] };
}

const outdatedText = ({ request }: Round, programs: readonly string[]): string =>
  `${namesOfPaths(programs, BUILDS_NAMED_MAX)} on ${request.nodeName} ${pluralize(programs, 'is', 'are')} outdated`;
