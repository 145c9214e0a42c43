// Lets the nodes that are likely to get a command scan their trees while the project is scanned
// here. On macOS, and after a pause or a restart, both scans check every file, and the command
// would otherwise wait for one after the other.
import { holdsPath, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { lookupNode } from '../../mesh/rules/node-lookup.ts';
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { Project } from '../thread/executor-interface.ts';
import { nodesWithTreeOf, type ProjectRegistry } from './project-registry.ts';

/** With automatic routing, this many of the nodes that ran the project last are told. */
const LIKELY_NODES_MAX = 2;

export interface EarlyScanOptions extends Pick<ThisNode, 'link' | 'mesh'> {
  readonly registry: Pick<ProjectRegistry, 'all'>;
}

/**
 * Requests a scan from each node that is likely to get the job. The project is looked up in the
 * registry, since the sync thread that finds projects may have to start first.
 */
export function requestEarlyScans({ cwd, target }: JobSpec, options: EarlyScanOptions): void {
  const aroundCwd = options.registry.all.filter(({ root }) => holdsPath(root, cwd));
  const [innermost] = aroundCwd.toSorted((one, other) => other.root.length - one.root.length);
  if (innermost === undefined) return;

  const withTree = nodesWithTreeOf(innermost);
  const likely =
    target.kind === 'node'
      ? namedAmong(withTree, target.node, options)
      : withTree.slice(-LIKELY_NODES_MAX);
  for (const node of likely) requestScanThere(node, innermost.key, options);
}

/** Asks a node to scan its tree of the project. No answer comes. */
export function requestScanThere(
  node: NodeId,
  key: Project['key'],
  options: Pick<ThisNode, 'link'>,
): void {
  options.link(node)?.send({ t: 'ws.expect', project: key });
}

/** The one of these nodes that the user means by `typed`, as a list that is empty if none is. */
function namedAmong(nodes: readonly NodeId[], typed: string, { mesh }: EarlyScanOptions): NodeId[] {
  const { members } = mesh().trust;
  const candidates = nodes.map((id) => ({
    id,
    name: members.get(id)?.name ?? '',
    state: 'alive' as const,
  }));
  const found = lookupNode(typed, candidates);
  return found.ok ? [found.value.id] : [];
}
