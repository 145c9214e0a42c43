// Lays out the jobs of one machine on the time line. Positions are in pixels from the left.
import type { Row } from '../api-types.ts';
import { MINUTE_MS, MS_PER_SECOND } from '../../util/index.ts';

/**
 * A track is one line of bars in a machine's lane. If more jobs than this run at once, the rest
 * share the last.
 */
const TRACKS_MAX = 8;
const BAR_PX_MIN = 8;
/** Neighbours that are narrower than this become one bar, so that a batch stays readable. */
const OWN_BAR_PX_MIN = 16;
const GAP_PX_MAX = 3;

export interface View {
  readonly fromMs: number;
  readonly toMs: number;
  readonly widthPx: number;
  readonly nowMs: number;
}

export interface Bar {
  readonly rows: Row[];
  readonly track: number;
  /**
   * Where the bar's time of waiting begins. From there to `left`, the job waited or its files were
   * being sent.
   */
  readonly waitsFrom: number;
  readonly left: number;
  right: number;
  /** Whether the bar holds only short jobs, so that the next short job may join it. */
  readonly isShort: boolean;
}

export const pxOf = ({ fromMs, toMs, widthPx }: View, atMs: number): number =>
  Math.min(widthPx, Math.max(0, ((atMs - fromMs) / (toMs - fromMs)) * widthPx));

export const beginOf = ({ startMs, submittedMs }: Row): number => startMs ?? submittedMs;

export function barsOf(rows: readonly Row[], view: View): Bar[] {
  const endOf = ({ endMs }: Row): number => endMs ?? view.nowMs;
  const shown = rows.filter((row) => row.submittedMs <= view.toMs && endOf(row) >= view.fromMs);

  const bars: Bar[] = [];
  const tracks: { bar: Bar; endMs: number }[] = [];
  for (const row of shown.sort((a, b) => beginOf(a) - beginOf(b))) {
    const left = Math.min(pxOf(view, beginOf(row)), view.widthPx - BAR_PX_MIN);
    const right = Math.max(pxOf(view, endOf(row)), left + BAR_PX_MIN);
    const isShort = right - left < OWN_BAR_PX_MIN && row.endMs !== null;

    const joins = (bar: Bar): boolean => isShort && bar.isShort && left <= bar.right + GAP_PX_MAX;
    // A job takes the first track whose last bar it may join, or that has room for it.
    const freeTrack = tracks.findIndex(
      ({ bar, endMs }) => joins(bar) || (endMs <= beginOf(row) && left >= bar.right - 1),
    );
    const track = freeTrack >= 0 ? freeTrack : Math.min(tracks.length, TRACKS_MAX - 1);

    const last = tracks[track];
    const hasNoFreeTrack = freeTrack < 0;
    if (last !== undefined && (hasNoFreeTrack || joins(last.bar))) {
      last.bar.rows.push(row);
      last.bar.right = Math.max(last.bar.right, right);
      last.endMs = Math.max(last.endMs, endOf(row));
      continue;
    }

    const waitsFrom = Math.min(left, Math.max(pxOf(view, row.submittedMs), last?.bar.right ?? 0));
    const bar = { rows: [row], track, waitsFrom, left, right, isShort };
    bars.push(bar);
    tracks[track] = { bar, endMs: endOf(row) };
  }
  return bars;
}

const STEPS_S = [
  1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400,
  172_800,
];
const WEEK_S = 604_800;
const TICK_PX_MIN = 80;

/**
 * Chooses the ticks of the time axis: round times of the local clock, far enough apart for their
 * labels.
 */
export function ticksOf({ fromMs, toMs, widthPx }: View): {
  readonly stepMs: number;
  readonly atMs: number[];
} {
  const isFarEnough = (stepS: number): boolean =>
    (stepS * MS_PER_SECOND * widthPx) / (toMs - fromMs) >= TICK_PX_MIN;
  const stepMs = (STEPS_S.find(isFarEnough) ?? WEEK_S) * MS_PER_SECOND;

  const zoneMs = new Date(fromMs).getTimezoneOffset() * MINUTE_MS;
  const firstMs = Math.ceil((fromMs - zoneMs) / stepMs) * stepMs + zoneMs;
  const count = Math.max(0, Math.ceil((toMs - firstMs) / stepMs));
  return { stepMs, atMs: Array.from({ length: count }, (_, at) => firstMs + at * stepMs) };
}
