import { formatSize, ID_CHARS_SHOWN, type NodeId } from '../util/index.ts';
import type { NodeView, UnseenMember } from '../jobs/rules/scheduling/candidate.ts';
import { isSshUrl } from '../platform/ssh.ts';
import type {
  NodeReport,
  ReportedLoad,
  ReportedSpeed,
  StatusReport,
} from '../protocol/control-reports.ts';
import type { Facts, Load } from '../protocol/mesh/facts.ts';
import type { NodeAway } from '../protocol/jobs/job-record.ts';
import { LOAD_FIELDS, REPORTED_LOAD_NAMES } from '../protocol/mesh/load-fields.ts';
import { clusterNotices } from '../jobs/index.ts';
import { type Mesh, sameNameNotices, type ThisNode } from '../mesh/index.ts';
import type { LinkSpeed } from '../mesh/rules/link-meter.ts';
import type { Member } from '../mesh/rules/membership/membership-types.ts';
import { formatHostPort } from '../settings/config-schema.ts';

const ALWAYS_USABLE = {
  state: 'alive',
  reachable: true,
  ownPaths: true,
  acceptsOurs: true,
} as const;

/** Describes this node, and every other node that it has heard from, for the scheduler. */
export function nodeViews(
  mesh: Mesh,
  self: NodeId,
  facts: Facts,
  load: Load,
  nowMs: number,
): NodeView[] {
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
      ...ALWAYS_USABLE,
      ...optionalField('barred', mesh.doubles.whyBarred(self)),
    },
    ...others.map((member): NodeView => ({
      ...optionalField('refusedSinceMs', mesh.obstacles.refusedSinceMs(member.id)),
      ...optionalField('mismatch', mesh.protocols.adviceOn(member.id)?.text),
      ...optionalField('barred', mesh.doubles.whyBarred(member.id)),
      ...absenceFields(mesh, member.id),
      isDownOnRequest: mesh.diagnostics.isDownOnRequest(member.id),
      id: member.id,
      name: member.facts.name,
      isSelf: false,
      facts: member.facts,
      load: member.load,
      loadAtMs: member.loadAtMs ?? 0,
      state: member.state,
      reachable: member.reachable && mesh.jobLink(member.id) !== null,
      ownPaths: mesh.links.get(member.id)?.ownPaths === true,
      acceptsOurs: weMaySubmit && members.get(member.id)?.roles.includes('run') === true,
      ...(ourRoles.includes('admin') ? { mayUndrain: true as const } : {}),
      ...mesh.links.speedOf(member.id),
    })),
  ];
}

/**
 * Members of which nothing has been heard since this node started, or for so long that they were
 * forgotten.
 */
export function unseenMembers(mesh: Mesh, self: NodeId): UnseenMember[] {
  const heardOf = new Set<NodeId>([self, ...mesh.members.map(({ id }) => id)]);
  const unseen = [...mesh.trust.members.values()].filter(({ node }) => !heardOf.has(node));
  return unseen.map(({ node: id, name }) => ({
    id,
    name: name ?? id.slice(0, ID_CHARS_SHOWN),
    ...optionalField('mismatch', mesh.protocols.adviceOn(id)?.text),
    ...optionalField('barred', mesh.doubles.whyBarred(id)),
  }));
}

/** All nodes with their names, also members that have not been heard since this node started. */
export const nodesWithNames = ({ mesh, self, name }: ThisNode) => [
  { id: self(), name, state: 'alive' as const },
  ...mesh().members.flatMap(({ id, facts, state }) =>
    id === self() ? [] : { id, name: facts.name, state },
  ),
  ...unseenMembers(mesh(), self()).map((member) => ({ ...member, state: 'dead' as const })),
];

const optionalField = <K extends string, V>(key: K, value: V | null | undefined) =>
  (value === null || value === undefined ? {} : { [key]: value }) as Partial<Record<K, V>>;

/** Why a member has no link, if it has said so. */
function absenceFields(mesh: Mesh, id: NodeId): Pick<NodeView, 'stopped' | 'restarting'> {
  if (mesh.obstacles.isRestarting(id)) return { restarting: true };
  return mesh.diagnostics.hasStopped(id) ? { stopped: true } : {};
}

/** What `status --json` prints (docs/reference/json.md). */
export function statusReport(
  mesh: Mesh,
  self: NodeId,
  own: {
    readonly facts: Facts;
    readonly load: Load;
    readonly away?: ReadonlyMap<NodeId, NodeAway>;
  },
  notices: readonly string[],
  nowMs: number,
): StatusReport {
  const others = mesh.members.filter(({ id }) => id !== self);
  const nodes = [
    ownReport(mesh, { id: self, name: own.facts.name, ...own }),
    ...others.map((member) => memberReport(mesh, member, own.away?.get(member.id), nowMs)),
    ...unseenMembers(mesh, self).map((member) => unseenReport(mesh, member)),
  ];
  const reachable = nodes.filter((node) => node.reachable);
  const runsJobs = (member: { readonly id: NodeId }): boolean =>
    reachable.some(({ id, roles }) => id === member.id && roles.includes('run'));

  return {
    mesh_id: mesh.id,
    local_node: self,
    daemon_pid: process.pid,
    notices: [
      ...mesh.notices,
      ...nodes.flatMap((node) => upgradeNotices(mesh, node)),
      ...sameNameNotices(nodes.filter(({ state }) => state !== 'left')),
      ...clusterNotices([{ ...own, reachable: true }, ...others]),
      ...others.filter(runsJobs).flatMap(lowDiskNotices),
      ...notices,
    ],
    nodes,
    nearby: mesh.nearby.list(nowMs, new Set(reachable.flatMap((node) => node.addresses))),
  };
}

function lowDiskNotices({ facts: { name }, load }: Pick<NodeView, 'facts' | 'load'>): string[] {
  const roomBytes = load?.low_disk_bytes;
  if (roomBytes === undefined) return [];
  return [
    `the disk of ${name} has only ${formatSize(roomBytes)} free, so commands may fail there: make room, as by \`meshwork prune --yes\` on ${name}`,
  ];
}

function ownReport(mesh: Mesh, self: Described): NodeReport {
  const addresses = mesh.addresses.map(formatHostPort);
  const link: LinkReport = { state: 'alive', reachable: true, age_ms: 0, addresses };
  const isOutdated = mesh.members.some(
    ({ id, state }) => state !== 'left' && mesh.protocols.adviceOn(id)?.isReaderOlder === true,
  );
  return {
    ...nodeReport(mesh, self, mesh.ownPaths, link),
    ...(isOutdated && { needs_upgrade: true }),
  };
}

function memberReport(
  mesh: Mesh,
  member: Member,
  away: NodeAway | undefined,
  nowMs: number,
): NodeReport {
  const { id, facts, load, state, reachable } = member;
  const peer = mesh.links.get(id);
  const link = {
    state,
    reachable,
    age_ms: Math.max(0, Math.round(nowMs - (member.loadAtMs ?? member.heardAtMs))),
    addresses: member.addresses.map(formatHostPort),
    ...absenceFields(mesh, id),
    ...optionalField('away', away),
    ...protocolFields(mesh, id),
    ...speedFields(mesh.links.speedOf(id)),
    ...optionalField('linked_at', mesh.linkedAt(id)),
    ...sshField(peer?.remoteAddress),
  };
  return nodeReport(mesh, { id, name: facts.name, facts, load }, peer?.ownPaths === true, link);
}

function protocolFields(
  { protocols }: Mesh,
  id: NodeId,
): Pick<NodeReport, 'protocol' | 'mismatch' | 'needs_upgrade'> {
  const advice = protocols.adviceOn(id);
  return {
    ...optionalField('protocol', protocols.protocolOf(id)),
    ...optionalField('mismatch', advice?.text),
    ...(advice?.isReaderOlder === false && { needs_upgrade: true }),
  };
}

function unseenReport(mesh: Mesh, member: UnseenMember): NodeReport {
  const ownPaths = false;
  const link = { ...NO_LINK, ...protocolFields(mesh, member.id) };
  return nodeReport(mesh, { ...member, facts: null, load: null }, ownPaths, link);
}

/** Another protocol is told also while the node is away, since it will need the upgrade when back. */
function upgradeNotices({ protocols }: Mesh, node: NodeReport): string[] {
  const isWorthTelling = node.state !== 'left' && (node.reachable || node.mismatch !== undefined);
  const advice = isWorthTelling ? protocols.adviceOnVersionOf(node.id as NodeId) : null;
  return advice === null ? [] : [`${node.name} ${advice.text}`];
}

/** A link's speed as `status` and `explain` report it. */
export const speedFields = ({ rttMs, bytesPerS }: LinkSpeed): ReportedSpeed => ({
  ...(rttMs === undefined ? {} : { rtt_ms: Math.round(rttMs * 10) / 10 }),
  ...(bytesPerS === undefined ? {} : { link_bytes_per_s: Math.round(bytesPerS) }),
});

const sshField = (remoteAddress = ''): Pick<NodeReport, 'linked_through'> =>
  isSshUrl(remoteAddress) ? { linked_through: remoteAddress } : {};

type LinkReport = Pick<
  NodeReport,
  | 'state'
  | 'reachable'
  | 'age_ms'
  | 'addresses'
  | 'linked_through'
  | 'stopped'
  | 'restarting'
  | 'away'
>;
/** `facts` is null if nothing was heard of the member. */
type Described = UnseenMember & { readonly facts: Facts | null; readonly load: Load | null };

const NO_LINK: LinkReport = { state: 'dead', reachable: false, age_ms: null, addresses: [] };

function nodeReport(
  { trust }: Mesh,
  node: Described,
  ownPaths: boolean,
  link: LinkReport,
): NodeReport {
  const { id, name, facts, load } = node;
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
    ...(facts !== null && facts.gpus.length > 0 ? { gpus: facts.gpus } : {}),
    labels: facts?.labels ?? {},
    version: facts?.version ?? null,
    roles: trust.members.get(id)?.roles ?? [],
    ...(facts?.overridden === true ? { facts: 'overridden' as const } : {}),
    ...(load?.draining === true ? { draining: true as const } : {}),
    ...(load?.cluster === undefined ? {} : { is_cluster: true as const }),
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
function capabilitiesOf({ tools, gpus, labels }: Facts): string[] {
  const ofTools = Object.keys(tools).map((tool) => `tool:${tool}`);
  const ofLabels = Object.entries(labels).map(([key, value]) => `label:${key}=${value}`);
  return [...ofTools.sort(), ...(gpus.length > 0 ? ['gpu'] : []), ...ofLabels];
}
