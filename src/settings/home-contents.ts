// Tells meshwork's files in MESHWORK_HOME from the user's, since that may be a folder which is used
// for more.
//
// Two rules work together. A node begins only in a folder in which none of the names below is
// taken, so whatever bears one later was written by it. And nothing is removed that does not bear
// one. A new file of a node needs its name here.
import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere, MISSING, namesIn, textIn } from '../platform/files/if-there.ts';

/**
 * Folders whose names the user may use, too. Each entry is judged by itself, and the folder goes
 * only once it is empty.
 */
export const SHARED_FOLDERS: readonly string[] = [
  'conflicts',
  'identity',
  'jobs',
  'launches',
  'shims',
  'workspaces/for',
  'workspaces/projects',
  'workspaces',
];

/** A daemon opens these before it is ready. */
export const JOURNALS: readonly string[] = ['jobs/executor.journal', 'jobs/origin.journal'];
const KEY = 'identity/key.pem';
const CONFIG = 'config.toml';

/** The files that a node may have stored. A crash may leave a draft of each. */
const NODE_FILES = new Set([
  ...JOURNALS,
  ...JOURNALS.map((journal) => `${journal}.new`),
  KEY,
  'agents.log',
  'audit.log',
  'builder-hint-given',
  'control.sock',
  'core-speed.json',
  'daemon.log',
  'daemon.log.1',
  'daemon.restart.lock',
  'daemon.restarting',
  'drained',
  'given-name',
  'host-name',
  'identity.ssh',
  'identity.ssh.pub',
  'identity/cert.pem',
  'init.json',
  'jobs/back-ports.json',
  'jobs/boot.json',
  'jobs/containers.json',
  'jobs/history.json',
  'jobs/load',
  'jobs/marks.json',
  'jobs/track-record.json',
  'lineage.json',
  'members.json',
  'node-js',
  'runner-groups',
  'runner.key',
  'runner.lock',
  'runner.log',
  'runner.log.1',
  'runner.sock',
  'secret-commits.json',
  'secret-recipients.json',
  'secret-variables.json',
  'secrets.json',
  'shims/failed',
  'state.json',
  'trust.json',
  'workspaces/folders-made',
  'workspaces/projects.json',
  'workspaces/work-trees.json',
]);

/** The name of a stored draft may hold a random number. */
const DRAFT_ENDING = /\.(tmp|[0-9a-f]{12}\.tmp|tmp-[0-9a-f]{12})$/;

/** The folders that a node may have made for itself alone. */
const NODE_FOLDERS = new Set([
  'check-codes',
  'git-identities',
  'jobs/build-catchers',
  'jobs/mcp-output',
  'jobs/seen',
  'jobs/suites',
  'jobs/values',
  'runner-jobs',
  'workspaces/changes',
  'workspaces/changes-for',
  'workspaces/compose',
  'workspaces/git-locks',
  'workspaces/jobs',
  'workspaces/mirrors',
  'workspaces/scan',
  'workspaces/sent',
  'workspaces/sent-content',
  'workspaces/store',
  'workspaces/unpacked-changes',
]);

/** What a node names after a job, an attempt, a node, a project, a process or a random number. */
const NAMED_BY_ID = [
  /^conflicts\/[0-9A-HJKMNP-TV-Z]{26}$/,
  /^(jobs|launches)\/[0-9A-HJKMNP-TV-Z]{26}\.\d+$/,
  /^workspaces\/for\/[a-z2-7]{52}$/,
  /^workspaces\/for\/p[0-9a-f]{4,}$/,
  /^workspaces\/projects\/[0-9a-f]{32}$/,
  /^identity\.(old|tmp)-[0-9a-f]{12}$/,
  /^(daemon\.restart|runner)\.lock(\.[0-9a-f]+)+(\.new|\.stale)?$/,
];

/**
 * These are there before a node's first start has ended. Their readers refuse a file that somebody
 * else has written.
 */
const OF_A_START =
  /^(service\.json(\.tmp)?|daemon\.lock(\.[0-9a-f]{16})*|daemon\.lock(\.[0-9a-f]{16})+\.new)$/;
/**
 * Clients write these without a node: the report of a start that failed, the record of folders, the
 * wish to stay off the network, and the shims.
 */
const OF_CLIENTS =
  /^((daemon\.start|made-folders|network-wish\.json)(\.tmp)?|shims\/meshwork-shim(\.\d+|s-[0-9a-f]{12})?)$/;
/** `audit.segments` allows a thousand. */
const AUDIT_SEGMENT = /^audit\.log\.([1-9]\d{0,2}|1000)$/;
/** All that `saveName` writes into a new file. Any other line of the settings is the user's. */
const ONLY_A_NAME = /^name = "[\w.-]+"\n$/;

const isFolder = (path: string): boolean =>
  ifThere(() => lstatSync(path).isDirectory(), MISSING) === true;
const isNodeFile = (path: string): boolean => NODE_FILES.has(path.replace(DRAFT_ENDING, ''));
const isNamedById = (path: string): boolean => NAMED_BY_ID.some((form) => form.test(path));

const isNodePath = (path: string): boolean =>
  isNodeFile(path) || NODE_FOLDERS.has(path) || isNamedById(path) || AUDIT_SEGMENT.test(path);

/**
 * Whether this path, which a node has written, holds the trees of an origin, the shelf of a
 * project, or unpacked changes.
 */
export const isTreeOrShelf = (path: string): boolean =>
  /^workspaces\/(for\/|projects\/|unpacked-changes$)/.test(path);

/** The names at the top of the home that a node has to read and write. */
export const topNamesInUse = (home: string): string[] =>
  namesIn(home, MISSING).filter(
    (name) =>
      isNodePath(name) ||
      SHARED_FOLDERS.includes(name) ||
      OF_A_START.test(name) ||
      OF_CLIENTS.test(name),
  );

/**
 * Lists the entries of the home, with those of each shared folder in its place. All are relative to
 * the home.
 */
function entriesOf(home: string, folder = ''): string[] {
  return namesIn(join(home, folder), MISSING)
    .map((name) => join(folder, name))
    .flatMap((path) =>
      SHARED_FOLDERS.includes(path) && canList(join(home, path)) ? entriesOf(home, path) : [path],
    );
}

const canList = (folder: string): boolean => ifThere(() => readdirSync(folder), MISSING) !== null;

/**
 * Whether a node has run in this folder. A key alone proves nothing: it may be that of another
 * program.
 */
export function hasRunIn(home: string): boolean {
  const has = (path: string): boolean => existsSync(join(home, path));
  return JOURNALS.some(has) || (has(KEY) && ['state.json', 'trust.json'].some(has));
}

/**
 * What a new node would overwrite, or take for its own, in a folder that has not been a home yet.
 */
export function takenPaths(home: string): string[] {
  const isEmptyFolder = (path: string): boolean =>
    isFolder(path) && namesIn(path, MISSING).length === 0;
  return entriesOf(home).filter((path) => isNodePath(path) && !isEmptyFolder(join(home, path)));
}

/**
 * Rotation numbers the segments from 1 and leaves no gap, so a file behind a gap is none of them.
 */
function auditSegments(entries: readonly string[]): string[] {
  const segments: string[] = [];
  while (entries.includes(`audit.log.${segments.length + 1}`))
    segments.push(`audit.log.${segments.length + 1}`);
  return segments;
}

/**
 * The paths that meshwork has written, relative to the home, in the order in which to remove them:
 * the key first, so that it is gone even if the rest fails, and the journals last, so that a second
 * try still knows the home.
 * @param isOfNode false if no node has run there. Then the names that a node would use mean nothing
 */
export function writtenPaths(home: string, isOfNode: boolean): string[] {
  const entries = entriesOf(home);
  const written = isOfNode
    ? writtenInHomeOfNode(home, entries)
    : entries.filter((path) => isWrittenByClient(path, entries));
  return written.toSorted((one, other) => removalRankOf(one) - removalRankOf(other));
}

/** The user may have files of these names, so they count only beside the shim itself. */
const BESIDE_SHIM = ['shims/rules', 'shims/locks', 'shims/writable'];

function isWrittenByClient(path: string, entries: readonly string[]): boolean {
  if (BESIDE_SHIM.includes(path)) return entries.includes('shims/meshwork-shim');
  return OF_CLIENTS.test(path);
}

function writtenInHomeOfNode(home: string, entries: readonly string[]): string[] {
  const segments = auditSegments(entries);
  const isWrittenByNode = (path: string): boolean => {
    if (isFolder(join(home, path))) return NODE_FOLDERS.has(path) || isNamedById(path);
    return (
      isNodeFile(path) || isNamedById(path) || OF_A_START.test(path) || segments.includes(path)
    );
  };
  const written = entries.filter(
    (path) => isWrittenByClient(path, entries) || isWrittenByNode(path),
  );

  // Beside other files of the user, even the line with the name may be theirs.
  const isOnlyConfigLeft = entries.includes(CONFIG) && written.length === entries.length - 1;
  return isOnlyConfigLeft && holdsOnlyAName(join(home, CONFIG)) ? [...written, CONFIG] : written;
}

const holdsOnlyAName = (file: string): boolean =>
  lstatSync(file).isFile() && ONLY_A_NAME.test(textIn(file, ['EACCES']) ?? '');

function removalRankOf(path: string): number {
  if (path.startsWith('identity')) return 0;
  return JOURNALS.includes(path) ? 2 : 1;
}
