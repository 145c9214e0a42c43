// `meshwork doctor` and `meshwork audit`, which look for faults and change nothing.
import { countOf, escapeControls } from '../../util/index.ts';
import type { Check } from '../../client/types.ts';
import {
  askDaemon,
  type CliCommand,
  type CliContext,
  type Connect,
  type Examine,
} from '../command-context.ts';
import {
  colourWanted,
  printAnswer,
  printJson,
  printLine,
  terminalColumns,
} from '../output/print.ts';
import { onSignal } from '../run/exit-code.ts';
import { displayWidth, type Paint, painter, wrapped } from '../output/text-table.ts';
import { type AuditCheck, verifyAudit } from '../../client/audit.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

const EXIT_FAULTS = 1;
const MARK = '! ';
const GAP = '  ';

export function addDoctorCommand(program: CliCommand, examine: Examine): void {
  program
    .subcommand(
      'doctor',
      'look for faults of this machine and its peers, and show how to mend them; changes nothing',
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
  tries: boolean,
): Promise<number> {
  const trial = tries ? new AbortController() : null;
  const interrupted = trial === null ? null : onSignal(() => trial.abort());
  const checks = await examine(home, trial?.signal ?? null);
  const signal = interrupted?.() ?? null;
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

/**
 * The output of `doctor`: each check under its node's name, with its remedy. Wraps to `columns`,
 * unless null.
 */
export function doctorView(checks: readonly Check[], columns: number | null, paint: Paint): string {
  const width = Math.max(...checks.map(({ name }) => displayWidth(name)));
  const indent = ' '.repeat(width + MARK.length + GAP.length);
  const widthLeft = columns === null ? null : columns - indent.length;
  const lines: string[] = [];
  for (const [at, { name, node, ok, found, remedy }] of checks.entries()) {
    if (node !== checks[at - 1]?.node)
      lines.push(...(at === 0 ? [] : ['']), paint('bold', escapeControls(node)));
    const label = `${ok ? '  ' : MARK}${name}${' '.repeat(width - displayWidth(name))}`;
    const text = wrapped(escapeControls(found), widthLeft).replaceAll('\n', `\n${indent}`);
    lines.push(`${ok ? label : paint('red', label)}${GAP}${text}`);
    // A remedy is never wrapped, since users copy it.
    if (remedy !== null) lines.push(`${indent}${paint('green', `→ ${escapeControls(remedy)}`)}`);
  }
  return [...lines, '', closingLineOf(checks)].join('\n');
}

const EXIT_TAMPERED = 1;

export function addAuditCommand(program: CliCommand): void {
  const audit = program.subcommand(
    'audit',
    'the record of who ran what on this machine (audit.log)',
  );
  audit
    .subcommand(
      'verify',
      'find lines of audit.log that were changed, removed, inserted or moved; exit 0 if there are none',
      { isDefault: true },
    )
    .example('meshwork audit verify')
    .runs(verifyCommand);
}

async function verifyCommand({ home, json, connect }: CliContext): Promise<number> {
  const check = await verifyAudit(home, () => lastHash(connect));
  const { segments, lines, faults, cut, gaps, more } = check;
  const ok = faults.length === 0;
  printAnswer(
    { json },
    { ok, segments, lines, faults, cut, gaps, more },
    linesOf(check, home.auditLog),
  );
  return ok ? 0 : EXIT_TAMPERED;
}

/**
 * The hash of the daemon's last audit line. Null if no daemon answers; a truncated log then goes
 * unnoticed.
 */
const lastHash = (connect: Connect): Promise<string | null> =>
  askDaemon(connect, 'doctor', {}).then((report) => report.audit_last, nullIfRefused);

function linesOf({ segments, lines, faults, cut, gaps, more }: AuditCheck, path: string): string[] {
  const size = `${countOf(lines, 'line')} in ${countOf(segments, 'file')}`;
  const notes = [
    ...cut.map((line) => `${line} was cut off by a crash or a full disk; nobody changed it`),
    ...andMore(more.cut, 'cut off'),
    ...gaps.map(gapText),
    ...andMore(more.gaps, 'behind gaps'),
    ...faults.map(({ found }) => `! ${found}`),
    ...andMore(more.faults, 'changed, missing, inserted or moved'),
  ];
  if (faults.length > 0) {
    const why = 'somebody edited it, or its disk has a fault';
    const end = `${path} is not whole (${size}): ${why}. It no longer proves who ran what here; a backup of it may`;
    return [...notes, end];
  }
  return [
    ...notes,
    gaps.length === 0 ? `${path} is whole: ${size}` : `${path} is whole but for that: ${size}`,
  ];
}

const gapText = ({ segment, line, entries, since, until }: AuditCheck['gaps'][number]): string => {
  const missing = entries === 1 ? '1 entry is' : `${entries} entries are`;
  return `${segment}, line ${line} tells of a gap: ${missing} missing from ${since} to ${until}, when the log could not be written`;
};

const andMore = (count: number, what: string): string[] =>
  count === 0 ? [] : [`… and ${count} more lines ${what}`];
