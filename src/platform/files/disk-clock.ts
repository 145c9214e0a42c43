// Helpers for file times, which are coarser than the system's clock and lag behind it.
import { rmSync, type Stats, statSync, writeFileSync } from 'node:fs';
import { pause } from '../pause.ts';

/**
 * File times lag behind `Date.now()`, since their clock in the kernel ticks only every 4 to 10 ms.
 */
export const TICK_MS = 20;
/**
 * If the clocks of two nodes differ by more, file times can't be compared, and nobody waits for the
 * slower clock.
 */
export const CLOCK_SKEW_MS_MAX = 2000;
/**
 * Nobody waits for a file time that lies further ahead. A source may be dated two seconds after a
 * product of the faster clock.
 */
export const AHEAD_WAIT_MS_MAX = CLOCK_SKEW_MS_MAX + 2000;
/** HFS+, ext4 with small inodes and other file systems store whole seconds, some only even ones. */
const COARSE_TICK_MS = 2100;

/**
 * Whether a file with the time `changedMs` may have changed at or after `momentMs`, given the
 * disk's resolution.
 */
export function mayHaveChangedSince(changedMs: number, momentMs: number): boolean {
  const isWholeSecond = changedMs % 1000 === 0;
  return changedMs >= momentMs - (isWholeSecond ? COARSE_TICK_MS : TICK_MS);
}

/**
 * False if the file changed just before it was read at `startedMs`: another change in the same tick
 * would not show.
 */
export function isSettled(stat: Pick<Stats, 'mtimeMs' | 'ctimeMs'>, startedMs: number): boolean {
  return (
    !mayHaveChangedSince(stat.ctimeMs, startedMs) && !mayHaveChangedSince(stat.mtimeMs, startedMs)
  );
}

/**
 * Waits until new files get a time that is not before `momentMs`, which may come from another
 * node's clock, but at most AHEAD_WAIT_MS_MAX.
 * @param probe path of a temporary file that is written to read the disk's clock
 */
export async function waitForDiskClock(momentMs: number, probe: string): Promise<void> {
  const beganMs = Date.now();
  if (momentMs < beganMs - COARSE_TICK_MS) return;
  try {
    for (;;) {
      writeFileSync(probe, '');
      const waitMs = momentMs - statSync(probe).mtimeMs;
      rmSync(probe);
      if (waitMs <= 0 || Date.now() - beganMs > AHEAD_WAIT_MS_MAX) return;
      await pause(Math.min(waitMs, TICK_MS));
    }
  } finally {
    rmSync(probe, { force: true });
  }
}
