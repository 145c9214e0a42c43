import { groupsTrouble } from '../../processes/control-groups.ts';
import type { NodeId } from '../../util/index.ts';
import type { DoctorReport, PeerFindings } from '../../protocol/doctor.ts';
import { isOwnHost } from '../../mesh/known-addresses.ts';
import { targetOf } from '../../mesh/link-table.ts';
import type { Mesh } from '../../mesh/mesh.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { localNetworkAdvice } from '../../platform/local-network-advice.ts';
import { programHash } from '../../platform/program-hash.ts';
import type { NodeParts } from '../node-parts.ts';

/** The hash is taken when the daemon starts, because an upgrade may replace the program later. */
const program = programHash();

/** What this node knows of itself and its peers, for `doctor`. Null in `views` and `runner`: nothing is wrong. */
export function findingsOf(parts: NodeParts): DoctorReport {
  const { name: ownName, config, login, audit, views, executorJobs } = parts;
  const [mesh, self] = [parts.mesh(), parts.self()];
  const { discovery, trust, watch } = mesh;
  const admins = [...trust.members.values()].filter(({ roles }) => roles.includes('admin'));
  const nameOf = (id: NodeId): string => mesh.nameOf(id);
  return {
    id: self,
    name: ownName,
    program,
    listen: mesh.listening,
    mdns: { state: discovery.kind, message: discovery.kind === 'failed' ? discovery.message : '' },
    own_paths: views.trouble,
    runner: executorJobs.notice,
    control_groups: config.exec.contain === 'auto' ? groupsTrouble() : 'exec.contain is "off"',
    login: login.warning,
    admins: admins.map(({ node }) => (node === self ? ownName : nameOf(node))),
    audit_loss: audit.loss(),
    audit_last: audit.lastHash(),
    local_network: localNetworkAdvice(parts.facts().os),
    peers: [...trust.members.keys()].filter((id) => id !== self).map((id) => peerFindings(mesh, id, nameOf(id))),
    // Some users give all nodes the same list of peers, so a node's own address is left out.
    unanswered: config.peers
      .filter(({ host, port }) => port !== mesh.port || !isOwnHost(host))
      .flatMap((address) => watch.answersOf(targetOf(address)))
      .filter(({ kind }) => kind !== 'linked'),
  };
}

function peerFindings(mesh: Mesh, id: NodeId, name: string): PeerFindings {
  const { watch, links } = mesh;
  const member = mesh.member(id);
  const link = links.get(id);
  return {
    id,
    name,
    state: member?.state ?? null,
    ...(watch.hasStopped(id) ? { stopped: true as const } : {}),
    reachable: link !== null,
    elsewhere: links.addressesOf(id).some(({ host, ssh }) => ssh !== true && !isOwnHost(host)),
    dials: watch.answersOf(id),
    refused: mesh.refusalOf(id),
    version: member?.facts.version ?? null,
    protocol: link?.protocol ?? null,
    clock_ahead_ms: watch.clockAheadMs(id),
    overloaded_ms: watch.overloadedMs(id, nowMs()),
  };
}
