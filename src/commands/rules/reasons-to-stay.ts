// Every reason why a command stays here although its class would let it leave (`whenClassLeaves`).
// Finders only report reasons, and `firstReason` picks the one that counts.
// docs/reference/placement.md has the same list for users.
import type { AwaitedSecrets } from '../../protocol/control-reports.ts';
import type { Reason } from '../../protocol/jobs/jobs.ts';
import { bounded } from '../../util/index.ts';

/** An objection is sent to no other node, so it may be as long as a notice. */
const OBJECTION_CHARS_MAX = 1000;

interface Effects {
  /** What JSON and MCP results call it. */
  readonly code: Reason['code'];
  /** Even a node that the user names is refused: it could not run the command, or would seem to. */
  readonly bindsNamed?: true;
  /** Says what happens if a node that the user names runs the command anyway. */
  readonly warning?: (node: string) => string;
  /** It has the code `files`, and yet the user can end it, which is worth a notice. */
  readonly hasRemedy?: true;
  /** Follows the reason in a route, where the cause alone would not tell what to change. */
  readonly hint?: string;
}

export const changesThere = (node: string): string =>
  `on ${node} it changes the files of ${node}, not those of this machine`;
const mayChangeThere = (node: string): string =>
  `if that lies outside the project, then ${changesThere(node)}`;
const namesOtherFiles = (node: string): string => `on ${node} these are the files of ${node}`;
const excludesNothing = (node: string): string =>
  `on ${node} it does not hold off commands that run here`;
const missesThere = (node: string): string => `on ${node} that is something else, or missing`;

const ONLY_PROJECT_RETURNS = 'Only changes inside the project come back from another node';
const ONLY_PROJECT_IS_SENT = "Another node gets only the project's files";
const NAME_NODE = 'If another node has such a server, name that node';
const SPELL_OUT = 'To let it run elsewhere, spell the path out';

/** Of several reasons, the first in this order counts. So those that bind a named node lead. */
export const KINDS_OF_REASONS = {
  'project too large': { code: 'too_large', bindsNamed: true },
  'no way to install': { code: 'needs_prepare', bindsNamed: true },
  'failed scan': { code: 'sync', bindsNamed: true },
  'git hook': { code: 'files', bindsNamed: true },
  'open bisect': { code: 'files', bindsNamed: true },
  'linked folder': { code: 'sync', bindsNamed: true },
  'awaited decision': { code: 'secrets', bindsNamed: true },

  // These need no scan of the project, and spare it.
  'outside change': { code: 'files', warning: changesThere, hint: ONLY_PROJECT_RETURNS },
  'system path': { code: 'files', warning: namesOtherFiles },
  'unknown path': { code: 'files', warning: mayChangeThere, hint: SPELL_OUT },
  'unclear line': { code: 'files' },
  'file lock': { code: 'files', warning: excludesNothing },
  'outside need': { code: 'files', warning: missesThere, hint: ONLY_PROJECT_IS_SENT },
  'packages above': { code: 'files', warning: missesThere, hasRemedy: true },
  'bound recipe': { code: 'files' },
  'unknown task': { code: 'files' },
  'acting program': { code: 'files' },
  'unknown program': { code: 'files' },
  'only a name': { code: 'files' },

  'secret file': { code: 'secrets' },
  'skipped file': { code: 'secrets' },
  'unsent path': { code: 'sync' },
  'unsent mode': { code: 'files' },
  'large ignored files': { code: 'products' },
  'secret variable': { code: 'secrets' },
  'local server': { code: 'files', warning: missesThere, hint: NAME_NODE },
  'marked line': { code: 'files' },
  'earlier run': { code: 'files' },
  'outside environment': { code: 'files', warning: missesThere },
} as const satisfies Record<string, Effects>;

export interface ReasonToStay {
  readonly kind: keyof typeof KINDS_OF_REASONS;
  /** Follows "Runs locally:". A remedy stands in parentheses, or in further sentences. */
  readonly text: string;
  /** What the user can do to end this reason, as `doctor` shows it. Absent if no one step does. */
  readonly step?: string;
  /** Present if a decision on secrets ends this reason. */
  readonly question?: Omit<AwaitedSecrets, 'refusal'>;
}

/** What finders have reported; null where one has found nothing. */
export type FoundReasons = readonly (ReasonToStay | null)[];

export function firstReason(found: FoundReasons): ReasonToStay | null {
  const order = Object.keys(KINDS_OF_REASONS);
  const reasons = found.filter((reason) => reason !== null);
  return reasons.toSorted((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind))[0] ?? null;
}

export const effectsOf = ({ kind }: ReasonToStay): Effects => KINDS_OF_REASONS[kind];

export function withHint(reason: ReasonToStay): string {
  const { hint } = effectsOf(reason);
  return hint === undefined ? reason.text : `${reason.text}. ${hint}`;
}

export const asObjection = (reason: ReasonToStay): Reason => ({
  code: effectsOf(reason).code,
  text: bounded(reason.text, OBJECTION_CHARS_MAX),
});

/** What lies in the command itself leaves the user nothing to decide, so `route` is enough. */
export const getsNotice = (reason: ReasonToStay): boolean =>
  effectsOf(reason).code !== 'files' || effectsOf(reason).hasRemedy === true;
