import { ID_CHARS_SHOWN, type NodeId } from '../util/index.ts';
import { nowMs } from '../platform/machine-loop.ts';
import type { TrustSet } from './rules/trust/trust-set.ts';

const REFUSED_HELLOS_MAX = 8;
/**
 * How long a restarting peer may refuse connections. That is long enough for an upgrade that is
 * rolled back.
 */
const RESTART_MS_MAX = 40_000;

/** Each text follows a node's name. */
const HELLO_FAULT_TEXTS = {
  wrong_mesh: 'was refused: it says that it is in another mesh',
  bad_hello: 'was refused: it sent a malformed greeting',
} as const;

type HelloFaultKind = keyof typeof HELLO_FAULT_TEXTS;

/**
 * Remembers the members whose machines answer, and that have no link nevertheless: their daemon is
 * down or restarts, or its hello was refused here.
 */
export class LinkObstacles {
  readonly #refusedHellos = new Map<NodeId, HelloFaultKind>();
  readonly #refusedSinceMs = new Map<NodeId, number>();

  /**
   * Since when the member refuses connections (monotonic clock), or null. In the future while the
   * member restarts.
   */
  refusedSinceMs(id: NodeId): number | null {
    return this.#refusedSinceMs.get(id) ?? null;
  }

  /** Whether the member's daemon has said that another one follows, which is not overdue yet. */
  isRestarting(id: NodeId): boolean {
    return (this.#refusedSinceMs.get(id) ?? -Infinity) > nowMs();
  }

  /** Text to follow the member's name: why this node has refused its hello; else null. */
  helloFaultOf(id: NodeId): string | null {
    const kind = this.#refusedHellos.get(id);
    return kind === undefined ? null : HELLO_FAULT_TEXTS[kind];
  }

  get notices(): string[] {
    return [...this.#refusedHellos].map(
      ([id, kind]) =>
        `the node ${id.slice(0, ID_CHARS_SHOWN)} of this mesh ${HELLO_FAULT_TEXTS[kind]}`,
    );
  }

  noteRefusedHello(id: NodeId, kind: HelloFaultKind): void {
    if (this.#refusedHellos.size < REFUSED_HELLOS_MAX) this.#refusedHellos.set(id, kind);
  }

  noteRefusedConnection(id: NodeId): void {
    if (!this.#refusedSinceMs.has(id)) this.#refusedSinceMs.set(id, nowMs());
  }

  noteRestart(id: NodeId): void {
    this.#refusedSinceMs.set(id, nowMs() + RESTART_MS_MAX);
  }

  linkUp(id: NodeId): void {
    this.#refusedHellos.delete(id);
    this.#refusedSinceMs.delete(id);
  }

  keepOnlyMembers({ members }: TrustSet): void {
    for (const id of this.#refusedSinceMs.keys())
      if (!members.has(id)) this.#refusedSinceMs.delete(id);
  }
}
