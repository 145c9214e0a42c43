import { err, type NodeId, type Result } from '../util/index.ts';
import type { ThisNode } from '../mesh/index.ts';
import { nodeNamed } from '../mesh/rules/node-lookup.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { CheckReport, TreeCheck } from '../protocol/sync/check.ts';
import { decisionsOf, type Project, type ProjectFiles, settingsOf } from '../sync/index.ts';
import type { LocalProjects } from './local-projects.ts';
import { nodesWithNames } from './node-views.ts';
import { projectAt } from './project-paths.ts';

interface WorkspaceCheckOptions extends ThisNode {
  readonly files: Pick<ProjectFiles, 'findProject'>;
  readonly projects: LocalProjects;
}

interface NamedNode {
  readonly node: string;
  readonly node_id: NodeId;
}

/** @throws MeshError if `cwd` lies in no project, or the named node is unknown */
export async function checkWorkspaces(
  options: WorkspaceCheckOptions,
  { cwd, node: typedNode }: ApiParams<'workspaces_check'>,
): Promise<CheckReport> {
  const project = await projectAt(options.files, cwd);
  const trees: CheckReport['trees'][number][] = [];
  const unchecked: CheckReport['unchecked'][number][] = [];
  for (const node of nodesToCheck(options, project, typedNode)) {
    const checked = await checkTreeOn(options, project, node);
    if (!checked.ok) unchecked.push({ ...node, why: checked.error });
    else if (checked.value !== null) trees.push({ ...node, ...checked.value });
  }
  const isAllUnchecked = trees.length === 0 && unchecked.length > 0;
  const ok = !isAllUnchecked && trees.every(({ unexplained }) => unexplained === 0);
  return { ok, root: project.root, trees, unchecked };
}

function nodesToCheck(
  options: WorkspaceCheckOptions,
  project: Project,
  typedNode: string | undefined,
): NamedNode[] {
  const members = nodesWithNames(options);
  const named =
    typedNode === undefined ? members : [nodeNamed(typedNode, members, 'nothing was checked')];
  const withTree = options.projects.registry.nodesWithTree(project);
  return named
    .filter(({ id }) => withTree.includes(id))
    .map(({ id, name }) => ({ node: name, node_id: id }));
}

async function checkTreeOn(
  { link: linkTo, mesh, projects }: WorkspaceCheckOptions,
  project: Project,
  { node: nodeName, node_id: node }: NamedNode,
): Promise<Result<TreeCheck | null, string>> {
  const link = linkTo(node);
  if (link === null)
    return err(`it ${mesh().protocols.adviceOn(node)?.text ?? 'is not linked to this node now'}`);
  const request = projects.service.scanRequest(project, await settingsOf(project));
  const scan = { ...request, secrets: decisionsOf(project, projects.secrets, node) };
  return projects.rounds.check({ scan, node, nodeName }, link);
}
