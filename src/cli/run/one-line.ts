// The single line that meshwork may add to the output of a command for which a shim or hook stands in.
import { countOf, escapeControls, cliCommand } from '../../util/index.ts';
import { changeCounts } from '../../client/run-reports.ts';
import type { JobSpec, RunObject } from '../../client/types.ts';
import { commandText, quote } from '../argument-bytes.ts';
import type { JobOptions } from '../job-options.ts';

const LINE_CHARS_MAX = 150;
const COMMAND_CHARS_MAX = 200;

/**
 * Whether meshwork may print at most one line. `run --auto` stands in for a command such as
 * `make 2>&1 | tail -5`, where each line of meshwork would displace one of the command's. The limit
 * does not apply at a terminal.
 */
export const isTerse = (options: JobOptions): boolean =>
  options.auto === true && options.trace !== true && !process.stderr.isTTY;

/** Joins remarks to a short line. If they don't fit, it ends with `whereToReadAll`. */
export function inOneLine(
  remarks: readonly string[],
  whereToReadAll: string,
  charsMax = LINE_CHARS_MAX,
): string {
  const line = escapeControls(remarks.join('; ').replaceAll(/\s+/g, ' '));
  const chars = Array.from(line);
  if (chars.length <= charsMax) return line;

  const ending = `… ${whereToReadAll}`;
  const fitting = chars.slice(0, charsMax - ending.length).join('');
  return `${wholeClauses(line, fitting.length)}${ending}`;
}

/**
 * A line is not cut after clauses that fill less than this share of it. Those, such as "ran here",
 * only lead up to what the reader needs.
 */
const CLAUSES_SHARE_MIN = 0.2;

/**
 * The text up to the last end of a clause that fits, or else of a word. A command in backquotes is
 * never cut.
 */
function wholeClauses(text: string, lengthMax: number): string {
  const masked = text
    .replaceAll(/`[^`]*`/g, (command) => '`'.repeat(command.length))
    .slice(0, lengthMax + 1);

  const [clauses = ''] = /^.+(?=[,;:.] )/.exec(masked) ?? [];
  if (clauses.length >= lengthMax * CLAUSES_SHARE_MIN) return text.slice(0, clauses.length);

  const [words] = /^.+(?= )/.exec(masked) ?? [];
  return text.slice(0, words?.length ?? lengthMax);
}

/**
 * Says that a command failed on a node that the user did not choose, and how to run it here: the
 * node may be why.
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
  return `this failed on ${escapeControls(node)}, not on this machine; ${remedy} runs it here`;
}

/** What to type to run a command here, as a job that holds these locks. */
function withLocks(command: JobSpec['command'], locks: readonly string[]) {
  const lockFlags = locks.map((name) => `--lock ${quote(name)}`).join(' ');
  return {
    prefix: cliCommand(`run --local ${lockFlags} -- `).trimEnd(),
    words: command.kind === 'line' ? quote(command.line) : commandText(command.argv),
  };
}

/**
 * The line for the end of a job; null if there is nothing to remark. Conflicts and held changes
 * take the place of all `remarks`, so that they are never cut off.
 */
export function endLine(result: RunObject, remarks: readonly string[]): string | null {
  const whereToReadAll = `\`meshwork wait ${result.job_id}\` says more`;
  const unapplied = unappliedText(result.changes);
  if (unapplied === null) return remarks.length === 0 ? null : inOneLine(remarks, whereToReadAll);

  const ending = `: ${whereToReadAll}`;
  const fitting = inOneLine([unapplied], '', LINE_CHARS_MAX - ending.length);
  return `${fitting.trimEnd()}${ending}`;
}

/** Such as `2 conflicts and 1 change held back (a, b, c)`; null if there is neither. */
function unappliedText(changes: RunObject['changes']): string | null {
  const { conflicts, heldBack } = changeCounts(changes);
  const counts: string[] = [];
  if (conflicts > 0) counts.push(countOf(conflicts, 'conflict'));
  if (heldBack > 0) counts.push(`${countOf(heldBack, 'change')} held back`);
  if (counts.length === 0) return null;

  const paths = [...changes.conflicts, ...changes.held_back];
  return `${counts.join(' and ')} (${paths.join(', ')})`;
}
