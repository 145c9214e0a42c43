// Compares one command for `init`, and lists it as heavy if only that keeps it from leaving.
import { compareOnNodes } from '../../client/compare/compare-on-nodes.ts';
import type { Comparison, Consent } from '../../client/compare/comparison.ts';
import { listingOf } from '../../client/project/this-project.ts';
import { MeshError, namesOf } from '../../util/index.ts';
import { comparisonView } from '../compare/comparison-view.ts';
import { type Choice, isUnproven } from './choices.ts';
import type { FileGuard } from './guards.ts';
import { mayBeOffloaded, mayLeaveIfListed } from './outlook.ts';
import { changeSetting, confirms, say, type Session, show, specOf } from './session.ts';

export interface CompareTerms {
  readonly sendsSecrets: boolean;
  /** The ids of the nodes of other platforms on which checks are compared, too. */
  readonly otherPlatforms: readonly string[];
  readonly guard: FileGuard;
}

/** A text says why it was not tried, as a clause. */
export async function compareChoice(
  session: Session,
  choice: Choice,
  terms: CompareTerms,
): Promise<Comparison | string> {
  const isForAnyOs = choice.isCheck && terms.otherPlatforms.length > 0;
  const spec = specOf(session, choice.line, isForAnyOs ? { os: 'any', arch: 'any' } : {});
  try {
    // The guard looks before any question, since what the user saves meanwhile is theirs.
    const comparison = await compareOnNodes(session.api, spec, {
      consent: consentFor(session, choice, terms),
      ...(!choice.isGiven && { beforeLocalRun: (runs) => terms.guard.beforeLocalRun(runs) }),
      onProgress: ({ text }) => say(session, `  ${text}`),
      signal: session.signal,
    }).finally(() => terms.guard.afterLocalRun());
    show(session, comparisonView(comparison));
    if (isUnproven(choice)) await listIfAgreed(session, choice, comparison, terms);
    return comparison;
  } catch (error) {
    if (!(error instanceof MeshError && error.code === 'refused')) throw error;
    return error.message;
  }
}

/**
 * A tick is consent to unknown programs, but not to other reasons to stay. `--yes` covers those only
 * for a given command.
 */
function consentFor(session: Session, choice: Choice, { sendsSecrets }: CompareTerms): Consent {
  return async ({ why, runs }) => {
    const { line, isGiven } = choice;
    const needsOnlyTick = isUnproven(choice) && !sendsSecrets;
    if (needsOnlyTick && (await mayLeaveIfListed(session, line))) return true;

    say(session, `It would run ${runs} times. That needs a yes, since ${why.replace(/\.$/, '')}.`);
    if (session.mode === 'ask') return confirms(session, 'Compare it?');
    return isGiven || mayBeOffloaded(session, line);
  };
}

/** The ids of the nodes on which it has passed as it has here. */
export function passedAlikeOn({ runs: [local, ...others] }: Comparison): string[] {
  if (local?.return_code !== 0) return [];
  return others
    .filter(({ verdict }) => verdict === 'same' || verdict === 'exit codes agree')
    .map(({ node_id: id }) => id);
}

export const differedOn = ({ runs }: Comparison): string[] =>
  runs.filter(({ verdict }) => verdict === 'differs').map(({ node_id: id }) => id);

async function listIfAgreed(
  session: Session,
  { line, synonyms }: Choice,
  comparison: Comparison,
  { otherPlatforms }: CompareTerms,
): Promise<void> {
  const hasAgreed =
    passedAlikeOn(comparison).length > 0 &&
    differedOn(comparison).every((id) => otherPlatforms.includes(id));
  if (!hasAgreed) return;

  // What a run has shown counts only for the words that were typed.
  const staying: string[] = [];
  for (const one of [line, ...synonyms])
    if (!(await mayBeOffloaded(session, one))) staying.push(one);
  if (staying.length === 0) return;

  const changed = comparison.runs[0]?.changed ?? [];
  if (changed.length > 0)
    return say(
      session,
      `It is not listed under [classes] heavy, since it has changed ${namesOf(changed)}.`,
    );

  // Equal exit codes don't show that a script has done its work there.
  if (comparison.runs.some(({ verdict }) => verdict === 'exit codes agree')) {
    const question = 'Only the exit codes agree. List it under [classes] heavy all the same?';
    if (session.mode !== 'ask' || !(await confirms(session, question)))
      return say(session, 'It is not listed under [classes] heavy without a yes at a terminal.');
  }

  const listing = await listingOf(session.root, ...staying);
  if (listing === null) say(session, 'It is not listed under [classes] heavy, since that is full.');
  else changeSetting(session, listing);
}
