// Which withheld variables keep a command here, by what it is run for.
import { programUseOf } from '../../../commands/index.ts';
import { isNamedAsLinter, onlyChecks } from '../../../commands/rules/purpose.ts';
import type { VariableNeeds } from '../sent-environment.ts';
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
