// The second step of preparing a job: which files would go with it, and what ties it to this
// machine, such as a file outside of the project or a server on localhost.
import { join } from 'node:path';
import {
  buildingTestsAmong,
  buildScriptsOf,
  buildsGoByOs,
  type CoverageTool,
  coverageWithAbsolutePaths,
  findLocalServers,
  gitReasonToStay,
  programMakingOf,
  programUseOf,
  runsCtestWithoutBuilding,
  type ServerNeeds,
  whatIsOutside,
  whatItChanges,
  whatItSurelyChanges,
  whatLocks,
  whatToolsChange,
  whyTaskStays,
} from '../../../commands/index.ts';
import { callsBisect } from '../../../commands/rules/git-lines.ts';
import { isChange } from '../../../commands/rules/line-needs.ts';
import type { WorkspaceTerms } from '../../../commands/rules/placement-request.ts';
import { endsInCheck, mayMakeBundle } from '../../../commands/rules/purpose.ts';
import {
  firstReason,
  type FoundReasons,
  type ReasonToStay,
} from '../../../commands/rules/reasons-to-stay.ts';
import { repositoryAt } from '../../../platform/files/repository.ts';
import { sharePlatform } from '../../../protocol/mesh/facts.ts';
import type { NodeId } from '../../../util/index.ts';
import { relaxesPlatformRule } from '../../rules/scheduling/requirements.ts';
import {
  type ExaminedCommand,
  mayRunElsewhere,
  type PreparationContext,
} from './examine-command.ts';
import { withNeedOfGpu } from './gpu-needs.ts';
import { mayGoWithout, type SecretNeeds, secretNeedsOf } from './secret-needs.ts';
import { type AwaitedVariables, variablesAwaitedBy } from './variable-needs.ts';

export interface ExaminedProject extends Pick<SecretNeeds, 'onlyAnswered'> {
  /** The folders that would be sent; null if there are none. */
  readonly roots: readonly string[] | null;
  /** The root of the project; null if no files are sent. */
  readonly sentRoot: string | null;
  /** A hash of the project's lockfiles; '' if no files are sent. */
  readonly lockfiles: string;
  /** The same of those whose dependencies a node does not get from here. A pass there holds for these. */
  readonly lockfilesOn: ((node: NodeId) => string) | undefined;
  /** What the files and local servers demand of the job's node; null if no files are sent. */
  readonly syncTerms: WorkspaceTerms | null;
  /** The mesh has other nodes, and the job's target and class allow it to go to one. */
  readonly hasNodeToGoTo: boolean;
  /** What `whyCommandStays` has found. */
  readonly reasonOfCommand: ReasonToStay | null;
  readonly reasonsToStay: FoundReasons;
  readonly servers: ServerNeeds | null;
  readonly coverage: CoverageTool | null;
}

export async function examineProject(
  command: ExaminedCommand,
  context: PreparationContext,
): Promise<ExaminedProject> {
  const { job, spec, classified, routing, viewNeeds, caller } = command;
  const { projects, environments } = context;
  const { mustLeave, isPlacedByUser, isTooShortToSend } = routing;
  const { calls, cannotRunHere = false, hasNoSlots = false } = caller;
  await environments.readSkippedFiles(command);
  const coverage = await coverageWithAbsolutePaths(caller);
  const needs = {
    ...classified,
    mustLeave,
    coverage,
    mayMakeBundle: mayMakeBundle(caller.calls, command.projectLists, await buildScriptsOf(caller)),
    mayGoWithoutSecrets: mayGoWithout(command),
    programUse: programUseOf(classified.purpose, caller.calls, command.projectLists),
    programMaking: programMakingOf(caller.calls),
    buildingTests: buildingTestsAmong(caller.calls),
    endsInCheck: endsInCheck(classified.invocations, command.projectLists),
    needsBuildForCtest: runsCtestWithoutBuilding(caller.calls),
    toolsOfOthers: caller.toolsOfOthers,
    view: viewNeeds,
    calls: caller.calls,
    env: caller.env,
    sentVariables: () => environments.sentToAnyNode(command),
  };
  const hasNodeToGoTo = !isTooShortToSend && projects.mayLeave(spec, needs);

  let roots: readonly string[] | null = null;
  let reasonOfCommand: ReasonToStay | null = null;
  let variables: Promise<AwaitedVariables> | null = null;
  const findVariables = (): Promise<AwaitedVariables> =>
    variablesAwaitedBy(command, roots, needs.mayGoWithoutSecrets, context);
  const needsScan = async (found: readonly string[]): Promise<boolean> => {
    roots = found;
    reasonOfCommand = await whyCommandStays(command, roots);
    // The search for variables runs beside the scan.
    if (reasonOfCommand === null) variables = findVariables();
    return reasonOfCommand === null || isPlacedByUser;
  };
  const scan = isTooShortToSend
    ? null
    : await projects.scanForPlacement(job, spec, needs, needsScan);
  if (hasNodeToGoTo && scan === null) reasonOfCommand = await whyCommandStays(command, null);

  const sent = projects.placeOf(job);
  if (sent !== null)
    await environments.readExcludedFiles(command, sent.root, isPlacedByUser ? sent.undecided : []);
  const ofPlatform = scan && (await withPlatformOfGo(scan.terms, command, context));
  const terms = ofPlatform && (await withNeedOfGpu(ofPlatform, command, roots, context));
  const outgoing = {
    ...command,
    calls,
    cannotRunHere,
    hasNoSlots,
    sent,
    terms,
    isNamed: isPlacedByUser,
  };
  const servers = mayUseServersHere(command)
    ? await findLocalServers(outgoing, context.servers)
    : null;
  // In these two cases a command without its files may still go to a node with the same checkout,
  // where it would miss the servers that its variables name.
  const mayGoToCheckout = !isPlacedByUser && (spec.sync === null || mustLeave === 'containers');
  const mayLeave = hasNodeToGoTo && (reasonOfCommand === null || isPlacedByUser);
  const secrets: SecretNeeds = mayLeave
    ? await secretNeedsOf(
        command,
        roots?.[0] ?? spec.cwd,
        await (variables ?? findVariables()),
        context,
      )
    : {};

  return {
    roots,
    sentRoot: sent?.root ?? null,
    lockfiles: sent?.lockfileHash ?? '',
    lockfilesOn: sent?.lockfileHashOn,
    syncTerms: servers?.workspace ?? terms,
    hasNodeToGoTo,
    reasonOfCommand,
    reasonsToStay: [
      reasonOfCommand,
      scan?.reasonToStay ?? null,
      secrets.reasonToStay ?? null,
      scan !== null || mayGoToCheckout ? (servers?.reasonToStay ?? null) : null,
    ],
    ...(secrets.onlyAnswered && { onlyAnswered: secrets.onlyAnswered }),
    servers,
    coverage,
  };
}

/**
 * On Linux, `go build ./...` passes although `x_darwin.go` does not compile. So `[route] os` lets it
 * go to no other platform, and is not advised. A command's own `--os` or `--arch` still counts.
 * A job that this machine can't run is spared, since it might else be refused.
 */
async function withPlatformOfGo(
  terms: WorkspaceTerms,
  command: ExaminedCommand,
  { origin, environments }: PreparationContext,
): Promise<WorkspaceTerms> {
  const { spec, caller, routing } = command;
  const { routeSetting, ...withoutAdvice } = terms;
  const heedsSetting = terms.runsAnywhere || routeSetting !== undefined;
  if (!heedsSetting || relaxesPlatformRule(spec.requires)) return terms;

  const nodes = origin.candidates();
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const hasAllItNeeds = routing.mustLeave === undefined && !caller.toolsOfOthers?.length;
  if (!hasAllItNeeds || here?.slots === 0) return terms;

  const unlike = nodes.filter(({ facts }) => !sharePlatform(facts, here)).map(({ id }) => id);
  if (unlike.length === 0) return terms;
  const sent = environments.sentToAnyNode(command);
  if (!(await buildsGoByOs(caller.calls, caller.reader, sent))) return terms;
  if (!terms.runsAnywhere) return withoutAdvice;

  const text =
    "has another platform, on which `go build` may skip this one's sources (--os any would allow it)";
  return {
    ...terms,
    whyAvoided: (node, hasNeededBuild) =>
      unlike.includes(node)
        ? { text, grammar: 'predicate' }
        : terms.whyAvoided(node, hasNeededBuild),
  };
}

/**
 * In a container, localhost is its own, unless it has the network `host`. A way back would only
 * take from it the port that it is to publish.
 */
function mayUseServersHere({ classified, caller, routing }: ExaminedCommand): boolean {
  if (classified.containers?.runsNothingElse !== true) return mayRunElsewhere(routing);
  return caller.calls.some(({ words }) => /--net(?:work)?[= ]host\b/.test(words.join(' ')));
}

/**
 * The first of the reasons to stay that need no scan of the project.
 * @param roots the folders that are sent; null if there are none
 */
export async function whyCommandStays(
  { spec, classified, caller, environment, tasks, lackOfEvidence }: ExaminedCommand,
  roots: readonly string[] | null,
): Promise<ReasonToStay | null> {
  const folders = { roots: roots ?? [caller.cwd], cwd: caller.cwd };
  const readFiles = classified.files.filter((file) => !isChange(file));
  const ofFiles =
    roots === null
      ? [whatItSurelyChanges(folders, classified.files)]
      : [whatItChanges(folders, classified), whatIsOutside(folders, readFiles, caller)];
  const onDisk = await Promise.all([
    gitReasonToStay(caller, roots, environment),
    roots !== null && classified.typed.invocations.some(callsBisect) ? openBisect(caller) : null,
    ...ofFiles,
    whatToolsChange(folders, caller),
  ]);
  return firstReason([...onDisk, whatLocks(caller), whyTaskStays(tasks, spec), lackOfEvidence]);
}

/** Git's record of a bisect is not synced, so another node would know nothing of its steps. */
async function openBisect({
  cwd,
  reader,
}: ExaminedCommand['caller']): Promise<ReasonToStay | null> {
  const repository = await repositoryAt(cwd, reader);
  if (repository === null || !(await reader.exists(join(repository.own, 'BISECT_START'))))
    return null;
  const remedy = 'go on with it here, or first end it by `git bisect reset`';
  return {
    kind: 'open bisect',
    text: `a bisect is open here, and no other node knows it (${remedy})`,
  };
}
