import { errorCodeOf, messageOf, MeshError } from '../util/index.ts';
import type { RunObject } from '../protocol/control-reports.ts';
import { NO_RECORD, runObjectOf } from '../jobs/rules/run-object.ts';
import type { Changes } from '../protocol/sync/changes.ts';

export type RunReport = Omit<RunObject, 'job_id'> & {
  readonly job_id: string | null;
  /** The place of an item in its group, if it has only the group's result. Users are not shown it. */
  readonly group_index?: number;
};

/**
 * The run object of a command that was refused or lost. Its keys are in the order of
 * docs/reference/json.md.
 */
export function refusalReport(error: unknown, cwd: string | null): RunReport {
  const code = errorCodeOf(error);
  const lost = code === 'lost';
  const reason = code === 'lost' || code === 'cancelled' ? code : 'refused';
  const notices = lost
    ? ['the command may have run, wholly or in part: look before it is run again']
    : [];
  const record = { ...NO_RECORD, job: '', state: 'finished', cwd, reason, notices } as const;
  return {
    ...runObjectOf({ ...record, error: { code, message: messageOf(error) } }),
    job_id: null,
  };
}

/**
 * Whether the command ran to its own end or its time limit, so that there is no reason to run it
 * again.
 */
export const ranToEnd = ({ reason }: RunReport): boolean =>
  reason === 'exited' || reason === 'signaled' || reason === 'timeout';

/**
 * For the `catch` of a request whose answer is not needed: turns each MeshError into null, and
 * throws bugs.
 */
export function nullIfRefused(error: unknown): null {
  if (error instanceof MeshError) return null;
  throw error;
}

type ChangeKind = 'returned' | 'deleted' | 'conflicts' | 'heldBack' | 'leftThere';

/** Counts the changes of each kind, including those that the capped lists leave out. */
export function changeCounts(changes: Changes): Readonly<Record<ChangeKind, number>> {
  const { more } = changes;
  return {
    returned: changes.returned.length + (more?.returned ?? 0),
    deleted: changes.deleted.length + (more?.deleted ?? 0),
    conflicts: changes.conflicts.length + (more?.conflicts ?? 0),
    heldBack: changes.held_back.length + (more?.held_back ?? 0),
    leftThere: changes.left_there.length + (more?.left_there ?? 0),
  };
}
