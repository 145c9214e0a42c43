// How a job's command appears in the audit log. It is always made from what this node is told to
// run. What the origin says about the job stands apart, so that it can't hide anything.
import { isDeepStrictEqual } from 'node:util';
import {
  attemptKey,
  type AttemptKey,
  type NodeId,
  quoteWord,
  shortened,
} from '../../util/index.ts';
import { COPY_ARGV, SLEEP_ARGV } from '../../commands/rules/own-scripts.ts';
import type { AttemptSpec, Command } from '../../protocol/job-spec.ts';
import type { AuditEntry } from '../../mesh/index.ts';
import { OUTCOME_CHARS_MAX, textOf } from './group-items.ts';

/** Enough for a `cp` with two paths of the greatest length. */
const ASKED_CHARS_MAX = 10_000;
/** copy.sh runs whatever its arguments name. Only these functions of it are an end of `cp`. */
const COPY_ENDS: readonly string[] = ['send', 'receive'];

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

function whatRuns({ command, group }: AuditedJob): Pick<AuditEntry, 'command' | 'own_script'> {
  // A group's own command is not run. It is only the origin's description of the items.
  if (group !== undefined) return { command: group.commands.map(textOf).join('\n') };
  const own = ownScriptOf(command);
  return own === null ? { command: textOf(command) } : { command: own, own_script: true };
}

/**
 * Names a command that is exactly a script of this release, with all its arguments; null for any
 * other command.
 */
function ownScriptOf(command: Command): string | null {
  if (command.kind !== 'argv') return null;
  const { argv } = command;
  if (isDeepStrictEqual(argv, SLEEP_ARGV)) return 'meshwork ports open';
  const words = argv.slice(COPY_ARGV.length);
  const isCopy =
    COPY_ARGV.every((word, at) => argv[at] === word) && COPY_ENDS.includes(words[0] ?? '');
  return isCopy ? `meshwork cp: ${words.map(quoteWord).join(' ')}` : null;
}
