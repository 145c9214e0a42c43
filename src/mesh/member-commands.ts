import { cliCommand, MeshError, type NodeId, nothingChanged } from '../util/index.ts';
import type { PromoteReport, RevokeReport } from '../protocol/control-reports.ts';
import type { Revoke, UnsignedGrant } from '../protocol/mesh/trust.ts';
import { formatHostPort, parsePeerAddress } from '../settings/config-schema.ts';
import { requireDiskSpace } from '../settings/ensure-home.ts';
import { signGrant, signRevoke } from './identity/signatures.ts';
import type { Mesh } from './mesh.ts';
import { requireAdmin } from './require-admin.ts';
import { type Named, onlyMemberNamed } from './rules/node-lookup.ts';
import type { VerifiedStatement } from './rules/trust/authority.ts';
import type { TrustedNode } from './rules/trust/trust-set.ts';
import type { ThisNode } from './this-node.ts';
import type { Address } from './transport/link-interface.ts';

type ActingNode = Pick<ThisNode, 'mesh' | 'self' | 'home' | 'audit'>;
type Nodes = readonly Named[];

/**
 * Revokes another member for good. Its jobs here end at once; other nodes learn of the revocation
 * once linked.
 * @param nameOrId the member's name, or the beginning of its id
 * @throws MeshError if that names no other node
 */
export function revokeMember(here: ActingNode, nameOrId: string, nodes: Nodes): RevokeReport {
  const mesh = here.mesh();
  const { id: node, name } = onlyMemberNamed(nameOrId, nodes);
  if (node === here.self()) {
    const text = `that is this node: \`${cliCommand('leave')}\` takes it out of its mesh`;
    throw nothingChanged('refused', text);
  }
  requireAdmin(mesh, here.self(), 'revoke');

  const revocation = signRevocationOf(node, mesh);
  mesh.roster.add(revocation);
  here.audit.append({ event: 'trust', by: here.self(), outcome: `revoked ${node}` });
  return { node, name, notices: keptGrantNotices(revocation.statement) };
}

export function signRevocationOf(node: NodeId, mesh: Mesh): VerifiedStatement<Revoke> {
  return signRevoke(mesh.identity, {
    kind: 'revoke',
    mesh: mesh.id,
    node,
    by: mesh.identity.nodeId,
    at: Date.now(),
    kept: mesh.roster.machine.keptGrants(node),
  });
}

function keptGrantNotices({ kept = [] }: Revoke): string[] {
  if (kept.length === 0) return [];
  const letIn =
    kept.length === 1
      ? 'the node that it had let in stays'
      : `the ${kept.length} nodes that it had let in stay`;
  return [`${letIn}: revoke what is not yours, too`];
}

/**
 * Makes a member an admin by signing a further grant, which never expires.
 * @param nameOrId as for `revokeMember`
 */
export function promoteMember(here: ActingNode, nameOrId: string, nodes: Nodes): PromoteReport {
  const mesh = here.mesh();
  const { id: node, name } = onlyMemberNamed(nameOrId, nodes);
  requireAdmin(mesh, here.self(), 'promote');
  const member = mesh.trust.members.get(node);
  if (member === undefined) throw nothingChanged('refused', `${name} is no member any more`);
  if (member.roles.includes('admin')) return { node, name, changed: false, notices: [] };
  requireDiskSpace(here.home);

  mesh.roster.add(signGrant(mesh.identity, adminGrantFor(member, name, mesh)));
  here.audit.append({ event: 'trust', by: here.self(), outcome: `promoted ${node}` });

  const notices: string[] = [];
  if (member.expiresWallMs !== null)
    notices.push('its membership has no end any more, as that of every admin');
  if (mesh.links.get(node) === null)
    notices.push(
      `${name} is unreachable, and learns of it once it is linked: keep this node in the mesh until then`,
    );
  return { node, name, changed: true, notices };
}

function adminGrantFor(
  { node, spki, roles }: TrustedNode,
  name: string,
  mesh: Mesh,
): UnsignedGrant {
  return {
    kind: 'grant',
    mesh: mesh.id,
    by: mesh.identity.nodeId,
    at: Date.now(),
    node,
    spki,
    name,
    roles: [...roles, 'admin'],
  };
}

/** @throws MeshError `unknown_node`, `bad_argument`, `node_unreachable` */
export async function reachMember(
  mesh: Mesh,
  node: NodeId,
  peers: readonly string[],
): Promise<{ readonly address: string }> {
  if (!mesh.trust.members.has(node))
    throw new MeshError('unknown_node', `${node} is no member of this mesh`);
  const addresses = peers.map(readPeerOption);

  // A user asks for this, so ssh addresses that refused the login lately are tried, too.
  mesh.transport.forgetRefusedLogins();
  const reached = await mesh.links.reach(node, addresses);
  if (!reached.ok) throw new MeshError('node_unreachable', reached.error.join('; '));
  return { address: formatHostPort(reached.value) };
}

/** @throws MeshError `bad_argument` */
export function readPeerOption(text: string): Address {
  const parsed = parsePeerAddress(text);
  if (parsed.ok && (parsed.value.port > 0 || parsed.value.ssh === true)) return parsed.value;
  const what = parsed.ok ? 'needs a port above 0' : parsed.error;
  throw nothingChanged('bad_argument', `--peer ${what}`);
}
