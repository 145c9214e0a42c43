// Says whether variables keep a job here. Nothing tells which code reads a secret, so every undecided
// one counts. Only an agent's key and a path outside the project count if a source names them.
import { programUseOf } from '../../../commands/index.ts';
import {
  answerDecides,
  type UndecidedVariable,
} from '../../../commands/rules/environment/undecided-variables.ts';
import { isNamedAsLinter, onlyChecks } from '../../../commands/rules/purpose.ts';
import { lookupNode } from '../../../mesh/rules/node-lookup.ts';
import type { NodeId } from '../../../util/index.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';
import { namedBy } from './named-variables.ts';

export interface AwaitedVariables {
  /** What keeps the job from some nodes, or from all. */
  readonly variables: readonly UndecidedVariable[];
  /** The nodes whose standing answers let it go there all the same. */
  readonly allowed: readonly NodeId[];
  /** The names of the nodes without an answer; empty if no node has one. */
  readonly unanswered: readonly string[];
}

export const canStay = ({ spec, routing, caller }: ExaminedCommand): boolean =>
  routing.isFreeToChoose &&
  caller.cannotRunHere !== true &&
  caller.hasNoSlots !== true &&
  spec.shell !== true;

const onlyLints = ({ classified, caller, projectLists }: ExaminedCommand): boolean =>
  onlyChecks(classified) &&
  (programUseOf('check', caller.calls, projectLists) === undefined ||
    isNamedAsLinter(classified, projectLists));

/**
 * @param roots the folders that are sent, the job's own first; null if there are none
 * @param mayGoWithout the job makes no product that a missing secret would spoil unseen
 */
export async function variablesAwaitedBy(
  command: ExaminedCommand,
  roots: readonly string[] | null,
  mayGoWithout: boolean,
  context: PreparationContext,
): Promise<AwaitedVariables> {
  const { environments } = context;
  const undecided = await environments.undecidedFor(command, roots ?? [command.spec.cwd]);
  const counting = canStay(command)
    ? await countingForChoice(command, roots, undecided, context)
    : await countingForMustLeave(command, roots === null ? [] : undecided, mayGoWithout);
  const members = counting.length === 0 ? [] : environments.answers();
  if (members.length === 0) return { variables: [], allowed: [], unanswered: [] };

  const { target } = command.spec;
  const named =
    target.kind === 'node' ? lookupNode(target.node, context.origin.candidates()) : null;
  const nodes = named?.ok ? members.filter(({ id }) => id === named.value.id) : members;

  const blocked = nodes.filter(
    ({ answer }) => !counting.every((one) => answerDecides(answer, one)),
  );
  const keepsFromBlocked = (variable: UndecidedVariable): boolean =>
    blocked.length === 0 || blocked.some(({ answer }) => !answerDecides(answer, variable));
  const unanswered = members.filter(({ answer }) => answer === undefined);
  return {
    variables: counting.filter(keepsFromBlocked),
    allowed: nodes.filter((node) => !blocked.includes(node)).map(({ id }) => id),
    unanswered: unanswered.length === members.length ? [] : unanswered.map(({ name }) => name),
  };
}

/** Outside of a project nothing can be decided by name, so there only the standing answer counts. */
async function countingForChoice(
  command: ExaminedCommand,
  roots: readonly string[] | null,
  undecided: readonly UndecidedVariable[],
  { environments }: PreparationContext,
): Promise<readonly UndecidedVariable[]> {
  const ofCommand = onlyLints(command)
    ? undecided.filter(({ kind }) => kind === 'bundle' || kind === 'skipped file')
    : undecided;
  return roots === null
    ? ofCommand.filter(({ answers }) => answers.length > 0)
    : environments.withoutUnnamed(command, roots, ofCommand);
}

/** A path of this machine is of no use to an engine, or to a node that the user has chosen. */
async function countingForMustLeave(
  command: ExaminedCommand,
  undecided: readonly UndecidedVariable[],
  mayGoWithout: boolean,
): Promise<readonly UndecidedVariable[]> {
  const secrets = undecided.filter(({ kind }) => kind !== 'setting');
  const named = await namedBy(
    command,
    secrets.map(({ name }) => name),
  );
  const standsForFile = ({ kind, why }: UndecidedVariable): boolean =>
    why === 'skipped file' && kind !== 'agent key' && !mayGoWithout;
  return secrets.filter((one) => named.includes(one.name) || standsForFile(one));
}
