// The second step of preparing a job: which files would go with it, and what ties it to this
// machine, such as a file outside of the project or a server on localhost.
import {
  findLocalServers,
  gitReasonToStay,
  NO_SERVERS,
  type ReasonToStay,
  stayForMissing,
  whatIsOutside,
  whatItChanges,
  whatItSurelyChanges,
  whatLocks,
  whatToolsChange,
  whyTaskStays,
} from '../../../commands/index.ts';
import type { NamedPort } from '../../../commands/rules/environment/local-ports.ts';
import { isChange } from '../../../commands/rules/line-needs.ts';
import type { StaysHere, WorkspaceTerms } from '../../../commands/rules/placement-request.ts';
import { onlyChecks } from '../../../commands/rules/purpose.ts';
import type { JobContext } from '../../../protocol/jobs/job-spec.ts';
import {
  type ExaminedCommand,
  mayRunElsewhere,
  type PreparationContext,
} from './examine-command.ts';

/** What was assumed of the job's files when a reason to stay was looked for. */
export type FileScope =
  | { readonly kind: 'synced'; readonly roots: readonly string[] }
  | { readonly kind: 'not synced' }
  /** No reason was looked for, since the job does not leave anyway. */
  | { readonly kind: 'not examined' };

interface FileFindings {
  readonly scope: FileScope;
  /** What the command reads or changes on this machine, and would not find on another. */
  readonly reasonToStay: ReasonToStay | null;
}

export interface ExaminedProject {
  /** The root of the project; null if no files are sent. */
  readonly sentRoot: string | null;
  /** What the files and local servers demand of the job's node; null if no files are sent. */
  readonly syncTerms: WorkspaceTerms | null;
  /** The mesh has other nodes, and the job's target and class allow it to go to one. */
  readonly hasNodeToGoTo: boolean;
  readonly files: FileFindings;
  /** A reason to stay: the command needs a server here that no tunnel would reach. */
  readonly unreachableServer: StaysHere | null;
  readonly tunnelledPorts: JobContext['ports'];
  /** The ports of localhost that the command names, and on which nothing listens yet. */
  readonly silentPorts: readonly NamedPort[];
}

export async function examineProject(
  command: ExaminedCommand,
  context: PreparationContext,
): Promise<ExaminedProject> {
  const scan = await scanProject(command, context);
  const sentProject = context.projects.placeOf(command.job);

  const { routing, caller } = command;
  const outgoing = {
    ...command,
    calls: caller.calls,
    sent: sentProject,
    terms: scan.terms,
    isNamed: routing.isPlacedByUser,
  };
  const servers =
    mayRunElsewhere(routing) && mayUseServersHere(command)
      ? await findLocalServers(outgoing, context.servers)
      : { ...NO_SERVERS, workspace: scan.terms };

  const hasNodeToGoTo = mayGoToSomeNode(command, context);
  const mayGoWithoutFiles = hasNodeToGoTo && servers.workspace === null;
  const files = mayGoWithoutFiles
    ? await examineFiles(command, { kind: 'not synced' })
    : scan.files;

  return {
    sentRoot: sentProject?.root ?? null,
    syncTerms: servers.workspace,
    hasNodeToGoTo,
    files,
    unreachableServer: servers.unreachableServer,
    tunnelledPorts: servers.ports,
    silentPorts: servers.silentPorts,
  };
}

/**
 * In a container, localhost is its own, unless it has the network `host`. A way back would only
 * take from it the port that it is to publish.
 */
function mayUseServersHere({ classified, caller }: ExaminedCommand): boolean {
  if (classified.containers?.runsNothingElse !== true) return true;
  return caller.calls.some(({ words }) => /--net(?:work)?[= ]host\b/.test(words.join(' ')));
}

async function scanProject(
  command: ExaminedCommand,
  { projects, environments }: PreparationContext,
): Promise<{ readonly terms: WorkspaceTerms | null; readonly files: FileFindings }> {
  const { job, spec, classified, routing, viewNeeds, caller } = command;
  let files: FileFindings = { scope: { kind: 'not examined' }, reasonToStay: null };
  if (routing.isTooShortToSend) return { terms: null, files };

  const getsSecondTry = onlyChecks(classified) && routing.mustLeave === undefined;
  let stayForVariables: Promise<StaysHere | null> | undefined;
  // `scanForPlacement` may call this once it has found the project, so that it need not scan for a
  // job that stays. If it does not, `files` remains 'not examined'.
  const whyStay = async (roots: readonly string[]): Promise<StaysHere | null> => {
    files = await examineFiles(command, { kind: 'synced', roots });
    // The search for variables runs beside the scan.
    if (files.reasonToStay === null)
      stayForVariables = environments.whyStay(command, roots, getsSecondTry);
    return files.reasonToStay?.reason ?? null;
  };
  const needs = {
    ...classified,
    mustLeave: routing.mustLeave,
    view: viewNeeds,
    calls: caller.calls,
    env: caller.env,
  };
  const terms = await projects.scanForPlacement(job, spec, needs, whyStay);
  // On a node that the user has chosen, what the search finds is only a notice at the job's end.
  if (terms === null || routing.isPlacedByUser) return { terms, files };

  const staysHere = terms.staysHere ?? (await stayForVariables) ?? null;
  return { terms: { ...terms, staysHere }, files };
}

function mayGoToSomeNode(
  { spec, classified, routing }: ExaminedCommand,
  { projects }: PreparationContext,
): boolean {
  if (routing.isTooShortToSend) return false;
  return projects.mayLeave(spec, { ...classified, mustLeave: routing.mustLeave });
}

/** Looks for the first reason why the files that a command uses keep it on this machine. */
export async function examineFiles(
  command: ExaminedCommand,
  scope: FileScope,
): Promise<FileFindings> {
  switch (scope.kind) {
    case 'synced':
      return { scope, reasonToStay: await whyStayThoughSynced(command, scope.roots) };
    case 'not synced':
      return { scope, reasonToStay: await whyStayWithoutSync(command) };
    case 'not examined':
      return { scope, reasonToStay: null };
  }
}

async function whyStayThoughSynced(
  { spec, classified, caller, environment, tasks }: ExaminedCommand,
  roots: readonly string[],
): Promise<ReasonToStay | null> {
  const folders = { roots, cwd: caller.cwd };
  const readFiles = classified.files.filter((file) => !isChange(file));
  return (
    stayForMissing(await gitReasonToStay(caller, roots, environment)) ??
    (await whatItChanges(folders, classified)) ??
    (await whatToolsChange(folders, caller)) ??
    whatLocks(caller) ??
    stayForMissing(await whatIsOutside(folders, readFiles, caller)) ??
    whyTaskStays(tasks, spec)
  );
}

async function whyStayWithoutSync({
  spec,
  classified,
  caller,
  tasks,
}: ExaminedCommand): Promise<ReasonToStay | null> {
  const folders = { roots: [caller.cwd], cwd: caller.cwd };
  return (
    (await whatItSurelyChanges(folders, classified.files)) ??
    (await whatToolsChange(folders, caller)) ??
    whatLocks(caller) ??
    whyTaskStays(tasks, spec)
  );
}
