import { countOf } from '../../util/index.ts';
import { askDaemon, type CliCommand, type CliContext, type Connect } from '../command-context.ts';
import { printAnswer } from '../output/print.ts';
import { type AuditCheck, verifyAudit } from '../../client/audit.ts';
import { nullIfRefused } from '../../client/run-reports.ts';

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
  const verdict = gaps.length === 0 ? 'is whole' : 'is whole but for that';
  return [...notes, `${path} ${verdict}: ${size}`];
}

const gapText = ({ segment, line, entries, since, until }: AuditCheck['gaps'][number]): string => {
  const missing = countOf(entries, 'entry is', 'entries are');
  return `${segment}, line ${line} tells of a gap: ${missing} missing from ${since} to ${until}, when the log could not be written`;
};

const andMore = (count: number, what: string): string[] =>
  count === 0 ? [] : [`… and ${count} more lines ${what}`];
