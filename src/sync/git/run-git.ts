import { spawn, type SpawnOptions } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import {
  err,
  escapeControls,
  messageOf,
  ok,
  type Result,
  systemCodeOf,
  type Variables,
} from '../../util/index.ts';
import { signalGroup } from '../../platform/signals.ts';
import { deadline } from '../../platform/pause.ts';

const GIT_TIMEOUT_MS = 60_000;
/** This is enough for about five million paths. */
const GIT_OUTPUT_BYTES_MAX = 256 * 1024 * 1024;
const STDERR_BYTES_MAX = 4096;
const SHOWN_CHARS_MAX = 200;
const NO_HOME = '/dev/null';

const ENVIRONMENT = {
  GIT_OPTIONAL_LOCKS: '0',
  GIT_TERMINAL_PROMPT: '0',
  GIT_NO_LAZY_FETCH: '1',
  LC_ALL: 'C',
};
/**
 * Turns off fsmonitor and hooks. Add no setting that is synced: `git config --list` would report
 * this override.
 */
const NO_HOOKS = ['-c', 'core.fsmonitor=false', '-c', 'core.hooksPath=/dev/null'];
/** The git commands in use that write refs or an index, and therefore run hooks. */
const HOOKED_COMMAND =
  /^(?:init|update-ref|symbolic-ref|reflog|update-index|read-tree|write-tree)$/;
const HOOK_SETTING = /^(hook\..*)\.event$/s;
/** `git -c` ends a name at `=`, and U+FFFD stands for bytes that were not UTF-8. */
const UNFIT_FOR_OPTION = /[=\uFFFD]/;

export type GitResult = Result<{ readonly stdout: Buffer }, string> & {
  readonly isGitMissing?: true;
};

export interface GitStreams {
  /**
   * The input is bytes or an open file. Git may run as another account, which could not open that
   * file by its name.
   */
  readonly input?: Uint8Array | number | undefined;
  /** A file descriptor that receives git's output, which is then not returned as `stdout`. */
  readonly output?: number;
  readonly timeoutMs?: number;
}

/** Runs git in one work tree. Failures are returned as texts for people, never thrown. */
export interface Git {
  readonly env: Variables;
  run(args: readonly string[], moreEnv?: Variables, streams?: GitStreams): Promise<GitResult>;
}

/**
 * Git runs as the owner of the work tree if possible: it executes what the repository's settings
 * say, and refuses those of other owners. All `GIT_*` variables are dropped, since they can point
 * git to another repository.
 */
export function createGit(workTree: string, env: Variables): Git {
  const inherited = Object.entries(env).filter(([name]) => !name.startsWith('GIT_'));
  const gitEnv: Record<string, string> = { ...Object.fromEntries(inherited), ...ENVIRONMENT };
  const owner = foreignOwner(workTree);
  if (owner !== null) {
    delete gitEnv['XDG_CONFIG_HOME'];
    gitEnv['HOME'] = owner.home;
  }

  const ownerIds = owner === null ? {} : { uid: owner.uid, gid: owner.gid };
  const runAsGiven: Git['run'] = (args, moreEnv = {}, streams = {}) => {
    const options = { env: { ...gitEnv, ...moreEnv }, ...ownerIds };
    return runGit(['-C', workTree, ...NO_HOOKS, ...args], options, streams);
  };

  const runWithoutHooks: Git['run'] = async (args, moreEnv, streams) => {
    const mayRunHooks = args.some((word) => HOOKED_COMMAND.test(word));
    if (!mayRunHooks) return runAsGiven(args, moreEnv, streams);

    const keys = await runAsGiven(['config', '--list', '-z', '--name-only'], moreEnv);
    if (!keys.ok) return keys;
    const switches = hooksOff(keys.value.stdout.toString('utf8').split('\0'));
    return switches.ok ? runAsGiven([...switches.value, ...args], moreEnv, streams) : switches;
  };
  return { env: gitEnv, run: runWithoutHooks };
}

/**
 * Since 2.54, git also runs hooks that its settings define. That version can only switch them off
 * name by name.
 */
function hooksOff(keys: readonly string[]): Result<string[], string> {
  const hooks = new Set(keys.flatMap((key) => HOOK_SETTING.exec(key)?.[1] ?? []));
  const unnameable = [...hooks].find((hook) => UNFIT_FOR_OPTION.test(hook));
  if (unnameable !== undefined) return err(`${escapeControls(unnameable)} can't be switched off`);
  return ok([...hooks].flatMap((hook) => ['-c', `${hook}.enabled=false`]));
}

/**
 * The work tree's owner, as whom root runs git. Null if this process is not root, or if root owns
 * the work tree.
 */
export function foreignOwner(workTree: string): { uid: number; gid: number; home: string } | null {
  const stats = statSync(workTree);
  if (process.getuid?.() !== 0 || stats.uid === 0) return null;

  // passwd(5): name:password:uid:gid:gecos:home:shell
  const account = readFileSync('/etc/passwd', 'utf8')
    .split('\n')
    .map((line) => line.split(':'))
    .find((fields) => fields[2] === String(stats.uid));
  return { uid: stats.uid, gid: stats.gid, home: account?.[5] ?? NO_HOME };
}

/**
 * Spawns git directly. `runProgram` closes the pipes soon after a program's exit, which could cut a
 * list of files short unnoticed, and has no input and no output to a file. Execa takes 2 ms more
 * for each git process of a sync, and 60 ms to load in each new thread.
 */
function runGit(
  args: readonly string[],
  options: SpawnOptions,
  { input, output, timeoutMs = GIT_TIMEOUT_MS }: GitStreams,
): Promise<GitResult> {
  return new Promise((resolve) => {
    const stdin = input instanceof Uint8Array ? 'pipe' : (input ?? 'ignore');
    const child = spawn('git', args, {
      ...options,
      detached: true,
      stdio: [stdin, output ?? 'pipe', 'pipe'],
    });

    const pieces: Buffer[] = [];
    let bytes = 0;
    let stderr = '';
    const settle = (result: GitResult): void => {
      clearTimeout(timeLimit);
      resolve(result);
    };
    const stop = (why: string): void => {
      signalGroup(child.pid, 'SIGKILL');
      settle(err(why));
    };
    const timeLimit = deadline(
      () => stop(`git did not end within ${timeoutMs / 1000} s`),
      timeoutMs,
    );

    // If git ends before it has read everything, its exit code and stderr say why.
    child.stdin?.on('error', (error) => {
      stderr += `\n${messageOf(error)}`;
    });
    if (input instanceof Uint8Array) child.stdin?.end(input);
    child.stdout?.on('data', (piece: Buffer) => {
      bytes += piece.length;
      if (bytes <= GIT_OUTPUT_BYTES_MAX) pieces.push(piece);
      else stop('git lists too many files');
    });
    child.stderr?.on('data', (piece: Buffer) => {
      if (stderr.length < STDERR_BYTES_MAX) stderr += piece.toString('utf8');
    });

    child.on('error', (error) => settle(startFailure(error)));
    child.on('close', (code, signal) => {
      if (code === 0) settle(ok({ stdout: Buffer.concat(pieces) }));
      else settle(err(whyFailed(signal, stderr)));
    });
  });
}

function startFailure(error: Error): GitResult {
  if (systemCodeOf(error) === 'ENOENT') return { ...err('git is not on PATH'), isGitMissing: true };
  return err(`git can't be started: ${messageOf(error)}`);
}

function whyFailed(signal: NodeJS.Signals | null, stderr: string): string {
  if (signal !== null) return `git was ended by ${signal}`;
  const firstLine = stderr.trim().split('\n')[0]?.slice(0, SHOWN_CHARS_MAX) ?? '';
  return `git failed: ${firstLine}`;
}
