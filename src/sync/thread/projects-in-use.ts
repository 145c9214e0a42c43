// Decides which projects and trees stay in the sync thread's memory between commands. To load one
// again takes seconds, and people think for minutes between two commands.
import { HOUR_MS } from '../../util/index.ts';
import type { ScanMark } from '../scan/scan-types.ts';

/** A project is in use for this long after its last scan. */
export const IN_USE_MS = 4 * HOUR_MS;
/**
 * The project that was used last always stays. The others stay while all together have at most this
 * many paths.
 */
export const KEPT_PATHS_MAX = 100_000;

export interface LoadedProject {
  /** Null if it was loaded only to tidy up, or to read its shelf. */
  readonly lastScan: ScanMark | null;
  /** It was loaded for a copy that is sent ahead, and so takes the place of no other. */
  readonly isAhead: boolean;
  readonly unload: () => void;
}

/** @returns for how long the project that expires next is still in use; null if none stays */
export function unloadUnused(loaded: readonly LoadedProject[], nowMs: number): number | null {
  let keptPaths = 0;
  let nextExpiryMs: number | null = null;
  for (const { lastScan, unload } of latestFirst(loaded)) {
    const leftMs = lastScan === null ? 0 : lastScan.atMs + IN_USE_MS - nowMs;
    const paths = lastScan?.paths ?? 0;
    const isNoneKeptYet = nextExpiryMs === null;
    const hasRoom = isNoneKeptYet || keptPaths + paths <= KEPT_PATHS_MAX;
    if (leftMs > 0 && hasRoom) {
      keptPaths += paths;
      nextExpiryMs = Math.min(leftMs, nextExpiryMs ?? leftMs);
    } else {
      unload();
    }
  }
  return nextExpiryMs;
}

/** Those that are only sent ahead come last. */
export function latestFirst(loaded: readonly LoadedProject[]): LoadedProject[] {
  const usedAtMs = ({ lastScan }: LoadedProject): number => lastScan?.atMs ?? -1;
  return loaded.toSorted(
    (one, other) => Number(one.isAhead) - Number(other.isAhead) || usedAtMs(other) - usedAtMs(one),
  );
}
