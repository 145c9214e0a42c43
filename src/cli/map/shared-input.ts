// The stdin of `run --on all`. With `--stdin` it is read to its end before any job starts, so each
// node gets all of it at its own pace, and an input that breaks off reaches none.
import { fstatSync } from 'node:fs';
import { Readable } from 'node:stream';
import { cliCommand, messageOf, MIB, nothingRun } from '../../util/index.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { isPipeOrSocket } from '../../platform/shared-streams.ts';
import { badArgument } from '../bad-arguments.ts';
import { printDimError } from '../output/print.ts';

/** The input is kept in memory, once for all nodes. */
const INPUT_MIB_MAX = 256;

/**
 * @returns a function that gives a new stream of it at each call
 * @throws MeshError `limit`, `io`
 */
export async function readSharedInput(): Promise<() => Readable> {
  if (process.stdin.isTTY) printDimError('type the input for all nodes; Ctrl-D ends it');

  const chunks: Buffer[] = [];
  let totalBytes = 0;
  try {
    for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      totalBytes += chunk.byteLength;
      if (totalBytes > INPUT_MIB_MAX * MIB) break;
    }
  } catch (error) {
    throw nothingRun('io', `stdin cannot be read here (${messageOf(error)})`);
  }

  if (totalBytes <= INPUT_MIB_MAX * MIB) return () => Readable.from(chunks);
  throw nothingRun(
    'limit',
    `the input has more than ${INPUT_MIB_MAX} MiB, which is the most for --on all: send it to one node at a time, with \`${cliCommand('run --on NODE')}\``,
  );
}

/**
 * The input of these jobs is left alone, since it may be that of a `while read` loop. Only `--on all`
 * refuses every line that writes a file, since the others are often started as `make > log` in one.
 * @throws MeshError `bad_argument` if there is an input, and it seems to be meant for the command
 */
export async function refuseDroppedInput(
  command: Command,
  way: '--on all' | '--background' | 'map',
): Promise<void> {
  if (!isPipeOrSocket(0) && !fstatSync(0).isFile()) return;

  // The bundle of the quick commands lacks the shell parser, so src/cli.ts chooses another one.
  const { readerOfInput, writerOfInput } = await import('../../commands/rules/input-readers.ts');
  const reader = way === '--on all' ? readerOfInput(command) : writerOfInput(command);
  if (reader === null) return;
  const remedy =
    way === '--on all'
      ? 'add --stdin to give it to each node, or -n'
      : 'put it into a file of the project, or add </dev/null';
  throw badArgument(
    `\`${reader}\` would get an empty input, since ${way} does not pass stdin on: ${remedy} if an empty one is meant`,
  );
}
