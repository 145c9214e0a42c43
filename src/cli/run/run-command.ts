import { fstatSync } from 'node:fs';
import { resolve } from 'node:path';
import { MeshError, ownCommand } from '../../util/index.ts';
import { asOwnJob, withSplitNotices } from '../../client/split/own-run.ts';
import type { JobSpec, RunObject } from '../../client/types.ts';
import { shownFolder } from '../../platform/current-folder.ts';
import { isStdinNull } from '../../platform/shared-streams.ts';
import { allLocks, mayRunInPlace, refusalOf, runInPlace, runSplitUnasked, whyInPlace } from './auto-command.ts';
import { withApi, type CliContext, type Connect } from '../connect.ts';
import { endAsInterrupted, exitCodeOf, onSignal, signalExitCode } from './exit-code.ts';
import { addChanges, folderInProject, leftLines, NOTHING_SEEN, printChanges } from './changes-view.ts';
import { jobSpecOf, type JobOptions } from '../job-options.ts';
import { meshIfAll, runOnEveryNode } from '../map/every-node.ts';
import { JsonOutput, printDimError, printError, printJson, printLine, withOutput } from '../output.ts';
import { writeJobOutput } from './live-notices.ts';
import { checkRunsHere, namedOpenFiles, openFilesRefusal, openFilesText } from './open-files.ts';
import { failedThereText, saysOneLine } from './one-line.ts';
import { watchedByDaemon } from './rerun-here.ts';
import {
  otherNodeThatFailed,
  ownNameOf,
  printSummary,
  reportCancellation,
  reportEnd,
  reportInOneLine,
  reportRefusal,
} from './run-report.ts';
import { controlJob, reportLeft } from '../attach/job-control.ts';
import { WaitLine } from '../progress-bar.ts';
import { printTrace, traceOf, tracedInPlace } from './trace-view.ts';
import { getsTerminal, isTyped, LentTerminal, withTerminal } from './terminal.ts';

/** `run`: passes on output and exit code. Ctrl-C goes to the command's terminal; without one it ends the job. */
export async function runCommand(context: CliContext, words: readonly string[], options: JobOptions): Promise<number> {
  const { connect, json } = context;
  try {
    checkCombination(options, json);
    if (options.nohup === true) process.on('SIGHUP', () => undefined);
    const mesh = await meshIfAll(connect, options);
    if (mesh !== null) return await runOnEveryNode(connect, mesh, { words, options, json });
    const open = namedOpenFiles(words);
    if (open.length > 0) return await runWithOpenFiles(connect, words, options, json, open);
    if (options.background === true) return await runInBackground(context, words, options);
    if (options.split === true) {
      const end = await (await import('./split-command.ts')).splitCommand(context, words, options);
      if (typeof end === 'number') return end;
      if (!json) printError(end);
      const terminal = getsTerminal(options, json) ? LentTerminal.open(options) : null;
      return await runJob(connect, words, options, json, terminal, json ? [end] : []);
    }
    const inPlace = mayRunInPlace(options) && !json;
    const why = inPlace ? await whyInPlace(connect, words, options) : null;
    const split = why === null && options.auto === true ? await runSplitUnasked(context, words, options) : null;
    if (split !== null) return split;
    const terminal = why === null && getsTerminal(options, json) ? LentTerminal.open(options) : null;
    const code = await (why === null
      ? runJob(connect, words, options, json, terminal)
      : runWithoutJob(connect, jobSpecOf(words, options, false), options, why));
    if (options.shim === true) endAsInterrupted(code, terminal?.hasKeptInterrupt === true);
    return code;
  } catch (error) {
    return reportRefusal(error, json, options.cwd ?? shownFolder());
  }
}

const runWithoutJob = (connect: Connect, spec: JobSpec, options: JobOptions, why: string): Promise<number> =>
  watchedByDaemon(connect, spec, () => tracedInPlace(options, () => runInPlace(spec, options, why)));

function checkCombination(options: JobOptions, json: boolean): void {
  if (options.trace === true && options.background === true) {
    const remedy = 'once the job has ended, `trace` of `jobs --json` has its steps';
    throw new MeshError('bad_argument', `--trace and --background exclude each other: ${remedy}; nothing was run`);
  }
  if (options.junit !== undefined && (options.split !== true || options.junit === ''))
    throw new MeshError('bad_argument', '--junit needs the name of a file, and --split; nothing was run');
  const unsplit =
    (['tty', 'trace', 'live'] as const).find((name) => options[name] === true) ??
    (options.on === 'all' ? 'on all' : null);
  if (options.split === true && unsplit !== null)
    throw new MeshError('bad_argument', `--split and --${unsplit} exclude each other; nothing was run`);
  if (options.tty !== true) return;
  const other = json && options.background !== true ? '--json' : options.n === true ? '-n' : null;
  if (other !== null) throw new MeshError('bad_argument', `--tty and ${other} exclude each other; nothing was run`);
}

async function runWithOpenFiles(
  connect: Connect,
  words: readonly string[],
  options: JobOptions,
  json: boolean,
  open: readonly number[],
): Promise<number> {
  const spec = jobSpecOf(words, options, false);
  await checkRunsHere(open, options, connect);
  if (json) throw openFilesRefusal(open, 'a job with --json');
  const why = options.local === true || options.on !== undefined ? '' : openFilesText(open);
  return tracedInPlace(options, () => runInPlace(spec, options, why, null, open));
}

/** Submits a job and prints its id. Its stdin is empty, or with `--tty` a terminal that waits for `attach`. */
async function runInBackground(context: CliContext, words: readonly string[], options: JobOptions): Promise<number> {
  const { connect, json } = context;
  const plain = jobSpecOf(words, options, false);
  const asked = options.tty === true ? withTerminal(plain) : plain;
  const junit = options.junit === undefined ? [] : [`--junit=${resolve(options.junit)}`];
  const spec = options.split === true ? asOwnJob(asked, context, junit) : asked;
  return withApi(connect, async (api) => {
    const ignore = (): void => undefined;
    const result = await api.submit(spec, { stdin: null, onStdout: ignore, onStderr: ignore }).result;
    if (json) printJson(result);
    else if (result.error === undefined) printLine(result.job_id);
    if (!json) reportEnd(result);
    if (!json && result.error === undefined && process.stdout.isTTY && process.stderr.isTTY)
      printDimError(`\`${ownCommand('attach')}\` joins it; \`${ownCommand('ports')}\` lists the ports that it opens`);
    return result.error === undefined ? 0 : exitCodeOf(result);
  });
}

const inForeground = (spec: JobSpec, { shim, auto }: JobOptions, terminal: LentTerminal | null): JobSpec => ({
  ...(terminal === null ? spec : withTerminal(spec, terminal.stty)),
  ...(isTyped() ? { typed: true } : {}),
  ...(shim === true && terminal === null && hasOneOutput() ? { merge: true } : {}),
  ...(auto === true ? { keeps_leftovers: true } : {}),
});

/** Runs a job and reports its end. @param terminal null if the command gets pipes */
async function runJob(
  connect: Connect,
  words: readonly string[],
  options: JobOptions,
  json: boolean,
  terminal: LentTerminal | null,
  notices: readonly string[] = [],
): Promise<number> {
  const stdin = terminal !== null ? terminal.keys : options.n === true ? null : stdinToPassOn(options);
  const spec = inForeground(jobSpecOf(words, options, stdin !== null), options, terminal);
  const api = await connect();
  const stdout = new JsonOutput();
  const stderr = new JsonOutput();
  const output = new OutputWriter((bytes, write) => {
    waitLine.clear();
    return terminal?.show(bytes, write) ?? write(bytes);
  });
  const job = api.submit(spec, {
    stdin,
    onStdout: json ? (bytes) => stdout.push(bytes) : output.writer('stdout'),
    onStderr: json ? (bytes) => stderr.push(bytes) : output.writer('stderr'),
    onEvent: (event) => {
      terminal?.onEvent(event);
      if (event.kind === 'state' && event.notice !== undefined) waitLine.announce(event.notice);
      else if (!json) waitLine[saysOneLine(options) ? 'onEventBriefly' : 'onEvent'](event);
    },
  });
  // The command learns by SIGPIPE that its reader has gone, as it would here, so its changes come home.
  output.onReaderGone = (fd) => {
    if (terminal?.takesSignal('SIGHUP') !== true) job.closeOutput(fd === 1 ? 'stdout' : 'stderr');
  };
  const interrupted = onSignal((signal) => job.cancel(signal), options.nohup, terminal?.takesSignal);
  // Opening stdout and stderr takes milliseconds, so it is left until here, when the job has been sent.
  const waitLine = new WaitLine(process.stderr, printError);
  const endControl = controlJob(job, terminal, options);
  const ownName = json || !process.stderr.isTTY ? null : ownNameOf(api);
  try {
    const refusal = mayRunInPlace(options) && !json ? await refusalOf(job.result) : null;
    // Only a job can hold a lock.
    const begun = refusal === null || (await allLocks(api, spec)) !== undefined ? null : job.unusedInput();
    if (refusal !== null && begun !== null) {
      endControl();
      waitLine.clear();
      const unread = stdin === null || terminal !== null ? null : begun;
      return await tracedInPlace(options, () => runInPlace(spec, options, refusal, unread));
    }
    const result = await withSplitNotices(api, spec, await job.result, notices);
    endControl();
    waitLine.clear();
    if (terminal !== null && result.state !== 'finished') return reportLeft(result.job_id);
    if (terminal !== null && result.error?.code === 'spawn_failed') {
      // Nothing has run. Most likely that node can't open terminals; any other cause will show again with pipes.
      if (options.tty === true) printError(`${result.error.message} It is run with pipes instead.`);
      return await runJob(connect, words, options, json, null);
    }
    const isTraced = options.trace === true;
    const isOwnEnd = interrupted() !== null || output.isReaderGone || terminal?.hasEndedJob === true;
    const failedOn = options.auto === true && !json && !isOwnEnd ? await otherNodeThatFailed(api, result) : null;
    const last = failedOn === null ? null : failedThereText(failedOn, spec.command, await allLocks(api, spec));
    if (json) printJson({ ...withOutput(result, stdout, stderr), ...(isTraced ? await traceOf(api, result) : {}) });
    else await reportToPeople(result, spec, { isOwnEnd, ownName, isOneLine: saysOneLine(options), last });
    if (!json && isTraced) await printTrace(api, result);
    // A job may end well before it learns that its reader has gone. The real program would have failed at that write.
    const isCutShort = result.reason === 'cancelled' || (options.shim === true && exitCodeOf(result) === 0);
    if (output.isReaderGone && isCutShort) return signalExitCode('SIGPIPE');
    const signal = interrupted();
    return signal !== null && result.reason === 'cancelled' ? signalExitCode(signal) : exitCodeOf(result);
  } finally {
    endControl();
    waitLine.clear();
    api.close();
  }
}

interface Telling {
  readonly isOwnEnd: boolean;
  /** Null if the summary of where the command ran is not shown. */
  readonly ownName: Promise<string | null> | null;
  readonly isOneLine: boolean;
  /** What is said at the very end. */
  readonly last: string | null;
}

async function reportToPeople(result: RunObject, { cwd, sync }: JobSpec, telling: Telling): Promise<void> {
  const root = sync?.root ?? null;
  const seen = addChanges(NOTHING_SEEN, result.changes, result.executed_on, result.notices);
  // A refusal is printed with all its reasons, since there is no output of the command that they could displace.
  if (telling.isOneLine && result.reason !== 'refused') {
    return reportInOneLine(result, telling.isOwnEnd, leftLines(seen, folderInProject(cwd, root)), telling.last);
  }
  reportEnd(result);
  if (!telling.isOwnEnd) reportCancellation(result);
  if (telling.ownName !== null) printSummary(result, await telling.ownName);
  printChanges(seen, cwd, root);
  if (telling.last !== null) printError(telling.last);
}

type Show = LentTerminal['show'];

/** Writes the command's output to stdout and stderr, and notices when their reader has gone. */
class OutputWriter {
  onReaderGone: (fd: number) => void = () => undefined;
  readonly #closed = new Set<number>();
  readonly #show: Show;

  constructor(show: Show) {
    this.#show = show;
  }

  get isReaderGone(): boolean {
    return this.#closed.size > 0;
  }

  writer(name: 'stdout' | 'stderr'): (bytes: Uint8Array) => Promise<void> {
    return async (written) => {
      const stream = process[name];
      // A restarted daemon does not know that this output is closed, so it is told again.
      if (this.#closed.has(stream.fd)) return this.onReaderGone(stream.fd);
      try {
        await this.#show(written, (bytes) => writeJobOutput(stream, bytes));
      } catch {
        // The reader has gone, as in `run … | head`.
        this.#closed.add(stream.fd);
        this.onReaderGone(stream.fd);
      }
    };
  }
}

/** Whether stdout and stderr are one file, as after `2>&1`. Two pipes would not keep the order of the lines. */
function hasOneOutput(): boolean {
  const [out, error] = [fstatSync(1, { bigint: true }), fstatSync(2, { bigint: true })];
  return out.ino !== 0n && out.ino === error.ino && out.dev === error.dev;
}

/** Chooses the stdin of a command without a terminal. Null gives it /dev/null, also in place of a terminal here. */
function stdinToPassOn({ isShell }: JobOptions): NodeJS.ReadStream | null {
  if (isStdinNull()) return null;
  // A shell without a terminal still reads its commands from the terminal here, as in `meshwork shell | tee log`.
  return process.stdin.isTTY && isShell !== true ? null : process.stdin;
}
