import { parseHalt } from '../../client/batch/halt.ts';
import type { JobSpec } from '../../client/types.ts';
import { connectAloud } from '../run/daemon-away.ts';
import { onSignal } from '../run/exit-code.ts';
import { addChanges, EMPTY_TOTALS, printChanges } from '../run/changes-view.ts';
import type { JobOptions } from '../job-options.ts';
import { CommandTemplate } from './command-template.ts';
import { Joblog } from './joblog.ts';
import { argumentsIn } from './map-arguments.ts';
import { printError } from '../output/print.ts';
import { ProgressBar } from '../output/progress-bar.ts';
import type { CliContext } from '../command-context.ts';
import { Spool } from './spool.ts';
import type { BatchApi } from '../../client/batch/batch-job.ts';
import { referencedFds, openFilesRefusal } from '../run/open-files.ts';
import { wholeNumber, badArgument } from '../bad-arguments.ts';
import { jobCommandOf, jobSpecOf } from '../job-spec.ts';
import { requireDecisions } from '../project/deciding.ts';
import { MapBatch, type MapPlan, PARALLEL_MAX } from './map-batch.ts';
import { refuseDroppedInput } from './shared-input.ts';

export interface MapOptions extends JobOptions {
  readonly jobs?: string;
  readonly tag?: boolean;
  readonly null?: boolean;
  readonly bar?: boolean;
  readonly halt?: string;
  readonly joblog?: string;
  readonly resumeFailed?: boolean;
}

/**
 * How many jobs are submitted at once without `-j`. That is more than a small mesh has slots; the
 * rest are queued.
 */
const PARALLEL_DEFAULT = 64;

/**
 * Runs `map`. The words are the command, `:::` and its arguments. Without `:::`, each line of stdin
 * is an argument.
 */
export async function mapCommand(context: CliContext, options: MapOptions): Promise<number> {
  const { command, listedArgs } = commandAndArguments(context.words);
  const { width, halt } = checkedBatchOptions(options);
  // Reports a wrong option or an empty command before anything is read or run.
  const sharedSpec = sharedSpecOf(command, options);
  requireUsableWords(command, listedArgs);
  const template = checkedCommand(command, listedArgs ?? []);
  if (listedArgs?.[0] !== undefined) {
    const first = template.wordsFor({ arg: listedArgs[0], seq: 1, slot: 1 });
    await refuseDroppedInput(jobCommandOf(first, options), 'map');
  }

  const api = await connectAloud(context)();
  const specOf: MapPlan['specOf'] = (filled) => ({
    ...sharedSpec,
    command: jobCommandOf(filled, options),
  });
  const checkSecrets = (arg: string): Promise<void> =>
    requireDecisions(api, () => specOf(template.wordsFor({ arg, seq: 1, slot: 1 })), context.json);
  const separator = options.null === true ? '\0' : '\n';

  let joblog: Joblog | null = null;
  let totals = EMPTY_TOTALS;
  try {
    if (listedArgs?.[0] !== undefined) await checkSecrets(listedArgs[0]);
    if (options.joblog !== undefined)
      joblog = new Joblog(options.joblog, options.resumeFailed === true);

    const exitCode = await runUntilSignal(api, {
      command: template,
      specOf,
      arguments:
        listedArgs ?? withFirstChecked(argumentsIn(process.stdin, separator), checkSecrets),
      width,
      groups: true,
      halt,
      joblog,
      tag: options.tag === true,
      json: context.json,
      bar: options.bar === true ? new ProgressBar(process.stderr) : null,
      onResult: (run) => void (totals = addChanges(totals, run.changes, run.executed_on)),
      cwd: sharedSpec.cwd,
    });

    if (!context.json) printChanges(totals, sharedSpec.cwd, sharedSpec.sync?.root ?? null);
    return exitCode;
  } finally {
    joblog?.close();
    api.close();
    // An open stdin would keep this process alive.
    if (listedArgs === null) process.stdin.destroy();
  }
}

async function* withFirstChecked(
  args: AsyncIterable<string>,
  check: (arg: string) => Promise<void>,
): AsyncGenerator<string, void, undefined> {
  let isFirst = true;
  for await (const arg of args) {
    if (isFirst) await check(arg);
    isFirst = false;
    yield arg;
  }
}

/** With `--cwd '~'`, items start in the home of another node, and here in the current folder. */
function sharedSpecOf(command: readonly string[], options: MapOptions): JobSpec {
  const { cwd, ...withoutCwd } = options;
  if (cwd !== '~') return jobSpecOf(command, options);

  if (options.sync !== false)
    throw badArgument("--cwd '~' is the home of each node, where no files are sent: add --no-sync");
  return { ...jobSpecOf(command, withoutCwd), in_home: true };
}

/** `listedArgs` has the arguments behind `:::`, and is null without that. */
function commandAndArguments(words: readonly string[]) {
  const separator = words.indexOf(':::');
  if (separator < 0) return { command: words, listedArgs: null };
  return { command: words.slice(0, separator), listedArgs: words.slice(separator + 1) };
}

function checkedBatchOptions(options: MapOptions): Pick<MapPlan, 'width' | 'halt'> {
  const { jobs } = options;
  const width = jobs === undefined ? PARALLEL_DEFAULT : wholeNumber('-j', jobs, 1, PARALLEL_MAX);

  const halt = parseHalt(options.halt ?? 'never');
  if (!halt.ok) throw badArgument(`--halt ${halt.error}`);

  if (options.resumeFailed === true && options.joblog === undefined)
    throw badArgument('--resume-failed needs the --joblog of the earlier run');
  return { width, halt: halt.value };
}

/** The separators by which GNU parallel combines several lists of arguments. */
const FURTHER_SEPARATOR = /^:::+\+?$/;

function requireUsableWords(
  command: readonly string[],
  listedArgs: readonly string[] | null,
): void {
  const words = [...command, ...(listedArgs ?? [])];
  if (words.some((word) => FURTHER_SEPARATOR.test(word)))
    throw badArgument('arguments are given once, behind `:::`, or on stdin');
  if (listedArgs === null && process.stdin.isTTY)
    throw badArgument('no arguments: give them after `:::` or as lines on stdin');

  const openFds = referencedFds(words);
  if (openFds.length > 0) throw openFilesRefusal(openFds, 'the jobs of `map`');
}

/** @returns the exit code */
function runUntilSignal(api: BatchApi, plan: MapPlan): Promise<number> {
  const batch = new MapBatch(api, plan, new Spool());
  onSignal((signal) => batch.end(signal));
  // The reader of the output has gone, as in `map … | head`.
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', () => batch.end('SIGPIPE'));
  return batch.run();
}

/** @throws MeshError if one of `listedArgs` can't be inserted into the command safely */
function checkedCommand(words: readonly string[], listedArgs: readonly string[]): CommandTemplate {
  const command = new CommandTemplate(words);
  for (const [at, arg] of listedArgs.entries()) {
    const fault = command.faultOf({ arg, seq: at + 1, slot: 1 });
    if (fault !== null) throw badArgument(`argument ${at + 1}: ${fault}`);
  }

  for (const word of command.unsupported)
    printError(`${word} stays as it is: map replaces {} {.} {/} {//} {/.} {#} {%}`);
  return command;
}
