// Declares the options of `run`, `map` and `explain`, checks them, and turns them into a job's
// specification.
import { isAbsolute, resolve } from 'node:path';
import { homedir } from 'node:os';
import { type Command as Program, Option } from 'commander';
import {
  type Result,
  ARCH_ALIASES,
  MeshError,
  MIB,
  OS_ALIASES,
  parseDuration,
  parseSize,
  splitAtEquals,
} from '../util/index.ts';
import { currentFolder, directoryAsShown } from '../platform/current-folder.ts';
import type { Command, JobSpec, Requirements, SyncSpec, Target } from '../client/types.ts';
import { exportedFunctions } from '../protocol/inherited-variables.ts';
import { environmentOf, jobTemplateOf, checkedLocks, sessionOf } from '../client/job-spec.ts';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX, PRIORITY_MAX, RETRIES_MAX } from '../protocol/limits.ts';
import { commandText, isUtf8, quote, wellFormed } from './argument-bytes.ts';
import { CAPABILITY } from './command-words.ts';
import { type CliContext, collect } from './command-context.ts';

export interface JobOptions extends SyncOptions {
  readonly on?: string;
  readonly os?: string;
  readonly arch?: string;
  readonly need?: readonly string[];
  readonly lock?: readonly string[];
  readonly cpus?: string;
  readonly mem?: string;
  readonly timeout?: string;
  readonly env?: readonly string[];
  readonly cwd?: string;
  readonly local?: boolean;
  readonly retry?: string;
  readonly idempotent?: boolean;
  readonly priority?: string;
  readonly ports?: boolean;
  /** If undefined, the settings decide. */
  readonly notify?: boolean;
  /** `map` has neither this option nor those below. */
  readonly background?: boolean;
  readonly merge?: boolean;
  readonly auto?: boolean;
  readonly shim?: boolean;
  readonly nohup?: boolean;
  readonly tty?: boolean;
  readonly n?: boolean;
  readonly trace?: boolean;
  readonly split?: boolean;
  readonly junit?: string;
  /**
   * Internal: the batch id for the parts of a split test suite, when the split run is itself a job.
   */
  readonly splitId?: string;
  /** Internal: the submitter of the split run prints its last lines. */
  readonly splitQuiet?: boolean;
  /** Set by `meshwork shell`. */
  readonly isShell?: boolean;
  readonly record?: boolean;
}

/** A call of `run` or `shell`, with its options. */
export interface JobCall extends CliContext {
  readonly options: JobOptions;
}

/** Adds the options that `run`, `map` and `explain` share, and for `run` those that `map` lacks. */
export function addJobOptions<P extends Program>(program: P, kind: 'run' | 'map'): P {
  program
    .option(
      '--on <node>',
      'run it on this node: its name, or the start of its id; for `run` also all',
    )
    .option('--os <os>', 'linux, darwin (macos) or any; default: like this machine')
    .option(
      '--arch <arch>',
      'x64 (x86_64, amd64), arm64 (aarch64) or any; default: like this machine',
    )
    .option(
      '--need <capability>',
      'require tool:NAME, gpu or label:KEY=VALUE; may be repeated',
      collect,
    )
    .option(
      '--lock <name>',
      'hold this name: on each node one job does at a time; may be repeated',
      collect,
    )
    .option('--cpus <n>', 'reserve this many cores on its node while it runs')
    .option(
      '--mem <size>',
      'reserve this much memory on its node while it runs, such as 512M or 2G',
    )
    .option(
      '--timeout <duration>',
      'end the command after it has run for this time, such as 90s or 1h30m',
    )
    .option(
      '--env <name[=value]>',
      'set a variable; without a value, to the one it has here; may be repeated',
      collect,
    )
    .option('--cwd <dir>', 'directory to run in; default: the current one')
    .option('--local', 'run on this machine')
    .option(
      '--retry <n>',
      `run it again elsewhere, up to n times (at most ${RETRIES_MAX}), if its node fails; it may then run twice, so it must be safe to repeat`,
    )
    .option(
      '--idempotent',
      'it may run twice at once: lets `map` start a second copy of a slow job',
    )
    .option(
      '--priority <n>',
      `-${PRIORITY_MAX} to ${PRIORITY_MAX}: jobs with a higher one start first; default: 0`,
    )
    .option('--no-ports', 'open none of its TCP ports here, and lead none of this machine to it')
    .option('--notify', 'ring the terminal at the end if the command took more than a minute')
    .option('--no-notify', 'do not ring, whatever the settings say');
  addSyncOptions(program);
  if (kind === 'map') return program;
  return program
    .option(
      '--background',
      'print the job id and return; the job goes on with an empty stdin (see `jobs`, `logs`, `wait`)',
    )
    .option(
      '--auto',
      'let heavy commands, such as builds, wait for a slot here or on the best node; others run here at once',
    )
    .addOption(new Option('--shim', 'internal: a shim stands for the command').hideHelp())
    .addOption(
      new Option('--nohup', 'internal: the shim was started to ignore a hangup').hideHelp(),
    )
    .option('--split', 'spread a test suite, or a build of C or C++, over all capable nodes')
    .option('--junit <file>', 'with --split: write one JUnit report of all parts')
    .addOption(new Option('--split-id <id>', 'internal: the split run is a job').hideHelp())
    .addOption(new Option('--split-quiet', 'internal: its submitter prints the summary').hideHelp())
    .option(
      '--live',
      'bring its changes back while it runs, as is done for shells, dev servers and watchers',
    )
    .option('--merge', 'write stdout and stderr to stdout, in the order written')
    .option(
      '--tty',
      'give it a terminal, or say why not; default: if you type the command at one. With --background it is kept for `attach`',
    )
    .option(
      '--no-tty',
      'give it pipes and an empty stdin, even if you type the command at a terminal',
    )
    .option('-n', 'give it an empty stdin, such as in a loop that reads its own lines from stdin')
    .option('--trace', 'say at the end, on stderr, where the time went');
}

export const badArgument = (message: string): MeshError =>
  new MeshError('bad_argument', `${message}; nothing was run`);
const badCommand = (message: string): MeshError =>
  new MeshError('bad_command', `${message}; nothing was run`);

export const clash = (one: string, other: string, why?: string): MeshError =>
  badArgument(`${one} and ${other} exclude each other${why === undefined ? '' : `: ${why}`}`);

/**
 * Makes a job of the options and the user's command. A `durable` job goes on without its client and
 * its origin.
 */
export function jobSpecOf(words: readonly string[], options: JobOptions, stdin: boolean): JobSpec {
  const env = options.env ?? [];
  const command = jobCommandOf(words, options);
  const cwd = directoryOf(options.cwd === undefined ? undefined : wellFormed(options.cwd));
  return {
    command,
    ...jobTemplateOf({
      cwd,
      ...environmentOf(env.map(wellFormed), process.env, '--env'),
      submitter: sessionOf(process.env, `cli:${process.ppid}`),
      requires: requirementsOf(options),
      target: targetOf(options),
      timeout_ms:
        options.timeout === undefined ? null : valueOf('--timeout', parseDuration(options.timeout)),
      stdin,
      merge: options.merge === true,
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

/**
 * Makes a job's command. If a word or variable is not UTF-8, the command is a shell line that
 * recreates the bytes.
 */
export function jobCommandOf(words: readonly string[], options: JobOptions): Command {
  // JSON can't carry bytes that are not UTF-8, so the shell line sets such variables.
  const exported = (options.env ?? []).filter((item) => !isUtf8(item));
  const command = commandOf(words, options);
  if (exported.length === 0 && words.every(isUtf8)) return command;
  const exports = exported
    .map(splitAtEquals)
    .map(([name, value = '']) => `export ${name}=${quote(value)}`);
  return { kind: 'line', line: [...exports, commandText(words)].join('; ') };
}

export function wholeNumber(
  flag: string,
  text: string | undefined,
  least: number,
  most: number,
): number {
  if (text === undefined) return 0;
  const number = Number(text);
  if (text.trim() !== '' && Number.isInteger(number) && number >= least && number <= most)
    return number;
  throw badArgument(`${flag} ${text}: give a whole number from ${least} to ${most}`);
}

/**
 * The absolute directory for `--cwd`. Symlinks are not resolved, so the path is as the user's shell
 * shows it.
 */
function directoryOf(given: string | undefined): string {
  if (given === '') throw badArgument('--cwd is empty: give a directory');
  if (given !== undefined && isAbsolute(given)) return resolve(given);
  return resolve(directoryAsShown(process.env['PWD'], currentFolder()), given ?? '');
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

/**
 * One word is a line for the shell. Several are a program, or an exported function, with its
 * arguments.
 */
function commandOf(words: readonly string[], { out, include, exclude, shim }: JobOptions): Command {
  const [first, ...rest] = words;
  if (first === undefined) {
    const takesAll = (out ?? include ?? exclude) !== undefined;
    const why = takesAll ? ' (--out, --include and --exclude take all words before it)' : '';
    throw badCommand(
      `no command was given: it stands behind \`--\`, as in \`meshwork run -- make\`${why}`,
    );
  }
  if (rest.length === 0 && first.trim() === '') throw badCommand('the command is empty');
  if (rest.length === 0) return { kind: 'line', line: first };
  const remedy = 'put the whole command in quotes';
  if (/^[A-Za-z_]\w*=/.test(first))
    throw badCommand(`${first} sets a variable only in a shell line: use --env, or ${remedy}`);
  if (shim !== true && Object.hasOwn(exportedFunctions(process.env), first))
    return { kind: 'line', line: words.map(quote).join(' ') };
  if (SHELL_BUILTINS.has(first))
    throw badCommand(
      `${first} works only in a shell line: ${remedy}, as in \`meshwork run -- 'cd src && make'\``,
    );
  return { kind: 'argv', argv: [first, ...rest] };
}

function targetOf(options: JobOptions): Target {
  if (options.local === true && options.on !== undefined) throw clash('--local', '--on');
  if (options.auto === true && options.local === true) throw clash('--auto', '--local');
  if (options.auto === true && options.on !== undefined) throw clash('--auto', '--on');
  // The kind `bash` chooses no shell. It lets the daemon choose the node, but keeps commands that
  // are not heavy here.
  if (options.auto === true) return { kind: 'bash' };
  if (options.local === true) return { kind: 'local' };
  if (options.on === '')
    throw badArgument('--on is empty: give the name of a node, or the start of its id');
  return options.on === undefined ? { kind: 'any' } : { kind: 'node', node: options.on };
}

function requirementsOf(options: JobOptions): Requirements {
  const os = lookUp(OS_ALIASES, options.os, '--os', 'linux, darwin or any');
  const arch = lookUp(ARCH_ALIASES, options.arch, '--arch', 'x64, arm64 or any');
  const cpus = options.cpus === undefined ? null : Number(options.cpus);
  if (cpus !== null && !(Number.isFinite(cpus) && cpus > 0))
    throw badArgument(`--cpus ${options.cpus} is not a number above 0`);
  const capabilities = options.need ?? [];
  if (capabilities.includes(''))
    throw badArgument('--need is empty: give tool:NAME, gpu or label:KEY=VALUE');
  const odd = capabilities.find((need) => /^tool:(?:$|.*[,:])/.test(capabilityOf(need)));
  if (odd !== undefined)
    throw badArgument(
      `--need ${odd}: give tool:NAME, gpu or label:KEY=VALUE, and one --need for each`,
    );
  const memoryBytes = options.mem === undefined ? null : valueOf('--mem', parseSize(options.mem));
  if (memoryBytes !== null && memoryBytes < MIB)
    throw badArgument(`--mem ${options.mem} has no unit: give one, such as 512M or 2G`);
  return {
    os,
    arch,
    capabilities: capabilities.map(capabilityOf),
    cpus,
    memory_bytes: memoryBytes,
  };
}

const capabilityOf = (need: string): string => (CAPABILITY.test(need) ? need : `tool:${need}`);

/**
 * Reads an option whose values have aliases, such as `macos`.
 * @returns null if the option is missing
 */
function lookUp<T>(
  aliases: Record<string, T>,
  text: string | undefined,
  flag: string,
  accepted: string,
): T | null {
  if (text === undefined) return null;
  const value = Object.hasOwn(aliases, text.toLowerCase())
    ? aliases[text.toLowerCase()]
    : undefined;
  if (value === undefined) throw badArgument(`${flag} ${text}: give ${accepted}`);
  return value;
}

function valueOf<T>(flag: string, parsed: Result<T, string>): T {
  if (!parsed.ok) throw badArgument(`${flag}: ${parsed.error}`);
  return parsed.value;
}

interface SyncOptions {
  /** `--sync DIR`; false: `--no-sync`. */
  readonly sync?: string | boolean;
  readonly out?: readonly string[];
  readonly include?: readonly string[];
  readonly exclude?: readonly string[];
  readonly return?: boolean;
  readonly clean?: boolean;
  /** `--live`, which `map` does not have. */
  readonly live?: boolean;
}

function addSyncOptions(program: Program): void {
  program
    .option(
      '--sync <dir>',
      'use this folder as the project, or send it as well if it is elsewhere (../dep)',
    )
    .option('--no-sync', 'send no files: run only on nodes that have the same files already')
    // These take several values, because a shell may replace a pattern by the names of all files
    // that fit.
    .option(
      '--out <glob...>',
      'bring these git-ignored files back whatever their size or platform, such as "build/**"; may be repeated',
    )
    .option(
      '--include <glob...>',
      'send these files even if a rule leaves them out; may be repeated',
    )
    .option('--exclude <glob...>', 'do not send these files; may be repeated')
    .option('--no-return', 'do not bring back files that the command changes')
    .option('--clean', 'run without git-ignored files');
  // `--sync` and `--no-sync` set the same value, so without this check the last one would silently
  // win.
  const given = new Set<string>();
  for (const name of ['sync', 'no-sync']) {
    program.on(`option:${name}`, () => {
      given.add(name);
      if (given.size > 1) throw clash('--sync', '--no-sync');
    });
  }
}

/**
 * How a project's files are synced for a job, or null with `--no-sync`. `--sync` is relative to
 * `cwd`.
 */
function syncSpecOf(options: JobOptions, cwd: string): SyncSpec | null {
  const given = givenOptions(options);
  if (options.live === true && options.sync === false)
    throw clash('--live', '--no-sync', '--live moves files both ways, and --no-sync sends none');
  if (options.live === true && options.return === false)
    throw clash('--live', '--no-return', '--live brings changes back, and --no-return brings none');
  if (options.sync === false && given[0] !== undefined) throw clash('--no-sync', given[0]);
  if (options.sync === false) return null;
  const inVain = given.find((flag) => flag === '--no-return' || flag === '--clean');
  if (options.local === true && inVain !== undefined)
    throw clash('--local', inVain, 'here the command works on your files themselves');
  if (options.return === false && options.out !== undefined) throw clash('--no-return', '--out');
  if (options.sync === '') throw badArgument('--sync is empty: give a folder');
  return {
    root: typeof options.sync === 'string' ? resolve(cwd, options.sync) : null,
    include: checkedRootGlobs('--include', options.include),
    exclude: checkedRootGlobs('--exclude', options.exclude),
    outputs: checkedGlobs('--out', options.out),
    returns: options.return !== false,
    clean: options.clean === true,
    ...(options.live === true ? { live: true } : {}),
  };
}

/** Names those of the given options that work only if files are synced. */
function givenOptions(options: SyncOptions): string[] {
  return [
    ...(typeof options.sync === 'string' ? ['--sync'] : []),
    ...(options.out === undefined ? [] : ['--out']),
    ...(options.include === undefined ? [] : ['--include']),
    ...(options.exclude === undefined ? [] : ['--exclude']),
    ...(options.return === false ? ['--no-return'] : []),
    ...(options.clean === true ? ['--clean'] : []),
  ];
}

function checkedGlobs(flag: string, globs: readonly string[] = []): string[] {
  if (globs.length > OUTPUT_GLOBS_MAX)
    throw badArgument(`${flag} is given ${globs.length} times: at most ${OUTPUT_GLOBS_MAX}`);
  for (const glob of globs) {
    if (glob === '') throw badArgument(`${flag} is empty: give a pattern, such as 'build/**'`);
    if (glob.length > GLOB_CHARS_MAX)
      throw badArgument(
        `${flag}: a pattern has at most ${GLOB_CHARS_MAX} characters, this one ${glob.length}`,
      );
  }
  return [...globs];
}

/**
 * Like `checkedGlobs`, but also refuses `..`, because these patterns are relative to the project's
 * root.
 */
function checkedRootGlobs(flag: string, globs: readonly string[] | undefined): string[] {
  const checked = checkedGlobs(flag, globs);
  const outside = checked.find((glob) => glob.split('/').includes('..'));
  if (outside === undefined) return checked;
  throw badArgument(
    `${flag} ${outside}: a pattern is relative to the project's root and leads nowhere above it`,
  );
}
