import { countOf } from '../../util/index.ts';
import { type AuditCheck, verifyAudit } from '../../client/audit.ts';
import { nullIfRefused } from '../../client/refusal.ts';
import { type CliContext, type Connect, askDaemon } from '../connect.ts';
import type { CliCommand } from '../command-context.ts';
import { printAnswer } from '../output.ts';

const EXIT_NOT_WHOLE = 1;

export function addAuditCommand(program: CliCommand): void {
  const audit = program.subcommand('audit', 'the record of who ran what on this machine (audit.log)');
  audit
    .subcommand(
      'verify',
      'find lines of audit.log that were changed, removed, inserted or moved; exit 0 if there are none',
      { isDefault: true },
    )
    .example('meshwork audit verify')
    .runs(verifyCommand);
}

/** `audit verify`. @returns 0, or EXIT_NOT_WHOLE if lines of the audit log were changed, removed, inserted or moved */
async function verifyCommand({ home, json, connect }: CliContext): Promise<number> {
  const check = await verifyAudit(home, () => lastHash(connect));
  const { segments, lines, faults, cut, gaps, more } = check;
  const ok = faults.length === 0;
  printAnswer({ json }, { ok, segments, lines, faults, cut, gaps, more }, linesOf(check, home.auditLog));
  return ok ? 0 : EXIT_NOT_WHOLE;
}

/** Hash of the last line that the daemon wrote. Null if none answers: missing lines at the end are not noticed then. */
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
  return [...notes, gaps.length === 0 ? `${path} is whole: ${size}` : `${path} is whole but for that: ${size}`];
}

const gapText = ({ segment, line, entries, since, until }: AuditCheck['gaps'][number]): string => {
  const missing = entries === 1 ? '1 entry is' : `${entries} entries are`;
  return `${segment}, line ${line} tells of a gap: ${missing} missing from ${since} to ${until}, when the log could not be written`;
};

const andMore = (count: number, what: string): string[] => (count === 0 ? [] : [`… and ${count} more lines ${what}`]);
