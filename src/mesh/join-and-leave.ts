import { renewIdentity, type LoadedIdentity } from './identity/identity.ts';
import { keepFormerIdentity } from './identity/former-identity.ts';
import { loadRoster, saveRoster } from './stored-state.ts';
import { createGenesis, signGrant, signRevoke } from './identity/signatures.ts';
import { MeshError, namesOf, type NodeId, cliCommand, quoteWord } from '../util/index.ts';
import { pollFor } from '../platform/pause.ts';
import type { Address } from './transport/link-interface.ts';
import type {
  InviteReport,
  JoinReport,
  LeaveReport,
  PromoteReport,
  RevokeReport,
} from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { Facts } from '../protocol/facts.ts';
import { lookupNode } from './rules/node-lookup.ts';
import { adminsOf, evaluateTrust } from './rules/trust/trust-set.ts';
import type { Revoke, Role } from '../protocol/trust.ts';
import { requireAdmin, secondAdminAdvice } from './require-admin.ts';
import type { Mesh, MeshOptions } from './mesh.ts';
import { expiryText } from './mesh-notices.ts';
import { sameNameNotices } from './same-names.ts';
import { Inviter, joinMesh, readToken } from './pairing.ts';
import { formatHostPort, parsePeerAddress } from '../settings/config-schema.ts';
import { requireDiskSpace } from '../settings/ensure-home.ts';
import type { ThisNode } from './this-node.ts';
import type { VerifiedStatement } from './rules/trust/authority.ts';
import { joinNotice } from './join-notice.ts';

const LINK_MS_MAX = 10_000;
const LINK_POLL_MS = 20;
/**
 * How long `join` waits, once linked, to learn the nodes' current names. After that it goes on
 * without them.
 */
const NAMES_MS_MAX = 1000;
const FIRST_LINK_MS_MAX = 3000;

/** The options of `Mesh` that change when this node joins or leaves a mesh. */
export type MeshSeed = Pick<
  MeshOptions,
  'identity' | 'meshId' | 'statements' | 'submitOnly' | 'onPair'
> & {
  /**
   * The port on which this node listened in its previous mesh, and which it keeps. Null: use the
   * settings.
   */
  readonly port: number | null;
};

type MeshToEnter = Pick<MeshSeed, 'meshId' | 'statements' | 'submitOnly'>;

interface LeaveRequest {
  /** Leave even if the other members then have no admin. */
  readonly force: boolean;
  /** The daemon is about to end, so it gets no new key or mesh; data left behind is removed. */
  readonly purge: boolean;
  /** Other nodes also remove the trees that hold only copies. */
  readonly givesUp?: boolean;
}

export interface JoinAndLeaveOptions extends ThisNode {
  readonly identity: LoadedIdentity;
  readonly startMesh: (seed: MeshSeed) => Promise<Mesh>;
  /**
   * Reports, or with `purge` removes, the data that this node and the others store for each other.
   */
  readonly settleDataLeftBehind: (purge: boolean, givesUp: boolean) => Promise<readonly string[]>;
}

/**
 * Knows which mesh this node is in. Invites nodes, and joins and leaves meshes, one join or leave
 * at a time.
 */
export class JoinAndLeave {
  readonly #options: JoinAndLeaveOptions;
  #identity: LoadedIdentity;
  #inviter: Inviter;
  #mesh: Mesh | null = null;
  #facts: Facts | null = null;
  #busy = false;

  constructor(options: JoinAndLeaveOptions) {
    this.#options = options;
    this.#identity = options.identity;
    this.#inviter = this.#newInviter();
  }

  get id(): NodeId {
    return this.#identity.identity.nodeId;
  }

  get mesh(): Mesh {
    if (this.#mesh === null)
      throw new MeshError('internal', 'the node is between two meshes: try again');
    return this.#mesh;
  }

  factsChanged(facts: Facts): void {
    this.#facts = facts;
    this.#mesh?.factsChanged(facts);
  }

  /**
   * Enters the mesh that is stored, or a new one.
   * @throws MeshError `roster_corrupt`, `port_in_use`, `io`
   */
  async start(): Promise<void> {
    const roster = loadRoster(this.#options.home.trust) ?? this.#meshOfOne();
    const named = roster.statements.some(
      ({ statement }) => statement.kind === 'grant' && statement.node === this.id,
    );
    if (!named) {
      const text = `${this.#options.home.trust} is the roster of another node: its identity folder was exchanged. Nothing was changed. Put both back from one backup, or remove both to begin anew`;
      throw new MeshError('roster_corrupt', text);
    }
    await this.#enterMesh(
      { ...roster, submitOnly: roster.submitOnly ?? this.#grantsOnlySubmit(roster) },
      null,
    );
  }

  async stop(why: string): Promise<void> {
    await this.#mesh?.stop(why);
  }

  invite({ ttl_ms: ttlMs, admin, term_ms: termMs }: ApiParams<'invite'>): InviteReport {
    if (admin && termMs !== undefined) {
      const why =
        'the rights of an admin have no end, since those that it let in would lose theirs, too';
      throw new MeshError(
        'bad_argument',
        `--for and --admin exclude each other: ${why}; no token was made`,
      );
    }
    const { token, expiresInMs } = this.#inviter.invite(ttlMs, admin, termMs);
    this.#options.audit.append({
      event: 'trust',
      by: this.id,
      outcome: admin ? 'invited an admin' : 'invited',
    });
    const advice = secondAdminAdvice(leftWithoutAdmin(this.mesh, this.id));
    const single = `this node is the only admin of its mesh: without it nobody can invite or revoke. ${advice}`;
    const reported = admin ? 'the newcomer will be able to invite and revoke' : single;
    const notices = admin || adminsOf(this.mesh.trust).length === 1 ? [reported] : [];
    const term = termMs === undefined ? {} : { term_ms: termMs };
    return { token, expires_in_s: Math.round(expiresInMs / 1000), ...term, notices };
  }

  /**
   * Joins the token's mesh. Refused while this node is in another mesh with other members, or has
   * unfinished jobs (`jobsOpen`), which would be cut off.
   */
  join(params: ApiParams<'join'>, jobsOpen: number): Promise<JoinReport> {
    return this.#oneAtATime(async () => {
      const token = readToken(params.token);
      const temporary = (params.passing_peers ?? []).map(readPeerOption);
      const given = [...temporary, ...params.peers.map(readPeerOption)];
      const old = this.mesh;
      const isMember = old.trust.members.has(this.id);
      if (token.mesh === old.id && isMember) {
        if (old.revocationReporter !== null) {
          const text = `this node was revoked in that mesh, says ${old.revocationReporter}; nothing was changed`;
          const remedy = `Run \`${cliCommand('leave')}\` first, which gives it a new key, and join with the same token`;
          throw new MeshError('already_in_mesh', `${text}. ${remedy}`);
        }
        const remedy = `To join with other rights, run \`${cliCommand('leave')}\` first`;
        if (params.submit_only && !old.submitOnly) {
          const text = `this node is in that mesh already, and others may run commands here; nothing was changed. ${remedy}`;
          throw new MeshError('already_in_mesh', text);
        }
        const notice = `this node was in the mesh of ${old.nameOf(token.inviter)} already: nothing was changed. ${remedy}`;
        return { ...this.#joinReport(token.inviter, notice), already: true };
      }
      // A node whose membership has ended may join its mesh again with the same key.
      if (old.trust.members.size > 1 && token.mesh !== old.id) {
        const text = `this node is in a mesh with ${old.trust.members.size - 1} others already; nothing was changed. Run \`${cliCommand('leave')}\` first`;
        throw new MeshError('already_in_mesh', text);
      }
      if (jobsOpen > 0)
        throw refused(
          `${jobsOpen} jobs are under way here; nothing was changed. Wait for them, or end them`,
        );
      requireDiskSpace(this.#options.home);
      const { name = this.#options.name, submit_only: submitOnly } = params;
      const asked = { name, submitOnly, addresses: given };
      const joined = await joinMesh(old.transport, this.#identity.identity, token, asked);
      const statements = joined.statements.map(({ statement }) => statement);
      saveRoster(this.#options.home.trust, token.mesh, statements, submitOnly);
      const { port } = old;
      await old.stop('joins a mesh');
      // Invitations to the old mesh must not let anybody into the new one.
      this.#inviter = this.#newInviter();
      await this.#enterMesh(
        { meshId: token.mesh, statements: joined.statements, submitOnly },
        port,
      );
      this.mesh.links.want(token.inviter, [joined.address, ...given, ...token.addresses]);
      for (const peer of joined.peers) this.mesh.links.wantStatic(peer);
      this.#options.audit.append({
        event: 'trust',
        by: token.inviter,
        outcome: `joined mesh ${token.mesh}`,
      });
      await this.#waitForLink(token.inviter);
      if (temporary.length > 0) this.mesh.links.forget(token.inviter, temporary);
      return this.#joinReport(token.inviter, null, name);
    });
  }

  /**
   * Leaves the mesh, and starts a new mesh of this node alone with a new key. The old key is
   * revoked, unless a double of this node is known to use it.
   */
  leave({ force, purge, givesUp = false }: LeaveRequest): Promise<LeaveReport> {
    return this.#oneAtATime(async () => {
      const old = this.mesh;
      await waitUntil(() => this.#knowsItsPlace(), FIRST_LINK_MS_MAX);
      if (old.doubles.ownRole !== null) return this.#leaveKeyToDouble(purge);

      const orphans = leftWithoutAdmin(old, this.id);
      if (orphans.length > 0 && !force) {
        const text = `this node is the only admin of ${namesOf(orphans)}: without it nobody can invite or revoke there; nothing was changed. ${secondAdminAdvice(orphans)}. \`${cliCommand(purge ? 'leave --purge --force' : 'leave --force')}\` leaves them without one`;
        throw refused(text);
      }
      if (!purge) requireDiskSpace(this.#options.home);
      const notices = this.#leaveNotices(old);
      const already = old.trust.members.size === 1 ? ({ already: true } as const) : {};
      if (old.trust.members.size > 1) {
        notices.push(...(await this.#options.settleDataLeftBehind(purge, givesUp)));
        const revoke = this.#revocationOf(this.id);
        await old.sayGoodbye();
        old.roster.add(revoke);
      }
      if (purge) return { left_mesh_id: old.id, mesh_id: old.id, ...already, notices };
      await this.#beginAlone('left the mesh');
      return { left_mesh_id: old.id, mesh_id: this.mesh.id, ...already, notices };
    });
  }

  /**
   * Gives a copy of another node's MESHWORK_HOME its own identity, whether or not that node runs.
   * @throws MeshError `refused` on the original, unless `force` is set
   */
  leaveAsCopy({ force, purge }: LeaveRequest): Promise<LeaveReport> {
    return this.#oneAtATime(async () => {
      await waitUntil(() => this.#knowsItsPlace(), FIRST_LINK_MS_MAX);
      if (this.mesh.doubles.ownRole === 'original' && !force) {
        const remedy = `Run this on the copy, which \`${cliCommand('status')}\` names. With --force, the copy takes the place of this node`;
        throw refused(`this node is the original; nothing was changed. ${remedy}`);
      }
      return this.#leaveKeyToDouble(purge);
    });
  }

  /**
   * Whether a node that has just started has heard from a member, or of a double. Without a link no
   * other member learns that it leaves, and a member tells of doubles before anything else.
   */
  #knowsItsPlace(): boolean {
    const { doubles, trust, members } = this.mesh;
    const hasHeardMember = members.some(({ id, reachable }) => id !== this.id && reachable);
    const isSettled = trust.members.size <= 1 || hasHeardMember;
    return doubles.ownRole !== null || (isSettled && !doubles.search.isInFirstRound);
  }

  /** Tells the mesh nothing, since the key, and what others store for it, belong to the double. */
  async #leaveKeyToDouble(purge: boolean): Promise<LeaveReport> {
    const { home } = this.#options;
    const { id: leftId } = this.mesh;
    const stays = `the identity of ${this.#options.name} is not revoked: it stays with the other machine that has it`;
    if (purge) return { left_mesh_id: leftId, mesh_id: leftId, notices: [stays] };

    requireDiskSpace(home);
    const kept = keepFormerIdentity(home);
    // To the others, this daemon of the old identity has stopped.
    await this.#beginAlone('asked to');

    const copyBack = `cp -R ${quoteWord(`${kept}/.`)} ${quoteWord(home.path)}`;
    const notices = [
      stays,
      `settings, jobs and files are kept. \`${cliCommand('join --name NAME')}\` with a token of \`meshwork invite\` lets this node in under a name of its own`,
      `to take this back: \`${cliCommand('down')} && ${copyBack}\``,
    ];
    return { left_mesh_id: leftId, mesh_id: this.mesh.id, notices };
  }

  /** Ends the present mesh, and enters one of this node alone, with a new key. */
  async #beginAlone(reason: string): Promise<void> {
    const { id: leftId, port } = this.mesh;
    await this.mesh.stop(reason);

    this.#identity = await renewIdentity(this.#options.home.identity, Date.now());
    this.#inviter = this.#newInviter();
    await this.#enterMesh(this.#meshOfOne(), port);
    this.#options.audit.append({ event: 'trust', by: this.id, outcome: `left mesh ${leftId}` });
  }

  /**
   * Revokes another member for good. Its jobs here end at once; other nodes learn of the revocation
   * once linked.
   * @param typed the member's name, or the beginning of its id
   * @throws MeshError if that names no other node
   */
  revoke(typed: string, nodes: Nodes): RevokeReport {
    const { mesh } = this;
    const { id: node, name } = nodeNamed(typed, nodes);
    if (node === this.id)
      throw refused(
        `that is this node: \`${cliCommand('leave')}\` takes it out of its mesh; nothing was changed`,
      );
    requireAdmin(mesh, this.id, 'revoke');
    const revoke = this.#revocationOf(node);
    // `kept` lists the grants by which the revoked node let others in, and which stay valid.
    const { kept = [] } = revoke.statement;
    mesh.roster.add(revoke);
    this.#options.audit.append({ event: 'trust', by: this.id, outcome: `revoked ${node}` });
    const letIn =
      kept.length === 1
        ? 'the node that it had let in stays'
        : `the ${kept.length} nodes that it had let in stay`;
    return {
      node,
      name,
      notices: kept.length === 0 ? [] : [`${letIn}: revoke what is not yours, too`],
    };
  }

  /**
   * Makes a member an admin by signing a further grant, which never expires.
   * @param typed as for `revoke`
   */
  promote(typed: string, nodes: Nodes): PromoteReport {
    const { mesh } = this;
    const { id: node, name } = nodeNamed(typed, nodes);
    requireAdmin(mesh, this.id, 'promote');
    const member = mesh.trust.members.get(node);
    if (member === undefined) throw refused(`${name} is no member any more; nothing was changed`);
    if (member.roles.includes('admin')) return { node, name, changed: false, notices: [] };
    requireDiskSpace(this.#options.home);
    const roles: Role[] = [...member.roles, 'admin'];
    const by = { mesh: mesh.id, by: this.id, at: Date.now() };
    mesh.roster.add(
      signGrant(this.#identity.identity, {
        kind: 'grant',
        ...by,
        node,
        spki: member.spki,
        name,
        roles,
      }),
    );
    this.#options.audit.append({ event: 'trust', by: this.id, outcome: `promoted ${node}` });
    const notices =
      member.expiresWallMs === null
        ? []
        : ['its membership has no end any more, as that of every admin'];
    if (mesh.links.get(node) === null)
      notices.push(
        `${name} is unreachable, and learns of it once it is linked: keep this node in the mesh until then`,
      );
    return { node, name, changed: true, notices };
  }

  /**
   * Reconnects to a member at these addresses.
   * @throws MeshError `unknown_node`, `bad_argument`, `node_unreachable`
   */
  async reach(node: NodeId, peers: readonly string[]): Promise<{ readonly address: string }> {
    if (!this.mesh.trust.members.has(node))
      throw new MeshError('unknown_node', `${node} is no member of this mesh`);
    const addresses = peers.map(readPeerOption);
    // A user asks for this, so ssh addresses that refused the login lately are tried, too.
    this.mesh.transport.forgetRefusedLogins();
    const reached = await this.mesh.links.reach(node, addresses);
    if (!reached.ok) throw new MeshError('node_unreachable', reached.error.join('; '));
    return { address: formatHostPort(reached.value) };
  }

  #revocationOf(node: NodeId): VerifiedStatement<Revoke> {
    const { id: mesh, roster } = this.mesh;
    const kept = roster.machine.keptGrants(node);
    return signRevoke(this.#identity.identity, {
      kind: 'revoke',
      mesh,
      node,
      by: this.id,
      at: Date.now(),
      kept,
    });
  }

  #leaveNotices(old: Mesh): string[] {
    if (old.trust.members.size === 1) return ['this node was in no mesh with others'];
    const unreported = 'no other node could be told: they will see this one as unreachable';
    const orphaned = 'this node was the only admin: the others can no longer invite or revoke';
    const wasOnlyAdmin = leftWithoutAdmin(old, this.id).length > 0;
    return [
      ...(old.links.peers.length === 0 ? [unreported] : []),
      ...(wasOnlyAdmin ? [orphaned] : []),
    ];
  }

  #newInviter(): Inviter {
    return new Inviter(this.#identity.identity, () => this.mesh, this.#options.log);
  }

  /** Makes a mesh of this node alone, and stores it so that its id stays. */
  #meshOfOne(): MeshToEnter {
    const { meshId, genesis } = createGenesis(
      this.#identity.identity,
      this.#options.name,
      Date.now(),
    );
    saveRoster(this.#options.home.trust, meshId, [genesis.statement], false);
    return { meshId, statements: [genesis], submitOnly: false };
  }

  /**
   * Whether the node joined with `--submit-only`, which the first release kept only as a grant
   * without `run`.
   */
  #grantsOnlySubmit({ meshId, statements }: Pick<MeshToEnter, 'meshId' | 'statements'>): boolean {
    return (
      evaluateTrust(statements, meshId, Date.now()).members.get(this.id)?.roles.includes('run') ===
      false
    );
  }

  async #enterMesh(entered: MeshToEnter, lastPort: number | null): Promise<void> {
    const inviter = this.#inviter;
    const onPair: MeshSeed['onPair'] = async (request, context) => inviter.answer(request, context);
    this.#mesh = await this.#options.startMesh({
      identity: this.#identity,
      ...entered,
      port: lastPort,
      onPair,
    });
    if (this.#facts !== null) this.#mesh.factsChanged(this.#facts);
  }

  /** @throws MeshError `timeout`; the node is in the mesh nevertheless */
  async #waitForLink(inviter: NodeId): Promise<void> {
    if (!(await waitUntil(() => this.mesh.links.get(inviter) !== null, LINK_MS_MAX))) {
      const text = `the grant is stored, but the inviter could not be linked yet: the daemon keeps trying (see \`${cliCommand('status')}\`)`;
      throw new MeshError('timeout', text);
    }
    await waitUntil(() => this.mesh.member(inviter) !== null, NAMES_MS_MAX);
  }

  #joinReport(
    inviter: NodeId,
    alreadyNotice: string | null,
    ownName = this.#options.name,
  ): JoinReport {
    const { mesh } = this;
    const { members } = mesh.trust;
    const { roles = [], expiresWallMs: endsMs = null } = members.get(this.id) ?? {};
    const others = [...members.values()]
      .filter(({ node }) => node !== this.id)
      .map(({ node, roles: theirs }) => ({ node, name: mesh.nameOf(node), roles: theirs }));
    const { config, login } = this.#options;
    const sameName = [...members.keys()].filter(
      (node) => node === this.id || mesh.nameOf(node) === ownName,
    );
    const accepted = roles.filter((role) => role !== 'run' || !mesh.submitOnly);
    const who = joinNotice({
      roles: accepted,
      others,
      exec: config.exec,
      slots: config.slots,
      account: login.user,
    });
    const namesakes = sameNameNotices(sameName.map((id) => ({ id, name: ownName })));
    const notices = [
      alreadyNotice ?? who,
      ...(endsMs === null ? [] : [expiryText(endsMs)]),
      ...namesakes,
    ];
    return { mesh_id: mesh.id, inviter: mesh.nameOf(inviter), inviter_id: inviter, roles, notices };
  }

  /** @throws MeshError `refused` if another change is under way */
  async #oneAtATime<T>(change: () => Promise<T>): Promise<T> {
    if (this.#busy)
      throw refused(
        'this node is joining or leaving a mesh right now; nothing was changed. Try again in a moment',
      );
    this.#busy = true;
    return change().finally(() => (this.#busy = false));
  }
}

const refused = (text: string): MeshError => new MeshError('refused', text);

type Nodes = Parameters<typeof lookupNode>[1];

function nodeNamed(typed: string, nodes: Nodes): Nodes[number] {
  const found = lookupNode(typed, nodes);
  if (!found.ok)
    throw new MeshError(found.error.code, `${found.error.message}; nothing was changed`);
  return found.value;
}

const waitUntil = async (holds: () => boolean, msMax: number): Promise<boolean> =>
  (await pollFor(() => holds() || null, LINK_POLL_MS, msMax)) !== null;

/**
 * Names of the members that would have no admin without this node: all others if it is the only
 * one, else none.
 */
function leftWithoutAdmin(mesh: Mesh, self: NodeId): string[] {
  const admins = adminsOf(mesh.trust);
  if (admins.length !== 1 || admins[0] !== self) return [];
  return [...mesh.trust.members.keys()]
    .filter((node) => node !== self)
    .map((node) => mesh.nameOf(node));
}

function readPeerOption(text: string): Address {
  const parsed = parsePeerAddress(text);
  if (parsed.ok && (parsed.value.port > 0 || parsed.value.ssh === true)) return parsed.value;
  const what = parsed.ok ? 'needs a port above 0' : parsed.error;
  throw new MeshError('bad_argument', `--peer ${what}; nothing was changed`);
}
