import type { LoadedIdentity } from './identity/identity.ts';
import { saveRoster } from './identity/roster-file.ts';
import { signGrant, verifySet } from './identity/signatures.ts';
import {
  type Logger,
  type MeshId,
  messageOf,
  type NodeId,
  pick,
  type Random,
} from '../util/index.ts';
import { TrustMachine, type TrustEffect, type TrustInput } from './rules/trust/trust-machine.ts';
import type { TrustSet } from './rules/trust/trust-set.ts';
import type { Statement, TrustMessage } from '../protocol/mesh/trust.ts';
import type { MachineLoop } from '../platform/machine-loop.ts';
import type { VerifiedStatement } from './rules/trust/authority.ts';

/**
 * How often this node compares its statements with a random peer's, to catch up on any that it has
 * missed.
 */
const SYNC_MS = 30_000;

export interface TrustServiceOptions {
  readonly loop: MachineLoop;
  readonly log: Logger;
  readonly random: Random;
  readonly self: NodeId;
  readonly identity: Pick<LoadedIdentity, 'identity'>;
  readonly meshId: MeshId;
  readonly statements: readonly VerifiedStatement[];
  readonly rosterPath: string;
  readonly submitOnly: boolean;
  readonly linkedPeers: () => readonly NodeId[];
  readonly send: (peer: NodeId, message: TrustMessage) => void;
  /** `removed` were members before: their links and jobs end at once. */
  readonly onChanged: (trust: TrustSet, removed: readonly NodeId[]) => void;
}

/**
 * Carries out the trust machine's effects: stores (as the roster) and sends signed grants
 * and revocations.
 */
export class TrustService {
  /** For read-only queries. Inputs must go through `post`, which carries out their effects. */
  readonly machine: Omit<TrustMachine, 'step'>;
  readonly post: (input: TrustInput) => void;
  readonly #options: TrustServiceOptions;
  readonly #leaveLoop: () => void;
  readonly #timer: NodeJS.Timeout;

  constructor(options: TrustServiceOptions) {
    this.#options = options;
    const { self, meshId, statements } = options;
    const machine = new TrustMachine(self, meshId, statements, Date.now(), verifySet);
    const { post, remove } = options.loop.add<TrustInput, TrustEffect>(
      {
        step: (input, nowMs) => machine.step(input, { nowMs, wallMs: Date.now() }),
        nextDeadlineMs: () => null,
      },
      { kind: 'tick' },
      (effect) => this.#carryOut(effect),
    );
    this.machine = machine;
    this.post = post;
    this.#leaveLoop = remove;
    this.#timer = setInterval(() => this.#sync(), SYNC_MS);
  }

  /**
   * Applies, stores and sends to peers a statement that this node signed, all before this returns.
   */
  add(entry: VerifiedStatement): void {
    this.post({ kind: 'add', entry });
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#leaveLoop();
  }

  #carryOut(effect: TrustEffect): void {
    switch (effect.kind) {
      case 'send':
        return this.#options.send(effect.peer, effect.message);
      case 'persist':
        return this.#save(effect.statements);
      case 'changed':
        return this.#options.onChanged(effect.trust, effect.removed);
      case 'misbehaved':
        return this.#options.log.warn('a peer misbehaved', {
          peer: effect.peer,
          what: effect.what,
        });
    }
  }

  /**
   * Failures are only logged: a revocation must take effect and spread even if the disk is full.
   */
  #save(statements: readonly Statement[]): void {
    try {
      const { rosterPath, meshId, submitOnly } = this.#options;
      saveRoster(rosterPath, meshId, statements, submitOnly);
    } catch (error) {
      this.#options.log.error('the trust set could not be saved', { error: messageOf(error) });
    }
  }

  /**
   * Ends the grants that have expired. As an admin, renews those of linked peers after half of
   * their time. Compares statements with a random peer.
   */
  #sync(): void {
    this.post({ kind: 'tick' });
    const { identity, log, random, linkedPeers } = this.#options;
    for (const grant of this.machine.renewalsDue(linkedPeers(), Date.now())) {
      log.info('a grant is renewed', { peer: grant.node });
      this.add(signGrant(identity.identity, grant));
    }

    const peer = pick(random, linkedPeers());
    if (peer !== undefined) this.post({ kind: 'sync', peer });
  }
}
