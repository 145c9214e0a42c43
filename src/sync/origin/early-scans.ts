// Lets the nodes that are likely to get a command scan their trees while the project is scanned
// here. After a pause or a restart, both scans check every file, and the command would otherwise
// wait for one after the other.
import { isAtOrBelow, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { lookupNode } from '../../mesh/rules/node-lookup.ts';
import type { JobSpec } from '../../protocol/job-spec.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { ProjectRegistry } from './project-registry.ts';

/** With automatic routing, this many of the nodes that ran the project last are told. */
const LIKELY_NODES_MAX = 2;
const FIRST_PROTOCOL_WITH_EARLY_SCANS = 5;

export interface EarlyScanOptions extends Pick<ThisNode, 'link' | 'mesh'> {
  readonly registry: Pick<ProjectRegistry, 'all' | 'warmNodes'>;
}

/**
 * The project is looked up in the registry, since the sync thread that finds projects may have to
 * start first.
 */
export function requestEarlyScans({ cwd, target }: JobSpec, options: EarlyScanOptions): void {
  const around = options.registry.all.filter(({ root }) => isAtOrBelow(root, cwd));
  const [project] = around.toSorted((one, other) => other.root.length - one.root.length);
  if (project === undefined) return;

  const withTree = project.warm.map(({ node }) => node);
  const likely =
    target.kind === 'node'
      ? namedAmong(withTree, target.node, options)
      : withTree.slice(-LIKELY_NODES_MAX);
  for (const node of likely) requestEarlyScan(node, project.key, options);
}

/** A named node without a tree has nothing to scan, but the request starts its sync thread. */
export function announceFirstSync(
  { target }: JobSpec,
  project: Project,
  options: EarlyScanOptions,
): void {
  if (target.kind !== 'node') return;
  const [node] = namedAmong([...options.mesh().trust.members.keys()], target.node, options);
  if (node !== undefined && !options.registry.warmNodes(project).includes(node))
    requestEarlyScan(node, project.key, options);
}

export function requestEarlyScan(
  node: NodeId,
  key: Project['key'],
  options: Pick<ThisNode, 'link'>,
): void {
  const link = options.link(node);
  if (link !== null && link.protocol >= FIRST_PROTOCOL_WITH_EARLY_SCANS)
    link.send({ t: 'ws.expect', project: key });
}

function namedAmong(nodes: readonly NodeId[], typed: string, { mesh }: EarlyScanOptions): NodeId[] {
  const { members } = mesh().trust;
  const named = nodes.map((id) => ({
    id,
    name: members.get(id)?.name ?? '',
    state: 'alive' as const,
  }));
  const found = lookupNode(typed, named);
  return found.ok ? [found.value.id] : [];
}
