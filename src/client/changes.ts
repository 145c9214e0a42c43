import type { Changes } from '../protocol/sync/changes.ts';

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
