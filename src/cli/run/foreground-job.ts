import { fstatSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { shownRun } from '../../jobs/rules/run-object.ts';
import { readSplitFacts, withSplitFacts } from '../../split/split-facts.ts';
import { CountingOutput } from '../../client/counting-output.ts';
import type { ApiClient, JobEvent, JobHandle, JobSpec, RunObject } from '../../client/types.ts';
import { isNullDevice } from '../../platform/shared-streams.ts';
import { mayRunInPlace, refusalOf, waitsForSecrets } from './auto-command.ts';
import { runInPlace } from './run-in-place.ts';
import { withApi } from '../command-context.ts';
import { exitCodeAfterSignal, onSignal } from './exit-code.ts';
import type { JobOptions, JobCall } from '../job-options.ts';
import { printError, printJson } from '../output/print.ts';
import { hasOneOutput } from '../output/screen.ts';
import { showNotice } from './live-notices.ts';
import {
  ownNameOf,
  printSplitSummary,
  reportEnd,
  reportDetached,
  reportToPeople,
} from './run-report.ts';
import { HeldInterrupt } from './silent-interrupts.ts';
import { traceOf } from './trace-view.ts';
import { controlJob, isUserTyped, JobTerminal, withTerminal } from './terminal.ts';
import { allLocks } from '../../client/job-spec.ts';
import { planJob, type PlannedJob, resultOf } from './planned-job.ts';
import { type JobInput, RelayedJob } from './relayed-job.ts';
import { JsonOutput, withOutput } from '../output/json-output.ts';
import { jobSpecOf } from '../job-spec.ts';
import { askAfterRefusal } from '../project/deciding.ts';

/**
 * @param terminal null if the command gets pipes
 * @returns the exit code
 */
export async function runJob(call: JobCall, terminal: JobTerminal | null): Promise<number> {
  const { connect, options } = call;
  const input = { stdin: terminal === null ? pipedStdin(options) : terminal.keys, terminal };
  const plain: JobSpec = {
    ...foregroundSpecOf(call, input),
    ...(fstatSync(1).isFile() && { stdout_is_file: true }),
  };
  // Two pipes would not keep the order of the lines.
  const asked = terminal === null && hasOneOutput() ? { ...plain, merge: true } : plain;
  // With pipes, only this process knows when all output has come, and whether its last line is
  // finished. So it prints the last lines of a split run itself.
  const splitFlags = terminal === null ? ['--split-quiet'] : [];

  return withApi(connect, async (api) => {
    const planned = await planJob(api, asked, call, splitFlags);
    const job = new RelayedJob(api, planned.spec, input, options);
    try {
      return await followOrFallBack(api, job, planned, call);
    } finally {
      job.release();
    }
  });
}

async function followOrFallBack(
  api: ApiClient,
  job: RelayedJob,
  planned: PlannedJob,
  call: JobCall,
): Promise<number> {
  const { options } = call;
  const { asked, splitId } = planned;
  // It is asked for now, so that the answer is there when the job ends.
  const ownName = process.stderr.isTTY ? ownNameOf(api) : null;

  const fallback = mayRunInPlace(options) ? await fallbackIfRefused(api, job, asked) : null;
  if (fallback !== null) {
    job.giveWayToChild();
    return runInPlace(asked, options, fallback.refusal, { stdinRead: fallback.stdinRead });
  }

  const result = await resultOf(api, job.handle, planned);
  job.release();

  const hasTerminal = job.input.terminal !== null;
  if (result.reason === 'refused' && (await askAfterRefusal(api, asked, call.json))) {
    job.giveWayToChild();
    return runJob(call, hasTerminal ? JobTerminal.open(options) : null);
  }
  if (hasTerminal && result.state !== 'finished') return reportDetached(result.job_id);
  if (hasTerminal && result.error?.code === 'spawn_failed')
    return runAgainWithPipes(call, result.error.message);

  const { wasEndedHere } = job;
  if (splitId === null) {
    await reportToPeople(api, result, { spec: asked, options, wasEndedHere, ownName });
  } else {
    printSplitSummary(await readSplitFacts(call.home, splitId), asked);
    reportEnd(result, wasEndedHere);
  }
  return job.exitCodeFor(result);
}

/** What a command needs to run directly, after its job was refused. */
interface Fallback {
  readonly refusal: string;
  /** What the job has read of this process's stdin; null if it was not to get that. */
  readonly stdinRead: readonly Uint8Array[] | null;
}

/** Waits for the job. Null unless it was refused, and its command can run directly instead. */
async function fallbackIfRefused(
  api: ApiClient,
  { handle, input }: RelayedJob,
  asked: JobSpec,
): Promise<Fallback | null> {
  const refusal = await refusalOf(handle.result);
  if (refusal === null) return null;

  // Only a job can hold a lock.
  const needsLock = (await allLocks(api, asked)) !== undefined;
  if (needsLock || (await waitsForSecrets(api, asked))) return null;

  const unusedInput = handle.unusedInput();
  if (unusedInput === null) return null;

  const hasPipedStdin = input.stdin !== null && input.terminal === null;
  return { refusal, stdinRead: hasPipedStdin ? unusedInput : null };
}

/**
 * For a job whose terminal could not be started, so that nothing has run. Most likely that node
 * can't open terminals; any other cause will show again with pipes.
 */
function runAgainWithPipes(call: JobCall, why: string): Promise<number> {
  if (call.options.tty === true) printError(`${why} It is run with pipes instead.`);
  return runJob(call, null);
}

/** @returns the exit code */
export async function runJobForJson(call: JobCall): Promise<number> {
  const { connect, options } = call;
  const stdin = pipedStdin(options);
  const asked = foregroundSpecOf(call, { stdin, terminal: null });

  return withApi(connect, async (api) => {
    const planned = await planJob(api, asked, call, ['--json']);
    const output = new CollectedOutput();
    const held = new HeldInterrupt((signal) => job.cancel(signal));
    const onEvent = (event: JobEvent): void => {
      held.onEvent(event);
      output.onEvent(event);
    };
    const job: JobHandle = api.submit(planned.spec, { stdin, ...output.handlers, onEvent });

    const stopSignal = onSignal((signal) => job.cancel(signal), options.nohup, held.handleSignal);
    const endControl = controlJob(job, null, options);
    const result = await resultOf(api, job, planned).finally(endControl);

    printJson(await documentOf(api, output.addedTo(result), planned, call));
    return exitCodeAfterSignal(result, stopSignal() ?? held.signal);
  });
}

/** Keeps a job's output for its run object. Notices are still shown as they come. */
class CollectedOutput {
  readonly #stdout = new CountingOutput(() => new JsonOutput());
  readonly #stderr = new CountingOutput(() => new JsonOutput());

  readonly handlers = {
    onStdout: this.#stdout.push,
    onStderr: this.#stderr.push,
  };

  addedTo(result: RunObject): RunObject {
    return withOutput(result, this.#stdout.collected, this.#stderr.collected);
  }

  onEvent(event: JobEvent): void {
    if (event.kind !== 'state') return;
    if (event.starts_over !== undefined) {
      this.#stdout.startOver(event.starts_over.stdout);
      this.#stderr.startOver(event.starts_over.stderr);
    }
    if (event.notice !== undefined) showNotice(event.notice);
  }
}

/** The run object, with the facts of a split run or with the steps that `--trace` asks for. */
async function documentOf(
  api: ApiClient,
  result: RunObject,
  { splitId }: PlannedJob,
  { home, options }: JobCall,
): Promise<object> {
  if (splitId !== null)
    return shownRun(withSplitFacts(result, await readSplitFacts(home, splitId)));

  const trace = options.trace === true ? await traceOf(api, result) : undefined;
  return trace === undefined ? result : { ...result, trace };
}

function foregroundSpecOf({ words, options }: JobCall, { stdin, terminal }: JobInput): JobSpec {
  const plain = jobSpecOf(words, options, stdin !== null);
  const spec = terminal === null ? plain : withTerminal(plain, terminal.stty);

  return {
    ...spec,
    // What a person has typed survives a lost link as long as a shell does.
    ...(isUserTyped() && { typed: true }),
    // `--auto` stands in for a plain command, so the processes that it leaves go on.
    ...(options.auto === true && { keeps_leftovers: true }),
  };
}

/**
 * The stdin for a job without a terminal. Null means /dev/null, which it also gets if stdin here is
 * a terminal.
 */
function pipedStdin({ n: isWithoutStdin, isShell, stdin }: JobOptions): Readable | null {
  if (isWithoutStdin === true || isNullDevice(0)) return null;
  // A shell without a terminal still reads its commands from the terminal here, as in
  // `meshwork shell | tee log`.
  const readsTerminal = isShell === true || stdin === true;
  return process.stdin.isTTY && !readsTerminal ? null : process.stdin;
}
