import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { access, readFile, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { NO_ACCESS, whenThere } from '../if-there.ts';
import { ownAccount } from '../own-account.ts';
import { outputOf, type ProgramEnd, runProgram } from '../run-program.ts';
import { system } from '../system/this-system.ts';
import type { LoginEnvironment } from './machine-interface.ts';
import { findExecutable, pathDirectories } from './path-scan.ts';
import { MeshError, splitAtEquals } from '../../util/index.ts';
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
  // macOS 13 has no C.UTF-8.
  const usual =
    locales.length === 0 || locales.some((name) => /^C\.utf-?8$/i.test(name))
      ? 'C.UTF-8'
      : 'en_US.UTF-8';
  const minimal: Record<string, string> = {
    HOME: user.home,
    USER: user.name,
    LOGNAME: user.name,
    SHELL: shell,
    PATH: DEFAULT_PATH,
    LANG: options.daemonEnv['LANG'] ?? usual,
  };
  const {
    env: found = minimal,
    warning = null,
    printed = '',
  } = await runLoginShell(shell, minimal, options);
  // nvm and Homebrew may set PATH in interactive shells only, such as the one where the user typed
  // `meshwork up`. So the daemon's PATH, from that shell, is appended: at the end, where it can't
  // shadow other tools.
  const env = {
    ...found,
    HOME: user.home,
    PATH: joinPaths(found['PATH'] ?? DEFAULT_PATH, daemonPath),
  };
  return { env, home: user.home, user: user.name, warning, printed, locales };
}

async function listLocales(path: string): Promise<string[]> {
  const limits = {
    timeoutMs: LOGIN_SHELL_TIMEOUT_MS,
    outputBytesMax: LOGIN_OUTPUT_BYTES_MAX,
    isUrgent: true,
  };
  const listed = await outputOf({
    file: 'locale',
    args: ['-a'],
    env: { PATH: path, LC_ALL: 'C' },
    ...limits,
  });
  return listed?.match(/\S+/g) ?? [];
}

type Captured = Partial<Pick<LoginEnvironment, 'env' | 'warning' | 'printed'>>;

async function runLoginShell(
  shell: string,
  env: Record<string, string>,
  options: LoginOptions,
): Promise<Captured> {
  const { user, timeoutMs = LOGIN_SHELL_TIMEOUT_MS } = options;
  const mark = `meshwork-${randomBytes(12).toString('hex')}`;
  const end = await runProgram({
    file: shell,
    // As in login(1), a leading `-` asks for a login shell. So does `-l`. Both are used, since csh
    // and Elvish don't know `-l`, and shells that are scripts don't see their argv[0].
    argv0: `-${basename(shell)}`,
    args: [...(/^(?:t?csh|elvish)$/.test(basename(shell)) ? [] : ['-l']), '-c', printCommand(mark)],
    env,
    cwd: (await whenThere(stat(user.home), NO_ACCESS))?.isDirectory() === true ? user.home : '/',
    timeoutMs,
    outputBytesMax: LOGIN_OUTPUT_BYTES_MAX,
    isUrgent: true,
    user: user.own ? null : user,
  });
  const output = end.kind === 'exited' ? end.stdout.toString('utf8') : '';
  const found = between(output, mark);
  if (found !== null)
    return { env: parseEnvironment(found), printed: output.slice(0, output.indexOf(mark)) };
  const remedy = `jobs here get a minimal environment. Check what ${shell} runs at login, then start the daemon again`;
  return {
    warning: `the login shell ${shell} of ${user.name} ${whyNoEnvironment(end, timeoutMs)}: ${remedy}`,
  };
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
function printCommand(mark: string): string {
  // Single-quoted arguments work in every shell. The environment is read raw, as `sh` would omit
  // bash functions.
  const print = system.hasProc
    ? 'PATH=$PATH:/usr/bin:/bin cat /proc/$$/environ'
    : `"${process.execPath}" -e "${PRINT_ENVIRONMENT}"`;
  return `/bin/sh -c 'echo ${mark}; ${print}; echo; echo ${mark}'`;
}

/** The program as one line without comments: csh takes no line break within quotes. */
const PRINT_ENVIRONMENT = PRINT_ENVIRONMENT_PROGRAM.replaceAll(/^\/\/.*$/gm, '')
  .replaceAll(/\s+/g, ' ')
  .trim();

function between(output: string, mark: string): string | null {
  const start = output.indexOf(`${mark}\n`);
  const end = output.lastIndexOf(`\n${mark}`);
  return start < 0 || end <= start + mark.length
    ? null
    : output.slice(start + mark.length + 1, end);
}

/** Leaves out variables of the shell itself and of meshwork. */
function parseEnvironment(nulSeparated: string): Record<string, string> {
  const env: Record<string, string> = {};
  for (const [name, value] of nulSeparated.split('\0').map(splitAtEquals)) {
    if (
      name !== '' &&
      value !== undefined &&
      !SHELL_NOISE.has(name) &&
      !name.startsWith('MESHWORK_')
    )
      env[name] = value;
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

export interface ExecUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  /** Supplementary groups; empty for this process's own user, whose groups are inherited. */
  readonly groups: number[];
  readonly home: string;
  readonly shell: string;
  readonly own: boolean;
}

const LOOKUP_TIMEOUT_MS = 15_000;
/**
 * Names that useradd(8) and directory services allow. None can be mistaken for an option of getent
 * or id.
 */
const USER_NAME = /^[A-Za-z_][A-Za-z0-9._@-]{0,255}$/;

/** The user of this process. HOME wins over the account database, as in every program. */
export function currentUser(env: Readonly<Record<string, string | undefined>>): ExecUser {
  const own = {
    uid: process.getuid?.() ?? -1,
    gid: process.getgid?.() ?? -1,
    groups: [],
    own: true,
  };
  const envHome = env['HOME'];
  const home = envHome !== undefined && envHome.startsWith('/') ? envHome : null;
  const account = ownAccount();
  return {
    ...own,
    name: account.name,
    home: home ?? account.home ?? '/',
    shell: account.shell ?? '/bin/sh',
  };
}

/**
 * Finds the user that `exec.user` names; '' is this process's own. Throws if commands can't be run
 * as that user.
 */
export async function resolveExecUser(
  name: string,
  env: NodeJS.ProcessEnv,
  runId = runLookup,
): Promise<ExecUser> {
  const own = currentUser(env);
  if (name === '' || name === own.name) return own;
  if (!USER_NAME.test(name)) throw badUser(name, 'is not a user name');
  if (own.uid !== 0)
    throw badUser(name, `needs a daemon that runs as root; this one runs as ${own.name}`);
  const entry = system.hasAccountFiles ? await passwdEntry(name) : await darwinEntry(name);
  if (entry === null) throw badUser(name, 'names no account of this machine');
  const groups = ((await runId('/usr/bin/id', ['-G', name])) ?? '')
    .split(/\s+/)
    .filter(Boolean)
    .map(Number);
  const hasMore = groups.some((group) => group !== entry.gid);
  if (hasMore && (await findExecutable('setpriv', env['PATH'] ?? '')) === null) {
    const remedy =
      'install it, or start the daemon as that user. macOS has none: set UserName in the launchd plist';
    throw badUser(
      name,
      `is in several groups, which only setpriv (util-linux) can give to its commands: ${remedy}`,
    );
  }
  return { ...entry, groups, own: false };
}

type AccountEntry = Omit<ExecUser, 'groups' | 'own'>;

async function passwdEntry(name: string): Promise<AccountEntry | null> {
  const fromFile = parsePasswd(await readFile('/etc/passwd', 'utf8'), name);
  // The file lacks accounts of directory services.
  return (
    fromFile ?? parsePasswd((await runLookup('/usr/bin/getent', ['passwd', name])) ?? '', name)
  );
}

/** passwd(5): `name:password:uid:gid:gecos:home:shell`; an empty shell means /bin/sh. */
export function parsePasswd(text: string, name: string): AccountEntry | null {
  for (const line of text.split('\n')) {
    const fields = line.split(':');
    if (fields[0] !== name || fields.length < 7) continue;
    const uid = Number(fields[2]);
    const gid = Number(fields[3]);
    if (!Number.isInteger(uid) || !Number.isInteger(gid)) continue;
    return { name, uid, gid, home: fields[5] || '/', shell: fields[6] || '/bin/sh' };
  }
  return null;
}

async function darwinEntry(name: string): Promise<AccountEntry | null> {
  const keys = ['UniqueID', 'PrimaryGroupID', 'NFSHomeDirectory', 'UserShell'];
  const text = (await runLookup('/usr/bin/dscl', ['.', '-read', `/Users/${name}`, ...keys])) ?? '';
  const field = (key: string): string =>
    new RegExp(`^${key}:\\s*(.+)$`, 'm').exec(text)?.[1]?.trim() ?? '';
  const [uid, gid] = [field('UniqueID'), field('PrimaryGroupID')].map((id) =>
    id === '' ? Number.NaN : Number(id),
  );
  if (uid === undefined || gid === undefined || !Number.isInteger(uid) || !Number.isInteger(gid))
    return null;
  return {
    name,
    uid,
    gid,
    home: field('NFSHomeDirectory') || '/',
    shell: field('UserShell') || '/bin/sh',
  };
}

const runLookup = (file: string, args: readonly string[]): Promise<string | null> =>
  outputOf({
    file,
    args,
    env: { PATH: '/usr/bin:/bin', LC_ALL: 'C' },
    timeoutMs: LOOKUP_TIMEOUT_MS,
  });

const badUser = (name: string, why: string): MeshError =>
  new MeshError(
    'bad_config',
    `exec.user "${name}" ${why}. Correct the setting or remove it; nothing was started.`,
  );
