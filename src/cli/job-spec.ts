import { isAbsolute, resolve } from 'node:path';
import { homedir } from 'node:os';
import {
  type Result,
  ARCH_ALIASES,
  MIB,
  OS_ALIASES,
  parseDuration,
  parseSize,
  splitAtEquals,
  type MeshError,
} from '../util/index.ts';
import { currentFolder, directoryAsShown } from '../platform/files/current-folder.ts';
import type { Command, JobSpec, Requirements, Target } from '../client/types.ts';
import { exportedFunctions } from '../protocol/jobs/inherited-variables.ts';
import { environmentOf, jobTemplateOf, checkedLocks, sessionOf } from '../client/job-spec.ts';
import { PRIORITY_MAX, RETRIES_MAX } from '../protocol/limits.ts';
import { commandText, quote } from './argument-bytes.ts';
import { CAPABILITY } from './command-words.ts';
import { badArgument, badCommand, clash, wholeNumber } from './bad-arguments.ts';
import { syncSpecOf } from './sync-options.ts';
import type { JobOptions } from './job-options.ts';

/** @param stdin whether the client will send stdin; otherwise the command reads an empty one */
export function jobSpecOf(words: readonly string[], options: JobOptions, stdin = false): JobSpec {
  const variables = (options.env ?? []).map((item) => item.toWellFormed());
  const command = jobCommandOf(words, options);
  const cwd = directoryOf(options.cwd === undefined ? undefined : options.cwd.toWellFormed());

  return {
    command,
    ...jobTemplateOf({
      cwd,
      ...environmentOf(variables, process.env, '--env'),
      submitter: sessionOf(process.env, `cli:${process.ppid}`),
      requires: requirementsOf(options),
      target: targetOf(options),
      timeout_ms: timeoutMsOf(options.timeout),
      stdin,
      merge: options.merge === true,
      // Such a job goes on without its client and its origin.
      durable: options.background === true,
      retries: wholeNumber('--retry', options.retry, 0, RETRIES_MAX),
      idempotent: options.idempotent === true,
      priority: wholeNumber('--priority', options.priority, -PRIORITY_MAX, PRIORITY_MAX),
      sync: syncSpecOf(options, cwd),
      ...checkedLocks(options.lock, '--lock'),
      ...(options.ports === false ? { ports: 'none' } : {}),
      ...(options.isShell === true ? { shell: true } : {}),
      ...(options.record === false ? { unrecorded: true } : {}),
    }),
  };
}

/**
 * Makes a helper job for a meshwork command such as `cp`. It runs in the node's home folder,
 * without a slot, file sync or ports. Being a job, it needs the same rights as any other command,
 * and appears in the audit log.
 * @param serves the meshwork command that the job works for; lists of jobs show this as its command
 */
export const helperJobSpec = (
  serves: string,
  node: string,
  words: readonly string[],
  stdin: boolean,
): JobSpec => ({
  ...jobSpecOf(words, { on: node, cwd: homedir(), sync: false, ports: false }, stdin),
  in_home: true,
  serves,
});

/** If a word or variable is not UTF-8, the command is a shell line that recreates the bytes. */
export function jobCommandOf(words: readonly string[], options: JobOptions): Command {
  // JSON can't carry bytes that are not UTF-8, so the shell line sets such variables.
  const nonUtf8Variables = (options.env ?? []).filter((item) => !item.isWellFormed());
  const command = commandOf(words, options);
  if (nonUtf8Variables.length === 0 && words.every((word) => word.isWellFormed())) return command;

  const exports = nonUtf8Variables
    .map(splitAtEquals)
    .map(([name, value = '']) => `export ${name}=${quote(value)}`);
  return { kind: 'line', line: [...exports, commandText(words)].join('; ') };
}

/**
 * The absolute directory for `--cwd`. Symlinks are not resolved, so the path is as the user's shell
 * shows it.
 */
function directoryOf(typed: string | undefined): string {
  if (typed === '') throw badArgument('--cwd is empty: give a directory');
  if (typed !== undefined && isAbsolute(typed)) return resolve(typed);
  return resolve(directoryAsShown(process.env['PWD'], currentFolder()), typed ?? '');
}

/** These builtins change the shell that runs them, so they can't be run as programs. */
const SHELL_BUILTINS: ReadonlySet<string> = new Set([
  '.',
  'alias',
  'cd',
  'eval',
  'exec',
  'export',
  'set',
  'source',
  'unset',
]);

const ASSIGNMENT = /^[A-Za-z_]\w*=/;

/**
 * One word is a line for the shell. Several are a program, or an exported function, with its
 * arguments.
 */
function commandOf(words: readonly string[], options: JobOptions): Command {
  const [first, ...rest] = words;
  if (first === undefined) throw missingCommand(options);

  if (rest.length === 0) {
    if (first.trim() === '') throw badCommand('the command is empty');
    return { kind: 'line', line: first };
  }

  const remedy = 'put the whole command in quotes';
  if (ASSIGNMENT.test(first))
    throw badCommand(`${first} sets a variable only in a shell line: use --env, or ${remedy}`);

  // A shim stands for a program, even if an exported function has the same name.
  const isFunction = options.shim !== true && Object.hasOwn(exportedFunctions(process.env), first);
  if (isFunction) return { kind: 'line', line: words.map(quote).join(' ') };

  if (SHELL_BUILTINS.has(first))
    throw badCommand(
      `${first} works only in a shell line: ${remedy}, as in \`meshwork run -- 'cd src && make'\``,
    );
  return { kind: 'argv', argv: [first, ...rest] };
}

function missingCommand({ out, include, exclude }: JobOptions): MeshError {
  const optionMayHaveTakenCommand = (out ?? include ?? exclude) !== undefined;
  const why = optionMayHaveTakenCommand
    ? ' (--out, --include and --exclude take all words before it)'
    : '';
  return badCommand(
    `no command was given: put it after \`--\`, as in \`meshwork run -- make\`${why}`,
  );
}

function targetOf(options: JobOptions): Target {
  if (options.local === true && options.on !== undefined) throw clash('--local', '--on');
  if (options.auto === true && options.local === true) throw clash('--auto', '--local');
  if (options.auto === true && options.on !== undefined) throw clash('--auto', '--on');

  // The kind `bash` chooses no shell. It lets the daemon choose the node, but keeps commands that
  // are not heavy here. With `--no-return`, none may stay.
  if (options.auto === true && options.return !== false) return { kind: 'bash' };
  if (options.local === true) return { kind: 'local' };
  if (options.on === '')
    throw badArgument('--on is empty: give the name of a node, or the start of its id');
  return options.on === undefined ? { kind: 'any' } : { kind: 'node', node: options.on };
}

function requirementsOf(options: JobOptions): Requirements {
  const os = meaningOf(OS_ALIASES, options.os, '--os', 'linux, darwin or any');
  const arch = meaningOf(ARCH_ALIASES, options.arch, '--arch', 'x64, arm64 or any');
  const cpus = cpusOf(options.cpus);
  const capabilities = capabilitiesOf(options.need);
  return { os, arch, capabilities, cpus, memory_bytes: memoryBytesOf(options.mem) };
}

function cpusOf(text: string | undefined): number | null {
  if (text === undefined) return null;
  const cpus = Number(text);
  if (Number.isFinite(cpus) && cpus > 0) return cpus;
  throw badArgument(`--cpus ${text} is not a number above 0`);
}

/** A tool without a name, or several needs in one word. */
const MALFORMED_TOOL = /^tool:(?:$|.*[,:])/;

function capabilitiesOf(needs: readonly string[] = []): string[] {
  const remedy = 'give tool:NAME, gpu or label:KEY=VALUE';
  if (needs.includes('')) throw badArgument(`--need is empty: ${remedy}`);

  const malformed = needs.find((need) => MALFORMED_TOOL.test(capabilityOf(need)));
  if (malformed !== undefined)
    throw badArgument(`--need ${malformed}: ${remedy}, and one --need for each`);
  return needs.map(capabilityOf);
}

const capabilityOf = (need: string): string => (CAPABILITY.test(need) ? need : `tool:${need}`);

function memoryBytesOf(text: string | undefined): number | null {
  if (text === undefined) return null;
  const bytes = valueOf('--mem', parseSize(text));
  if (bytes >= MIB) return bytes;
  const fault = /\d$/.test(text) ? 'has no unit: give one' : 'is less than 1M: give more';
  throw badArgument(`--mem ${text} ${fault}, such as 512M or 2G`);
}

const timeoutMsOf = (text: string | undefined): number | null =>
  text === undefined ? null : valueOf('--timeout', parseDuration(text));

/**
 * Reads an option whose values have aliases, such as `macos`.
 * @returns null if the option is missing
 */
function meaningOf<T>(
  aliases: Record<string, T>,
  text: string | undefined,
  flag: string,
  accepted: string,
): T | null {
  if (text === undefined) return null;
  const alias = text.toLowerCase();
  const value = Object.hasOwn(aliases, alias) ? aliases[alias] : undefined;
  if (value === undefined) throw badArgument(`${flag} ${text}: give ${accepted}`);
  return value;
}

function valueOf<T>(flag: string, parsed: Result<T, string>): T {
  if (!parsed.ok) throw badArgument(`${flag}: ${parsed.error}`);
  return parsed.value;
}
