import { constants } from 'node:fs';
import path from 'node:path';
import { messageOf, systemCodeOf } from '../util/index.ts';
import { userFiles } from '../platform/user-files.ts';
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

/**
 * Finds the program that a run request names, and checks its links and that its directory can be
 * entered.
 * @param known the files that were found for earlier items of a group, by name. They are not
 *   searched for again
 */
export async function findProgram(
  order: RunnerRun,
  known: Map<string, Lookup>,
): Promise<Program | NotStarted> {
  const { command, cwd } = order;
  const problem =
    (await whyNotLinked(order.links ?? [])) ?? (known.size > 0 ? null : await cwdProblem(cwd));
  if (problem !== null) return failed(problem);
  const find = async (name: string): Promise<Lookup> => {
    const lookup = known.get(name) ?? (await lookUpCommand(name, order.env['PATH'], cwd));
    if (lookup.kind === 'found') known.set(name, lookup);
    return lookup;
  };
  if (command.kind === 'argv') {
    const [name = '', ...args] = command.argv;
    const lookup = await find(name);
    if (lookup.kind === 'found') return { file: lookup.file, argv0: name, args, cwd };
    return { kind: 'not_executable', code: lookup.code, message: lookup.message };
  }
  for (const shell of ['bash', '/bin/bash', 'sh', '/bin/sh']) {
    const lookup = await find(shell);
    // `--` is only added if the line looks like an option, so that process lists show the usual
    // `bash -c LINE`.
    const guard = /^[-+]/.test(command.line) ? ['--'] : [];
    if (lookup.kind === 'found')
      return { file: lookup.file, argv0: shell, args: ['-c', ...guard, command.line], cwd };
  }
  return failed('there is no bash and no sh on that node. Nothing was run.');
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

export type Lookup =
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
  const missing = (code: 126 | 127, why: string): Lookup => ({
    kind: 'missing',
    code,
    message: `${name}: ${why}`,
  });
  if (name.includes('/')) {
    const file = path.resolve(cwd, name);
    const state = await inspect(file);
    if (state === 'executable') return { kind: 'found', file };
    return missing(state === SHELL_ERRORS['ENOENT'] ? 127 : 126, state);
  }
  let isDenied = false;
  for (const folder of name === '' ? [] : (searchPath ?? DEFAULT_PATH).split(':')) {
    const file = path.resolve(cwd, folder, name);
    const state = await inspect(file);
    if (state === 'executable') return { kind: 'found', file };
    isDenied ||= state === DENIED;
  }
  return isDenied ? missing(126, DENIED) : missing(127, 'command not found');
}

const DENIED = 'Permission denied';
const SHELL_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: 'No such file or directory',
  ENOTDIR: 'Not a directory',
  EACCES: DENIED,
  ENAMETOOLONG: 'File name too long',
};

/** `executable`, or why the file can't be executed, in a shell's words. */
async function inspect(file: string): Promise<string> {
  try {
    const stat = await userFiles.stat(file);
    if (stat.isDirectory()) return 'Is a directory';
    return (stat.mode & ANY_EXECUTE_BIT) === 0 ? DENIED : 'executable';
  } catch (error) {
    return SHELL_ERRORS[systemCodeOf(error)] ?? messageOf(error);
  }
}
