import { asSecret } from '../../../commands/rules/environment/undecided-variables.ts';
import { onlyAsksAboutMachine } from '../../../commands/rules/machine-questions.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import {
  stayForSecrets,
  type UndecidedSecret,
} from '../../../commands/rules/secrets/undecided-secrets.ts';
import { undecidedFilesOf } from '../../../sync/index.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';
import { type AwaitedVariables, canStay } from './variable-needs.ts';

export type SecretNeeds = Pick<PlacementRequest, 'reasonToStay' | 'onlyAnswered'>;

/**
 * Joins the undecided files and variables in one reason. Call this after the project's scan.
 * @param root that of the job's project, or else its folder
 */
export async function secretNeedsOf(
  command: ExaminedCommand,
  root: string,
  { variables, allowed, unanswered }: AwaitedVariables,
  { projects, environments }: PreparationContext,
): Promise<SecretNeeds> {
  const { job, routing, caller } = command;
  const scanned = projects.scannedFor(job);
  const undecidedFiles = scanned === null ? [] : undecidedFilesOf(scanned, !canStay(command));
  const ofVariables = variables.map(asSecret);
  const keepsFromAll = variables.length > 0 && allowed.length === 0;

  const isStopped =
    !canStay(command) && (keepsFromAll || (undecidedFiles.length > 0 && !mayGoWithout(command)));
  // On a node that the user has chosen, a file that the job may go without only gets a notice.
  const files = routing.isPlacedByUser && !isStopped ? [] : undecidedFiles;
  if (files.length === 0 && !keepsFromAll) {
    if (variables.length === 0) return {};
    const reason = stayForSecrets('secret variable', root, ofVariables, unanswered);
    return { onlyAnswered: { nodes: allowed, reason } };
  }

  const following = await environments.setByFiles(command, root, files.map(nameOf));
  const all = [...files, ...following, ...(keepsFromAll ? ofVariables : [])];
  const names = all.map(nameOf);
  const secrets = all.filter(({ name }, at) => names.indexOf(name) === at);

  // A task with containers may yet run here, if no node has an engine.
  const lacksTool = caller.cannotRunHere === true && routing.mustLeave === undefined;
  const kindIfHere: ReasonToStay['kind'] = files.length > 0 ? 'secret file' : 'secret variable';
  const kind = isStopped && (routing.isPlacedByUser || lacksTool) ? 'awaited decision' : kindIfHere;
  return { reasonToStay: stayForSecrets(kind, root, secrets, unanswered) };
}

const nameOf = ({ name }: UndecidedSecret): string => name;

/** Such a job makes no product that a missing secret would spoil unseen. */
export function mayGoWithout({ spec, classified }: ExaminedCommand): boolean {
  if (spec.shell === true || spec.serves !== undefined) return true;
  if (classified.class === 'bound' || classified.class === 'light') return true;
  return (spec.group?.commands ?? [spec.command]).every(onlyAsksAboutMachine);
}
