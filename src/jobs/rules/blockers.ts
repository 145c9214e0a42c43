// Finds the jobs behind which a queued job waits, for `jobs` and the page.

/** What an unfinished job holds at its node, or waits for. */
export interface Claim {
  /** Ids sort by age. */
  readonly id: string;
  /** Where it holds its slot and its locks; null while it has no node. */
  readonly node: string | null;
  readonly slotless?: true | undefined;
  readonly locks?: readonly string[] | undefined;
  /** Present while it waits in a queue, with the nodes that could run it. */
  readonly queue?: { readonly nodes: readonly string[] } | undefined;
}

const shareLock = (one: Claim, other: Claim): boolean =>
  one.locks?.some((name) => other.locks?.includes(name)) === true;

/** The jobs that have what `waiting` needs at the nodes that could run it, the oldest first. */
export function blockersOf<Job extends Claim>(waiting: Job, unfinished: readonly Job[]): Job[] {
  const nodes = waiting.queue?.nodes ?? [];
  const blockers = new Set(nodes.flatMap((node) => blockersAt(node, waiting, unfinished)));
  return [...blockers].sort((a, b) => (a.id < b.id ? -1 : 1));
}

function blockersAt<Job extends Claim>(node: string, waiting: Job, all: readonly Job[]): Job[] {
  const placed = all.filter((job) => job.node === node);
  const lockHolders = placed.filter((job) => shareLock(waiting, job));
  if (lockHolders.length > 0) return lockHolders;

  // A node keeps a free lock for an earlier job that still lacks another one.
  const lockHeirs = all.filter(
    (job) =>
      shareLock(waiting, job) &&
      job.id < waiting.id &&
      job.queue?.nodes.includes(node) === true &&
      placed.some((holder) => shareLock(job, holder)),
  );
  return lockHeirs.length > 0 ? lockHeirs : placed.filter(({ slotless }) => slotless !== true);
}
