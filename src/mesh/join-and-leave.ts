import { renewIdentity, type LoadedIdentity } from './identity/identity.ts';
import { keepFormerIdentity } from './identity/former-identity.ts';
import { loadRoster, removeRoster, saveRoster } from './identity/roster-file.ts';
import { createGenesis } from './identity/signatures.ts';
import {
  countOf,
  MeshError,
  MS_PER_SECOND,
  namesOf,
  type NodeId,
  cliCommand,
  nothingChanged,
  quoteWord,
} from '../util/index.ts';
import { waitUntil } from '../platform/pause.ts';
import type { Address } from './transport/link-interface.ts';
import type { InviteReport, JoinReport, LeaveReport } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { Facts } from '../protocol/mesh/facts.ts';
import { adminsOf, evaluateTrust } from './rules/trust/trust-set.ts';
import { isLoopback } from './discovery/interfaces.ts';
import { secondAdminAdvice } from './require-admin.ts';
import type { MeshOptions } from './mesh-options.ts';
import type { Mesh } from './mesh.ts';
import { expiryText } from './mesh-notices.ts';
import { sameNameNotices } from './same-names.ts';
import { givenName } from '../settings/host-name.ts';
import { replaceFile } from '../platform/files/replace-file.ts';
import { Inviter, type Joined, joinMesh, readToken } from './pairing.ts';
import { STOPPED_ON_REQUEST } from './peer-diagnostics.ts';
import { requireDiskSpace } from '../settings/ensure-home.ts';
import type { ThisNode } from './this-node.ts';
import { joinNotice } from './join-notice.ts';
import { readPeerOption, signRevocationOf } from './member-commands.ts';
import type { InviteToken } from '../protocol/mesh/pairing.ts';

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
  readonly givesUpOnlyCopies?: boolean;
}

interface JoinAndLeaveOptions extends ThisNode {
  readonly identity: LoadedIdentity;
  readonly startMesh: (seed: MeshSeed) => Promise<Mesh>;
  /**
   * Reports, or with `purge` removes, the data that this node and the others store for each other.
   */
  readonly settleDataLeftBehind: (
    purge: boolean,
    givesUpOnlyCopies: boolean,
  ) => Promise<readonly string[]>;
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
  #isJoiningOrLeaving = false;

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
    const roster = loadRoster(this.#options.home.trust) ?? this.#makeAndStoreMeshOfOne();
    const isOwnRoster = roster.statements.some(
      ({ statement }) => statement.kind === 'grant' && statement.node === this.id,
    );
    if (!isOwnRoster) {
      const text = `${this.#options.home.trust} is the roster of another node: its identity folder was exchanged. Nothing was changed. Put both back from one backup, or remove both to begin anew`;
      throw new MeshError('roster_corrupt', text);
    }

    const submitOnly = roster.submitOnly ?? this.#grantsOnlySubmit(roster);
    await this.#enterMesh({ ...roster, submitOnly }, null);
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

    this.mesh.checkAddresses();
    const token = this.#inviter.invite(ttlMs, admin, termMs);
    this.#options.audit.append({
      event: 'trust',
      by: this.id,
      outcome: admin ? 'invited an admin' : 'invited',
    });

    const ofRights = admin
      ? ['the newcomer will be able to invite and revoke']
      : this.#onlyAdminNotices();
    const notices = [...this.#noAddressNotices(), ...ofRights];
    return { token, expires_in_s: Math.round(ttlMs / MS_PER_SECOND), notices };
  }

  /** Whoever has asked for loopback knows that. */
  #noAddressNotices(): string[] {
    const { addresses, listening } = this.mesh;
    if (isLoopback(listening.host) || !addresses.every(({ host }) => isLoopback(host))) return [];
    return [
      'this machine has no address that another machine can dial, so the token holds only 127.0.0.1. Give it an IPv4 address, or an IPv6 one that is not link-local, and invite again',
    ];
  }

  #onlyAdminNotices(): string[] {
    if (adminsOf(this.mesh.trust).length !== 1) return [];
    const advice = secondAdminAdvice(leftWithoutAdmin(this.mesh, this.id));
    return [
      `this node is the only admin of its mesh: without it nobody can invite or revoke. ${advice}`,
    ];
  }

  /**
   * Joins the token's mesh. Refused while this node is in another mesh with other members, or has
   * unfinished jobs (`jobsOpen`), which would be cut off.
   */
  join(params: ApiParams<'join'>, jobsOpen: number): Promise<JoinReport> {
    return this.#oneAtATime(async () => {
      const { name = this.#options.name, submit_only: submitOnly } = params;
      const token = readToken(params.token);
      const temporaryAddresses = (params.passing_peers ?? []).map(readPeerOption);
      const peerAddresses = [...temporaryAddresses, ...params.peers.map(readPeerOption)];

      // A node whose membership has ended may join its mesh again with the same key.
      const isMemberThere = token.mesh === this.mesh.id && this.mesh.trust.members.has(this.id);
      if (isMemberThere) return this.#joinAgain(token, submitOnly);
      this.#requireFreeToJoin(token, jobsOpen);

      const mayNumber = params.name === undefined && this.isNamedAfterHost();
      const request = { name, mayNumber, submitOnly, addresses: peerAddresses };
      const joined = await joinMesh(this.mesh.transport, this.#identity.identity, token, request);
      await this.#moveTo({ meshId: token.mesh, statements: joined.statements, submitOnly });
      this.#dialNewMembers(token, joined, peerAddresses);
      const outcome = `joined mesh ${token.mesh}`;
      this.#options.audit.append({ event: 'trust', by: token.inviter, outcome });

      await this.#waitForLink(token.inviter);
      if (temporaryAddresses.length > 0) this.mesh.links.forget(token.inviter, temporaryAddresses);

      const grantedName = this.mesh.trust.members.get(this.id)?.name ?? name;
      const freeName = mayNumber ? grantedName : name;
      const report = this.#joinReport(token.inviter, freeName, this.#whoMayRunHere());
      return freeName === name ? report : this.#keepNumberedName(freeName, report);
    });
  }

  /** Nobody chose this node's name, so `join` may number it. */
  isNamedAfterHost(): boolean {
    const { config, home } = this.#options;
    return config.name === '' && givenName(home) === null;
  }

  /** The name does not go into config.toml, since both machines may share that file. */
  #keepNumberedName(name: string, report: JoinReport): JoinReport {
    const { home, name: hostName } = this.#options;
    replaceFile(home.givenName, `${name}\n`);

    const notice = `another node is called ${hostName}, so this one is called ${name}: \`${cliCommand('rename NAME')}\` gives it another name`;
    return { ...report, numbered_name: name, notices: [...report.notices, notice] };
  }

  /**
   * Answers a member that joins its own mesh once more, which changes nothing.
   * @throws MeshError `already_in_mesh` if that is not what the user wants
   */
  #joinAgain({ inviter }: InviteToken, wantsSubmitOnly: boolean): JoinReport {
    const { mesh } = this;
    const leave = cliCommand('leave');
    if (mesh.revocationReporter !== null) {
      const text = `this node was revoked in that mesh, says ${mesh.revocationReporter}`;
      const remedy = `Run \`${leave}\` first, which gives it a new key, and join with the same token`;
      throw nothingChanged('already_in_mesh', text, remedy);
    }

    const remedy = `To join with other rights, run \`${leave}\` first`;
    if (wantsSubmitOnly && !mesh.submitOnly) {
      const text = 'this node is in that mesh already, and others may run commands here';
      throw nothingChanged('already_in_mesh', text, remedy);
    }

    const notice = `this node was in the mesh of ${mesh.nameOf(inviter)} already: nothing was changed. ${remedy}`;
    return { ...this.#joinReport(inviter, this.#options.name, notice), already: true };
  }

  #requireFreeToJoin(token: InviteToken, jobsOpen: number): void {
    const otherCount = this.mesh.trust.members.size - 1;
    if (otherCount > 0 && token.mesh !== this.mesh.id) {
      const text = `this node is in a mesh with ${countOf(otherCount, 'other')} already`;
      throw nothingChanged('already_in_mesh', text, `Run \`${cliCommand('leave')}\` first`);
    }
    if (jobsOpen > 0)
      throw nothingChanged(
        'refused',
        `${countOf(jobsOpen, 'job is', 'jobs are')} under way here`,
        'Wait for them, or end them',
      );
    requireDiskSpace(this.#options.home);
  }

  async #moveTo(joined: MeshToEnter): Promise<void> {
    const statements = joined.statements.map(({ statement }) => statement);
    saveRoster(this.#options.home.trust, joined.meshId, statements, joined.submitOnly);

    const { port } = this.mesh;
    await this.mesh.stop('joins a mesh');
    // Invitations to the old mesh must not let anybody into the new one.
    this.#inviter = this.#newInviter();
    await this.#enterMesh(joined, port);
  }

  #dialNewMembers(token: InviteToken, joined: Joined, peerAddresses: readonly Address[]): void {
    const { links } = this.mesh;
    links.want(token.inviter, [joined.address, ...peerAddresses, ...token.addresses]);
    for (const peer of joined.peers) links.wantStatic(peer);
  }

  /**
   * Leaves the mesh, and starts a new mesh of this node alone with a new key. The old key is
   * revoked, unless a double of this node is known to use it.
   */
  leave(request: LeaveRequest): Promise<LeaveReport> {
    return this.#oneAtATime(async () => {
      const { force, purge } = request;
      const old = this.mesh;
      await waitUntil(() => this.#knowsItsPlace(), LINK_POLL_MS, FIRST_LINK_MS_MAX);
      const hasDouble = old.doubles.ownRole !== null;
      if (hasDouble) return this.#leaveKeyToDouble(purge);

      if (!force) this.#requireAnotherAdmin(purge ? 'leave --purge --force' : 'leave --force');
      if (!purge) requireDiskSpace(this.#options.home);

      const isAlone = old.trust.members.size === 1;
      const notices = isAlone
        ? ['this node was in no mesh with others']
        : await this.#takeLeaveOfOthers(request);
      if (!purge) await this.#beginAlone('left the mesh');

      const already = isAlone ? ({ already: true } as const) : {};
      return { left_mesh_id: old.id, mesh_id: this.mesh.id, ...already, notices };
    });
  }

  /** @param forcedCommand the words that leave nevertheless */
  #requireAnotherAdmin(forcedCommand: string): void {
    const orphans = leftWithoutAdmin(this.mesh, this.id);
    if (orphans.length === 0) return;
    throw nothingChanged(
      'refused',
      `this node is the only admin of ${namesOf(orphans)}: without it nobody can invite or revoke there`,
      `${secondAdminAdvice(orphans)}. \`${cliCommand(forcedCommand)}\` leaves them without one`,
    );
  }

  /**
   * Tells the other members that this node leaves, and revokes its key.
   * @returns notices for the user
   */
  async #takeLeaveOfOthers({ purge, givesUpOnlyCopies = false }: LeaveRequest): Promise<string[]> {
    const { mesh } = this;
    const notices: string[] = [];
    if (mesh.links.peers.length === 0)
      notices.push('no other node could be told: they will see this one as unreachable');
    if (leftWithoutAdmin(mesh, this.id).length > 0)
      notices.push('this node was the only admin: the others can no longer invite or revoke');
    // A revocation can void every grant that is known here. Then nobody is left to be told.
    if (mesh.trust.members.size === 0) return notices;

    notices.push(...(await this.#options.settleDataLeftBehind(purge, givesUpOnlyCopies)));
    const revocation = signRevocationOf(this.id, mesh);
    mesh.sayGoodbye();
    mesh.roster.add(revocation);
    return notices;
  }

  /**
   * Gives a copy of another node's MESHWORK_HOME its own identity, whether or not that node runs.
   * @throws MeshError `refused` on the original or for a purge of the only admin, without `force`
   */
  leaveAsCopy({ force, purge }: LeaveRequest): Promise<LeaveReport> {
    return this.#oneAtATime(async () => {
      await waitUntil(() => this.#knowsItsPlace(), LINK_POLL_MS, FIRST_LINK_MS_MAX);
      if (this.mesh.doubles.ownRole === 'original' && !force) {
        const remedy = `Run this on the copy, which \`${cliCommand('status')}\` names. With --force, the copy takes the place of this node`;
        throw nothingChanged('refused', 'this node is the original', remedy);
      }

      // A purge keeps no key, and without a known double this one may be the last.
      const mayLoseKey = purge && this.mesh.doubles.ownRole === null;
      if (mayLoseKey && !force) this.#requireAnotherAdmin('leave --copy --purge --force');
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
    const notRevoked = `the identity of ${this.#options.name} is not revoked: it stays with the other machine that has it`;
    if (purge) return { left_mesh_id: leftId, mesh_id: leftId, notices: [notRevoked] };

    requireDiskSpace(home);
    const backupFolder = keepFormerIdentity(home);
    // With this reason, as after `down`, the others take the old identity's daemon for stopped.
    await this.#beginAlone(STOPPED_ON_REQUEST);

    const copyBack = `cp -R ${quoteWord(`${backupFolder}/.`)} ${quoteWord(home.path)}`;
    const notices = [
      notRevoked,
      `settings, jobs and files are kept. \`${cliCommand('join --name NAME')}\` with a token of \`meshwork invite\` lets this node in under a name of its own`,
      `to take this back: \`${cliCommand('down')} && ${copyBack}\``,
    ];
    return { left_mesh_id: leftId, mesh_id: this.mesh.id, notices };
  }

  /** Ends the present mesh, and enters one of this node alone, with a new key. */
  async #beginAlone(reason: string): Promise<void> {
    const { id: leftId, port } = this.mesh;
    await this.mesh.stop(reason);

    // A node does not start with the roster of another key, but it does without any. So the roster
    // goes first, in case this process ends before the new one is written.
    const { home } = this.#options;
    removeRoster(home.trust);
    this.#identity = await renewIdentity(home.identity, Date.now());
    this.#inviter = this.#newInviter();
    await this.#enterMesh(this.#makeAndStoreMeshOfOne(), port);
    this.#options.audit.append({ event: 'trust', by: this.id, outcome: `left mesh ${leftId}` });
  }

  #newInviter(): Inviter {
    return new Inviter(this.#identity.identity, () => this.mesh, this.#options.log);
  }

  /** The new mesh is stored so that it keeps its id after a restart. */
  #makeAndStoreMeshOfOne(): MeshToEnter {
    const { meshId, genesis } = createGenesis(
      this.#identity.identity,
      this.#options.name,
      Date.now(),
    );
    const submitOnly = false;
    saveRoster(this.#options.home.trust, meshId, [genesis.statement], submitOnly);
    return { meshId, statements: [genesis], submitOnly };
  }

  /**
   * Whether the node joined with `--submit-only`, which the first release kept only as a grant
   * without `run`.
   */
  #grantsOnlySubmit({ meshId, statements }: Pick<MeshToEnter, 'meshId' | 'statements'>): boolean {
    const own = evaluateTrust(statements, meshId, Date.now()).members.get(this.id);
    return own !== undefined && !own.roles.includes('run');
  }

  async #enterMesh(entered: MeshToEnter, lastPort: number | null): Promise<void> {
    const inviter = this.#inviter;

    this.#mesh = await this.#options.startMesh({
      identity: this.#identity,
      ...entered,
      port: lastPort,
      onPair: (request, context) => inviter.answer(request, context),
    });
    if (this.#facts !== null) this.#mesh.factsChanged(this.#facts);
  }

  /** @throws MeshError `timeout`; the node is in the mesh nevertheless */
  async #waitForLink(inviter: NodeId): Promise<void> {
    if (
      !(await waitUntil(() => this.mesh.links.get(inviter) !== null, LINK_POLL_MS, LINK_MS_MAX))
    ) {
      const text = `the grant is stored, but the inviter could not be linked yet: the daemon keeps trying (see \`${cliCommand('status')}\`)`;
      throw new MeshError('timeout', text);
    }
    await waitUntil(() => this.mesh.member(inviter) !== null, LINK_POLL_MS, NAMES_MS_MAX);
  }

  #whoMayRunHere(): string {
    const { config, login } = this.#options;
    const { mesh } = this;
    const { members } = mesh.trust;
    const granted = members.get(this.id)?.roles ?? [];
    const others = [...members.values()]
      .filter(({ node }) => node !== this.id)
      .map(({ node, roles }) => ({ node, name: mesh.nameOf(node), roles }));
    return joinNotice({
      roles: granted.filter((role) => role !== 'run' || !mesh.submitOnly),
      others,
      exec: config.exec,
      slots: config.slots,
      account: login.user,
    });
  }

  #joinReport(inviter: NodeId, ownName: string, firstNotice: string): JoinReport {
    const { mesh } = this;
    const { members } = mesh.trust;
    const { roles = [], expiresWallMs = null } = members.get(this.id) ?? {};
    const namesakes = [...members.keys()]
      .filter((id) => id === this.id || mesh.nameOf(id) === ownName)
      .map((id) => ({ id, name: ownName }));

    const notices = [firstNotice];
    if (expiresWallMs !== null) notices.push(expiryText(expiresWallMs));
    notices.push(...sameNameNotices(namesakes));
    const advice = mesh.protocols.adviceOn(inviter);
    if (advice !== null) notices.push(`${mesh.nameOf(inviter)} ${advice.text}`);
    return { mesh_id: mesh.id, inviter: mesh.nameOf(inviter), inviter_id: inviter, roles, notices };
  }

  /** @throws MeshError `refused` if another change is under way */
  async #oneAtATime<T>(change: () => Promise<T>): Promise<T> {
    if (this.#isJoiningOrLeaving)
      throw nothingChanged(
        'refused',
        'this node is joining or leaving a mesh right now',
        'Try again in a moment',
      );
    this.#isJoiningOrLeaving = true;
    return change().finally(() => (this.#isJoiningOrLeaving = false));
  }
}

function leftWithoutAdmin(mesh: Mesh, self: NodeId): string[] {
  const admins = adminsOf(mesh.trust);
  if (admins.length !== 1 || admins[0] !== self) return [];
  return [...mesh.trust.members.keys()]
    .filter((node) => node !== self)
    .map((node) => mesh.nameOf(node));
}
