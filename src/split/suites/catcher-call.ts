// What a process that stands in for a test runner gets from its catcher: the call, and signals.
import type { StopSignal } from '../../client/types.ts';
import { STOP_SIGNALS } from '../../platform/shared-signals.ts';
import { withoutCatchers } from '../catching.ts';
import { type Inheritance, TOLD_INHERITANCE } from './inheritance.ts';
import type { TestRunnerCall } from './test-runner.ts';

/**
 * A catcher that a signal ends can't pass it on, so this process looks this often whether its
 * parent is still there.
 */
const PARENT_CHECK_MS = 500;

interface CatcherCall {
  /** The folder of the script `call`. */
  readonly folder: string;
  /** That of the test runner. */
  readonly name: string;
  readonly call: TestRunnerCall;
}

/** @param words as catchers/call.sh passes them */
export function readCatcherCall(words: readonly string[]): CatcherCall {
  const [folder = '', nodeOptions = '', v8Coverage = '', name = '', count = '', ...argv] = words;
  const env = withoutCatchers({
    ...process.env,
    NODE_OPTIONS: nodeOptions,
    NODE_V8_COVERAGE: v8Coverage || undefined,
    [TOLD_INHERITANCE]: undefined,
  });
  const program = argv.slice(0, Number(count));
  const args = argv.slice(program.length);
  return { folder, name, call: { program, args, cwd: process.cwd(), env } };
}

/**
 * Calls `stop` for each signal that the caller does not ignore. They often come twice: to the
 * process group, and passed on by a package manager.
 */
export function onStop({ ignoredSignals }: Inheritance, stop: (signal: StopSignal) => void): void {
  for (const signal of STOP_SIGNALS) {
    const isIgnored = ignoredSignals.some((name) => `SIG${name}` === signal);
    process.on(signal, () => {
      if (!isIgnored) stop(signal);
    });
  }

  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    stop('SIGTERM');
  }, PARENT_CHECK_MS).unref();
}
