// Drops old sets of changes from a project's shelf. One that has an only copy never expires.
import { DAY_MS } from '../../../util/index.ts';
import { ignoreGitOrDiskFailure } from '../../repository/failure.ts';
import { pinChange } from '../../repository/git-shelf.ts';
import { hasOnlyCopy, type ShelfSet } from '../../shelf/shelf.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { removeConflictCopies } from './conflict-copies.ts';

/** Git forgets after 30 days that the shelf needs an object, so it is told again this often. */
const PIN_AGAIN_MS = 7 * DAY_MS;

/** @returns the jobs whose sets have left the shelf */
export function evictOldSets(
  { shelf }: ProjectStore,
  beforeMs: number,
  nowMs: number,
  conflictsFolder: string,
): string[] {
  const old = shelf.evictBefore(beforeMs, nowMs);
  for (const set of old) removeConflictCopies(shelf, set, conflictsFolder);
  return [...new Set(old.flatMap((set) => (set.isGone ? [] : set.jobs)))];
}

/** Marks the old sets that have only copies, and protects their commits from `git gc`. */
export async function keepOldOnlyCopies(
  store: ProjectStore,
  beforeMs: number,
  nowMs: number,
): Promise<void> {
  for (const [id, set] of store.shelf.all) {
    const isDue = set.keptMs === undefined || set.keptMs < nowMs - PIN_AGAIN_MS;
    if (!isDue || set.atMs >= beforeMs || !hasOnlyCopy(set)) continue;
    // A repository that fails now gets several more tries before git forgets.
    await pinAgain(store, set).catch(ignoreGitOrDiskFailure);
    store.shelf.put({ ...set, keptMs: nowMs }, id);
  }
}

async function pinAgain({ git }: ProjectStore, set: ShelfSet): Promise<void> {
  for (const { change } of set.git) {
    const repository = git.repositories.find(change.repository);
    if (repository !== null) await pinChange(repository, change);
  }
}
