// Tells the scheduler what a job's files mean for its placement: what keeps the job here, how many
// bytes each node needs, and which nodes are better avoided.
import {
  cliCommand,
  formatSize,
  namesOf,
  type NodeId,
  sumOf,
  textOfBytes,
} from '../../util/index.ts';
import { RELATIVE_FILES_REMEDY } from '../../commands/index.ts';
import type { TypedCommands } from '../../commands/rules/shell/command-walk.ts';
import type { WorkspaceTerms, WhyAvoided } from '../../commands/rules/placement-request.ts';
import type { Purpose } from '../../commands/rules/purpose.ts';
import { firstReason, type ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import { pathsOf, PLACEHOLDER } from '../../commands/rules/shell/word-paths.ts';
import {
  type UndecidedSecret,
  WHY_SECRET,
} from '../../commands/rules/secrets/undecided-secrets.ts';
import { isInProduct } from '../rules/newest-products.ts';
import { mentionsPath } from '../rules/own-path.ts';
import type { PrepareRefusal } from '../rules/prepare-steps.ts';
import type { Receiver } from '../rules/sent-dependencies.ts';
import type { Project, ScanRefusal } from '../thread/executor-interface.ts';
import type { SendCost, SendCosts, Survey } from '../thread/origin-interface.ts';
import { buildsNamedBy, dependenciesTo, type JobProject } from './job-project.ts';
import { fromOwnFolder, rootsOf } from './joined-folders.ts';
import { usesSharedTree } from './programs-of-tests.ts';
import type { ProductsAt } from './project-registry.ts';
import type { SiblingCopies } from './sibling-copies.ts';
import { whyUnsynced } from './unsynced-paths.ts';

const NAMES_SHOWN_MAX = 5;

interface PlacementFacts extends Pick<WorkspaceTerms, 'imagesAt'> {
  readonly scanned: JobProject;
  readonly purpose: Purpose;
  /** Set if the job is a build whose bundle would lack the variables of a skipped file. */
  readonly reasonOfBundle: ReasonToStay | null;
  /** The programs here that the job builds for its tests. */
  readonly programsOfTests: readonly string[];
  readonly canRunHere: boolean;
  readonly hasSlots: boolean;
  readonly acceptsAnyPlatform: boolean;
  readonly isForModel: boolean;
  /** `route.os` of config.toml. */
  readonly machinesRouteOs: () => 'same' | 'any';
  /** The newest products of the project, if they are on another node. */
  readonly productsAt: ProductsAt | null;
  /** How a node's clock or install of the dependencies has lately differed from the one here. */
  readonly recentDifference: (node: NodeId) => string | null;
  /** Describes a node that can receive installed dependencies as files; null for any other. */
  readonly receiverOf: (node: NodeId) => Receiver | null;
  readonly siblingCopies: SiblingCopies;
  /** Why build folders can't pass between this machine and the node; null if they can. */
  readonly placeDifference: (node: NodeId) => string | null;
}

export const whyProjectStays = (facts: PlacementFacts): ReasonToStay | null =>
  firstReason([
    whyLinksKeepHere(facts.scanned),
    facts.reasonOfBundle,
    whyUnsynced(facts.scanned),
    whyTooLargeForAll(facts),
  ]);

export function placementTermsOf(facts: PlacementFacts): WorkspaceTerms {
  const { scanned, purpose, productsAt, imagesAt } = facts;
  const { project, survey, sync } = scanned;
  // A job that accepts any platform also accepts a build made there.
  const neededBuild = facts.acceptsAnyPlatform ? undefined : describeNeededBuild(facts);
  const isBuildWantedHere =
    (purpose === 'build' && survey.compiles && sync.returns && sync.outputs.length === 0) ||
    (scanned.wantsBuildHere && survey.builds.length > 0);
  const ofCoverage =
    scanned.coverage === 'coverage' && facts.canRunHere
      ? `coverage data holds absolute paths (${RELATIVE_FILES_REMEDY})`
      : null;

  return {
    needsOwnPath: whyNeedsOwnPath(survey, scanned.typed, rootsOf(project)) ?? ofCoverage,
    refusedBy: (node) => refusalOfDependencies(facts, node),
    lockAdvice: scanned.installPlan.ok ? undefined : scanned.installPlan.error.lockAdvice,
    bytesTo: (node) => transferTo(facts, node).bytes + dependencyBytesTo(facts, node),
    lacksCopy: (node) => lacksSources(scanned, node) || dependencyBytesTo(facts, node) > 0,
    siblingCopyOn: (node) => ({
      bytes: facts.siblingCopies.bytesOn(node, scanned, lackedDependencies(facts, node)),
      bytesPerS: facts.siblingCopies.bytesPerS(node),
    }),
    whyAvoided: (node, hasNeededBuild = false) =>
      hasNeededBuild
        ? whyAvoided(facts, node)
        : (whyAvoided(facts, node, neededBuild) ??
          whyTestMeetsOldProgram(facts, node) ??
          whyTestLeavesOldProgram(facts, node)),
    keepsOwnBuild: (node) => facts.placeDifference(node) !== null,
    productsAt,
    imagesAt,
    ...platformTermsOf(facts),
    whyBuildsInVain: (node) => (isBuildWantedHere ? facts.placeDifference(node) : null),
  };
}

/** Completes "the node lacks …". */
function describeNeededBuild({ scanned, canRunHere }: PlacementFacts): string | undefined {
  const [named] = buildsNamedBy(scanned);
  if (named !== undefined)
    return `${named}, which the command names and which was built for this machine`;
  const isForCtest = scanned.needsBuildForCtest === true && canRunHere;
  return isForCtest ? "this machine's build, which ctest needs" : undefined;
}

/** What `[route] os` means for the command. The project's setting wins over the machine's. */
function platformTermsOf({
  scanned: { settings },
  purpose,
  machinesRouteOs,
  isForModel,
}: PlacementFacts): Pick<WorkspaceTerms, 'runsAnywhere' | 'routeSetting'> {
  if (purpose !== 'check' || settings.ship.ignored.length > 0) return { runsAnywhere: false };

  const { os } = settings.route;
  if ((os ?? machinesRouteOs()) === 'any') return { runsAnywhere: true };
  const inProject = '[route] os = "any" in .meshwork.toml';
  if (os !== undefined) return { runsAnywhere: false, routeSetting: inProject };

  const how = isForModel ? 'if you ask your user to run' : 'with';
  const forAll = `for all projects ${how} \`${cliCommand('config set route.os any')}\``;
  return { runsAnywhere: false, routeSetting: `${inProject}, or ${forAll}` };
}

export type Refusal = ScanRefusal | PrepareRefusal;

export function cannotBeSent({ code, message: text }: Refusal): ReasonToStay {
  if (code === 'too_large') return { kind: 'project too large', text };
  return { kind: code === 'needs_prepare' ? 'no way to install' : 'failed scan', text };
}

/** What it costs to send the project to that node. All nodes without a tree cost the same. */
function costsOf({ survey, nodesWithTree }: JobProject, node: NodeId): SendCosts {
  return survey.costsWithTree[nodesWithTree.indexOf(node)] ?? survey.costsWithoutTree;
}

/** The costs decide, since a node stays among those with a tree after that tree has expired. */
const lacksSources = (scanned: JobProject, node: NodeId): boolean =>
  costsOf(scanned, node).withBuilds.bytes === scanned.survey.costsWithoutTree.withBuilds.bytes;

function transferTo({ scanned, placeDifference }: PlacementFacts, node: NodeId): SendCost {
  const { withBuilds, withoutBuilds } = costsOf(scanned, node);
  return placeDifference(node) === null ? withBuilds : withoutBuilds;
}

const dependencyBytesTo = (facts: PlacementFacts, node: NodeId): number =>
  sumOf(lackedDependencies(facts, node), ([, bytes]) => bytes);

/** The folders of dependencies that the node would be sent, with the bytes that it lacks of each. */
function lackedDependencies(
  { scanned, receiverOf }: PlacementFacts,
  node: NodeId,
): [string, number][] {
  const lacked = [...costsOf(scanned, node).installedBytes].filter(([, bytes]) => bytes > 0);
  if (lacked.length === 0) return [];

  const staying = new Set(dependenciesTo(receiverOf(node), scanned).staying);
  return lacked.filter(([folder]) => !staying.has(folder));
}

/** Refuses a node that can neither install the dependencies nor be sent them. */
function refusalOfDependencies(
  { scanned, receiverOf }: PlacementFacts,
  node: NodeId,
): { readonly code: PrepareRefusal['code']; readonly text: string } | null {
  if (scanned.installPlan.ok) return null;
  const { prepare } = dependenciesTo(receiverOf(node), scanned);
  return prepare.ok ? null : { code: prepare.error.code, text: prepare.error.message };
}

function whyAvoided(facts: PlacementFacts, node: NodeId, neededBuild?: string): WhyAvoided | null {
  const whyNotSent =
    costsOf(facts.scanned, node).pauseReason ?? whyTooLarge(facts, transferTo(facts, node));
  if (whyNotSent !== null) return { text: whyNotSent };

  const otherPlace = facts.placeDifference(node);
  if (neededBuild !== undefined && otherPlace !== null) {
    // For a build, `whyBuildsInVain` names the difference.
    const since = facts.purpose === 'build' ? '' : `, since it ${otherPlace}`;
    const text = `would not get ${neededBuild}${since}`;
    return { text, grammar: 'predicate' };
  }

  const difference = facts.recentDifference(node);
  return difference === null ? null : { text: difference };
}

/** Nobody knows which programs a test starts. One that compiles brings the node's up to date. */
function whyTestMeetsOldProgram(
  { scanned, canRunHere, hasSlots, placeDifference }: PlacementFacts,
  node: NodeId,
): WhyAvoided | null {
  if (scanned.programUse !== 'tests' || !canRunHere || !hasSlots) return null;
  if (!usesSharedTree(scanned.sync)) return null;

  const older = scanned.survey.olderPrograms[scanned.nodesWithTree.indexOf(node)] ?? [];
  if (older.length === 0 || placeDifference(node) === null) return null;
  const names = namesOf(older, older.length, NAMES_SHOWN_MAX);
  return {
    text: `has an older build of ${names}, which the tests may start`,
    grammar: 'predicate',
  };
}

/** Behind the shims, nothing tells that the next command of the line starts such a program. */
function whyTestLeavesOldProgram(
  { programsOfTests: programs, canRunHere, hasSlots, placeDifference }: PlacementFacts,
  node: NodeId,
): WhyAvoided | null {
  if (programs.length === 0 || !canRunHere || !hasSlots || placeDifference(node) === null)
    return null;
  const names = namesOf(programs, programs.length, NAMES_SHOWN_MAX);
  const remedy = 'if you can do without, name that under [ship] exclude in .meshwork.toml';
  return {
    text: `would build ${names} for the tests, and leave yours outdated (${remedy})`,
    grammar: 'predicate',
    programs,
  };
}

/** Names ignored files too large for automatic routing to send, unless a node has newer ones. */
function whyTooLarge({ scanned, productsAt }: PlacementFacts, { missed }: SendCost): string | null {
  const lacked = missed
    .map(({ path, bytes }) => ({ path: textOfBytes(path), bytes }))
    .filter(({ path }) => !isInProduct(path, productsAt?.paths ?? []));
  return lacked.length === 0 ? null : oversizeText(scanned.project, lacked);
}

/** Keeps the job here if every node, with a tree or without, would miss large ignored files. */
function whyTooLargeForAll(facts: PlacementFacts): ReasonToStay | null {
  const { survey, nodesWithTree } = facts.scanned;
  const { withBuilds, withoutBuilds } = survey.costsWithoutTree;
  const transfers = [withoutBuilds, ...nodesWithTree.map((node) => transferTo(facts, node))];
  if (transfers.some((transfer) => whyTooLarge(facts, transfer) === null)) return null;
  return { kind: 'large ignored files', text: whyTooLarge(facts, withBuilds) ?? '' };
}

function whyLinksKeepHere({ survey: { outward, dependencies } }: JobProject): ReasonToStay | null {
  return outward.length > 0
    ? { kind: 'unsent path', text: outwardText(outward, dependencies) }
    : null;
}

/** Why the job works only if its project is shown at its own path; null if it works anywhere. */
function whyNeedsOwnPath(
  { buildTree, isBuildTreeInBuildFolder, home }: Survey,
  { invocations, otherWords }: TypedCommands,
  roots: readonly string[],
): string | null {
  const words = [...invocations.flatMap(({ argv }) => argv), ...otherWords.map(({ word }) => word)];
  const texts = words.flatMap((word) => [
    word.text,
    ...pathsOf(word).map((path) => path.replaceAll(PLACEHOLDER.home, () => home)),
  ]);
  const namedRoot = roots.find((root) => texts.some((text) => mentionsPath(text, root)));
  if (namedRoot !== undefined) return `the command names ${namedRoot}`;
  // A build folder is not sent to a node that has the project at another path. That node makes its
  // own build.
  return buildTree === null || isBuildTreeInBuildFolder
    ? null
    : `${buildTree} was made for ${roots[0]}`;
}

function oversizeText(
  project: Project,
  lacked: readonly { readonly path: string; readonly bytes: number }[],
): string {
  const names = lacked.map(({ path, bytes }) => {
    const name = fromOwnFolder(project, path);
    return bytes === 0 ? name : `${name} (${formatSize(bytes)})`;
  });
  const [verb, pronoun] = names.length === 1 ? ['is', 'it'] : ['are', 'them'];
  const shown = namesOf(names, names.length, NAMES_SHOWN_MAX);
  return `${shown} ${verb} ignored by git and too large to be sent automatically. Name a node to send ${pronoun}, or list ${pronoun} in .meshworkignore if no command needs ${pronoun}`;
}

function outwardText(links: readonly string[], dependencies: Survey['dependencies']): string {
  const shown = namesOf(links, links.length, NAMES_SHOWN_MAX);
  const [verb, pronoun] = links.length === 1 ? ['leads', 'it'] : ['lead', 'them'];
  const areAllPackages = links.every((link) =>
    dependencies.some((folder) => link.startsWith(`${folder}/`)),
  );
  const remedy = areAllPackages
    ? '`--sync FOLDER` sends the folder of such a package along'
    : `if commands do without, .meshworkignore or --exclude leaves ${pronoun} out`;
  return `${shown} ${verb} out of the project, and what is behind ${pronoun} would be missing there (${remedy})`;
}

/** @param cannotStay such a command goes without the secrets in ignored folders */
export function undecidedFilesOf(
  { survey, project }: JobProject,
  cannotStay: boolean,
): UndecidedSecret[] {
  const spared = new Set(cannotStay ? survey.undecidedInside : []);
  return [...new Set(survey.undecided).difference(spared)].map((path) => ({
    name: fromOwnFolder(project, path),
    why: WHY_SECRET[survey.whySecret[path] ?? 'name'],
    choice: 'either',
  }));
}
