import { existsSync } from 'node:fs';
import { isAbsolute, join, resolve } from 'node:path';
import envPaths from 'env-paths';
import { currentFolder } from '../platform/files/current-folder.ts';
import { MeshError } from '../util/index.ts';
import { hasRunIn } from './home-contents.ts';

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
  /** When this machine booted, by a clock that may have been behind. */
  boot: 'jobs/boot.json',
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
  /** The projects in which `init` has run, with the lines that were left unticked. */
  initRecord: 'init.json',
  /** Git config files that give commands their submitters' `user.name` and `user.email`. */
  gitIdentities: 'git-identities',
  /** For each attempt whose line hides the exit codes of its checks, those codes. */
  checkCodes: 'check-codes',
  auditLog: 'audit.log',
  daemonLog: 'daemon.log',
  /** A log of the input that the hooks of coding agents did not understand. */
  agentsLog: 'agents.log',
  /** The programs that `meshwork shims` puts before make, npm and others. */
  shims: 'shims',
  startReport: 'daemon.start',
  /** Exists from the end of a daemon that is restarted until the next one is ready. */
  restarting: 'daemon.restarting',
  /** Names the process that restarts the daemon. */
  restartLock: 'daemon.restart.lock',
  runnerLog: 'runner.log',
  lock: 'daemon.lock',
  trust: 'trust.json',
  members: 'members.json',
  state: 'state.json',
  /** Tells a copy of this folder from its original. */
  lineage: 'lineage.json',
  /** The last measurements of the speed of a core. */
  coreSpeed: 'core-speed.json',
  /** The path of the daemon's Node.js, on which clients start. */
  nodeJs: 'node-js',
  service: 'service.json',
  drained: 'drained',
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

export const hasNode = ({ identity }: Home): boolean => existsSync(join(identity, 'key.pem'));

/** The default folder is named after meshwork, so it is a node's even if that never came up. */
export const isOfNode = (home: Home): boolean => isDefaultHome(home) || hasRunIn(home.path);
