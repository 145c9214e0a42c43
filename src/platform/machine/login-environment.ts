import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { UNSEEN, whenThere } from '../if-there.ts';
import { outputOf, type ProgramEnd, runProgram } from '../run-program.ts';
import { system } from '../system/this-system.ts';
import type { LoginEnvironment } from './machine-interface.ts';
import type { ExecUser } from './exec-user.ts';
import { pathDirectories } from './path-scan.ts';
import { splitAtEquals } from '../../util/index.ts';

/** Profiles may start version managers, which takes seconds on a busy machine. If they are killed, locks may remain. */
const LOGIN_SHELL_TIMEOUT_MS = 10_000;
const LOGIN_OUTPUT_BYTES_MAX = 1024 * 1024;

const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const SHELL_NOISE: ReadonlySet<string> = new Set(['_', 'SHLVL', 'PWD', 'OLDPWD']);
const NO_LOGIN_SHELLS: ReadonlySet<string> = new Set(['nologin', 'false', 'true', 'sync', 'halt', 'shutdown']);

export interface LoginOptions {
  readonly user: ExecUser;
  readonly daemonEnv: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs?: number;
}

/** Gets the environment of jobs from the user's login shell, which sees no secrets. If it fails, uses a minimal one. */
export async function captureLoginEnvironment(options: LoginOptions): Promise<LoginEnvironment> {
  const { user } = options;
  const shell = await usableShell(user.shell);
  const daemonPath = user.own ? (options.daemonEnv['PATH'] ?? '') : '';
  const locales = await listLocales(joinPaths(daemonPath, DEFAULT_PATH));
  // macOS 13 has no C.UTF-8.
  const usual = locales.length === 0 || locales.some((name) => /^C\.utf-?8$/i.test(name)) ? 'C.UTF-8' : 'en_US.UTF-8';
  const minimal: Record<string, string> = {
    HOME: user.home,
    USER: user.name,
    LOGNAME: user.name,
    SHELL: shell,
    PATH: DEFAULT_PATH,
    LANG: options.daemonEnv['LANG'] ?? usual,
  };
  const { env: found = minimal, warning = null, printed = '' } = await runLoginShell(shell, minimal, options);
  // nvm and Homebrew may set PATH in interactive shells only, such as the one where the user typed `meshwork up`.
  // What it has besides is added at the end, so that it can't replace other tools.
  const env = { ...found, HOME: user.home, PATH: joinPaths(found['PATH'] ?? DEFAULT_PATH, daemonPath) };
  return { env, home: user.home, user: user.name, warning, printed, locales };
}

async function listLocales(path: string): Promise<string[]> {
  const limits = { timeoutMs: LOGIN_SHELL_TIMEOUT_MS, outputBytesMax: LOGIN_OUTPUT_BYTES_MAX, isUrgent: true };
  const listed = await outputOf({ file: 'locale', args: ['-a'], env: { PATH: path, LC_ALL: 'C' }, ...limits });
  return listed?.match(/\S+/g) ?? [];
}

type Captured = Partial<Pick<LoginEnvironment, 'env' | 'warning' | 'printed'>>;

async function runLoginShell(shell: string, env: Record<string, string>, options: LoginOptions): Promise<Captured> {
  const { user, timeoutMs = LOGIN_SHELL_TIMEOUT_MS } = options;
  const mark = `meshwork-${randomBytes(12).toString('hex')}`;
  const end = await runProgram({
    file: shell,
    // login(1) uses this name. csh and Elvish don't know `-l`, and shells that are scripts don't see their name.
    argv0: `-${basename(shell)}`,
    args: [...(/^(?:t?csh|elvish)$/.test(basename(shell)) ? [] : ['-l']), '-c', printCommand(mark)],
    env,
    cwd: (await whenThere(stat(user.home), UNSEEN))?.isDirectory() === true ? user.home : '/',
    timeoutMs,
    outputBytesMax: LOGIN_OUTPUT_BYTES_MAX,
    isUrgent: true,
    user: user.own ? null : user,
  });
  const output = end.kind === 'exited' ? end.stdout.toString('utf8') : '';
  const found = between(output, mark);
  if (found !== null) return { env: parseEnvironment(found), printed: output.slice(0, output.indexOf(mark)) };
  const remedy = `jobs here get a minimal environment. Check what ${shell} runs at login, then start the daemon again`;
  return { warning: `the login shell ${shell} of ${user.name} ${whyNoEnvironment(end, timeoutMs)}: ${remedy}` };
}

function whyNoEnvironment(end: ProgramEnd, timeoutMs: number): string {
  if (end.kind === 'exited') return `ended with ${end.code ?? 'a signal'} and gave no environment`;
  if (end.kind === 'not_started') return `could not be started (${end.message})`;
  return end.kind === 'timeout'
    ? `did not end within ${timeoutMs} ms`
    : `printed more than ${LOGIN_OUTPUT_BYTES_MAX} bytes`;
}

/** A command that prints the environment. It does so between two marks, since profiles may print, too. */
function printCommand(mark: string): string {
  // A program with words in single quotes works in every shell. `sh` itself would leave out entries of bash functions.
  const print = system.hasProc
    ? 'PATH=$PATH:/usr/bin:/bin cat /proc/$$/environ'
    : `"${process.execPath}" -e "${PRINT_ENVIRONMENT}"`;
  return `/bin/sh -c 'echo ${mark}; ${print}; echo; echo ${mark}'`;
}

/** For macOS, whose older versions have no `env -0`. It stands within two kinds of quotes, so it must have none. */
const PRINT_ENVIRONMENT =
  'for (const k in process.env) process.stdout.write(k + String.fromCharCode(61) + process.env[k] + String.fromCharCode(0))';

function between(output: string, mark: string): string | null {
  const start = output.indexOf(`${mark}\n`);
  const end = output.lastIndexOf(`\n${mark}`);
  return start < 0 || end <= start + mark.length ? null : output.slice(start + mark.length + 1, end);
}

/** Leaves out variables of the shell itself and of meshwork. */
function parseEnvironment(nulSeparated: string): Record<string, string> {
  const env: Record<string, string> = {};
  for (const [name, value] of nulSeparated.split('\0').map(splitAtEquals)) {
    if (name !== '' && value !== undefined && !SHELL_NOISE.has(name) && !name.startsWith('MESHWORK_'))
      env[name] = value;
  }
  return env;
}

/** Appends what only the second PATH has. Relative directories are dropped: their meaning depends on the cwd. */
export function joinPaths(first: string, second: string): string {
  return pathDirectories(`${first}:${second}`).join(':');
}

/** /bin/sh if the user's shell is missing or made to refuse logins. */
async function usableShell(shell: string): Promise<string> {
  if (NO_LOGIN_SHELLS.has(basename(shell))) return '/bin/sh';
  return (await whenThere(access(shell, constants.X_OK), UNSEEN)) === null ? '/bin/sh' : shell;
}
