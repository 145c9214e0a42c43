// `run --auto` stands in for a command that was typed without it, such as `make 2>&1 | tail -5`. Each line of meshwork
// would take the place of one of that command's, so outside of a terminal there is at most one.
import { escapeControls, ownCommand, countOf } from '../../util/index.ts';
import { quote } from '../argument-bytes.ts';
import { changeCounts } from '../../client/changes.ts';
import type { JobSpec, RunObject } from '../../client/types.ts';
import type { JobOptions } from '../job-options.ts';
import { commandText } from '../map/map-arguments.ts';

const LINE_CHARS_MAX = 150;
const COMMAND_CHARS_MAX = 200;

export const saysOneLine = (options: JobOptions): boolean =>
  options.auto === true && options.trace !== true && !process.stderr.isTTY;

/** Joins remarks to a short line. If they don't fit, it ends with `whereAll`, which says where to read them. */
export function inOneLine(remarks: readonly string[], whereAll: string, charsMax = LINE_CHARS_MAX): string {
  const chars = Array.from(escapeControls(remarks.join('; ').replaceAll(/\s+/g, ' ')));
  if (chars.length <= charsMax) return chars.join('');
  return `${wholeClauses(chars.join(''), chars.slice(0, charsMax - whereAll.length - 2).join('').length)}… ${whereAll}`;
}

/** The text up to the last end of a clause that fits, or else of a word. A command in backquotes is never cut. */
function wholeClauses(text: string, lengthMax: number): string {
  const masked = text.replaceAll(/`[^`]*`/g, (command) => '`'.repeat(command.length)).slice(0, lengthMax + 1);
  const [kept] = /^.+(?=[,;:.] )/.exec(masked) ?? /^.+(?= )/.exec(masked) ?? [];
  return text.slice(0, kept?.length ?? lengthMax);
}

/** Says that a command failed on a node that nobody had asked for, since the cause may lie in that machine. */
export function failedThereText(node: string, command: JobSpec['command'], locks?: readonly string[]): string {
  const line = command.kind === 'line' ? command.line : commandText(command.argv);
  const fits = line.length <= COMMAND_CHARS_MAX && escapeControls(line) === line && !line.includes('`');
  // MESHWORK=off would bypass the locks.
  const named = locks?.map((name) => `--lock ${quote(name)}`).join(' ');
  const start = named === undefined ? 'MESHWORK=off' : ownCommand(`run --local ${named} -- `).trimEnd();
  const words = named !== undefined && command.kind === 'line' ? quote(line) : line;
  const remedy = fits ? `\`${start} ${words}\`` : `\`${start}\` before the command`;
  return `this failed on ${escapeControls(node)}, not on this machine; ${remedy} runs it here`;
}

/** The line for the end of a job; null if there is nothing to remark. Conflicts and held changes are never cut off. */
export function endLine(result: RunObject, remarks: readonly string[]): string | null {
  const { conflicts, heldBack } = changeCounts(result.changes);
  const whereAll = `\`meshwork wait ${result.job_id}\` says more`;
  const missing = [
    ...(conflicts > 0 ? [countOf(conflicts, 'conflict')] : []),
    ...(heldBack > 0 ? [`${countOf(heldBack, 'change')} held back`] : []),
  ];
  if (missing.length === 0) return remarks.length === 0 ? null : inOneLine(remarks, whereAll);
  const paths = [...result.changes.conflicts, ...result.changes.held_back];
  const what = `${missing.join(' and ')} (${paths.join(', ')})`;
  return `${inOneLine([what], '', LINE_CHARS_MAX - whereAll.length - 2).trimEnd()}: ${whereAll}`;
}
