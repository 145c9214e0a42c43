import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { atLogin } from '../at-login.ts';
import { NO_ACCESS, whenThere } from '../files/if-there.ts';
import { LOCALE_CHARS_MAX, LOCALES_MAX } from '../../protocol/limits.ts';
import { outputOf, type ProgramEnd, runProgram } from '../run-program.ts';
import { nodeForChildren } from '../service/lasting-node.ts';
import { system } from '../system/this-system.ts';
import type { ExecUser } from './exec-user.ts';
import { hasAccountsHome, pamVariables, withSession } from './login-variables.ts';
import type { LoginEnvironment } from './machine-interface.ts';
import { pathDirectories } from './path-scan.ts';
import { splitAtEquals } from '../../util/index.ts';
import PRINT_ENVIRONMENT_PROGRAM from './print-environment.program.cjs' with { type: 'text' };

/**
 * Profiles may start version managers, which takes seconds on a busy machine. If they are killed,
 * locks may remain.
 */
const LOGIN_SHELL_TIMEOUT_MS = 10_000;
const LOGIN_OUTPUT_BYTES_MAX = 1024 * 1024;

const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const SHELL_NOISE: ReadonlySet<string> = new Set(['_', 'SHLVL', 'PWD', 'OLDPWD']);
const NO_LOGIN_SHELLS: ReadonlySet<string> = new Set([
  'nologin',
  'false',
  'true',
  'sync',
  'halt',
  'shutdown',
]);

interface LoginOptions {
  readonly user: ExecUser;
  readonly daemonEnv: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs?: number;
  /** Commands run on other hosts, which lack the runtime folder of this one. */
  readonly isForCluster?: boolean;
  /** The folder that has `etc` and `run`: `/` except in tests. */
  readonly root?: string;
}

/**
 * Gets the jobs' environment from a login shell, run without the daemon's secrets. Falls back to a
 * minimal one.
 */
export async function captureLoginEnvironment(options: LoginOptions): Promise<LoginEnvironment> {
  const { user } = options;
  const shell = await usableShell(user.shell);
  const daemonPath = user.own ? (options.daemonEnv['PATH'] ?? '') : '';
  const locales = await listLocales(joinPaths(daemonPath, DEFAULT_PATH));
  const isLoginOfMachine = system.hasAccountFiles && hasAccountsHome(options.daemonEnv);
  const root = options.root ?? (isLoginOfMachine ? '/' : null);
  const hasSession = root !== null && options.isForCluster !== true;
  const runtimeFolder = hasSession ? join(root, 'run/user', String(user.uid)) : undefined;
  const fromFiles = root === null ? {} : pamVariables(root);
  const minimal: Record<string, string> = {
    PATH: DEFAULT_PATH,
    LANG: options.daemonEnv['LANG'] ?? defaultLocaleAmong(locales),
    ...fromFiles,
    HOME: user.home,
    USER: user.name,
    LOGNAME: user.name,
    SHELL: shell,
  };

  const login = await runLoginShell(shell, withSession({ env: minimal, runtimeFolder }), options);

  // nvm and Homebrew may set PATH in interactive shells only, such as the one where the user typed
  // `meshwork up`. So the daemon's PATH, from that shell, is appended: at the end, where it can't
  // shadow other tools.
  const PATH = joinPaths(login.env['PATH'] ?? DEFAULT_PATH, daemonPath);
  const env = { ...login.env, HOME: user.home, PATH };
  const ofPam = Object.keys(fromFiles).filter(
    (name) => name !== 'PATH' && login.env[name] === fromFiles[name],
  );
  const { warning } = login;
  return { env, home: user.home, user: user.name, warning, locales, ofPam, runtimeFolder };
}

/** macOS 13 has no C.UTF-8. */
function defaultLocaleAmong(locales: readonly string[]): string {
  const mayHaveC = locales.length === 0 || locales.some((name) => /^C\.utf-?8$/i.test(name));
  return mayHaveC ? 'C.UTF-8' : 'en_US.UTF-8';
}

async function listLocales(path: string): Promise<string[]> {
  const listed = await outputOf({
    file: 'locale',
    args: ['-a'],
    env: { PATH: path, LC_ALL: 'C' },
    timeoutMs: LOGIN_SHELL_TIMEOUT_MS,
    outputBytesMax: LOGIN_OUTPUT_BYTES_MAX,
    isUrgent: true,
  });
  const names = listed?.match(/\S+/g) ?? [];
  return names.filter((name) => name.length <= LOCALE_CHARS_MAX).slice(0, LOCALES_MAX);
}

/** If the shell gives no environment, the result has `env` itself, and a warning. */
async function runLoginShell(
  shell: string,
  env: Record<string, string>,
  options: LoginOptions,
): Promise<Pick<LoginEnvironment, 'env' | 'warning'>> {
  const { user, timeoutMs = LOGIN_SHELL_TIMEOUT_MS } = options;
  const marker = `meshwork-${randomBytes(12).toString('hex')}`;
  const hasHome = (await whenThere(stat(user.home), NO_ACCESS))?.isDirectory() === true;

  // As in login(1), a leading `-` asks for a login shell. So does `-l`. Both are used, since csh
  // and Elvish don't know `-l`, and shells that are scripts don't see their argv[0].
  const loginOption = /^(?:t?csh|elvish)$/.test(basename(shell)) ? [] : ['-l'];
  const command = printCommand(marker);
  const surroundings = {
    env,
    cwd: hasHome ? user.home : '/',
    timeoutMs,
    outputBytesMax: LOGIN_OUTPUT_BYTES_MAX,
    isUrgent: true,
    user: user.own ? null : user,
  };
  const end = await runProgram({
    ...surroundings,
    file: shell,
    argv0: `-${basename(shell)}`,
    args: [...loginOption, '-c', command],
  });

  let found = betweenMarkers(end, marker);
  if (found === null && end.kind === 'exited') {
    // The profile may have ended by starting another shell, which has not got the command.
    const args = ['-c', atLogin(command)];
    found = betweenMarkers(await runProgram({ ...surroundings, file: '/bin/sh', args }), marker);
  }
  if (found !== null) return { env: parseEnvironment(found), warning: null };

  const remedy = `jobs here get a minimal environment. Check what ${shell} runs at login, then start the daemon again`;
  const warning = `the login shell ${shell} of ${user.name} ${whyNoEnvironment(end, timeoutMs)}: ${remedy}`;
  return { env, warning };
}

function whyNoEnvironment(end: ProgramEnd, timeoutMs: number): string {
  if (end.kind === 'exited') return `ended with ${end.code ?? 'a signal'} and gave no environment`;
  if (end.kind === 'not_started') return `could not be started (${end.message})`;
  if (end.kind === 'timeout') return `did not end within ${timeoutMs} ms`;
  return `printed more than ${LOGIN_OUTPUT_BYTES_MAX} bytes`;
}

/**
 * A command that prints the environment between two marker lines, since login profiles may print
 * text, too.
 */
function printCommand(marker: string): string {
  // Single-quoted arguments work in every shell. The environment is read raw, as `sh` would omit
  // bash functions.
  const print = system.hasProc
    ? 'PATH=$PATH:/usr/bin:/bin cat /proc/$$/environ'
    : `"${nodeForChildren()}" -e "${PRINT_ENVIRONMENT}"`;
  return `/bin/sh -c 'echo ${marker}; ${print}; echo; echo ${marker}'`;
}

/** The program as one line without comments: csh takes no line break within quotes. */
const PRINT_ENVIRONMENT = PRINT_ENVIRONMENT_PROGRAM.replaceAll(/^\/\/.*$/gm, '')
  .replaceAll(/\s+/g, ' ')
  .trim();

function betweenMarkers(ran: ProgramEnd, marker: string): string | null {
  const output = ran.kind === 'exited' ? ran.stdout.toString('utf8') : '';
  const start = output.indexOf(`${marker}\n`);
  const end = output.lastIndexOf(`\n${marker}`);
  return start < 0 || end <= start + marker.length
    ? null
    : output.slice(start + marker.length + 1, end);
}

/** Leaves out variables of the shell itself and of meshwork. */
function parseEnvironment(nulSeparated: string): Record<string, string> {
  const env: Record<string, string> = {};
  for (const [name, value] of nulSeparated.split('\0').map(splitAtEquals)) {
    const isLeftOut = name === '' || SHELL_NOISE.has(name) || name.startsWith('MESHWORK_');
    if (!isLeftOut && value !== undefined) env[name] = value;
  }
  return env;
}

/**
 * Appends what only the second PATH has. Relative directories are dropped: their meaning depends on
 * the cwd.
 */
export function joinPaths(first: string, second: string): string {
  return pathDirectories(`${first}:${second}`).join(':');
}

/** /bin/sh if the user's shell is missing or made to refuse logins. */
async function usableShell(shell: string): Promise<string> {
  if (NO_LOGIN_SHELLS.has(basename(shell))) return '/bin/sh';
  return (await whenThere(access(shell, constants.X_OK), NO_ACCESS)) === null ? '/bin/sh' : shell;
}
