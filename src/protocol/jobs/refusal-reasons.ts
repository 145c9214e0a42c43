import { bounded, cliCommand } from '../../util/index.ts';
import { REASON_CHARS_MAX, REASONS_MAX, type Reason } from './jobs.ts';

export function reasonOf(code: Reason['code'], text: string): Reason {
  return { code, text: bounded(text, REASON_CHARS_MAX) };
}

/** A reason whose text follows the node's name, although most texts of its code do not. */
export const predicateOf = (code: Reason['code'], text: string): Reason => ({
  ...reasonOf(code, text),
  grammar: 'predicate',
});

export const missingToolReason = (tool: string): Reason => ({
  ...reasonOf('tool_missing', `has no ${tool}, which the command runs`),
  tool,
});

export const missingEngineReason = (tool: string): Reason => ({
  ...reasonOf('tool_missing', `has ${tool}, but its engine does not answer`),
  tool,
});

/**
 * Cuts a list to the REASONS_MAX that a message may carry. The last reason then counts the others.
 */
export function boundedReasons(reasons: readonly Reason[]): Reason[] {
  if (reasons.length <= REASONS_MAX) return [...reasons];
  const kept = reasons.slice(0, REASONS_MAX - 1);
  return [...kept, reasonOf('other', `and ${reasons.length - kept.length} more reasons`)];
}

/**
 * Why a drained node refuses a job.
 * @param nameToUndrain the node's name if the user may undrain it, else null
 */
export function drainedReason(nameToUndrain: string | null): Reason {
  const remedy =
    nameToUndrain === null
      ? 'its owner or an admin undrains it'
      : `\`${cliCommand(`undrain ${nameToUndrain}`)}\``;
  return reasonOf('draining', `is drained: it takes no new jobs of others until ${remedy}`);
}

/**
 * Whether `known` has a reason of this text. Two `draining` ones count as the same, though admins
 * get another text.
 */
export const isKnownReason = ({ code, text }: Reason, known: readonly Reason[]): boolean =>
  known.some((one) => one.text === text || (code === 'draining' && one.code === code));

export const reasonsText = (reasons: readonly Reason[]): string =>
  reasons.map((reason) => reason.text).join('; ');

const TEMPORARY_CODES = ['state', 'unreachable', 'memory', 'full', 'locked', 'other'];

/** A node that refuses for a permanent reason is not asked again for that job. */
export const isPermanent = ({ code }: Reason): boolean => !TEMPORARY_CODES.includes(code);
