// A job may call meshwork itself. Its node does not know what is secret in it, nor who may have that,
// so the origin says to which nodes such a call may go.
import { isSecretVariable } from '../../commands/rules/environment/secret-values.ts';
import { MeshError, type NodeId } from '../../util/index.ts';
import type { ActiveJob } from './active-job.ts';
import type { SharedState } from './shared-state.ts';

/**
 * The nodes that may have all secrets with which a job runs on this node, including those of the
 * jobs in which it is nested.
 * @param variables the names of the secret variables that the node is sent
 * @returns undefined if the job has no secrets of another node there
 */
export function secretRecipientsOf(
  shared: SharedState,
  active: ActiveJob,
  node: NodeId,
  variables: readonly string[],
): NodeId[] | undefined {
  const ofParent = active.spec.secret_recipients;
  if (node === shared.self()) return ofParent;

  // `--env` allows a secret for this job alone.
  const hasNamedSecret = Object.entries(active.spec.env).some((one) => isSecretVariable(...one));
  const ofFiles = recipientsOfFiles(shared, active, node);
  if (!hasNamedSecret && ofFiles.length + variables.length === 0) return ofParent;

  const mayGetAll = (other: NodeId): boolean => {
    if (other === shared.self() || other === node) return true;
    if (hasNamedSecret || !ofFiles.every((recipients) => recipients.has(other))) return false;
    if (variables.length === 0) return true;
    const allowed = shared.environments.forNode(other, active)?.secretNames ?? [];
    return variables.every((name) => allowed.includes(name));
  };
  return (ofParent ?? [...shared.mesh().trust.members.keys()]).filter(mayGetAll);
}

/** While the decisions can't be read, no further node may have the files. */
function recipientsOfFiles(
  { projects }: SharedState,
  { job }: ActiveJob,
  node: NodeId,
): readonly ReadonlySet<NodeId>[] {
  try {
    return projects.recipientsOfSentFiles(job, node);
  } catch (error) {
    if (error instanceof MeshError) return [new Set()];
    throw error;
  }
}
