import type { Comparison } from '../../client/compare/comparison.ts';
import type { ExplainReport } from '../../client/types.ts';
import { cliCommand, namesOf, quoteWord } from '../../util/index.ts';
import { type Choice, isUnproven } from './choices.ts';
import { type Session, specOf } from './session.ts';

const LACKS: readonly string[] = ['tool_missing', 'tool_version'];
const FAILS_HERE =
  'Is not ready: it fails here. Until it passes, a run on another node may be repeated here';

/** The form of `--json`. */
export interface Outlook extends Prospect {
  /** Why it has not run here; null if it has. */
  readonly why_not_tried: string | null;
}

interface Prospect {
  /** The other nodes to which automatic routing may send it. None count if it has failed here. */
  readonly offloaded_to: readonly string[];
  /** Null if it may be offloaded. */
  readonly why_not: string | null;
  readonly step: string | null;
}

const otherCandidates = ({ ownId }: Session, { candidates }: ExplainReport): string[] =>
  candidates.filter(({ id }) => id !== ownId).map(({ name }) => name);

const explain = (session: Session, line: string, auto: boolean): Promise<ExplainReport> =>
  session.api.call('explain', { spec: specOf(session, line, { auto }) });

export const mayBeOffloaded = async (session: Session, line: string): Promise<boolean> =>
  otherCandidates(session, await explain(session, line, true)).length > 0;

/** Whether it may be offloaded once `[classes] heavy` has it. Plain `run` asks for no evidence either. */
export const mayLeaveIfListed = async (session: Session, line: string): Promise<boolean> =>
  otherCandidates(session, await explain(session, line, false)).length > 0;

/** Empty unless the line stays here, and `[ship] exclude` would end that. */
export async function programsThatKeepHere(
  session: Session,
  line: string,
): Promise<readonly string[]> {
  const report = await explain(session, line, true);
  return otherCandidates(session, report).length > 0 ? [] : (report.programs_to_exclude ?? []);
}

/** A sentence for each node that lacks a tool for these lines, with the way to install it. */
export async function whatNodesLack(session: Session, lines: readonly string[]): Promise<string[]> {
  const sentences = new Set<string>();
  for (const line of lines) {
    const { rejected, installs = {} } = await explain(session, line, false);
    for (const { id, name, reasons } of rejected) {
      // No install lets a command go to another platform.
      if (reasons.some(({ code }) => code === 'os' || code === 'arch')) continue;

      const lacks = reasons.filter(({ code }) => LACKS.includes(code)).map(({ text }) => text);
      const steps = installs[id] ?? [];
      if (steps.length > 0)
        sentences.add(`${name} ${lacks.join(', and ')}: ${steps.join('; and ')}.`);
    }
  }
  return [...sentences];
}

/** @param trial a text says why it was not tried; null if no trial was begun */
export async function outlookOf(
  session: Session,
  choice: Choice,
  trial: Comparison | string | null,
): Promise<Outlook> {
  const prospect = await prospectOf(session, choice, typeof trial === 'string' ? null : trial);
  if (typeof trial === 'string') {
    const step = choice.isGiven ? null : `to try it all the same, ${runInitFor(choice)}`;
    return { ...prospect, step: prospect.step ?? step, why_not_tried: trial };
  }
  if (trial !== null)
    return {
      ...prospect,
      why_not_tried: trial.runs.length > 0 ? null : 'no other node can run it',
    };
  return { ...prospect, why_not_tried: choice.isTicked ? 'this is a plan' : 'it is not ticked' };
}

const runInitFor = ({ line }: Choice): string => `run \`${cliCommand(`init ${quoteWord(line)}`)}\``;

async function prospectOf(
  session: Session,
  choice: Choice,
  comparison: Comparison | null,
): Promise<Prospect> {
  const report = await explain(session, choice.line, true);
  const nodes = otherCandidates(session, report);
  const route = report.error?.message ?? report.route;
  const runInit = runInitFor(choice);

  const [local, ...others] = comparison?.runs ?? [];
  if (local?.verdict === 'local' && local.return_code !== 0) {
    const logs = cliCommand(`logs ${local.job_id}`);
    const step = `make it pass here (\`${logs}\` has the output), and ${runInit}`;
    return stays(nodes.length > 0 ? FAILS_HERE : route, step);
  }
  if (nodes.length > 0) return { offloaded_to: nodes, why_not: null, step: null };

  if (!choice.isTicked && isUnproven(choice)) {
    const step = `if it changes nothing outside the project, ${runInit}`;
    return stays('Runs locally: it has unknown programs', step);
  }
  const differing = others.filter(({ verdict }) => verdict === 'differs').map(({ node }) => node);
  if (differing.length > 0)
    return stays(route, `fix what differs on ${namesOf(differing)}, and ${runInit}`);
  return stays(route, report.steps?.join('; and ') || null);
}

const stays = (why: string, step: string | null): Prospect => ({
  offloaded_to: [],
  why_not: why,
  step,
});

export function outlookLines(line: string, outlook: Outlook): string[] {
  const { offloaded_to: nodes, why_not: whyNot, why_not_tried: whyNotTried, step } = outlook;
  const verb = whyNotTried === null ? 'Is' : 'May still be';
  const where = whyNot ?? `${verb} offloaded to ${namesOf(nodes)} whenever that is quicker`;
  return [
    `  ${line}`,
    ...(whyNotTried === null ? [] : [`    Was not tried: ${whyNotTried}.`]),
    `    ${where.replace(/\.$/, '')}.`,
    ...(step === null ? [] : [`    → ${step}`]),
  ];
}
