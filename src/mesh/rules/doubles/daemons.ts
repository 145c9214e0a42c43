// How two daemons of one node are related, and which of them may act as that node.
import type { Daemon } from '../../../protocol/mesh/doubles.ts';
import type { MeshId, NodeId } from '../../../util/index.ts';

/** An identity under which several daemons run at once. */
export interface DoubledNode {
  readonly node: NodeId;
  readonly daemons: readonly Daemon[];
  /** The daemon from whose home all the others were copied; null if there is none. */
  readonly original: Daemon | null;
}

export const isSameRun = (one: Daemon, other: Daemon): boolean =>
  one.node === other.node && one.run === other.run;

/** True after a restart, and also of two clones of a whole disk. */
export const isSameHome = (one: Daemon, other: Daemon): boolean =>
  one.node === other.node && one.homes.at(-1) === other.homes.at(-1);

/** A home that was moved to another disk, or restored from a backup, counts as copied, too. */
export const hasCopiedHome = ({ homes }: Daemon): boolean => homes.length > 1;

const isCopyOf = (copy: Daemon, original: Daemon): boolean =>
  copy.homes.slice(0, -1).some((home) => home === original.homes.at(-1));

/** Null if there are fewer than two daemons. */
export function doubledNodeOf(node: NodeId, daemons: readonly Daemon[]): DoubledNode | null {
  if (daemons.length < 2) return null;
  const isOriginal = (daemon: Daemon): boolean =>
    daemons.every((other) => other === daemon || isCopyOf(other, daemon));
  return { node, daemons, original: daemons.find(isOriginal) ?? null };
}

export const isOriginalOf = ({ original }: DoubledNode, daemon: Daemon): boolean =>
  original !== null && isSameRun(original, daemon);

/**
 * Stands for a daemon whose hello says nothing of it, as frozen.ts allows. All such daemons of a
 * node count as one run, and their incarnations decide between their links.
 */
export function untoldDaemon(node: NodeId, host: string): Daemon {
  return { node, run: '', homes: [], host, path: '', addresses: [], sig: '' };
}

export const isUntold = ({ run }: Daemon): boolean => run === '';

/** The text that a daemon signs. Its first line makes the signature worthless anywhere else. */
export function daemonText(mesh: MeshId, daemon: Omit<Daemon, 'sig'>): string {
  const { node, run, homes, host, path } = daemon;
  const addresses = daemon.addresses.map((address) => [address.host, address.port]);
  return `meshwork daemon 1\n${JSON.stringify([mesh, node, run, homes, host, path, addresses])}`;
}
