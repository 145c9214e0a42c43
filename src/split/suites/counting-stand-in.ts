// The process to which the catcher of `../counting.ts` hands a call of go. It prints what that call
// would, ends with its exit code, and notes how many tests it has skipped.
import { appendFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { Readable } from 'node:stream';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { systemCodeOf } from '../../util/index.ts';
import { COUNTS_FILE } from '../counting.ts';
import { onStop, readCatcherCall } from './catcher-call.ts';
import { readInheritance } from './inheritance.ts';
import { countedCallOf, CountedOutput, type Printed } from './test-runners/go/counted-run.ts';
import { type CallStreams, ChildPrograms } from './this-machine.ts';

/**
 * @param words as catchers/call.sh passes them
 * @param streams its `write` rejects if it fails
 * @returns the exit code
 */
export async function standInToCount(
  words: readonly string[],
  streams: CallStreams,
): Promise<number> {
  const { call: caught } = readCatcherCall(words);
  const { [COUNTS_FILE]: file = '', ...env } = caught.env;
  const call = { ...caught, env };
  const here = new ChildPrograms(call, tmpdir(), streams, readInheritance(process.env));
  onStop(here.inheritance, (signal) => here.stop(signal));

  const counted = await countedCallOf(call, here);
  if (counted === null) return here.show([...call.program, ...call.args]);

  const output = new CountedOutput(counted);
  let hasLostReader = false;
  const exitCode = await here.showThrough(counted.words, async (events) => {
    hasLostReader = !(await print(events, output, here));
  });
  appendFileSync(file, `${output.skipped}\n`);
  return hasLostReader ? signalExitCode('SIGPIPE') : exitCode;
}

/** @returns false if the reader has gone. Go's own stdout is closed then, so its next write ends it */
async function print(
  events: Readable,
  output: CountedOutput,
  here: ChildPrograms,
): Promise<boolean> {
  try {
    for await (const line of linesIn(events)) await printIfAny(output.take(line), here);
    await printIfAny(output.end(), here);
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EPIPE') return false;
    throw error;
  }
}

async function printIfAny({ stream, text }: Printed, here: ChildPrograms): Promise<void> {
  if (text !== '') await here.write(stream, text);
}

/** `node:readline` would also end a line at other characters than a newline. */
async function* linesIn(stream: Readable): AsyncGenerator<string> {
  let unended = '';
  for await (const chunk of stream.setEncoding('utf8')) {
    const lines = `${unended}${chunk}`.split('\n');
    unended = lines.pop() ?? '';
    yield* lines;
  }
}
