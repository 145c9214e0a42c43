import type { ClientEnvironment, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { nothingRun } from '../../../util/index.ts';

/**
 * Linux takes at most 128 KiB in one argument (MAX_ARG_STRLEN, execve(2)), including the closing
 * NUL.
 */
const COMMAND_BYTES_MAX = 131_071;
/** As JSON. A message to a node or to the runner holds 1 MiB, and has some fields besides. */
const REQUEST_BYTES_MAX = 1_000_000;
const SHOWN_START_CHARS_MAX = 40;

/** @throws MeshError `bad_command` if the command is empty, looks like an option or is too long */
export function checkCommand(spec: JobSpec, environment: ClientEnvironment | null): void {
  const { command } = spec;
  const fault = command.kind === 'line' ? faultOfLine(command.line) : faultOfWords(command.argv);
  if (fault !== null) throw nothingRun('bad_command', fault);

  if (Buffer.byteLength(JSON.stringify([spec, environment])) <= REQUEST_BYTES_MAX) return;
  const tooLarge = `the command and its variables have more than ${REQUEST_BYTES_MAX} bytes: put what is large in a file`;
  throw nothingRun('bad_command', tooLarge);
}

function faultOfLine(line: string): string | null {
  const tooLong = `the command is longer than ${COMMAND_BYTES_MAX} bytes, which no shell can be given: put it in a script`;
  return faultOfStart('command', line.trim()) ?? (isTooLong(line) ? tooLong : null);
}

function faultOfWords(argv: readonly string[]): string | null {
  const tooLong = `an argument is longer than ${COMMAND_BYTES_MAX} bytes`;
  return faultOfStart('program', argv[0] ?? '') ?? (argv.some(isTooLong) ? tooLong : null);
}

function faultOfStart(noun: 'command' | 'program', text: string): string | null {
  if (text.trim() === '') return `the ${noun} is empty`;
  if (!text.startsWith('-')) return null;

  const start = text.slice(0, SHOWN_START_CHARS_MAX);
  return `the ${noun} begins with "-" (${start}): options of meshwork go before \`--\``;
}

const isTooLong = (argument: string): boolean => Buffer.byteLength(argument) > COMMAND_BYTES_MAX;
