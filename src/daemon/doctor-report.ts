import type { NodeId } from '../util/index.ts';
import { isOwnHost, type Mesh, targetOf } from '../mesh/index.ts';
import { permissionAdvice } from '../mesh/rules/missing-links/cause-texts.ts';
import { adminsOf } from '../mesh/rules/trust/trust-set.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { programHash } from '../platform/program-hash.ts';
import type { DialAnswer, DoctorReport, PeerFindings } from '../protocol/doctor.ts';
import { type Config, formatHostPort } from '../settings/config-schema.ts';
import type { NodeServices } from './node-services.ts';

/** The hash is taken when the daemon starts, because an upgrade may replace the program later. */
const STARTED_PROGRAM = programHash();

/**
 * What this node knows of itself and its peers, for `doctor`. Null in `own_paths` or `runner` means
 * no problem.
 */
export function doctorReportOf(services: NodeServices): DoctorReport {
  const { name: ownName, config, login, audit, views, executorJobs, runnerHost } = services;
  const mesh = services.mesh();
  const self = services.self();
  const { discovery, trust } = mesh;
  const others = [...trust.members.keys()].filter((id) => id !== self);
  mesh.missingLinks.askForSignsOfLife();

  return {
    id: self,
    name: ownName,
    program: STARTED_PROGRAM,
    listen: mesh.listening,
    mdns: {
      state: discovery.kind,
      message: discovery.kind === 'failed' ? discovery.message : '',
      blocked: discovery.kind === 'failed' && discovery.isBlocked === true,
    },
    own_paths: views.problem,
    runner: executorJobs.notice,
    earlier_runner: runnerHost.notice,
    control_groups:
      config.exec.contain === 'auto' ? runnerHost.controlGroupsProblem : 'exec.contain is "off"',
    login: login.warning,
    admins: adminsOf(trust).map((id) => (id === self ? ownName : mesh.nameOf(id))),
    doubles: mesh.doubles.findings,
    full_quotas: others
      .filter((id) => services.projects.service.fullQuotas.has(id))
      .map((id) => mesh.nameOf(id)),
    audit_loss: audit.lossNotice(),
    audit_last: audit.lastHash(),
    local_network: services.facts().os === 'darwin' ? permissionAdvice(process.execPath) : null,
    network: mesh.missingLinks.ownNetwork,
    peers: others.map((id) => peerFindings(mesh, id)),
    unanswered: failedDialsOf(config.peers, mesh),
  };
}

function failedDialsOf(peers: Config['peers'], mesh: Mesh): DialAnswer[] {
  // Some users give all nodes the same list of peers, so a node's own address is left out.
  return peers
    .filter(({ host, port }) => port !== mesh.port || !isOwnHost(host))
    .flatMap((address) => mesh.diagnostics.answersOf(targetOf(address)))
    .filter(({ kind, isOwnKey }) => kind !== 'linked' && isOwnKey !== true);
}

function peerFindings(mesh: Mesh, id: NodeId): PeerFindings {
  const { diagnostics, links, missingLinks } = mesh;
  const member = mesh.member(id);
  const link = links.get(id);
  const dials = diagnostics.answersOf(id);
  const cause = missingLinks.causeOf(id);
  const isFirstDial = (dials.length === 0 && links.isDialling(id)) || cause?.kind === 'dialling';
  const awaitsAnswers = missingLinks.awaitsTestimony(id) || missingLinks.awaitsSignOfLife(id);

  return {
    id,
    name: mesh.nameOf(id),
    state: member?.state ?? null,
    ...(diagnostics.hasStopped(id) ? { stopped: true as const } : {}),
    ...(mesh.obstacles.isRestarting(id) ? { restarting: true as const } : {}),
    reachable: link !== null,
    linked_at: mesh.linkedAt(id),
    elsewhere: links.addressesOf(id).some(({ host, ssh }) => ssh !== true && !isOwnHost(host)),
    addresses: links.addressesOf(id).map(formatHostPort),
    dials,
    ...(isFirstDial || awaitsAnswers ? { dialling: true as const } : {}),
    cause,
    local_network: missingLinks.localNetworkOf(id),
    refused: mesh.refusalOf(id),
    version: member?.facts.version ?? null,
    has_other_protocol: mesh.protocols.adviceOn(id) !== null,
    upgrade: mesh.protocols.adviceOnVersionOf(id),
    clock_ahead_ms: diagnostics.clockAheadMs(id),
    overloaded_ms: diagnostics.overloadedMs(id, nowMs()),
  };
}
