// The command line.
//
// This file defines the commands that people type most, and `other-commands.ts` the rest, which is
// loaded only when it is needed. Commands lie in files named `…-command(s).ts`, and larger ones in
// a folder: `run/`, `map/`, `attach/` for `shell` and `attach`, `add/` for installing meshwork
// through ssh, and `mesh/` for the daemon and its mesh. `help/` makes the help, the manual page and
// the completions from the same definitions.
// A command parses its words, asks the daemon through `src/client`, and prints the answer as text
// or as JSON. The options that describe a job are in `job-options.ts`. docs/reference/commands.md
// is the contract.

import { Argument, type Command, CommanderError } from 'commander';
import {
  COMMIT,
  errorCodeOf,
  MeshError,
  messageOf,
  setCommandHome,
  VERSION,
} from '../util/index.ts';
import { PROTOCOLS } from '../protocol/version.ts';
import { NO_HOME } from '../protocol/launch-files.ts';
import { connectNextDaemon, type ApiClient } from '../client/api-client.ts';
import { isDefaultHome, resolveHome } from '../client/daemon-control.ts';
import { quote, wordsAsTyped } from './argument-bytes.ts';
import { misplacedOption, separateWords, type SeparatedWords } from './command-words.ts';
import { shownFolder } from '../platform/current-folder.ts';
import { fileFault } from '../platform/file-fault.ts';
import { CliCommand, type CliContext, type EntryPoints, givenJobId } from './command-context.ts';
import { EXIT_MESHWORK } from './run/exit-code.ts';
import { explainCommand } from './explain-command.ts';
import { firstWord, QUICK } from './first-word.ts';
import { DAILY_HELP, HELP, usageErrorText } from './help/help-texts.ts';
import { addJobOptions, type JobOptions } from './job-options.ts';
import { cancelCommand, jobsCommand, waitCommand } from './jobs/job-commands.ts';
import { logsCommand } from './jobs/logs-command.ts';
import type { MapOptions } from './map/map-command.ts';
import { misplacedNode } from './misplaced-node.ts';
import { printError, printJson, printText } from './output/print.ts';
import { notifyAfter } from './run/notify.ts';
import { runCommand } from './run/run-command.ts';
import { reportFailure, reportOutputError, reportRefusal } from './run/own-failures.ts';
import { statusCommand } from './status/status-command.ts';
import { makeShims, SHELL_CODE } from '../agents/shims/folder.ts';

const INSIDE_CLUSTER_JOB =
  'a command on a cluster cannot call meshwork, since the daemon is on the login machine; nothing was done. Run the program directly, or call meshwork on your own machine';

/**
 * Parses the command line, runs the subcommand and prints the result.
 * @param argv without node and the script
 */
export async function runCli(argv: readonly string[], entryPoints: EntryPoints): Promise<number> {
  let split: SeparatedWords = { command: undefined, own: argv, words: [] };
  // A `--json` after `--` is not an option of meshwork.
  const isJson = (): boolean =>
    split.own.find((word) => word === '--json' || word === '--') === '--json';
  const context = (): CliContext => {
    const { home } = program.opts<{ home?: string }>();
    const ours = resolveHome(home, process.env);
    if (ours.path === NO_HOME) throw new MeshError('refused', INSIDE_CLUSTER_JOB);
    setCommandHome(isDefaultHome(ours) ? null : quote(ours.path));
    const connect = (): Promise<ApiClient> => connectNextDaemon(ours);
    return {
      home: ours,
      cliPath: entryPoints.cliPath,
      json: isJson(),
      connect,
      words: split.words,
    };
  };
  const invocation = { context, exitCode: 0 };
  const program: CliCommand = new CliCommand('meshwork', invocation)
    .example('meshwork up && meshwork run -- make -j8')
    .description(
      'Run a command on whichever of your machines should finish it first, with no server in the middle.',
    )
    .option('--home <dir>', 'folder with all files of this node, instead of MESHWORK_HOME')
    .option('--json', 'print one JSON document on stdout and nothing else there')
    // The first line is the version alone, as scripts expect it.
    .version(`${VERSION}\ncommit ${COMMIT}, protocol ${PROTOCOLS.newest}`, '-v, --version')
    .exitOverride()
    .configureOutput({ writeOut: printText, writeErr: () => undefined })
    .configureHelp(HELP)
    .showSuggestionAfterError(true);
  for (const add of [addStatusCommand, addShimsCommand, addJobCommands, addJobRecordCommands])
    add(program);
  if (!QUICK.includes(firstWord(argv)))
    (await import('./other-commands.ts')).addOtherCommands(program, entryPoints);
  try {
    split = separateWords(program, wordsAsTyped(argv));
    const version =
      split.words.length === 0
        ? undefined
        : split.own.find((word) => /^(?:-v|--version)$/.test(word));
    if (version !== undefined)
      throw new MeshError(
        'bad_argument',
        `${version} prints meshwork's version, so nothing ran: leave it out`,
      );
    await program.parseAsync([...split.own], { from: 'user' });
  } catch (thrown) {
    const error = fileFault(thrown, "MESHWORK_HOME's disk") ?? thrown;
    const sequel = await afterFailure(error, split, context);
    invocation.exitCode = reportThrown(error, isJson(), program, split.command, sequel);
  }
  const misplaced = await misplacedWord(split, invocation.exitCode !== 0, context);
  if (misplaced !== null) printError(misplaced);
  return reportOutputError() ?? invocation.exitCode;
}

/**
 * A hint for a command with a word which was probably meant for meshwork; null if there is none.
 */
async function misplacedWord(
  split: SeparatedWords,
  hasFailed: boolean,
  context: () => CliContext,
): Promise<string | null> {
  if (split.words.length === 0 || split.isMarked === true) return null;
  const connect = async (): Promise<ApiClient> => context().connect();
  if (hasFailed) return misplacedOption(split) ?? misplacedNode(split, connect);
  // These end well although the program is missing.
  const isEndUnseen = split.command?.name() === 'explain' || split.own.includes('--background');
  return isEndUnseen ? misplacedNode(split, connect) : null;
}

/** Lets a command note what must outlast its failure. Returns what it has to say, or null. */
async function afterFailure(
  error: unknown,
  { command, own }: SeparatedWords,
  context: () => CliContext,
): Promise<string | null> {
  const wasHelpAsked = error instanceof CommanderError && error.exitCode === 0;
  if (wasHelpAsked || !(command instanceof CliCommand)) return null;
  try {
    return (await command.afterFailure?.(context().home, own)) ?? null;
  } catch (second) {
    // A MESHWORK_HOME that can't be used is mostly the reason of the first error, too.
    return messageOf(second) === messageOf(error) ? null : messageOf(second);
  }
}

const withSequel = (error: unknown, sequel: string): MeshError =>
  new MeshError(errorCodeOf(error), `${messageOf(error).replace(/\.$/, '')}. ${sequel}`, error);

/**
 * Reports why a command has failed.
 * @param sequel a sentence to add to the error
 * @returns the exit code
 */
function reportThrown(
  error: unknown,
  json: boolean,
  program: Command,
  command: Command | undefined,
  sequel: string | null,
): number {
  if (error instanceof CommanderError) return reportUsage(error, json, program, command, sequel);
  if (sequel !== null) return reportFailure(withSequel(error, sequel), json);
  return command?.name() === 'run'
    ? reportRefusal(error, json, shownFolder())
    : reportFailure(error, json);
}

/**
 * Reports a wrong command line, or shows the help if no command was given.
 * @returns the exit code
 */
function reportUsage(
  error: CommanderError,
  json: boolean,
  program: Command,
  command: Command | undefined,
  sequel: string | null,
): number {
  const [first, topic] = program.args;
  // After `help`, commander ends with whatever process.exitCode was before.
  const wasHelpAsked =
    first === 'help' &&
    (topic === undefined || program.commands.some((one) => one.name() === topic));
  if (error.exitCode === 0 || (wasHelpAsked && error.code === 'commander.help')) return 0;
  if (error.code === 'commander.help') {
    if (json)
      return reportFailure(
        new MeshError('bad_argument', 'no command was given; see `meshwork --help`'),
        true,
      );
    process.stderr.write(
      program.args.length === 0 ? DAILY_HELP : (command ?? program).helpInformation(),
    );
    return EXIT_MESHWORK;
  }
  const where = ['meshwork', ...(command === undefined ? [] : [command.name()]), '--help'].join(
    ' ',
  );
  // `ls` and `ps` are aliases of meshwork commands, but the user may have meant the programs of
  // these names.
  const mayBeProgram =
    error.code === 'commander.unknownCommand' || ['ls', 'ps'].includes(program.args[0] ?? '');
  const run = mayBeProgram ? '. To run a program: `meshwork run -- COMMAND`' : '';
  const refusal = new MeshError(
    'bad_argument',
    `${usageErrorText(error, command)}; see \`${where}\`${run}`,
  );
  return reportThrown(refusal, json, program, command, sequel);
}

function addStatusCommand(program: CliCommand): void {
  program
    .subcommand(
      'status',
      'show every node with its load, and machines nearby that have not joined; also `ls`',
    )
    .alias('ls')
    .argument('[node]', 'show only this node and its jobs')
    .option('--watch', 'show it again every second until you press q')
    .option(
      '--short',
      'print only the slots in use, in one line, such as for the status line of an editor',
    )
    .example('meshwork status --watch')
    .runs(statusCommand);
}

function addJobRecordCommands(program: CliCommand): void {
  const jobId = 'its id, or the beginning of it';
  program
    .subcommand(
      'jobs',
      'list jobs of the whole mesh: those that have not ended, and the last few that have; also `ps`',
    )
    .alias('ps')
    .option('-a, --all', 'list all jobs that are kept')
    .option('--on <node>', 'list only jobs that run or ran on this node, or wait for it')
    .example('meshwork jobs --all')
    .runs(jobsCommand);
  program
    .subcommand('logs', 'print the output of a job; Ctrl-C does not end the job')
    .argument(
      '[job]',
      `${jobId}; default: the last job that was submitted on this node`,
      givenJobId,
    )
    .option('-f, --follow', 'go on printing until the job has ended')
    .option('-n, --tail <n>', 'begin with the last n lines')
    .option(
      '--grep <pattern>',
      'print only lines that match this regular expression, each behind its offset; exit 1 if none does',
    )
    .option('-C, --context <n>', 'with --grep: also print n lines around each; default: 2')
    .option(
      '--since-offset <n>',
      'begin at this byte of the stream, or without --stream of both together',
    )
    .option(
      '--stream <name>',
      'print only stdout or only stderr; default: both, in the order written',
    )
    .example(
      'meshwork logs -f 01JD8Z3K',
      'meshwork logs --tail 20',
      "meshwork logs --grep 'error|FAIL'",
    )
    .runs(logsCommand);
  program
    .subcommand(
      'wait',
      'wait until a job has ended, and exit with its exit code; Ctrl-C does not end the job',
    )
    .argument('<job>', jobId, givenJobId)
    .example('meshwork wait 01JD8Z3K')
    .runs(waitCommand);
  program
    .subcommand(
      'cancel',
      'end a job; returns once its process tree is gone; also `stop` and `kill`',
    )
    .aliases(['stop', 'kill'])
    .argument('<job>', jobId, givenJobId)
    .example('meshwork cancel 01JD8Z3K')
    .runs(cancelCommand);
}

function addJobCommands(program: CliCommand): void {
  const run = program
    .subcommand(
      'run',
      'run one command on the best node; one word is a line for the shell, several are a program and its arguments',
    )
    .usage('[options] -- COMMAND…')
    .example(
      "meshwork run -- 'npm test'",
      'meshwork run --on desk --timeout 10m -- cargo build --release',
      'meshwork run --split -- npm test',
      'meshwork run --split -- cmake --build build',
      'meshwork run --on all -- uptime',
      'meshwork run --on desk --live -- ./render-frames.sh',
      'job=$(meshwork run --background -- ./train.sh) && meshwork logs -f $job',
    );
  addJobOptions(run, 'run').runs((context, options: JobOptions) =>
    notifyAfter({ ...context, notify: options.notify }, () => runCommand({ ...context, options })),
  );
  const map = program
    .subcommand(
      'map',
      'run a command for each argument or line of stdin, which replaces {}; output stays in order',
    )
    .usage('[options] -- COMMAND… [::: ARG…]')
    .option('-j, --jobs <n>', 'how many jobs may run or wait at once; default: 64')
    .option('--tag', 'start every line of output with its argument')
    .option(
      '-0, --null',
      'arguments on stdin end with a null byte instead of a newline, as `find -print0` gives them',
    )
    .option('--bar', 'show progress on stderr, with the time that the rest will take')
    .option(
      '--halt <when>',
      'after N failures (or N% of finished jobs), end all jobs (now,fail=N) or only start no more (soon,fail=N)',
    )
    .option('--joblog <file>', 'write a line when a job ends, in the format of GNU parallel')
    .option(
      '--resume-failed',
      'run only the jobs that failed or are missing in the --joblog of an earlier run',
    )
    .example(
      "meshwork map --tag -- 'gzip -9 {}' ::: *.log",
      'ls *.wav | meshwork map --bar --joblog flac.log --halt soon,fail=3 -- flac --best {}',
    );
  addJobOptions(map, 'map').runs((context, options: MapOptions) =>
    notifyAfter({ ...context, notify: options.notify }, async () =>
      (await import('./map/map-command.ts')).mapCommand(context, options),
    ),
  );
  const explain = program
    .subcommand('explain', 'show where a command would run, and why; runs nothing')
    .usage('[options] -- COMMAND…')
    .example("meshwork explain -- 'cargo test'");
  addJobOptions(explain, 'run').runs(explainCommand);
}

type Shell = keyof typeof SHELL_CODE;

function addShimsCommand(program: CliCommand): void {
  program
    .subcommand(
      'shims',
      'print lines that have make, npm and other heavy commands of a shell share slots and find the best node',
    )
    .addArgument(
      new Argument('<shell>', 'the shell that reads the lines').choices(Object.keys(SHELL_CODE)),
    )
    .example(
      `echo 'eval "$(meshwork shims bash)"' >> ~/.bashrc`,
      `echo 'meshwork shims fish | source' >> ~/.config/fish/config.fish`,
    )
    .runs(shimsCommand);
}

async function shimsCommand({ home, cliPath, json }: CliContext, shell: Shell): Promise<void> {
  if (home.path.includes(':'))
    throw new MeshError(
      'bad_argument',
      `no PATH can hold ${home.path}, which has a colon: choose another MESHWORK_HOME`,
    );
  // A shell inside a job also runs its startup file, but needs no shims, since the job has a slot
  // already.
  const shims = process.env['MESHWORK_JOB_ID'] ? null : makeShims(home, cliPath, process.env);
  const code = shims === null ? '' : SHELL_CODE[shell](shims);
  if (json) printJson({ folder: shims?.folder ?? null, code });
  else printText(code);
}
