// What another node may do here. Only this node's own settings and the trust set that it has
// verified decide that.
import type { ThisNode } from '../../mesh/index.ts';
import type { Reason } from '../../protocol/jobs/jobs.ts';
import type { NodeId } from '../../util/index.ts';

const notAccepted = (text: string): Reason => ({ code: 'not_accepted', text });

/** Why this node takes no jobs of that origin; null if it does. */
export function whyNotAccepted(node: ThisNode, origin: NodeId): Reason | null {
  const { trust, submitOnly } = node.mesh();
  const rolesOf = (member: NodeId) => trust.members.get(member)?.roles ?? [];
  if (!rolesOf(origin).includes('submit'))
    return notAccepted('does not let this origin submit (no role submit)');

  // The user's `--submit-only` on this node wins: a role that an admin grants later must not
  // overrule it.
  if (submitOnly || !rolesOf(node.self()).includes('run'))
    return notAccepted('takes no jobs from others (it joined with --submit-only)');

  const { accept } = node.config.exec;
  if (accept === 'members') return null;
  if (accept === 'none') return notAccepted('takes no jobs from others (exec.accept is "none")');
  const isListed = [origin, ...rolesOf(origin)].some((idOrRole) => accept.includes(idOrRole));
  return isListed ? null : notAccepted('takes no jobs from this origin (exec.accept)');
}

/**
 * Why a node may not type into a job here, or stop it; null if it may. Keystrokes may reach a
 * shell, so the node needs the right to run any command here. The job's origin needs only the right
 * to run that job.
 */
export function steeringRefusal(node: ThisNode, from: NodeId, origin: NodeId): string | null {
  if (from === node.self()) return null;

  const refusal = whyNotAccepted(node, from);
  if (refusal !== null) return refusal.text;

  const { mode } = node.config.exec;
  const isAllowed = mode === 'shell' || (mode === 'commands' && from === origin);
  return isAllowed ? null : `gives others no shell (exec.mode is ${mode})`;
}
