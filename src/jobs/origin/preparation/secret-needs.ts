import { onlyAsksAboutMachine } from '../../../commands/rules/machine-questions.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import {
  stayForSecrets,
  type UndecidedSecret,
} from '../../../commands/rules/secrets/undecided-secrets.ts';
import { undecidedFilesOf } from '../../../sync/index.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';
import { urlsNamedBy } from './named-urls.ts';
import { canRunHere, variableNeedsOf, variableUseIn } from './variable-needs.ts';

/**
 * Call this after the project's scan.
 * @param roots the folders that are sent, the job's own first
 * @param inUse the undecided variables that the job may use; null if they were not searched for
 */
export async function whySecretsKeepHere(
  command: ExaminedCommand,
  roots: readonly string[],
  inUse: readonly UndecidedSecret[] | null,
  { projects, environments }: PreparationContext,
): Promise<ReasonToStay | null> {
  const { job, spec, routing, caller } = command;
  const scanned = projects.scannedFor(job);
  if (scanned === null) return null;

  const cannotStay = routing.isPlacedByUser || !canRunHere(command);
  const files = undecidedFilesOf(scanned, cannotStay);
  const hasToLeave = cannotStay && !mayGoWithout(command);
  const ofSkipped = hasToLeave ? await environments.ofSkippedFiles(command, roots) : [];
  const named = cannotStay ? await urlsNamedBy(command) : [];
  const urls = named.length > 0 ? await environments.undecidedAmong(command, roots, named) : [];
  const isStopped = urls.length > 0 || (hasToLeave && files.length + ofSkipped.length > 0);
  // On a node that the user has chosen, any other secret only gets a notice at the job's end.
  if (routing.isPlacedByUser && !isStopped) return null;

  const [root = spec.cwd] = roots;
  const variables =
    inUse ??
    (await environments.inUse(command, roots, variableNeedsOf(command), variableUseIn(command)));
  const following = await environments.setByFiles(command, root, files.map(nameOf));
  const all = [...files, ...variables, ...ofSkipped, ...urls, ...following];
  const names = all.map(nameOf);
  const secrets = all.filter(({ name }, at) => names.indexOf(name) === at);
  if (secrets.length === 0) return null;

  // A task with containers may yet run here, if no node has an engine.
  const lacksTool = caller.cannotRunHere === true && routing.mustLeave === undefined;
  if (isStopped && (routing.isPlacedByUser || lacksTool))
    return stayForSecrets('awaited decision', root, secrets);
  return stayForSecrets(files.length > 0 ? 'secret file' : 'secret variable', root, secrets);
}

const nameOf = ({ name }: UndecidedSecret): string => name;

/** Such a job makes no product that a missing secret would spoil unseen. */
export function mayGoWithout({ spec, classified }: ExaminedCommand): boolean {
  if (spec.shell === true || spec.serves !== undefined) return true;
  if (classified.class === 'bound' || classified.class === 'light') return true;
  return (spec.group?.commands ?? [spec.command]).every(onlyAsksAboutMachine);
}
