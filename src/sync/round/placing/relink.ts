// A file may have names that a round does not carry, as in the dependencies here if the node has
// another platform. Placing a new version replaces the file, and would leave those with the old one.
// So they are linked to the new file, if a write in one folder would have reached them.
import {
  type Entries,
  type FileEntry,
  ignoredRootOfEntry,
  isProductEntry,
} from '../../../protocol/sync/file-entry.ts';
import type { Placing } from '../../../protocol/sync/tree-calls.ts';
import { foldedPath, isProtected, isWithin } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../../util/index.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { placeOn } from '../../endpoint/only-copy.ts';
import { hardLinksIn } from '../../rules/round/hard-links.ts';
import {
  fileOf,
  filesOf,
  hasSameContent,
  isSame,
  type MaybeEntry,
} from '../../rules/round/path-states.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { findPathsThatRun } from '../deciding/hold-changes.ts';

export interface Placed {
  /** What it had seen there. */
  readonly before: Entries;
  /** What it has placed at a path; undefined if nothing. */
  readonly placedAt: (path: string) => MaybeEntry;
  /** The paths that had a decision of their own, even if that was to leave them as they are. */
  readonly decided: ReadonlySet<string>;
  readonly areClocksApart: boolean;
}

/** A name that makes programs here run things never changes without the user's consent. */
export async function relinkHere(
  store: ProjectStore,
  scan: ScanHere,
  placed: Placed,
): Promise<void> {
  const placings = placingsForOtherNames(scan.allEntries, placed);
  if (placings.length === 0) return;

  const pathsThatRun = await findPathsThatRun(store, scan, bytesOfText(store.project.root));
  const foldedPathsThatRun = new Set([...pathsThatRun].map(foldedPath));
  const harmless = placings.filter(
    ({ path }) => !isProtected(path) && !isWithin(foldedPath(path), foldedPathsThatRun),
  );
  await link(store.endpoint, harmless, placed);
}

export function relinkThere(tree: Endpoint, scanned: Entries, placed: Placed): Promise<void> {
  return link(tree, placingsForOtherNames(scanned, placed), placed);
}

/** A name that has changed since the scan stays as it is, and needs no further attention. */
async function link(
  endpoint: Endpoint,
  placings: readonly Placing[],
  { areClocksApart }: Placed,
): Promise<void> {
  if (placings.length === 0) return;
  await placeOn(endpoint, { placings, body: NO_BYTES, areClocksApart }, () => 'other name');
}

function placingsForOtherNames(scanned: Entries, { before, placedAt, decided }: Placed): Placing[] {
  return hardLinksIn(scanned).flatMap((names) => {
    const twin = names.find((path) => isNewVersionOfSameFile(placedAt(path), before.get(path)));
    const newVersion = twin === undefined ? undefined : fileOf(placedAt(twin));
    if (newVersion === undefined) return [];

    const undecided = names.filter((path) => !decided.has(path) && placedAt(path) === undefined);
    return filesOf(scanned, undecided)
      .filter(({ entry }) => isProductEntry(entry))
      .map(({ path, entry: seen }) => ({ path, seen, entry: asNameOf(newVersion, seen, twin) }));
  });
}

/** Whether a file was written in place, or got only another time or mode. */
function isNewVersionOfSameFile(placed: MaybeEntry, before: MaybeEntry): boolean {
  if (placed?.kind !== 'file' || before?.kind !== 'file') return false;
  if (isSame(placed, before) || placed.twin !== before.twin) return false;
  return placed.isRewritten === true || hasSameContent(placed, before);
}

function asNameOf(file: FileEntry, seen: FileEntry, twin: string | undefined): FileEntry {
  const { kind, size, mode, timeUs, hash } = file;
  return { kind, size, mode, timeUs, hash, twin, top: ignoredRootOfEntry(seen) ?? undefined };
}
