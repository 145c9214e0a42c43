// Reads the resource limits (`ulimit`) of processes, so that a command can get the limits that its
// submitter has set.
import { readFileSync } from 'node:fs';
import { type Limits, ULIMITS, limitsToCarry, UNLIMITED } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../if-there.ts';
import { system } from './this-system.ts';

const amountOf = (text: unknown): number =>
  Number.isSafeInteger(Number(text)) ? Number(text) : UNLIMITED;

/** The limits of a process by /proc; null if the system does not tell them. */
export function limitsOf(pid: number | 'self'): Limits | null {
  const text = ifThere(() => readFileSync(`/proc/${pid}/limits`, 'utf8'), NO_ACCESS) ?? '';
  if (text === '') return null;
  const rows = new Map(
    text.split('\n').map((row) => [/^Max (.*?) {2}/.exec(row)?.[1], row.split(/ {2,}/)]),
  );
  return Object.fromEntries(
    Object.entries(ULIMITS).map(([option, { name }]) => {
      const [, soft, hard] = rows.get(name) ?? [];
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
      const text = Object.entries(userLimits).find(([key]) => key.startsWith(reported))?.[1];
      return [option, { soft: amountOf(text?.soft), hard: amountOf(text?.hard) }];
    }),
  );
}

let own: Limits | undefined;
export const ownLimits = (): Limits =>
  (own ??= (system.hasProc ? limitsOf('self') : null) ?? reportedLimits());

let carried: ReturnType<typeof limitsToCarry> | undefined;

/** The limits that the caller of this process has set, and that its commands therefore get. */
export function callersLimits(): ReturnType<typeof limitsToCarry> {
  if (!system.hasProc) return (carried ??= limitsToCarry(ownLimits(), null, null));
  // The session's parent, such as a terminal or sshd, has the default limits. Differences are the
  // user's choice.
  const starter = (): number => system.process(system.process(process.pid)?.sid ?? 0)?.ppid || 1;
  return (carried ??= limitsToCarry(ownLimits(), limitsOf(process.ppid), limitsOf(starter())));
}
