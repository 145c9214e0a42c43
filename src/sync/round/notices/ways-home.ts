// Words the notices about files that a job left on its node: why they stayed, and a command that
// fetches them.
import type { DoubtKind } from '../../../commands/rules/doubts.ts';
import { childPath, folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { SHARED_TREE } from '../../../protocol/sync/tree-session.ts';
import { literalGlob, pathWord, textOfBytes, unreachable } from '../../../util/index.ts';
import { pinsProject } from '../../rules/newest-products.ts';
import type { LeftFiles, WhyLeft } from '../../rules/round/left-there.ts';
import { otherPlaceText, type RoundRequest } from '../../thread/origin-interface.ts';
import type { Situation } from '../situation.ts';
import { NAMED_PATHS_MAX, namesOfPaths, pluralize, quotedCommand, type Report } from './report.ts';

export const BUILDS_NAMED_MAX = 3;
/** The user has chosen so, or it is what a server leaves, such as a socket or its own data. */
const EXPECTED: readonly WhyLeft[] = ['option', 'special', 'unreadable'];

/**
 * Adds one notice for each reason. Where the reason is the user's own rule and `--out` helps, clients
 * say that instead.
 * @param outdatedHere programs whose notice replaces the general one on builds
 */
export function explainLeft(
  request: RoundRequest,
  report: Report,
  left: readonly LeftFiles[],
  outdatedHere: readonly string[],
  situation: Situation,
): void {
  const leftByReason = Map.groupBy(left, ({ why }) => why);

  const builds = leftByReason.get('unportable')?.map(({ path }) => path) ?? [];
  if (outdatedHere.length > 0)
    report.notifyOfLeft('only informs', builds, wordOutdated(request, outdatedHere));
  else if (builds.length > 0)
    report.notifyOfLeft('only informs', builds, wordOwnBuilds(request, builds), {
      isRoutine: true,
    });

  for (const [why, files] of leftByReason) {
    const paths = files.map(({ path }) => path);
    const reasonAndWay = wordReasonAndWay(request, why, paths);
    if (reasonAndWay === null) continue;

    report.notifyOfLeft(
      kindOfDoubt(situation, why, files),
      paths.slice(0, NAMED_PATHS_MAX),
      `${namesOfPaths(paths)} ${pluralize(paths, 'stays', 'stay')} on ${request.nodeName}, ${reasonAndWay}`,
    );
  }
}

function kindOfDoubt(
  { scans: { here, there }, jobs }: Situation,
  why: WhyLeft,
  left: readonly LeftFiles[],
): DoubtKind {
  if (EXPECTED.includes(why)) return 'only informs';
  // A build that lacks a key, as for signing, often makes one for itself.
  if (why === 'secret')
    return jobs.every(({ purpose }) => purpose === undefined) ? 'renewed secret' : 'only informs';

  // A rule for a folder also stands for a link that has its name.
  const isFolder = true;
  const isIgnored = ({ path }: LeftFiles): boolean =>
    here.ignoredRootOf(path, isFolder) !== null || here.excluded.get(path) === 'ignore_file';
  if (!left.every(isIgnored)) return 'source left there';

  // Tools such as Bazel make links of their own. No scan lists what `.meshworkignore` names.
  const isResult = (files: LeftFiles): boolean => {
    const kind = there.entries.get(files.path)?.kind ?? 'link';
    if (kind === 'link' || files.areCaches === true) return false;
    return pinsProject({ ...files, files: kind === 'folder' ? 2 : 1 });
  };
  return why === 'outward' && left.some(isResult) ? 'written outside' : 'only informs';
}

const wordOwnBuilds = (request: RoundRequest, builds: readonly string[]): string =>
  `${namesOfPaths(builds, BUILDS_NAMED_MAX)} ${pluralize(builds, 'stays', 'stay')} on ` +
  `${request.nodeName}, which ${otherPlaceText(request)}: each machine keeps its own build. ` +
  'To fetch a file before that node cleans up, use --out';

/** Only times are compared, and the last edit may not concern these programs. */
const wordOutdated = (request: RoundRequest, programs: readonly string[]): string =>
  `${namesOfPaths(programs, BUILDS_NAMED_MAX)} here ${pluralize(programs, 'is', 'are')} older ` +
  `than the last edit, and may be outdated: the newer build stays on ${request.nodeName}, ` +
  `which ${otherPlaceText(request)}. Build with --local before you run ${pluralize(programs, 'it', 'one')}`;

/** @returns the second half of the notice, or null if the reason is worded elsewhere */
function wordReasonAndWay(
  request: RoundRequest,
  why: WhyLeft,
  paths: readonly string[],
): string | null {
  const ways = waysFor(request, paths);
  const it = pluralize(paths, 'it', 'each');
  switch (why) {
    case 'outward':
      return `since ${it} is a link here, and nothing is written through a link: ${ways.copy}`;
    case 'secret':
      return `since ${it} is a secret here that was not sent: ${ways.out}, and ${quotedCommand('undo')} takes that back`;
    case 'option':
      return `since --exclude or \`[ship] exclude\` matches ${it}: without that, ${ways.next}`;
    case 'work_tree':
      return `since ${it} is a git work tree here, and so a project of its own: ${ways.copy}`;
    case 'folded':
      return `since this disk takes ${it} for another name that is there, too: ${ways.copy}`;
    case 'too_many':
      return `since ${it} has too many files to copy: ${ways.archive}`;
    case 'unreadable':
      return `since ${it} can't be read there or here: ${ways.archiveAsRoot}`;
    case 'special':
      return `since FIFOs, sockets, devices and some names can't be copied: only a command there can use or rename ${it}`;
    case 'unknown':
      return `since ${it} is not copied back automatically: ${ways.out}`;
    case 'unportable':
    case 'ignore_file':
    case 'dependency':
    case 'over budget':
    case 'postponed':
      return null;
    default:
      return unreachable(why);
  }
}

/** The ways to fetch the first of these paths, each as the end of a sentence. */
function waysFor(
  { nodeName: node, tree }: RoundRequest,
  paths: readonly string[],
): Record<'out' | 'copy' | 'archive' | 'archiveAsRoot' | 'next', string> {
  const [first = ''] = paths;
  const wordOf = (path: string): string => pathWord(textOfBytes(path));
  const firstAsWord = wordOf(first);
  const copyPath = childPath(folderOf(first), `${node}-${nameOf(first)}`);

  const byCommand = (words: string, effect: string): string => {
    // No later command gets into a private tree.
    if (tree !== SHARED_TREE)
      return `a command that runs without --clean can leave ${firstAsWord} there, to be fetched`;
    return `${quotedCommand(`run --on ${node} ${words}`)} in the project's top folder ${effect}`;
  };

  const itOrFirst = pluralize(paths, 'it', 'the first');
  const tar = `tar -cf ${wordOf(`${copyPath}.tar`)} ${firstAsWord}`;
  return {
    out: byCommand(
      `--out ${pathWord(literalGlob(textOfBytes(first)))} -- true`,
      `puts ${itOrFirst} here`,
    ),
    copy: byCommand(`-- cp -R ${firstAsWord} ${wordOf(copyPath)}`, `brings a copy of ${itOrFirst}`),
    archive: byCommand(`-- ${tar}`, `brings ${itOrFirst} as an archive`),
    // A change of its owner would break a database.
    archiveAsRoot: byCommand(`-- sudo ${tar}`, `brings ${itOrFirst} as an archive`),
    next: byCommand('-- true', `brings ${itOrFirst}, like every command there`),
  };
}
