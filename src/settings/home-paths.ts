// Names the files in MESHWORK_HOME, a node's data folder, and creates, checks and removes that
// folder safely.
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  rmdirSync,
  rmSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import envPaths from 'env-paths';
import { KIB, MeshError, messageOf, namesOf, cliCommand, systemCodeOf } from '../util/index.ts';
import { currentFolder } from '../platform/current-folder.ts';
import { explainingFaults, fileFault } from '../platform/file-fault.ts';
import { ifThere } from '../platform/if-there.ts';
import { removePlainPath, restorePlainPath } from '../platform/plain-path.ts';
import {
  hasRunIn,
  isTreeOrShelf,
  JOURNALS,
  SHARED_FOLDERS,
  takenPaths,
  topNamesInUse,
  writtenPaths,
} from './home-contents.ts';
import { missingFolders, noteMadeFolders } from './made-folders.ts';
import { homeRisk } from './home-risk.ts';
import { removeFolderForPath } from './path-folder.ts';

/**
 * A node's files, by their paths within MESHWORK_HOME. `home-contents.ts` has to know each, or it
 * is never removed.
 */
const HOME_PATHS = {
  config: 'config.toml',
  /** The key and the certificate; mode 0700. */
  identity: 'identity',
  /** The host name that the node is named after, unless a setting names it. */
  hostName: 'host-name',
  /** The last `--name`, which is used unless a setting names the node. */
  givenName: 'given-name',
  /** Whether the user wants this node on one address alone, or without mDNS. */
  networkWish: 'network-wish.json',
  /** A key for links through ssh, made by `meshwork add --link-key`. */
  sshKey: 'identity.ssh',
  controlSocket: 'control.sock',
  runnerSocket: 'runner.sock',
  jobs: 'jobs',
  executorJournal: 'jobs/executor.journal',
  history: 'jobs/history.json',
  /** This node's load of the last day. */
  loadHistory: 'jobs/load',
  /** How long the split runs of each test suite took. */
  suites: 'jobs/suites',
  /** The scripts by which a split run catches compilers, build tools and test runners. */
  catchers: 'jobs/build-catchers',
  originJournal: 'jobs/origin.journal',
  /** Trees of other nodes' projects (`for/`), and what this node knows of its own projects. */
  workspaces: 'workspaces',
  trees: 'workspaces/for',
  /** For each job, its version of the files that had also changed at the origin meanwhile. */
  conflicts: 'conflicts',
  /** Which untracked secrets may be sent with this node's projects. */
  secrets: 'secrets.json',
  /** Git config files that give commands their submitters' `user.name` and `user.email`. */
  gitIdentities: 'git-identities',
  auditLog: 'audit.log',
  daemonLog: 'daemon.log',
  /** A log of the input that the hooks of coding agents did not understand. */
  agentsLog: 'agents.log',
  /** The programs that `meshwork shims` puts before make, npm and others. */
  shims: 'shims',
  startReport: 'daemon.start',
  /** Exists from the end of a daemon that is restarted until the next one is ready. */
  restarting: 'daemon.restarting',
  runnerLog: 'runner.log',
  lock: 'daemon.lock',
  trust: 'trust.json',
  members: 'members.json',
  state: 'state.json',
  /** Tells a copy of this folder from its original. */
  lineage: 'lineage.json',
  service: 'service.json',
  drained: 'drained',
  /** Exists once `status` has said why a Linux builder stands idle. */
  builderHintGiven: 'builder-hint-given',
  /** The folders around its files that meshwork has made, and may remove once they are empty. */
  madeFolders: 'made-folders',
};

/** The absolute paths of a MESHWORK_HOME and of everything in it. */
export type Home = { readonly [K in keyof typeof HOME_PATHS | 'path']: string };

/** @throws MeshError `cwd_missing` if `path` is relative and the current folder is gone */
export function homeAt(path: string): Home {
  const root = isAbsolute(path) ? resolve(path) : resolve(currentFolder(), path);
  // Calling `join` for each place would add a millisecond to every command.
  const folder = join(root, '/');
  const places = Object.entries(HOME_PATHS).map(([name, place]) => [name, folder + place]);
  return { path: root, ...Object.fromEntries(places) } as Home;
}

/**
 * `--home`, else MESHWORK_HOME, else the platform's folder for data, such as
 * `~/.local/share/meshwork`.
 */
export function resolveHome(
  flag: string | undefined,
  env: Readonly<Record<string, string | undefined>>,
): Home {
  if (flag === '')
    throw new MeshError(
      'bad_argument',
      '--home is empty: give the folder that the node shall own.',
    );
  return homeAt(flag || env['MESHWORK_HOME'] || envPaths('meshwork', { suffix: '' }).data);
}

export const isDefaultHome = ({ path }: Pick<Home, 'path'>): boolean =>
  path === resolveHome(undefined, {}).path;

const WRITABLE_BY_OTHERS = 0o002;

/**
 * Makes the folder (0700) if it does not exist. An existing one keeps its mode, because it may be
 * named by mistake.
 * @throws MeshError `home_not_writable`, also if all may write in it or others could replace a new
 *   one; `io` if full
 */
export function ensureHome(home: Home): void {
  try {
    const risk = existsSync(home.path) ? null : homeRisk(home.path);
    if (risk !== null) {
      const remedy = risk.remedy === null ? '' : ` (\`${risk.remedy}\` ends that)`;
      throw notWritable(home, `is not made: ${risk.what}, and so could replace it${remedy}`);
    }
    const missingAbove = missingFolders(dirname(home.path));
    makeFolder(home.path);
    const stats = statSync(home.path);
    if (!stats.isDirectory()) throw notWritable(home, 'is not a folder');
    if ((stats.mode & WRITABLE_BY_OTHERS) !== 0) {
      throw notWritable(
        home,
        `can be written by everybody (mode ${(stats.mode & 0o7777).toString(8)})`,
      );
    }
    accessSync(home.path, constants.R_OK | constants.W_OK | constants.X_OK);
    // config.toml is not among them. It may belong to somebody else, for example where an
    // administrator provides it.
    for (const name of topNamesInUse(home.path)) requireAccess(join(home.path, name));
    requireDiskSpace(home);
    noteMadeFolders(home, missingAbove);
  } catch (error) {
    if (error instanceof MeshError) throw error;
    throw notWritable(
      home,
      `cannot be made or written (${systemCodeOf(error) || messageOf(error)})`,
      error,
    );
  }
}

/** Before it is ready, a daemon writes a lock, its state and a log. */
const FREE_BYTES_MIN = 128 * KIB;

/** @throws MeshError `io` if the disk is too full to change anything */
export function requireDiskSpace({ path }: Home): void {
  const { bavail, bsize, blocks } = statfsSync(path);
  if (blocks === 0 || bavail * bsize >= FREE_BYTES_MIN) return;
  throw new MeshError('io', `${path}: its disk is full: make room there. Nothing was changed`);
}

export const hasNode = ({ identity }: Home): boolean => existsSync(join(identity, 'key.pem'));

/** The default folder is named after meshwork, so it is a node's even if that never came up. */
const isOfNode = (home: Home): boolean => isDefaultHome(home) || hasRunIn(home.path);

/**
 * Call this before a daemon writes to its home. A key that is there already has to load before
 * that, too.
 * @throws MeshError `home_not_writable` if a new node would overwrite files, or take them for its
 *   own
 */
export function requireFreeNames(home: Home): void {
  const taken = hasNode(home) || isOfNode(home) ? [] : takenPaths(home.path);
  if (taken.length > 0)
    throw notWritable(
      home,
      `has no node, but has ${namesOf(taken)}, where a node keeps its own files`,
    );
}

/**
 * The paths that meshwork has written, relative to MESHWORK_HOME, which may be a folder of the
 * user's.
 */
export const nodeOwnedPaths = (home: Home): string[] => writtenPaths(home.path, isOfNode(home));

/**
 * Call this for a home without a key.
 * @returns why removing it may lose work; null if it has no tree and no shelf
 */
export function uncheckedWork(home: Home): string | null {
  if (!nodeOwnedPaths(home).some(isTreeOrShelf)) return null;
  const what = `${home.workspaces} holds files of projects, which may be only copies`;
  return `${what}, and the node has no key: \`${cliCommand('up')}\` starts a new node that can check them`;
}

const isUsersHome = ({ path }: Home): boolean =>
  ifThere(() => realpathSync(path) === realpathSync(homedir())) === true;

/**
 * Removes what meshwork has written, the key first.
 * @returns why the folder itself stays; null if it is gone, too
 */
export function removeHome(home: Home): string | null {
  const faults: MeshError[] = [];
  const remove = (act: () => void): void => {
    try {
      act();
    } catch (error) {
      faults.push(fileFault(error, home.path) ?? new MeshError('io', messageOf(error), error));
    }
  };
  const wasOfNode = isOfNode(home);
  // A link whose folder is gone would count as a file of the user's.
  if (wasOfNode) remove(() => restorePlainPath(home.trees));
  // Its record lies in the home, so it goes first.
  remove(() => removeFolderForPath(home));
  const paths = nodeOwnedPaths(home);
  for (const path of paths) {
    // After a fault the journals stay, by which the next try knows that a node has run here.
    if (faults.length === 0 || !JOURNALS.includes(path))
      remove(() => removeTree(join(home.path, path)));
  }
  if (wasOfNode) remove(() => removePlainPath(home.trees));
  const used = SHARED_FOLDERS.filter(
    (folder) => wasOfNode || paths.some((path) => dirname(path) === folder),
  );
  for (const folder of used)
    ifThere(
      () => rmdirSync(join(home.path, folder)),
      ['ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EBUSY', 'EACCES', 'EPERM'],
    );
  const [fault] = faults;
  if (fault !== undefined)
    throw new MeshError('io', `not all of ${home.path} could be removed: ${fault.message}`, fault);
  if (isUsersHome(home)) return 'it is your home directory';
  try {
    rmdirSync(home.path);
    return null;
  } catch (error) {
    const code = systemCodeOf(error);
    if (code === 'ENOENT') return null;
    if (code === 'ENOTEMPTY') return `other files are in it (${namesOf(readdirSync(home.path))})`;
    return code === 'EBUSY' ? 'it is a mount point' : `the system keeps it (${code})`;
  }
}

/**
 * Removes a folder with everything in it. A mount point can't be removed, so it is emptied and
 * stays.
 */
function removeTree(path: string): void {
  try {
    rmSync(path, { recursive: true, force: true });
  } catch (error) {
    if (systemCodeOf(error) !== 'EBUSY' || !statSync(path).isDirectory()) throw error;
    for (const name of readdirSync(path)) removeTree(join(path, name));
  }
}

/**
 * Also makes the parents. `recursive` of Node.js never returns if `mkdir` wrongly says ENOENT, as
 * in /proc.
 */
function makeFolder(path: string): void {
  if (existsSync(path)) return;
  const parent = dirname(path);
  if (parent !== path) makeFolder(parent);
  // Another start may make the folder at the same moment. The caller checks whether it is a folder.
  ifThere(() => mkdirSync(path, { mode: 0o700 }), ['EEXIST']);
}

/**
 * Checks that a file can be read and written. It may have gone meanwhile, like the socket of a
 * daemon that ends.
 */
function requireAccess(path: string): void {
  explainingFaults(path, () => ifThere(() => accessSync(path, constants.R_OK | constants.W_OK)));
}

function notWritable(home: Home, what: string, cause?: unknown): MeshError {
  const remedy = 'Give a folder of your own with --home or MESHWORK_HOME; nothing was changed.';
  return new MeshError('home_not_writable', `MESHWORK_HOME ${home.path} ${what}. ${remedy}`, cause);
}
