import { pause } from '../platform/pause.ts';
import { type AuditCheck, checkAudit } from '../mesh/audit/audit-chain.ts';
import type { Home } from '../settings/home-paths.ts';

export type { AuditCheck } from '../mesh/audit/audit-chain.ts';

/** Long enough for the daemon to finish a line that it is writing. */
const WRITING_MS = 50;
const TRIES_MAX = 5;

/**
 * Checks the audit log.
 * @param lastWritten asks the daemon for the hash of its last line; null without an answer
 */
export async function verifyAudit(
  { auditLog }: Home,
  lastWritten: () => Promise<string | null>,
): Promise<AuditCheck> {
  for (let tries = 1; ; tries++) {
    const written = await lastWritten();
    const check = checkAudit(auditLog, { written });
    // A real fault persists, but a half-written line is complete after a pause.
    const mayBeWriting = check.endsCut || (written !== null && check.faults.length > 0);
    if (!mayBeWriting || tries === TRIES_MAX) return check;
    await pause(WRITING_MS);
  }
}
