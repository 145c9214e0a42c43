// Which withheld variables keep a command here, by what it is run for.
import { type Caller, programUseOf } from '../../../commands/index.ts';
import { workIn } from '../../../commands/rules/classes/invocation-class.ts';
import { isNamedAsLinter, onlyChecks } from '../../../commands/rules/purpose.ts';
import { testRunOf } from '../../../commands/rules/test-summaries.ts';
import { HIDES_SKIPS } from '../../../toolchains/tables/variable-readers.ts';
import { textOf } from '../../rules/history/command-key.ts';
import type { VariableNeeds } from '../sent-environment.ts';
import { type VariableUse, variableUseOf } from '../variable-use.ts';
import type { ExaminedCommand } from './examine-command.ts';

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

  // A test that can't run here would not stay, but be refused.
  const mayGoWithout = !canRunHere(command) || spec.of_split === true || onlyLints(command);
  return mayGoWithout && onlyChecks(classified) ? ['bundle'] : ['bundle', 'secret', 'setting'];
}

const onlyLints = ({ classified, caller, projectLists }: ExaminedCommand): boolean =>
  programUseOf('check', caller.calls, projectLists) === undefined ||
  isNamedAsLinter(classified, projectLists);

/** A summary comes last, so it passes through `tail`, but not through `grep` or `head`. */
const DROPS_SUMMARY = /(?<!\|)\|(?!\||&? *(?:tail|tee|cat)\b)|(?<!2)> *\/dev\/null/;

export function variableUseIn(command: ExaminedCommand): VariableUse {
  const { spec, classified, caller, routing, checks, mayRunTwice, projectLists } = command;
  const isCountedOrLints = (call: Caller['calls'][number]): boolean =>
    (call.isRead === true && call.isReadWhole !== false) ||
    call.invocation.onlyRunsOthers ||
    workIn([call.invocation], projectLists).length === 0 ||
    (testRunOf([call.invocation])?.picksByName === false &&
      !HIDES_SKIPS.test([call.program, ...call.words].join(' '))) ||
    programUseOf('check', [call], projectLists) === undefined;

  const isJudged = routing.isFreeToChoose && mayRunTwice && checks?.testRun !== undefined;
  const areSkipsCounted =
    isJudged &&
    !DROPS_SUMMARY.test(textOf(spec.command)) &&
    onlyChecks(classified) &&
    caller.calls.every(isCountedOrLints);
  return variableUseOf(caller.calls, areSkipsCounted);
}
