// Each machine keeps its own build folders, but an image is built from what lies here, such as a
// program for Linux in `bin`. So the tree is lent such files for a command that may build an image.
// It loses them before a command without containers, whose build would take them for its own, unless
// a container may still use them.
import { ARCH_NAMES, type ArchName, IMAGE_PLATFORMS } from '../../../protocol/mesh/facts.ts';
import { type Entries, type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { BODY_BYTES_MAX } from '../../../protocol/sync/tree-calls.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { KIB, MIB } from '../../../util/index.ts';
import { contextUseOf, IMAGE_FILE } from '../../patterns/image-contexts.ts';
import { cannotRunInImage, PLATFORM_BYTES } from '../../rules/machine-code.ts';
import { pathSearch } from '../../rules/related-maps.ts';
import {
  type Budget,
  ignoredFileSetsOf,
  type RoundScope,
  setsOverBudget,
} from '../../rules/round/carried-products.ts';
import { isToolFile } from '../../rules/round/named-builds.ts';
import {
  filesOf,
  foldersAboveAll,
  isFileOrLink,
  isSame,
  type MaybeEntry,
  modeOf,
  pathsWhere,
  seemsTheSame,
  timeOf,
} from '../../rules/round/path-states.ts';
import { Report } from '../notices/report.ts';
import type { Loan, RoundSetup, Scans } from '../situation.ts';

/** Most images need nothing of a larger build folder, and would wait for it in vain. */
const LENT_MAX: Budget = { bytesMax: 256 * MIB, filesMax: 20_000 };
const IMAGE_FILE_BYTES_MAX = 64 * KIB;
const IMAGE_FILES_MAX = BODY_BYTES_MAX / IMAGE_FILE_BYTES_MAX;
const EXECUTABLE_BITS = 0o111;
/** Such a Dockerfile may be for other processors than its command names, as under `buildx bake`. */
const CHOOSES_PLATFORM = /\bTARGET(?:ARCH|PLATFORM)\b|--platform=linux/;
/** These files of compose and bake may name a processor, as in `platform: linux/amd64`. */
const PLATFORM_FILE = /(?:compose[^/]*\.ya?ml|docker-bake[^/]*)$/;

const imageFilesIn = pathSearch<Entry>((_, path) => IMAGE_FILE.test(path));
const platformFilesIn = pathSearch<Entry>((_, path) => PLATFORM_FILE.test(path));

const isAlike = (one: MaybeEntry, other: MaybeEntry): boolean =>
  seemsTheSame(one, other) ? modeOf(one) === modeOf(other) : isSame(one, other);

const isCopy = ({ agreed, there }: RoundScope, path: string): boolean =>
  isFileOrLink(there.get(path)) && isAlike(there.get(path), agreed.get(path));

const rootOf = ({ here, there }: RoundScope, path: string): string =>
  ignoredRootOfEntry(here.get(path) ?? there.get(path)) ?? '';

/** @returns undefined if nothing is lent */
export async function planLoan(
  round: RoundSetup,
  scans: Scans,
  scope: RoundScope,
): Promise<Loan | undefined> {
  const { containerWork: work, starting, budget } = round.request;
  if (scope.unportable.size === 0 || budget === null) return undefined;
  const isStart = starting.length > 0;
  if (isStart && work !== undefined && work !== 'other') return lend(round, scans, scope);

  const { lentBuilds } = round.syncState.facts;
  if (lentBuilds === undefined) return undefined;
  const isLent = (path: string): boolean =>
    lentBuilds.includes(rootOf(scope, path)) && isCopy(scope, path);
  if (isStart && work === undefined) {
    const toWithdraw = builtIn(scope.there, scans, scope).filter(isLent);
    // They are forgotten only once a scan has shown that they are gone.
    if (toWithdraw.length === 0) round.syncState.update({ lentBuilds: undefined });
    return { toSend: [], toWithdraw, notices: [] };
  }

  // A container may mount the copies. Between commands, a missing program may just be linked anew.
  const changed = scope.passedOver.filter(isLent);
  const foreign = await foreignProgramsAmong(round, scope, changed);
  const toSend = changed.filter((path) => isFileOrLink(scope.here.get(path)) && !foreign.has(path));
  // A program that was built anew for this machine can't replace its copy, which is then outdated.
  // The copy is removed only while no job runs, since a job's container may still use it.
  const isIdle = round.request.jobs.every(({ stage }) => stage !== 'running');
  const isGone = (path: string): boolean => !scope.here.has(path) || (isIdle && foreign.has(path));
  const toWithdraw = isStart ? changed.filter(isGone) : [];
  return { toSend, toWithdraw, notices: [] };
}

/** One side's files in build folders, without those that a build tool keeps for itself. */
function builtIn(entries: Entries, { here, there }: Scans, { unportable }: RoundScope): string[] {
  const excluded = new Set([...here.excluded.keys(), ...there.excluded.keys()]);
  const built = pathsWhere(
    entries,
    (entry) => isFileOrLink(entry) && unportable.has(ignoredRootOfEntry(entry) ?? ''),
  );
  return built.filter((path) => !isToolFile(entries, path) && !isWithin(path, excluded));
}

async function lend(round: RoundSetup, scans: Scans, scope: RoundScope): Promise<Loan> {
  const { request, syncState } = round;
  const { here, there, unportable } = scope;
  const imageFiles = await readProjectFiles(round, scans, imageFilesIn);
  const useOf = contextUseOf(imageFiles);
  const isLaterThere = (path: string): boolean =>
    here.has(path) && timeOf(there.get(path)) - scans.skewMs * 1000 > timeOf(here.get(path));
  const isOutdated = (path: string): boolean =>
    !isAlike(here.get(path), there.get(path)) && (isCopy(scope, path) || !isLaterThere(path));
  const isDue = (path: string): boolean =>
    isOutdated(path) && there.get(path)?.kind !== 'folder' && useOf(path) !== null;
  const due = builtIn(here, scans, scope).filter(isDue);
  const isNamed = (path: string): boolean => useOf(path) === 'named';
  const candidates = due.filter((path) => isNamed(path) || mayBeCode(scope, path));
  const isForAnyArch = [...imageFiles.values()].some((text) => CHOOSES_PLATFORM.test(text));
  const archs = isForAnyArch ? ARCH_NAMES : await namedArchs(round, scans);
  const foreign = await foreignProgramsAmong(round, scope, candidates, archs);
  const wanted = due.filter((path) => !foreign.has(path));

  const tooLarge = setsOverBudget(ignoredFileSetsOf(scope, wanted), LENT_MAX);
  const unsent = new Set(tooLarge.flatMap(({ paths }) => paths));
  const files = new Set(wanted.filter((path) => !unsent.has(path)));
  const folders = [...foldersAboveAll([...files])].filter(
    (folder) => isWithin(folder, unportable) && there.get(folder)?.kind !== 'folder',
  );
  const rootsOf = (paths: Iterable<string>): string[] =>
    [...paths].map((one) => rootOf(scope, one));
  const lentBuilds = new Set([...(syncState.facts.lentBuilds ?? []), ...rootsOf(files)]);
  syncState.update({ lentBuilds: [...lentBuilds] });

  const outdated = builtIn(there, scans, scope).filter((one) => !files.has(one) && isOutdated(one));
  // A command that does more than call the engine may be about to build the node's own anew.
  const onlyBuildsImage = request.containerWork === 'only builds';
  const isOwn = (path: string): boolean => !isCopy(scope, path) && useOf(path) !== null;
  return {
    toSend: [...folders, ...files],
    toWithdraw: outdated.filter((path) => isCopy(scope, path)),
    notices: noticesOf(request.nodeName, {
      tooLarge: [...new Set(rootsOf(unsent))],
      foreign: onlyBuildsImage ? [...foreign].filter(isNamed) : [],
      own: onlyBuildsImage ? outdated.filter(isOwn) : [],
    }),
  };
}

function noticesOf(
  node: string,
  { tooLarge, foreign, own }: Record<'tooLarge' | 'foreign' | 'own', readonly string[]>,
): string[] {
  const report = new Report();
  const orIgnore = 'or list it in .dockerignore if images do without';
  report.informIfAny(
    tooLarge,
    (names) => `too large to be sent for an image: ${names}. Send it with --include, ${orIgnore}`,
  );
  report.informIfAny(
    foreign,
    (names) =>
      `built for another platform than that of an image on ${node}, and so not sent: ${names}. ` +
      'Build it for that one, or send it with --include',
  );
  report.informIfAny(
    own,
    (names) =>
      `an image may get what ${node} has built earlier, and not what is here: ${names}. ` +
      `Build it anew, ${orIgnore}`,
  );
  return [...report.notices];
}

/** The processors of the node, of the command, and of the project's files for compose and bake. */
async function namedArchs(round: RoundSetup, scans: Scans): Promise<ArchName[]> {
  const { imageArchs = ARCH_NAMES } = round.request;
  const text = [...(await readProjectFiles(round, scans, platformFilesIn)).values()].join('\n');
  return ARCH_NAMES.filter(
    (arch) => imageArchs.includes(arch) || text.includes(IMAGE_PLATFORMS[arch]),
  );
}

async function readProjectFiles(
  round: RoundSetup,
  { here }: Scans,
  pathsIn: typeof imageFilesIn,
): Promise<Map<string, string>> {
  const paths = pathsIn(here.entries).filter(
    (path) => !here.isDependencyFolder(ignoredRootOfEntry(here.entries.get(path)) ?? ''),
  );
  return readHeads(round, here.entries, paths.slice(0, IMAGE_FILES_MAX), IMAGE_FILE_BYTES_MAX);
}

const mayBeCode = ({ here }: RoundScope, path: string): boolean =>
  path.endsWith('.o') || ((modeOf(here.get(path)) ?? 0) & EXECUTABLE_BITS) !== 0;

/**
 * Such programs are never lent, even if a Dockerfile names them. They can't run in the image. And
 * make on the node would take them for up to date, and so would not build the ones that can.
 */
async function foreignProgramsAmong(
  round: RoundSetup,
  { here }: RoundScope,
  paths: readonly string[],
  archs = round.request.imageArchs ?? ARCH_NAMES,
): Promise<Set<string>> {
  if (paths.length === 0) return new Set();
  const heads = await readHeads(round, here, paths.slice(0, LENT_MAX.filesMax), PLATFORM_BYTES);
  return new Set(paths.filter((path) => cannotRunInImage(heads.get(path) ?? '', archs)));
}

async function readHeads(
  { store }: RoundSetup,
  entries: Entries,
  paths: readonly string[],
  bytesMax: number,
): Promise<Map<string, string>> {
  const files = filesOf(entries, paths);
  const heads = await store.endpoint.read(
    files.map(({ path, entry }) => ({ path, offset: 0, size: Math.min(entry.size, bytesMax) })),
  );
  return new Map(
    files.map(({ path }, at) => [path, Buffer.from(heads[at] ?? []).toString('latin1')]),
  );
}
