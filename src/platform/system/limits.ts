// Reads the resource limits (`ulimit`) of processes, so that a command can get the limits that its
// submitter has set.
import { type Limits, ULIMITS, limitsToCarry, UNLIMITED } from '../../util/index.ts';
import { NO_ACCESS, textIn } from '../files/if-there.ts';
import { system } from './this-system.ts';

const amountOf = (text: unknown): number =>
  Number.isSafeInteger(Number(text)) ? Number(text) : UNLIMITED;

/** The limits of a process by /proc; null if the system does not tell them. */
export function limitsOf(pid: number | 'self'): Limits | null {
  const text = textIn(`/proc/${pid}/limits`, NO_ACCESS) ?? '';
  if (text === '') return null;

  // A row reads `Max open files    1024    524288    files`.
  const nameOf = (row: string): string | undefined => /^Max (.*?) {2}/.exec(row)?.[1];
  const columnsByName = new Map(text.split('\n').map((row) => [nameOf(row), row.split(/ {2,}/)]));
  return Object.fromEntries(
    Object.entries(ULIMITS).map(([option, { name }]) => {
      const [, soft, hard] = columnsByName.get(name) ?? [];
      return [option, { soft: amountOf(soft), hard: amountOf(hard) }];
    }),
  );
}

/**
 * Without /proc, the diagnostic report of Node.js is the only way to learn the limits without
 * starting a process.
 */
function reportedLimits(): Limits {
  // The report would otherwise ask the name service about each socket.
  Object.assign(process.report, { excludeNetwork: true });
  const { userLimits = {} } = process.report.getReport() as {
    userLimits?: Record<string, Limits[string]>;
  };
  return Object.fromEntries(
    Object.entries(ULIMITS).map(([option, { reported }]) => {
      const limit = Object.entries(userLimits).find(([key]) => key.startsWith(reported))?.[1];
      return [option, { soft: amountOf(limit?.soft), hard: amountOf(limit?.hard) }];
    }),
  );
}

let own: Limits | undefined;
export const ownLimits = (): Limits =>
  (own ??= (system.hasProc ? limitsOf('self') : null) ?? reportedLimits());

let carried: ReturnType<typeof limitsToCarry> | undefined;

/** The limits that the caller of this process has set, and that its commands therefore get. */
export function callersLimits(): ReturnType<typeof limitsToCarry> {
  carried ??= system.hasProc
    ? limitsToCarry(ownLimits(), limitsOf(process.ppid), limitsOf(parentOfSession()))
    : limitsToCarry(ownLimits(), null, null);
  return carried;
}

/**
 * The session's parent, such as a terminal or sshd, has the default limits. Differences are the
 * user's choice.
 */
function parentOfSession(): number {
  const sessionLeader = system.process(process.pid)?.sid ?? 0;
  return system.process(sessionLeader)?.ppid || 1;
}
