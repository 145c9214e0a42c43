// `meshwork split-call`, which only the catchers of a split run start. This process stands in for
// the test runner that was caught: it has the runner's folder, environment and streams, and ends
// with the runner's exit code.
import { availableParallelism } from 'node:os';
import { MeshError, setCommandHome } from '../../util/index.ts';
import { withoutJobServer } from '../../protocol/inherited-variables.ts';
import { NO_CHANGES } from '../../protocol/sync/changes.ts';
import { connectNextDaemon } from '../../client/api-client.ts';
import { isDefaultHome, resolveHome } from '../../client/daemon-control.ts';
import { environmentOf } from '../../client/job-spec.ts';
import type { CallResult } from '../../split/suites/call-result.ts';
import { byNameInPath, withoutCatchers } from '../../split/catching.ts';
import { CaughtCall, type CaughtCallOptions, runWhole } from '../../split/suites/caught-call.ts';
import {
  type Inheritance,
  readInheritance,
  TOLD_INHERITANCE,
  withInheritance,
} from '../../split/suites/inheritance.ts';
import { lineMakerOf } from '../../split/suites/rerun-line.ts';
import type { RunnerCall, Variables } from '../../split/suites/test-runner.ts';
import {
  CUSTOM_RUNNER,
  customRunner,
} from '../../split/suites/test-runners/custom/custom-runner.ts';
import { RUNNERS } from '../../split/suites/test-runners/index.ts';
import { Session, type SessionOrders } from '../../split/session.ts';
import { type CallStreams, ChildPrograms } from '../../split/suites/this-machine.ts';
import type { StopSignal } from '../../client/types.ts';
import { quote } from '../argument-bytes.ts';
import { printDimError, writeTo } from '../output/print.ts';
import { ProgressBar } from '../output/progress-bar.ts';
import { isMidLine, lendScreen, noteUnseenOutput } from '../output/screen.ts';
import { STOP_SIGNALS } from '../../platform/shared-signals.ts';

/**
 * A catcher that a signal ends can't pass it on, so this process looks this often whether its
 * parent is still there.
 */
const PARENT_CHECK_MS = 500;

/**
 * @param words as catchers/call.sh passes them
 * @returns the exit code
 */
export async function splitCallCommand(words: readonly string[]): Promise<number> {
  const [folder = '', nodeOptions = '', v8Coverage = '', name = '', count = '', ...argv] = words;
  const misuse = new MeshError(
    'bad_argument',
    'split-call is only for the catchers of `run --split`',
  );
  if (name !== CUSTOM_RUNNER && !RUNNERS.has(name)) throw misuse;
  const session = new Session(folder);
  const orders = session.readOrders();
  const runner = RUNNERS.get(name) ?? customRunner(orders.split);
  if (runner === undefined) throw misuse;
  const given = {
    ...process.env,
    NODE_OPTIONS: nodeOptions,
    NODE_V8_COVERAGE: v8Coverage || undefined,
    [TOLD_INHERITANCE]: undefined,
  };
  const call = callOf(argv.slice(0, Number(count)), argv.slice(Number(count)), given, orders);
  const streams = ownStreams();
  const inheritance = readInheritance(process.env);
  const here = new ChildPrograms(call, session.makeScratchFolder(), streams, inheritance);
  onStop(inheritance, (signal) => here.stop(signal));
  if (!runner.runsTests(call)) return here.show([...call.program, ...call.args]);

  const lineOf = lineMakerOf(call, orders);
  const noted = { cwd: call.cwd, line: lineOf(runner.typedAs(call)) };
  session.noteCall({ ...noted, result: null });
  const result = await resultOf({ runner, call, here, streams }, orders).finally(() =>
    streams.showProgress(null),
  );
  const cases = result.cases?.map((test) => {
    if (test.status !== 'failed') return test;
    return {
      ...test,
      rerun: test.unit === '' ? noted.line : lineOf(runner.wordsToRunAlone(call, test)),
    };
  });
  session.noteCall({ ...noted, result: { ...result, cases: cases ?? null } });
  return result.exitCode;
}

function callOf(
  program: readonly string[],
  args: readonly string[],
  given: Variables,
  orders: SessionOrders,
): RunnerCall {
  // Tools such as turbo drop the job's id, by which the daemon knows that the parts are nested in
  // that job.
  const withJob = { ...given, MESHWORK_JOB_ID: orders.job ?? undefined };
  const env = withoutJobServer(withoutCatchers(withJob), availableParallelism);
  const [first = '', ...rest] = program;
  const portable = byNameInPath(first, env, orders.root);
  return { program: [portable.program, ...rest], args, cwd: process.cwd(), env: portable.env };
}

type CallParts = Pick<CaughtCallOptions, 'runner' | 'call' | 'here' | 'streams'>;

async function resultOf(parts: CallParts, orders: SessionOrders): Promise<CallResult> {
  const { call } = parts;
  const { inheritance } = parts.here;
  // A client sends its process's environment along with its jobs.
  for (const [name, value] of Object.entries(call.env)) {
    if (value === undefined) delete process.env[name];
    else process.env[name] = value;
  }
  const home = resolveHome(orders.home, process.env);
  setCommandHome(isDefaultHome(home) ? null : quote(home.path));
  const named = orders.namedVariables.filter((name) => call.env[name] !== undefined);
  const spec = {
    ...withInheritance(orders.spec, inheritance),
    cwd: call.cwd,
    ...environmentOf(named, call.env, '--env'),
  };
  let caught: CaughtCall;
  const connecting = connectNextDaemon(home);
  try {
    try {
      caught = await CaughtCall.prepare({
        ...parts,
        api: await connecting,
        home,
        spec,
        root: orders.root,
        isIndependent: orders.split.independent,
      });
    } catch (error) {
      if (error instanceof MeshError) return await resultWithoutDaemon(parts, error);
      throw error;
    }
    onStop(inheritance, (signal) => caught.cancel(signal));
    return await caught.run();
  } finally {
    await Promise.allSettled([connecting.then((api) => api.close())]);
  }
}

async function resultWithoutDaemon(
  { runner, call, here }: CallParts,
  error: MeshError,
): Promise<CallResult> {
  const { exitCode, report, ranNoTest } = await runWhole(runner, call, here);
  return {
    exitCode,
    ranNoTest,
    noun: 'file',
    units: report?.ran.size ?? 0,
    cases: report?.cases.map((one) => ({ ...one, node: '' })) ?? null,
    notices: [`the suite runs whole: ${error.message}`],
    parts: [],
    places: [],
    changes: NO_CHANGES,
    aloneMs: null,
  };
}

/**
 * Calls `stop` for each signal that the caller does not ignore. They often come twice: to the process
 * group, and passed on by a package manager.
 */
function onStop({ ignoredSignals }: Inheritance, stop: (signal: StopSignal) => void): void {
  for (const signal of STOP_SIGNALS) {
    const isIgnored = ignoredSignals.some((name) => `SIG${name}` === signal);
    process.on(signal, () => isIgnored || stop(signal));
  }
  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    stop('SIGTERM');
  }, PARENT_CHECK_MS).unref();
}

function ownStreams(): CallStreams {
  const bar = process.stderr.isTTY ? new ProgressBar(process.stderr) : null;
  // The user's command has had these streams so far.
  lendScreen();
  noteUnseenOutput();
  return {
    // If the output's reader has gone, the suite still runs to its verdict.
    write: async (stream, bytes) =>
      void (await Promise.allSettled([writeTo(process[stream], bytes)])),
    announce: printDimError,
    showProgress: (line) => {
      if (line === null) lendScreen();
      else if (!isMidLine()) bar?.show(() => line, null, false);
    },
  };
}
