import { constants } from 'node:fs';
import path from 'node:path';
import { messageOf, systemCodeOf } from '../util/index.ts';
import { userFiles } from '../platform/files/user-files.ts';
import { whyNotLinked } from './views/shown-places.ts';
import type { RunnerRun } from '../protocol/runner.ts';

/**
 * Why a command did not start. `not_executable` has the exit code that a shell would give; `failed`
 * is the rest.
 */
export type NotStarted =
  | { readonly kind: 'not_executable'; readonly code: 126 | 127; readonly message: string }
  | { readonly kind: 'failed'; readonly message: string };

export interface Program {
  readonly file: string;
  readonly argv0: string;
  readonly args: readonly string[];
  readonly cwd: string;
}

export const failed = (message: string): NotStarted => ({ kind: 'failed', message });

export const isNotStarted = (result: Program | NotStarted): result is NotStarted =>
  'kind' in result;

/** The shells for a command that is a line, the best first. */
const SHELLS = ['bash', '/bin/bash', 'sh', '/bin/sh'];

/** Finds the programs of one attempt. What it has found for an item of a group serves later ones. */
export class ProgramFinder {
  readonly #found = new Map<string, Lookup>();

  get remembersPrograms(): boolean {
    return this.#found.size > 0;
  }

  forget(): void {
    this.#found.clear();
  }

  /** Finds the program that a request names, once its links and its directory have been checked. */
  async find(order: RunnerRun): Promise<Program | NotStarted> {
    const lostLink = await whyNotLinked(order.links ?? []);
    if (lostLink !== null) return failed(lostLink);

    // If a program is remembered, an earlier item has checked the directory.
    const badDirectory = this.remembersPrograms ? null : await cwdProblem(order.cwd);
    if (badDirectory !== null) return failed(badDirectory);

    const { command } = order;
    return command.kind === 'argv'
      ? this.#findNamed(command.argv, order)
      : this.#findShell(command.line, order);
  }

  async #findNamed(argv: readonly string[], order: RunnerRun): Promise<Program | NotStarted> {
    const [name = '', ...args] = argv;
    const lookup = await this.#lookUp(name, order);
    if (lookup.kind === 'found') return { file: lookup.file, argv0: name, args, cwd: order.cwd };
    return { kind: 'not_executable', code: lookup.code, message: lookup.message };
  }

  async #findShell(line: string, order: RunnerRun): Promise<Program | NotStarted> {
    // `--` is only added if the line looks like an option, so that process lists show the usual
    // `bash -c LINE`.
    const args = /^[-+]/.test(line) ? ['-c', '--', line] : ['-c', line];
    for (const shell of SHELLS) {
      const lookup = await this.#lookUp(shell, order);
      if (lookup.kind === 'found') return { file: lookup.file, argv0: shell, args, cwd: order.cwd };
    }
    return failed('there is no bash and no sh on that node. Nothing was run.');
  }

  async #lookUp(name: string, { env, cwd }: RunnerRun): Promise<Lookup> {
    const lookup = this.#found.get(name) ?? (await lookUpCommand(name, env['PATH'], cwd));
    if (lookup.kind === 'found') this.#found.set(name, lookup);
    return lookup;
  }
}

async function cwdProblem(cwd: string): Promise<string | null> {
  try {
    if (!(await userFiles.stat(cwd)).isDirectory())
      return `${cwd} is not a directory on that node. Nothing was run.`;
    await userFiles.access(cwd, constants.X_OK);
    return null;
  } catch (error) {
    const code = systemCodeOf(error);
    if (code === 'ENOENT')
      return `the directory ${cwd} does not exist on that node. Nothing was run.`;
    if (code === 'EACCES')
      return `the directory ${cwd} may not be entered by this user. Nothing was run.`;
    return `the directory ${cwd} cannot be used: ${messageOf(error)}. Nothing was run.`;
  }
}

/** Where execvp(3) searches if PATH is not set. */
const DEFAULT_PATH = '/usr/local/bin:/usr/bin:/bin';
const ANY_EXECUTE_BIT = 0o111;

type Lookup =
  | { readonly kind: 'found'; readonly file: string }
  /** 127: the command does not exist; 126: it can't be executed. As in a shell. */
  | { readonly kind: 'missing'; readonly code: 126 | 127; readonly message: string };

/**
 * Finds a command as a shell does, by the job's PATH. Names with a slash and empty entries of PATH
 * refer to `cwd`.
 */
export async function lookUpCommand(
  name: string,
  searchPath: string | undefined,
  cwd: string,
): Promise<Lookup> {
  if (!name.includes('/')) return searchInPath(name, searchPath ?? DEFAULT_PATH, cwd);

  const file = path.resolve(cwd, name);
  const obstacle = await whyNotExecutable(file);
  if (obstacle === null) return { kind: 'found', file };
  return missing(name, obstacle.code === 'ENOENT' ? 127 : 126, obstacle.text);
}

async function searchInPath(name: string, searchPath: string, cwd: string): Promise<Lookup> {
  const folders = name === '' ? [] : searchPath.split(':');
  let isDenied = false;
  for (const folder of folders) {
    const file = path.resolve(cwd, folder, name);
    const obstacle = await whyNotExecutable(file);
    if (obstacle === null) return { kind: 'found', file };
    isDenied ||= obstacle.code === 'EACCES';
  }
  return isDenied ? missing(name, 126, DENIED) : missing(name, 127, 'command not found');
}

const missing = (name: string, code: 126 | 127, why: string): Lookup => ({
  kind: 'missing',
  code,
  message: `${name}: ${why}`,
});

const DENIED = 'Permission denied';
const SHELL_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: 'No such file or directory',
  ENOTDIR: 'Not a directory',
  EACCES: DENIED,
  ENAMETOOLONG: 'File name too long',
};

/** The system's code for what keeps a file from being executed, and a shell's words for it. */
async function whyNotExecutable(
  file: string,
): Promise<{ readonly code: string; readonly text: string } | null> {
  try {
    const stat = await userFiles.stat(file);
    if (stat.isDirectory()) return { code: 'EISDIR', text: 'Is a directory' };
    return (stat.mode & ANY_EXECUTE_BIT) === 0 ? { code: 'EACCES', text: DENIED } : null;
  } catch (error) {
    const code = systemCodeOf(error);
    return { code, text: SHELL_ERRORS[code] ?? messageOf(error) };
  }
}
