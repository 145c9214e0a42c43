// Declares the commands that people type most. They are in QUICK of first-word.ts, and in each build.
import { type CliCommand, givenJobId } from './command-context.ts';
import { explainCommand } from './explain-command.ts';
import { addJobOptions, type JobOptions } from './job-options.ts';
import { jobsCommand, waitCommand } from './jobs/job-commands.ts';
import { cancelCommand } from './jobs/cancel-command.ts';
import { logsCommand } from './jobs/logs-command.ts';
import type { MapOptions } from './map/map-command.ts';
import { notifyAfter } from './run/notify.ts';
import { runCommand } from './run/run-command.ts';
import { statusCommand } from './status/status-command.ts';
import { addShimsCommand } from './shims-command.ts';

const JOB_ID_HELP = 'its id, or the beginning of it';

export function addQuickCommands(program: CliCommand): void {
  addStatusCommand(program);
  addShimsCommand(program);
  addRunCommand(program);
  addMapCommand(program);
  addExplainCommand(program);
  addJobsCommand(program);
  addLogsCommand(program);
  addWaitAndCancelCommands(program);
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

function addRunCommand(program: CliCommand): void {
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
      'meshwork run --on all --stdin -- bash < setup.sh',
      'meshwork run --on desk --live -- ./render-frames.sh',
      'job=$(meshwork run --background -- ./train.sh) && meshwork logs -f $job',
    );
  addJobOptions(run, 'run').runs((context, options: JobOptions) =>
    notifyAfter({ ...context, notify: options.notify }, () => runCommand({ ...context, options })),
  );
}

function addMapCommand(program: CliCommand): void {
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
      "seq 500 | meshwork map --no-sync --cwd '~' -- curl -s https://example.com/{}",
    );
  addJobOptions(map, 'map').runs((context, options: MapOptions) =>
    notifyAfter({ ...context, notify: options.notify }, async () =>
      (await import('./map/map-command.ts')).mapCommand(context, options),
    ),
  );
}

function addExplainCommand(program: CliCommand): void {
  const explain = program
    .subcommand('explain', 'show where a command would run, and why; runs nothing')
    .usage('[options] -- COMMAND…')
    .example("meshwork explain -- 'cargo test'");
  addJobOptions(explain, 'run').runs(explainCommand);
}

function addJobsCommand(program: CliCommand): void {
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
}

function addLogsCommand(program: CliCommand): void {
  program
    .subcommand('logs', 'print the output of a job; Ctrl-C does not end the job')
    .argument(
      '[job]',
      `${JOB_ID_HELP}; default: the last job that was submitted on this node`,
      givenJobId,
    )
    .option('-f, --follow', 'go on printing until the job has ended')
    .option('-n, --tail <n>', 'begin with the last n lines')
    .option(
      '--grep <pattern>',
      'print only lines that match this regular expression, each after its offset; exit 1 if none does',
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
}

function addWaitAndCancelCommands(program: CliCommand): void {
  program
    .subcommand(
      'wait',
      'wait until a job has ended, and exit with its exit code; Ctrl-C does not end the job',
    )
    .argument('<job>', JOB_ID_HELP, givenJobId)
    .example('meshwork wait 01JD8Z3K')
    .runs(waitCommand);
  program
    .subcommand('cancel', 'end jobs; returns once they have ended; also `stop` and `kill`')
    .aliases(['stop', 'kill'])
    .argument('<job...>', 'their ids, or the beginnings of them')
    .example('meshwork cancel 01JD8Z3K')
    .runs(cancelCommand);
}
