/**
 * The command lines that make a view: one that a sleeping process keeps, or one that a command
 * makes for itself.
 */
import { join, relative } from 'node:path';
import { fillScript, holdsPath, isShimFolder, quoted, wrapInShell } from '../../util/index.ts';
import {
  SERVER_VARIABLES,
  VIEW_VARIABLE,
  withPlaces,
} from '../../commands/rules/environment/server-tools.ts';
import type { ShownFolder } from '../rules/shown-folder.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { IGNORE_SIGNALS, privateFolderScript } from './view-scripts.ts';
import MAKE_VIEW from './make.sh' with { type: 'text' };
import OWN_VIEW from './own-view.sh' with { type: 'text' };

/**
 * The path of the test view. It is the hardest case, since an ordinary account can't make it (like
 * /Users).
 */
const TRIAL_PATH = '/meshwork-trial';
/**
 * Drops the capabilities that `--keep-caps` gave a non-root account. Root got none, and so needs
 * only BusyBox.
 */
const dropRights = ({ isRoot }: ViewPlan): string =>
  isRoot ? '' : 'setpriv --inh-caps=-all --ambient-caps=-all';

/**
 * Where the programs that make and enter a view are found, whatever the command's own PATH is. This
 * process's own PATH follows the usual folders, since NixOS has next to nothing in those.
 */
export function systemPath(): string {
  const own =
    process.env['PATH']
      ?.split(':')
      .filter((entry) => entry.startsWith('/') && !isShimFolder(entry)) ?? [];
  return [...new Set(['/usr/sbin', '/usr/bin', '/sbin', '/bin', ...own])].join(':');
}

export interface ViewPlan {
  readonly tree: string;
  readonly shown: readonly ShownFolder[];
  /**
   * The folder for the tree's build servers. Null in a trial, which mounts over /sys instead: no
   * program is there.
   */
  readonly serverFolder: string | null;
  /** Root needs no user namespace. */
  readonly isRoot: boolean;
}

export function trialPlan(isRoot: boolean): ViewPlan {
  return {
    tree: '/',
    shown: [{ folder: 'tmp', path: isRoot ? '/tmp' : TRIAL_PATH }],
    serverFolder: null,
    isRoot,
  };
}

/**
 * If `path` leads into the project through a symbolic link, gives the same place by the project's
 * real path.
 */
export function ownPathOf(path: string, shown: readonly ShownFolder[]): string {
  const typedPlace = shown.findLast((one) => holdsPath(one.path, path));
  if (typedPlace === undefined) return path;
  const pathInTree = join('/', typedPlace.folder, path.slice(typedPlace.path.length));
  const ownPlace = shown.find(({ folder }) => holdsPath(join('/', folder), pathInTree));
  return ownPlace === undefined
    ? path
    : join(ownPlace.path, relative(join('/', ownPlace.folder), pathInTree));
}

function unshareOptions({ isRoot }: ViewPlan): string[] {
  const userNamespace = isRoot ? [] : ['--user', '--map-current-user', '--keep-caps'];
  return [...userNamespace, '--mount', '--propagation', 'private'];
}

/** The folder that the view covers with one of its own, for its scripts and its servers' sockets. */
const privateFolderOf = ({ serverFolder }: ViewPlan): string =>
  serverFolder === null ? '/sys' : `${serverFolder}/own`;

/** The arguments of `make.sh`, which explains them. */
function argumentsOfMake(plan: ViewPlan): string[] {
  const { tree, shown, serverFolder, isRoot } = plan;
  const privateFolder = privateFolderOf(plan);
  const script = privateFolderScript({
    serverFolder: serverFolder ?? privateFolder,
    privateFolder,
    paths: shown.map(({ folder, path, isInHome }) => ({
      path,
      real: join(tree, folder),
      isInHome,
    })),
    hasOneAccount: !isRoot,
  });

  const threeForEachFolder = shown.flatMap(({ folder, path, isInHome }) => [
    folder,
    path,
    isInHome ? '' : ownPathOf(path, shown),
  ]);
  return [tree, privateFolder, script, ...threeForEachFolder];
}

/**
 * The arguments of an `unshare` that makes a view, and sleeps until its stdin closes, as when the
 * daemon ends. It starts the view's keeper on descriptor 3, which alone keeps the right to mount.
 */
export function holderArguments(plan: ViewPlan): string[] {
  const script = [
    fillScript(MAKE_VIEW),
    'sh keep <&3 >&3 2>/dev/null &',
    `exec ${dropRights(plan)} sh end 3<&-`,
  ].join('\n');
  return [...unshareOptions(plan), '/bin/sh', '-c', script, 'sh', ...argumentsOfMake(plan)];
}

/**
 * The variables that give a view its own build servers.
 * @param namedVariables those that the submitter set: left alone
 */
export const serverVariables = (namedVariables: readonly string[]): [string, string][] =>
  SERVER_VARIABLES.filter(([name]) => !namedVariables.includes(name));

/**
 * The command line that runs a command inside a view that it has already entered.
 * @param variables as NAME=VALUE
 */
export function wordsInView(
  command: Command,
  cwd: string,
  shown: readonly ShownFolder[],
  variables: readonly string[],
): string[] {
  const setCwdVariables = `mw_cwd=${quoted(ownPathOf(cwd, shown))} mw_typed=${quoted(cwd)}`;
  const first = [setCwdVariables, `. "$${VIEW_VARIABLE}/enter"`];
  return wrapInShell(command, { first, carried: variables });
}

/**
 * The command line that first makes a private view and then runs the command. It may run on another
 * machine, which needs only the shared disk.
 * @param port for the command's servers. It was free on this machine, and may be taken where the
 *   command runs
 */
export function wordsWithOwnView(
  plan: ViewPlan,
  port: string,
  command: Command,
  cwd: string,
  namedVariables: readonly string[],
): string[] {
  const makeWords = ['/bin/sh', '-c', fillScript(MAKE_VIEW), 'sh', ...argumentsOfMake(plan)];
  const asShellParameters = makeWords.map((_, at) => `"\${${at + 1}}"`);
  // These stand in values that are in single quotes, so each closes the quotes and opens them again.
  const places = {
    own: `'"$${VIEW_VARIABLE}"'`,
    kept: `'${quoted(plan.serverFolder ?? '')}'`,
    port,
  };
  const script = fillScript(OWN_VIEW, {
    path: quoted(systemPath()),
    options: unshareOptions(plan).join(' '),
    make: asShellParameters.join(' '),
    makeCount: makeWords.length,
    dropRights: dropRights(plan),
    own: quoted(privateFolderOf(plan)),
    ignoreSignals: IGNORE_SIGNALS,
    variables: serverVariables(namedVariables)
      .map(([name, value]) => `export ${name}=${withPlaces(quoted(value), places)}`)
      .join('\n'),
  });

  // The script gets its own text as $0, then its first step, and a PATH that it fills in itself.
  const firstStep = ['/bin/sh', '-c', script, script, 'unshare', ''];
  return [...firstStep, ...makeWords, ...wordsInView(command, cwd, plan.shown, [])];
}

/**
 * A command that tests whether a machine allows views. If it does, the command prints nothing and
 * exits with 0.
 */
export const viewTrialWords = (isRoot: boolean): string[] =>
  wordsWithOwnView(trialPlan(isRoot), '0', { kind: 'argv', argv: ['true'] }, '/', []);
