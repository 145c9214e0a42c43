import {
  formatSize,
  MeshError,
  messageOf,
  namesOf,
  type NodeId,
  cliCommand,
  sumOf,
} from '../util/index.ts';
import type { ExecutorService, MeshJobs, OriginService } from '../jobs/index.ts';
import { heldChangesTexts, onlyCopiesText } from '../protocol/sync/only-copies.ts';
import type { ThisNode } from '../mesh/index.ts';
import type { ExecutorFiles, ProjectFiles, ProjectRegistry } from '../sync/index.ts';

export interface DataLeftBehindOptions extends ThisNode {
  readonly originJobs: Pick<OriginService, 'records'>;
  readonly executorJobs: Pick<ExecutorService, 'records'>;
  readonly jobs: Pick<MeshJobs, 'askToForget'>;
  readonly projects: { readonly registry: Pick<ProjectRegistry, 'nodes'> };
  readonly files: Pick<ExecutorFiles, 'list'>;
}

export interface OnlyCopiesOptions extends ThisNode {
  readonly jobs: Pick<MeshJobs, 'askForOnlyCopies'>;
  readonly files: Pick<ExecutorFiles, 'onlyCopies'>;
}

interface Shelves {
  readonly files: Pick<ProjectFiles, 'listStores'>;
}

const OUR_DATA = "files of this node's projects and output of its commands";

const namesOfNodes = ({ nameIfKnown }: ThisNode, nodes: readonly NodeId[]): string =>
  namesOf(nodes.map((node) => nameIfKnown(node) || node.slice(0, 8)));

/**
 * Names the files that exist only in a tree here, or in a tree of this node's projects on a linked
 * node.
 */
export async function onlyCopiesAtStake(here: OnlyCopiesOptions): Promise<string[]> {
  const { self, mesh, files, jobs } = here;
  const linesOf = async (node: NodeId): Promise<string[]> => {
    const trees = await (node === self() ? files.onlyCopies() : jobs.askForOnlyCopies(node));
    return trees.map((tree) => onlyCopiesText(tree, namesOfNodes(here, [node])));
  };
  const nodes = [self(), ...mesh().links.peers.map(({ id }) => id)];
  return (await Promise.all(nodes.map(linesOf))).flat();
}

/**
 * Call this before `leave --purge`.
 * @throws MeshError `refused` if the only copy of a file is at stake
 */
export async function refuseToLoseOnlyCopies(here: OnlyCopiesOptions & Shelves): Promise<void> {
  const held = (await here.files.listStores()).flatMap(heldChangesTexts);
  const losses = [...held, ...(await onlyCopiesAtStake(here))];
  if (losses.length === 0) return;
  const remedy = `Save it first. \`${cliCommand('leave --purge --force')}\` gives up what lies on this node`;
  throw new MeshError(
    'refused',
    `work would be lost (${losses.join('; ')}); nothing was changed. ${remedy}`,
  );
}

/**
 * Call this before leaving the mesh. Never rejects, since a broken disk must not keep a node from
 * leaving.
 * @param purge asks other nodes to delete their data of this node
 * @param givesUpOnlyCopies they delete trees with only copies, too
 * @returns lines for the user about what is kept
 */
export async function settleDataLeftBehind(
  here: DataLeftBehindOptions,
  purge: boolean,
  givesUpOnlyCopies = false,
): Promise<string[]> {
  try {
    return await (purge ? removeFromOthers(here, givesUpOnlyCopies) : whatIsKept(here));
  } catch (error) {
    return [`what stays behind here and elsewhere could not be found out (${messageOf(error)})`];
  }
}

async function whatIsKept(here: DataLeftBehindOptions): Promise<string[]> {
  const elsewhere = nodesUsed(here);
  const kept = [...(await treesKeptHere(here)), ...outputKeptHere(here)];
  if (elsewhere.length === 0) return kept;

  const remedy =
    'there `meshwork workspaces rm` removes the files; the output goes by itself (jobs.keep_days)';
  return [...kept, `${namesOfNodes(here, elsewhere)} may keep ${OUR_DATA}: ${remedy}`];
}

async function removeFromOthers(
  here: DataLeftBehindOptions,
  givesUpOnlyCopies: boolean,
): Promise<string[]> {
  const used = nodesUsed(here);
  const linked = here.mesh().links.peers.map(({ id }) => id);
  // This node may have forgotten that it used another one, so all linked nodes are asked.
  const asked = [...new Set([...used, ...linked])];
  const answers = await Promise.all(
    asked.map(async (node) => ({
      node,
      whyNot: await here.jobs.askToForget(node, givesUpOnlyCopies),
    })),
  );

  // The user is not told of nodes that were asked only in case: they have most likely kept nothing.
  const reported = answers.filter(({ node }) => used.includes(node));
  const removedFrom = reported.filter(({ whyNot }) => whyNot === null).map(({ node }) => node);
  const failures = reported
    .filter(({ whyNot }) => whyNot !== null)
    .map(({ node, whyNot }) => `${namesOfNodes(here, [node])} may keep ${OUR_DATA}: ${whyNot}`);
  if (removedFrom.length === 0) return failures;
  return [`removed from ${namesOfNodes(here, removedFrom)}: ${OUR_DATA}`, ...failures];
}

/** Other members on which jobs of this node ran, or to which its projects were sent. */
function nodesUsed({ self, mesh, originJobs, projects }: DataLeftBehindOptions): NodeId[] {
  const { members } = mesh().trust;
  const ranOn = originJobs.records().flatMap(({ executed_on_id: node }) => node ?? []);
  return [...new Set([...ranOn, ...projects.registry.nodes])].filter(
    (node) => node !== self() && members.has(node),
  );
}

async function treesKeptHere(here: DataLeftBehindOptions): Promise<string[]> {
  const { workspaces } = await here.files.list();
  if (workspaces.length === 0) return [];

  const size = formatSize(sumOf(workspaces, (one) => one.bytes));
  const projects = workspaces.length === 1 ? 'a project' : `${workspaces.length} projects`;
  const whose = namesOfNodes(here, [...new Set(workspaces.map(({ origin }) => origin))]);
  return [
    `this node keeps files of ${projects} of ${whose} (${size}): \`${cliCommand('workspaces rm')}\` removes those that are copies`,
  ];
}

function outputKeptHere({ self, mesh, executorJobs, config }: DataLeftBehindOptions): string[] {
  const anyIdPrefix = '';
  const jobsOfOthers = executorJobs
    .records(anyIdPrefix)
    .filter((job) => job.mesh === mesh().id && job.origin_id !== self());
  if (jobsOfOthers.length === 0) return [];

  const commands = jobsOfOthers.length === 1 ? 'a command' : `${jobsOfOthers.length} commands`;
  return [
    `this node keeps the output of ${commands} of others for ${config.jobs.keep_days} days at most (jobs.keep_days)`,
  ];
}
