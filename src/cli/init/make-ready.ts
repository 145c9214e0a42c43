// `meshwork init`: takes a project through the steps after which its checks and builds are offloaded.
import type { Comparison } from '../../client/compare/comparison.ts';
import { openProject } from '../../client/project/this-project.ts';
import type { SecretsReport } from '../../client/types.ts';
import { firstSentSecret } from '../../client/variable-answers.ts';
import { currentFolder } from '../../platform/files/current-folder.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { cliCommand, hasCode } from '../../util/index.ts';
import { type CliContext, withApi } from '../command-context.ts';
import { printError, printJson } from '../output/print.ts';
import { isUserAtTerminal } from '../project/deciding.ts';
import { onSignal } from '../run/exit-code.ts';
import { type Choice, confirmChoices, type Offer, offerOf } from './choices.ts';
import { compareChoice, type CompareTerms } from './compare-step.ts';
import { FileGuard, whyRecipeMayHarm } from './guards.ts';
import { nodesOfOtherPlatforms, offerAnyOs, offerExclusion, offerSplit } from './offers.ts';
import { type Outlook, outlookLines, outlookOf, whatNodesLack } from './outlook.ts';
import { decideSecrets } from './secrets-step.ts';
import { type Mode, say, type Session } from './session.ts';

/** The form of `--json`. */
interface CommandReport extends Outlook {
  readonly command: string;
  readonly runs: readonly string[];
  readonly ticked: boolean;
  readonly comparison: Comparison | null;
}

export async function makeReady(
  context: CliContext,
  words: readonly string[],
  saysYes: boolean,
): Promise<number> {
  const { json, home, connect } = context;
  const cwd = currentFolder();
  const project = await openProject(cwd, home);
  const modeWithoutYes: Mode = isUserAtTerminal(json) ? 'ask' : 'plan';
  const mode = saysYes ? 'yes' : modeWithoutYes;
  const offer = await offerOf(project, words, cwd, mode);

  const ended = new AbortController();
  const firstSignal = onSignal(() => ended.abort());
  try {
    const commands = await withApi(connect, async (api) => {
      const { nodes, local_node: ownId } = await api.call('status', {});
      const session = {
        api,
        program: context,
        root: project.root,
        machineLists: project.machineLists,
        ownId,
        mode,
        json,
        signal: ended.signal,
      } as const;
      const isAlone = nodes.every(({ id, state }) => id === ownId || state === 'left');
      return isAlone ? explainBeingAlone(session) : takeSteps(session, offer);
    });
    if (json) printJson({ root: project.root, only_planned: mode === 'plan', commands });
    return 0;
  } catch (error) {
    if (!hasCode(error, 'cancelled')) throw error;
    printError(
      `init has stopped. What it has learned and set stays, and \`${cliCommand('init')}\` starts again`,
    );
    return signalExitCode(firstSignal() ?? 'SIGINT');
  }
}

function explainBeingAlone(session: Session): CommandReport[] {
  say(
    session,
    'This machine is the only node of its mesh, so nothing can be offloaded yet.',
    `Add a machine with \`${cliCommand('add USER@HOST')}\`, or without ssh by \`${cliCommand('invite')}\` here and \`meshwork join\` there. Then run \`${cliCommand('init')}\` again.`,
  );
  return [];
}

async function takeSteps(session: Session, offer: Offer): Promise<CommandReport[]> {
  const secrets = await decideSecrets(session);
  const choices = await confirmChoices(session, offer);
  if (choices.length === 0) return [];

  const ticked = choices.filter(({ isTicked }) => isTicked);
  const lacks = await whatNodesLack(
    session,
    ticked.map(({ line }) => line),
  );
  if (lacks.length > 0) say(session, '', ...lacks);

  const isPlan = session.mode === 'plan';
  const trials = await compareAll(session, isPlan ? [] : ticked, secrets);

  say(session, '', isPlan ? 'As things are now:' : 'From now on:');
  const reports: CommandReport[] = [];
  for (const choice of choices) {
    const { line: command, runs, isTicked } = choice;
    const trial = trials.get(choice) ?? null;
    const comparison = typeof trial === 'string' ? null : trial;
    const outlook = await outlookOf(session, choice, trial);
    say(session, ...outlookLines(command, outlook));
    reports.push({ command, runs, ticked: isTicked, comparison, ...outlook });
  }
  if (isPlan) {
    const how = `Run \`${cliCommand('init')}\` at a terminal, or add --yes to compare the ticked commands on each node`;
    say(session, '', `This is only the plan: nothing was run or changed. ${how}.`);
  }
  return reports;
}

/** A text says why a line was not tried. */
async function compareAll(
  session: Session,
  ticked: readonly Choice[],
  secrets: SecretsReport,
): Promise<ReadonlyMap<Choice, Comparison | string>> {
  const unlike = await nodesOfOtherPlatforms(session);
  const others = secrets.answers.map(({ node_id: id }) => id);
  const terms = {
    sendsSecrets: firstSentSecret(secrets, others) !== undefined,
    otherPlatforms: unlike.map(({ id }) => id),
    guard: new FileGuard(session),
  };

  // A check may need what a build makes, and its pass counts only for the lockfile that it has seen.
  const checks = ticked.filter(({ isCheck }) => isCheck);
  const builds = ticked.filter(({ isCheck }) => !isCheck);

  const trials = await tryEach(session, [...builds, ...checks], terms);
  const comparisons = new Map(
    trials.entries().map(([choice, trial]) => [choice, typeof trial === 'string' ? null : trial]),
  );
  await offerAnyOs(
    session,
    unlike,
    checks.map((one) => comparisons.get(one) ?? null),
  );
  for (const check of checks) await offerExclusion(session, check);
  await offerSplit(session, comparisons);
  return trials;
}

async function tryEach(
  session: Session,
  choices: readonly Choice[],
  terms: CompareTerms,
): Promise<ReadonlyMap<Choice, Comparison | string>> {
  // All recipes are read first, so that what an earlier line makes is not taken for the user's.
  const harms = await Array.fromAsync(choices, ({ line, isGiven }) =>
    isGiven ? null : whyRecipeMayHarm(session, line),
  );
  const trials = new Map<Choice, Comparison | string>();
  try {
    for (const [at, choice] of choices.entries()) {
      say(session, '', `Comparing \`${choice.line}\` (${at + 1} of ${choices.length})`);
      const trial = harms[at] ?? (await compareChoice(session, choice, terms));
      if (typeof trial === 'string') say(session, `  Not tried here: ${trial}.`);
      trials.set(choice, trial);
    }
  } finally {
    terms.guard.removeMadeFiles();
  }
  return trials;
}
