// Who is there, and who may do what?
//
// Each node has a key (`identity/`). A node joins a mesh with a token from a member (`pairing.ts`),
// and gets its roles by signed statements, which all members pass on (`rules/trust`). `discovery/`
// finds addresses by mDNS; these are only hints, since anyone can announce one. `transport/` links
// every two members by WebSockets with mutual TLS, also through ssh, and `link-table.ts` keeps one
// link for each peer. `doubles/` sees each new link first, and keeps out a daemon that runs on a
// copy of another one's MESHWORK_HOME.
//
// Over these links the members gossip their load, and find out who is alive (`rules/membership`).
// `missing-links/` gathers the evidence of why a member has no link. `audit/` keeps a chained log
// of what other nodes have asked of this one.
//
// Begin with `mesh.ts`, which joins all of this. docs/reference/protocol.md and docs/security.md
// have the formats and the reasons.

export { AuditedRefusals, type AuditEntry, type AuditLog, ChainedLog } from './audit/audit-log.ts';
export { Discovery } from './discovery/discovery.ts';
export { type LoadedIdentity, loadOrCreateIdentity } from './identity/identity.ts';
export { isNewCopy } from './identity/lineage.ts';
export { JoinAndLeave, type MeshSeed } from './join-and-leave.ts';
export { isOwnHost } from './own-addresses.ts';
export { type Peer, targetOf } from './link-table.ts';
export type { MeshOptions } from './mesh-options.ts';
export { Mesh } from './mesh.ts';
export { promoteMember, reachMember, revokeMember } from './member-commands.ts';
export { STOPPED_ON_REQUEST } from './peer-diagnostics.ts';
export { requireAdmin } from './require-admin.ts';
export { sameNameNotices } from './same-names.ts';
export type { ThisNode } from './this-node.ts';
