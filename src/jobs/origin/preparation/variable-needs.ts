import { join } from 'node:path';
import { type Caller, programUseOf } from '../../../commands/index.ts';
import { workIn } from '../../../commands/rules/classes/invocation-class.ts';
import type { WorkspaceTerms } from '../../../commands/rules/placement-request.ts';
import { isNamedAsLinter, onlyChecks } from '../../../commands/rules/purpose.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import { stayForSecrets } from '../../../commands/rules/secrets/undecided-secrets.ts';
import { testRunOf } from '../../../commands/rules/test-summaries.ts';
import { sharePlatform } from '../../../protocol/mesh/facts.ts';
import { HIDES_SKIPS, QUIET_PYTEST } from '../../../toolchains/tables/variable-readers.ts';
import { textOf } from '../../rules/history/command-key.ts';
import { relaxesPlatformRule } from '../../rules/scheduling/requirements.ts';
import { trackedSpecOf } from '../../rules/tries/first-try.ts';
import type { VariableNeeds } from '../sent-environment.ts';
import { type VariableUse, variableUseOf, withInstalls } from '../variable-use.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';

export const canRunHere = ({ routing, caller }: ExaminedCommand): boolean =>
  routing.mustLeave === undefined && caller.cannotRunHere !== true && caller.hasNoSlots !== true;

export function variableNeedsOf(command: ExaminedCommand): VariableNeeds {
  const kinds = kindsThatCount(command);
  return canRunHere(command) ? [...kinds, 'skipped file'] : kinds;
}

function kindsThatCount(command: ExaminedCommand): VariableNeeds {
  const { spec, classified, routing } = command;
  // A path of this machine is of no use to an engine, or to a node that the user has chosen.
  if (routing.mustLeave !== undefined || routing.isPlacedByUser) return ['bundle', 'secret'];

  // A check that can't run here would be refused, and not kept here, if its variables counted.
  const mayGoWithout = !canRunHere(command) || spec.of_split === true || onlyLints(command);
  return mayGoWithout && onlyChecks(classified) ? ['bundle'] : ['bundle', 'secret', 'setting'];
}

const onlyLints = ({ classified, caller, projectLists }: ExaminedCommand): boolean =>
  programUseOf('check', caller.calls, projectLists) === undefined ||
  isNamedAsLinter(classified, projectLists);

/** A summary comes last, so it passes through `tail`, but not through `grep` or `head`. */
const DROPS_SUMMARY = /(?<!\|)\|(?!\||&? *(?:tail|tee|cat)\b)|> *\/dev\/null/;
/** Go has no summary, but names each skipped test when it comes to it. */
const CALLS_TAIL = /\| *tail\b/;

export function variableUseIn(command: ExaminedCommand): VariableUse {
  const { spec, classified, caller, routing, checks, mayRunTwice, projectLists } = command;
  const isCountedOrLints = (call: Caller['calls'][number]): boolean =>
    (call.isRead === true && call.isReadWhole !== false) ||
    call.invocation.onlyRunsOthers ||
    workIn([call.invocation], projectLists).length === 0 ||
    (testRunOf([call.invocation])?.picksByName === false &&
      !HIDES_SKIPS.test([call.program, ...call.words].join(' '))) ||
    programUseOf('check', [call], projectLists) === undefined;

  const line = textOf(spec.command);
  const isJudged = routing.isFreeToChoose && mayRunTwice && checks?.testRun !== undefined;
  const areSkipsCounted =
    isJudged &&
    !DROPS_SUMMARY.test(line) &&
    !(CALLS_TAIL.test(line) && caller.calls.some(({ program }) => program === 'go')) &&
    onlyChecks(classified) &&
    caller.calls.every(isCountedOrLints);
  return variableUseOf(caller.calls, areSkipsCounted);
}

async function isPytestSilent({ calls, reader }: Caller, root: string): Promise<boolean> {
  const { option, files, setting } = QUIET_PYTEST;
  const quiet = calls.filter(
    ({ program, words }) => program === 'pytest' && words.some((word) => option.test(word)),
  );
  const folders = new Set(quiet.flatMap(({ folder }) => [folder, root]));
  const paths = [...folders].flatMap((folder) => files.map((file) => join(folder, file)));
  const texts = await Promise.all(paths.map((path) => reader.text(path)));
  return texts.some((text) => setting.test(text ?? ''));
}

/**
 * Asks again with what only the project's scan tells. A node may have to install the dependencies,
 * and pip without its index takes a public package of the same name. And no second try follows
 * skips on another platform, in a private tree, or that the runner's settings hide. Nor does one
 * follow skips that are known here, and those may have been counted before a secret was exported.
 */
export async function whyScannedNeedsSecrets(
  command: ExaminedCommand,
  roots: readonly string[] | null,
  terms: WorkspaceTerms | null,
  { projects, origin, environments, track }: PreparationContext,
): Promise<ReasonToStay | null> {
  const { job, spec, routing } = command;
  const scanned = projects.scannedFor(job);
  if (scanned === null || roots === null || routing.isPlacedByUser) return null;

  const [root = spec.cwd] = roots;
  const nodes = origin.candidates();
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const mayChangePlatform =
    (terms?.runsAnywhere === true || relaxesPlatformRule(spec.requires)) &&
    nodes.some(({ facts }) => !sharePlatform(facts, here));
  const { installPlan, settings, sync } = scanned;
  const areSkipsAccepted =
    mayChangePlatform ||
    sync.clean ||
    !sync.returns ||
    track.skipsHere(trackedSpecOf(spec, command.checks)) > 0 ||
    (await isPytestSilent(command.caller, root));
  const installs = installPlan.ok ? installPlan.value.map(({ run }) => run) : [];
  if (installs.length === 0 && !areSkipsAccepted) return null;

  const use = withInstalls(variableUseIn(command), installs, settings.prepare.run !== null);
  const secrets = await environments.inUse(command, roots, variableNeedsOf(command), {
    ...use,
    areSkipsCounted: use.areSkipsCounted && !areSkipsAccepted,
  });
  return secrets.length === 0 ? null : stayForSecrets('secret variable', root, secrets);
}
