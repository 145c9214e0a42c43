// `meshwork run`: chooses how a command runs (as a job, in the background, split or directly), and
// relays its I/O.
import type { Readable } from 'node:stream';
import { resolve } from 'node:path';
import { cliCommand, isJobId } from '../../util/index.ts';
import {
  askSplitOffer,
  readSplitFacts,
  splitJobOf,
  withSplitFacts,
  withSplitNotices,
} from '../../client/split/own-run.ts';
import { CountingOutput } from '../../client/counting-output.ts';
import type { ApiClient, JobHandle, JobSpec, RunObject } from '../../client/types.ts';
import { shownFolder } from '../../platform/current-folder.ts';
import { isStdinNull } from '../../platform/shared-streams.ts';
import type { Stream } from '../../client/split/part-jobs.ts';
import { mayRunInPlace, refusalOf, runInPlace, runWithoutJob, whyInPlace } from './auto-command.ts';
import { withApi } from '../command-context.ts';
import { endAsInterrupted, exitCodeOf, onSignal } from './exit-code.ts';
import { jobSpecOf, type JobOptions, type JobCall, clash, badArgument } from '../job-options.ts';
import { meshIfAll, runOnEveryNode } from '../map/every-node.ts';
import {
  JsonOutput,
  printDimError,
  printError,
  printJson,
  printLine,
  withOutput,
} from '../output.ts';
import { hasOneOutput } from '../screen.ts';
import { showNotice, writeJobOutput } from './live-notices.ts';
import {
  ownNameOf,
  printSplitSummary,
  reportEnd,
  reportDetached,
  reportRefusal,
  reportToPeople,
  isTerse,
  traceOf,
} from './run-report.ts';
import { controlJob, getsTerminal, isUserTyped, JobTerminal, withTerminal } from './terminal.ts';
import { WaitLine } from '../progress-bar.ts';
import { allLocks } from '../../client/job-spec.ts';
import { checkRunsHere, referencedFds, openFilesRefusal, openFilesText } from './open-files.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/**
 * `run`: passes on output and exit code. Ctrl-C goes to the command's terminal; without one it ends
 * the job.
 */
export async function runCommand(call: JobCall): Promise<number> {
  const { connect, words, options, json } = call;
  try {
    checkCombination(options, json);
    if (options.nohup === true) process.on('SIGHUP', () => undefined);
    const { splitId = '' } = options;
    if (isJobId(splitId))
      return await (await import('./split-host.ts')).hostSplitRun(call, splitId);
    const mesh = await meshIfAll(connect, options);
    if (mesh !== null) return await runOnEveryNode(call, mesh);
    const open = referencedFds(words);
    if (open.length > 0) return await runWithOpenFiles(call, open);
    if (options.background === true) return await runInBackground(call);
    const why = mayRunInPlace(options) && !json ? await whyInPlace(call) : null;
    const terminal = why === null && getsTerminal(options, json) ? JobTerminal.open(options) : null;
    const code = await (why === null ? runJob(call, terminal) : runWithoutJob(call, why));
    if (options.shim === true) endAsInterrupted(code, terminal?.hasForwardedCtrlC === true);
    return code;
  } catch (error) {
    return reportRefusal(error, json, options.cwd ?? shownFolder());
  }
}

function checkCombination(options: JobOptions, json: boolean): void {
  if (options.trace === true && options.background === true)
    throw clash(
      '--trace',
      '--background',
      'once the job has ended, `trace` of `jobs --json` has its steps',
    );
  if (options.junit !== undefined && (options.split !== true || options.junit === ''))
    throw badArgument('--junit needs the name of a file, and --split');
  const unsplit = (['tty', 'trace', 'live'] as const).find((name) => options[name] === true);
  if (options.split === true && unsplit !== undefined) throw clash('--split', `--${unsplit}`);
  if (options.split === true && options.on?.toLowerCase() === 'all')
    throw clash('--split', '--on all');
  if (options.tty === true && json && options.background !== true) throw clash('--tty', '--json');
  if (options.tty === true && options.n === true) throw clash('--tty', '-n');
}

async function runWithOpenFiles(
  { connect, words, options, json }: JobCall,
  open: readonly number[],
): Promise<number> {
  const spec = jobSpecOf(words, options, false);
  await checkRunsHere(open, options, connect);
  if (json) throw openFilesRefusal(open, 'a job with --json');
  const why = options.local === true || options.on !== undefined ? '' : openFilesText(open);
  return runInPlace(spec, options, why, null, open);
}

/**
 * Submits a job and prints its id. Its stdin is empty, or with `--tty` a terminal that waits for
 * `attach`.
 */
async function runInBackground(call: JobCall): Promise<number> {
  const { connect, words, options, json } = call;
  const plain = jobSpecOf(words, options, false);
  const asked = options.tty === true ? withTerminal(plain) : plain;
  const result = await withApi(connect, async (api) => {
    const { spec } =
      options.split === true ? await asSplitRun(api, asked, call, []) : { spec: asked };
    return api.submit(spec).result;
  });
  const isAccepted = result.error === undefined;
  if (json) printJson(result);
  else {
    if (isAccepted) printLine(result.job_id);
    reportEnd(result, true);
    if (isAccepted && process.stdout.isTTY && process.stderr.isTTY)
      printDimError(
        `\`${cliCommand('attach')}\` joins it; \`${cliCommand('ports')}\` lists the ports that it opens`,
      );
  }
  return isAccepted ? 0 : exitCodeOf(result);
}

/** The job to submit for a command. */
interface PlannedJob {
  readonly spec: JobSpec;
  /** Set for the job of a split run, which leaves its facts under this id. */
  readonly splitId: string | null;
  readonly notices: readonly string[];
}

/** Splits a command if `--split` says so, or its project's `[split] auto`. */
async function planJob(
  api: ApiClient,
  spec: JobSpec,
  call: JobCall,
  hasTerminal: boolean,
): Promise<PlannedJob> {
  const { options, json } = call;
  const mayBeAutomatic =
    options.auto === true && ![options.tty, options.trace, options.live].includes(true);
  const isSplit =
    options.split === true || (mayBeAutomatic && (await askSplitOffer(api, spec, null)).auto);
  if (!isSplit) return { spec, splitId: null, notices: [] };
  if (json) return asSplitRun(api, spec, call, ['--json']);
  // With pipes, only this process knows when all output has come, and whether its last line is
  // finished.
  return asSplitRun(api, spec, call, hasTerminal ? [] : ['--split-quiet']);
}

async function asSplitRun(
  api: ApiClient,
  spec: JobSpec,
  call: JobCall,
  more: readonly string[],
): Promise<PlannedJob> {
  const { junit } = call.options;
  const job = await splitJobOf(
    api,
    spec,
    call,
    junit === undefined ? more : [...more, `--junit=${resolve(junit)}`],
  );
  if (typeof job !== 'string') return { spec: job, splitId: job.batch, notices: [] };
  return {
    spec,
    splitId: null,
    notices: [junit === undefined ? job : `${job}, and ${junit} is not written`],
  };
}

/**
 * A `typed` job survives a lost link as long as a shell. With `keeps_leftovers`, processes that it
 * leaves go on.
 */
const inForeground = (
  spec: JobSpec,
  { shim, auto }: JobOptions,
  terminal: JobTerminal | null,
): JobSpec => ({
  ...(terminal === null ? spec : withTerminal(spec, terminal.stty)),
  ...(isUserTyped() ? { typed: true } : {}),
  // Two pipes would not keep the order of the lines.
  ...(shim === true && terminal === null && hasOneOutput() ? { merge: true } : {}),
  ...(auto === true ? { keeps_leftovers: true } : {}),
});

function stdinOf({ options }: JobCall, terminal: JobTerminal | null): Readable | null {
  if (terminal !== null) return terminal.keys;
  return options.n === true ? null : stdinToForward(options);
}

/**
 * Runs a job and reports its end.
 * @param terminal null if the command gets pipes
 */
async function runJob(call: JobCall, terminal: JobTerminal | null): Promise<number> {
  const { connect, words, options, json } = call;
  const stdin = stdinOf(call, terminal);
  const spec = inForeground(jobSpecOf(words, options, stdin !== null), options, terminal);
  const api = await connect();
  const planned = await planJob(api, spec, call, terminal !== null).catch(closing(api));
  const stdout = new CountingOutput(() => new JsonOutput());
  const stderr = new CountingOutput(() => new JsonOutput());
  const waitLine = new WaitLine(process.stderr, printError);
  // If an output's reader goes away, the command gets SIGPIPE as it would locally, so its changes
  // still come back.
  const output = outputWriters(waitLine, terminal, (name) => {
    if (terminal?.handleSignal('SIGHUP') !== true) job.closeOutput(name);
  });
  const job: JobHandle = api.submit(planned.spec, {
    stdin,
    onStdout: json ? stdout.push : output.stdout,
    onStderr: json ? stderr.push : output.stderr,
    onEvent: (event) => {
      terminal?.onEvent(event);
      if (event.kind === 'state' && event.starts_over !== undefined) {
        stdout.startOver(event.starts_over.stdout);
        stderr.startOver(event.starts_over.stderr);
      }
      if (event.kind === 'state' && event.notice !== undefined) showNotice(event.notice);
      else if (!json) waitLine[isTerse(options) ? 'onEventBriefly' : 'onEvent'](event);
    },
  });
  const interrupted = onSignal(
    (signal) => job.cancel(signal),
    options.nohup,
    terminal?.handleSignal,
  );
  const endControl = controlJob(job, terminal, options);
  const release = (): void => {
    endControl();
    waitLine.clear();
  };
  const ownName = json || !process.stderr.isTTY ? null : ownNameOf(api);
  try {
    const refusal = mayRunInPlace(options) && !json ? await refusalOf(job.result) : null;
    // A refused command may run directly instead, unless it needs a lock, which only a job can
    // hold.
    const stdinRead =
      refusal === null || (await allLocks(api, spec)) !== undefined ? null : job.unusedInput();
    if (refusal !== null && stdinRead !== null) {
      release();
      const unread = stdin === null || terminal !== null ? null : stdinRead;
      return await runInPlace(spec, options, refusal, unread);
    }
    const ended = await job.result;
    const result =
      planned.splitId === null ? await withSplitNotices(api, spec, ended, planned.notices) : ended;
    release();
    if (terminal !== null && result.state !== 'finished') return reportDetached(result.job_id);
    if (terminal !== null && result.error?.code === 'spawn_failed') {
      // Nothing has run. Most likely that node can't open terminals; any other cause will show
      // again with pipes.
      if (options.tty === true) printError(`${result.error.message} It is run with pipes instead.`);
      return await runJob(call, null);
    }
    const isOwnEnd =
      interrupted() !== null || output.isReaderGone() || terminal?.hasEndedJob === true;
    if (json)
      printJson(
        await documentOf(
          api,
          call,
          planned,
          withOutput(result, stdout.collected, stderr.collected),
        ),
      );
    else if (planned.splitId !== null) {
      printSplitSummary(await readSplitFacts(call.home, planned.splitId), spec);
      reportEnd(result, isOwnEnd);
    } else await reportToPeople(api, result, { spec, options, isOwnEnd, ownName });
    // A job may end before it learns that its reader has gone. Run locally, the program would have
    // died of SIGPIPE.
    const isCutShort =
      result.reason === 'cancelled' || (options.shim === true && exitCodeOf(result) === 0);
    if (output.isReaderGone() && isCutShort) return signalExitCode('SIGPIPE');
    const signal = interrupted();
    return signal !== null && result.reason === 'cancelled'
      ? signalExitCode(signal)
      : exitCodeOf(result);
  } finally {
    release();
    api.close();
  }
}

const closing =
  (api: ApiClient) =>
  (error: unknown): never => {
    api.close();
    throw error;
  };

/** What `--json` prints for a job that has ended. */
async function documentOf(
  api: ApiClient,
  call: JobCall,
  { splitId }: PlannedJob,
  result: RunObject,
): Promise<object> {
  if (splitId !== null) return withSplitFacts(result, await readSplitFacts(call.home, splitId));
  return call.options.trace === true ? { ...result, ...(await traceOf(api, result)) } : result;
}

/** Writes the command's output to stdout and stderr, and notices when their reader has gone. */
function outputWriters(
  waitLine: WaitLine,
  terminal: JobTerminal | null,
  onReaderGone: (name: Stream) => void,
) {
  const closed = new Set<Stream>();
  const writer =
    (name: Stream) =>
    async (written: Uint8Array): Promise<void> => {
      // A restarted daemon does not know that this output is closed, so it is told again.
      if (closed.has(name)) return onReaderGone(name);
      const write = (bytes: Uint8Array): Promise<void> => writeJobOutput(process[name], bytes);
      try {
        waitLine.clear();
        await (terminal?.showOutput(written, write) ?? write(written));
      } catch {
        // The reader has gone, as in `run … | head`.
        closed.add(name);
        onReaderGone(name);
      }
    };
  return {
    stdout: writer('stdout'),
    stderr: writer('stderr'),
    isReaderGone: (): boolean => closed.size > 0,
  };
}

/**
 * The stdin for a job without a terminal. Null means /dev/null, which it also gets if stdin here is
 * a terminal.
 */
function stdinToForward({ isShell }: JobOptions): NodeJS.ReadStream | null {
  if (isStdinNull()) return null;
  // A shell without a terminal still reads its commands from the terminal here, as in
  // `meshwork shell | tee log`.
  return process.stdin.isTTY && isShell !== true ? null : process.stdin;
}
