import { type Command as Program, Option } from 'commander';
import { PRIORITY_MAX, RETRIES_MAX } from '../protocol/limits.ts';
import { type CliContext, collect } from './command-context.ts';
import { addSyncOptions, type SyncOptions } from './sync-options.ts';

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
  /** `-n`: the command gets an empty stdin. */
  readonly n?: boolean;
  /** The jobs of `--on all` get stdin, as a single job does anyway. */
  readonly stdin?: boolean;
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

export interface JobCall extends CliContext {
  readonly options: JobOptions;
}

export function addJobOptions<P extends Program>(program: P, kind: 'run' | 'map'): P {
  addSharedOptions(program);
  addSyncOptions(program);
  if (kind === 'run') addOptionsOfRun(program);
  return program;
}

function addSharedOptions(program: Program): void {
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
      'take this lock, which one job per node holds at a time; may be repeated',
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
    .option('--no-ports', 'forward no TCP ports between it and this machine')
    .option('--notify', 'ring the terminal at the end if the command took more than a minute')
    .option('--no-notify', 'do not ring, whatever the settings say');
}

function addOptionsOfRun(program: Program): void {
  program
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
      'copy its changes back while it runs, as is done for shells, dev servers and watchers',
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
    .option(
      '--stdin',
      'with --on all: read stdin to its end, and give it to each node; without it they get none, and piping into cat, a shell or a line that writes a file is refused',
    )
    .option('--trace', 'say at the end, on stderr, where the time went');
}
