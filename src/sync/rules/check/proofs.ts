// The engine of rounds says why it passes a path over. `workspaces check` takes that for a claim,
// and this file has, for each reason, what the disks or a record must show before the claim counts.
import { holdsPath } from '../../../util/index.ts';
import type { DiskState, LastingReason } from '../../../protocol/sync/check.ts';
import { TREE_PATH_BYTES_MAX } from '../../../protocol/sync/file-limits.ts';
import {
  childPath,
  filePathProblem,
  foldedPath,
  folderOf,
  nameOf,
} from '../../../protocol/sync/tree-path.ts';
import { JJ_FOLDER } from '../round/jj-folders.ts';
import { foldersAbove, withFoldersAbove } from '../round/path-states.ts';
import { isMachineSpecific, PNPM_STATE } from '../sent-dependencies.ts';
import { FINDER_FILE, isSelfChecking, PNPM_STORE, recordOf } from '../tool-caches.ts';
import { type BothDisks, hasEqualContent } from './differences.ts';
import { type InstallEvidence, isInstalledByNode } from './own-installs.ts';

/** A longer path, joined to the project's root, may exceed the limit that macOS has for paths. */
const ALWAYS_READABLE_PATH_BYTES_MAX = 512;

/** What the check has found out by itself. None of it comes from a scan's list of exclusions. */
export interface Evidence extends BothDisks {
  /** Whether the settings, or the ignore files as they are on the disk here now, name a path. */
  readonly isLeftOut: (path: string, isFolder: boolean) => boolean;
  readonly ignoreFileName: string;
  /** The topmost ignored folder around a path, or else the path itself. */
  readonly ignoredFolderOf: (path: string) => string;
  /** The files that git tracks here. */
  readonly tracked: ReadonlySet<string>;
  readonly leadsOut: (link: string, target: string) => boolean;
  /** The node has this platform, and shows the project at its own path. */
  readonly isSamePlace: boolean;
  /** The folders in which a file was read anew, and found to work at its own place only. */
  readonly boundBuilds: ReadonlySet<string>;
  /** By their sizes on the disks, the files that wait for a round are more than it may carry. */
  readonly exceedsBudget: boolean;
  /** How many files a scan lists in one ignored folder. */
  readonly ignoredFilesMax: number;
  /** Secrets that are withheld, and lie there although no command has made them. */
  readonly secretsLeftThere: ReadonlySet<string>;
  readonly installs: InstallEvidence;
}

/** @param path the file, or the folder above it, to which the reason applies */
type Proof = (path: string, evidence: Evidence) => boolean;

/** `git_stays` depends on repositories, and has its rules in `reasons.ts`. */
type RuleReason = Exclude<LastingReason, 'git_stays' | 'never_travels' | 'made_there'>;

const PROOFS: Readonly<Record<RuleReason, Proof>> = {
  ignore_file: isNamedByRule,
  option: isNamedByRule,
  secret: (path, { secretsLeftThere }) => !secretsLeftThere.has(path),
  dependency: (path, evidence) => isInstalledByNode(path, evidence, evidence.installs),
  cache: (path, evidence) => withFoldersAbove(path).some((at) => isCache(at, evidence)),
  outward: isLinkThatLeadsOut,
  work_tree: isLinkedWorkTree,
  unreadable: holdsUnreadable,
  too_many: holdsTooMany,
  special: isSpecial,
  other_place: (path, { isSamePlace, boundBuilds }) => !isSamePlace && boundBuilds.has(path),
  over_budget: (_, { exceedsBudget }) => exceedsBudget,
  same_name: hasNamesake,
  tool_record: (path) => recordOf(path) !== null || path.endsWith(PNPM_STATE),
  jj_state: isJjBesideGit,
  // The name is all that marks such a file.
  temporary: () => true,
};

/** These rest on a name alone. What git tracks is the user's work, whatever it is called. */
const NOT_FOR_TRACKED: ReadonlySet<RuleReason> = new Set([
  'cache',
  'tool_record',
  'jj_state',
  'temporary',
]);

/** These hold for all of an ignored folder, but for the files in it that git tracks. */
const OF_WHOLE_FOLDER: ReadonlySet<RuleReason> = new Set(['unreadable', 'too_many']);

export interface Claim {
  readonly reason: RuleReason;
  /** The path to which the reason applies as a whole, if that is known. */
  readonly folder?: string;
}

export function proverOf(evidence: Evidence): (claim: Claim, path: string) => boolean {
  // All files of a folder share its claim, and some proofs go through both disks.
  const verdicts = new Map<string, boolean>();

  return ({ reason, folder }, path) => {
    if (NOT_FOR_TRACKED.has(reason) && evidence.tracked.has(path)) return false;

    const claimed = folder ?? path;
    const subject = OF_WHOLE_FOLDER.has(reason) ? evidence.ignoredFolderOf(claimed) : claimed;
    const key = `${reason}\0${subject}`;
    const holds = verdicts.get(key) ?? PROOFS[reason](subject, evidence);
    verdicts.set(key, holds);
    return holds;
  };
}

const statesAt = (path: string, { here, there }: BothDisks): DiskState[] =>
  [here.get(path), there.get(path)].filter((state) => state !== undefined);

/** Until a changed ignore file has arrived, the tree's scan goes by its own version. */
function isNamedByRule(path: string, evidence: Evidence): boolean {
  const { here, there, isLeftOut, ignoreFileName } = evidence;
  const mayBeFolder = statesAt(path, evidence).some(
    ({ kind }) => kind === 'folder' || kind === 'unreadable',
  );
  if (isLeftOut(path, mayBeFolder)) return true;

  return ['', ...foldersAbove(path)]
    .map((folder) => childPath(folder, ignoreFileName))
    .some((file) => there.has(file) && !hasEqualContent(here.get(file), there.get(file)));
}

function isCache(path: string, disks: BothDisks): boolean {
  const hasNameOfCache =
    isSelfChecking(path) ||
    isMachineSpecific(path) ||
    FINDER_FILE.test(path) ||
    nameOf(path) === PNPM_STORE;
  return hasNameOfCache || statesAt(`${path}/CACHEDIR.TAG`, disks).length > 0;
}

function isLinkThatLeadsOut(path: string, { here, leadsOut }: Evidence): boolean {
  const state = here.get(path);
  return state?.kind === 'link' && leadsOut(path, state.target);
}

function isLinkedWorkTree(path: string, { here }: Evidence): boolean {
  const dotGit = here.get(`${path}/.git`);
  return dotGit?.kind === 'repository' && !dotGit.isFolder;
}

function isJjBesideGit(path: string, { here }: Evidence): boolean {
  const dotGit = here.get(childPath(folderOf(path), '.git'));
  return nameOf(path) === JJ_FOLDER && dotGit?.kind === 'repository';
}

function holdsUnreadable(folder: string, { here, there }: Evidence): boolean {
  const isUnreadable = ([path, { kind }]: readonly [string, DiskState]): boolean =>
    (kind === 'unreadable' || path.length > ALWAYS_READABLE_PATH_BYTES_MAX) &&
    holdsPath(folder, path);
  return [here, there].some((disk) => [...disk].some(isUnreadable));
}

function holdsTooMany(folder: string, { here, there, ignoredFilesMax }: Evidence): boolean {
  return [here, there].some(
    (disk) => [...disk.keys()].filter((one) => holdsPath(folder, one)).length > ignoredFilesMax,
  );
}

function isSpecial(path: string, disks: BothDisks): boolean {
  const cannotTravel = (state: DiskState): boolean =>
    state.kind === 'special' ||
    (state.kind === 'link' && state.target.length > TREE_PATH_BYTES_MAX);
  return filePathProblem(path) !== null || statesAt(path, disks).some(cannotTravel);
}

function hasNamesake(path: string, { here, there }: Evidence): boolean {
  const folded = foldedPath(path);
  const isNamesake = (one: string): boolean => one !== path && foldedPath(one) === folded;
  return [here, there].some((disk) => [...disk.keys()].some(isNamesake));
}
