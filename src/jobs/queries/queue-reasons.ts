import type { ListedJob } from '../../protocol/control-socket.ts';
import type { JobRecord } from '../../protocol/job-record.ts';

const WAITS_FOR_MAX = 16;

/** Adds what each queued job waits for: the job before it or, for the first, jobs on the nodes that could run it. */
export function withWaits(records: readonly JobRecord[]): ListedJob[] {
  const oldestFirst = records.toSorted((a, b) => (a.job < b.job ? -1 : 1));
  const holding = oldestFirst.filter(
    ({ state, slotless }) => state !== 'queued' && state !== 'finished' && slotless !== true,
  );
  return records.map((record) => {
    const { queue_position: position, origin_id: origin, waits_at: nodes = [] } = record;
    if (position === null) return record;
    const before = records.find((other) => other.origin_id === origin && other.queue_position === position - 1);
    const there = holding.filter(({ executed_on_id: node }) => node !== null && nodes.includes(node));
    const waitsFor = before === undefined ? there : [before];
    return { ...record, waits_for: waitsFor.slice(0, WAITS_FOR_MAX).map(({ job }) => job) };
  });
}
