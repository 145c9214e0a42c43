import { reasonsText } from '../../../protocol/jobs/refusal-reasons.ts';
import { formatSize, namesOf } from '../../../util/index.ts';
import { shortOfMemory } from '../executor/available-memory.ts';
import type { Rejection } from './candidate.ts';
import type { OriginJob } from './job-table.ts';
import type { NodeReplies } from './node-replies.ts';
import type { Placement } from './placement.ts';

export const NONE_IN_REACH = 'no node that could take it is in reach now';

export const drainedText = ({ name, reasons }: Rejection): string =>
  `waits for a slot: no other node can take it than ${name}, which ${reasonsText(reasons)}`;

export function whyWaitingText(
  { submission }: OriginJob,
  placement: Placement,
  replies: NodeReplies,
): string {
  if (placement.kind === 'impossible') return NONE_IN_REACH;

  const { ordered, expected } = placement;
  const lockReasons = ordered.flatMap(({ id, name }) => {
    const reason = replies.locks.reasonAt(id, submission);
    return reason === null ? [] : `${name} ${reason}`;
  });
  if (lockReasons.length > 0) return namesOf(lockReasons);

  const { memoryPeakBytes: neededBytes = 0 } = expected;
  const [first, ...more] = ordered;
  const usableBytes = first?.score.usableMemoryBytes ?? null;
  if (more.length === 0) {
    if (first === undefined) return 'no node is free';
    return `${first.name} ${usableBytes === null ? replies.whyFull(first.id) : shortOfMemory(neededBytes, usableBytes)}`;
  }

  const someLackMemory = ordered.some(({ score }) => score.usableMemoryBytes !== null);
  const orLackMemory = someLackMemory
    ? `, or lack the ${formatSize(neededBytes)} of memory that it needs`
    : '';
  return `all ${ordered.length} nodes that can run it are full${orLackMemory}`;
}
