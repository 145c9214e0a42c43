// What the audit log says of the jobs that run here. A job's command is always taken from what this
// node is told to run. What the origin says about the job stands apart, so that it can't hide
// anything.
import { isDeepStrictEqual } from 'node:util';
import {
  attemptKey,
  type AttemptKey,
  type NodeId,
  quoteWord,
  shortened,
} from '../../util/index.ts';
import { COPY_ARGV, SLEEP_ARGV } from '../../commands/rules/own-scripts.ts';
import type { AttemptSpec, Command } from '../../protocol/jobs/job-spec.ts';
import type { AuditEntry } from '../../mesh/index.ts';
import type { ItemEnd } from '../../protocol/jobs/jobs.ts';

const OUTCOME_CHARS_MAX = 200;
/** Enough for a `cp` with two paths of the greatest length. */
const ASKED_CHARS_MAX = 10_000;
/** copy.sh runs whatever its arguments name. Only these functions of it are an end of `cp`. */
const COPY_ENDS: readonly string[] = ['send', 'receive'];

export interface AuditedAttempt extends AttemptKey {
  /** The attempt's origin. */
  readonly by: NodeId;
}

type AuditedJob = Pick<AttemptSpec, 'command' | 'group' | 'serves' | 'shell'>;

export function auditedCommand(
  job: AuditedJob,
): Pick<AuditEntry, 'command' | 'own_script' | 'asked'> {
  const asked = job.shell === true ? 'shell' : job.serves;
  return {
    ...whatRuns(job),
    ...(asked !== undefined && { asked: shortened(asked, ASKED_CHARS_MAX) }),
  };
}

export function startEntry(
  attempt: AuditedAttempt,
  spec: AttemptSpec,
  where: Required<Pick<AuditEntry, 'cwd' | 'user'>>,
): AuditEntry {
  const input = inputOf(spec);
  return { event: 'start', ...attempt, ...auditedCommand(spec), ...where, ...(input && { input }) };
}

export function endEntry(attempt: AuditedAttempt, { outcome, duration_ms }: ItemEnd): AuditEntry {
  return {
    event: 'end',
    ...attempt,
    outcome: JSON.stringify(outcome).slice(0, OUTCOME_CHARS_MAX),
    duration_ms: Math.round(duration_ms),
  };
}

export function refusalEntry(
  origin: NodeId,
  refused: AttemptKey & AuditedJob,
  why: string,
): AuditEntry {
  return {
    event: 'refused',
    ...attemptKey(refused),
    by: origin,
    ...auditedCommand(refused),
    outcome: why.slice(0, OUTCOME_CHARS_MAX),
  };
}

export function inputOf({ terminal, stdin }: AttemptSpec): 'terminal' | 'stdin' | null {
  if (terminal !== null) return 'terminal';
  return stdin ? 'stdin' : null;
}

export const auditedText = (command: Command): string =>
  command.kind === 'line' ? command.line : JSON.stringify(command.argv);

function whatRuns({ command, group }: AuditedJob): Pick<AuditEntry, 'command' | 'own_script'> {
  // A group's own command is not run. It is only the origin's description of the items.
  if (group !== undefined) return { command: group.commands.map(auditedText).join('\n') };

  const script = ownScriptOf(command);
  return script === null
    ? { command: auditedText(command) }
    : { command: script, own_script: true };
}

/**
 * Names a command that is exactly a script of this release, with all its arguments; null for any
 * other command.
 */
function ownScriptOf(command: Command): string | null {
  if (command.kind !== 'argv') return null;
  const { argv } = command;
  if (isDeepStrictEqual(argv, SLEEP_ARGV)) return 'meshwork ports open';

  const runsCopyScript = isDeepStrictEqual(argv.slice(0, COPY_ARGV.length), COPY_ARGV);
  const copyWords = argv.slice(COPY_ARGV.length);
  const isEndOfCopy = runsCopyScript && COPY_ENDS.includes(copyWords[0] ?? '');
  return isEndOfCopy ? `meshwork cp: ${copyWords.map(quoteWord).join(' ')}` : null;
}
