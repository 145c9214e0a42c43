// A file that a job moves to a place that does not travel, such as a left-out folder or a cache,
// looks deleted to a round. This file asks the tree what was written at such places, to tell these
// moves from deletions.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { filePathProblem } from '../../../protocol/sync/tree-path.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import { oldPathsOfMoves } from '../../rules/round/moves.ts';
import {
  foldersAbove,
  isEquivalent,
  isFileOrLink,
  keptByMove,
  pathsWhere,
  sizeOf,
} from '../../rules/round/path-states.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { type Compared, firstStartMs, type RoundSetup, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';

/**
 * The files here that jobs have moved to a place that does not travel. A round without deletions
 * asks nothing. A move that is not found is a deletion, which `undo` takes back.
 */
export async function findMovedAway(
  round: Pick<RoundSetup, 'request' | 'store' | 'tree'>,
  situation: Situation,
): Promise<string[]> {
  const { request, tree } = round;
  const { states, scans, jobs } = situation;
  if (request.kind !== 'full' || jobs.length === 0) return [];

  const gone = deletedThere(states);
  if (gone.size === 0) return [];
  const fingerprints = new Set(Array.from(gone.values(), keptByMove));

  const mayHaveArrived = (entry: Entry, path: string): boolean =>
    !states.changed.has(path) && fingerprints.has(keptByMove(entry));

  const listedArrivals = pathsWhere(
    states.there,
    (entry, path) => !states.agreed.has(path) && mayHaveArrived(entry, path),
  );
  const placesToSearch = [
    ...topmostUnagreed(states, listedArrivals),
    ...scans.there.excluded.keys(),
  ].filter((path) => filePathProblem(path) === null);
  const written = await tree.listWritten(
    placesToSearch,
    Math.floor(firstStartMs(jobs) + scans.skewMs),
  );
  const arrived = new Map(written.filter(([path, entry]) => mayHaveArrived(entry, path)));

  // Small files that were made at once often have the same size and time.
  const small = pathsWhere(arrived, (entry) => sizeOf(entry) <= TEXT_BYTES_MAX);
  await fillInHashes(tree, arrived, small);

  const putBackEarlier = heldForLiveJobs(round.store, situation);
  return oldPathsOfMoves(gone, arrived).filter((path) => !putBackEarlier.has(path));
}

function deletedThere({ agreed, here, there, changed }: Compared): Entries {
  const deleted = [...changed].flatMap((path) => {
    const entry = there.has(path) ? undefined : agreed.get(path);
    if (entry === undefined || !isFileOrLink(entry)) return [];
    return isEquivalent(here.get(path), entry) ? [[path, entry] as const] : [];
  });
  return new Map(deleted);
}

/** The move of a folder shows only in that folder's times, so the search has to begin above it. */
function topmostUnagreed({ agreed }: Compared, files: readonly string[]): Set<string> {
  return new Set(
    files.map((file) => foldersAbove(file).findLast((folder) => !agreed.has(folder)) ?? file),
  );
}

/**
 * The tree gets a held file again. A live job that empties an inbox would move it away in every
 * round, so its second move counts as a deletion.
 */
function heldForLiveJobs(store: ProjectStore, { jobs }: Situation): Set<string> {
  const sets = jobs.filter(({ isLive }) => isLive).flatMap(({ job }) => store.shelf.of(job));
  const held = sets.flatMap(([, { why, files }]) => (why === 'moved away' ? files : []));
  return new Set(held.map(({ path }) => path));
}
