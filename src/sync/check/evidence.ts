// Gathers what `rules/check/proofs.ts` needs besides the two walks. It reads ignore files and the
// heads of built files anew, and takes the terms of the last round from their record.
import { posix } from 'node:path';
import { normalisedText } from '../../platform/files/saved-text.ts';
import { bytesOfText, holdsPath, sumOf } from '../../util/index.ts';
import { PATHS_PER_CALL_MAX } from '../../protocol/sync/tree-calls.ts';
import {
  childPath,
  folderOf,
  isPortableLink,
  nameOf,
  type TreePath,
} from '../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import type { Endpoint } from '../endpoint/folder-endpoint.ts';
import { readIgnoreFile } from '../files/byte-files.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';
import type { RoundSetup, Scans } from '../round/situation.ts';
import { budgetForProducts, SECRET_MODE } from '../round/comparing/differences.ts';
import type { SyncState } from '../round/state/sync-state.ts';
import type { BothDisks, DiskStates } from '../rules/check/differences.ts';
import type { InstallEvidence } from '../rules/check/own-installs.ts';
import type { Evidence } from '../rules/check/proofs.ts';
import { excludesBeside, PLAIN_EXCLUDES } from '../rules/dependency-recipes.ts';
import { HEAD_BYTES, isBuildState, isUnportableContent } from '../rules/machine-code.ts';
import { dependenciesJudgedByTree } from '../rules/remakeable.ts';
import type { Budget, RoundScope } from '../rules/round/carried-products.ts';
import {
  builtFilesIn,
  type EndpointName,
  filesOf,
  pathsWhere,
} from '../rules/round/path-states.ts';
import { IGNORE_FILE } from '../scan/folder-contents.ts';
import { patternsOf } from '../scan/path-classifier.ts';
import { IGNORED_FILES_MAX } from '../scan/walk.ts';

const MAY_BE_FOLDER = true;

interface Findings {
  readonly disks: BothDisks;
  readonly scans: Scans;
  readonly scope: RoundScope;
  readonly tracked: ReadonlySet<string>;
  readonly hasUnfinishedJobs: boolean;
}

/** @throws RoundError */
export async function gatherEvidence(round: RoundSetup, findings: Findings): Promise<Evidence> {
  const { request, store, tree } = round;
  const { disks, scans, scope, tracked } = findings;
  const { treeRules } = scans.here;
  const root = bytesOfText(store.project.root);
  const builtHere = await boundBuildsOn('here', store.endpoint, findings);
  const builtThere = await boundBuildsOn('there', tree, findings);

  return {
    ...disks,
    isLeftOut: leftOutMatcher(root, treeRules, disks),
    ignoreFileName: IGNORE_FILE,
    ignoredFolderOf: (path) => scans.here.ignoredRootOf(path, MAY_BE_FOLDER) ?? path,
    tracked,
    leadsOut: (link, target) => leadsOut(root, treeRules, link, target),
    isSamePlace: request.isSamePlace,
    boundBuilds: new Set([...builtHere, ...builtThere]),
    exceedsBudget: exceedsBudget(budgetForProducts(request, scans), scope, disks),
    ignoredFilesMax: IGNORED_FILES_MAX,
    secretsLeftThere: secretsLeftThere(round.syncState, findings),
    installs: await installEvidenceOf(round, findings),
  };
}

/** Whether a path lies in one of the folders that make up the project, or on the way to one. */
const belongsToProject = ({ parts }: TreeRules, path: string): boolean =>
  parts.some(
    ({ folder }) => holdsPath(`/${folder}`, `/${path}`) || holdsPath(`/${path}`, `/${folder}`),
  );

function leftOutMatcher(root: string, rules: TreeRules, disks: BothDisks): Evidence['isLeftOut'] {
  const ofIgnoreFiles = defaultsWithoutGit(rules, disks);
  for (const path of disks.here.keys()) {
    if (nameOf(path) !== IGNORE_FILE) continue;
    ofIgnoreFiles.add(folderOf(path), normalisedText(readIgnoreFile(`${root}/${path}`)));
  }
  const ofSettings = patternsOf(rules.exclude);

  return (path, isFolder) =>
    !belongsToProject(rules, path) ||
    ofIgnoreFiles.match(path, isFolder) ||
    ofSettings?.match(path, isFolder) === true;
}

function defaultsWithoutGit({ parts }: TreeRules, { here, there }: BothDisks): Patterns {
  const defaults = new Patterns();
  const withoutGit = parts.filter(({ kind }) => kind === 'plain');
  if (withoutGit.length === 0) return defaults;

  for (const { folder } of withoutGit) defaults.add(folder, PLAIN_EXCLUDES);
  for (const path of new Set([...here.keys(), ...there.keys()])) {
    const besideLockfile = excludesBeside(nameOf(path));
    if (besideLockfile !== undefined) defaults.add(folderOf(path), besideLockfile);
  }
  return defaults;
}

/** A link that leaves the project on its way, and comes back, leads elsewhere on a node, too. */
function leadsOut(root: string, { parts }: TreeRules, link: string, target: string): boolean {
  const end = posix.resolve(root, folderOf(link), target);
  const endsInside = parts.some(({ folder }) => holdsPath(posix.join(root, folder), end));
  const staysInside = target.startsWith('/')
    ? !target.split('/').includes('..')
    : isPortableLink(link as TreePath, target);
  return !endsInside || !staysInside;
}

/**
 * Reads the files for whose sake a scan takes folders for builds that can't travel.
 * @returns the folders of those that bear this out
 */
async function boundBuildsOn(
  side: EndpointName,
  endpoint: Pick<Endpoint, 'read'>,
  { scope, disks }: Findings,
): Promise<string[]> {
  const folderByWitness = new Map([
    ...builtFilesIn(scope[side]).map((path) => [path, scope.ignoredRootOf(path) ?? ''] as const),
    // By this file a build is known even in a folder that git does not ignore.
    ...[...scope.unportable].map(
      (folder) => [childPath(folder, 'CMakeCache.txt'), folder] as const,
    ),
  ]);
  const pieces = filesOf(scope[side], folderByWitness.keys())
    .filter(({ path }) => scope.unportable.has(folderByWitness.get(path) ?? ''))
    .map(({ path, entry }) => ({ path, offset: 0, size: Math.min(entry.size, HEAD_BYTES) }));

  const heads = await readPieces(endpoint, pieces);

  const isBound = (path: string, head: Uint8Array | null): boolean => {
    // A build that is under way may have removed the file since the walk.
    if (head === null) return disks[side].has(path);
    return isBuildState(path) || isUnportableContent(Buffer.from(head).toString('latin1'));
  };
  const witnesses = pieces.filter(({ path }, at) => isBound(path, heads[at] ?? null));
  return witnesses.flatMap(({ path }) => folderByWitness.get(path) ?? []);
}

async function readPieces(
  endpoint: Pick<Endpoint, 'read'>,
  pieces: Parameters<Endpoint['read']>[0],
): Promise<(Uint8Array | null)[]> {
  const contents: (Uint8Array | null)[] = [];
  for (let at = 0; at < pieces.length; at += PATHS_PER_CALL_MAX)
    contents.push(...(await endpoint.read(pieces.slice(at, at + PATHS_PER_CALL_MAX))));
  return contents;
}

/** Without a budget, no ignored file travels. */
function exceedsBudget(budget: Budget | null, scope: RoundScope, disks: BothDisks): boolean {
  if (budget === null) return true;

  const sizeOn = (disk: DiskStates, path: string): number => {
    const state = disk.get(path);
    return state?.kind === 'file' ? state.size : 0;
  };
  const waiting = [...scope.changed, ...scope.overBudget.flatMap(({ paths }) => paths)];
  const bytes = sumOf(waiting, (path) =>
    Math.max(sizeOn(disks.here, path), sizeOn(disks.there, path)),
  );
  return bytes > budget.bytesMax || waiting.length > budget.filesMax;
}

/**
 * Finds the secrets in the tree that no command is known to have made there.
 *
 * The content of such a file tells nothing, since commands and the user may have written to it. A
 * sent one is known by its mode, and any other by the fact that no round has seen a command make it.
 */
function secretsLeftThere(syncState: SyncState, findings: Findings): Set<string> {
  const { scans, disks, hasUnfinishedJobs } = findings;
  const { ever: everSent = [], madeThere = [] } = syncState.facts.secretsForAudit ?? {};

  const isLeftThere = (path: string): boolean => {
    const state = disks.there.get(path);
    if (state?.kind !== 'file') return false;
    if (everSent.includes(path) && state.mode === SECRET_MODE) return true;
    return !hasUnfinishedJobs && !madeThere.includes(path) && !syncState.agreed.all.has(path);
  };
  return new Set(
    pathsWhere(scans.here.excluded, (why, path) => why === 'secret' && isLeftThere(path)),
  );
}

async function installEvidenceOf(
  round: Pick<RoundSetup, 'request' | 'syncState' | 'tree'>,
  { scans: { here, there }, hasUnfinishedJobs }: Findings,
): Promise<InstallEvidence> {
  const { prepared, installed: sentNames = [] } = round.request;
  const ofThisPlatform = patternsOf(here.treeRules.ofThisPlatform ?? []);

  return {
    prepared: new Set(prepared),
    recorded: new Map(await round.tree.installStates()),
    dueInRecord: new Set(hasUnfinishedJobs ? [] : dependenciesJudgedByTree(there)),
    isSentAsFiles: (path) => {
      const folder = here.ignoredRootOf(path, MAY_BE_FOLDER);
      return (
        folder !== null && here.isDependencyFolder(folder) && sentNames.includes(nameOf(folder))
      );
    },
    isForThisPlatform: (path) => ofThisPlatform?.match(path, MAY_BE_FOLDER) === true,
  };
}
