// The single line that meshwork may add to the output of a command for which a shim or hook stands in.
import { escapeControls, cliCommand } from '../../util/index.ts';
import type { JobSpec, RunObject } from '../../client/types.ts';
import { commandText, quote } from '../argument-bytes.ts';
import type { JobOptions } from '../job-options.ts';

const REMARKS_MAX = 5;
const COMMAND_CHARS_MAX = 200;

/**
 * Whether meshwork may print at most one line. `run --auto` stands in for a command such as
 * `make 2>&1 | tail -5`, where each line of meshwork would displace one of the command's. The limit
 * does not apply at a terminal.
 */
export const isTerse = (options: JobOptions): boolean =>
  options.auto === true && options.trace !== true && !process.stderr.isTTY;

/** Joins remarks to one line. None is cut, since a remark ends with its remedy. */
export const inOneLine = (remarks: readonly string[]): string =>
  escapeControls(remarks.join('; ').replaceAll(/\s+/g, ' '));

/** Names the whole command, since a user who typed `cargo test` would pass `--local` to cargo. */
const withCommandBeforeFlags = (text: string): string =>
  text
    .replaceAll(
      /(?<=\b(?:use|with) )--local\b/g,
      () => `\`${cliCommand('run --local -- COMMAND')}\``,
    )
    .replaceAll(/(?<=\buse )--out\b/g, () => `\`${cliCommand('run --out PATH -- COMMAND')}\``);

/**
 * For a command that has failed on a node which the user did not choose: where it ran, and how to
 * run it here. Nobody knows yet whether the node is the cause.
 */
export function failedThereText(
  node: string,
  command: JobSpec['command'],
  locks?: readonly string[],
): string {
  const line = command.kind === 'line' ? command.line : commandText(command.argv);
  // MESHWORK=off would bypass locks.
  const { prefix, words } =
    locks === undefined ? { prefix: 'MESHWORK=off', words: line } : withLocks(command, locks);

  const canBeShown =
    line.length <= COMMAND_CHARS_MAX && escapeControls(line) === line && !line.includes('`');
  const remedy = canBeShown ? `\`${prefix} ${words}\`` : `\`${prefix}\` before the command`;
  return `this ran on ${escapeControls(node)}; ${remedy} runs it here`;
}

/** What to type to run a command here, as a job that holds these locks. */
function withLocks(command: JobSpec['command'], locks: readonly string[]) {
  const lockFlags = locks.map((name) => `--lock ${quote(name)}`).join(' ');
  return {
    prefix: cliCommand(`run --local ${lockFlags} -- `).trimEnd(),
    words: command.kind === 'line' ? quote(command.line) : commandText(command.argv),
  };
}

/** The line for the end of a job; null if there is nothing to remark. */
export function endLine({ job_id: job }: RunObject, remarks: readonly string[]): string | null {
  if (remarks.length === 0) return null;
  if (remarks.length <= REMARKS_MAX) return withCommandBeforeFlags(inOneLine(remarks));
  return inOneLine([
    ...remarks.slice(0, REMARKS_MAX).map(withCommandBeforeFlags),
    `\`${cliCommand(`wait ${job}`)}\` says more`,
  ]);
}
