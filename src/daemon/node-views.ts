// Describes the nodes of the mesh for placement and for `meshwork status`.
import { ID_CHARS_SHOWN, namesOf, type NodeId, olderNode } from '../util/index.ts';
import type { NodeView, UnheardMember } from '../jobs/rules/scheduling/candidate.ts';
import type { TrustSet } from '../mesh/rules/trust/trust-set.ts';
import { isSshUrl } from '../platform/ssh.ts';
import type { NodeReport, StatusReport, ReportedLoad, ReportedSpeed } from '../protocol/control-socket.ts';
import type { Facts, Load } from '../protocol/facts.ts';
import type { Away } from '../protocol/job-record.ts';
import { LOAD_FIELDS, REPORTED_LOAD_NAMES } from '../protocol/load-fields.ts';
import { clusterNotices } from '../jobs/index.ts';
import { type Mesh, sameNames, type ThisNode } from '../mesh/index.ts';
import type { LinkSpeed } from '../mesh/rules/link-meter.ts';
import { formatHostPort } from '../settings/config-schema.ts';
import { localNetworkAdvice, mayBeBarred, meansNoRoute } from '../platform/local-network-advice.ts';

/** What placement sees of this node, and of every other one that was heard of. */
export function nodeViews(mesh: Mesh, self: NodeId, facts: Facts, load: Load, nowMs: number): NodeView[] {
  const { members } = mesh.trust;
  const ourRoles = members.get(self)?.roles ?? [];
  const weMaySubmit = ourRoles.includes('submit');
  const others = mesh.members.filter(({ id }) => id !== self);
  return [
    {
      id: self,
      name: facts.name,
      isSelf: true,
      facts,
      load,
      loadAtMs: nowMs,
      state: 'alive',
      reachable: true,
      ownPaths: true,
      acceptsOurs: true,
    },
    ...others.map((member): NodeView => ({
      ...refusedSinceField(mesh.refusedSinceMs(member.id)),
      ...mismatchField(mesh, member.id),
      ...stoppedField(mesh, member.id),
      id: member.id,
      name: member.facts.name,
      isSelf: false,
      facts: member.facts,
      load: member.load,
      loadAtMs: member.loadAtMs ?? 0,
      state: member.state,
      reachable: member.reachable,
      ownPaths: mesh.links.get(member.id)?.ownPaths === true,
      acceptsOurs: weMaySubmit && members.get(member.id)?.roles.includes('run') === true,
      ...(ourRoles.includes('admin') ? { mayUndrain: true as const } : {}),
      ...mesh.links.speedOf(member.id),
    })),
  ];
}

/** Members of which nothing has been heard since this node started, or for so long that they were forgotten. */
export function unheardMembers(mesh: Mesh, self: NodeId): UnheardMember[] {
  const known = new Set<NodeId>([self, ...mesh.members.map(({ id }) => id)]);
  const unheard = [...mesh.trust.members.values()].filter(({ node }) => !known.has(node));
  return unheard.map(({ node, name }) => ({
    id: node,
    name: name ?? node.slice(0, ID_CHARS_SHOWN),
    ...mismatchField(mesh, node),
  }));
}

/** All nodes with their names, also members that have not been heard since this node started. */
export const nodesWithNames = ({ mesh, self, name }: ThisNode) => [
  { id: self(), name, state: 'alive' as const },
  ...mesh().members.flatMap(({ id, facts, state }) => (id === self() ? [] : { id, name: facts.name, state })),
  ...unheardMembers(mesh(), self()).map((member) => ({ ...member, state: 'dead' as const })),
];

const refusedSinceField = (refusedSinceMs: number | null) => (refusedSinceMs === null ? {} : { refusedSinceMs });

const awayField = (away: Away | undefined) => (away === undefined ? {} : { away });

const stoppedField = ({ watch }: Mesh, id: NodeId) => (watch.hasStopped(id) ? { stopped: true as const } : {});

/** The field `mismatch`: why this node has no common protocol with a member. No field if it has one. */
const mismatchField = (mesh: Mesh, id: NodeId) => {
  const mismatch = mesh.mismatchOf(id);
  return mismatch === null ? {} : { mismatch };
};

/** What `status --json` prints (docs/cli.md). */
export function statusReport(
  mesh: Mesh,
  self: NodeId,
  own: { readonly facts: Facts; readonly load: Load; readonly away?: ReadonlyMap<NodeId, Away> },
  notices: readonly string[],
  nowMs: number,
): StatusReport {
  const { trust } = mesh;
  const nodes = [
    nodeReport({ id: self, name: own.facts.name }, own.facts, own.load, trust, mesh.ownPaths, {
      state: 'alive',
      reachable: true,
      age_ms: 0,
      addresses: mesh.addresses.map(formatHostPort),
    }),
    ...mesh.members
      .filter(({ id }) => id !== self)
      .map(({ id, facts, load, state, reachable, addresses, loadAtMs, heardAtMs }) =>
        nodeReport({ id, name: facts.name }, facts, load, trust, mesh.links.get(id)?.ownPaths === true, {
          state,
          reachable,
          age_ms: Math.max(0, Math.round(nowMs - (loadAtMs ?? heardAtMs))),
          addresses: addresses.map(formatHostPort),
          ...stoppedField(mesh, id),
          ...awayField(own.away?.get(id)),
          ...protocolField(mesh.links.get(id)?.protocol),
          ...speedFields(mesh.links.speedOf(id)),
          ...sshField(mesh.links.get(id)?.remoteAddress),
        }),
      ),
    ...unheardMembers(mesh, self).map((unheard) =>
      nodeReport(unheard, null, null, trust, false, { state: 'dead', reachable: false, age_ms: null, addresses: [] }),
    ),
  ];
  const taken = new Set(nodes.filter(({ reachable }) => reachable).flatMap(({ addresses }) => addresses));
  return {
    mesh_id: mesh.id,
    local_node: self,
    daemon_pid: process.pid,
    notices: [
      ...mesh.notices,
      ...localNetworkNotices(mesh, own.facts, nodes),
      ...nodes.flatMap((node) => {
        const older = node.reachable ? olderNode(node) : null;
        return older === null ? [] : `${node.name} ${older.found}. ${older.advice}`;
      }),
      ...sameNames(nodes.filter(({ state }) => state !== 'left')),
      ...clusterNotices([{ ...own, reachable: true }, ...mesh.members.filter(({ id }) => id !== self)]),
      ...notices,
    ],
    nodes,
    nearby: mesh.nearby.list(nowMs, taken),
  };
}

/** On a Mac, names the entry to allow if nodes without a link, or mDNS, have no route. */
function localNetworkNotices({ watch, discovery }: Mesh, { os }: Facts, nodes: readonly NodeReport[]): string[] {
  const names = nodes
    .filter(({ id, state, reachable }) => !reachable && state !== 'left' && mayBeBarred(watch.answersOf(id)))
    .map(({ name }) => name);
  if (discovery.kind === 'failed' && meansNoRoute(discovery.message)) names.push('machines nearby');
  const advice = localNetworkAdvice(os);
  return advice === null || names.length === 0 ? [] : [`${namesOf(names)} cannot be reached (EHOSTUNREACH). ${advice}`];
}

const protocolField = (protocol: number | undefined) => (protocol === undefined ? {} : { protocol });

/** A link's speed as `status` and `explain` report it. */
export const speedFields = ({ rttMs, bytesPerS }: LinkSpeed): ReportedSpeed => ({
  ...(rttMs === undefined ? {} : { rtt_ms: Math.round(rttMs * 10) / 10 }),
  ...(bytesPerS === undefined ? {} : { link_bytes_per_s: Math.round(bytesPerS) }),
});

const sshField = (remoteAddress = ''): Pick<NodeReport, 'linked_through'> =>
  isSshUrl(remoteAddress) ? { linked_through: remoteAddress } : {};

/** @param facts null if nothing was heard of the member */
function nodeReport(
  { id, name }: UnheardMember,
  facts: Facts | null,
  load: Load | null,
  trust: TrustSet,
  ownPaths: boolean,
  link: Pick<NodeReport, 'state' | 'reachable' | 'age_ms' | 'addresses' | 'linked_through' | 'stopped' | 'away'>,
): NodeReport {
  return {
    id,
    name,
    os: facts?.os ?? null,
    arch: facts?.arch ?? null,
    cores: facts?.cores ?? null,
    slots: facts?.slots ?? null,
    ...reportedLoad(load),
    status: load?.overloaded === true ? 'overloaded' : 'healthy',
    capabilities: facts === null ? [] : capabilitiesOf(facts),
    labels: facts?.labels ?? {},
    version: facts?.version ?? null,
    roles: trust.members.get(id)?.roles ?? [],
    ...(facts?.overridden === true ? { facts: 'overridden' as const } : {}),
    ...(load?.draining === true ? { draining: true as const } : {}),
    ...(link.reachable && !ownPaths ? { other_paths: true as const } : {}),
    ...link,
  };
}

/** The load fields that `status` shows, with percentages to a tenth. */
const reportedLoad = (load: Load | null): ReportedLoad =>
  Object.fromEntries(
    REPORTED_LOAD_NAMES.map((name) => {
      const value = load?.[name] ?? null;
      const isPercent = LOAD_FIELDS[name].kind === 'percent';
      return [name, value !== null && isPercent ? Math.round(value * 10) / 10 : value];
    }),
  ) as ReportedLoad;

/** What a job can require of a node by `--need`: `tool:NAME`, `gpu` and `label:KEY=VALUE`. */
function capabilitiesOf(facts: Facts): string[] {
  return [
    ...Object.keys(facts.tools)
      .sort()
      .map((tool) => `tool:${tool}`),
    ...(facts.gpus.length > 0 ? ['gpu'] : []),
    ...Object.entries(facts.labels).map(([key, value]) => `label:${key}=${value}`),
  ];
}
