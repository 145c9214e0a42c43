import type { Stats } from 'node:fs';
import { TimeSlice } from '../files/time-slice.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import { addWithFolders, type WalkMemory, type WalkResult } from './walk-memory.ts';
import { Walk, type WalkRequest } from './walk.ts';

/** A walk that meets far too many sources ends early, and returns what it has found so far. */
export async function walkAgain(
  memory: WalkMemory,
  rootStat: Stats,
  request: WalkRequest,
): Promise<WalkResult | ScanRefusal> {
  const scanMs = Date.now();
  const rootItem = memory.ensureItem('');
  if (memory.isIncomplete) memory.forget(rootItem, request.watch);
  memory.isIncomplete = true;

  const suspects = memory.begin(scanMs, request.reported);
  const slice = new TimeSlice();
  const options = { ...request, root: memory.root, scanMs, slice, suspects };
  let walk = new Walk(memory, options);
  await walk.visitRoot(rootItem, rootStat, { trustsWatcher: request.trust === 'everywhere' });

  // The file watcher reports only one name of a changed file, so a second walk checks the others.
  const mayHaveMissedNames = request.trust !== 'nowhere' && !walk.mustStop;
  const otherNames = new Set<string>();
  if (mayHaveMissedNames) addWithFolders(otherNames, memory.files.outdatedNames());
  if (otherNames.size > 0) {
    walk = new Walk(memory, { ...options, reported: new Set(), suspects: otherNames });
    await walk.visitRoot(rootItem, rootStat, { trustsWatcher: true });
  }
  if (walk.refusal !== null) return walk.refusal;

  await memory.files.finish(slice);
  memory.isIncomplete = walk.mustStop;
  return memory.snapshot();
}
