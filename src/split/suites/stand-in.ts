// The process to which a catcher hands the call of a test runner. It stands in for that program: it
// has its folder, environment and streams, and ends with its exit code.
import { availableParallelism } from 'node:os';
import { connectNextDaemon } from '../../client/api-client.ts';
import { isDefaultHome, resolveHome } from '../../client/daemon-control.ts';
import { environmentOf } from '../../client/job-spec.ts';
import type { ApiClient, JobSpec } from '../../client/types.ts';
import { withoutJobServer } from '../../protocol/jobs/inherited-variables.ts';
import { hasCode, MeshError, quoteArgument, setCommandHome } from '../../util/index.ts';
import { Session, type SessionOrders } from '../session.ts';
import { byNameInPath, type Variables } from '../variables.ts';
import type { CallResult } from './call-result.ts';
import { onStop, readCatcherCall } from './catcher-call.ts';
import { CaughtCall, type CaughtCallOptions } from './caught-call.ts';
import { readInheritance, withInheritance } from './inheritance.ts';
import { lineMakerOf } from './rerun-line.ts';
import type { TestCase, TestRunner, TestRunnerCall } from './test-runner.ts';
import { CUSTOM_TEST_RUNNER, customTestRunner } from './test-runners/custom/custom.ts';
import { TEST_RUNNERS } from './test-runners/index.ts';
import { type CallStreams, ChildPrograms, type LocalCall } from './this-machine.ts';
import { runUnplanned } from './unplanned-run.ts';

interface Handover {
  readonly session: Session;
  readonly orders: SessionOrders;
  readonly testRunner: TestRunner;
  readonly call: TestRunnerCall;
}

/**
 * @param words as catchers/call.sh passes them
 * @returns null if they name no test runner
 */
export function readHandover(words: readonly string[]): Handover | null {
  const { folder, name, call } = readCatcherCall(words);
  if (name !== CUSTOM_TEST_RUNNER && !TEST_RUNNERS.has(name)) return null;

  const session = new Session(folder);
  const orders = session.readOrders();
  const testRunner = TEST_RUNNERS.get(name) ?? customTestRunner(orders.split);
  if (testRunner === undefined) return null;

  return { session, orders, testRunner, call: callForParts(call, orders) };
}

function callForParts(call: TestRunnerCall, orders: SessionOrders): TestRunnerCall {
  // Tools such as turbo drop the job's id, by which the daemon knows that the parts are nested in
  // that job.
  const withJob = { ...call.env, MESHWORK_JOB_ID: orders.job ?? undefined };
  const env = withoutJobServer(withJob, availableParallelism);

  const [first = '', ...rest] = call.program;
  const portable = byNameInPath(first, env, orders.root);
  return { ...call, program: [portable.program, ...rest], env: portable.env };
}

/**
 * Brings the call to its end, and notes its result in the session.
 * @returns the exit code
 */
export async function standIn(
  { session, orders, testRunner, call }: Handover,
  streams: CallStreams,
): Promise<number> {
  const inheritance = readInheritance(process.env);
  const here = new ChildPrograms(call, session.makeScratchFolder(), streams, inheritance);
  onStop(inheritance, (signal) => here.stop(signal));
  if (!testRunner.runsTests(call)) return here.show([...call.program, ...call.args]);

  const lineFor = lineMakerOf(call, orders);
  const noted = { cwd: call.cwd, line: lineFor(testRunner.typedAs(call)) };
  session.noteCall({ ...noted, result: null });

  const caught = { testRunner, call, here, streams };
  const result = await resultOf(caught, orders).finally(() => streams.showProgress(null));

  const rerunLineOf = (test: TestCase): string =>
    test.unit === '' ? noted.line : lineFor(testRunner.wordsToRunAlone(call, test));
  session.noteCall({ ...noted, result: withRerunLines(result, rerunLineOf) });
  return result.exitCode;
}

async function resultOf(caught: LocalCall, orders: SessionOrders): Promise<CallResult> {
  adoptVariables(caught.call.env);
  const home = resolveHome(orders.home, process.env);
  setCommandHome(isDefaultHome(home) ? null : quoteArgument(home.path));
  const { root, split } = orders;
  const ofRun = { home, root, spec: specOf(caught, orders), isIndependent: split.independent };

  let connected: ConnectedCall;
  try {
    connected = await prepareCall({ ...caught, ...ofRun }).catch((error: unknown) => {
      // A restart of the daemon cuts the requests that are under way.
      if (hasCode(error, 'lost', 'daemon_restarting')) return prepareCall({ ...caught, ...ofRun });
      throw error;
    });
  } catch (error) {
    if (error instanceof MeshError) return runUnplanned(caught, ofRun.spec, error.message);
    throw error;
  }

  const { api, prepared } = connected;
  onStop(caught.here.inheritance, (signal) => prepared.cancel(signal));
  return prepared.run().finally(() => api.close());
}

interface ConnectedCall {
  readonly api: ApiClient;
  readonly prepared: CaughtCall;
}

async function prepareCall(options: Omit<CaughtCallOptions, 'api'>): Promise<ConnectedCall> {
  const api = await connectNextDaemon(options.home);
  try {
    return { api, prepared: await CaughtCall.prepare({ ...options, api }) };
  } catch (error) {
    api.close();
    throw error;
  }
}

/** A client sends its process's environment along with its jobs, so that has to be the call's. */
function adoptVariables(env: Variables): void {
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined) delete process.env[name];
    else process.env[name] = value;
  }
}

/** The job as the user described it, with the call's folder, variables and inheritance. */
function specOf({ call, here }: LocalCall, orders: SessionOrders): JobSpec {
  const named = orders.namedVariables.filter((name) => call.env[name] !== undefined);
  return {
    ...withInheritance(orders.spec, here.inheritance),
    cwd: call.cwd,
    ...environmentOf(named, call.env, '--env'),
  };
}

function withRerunLines(result: CallResult, rerunLineOf: (test: TestCase) => string): CallResult {
  const cases = result.cases?.map((test) =>
    test.status === 'failed' ? { ...test, rerun: rerunLineOf(test) } : test,
  );
  return { ...result, cases: cases ?? null };
}
