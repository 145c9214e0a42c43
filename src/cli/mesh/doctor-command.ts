import { escapeControls, ID_CHARS_SHOWN } from '../../util/index.ts';
import type { Check } from '../../client/types.ts';
import type { CliCommand, CliContext, Examine } from '../command-context.ts';
import { colourWanted, printJson, printLine, terminalColumns } from '../output/print.ts';
import { onSignal } from '../run/exit-code.ts';
import { displayWidth, type Paint, painter, wrapped } from '../output/text-table.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

const EXIT_FAULTS = 1;
const FAULT_SIGN = '! ';
const GAP = '  ';

export function addDoctorCommand(program: CliCommand, examine: Examine): void {
  program
    .subcommand(
      'doctor',
      'look for faults of this machine and its peers, and show how to fix them; changes nothing',
    )
    .option(
      '--try',
      'also run a tiny project on each node: files there and back, exit code, stdin, terminal, cancel',
    )
    .example('meshwork doctor --try')
    .runs((context, options: { try?: boolean }) =>
      doctorCommand(context, examine, options.try === true),
    );
}

async function doctorCommand(
  { home, json }: CliContext,
  examine: Examine,
  wantsTrial: boolean,
): Promise<number> {
  const trial = wantsTrial ? new AbortController() : null;
  const firstSignal = trial === null ? null : onSignal(() => trial.abort());
  const checks = await examine(home, trial?.signal ?? null);
  const signal = firstSignal?.() ?? null;
  if (signal !== null) return signalExitCode(signal);

  const ok = checks.every((check) => check.ok);
  if (json) printJson({ ok, checks });
  else printLine(doctorView(checks, terminalColumns(), painter(colourWanted())));
  return ok ? 0 : EXIT_FAULTS;
}

function closingLineOf(checks: readonly Check[]): string {
  const faults = checks.filter(({ ok }) => !ok).length;
  if (faults > 0) return `${faults} of ${checks.length} checks found a fault.`;
  const advised = checks.filter(({ remedy }) => remedy !== null).length;
  return advised === 0 ? 'All is well.' : 'All is well. Lines with → are advice.';
}

const headingOf = ({ node, node_id: id }: Check): string =>
  id === undefined ? node : `${node} (${id.slice(0, ID_CHARS_SHOWN)})`;

/**
 * The output of `doctor`: each check under its node's name, with its remedy. Wraps to `columns`,
 * unless null.
 */
export function doctorView(checks: readonly Check[], columns: number | null, paint: Paint): string {
  const nameWidth = Math.max(...checks.map(({ name }) => displayWidth(name)));
  const indent = ' '.repeat(nameWidth + FAULT_SIGN.length + GAP.length);
  const textWidth = columns === null ? null : columns - indent.length;

  const headings = checks.map(headingOf);
  const lines: string[] = [];
  for (const [at, { name, ok, found, remedy }] of checks.entries()) {
    if (headings[at] !== headings[at - 1]) {
      if (at > 0) lines.push('');
      lines.push(paint('bold', escapeControls(headings[at] ?? '')));
    }

    const label = `${ok ? '  ' : FAULT_SIGN}${name}${' '.repeat(nameWidth - displayWidth(name))}`;
    const text = wrapped(escapeControls(found), textWidth).replaceAll('\n', `\n${indent}`);
    lines.push(`${ok ? label : paint('red', label)}${GAP}${text}`);
    // A remedy is never wrapped, since users copy it.
    if (remedy !== null) lines.push(`${indent}${paint('green', `→ ${escapeControls(remedy)}`)}`);
  }
  return [...lines, '', closingLineOf(checks)].join('\n');
}
