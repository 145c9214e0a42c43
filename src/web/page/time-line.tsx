// The page's time line: a lane for each node and a bar for each job, which can be zoomed and
// dragged.
import { Fragment, type JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { DAY_MS, groupedCountOf } from '../../util/index.ts';
import type { Result, Row } from '../api-types.ts';
import { type Bar, barsOf, beginOf, pxOf, ticksOf, type View } from './lanes.ts';
import type { Mesh } from './mesh.ts';
import { clockText, dayText, inPixels, linkTo, Section, Sign, SIGNS, tookText } from './parts.tsx';

const SPAN_MS_MIN = 500;
const SPAN_MS_MAX = 14 * DAY_MS;
/**
 * Until the user zooms, the time line shows the shortest of these spans that covers all jobs of the
 * last 6 hours.
 */
const AUTO_SPANS_MS = [1, 2, 5, 10, 20, 30, 60, 120, 180, 360].map((minutes) => minutes * 60_000);
const TRACK_PX = 24;
const LABEL_PX_MIN = 44;
const GROUP_LABEL_PX = 120;
const MARK_PX = 14;
const DRAG_PX_MIN = 4;
/** The axis of times is repeated after this many lanes, so that one is always in sight. */
const LANES_PER_AXIS = 10;

/** The part of the time that is shown. Without `toMs` it follows the clock. */
interface Span {
  readonly ms: number;
  readonly toMs?: number;
}

const spanOf = (ms: number, toMs: number, nowMs: number): Span => ({
  ms: Math.min(SPAN_MS_MAX, Math.max(SPAN_MS_MIN, ms)),
  ...(toMs < nowMs ? { toMs } : {}),
});

function autoSpanMs({ rows, nowMs }: Mesh): number {
  const longest = Math.max(...AUTO_SPANS_MS);
  const ages = rows.map(({ submittedMs }) => nowMs - submittedMs).filter((ms) => ms <= longest);
  const ageMs = ages.reduce((most, ms) => Math.max(most, ms), 0);
  return AUTO_SPANS_MS.find((ms) => ms > ageMs) ?? longest;
}

interface ViewProps {
  readonly view: View;
  readonly zoomTo: (rows: readonly Row[]) => void;
}

interface JobBarProps extends Readonly<Record<'left' | 'top' | 'width', number>> {
  readonly row: Row;
  readonly view: View;
}

/** Draws the bar of one job. A failed job's bar is always wide enough for its sign. */
function JobBar({ row, view, left, top, width }: JobBarProps): JSX.Element {
  const { result, command, text } = row;
  const isMark = result === 'failed' && width < LABEL_PX_MIN;
  const shownWidth = isMark ? Math.max(MARK_PX, width) : width;
  const reported = `${command}: ${text}, ${tookText(row, view.nowMs)}`;
  const style = inPixels({
    top,
    left: Math.min(left, view.widthPx - shownWidth),
    width: shownWidth,
  });
  return (
    <a
      class={`bar ${result} ${isMark ? 'mark' : ''}`}
      href={linkTo(row)}
      style={style}
      title={reported}
      aria-label={reported}
      draggable={false}
      tabIndex={-1}
    >
      {isMark ? SIGNS.failed : width >= LABEL_PX_MIN && `${SIGNS[result]} ${command}`}
    </a>
  );
}

/** Draws a bar with one job or several, and left of it the time for which the first job waited. */
function AnyBar({ bar, view, zoomTo }: ViewProps & { readonly bar: Bar }): JSX.Element {
  const { rows, track, waitsFrom, left, right } = bar;
  const [first] = rows;
  const top = track * TRACK_PX;
  const place = { left, top, width: right - left - 1 };
  const wait = left - waitsFrom >= 2 && (
    <span class="bar waiting" style={inPixels({ left: waitsFrom, top, width: left - waitsFrom })} />
  );
  if (first !== undefined && rows.length === 1)
    return (
      <>
        {wait}
        <JobBar row={first} view={view} {...place} />
      </>
    );
  const failed = rows.filter(({ result }) => result === 'failed');
  const kind =
    (['waiting', 'running', 'ok', 'cancelled'] as const).find((one) =>
      rows.some(({ result }) => result === one),
    ) ?? 'failed';
  const label = `${groupedCountOf(rows.length, 'job')}${failed.length === 0 ? '' : `, ${failed.length} failed`}`;
  const marks = new Map(failed.map((row) => [Math.floor(pxOf(view, beginOf(row)) / MARK_PX), row]));
  // Indent the label past the markers of failed jobs that would cover it.
  const indent = [...marks.keys()].reduce(
    (free, at) => (at * MARK_PX - left < free + GROUP_LABEL_PX ? (at + 2) * MARK_PX - left : free),
    4,
  );
  return (
    <>
      {wait}
      <button
        class={`bar many ${kind}`}
        style={inPixels({ ...place, textIndent: indent })}
        title={`${label}: zoom in`}
        aria-label={`${label}: zoom in`}
        onClick={() => zoomTo(rows)}
        tabIndex={-1}
      >
        {place.width >= LABEL_PX_MIN && label}
      </button>
      {[...marks.values()].map((row) => (
        <JobBar
          key={row.id}
          row={row}
          view={view}
          top={top}
          left={pxOf(view, beginOf(row))}
          width={MARK_PX}
        />
      ))}
    </>
  );
}

function Lane({
  name,
  rows,
  ...shown
}: ViewProps & Pick<Mesh, 'rows'> & { readonly name: string }): JSX.Element {
  const bars = barsOf(rows, shown.view);
  const height = TRACK_PX * (1 + bars.reduce((most, { track }) => Math.max(most, track), 0));
  return (
    <div class="lane" role="group" aria-label={`Jobs of ${name}`}>
      <span class="lane-name">{name}</span>
      <div class="tracks" style={inPixels({ height })}>
        {bars.map((bar) => (
          <AnyBar key={bar.rows[0]?.id} bar={bar} {...shown} />
        ))}
      </div>
    </div>
  );
}

function Axis({ view }: { readonly view: View }): JSX.Element {
  const { stepMs, atMs: ticks } = ticksOf(view);
  const seconds = (atMs: number): string =>
    stepMs < 60_000 ? `:${String(new Date(atMs).getSeconds()).padStart(2, '0')}` : '';
  const labelOf = (atMs: number): string =>
    stepMs >= DAY_MS ? dayText(atMs) : `${clockText(atMs, view.nowMs)}${seconds(atMs)}`;
  return (
    <>
      {ticks.map((atMs) => (
        <span key={atMs} class="tick" style={inPixels({ left: pxOf(view, atMs) })}>
          {pxOf(view, atMs) <= view.widthPx - LABEL_PX_MIN && labelOf(atMs)}
        </span>
      ))}
    </>
  );
}

function Lanes({
  rows,
  machines,
  view,
  zoomTo,
}: ViewProps & Pick<Mesh, 'rows' | 'machines'>): JSX.Element {
  const names = machines.map(({ id, name }) => `${id} ${name}`).join();
  return useMemo(() => {
    const byNode = new Map<string | null, Row[]>();
    for (const row of rows)
      if (byNode.get(row.node)?.push(row) === undefined) byNode.set(row.node, [row]);
    const placeless = byNode.get(null) ?? [];
    return (
      <>
        {machines.map(({ id, name }, at) => (
          <Fragment key={id}>
            {at > 0 && at % LANES_PER_AXIS === 0 && (
              <div class="lane">
                <div class="axis">
                  <Axis view={view} />
                </div>
              </div>
            )}
            <Lane name={name} rows={byNode.get(id) ?? []} view={view} zoomTo={zoomTo} />
          </Fragment>
        ))}
        {placeless.some(({ endMs }) => (endMs ?? view.nowMs) >= view.fromMs) && (
          <Lane name="no machine" rows={placeless} view={view} zoomTo={zoomTo} />
        )}
      </>
    );
  }, [rows, names, view.fromMs, view.toMs, view.widthPx, view.nowMs]);
}

/**
 * The Tab key skips the bars, since there may be a thousand. The up and down keys go through them.
 */
function focusNextBar(event: KeyboardEvent, step: 1 | -1): void {
  const bars = [
    ...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>('a.bar, button.bar'),
  ];
  const next = bars[bars.indexOf(event.target as HTMLElement) + step];
  if (next === undefined) return;
  event.preventDefault();
  next.focus();
}

function usePanZoom(
  view: View,
  setSpan: (span: Span) => void,
  axis: { readonly current: HTMLElement | null },
) {
  const drag = useRef<{ readonly x: number; readonly toMs: number; hasMoved: boolean } | null>(
    null,
  );
  const { fromMs, toMs, widthPx, nowMs } = view;
  const spanMs = toMs - fromMs;
  /**
   * Scales the visible span.
   * @param at the point that stays fixed: 0 is the left edge, 1 the right one
   */
  const zoom = (factor: number, at = toMs >= nowMs ? 1 : 0.5): void => {
    const { ms } = spanOf(spanMs * factor, toMs, nowMs);
    setSpan(spanOf(ms, toMs + (ms - spanMs) * (1 - at), nowMs));
  };
  const move = (px: number, from = toMs): void =>
    setSpan(spanOf(spanMs, from + (px / widthPx) * spanMs, nowMs));
  const keys: Readonly<Record<string, (event: KeyboardEvent) => void>> = {
    ArrowDown: (event) => focusNextBar(event, 1),
    ArrowUp: (event) => focusNextBar(event, -1),
    '+': () => zoom(0.5),
    '=': () => zoom(0.5),
    '-': () => zoom(2),
    ArrowLeft: () => move(-widthPx / 4),
    ArrowRight: () => move(widthPx / 4),
  };
  const handlers = {
    onPointerDown: (event: PointerEvent): void =>
      void (drag.current = { x: event.clientX, toMs, hasMoved: false }),
    onPointerMove(event: PointerEvent): void {
      const from = event.buttons === 0 ? null : drag.current;
      if (from === null || (!from.hasMoved && Math.abs(event.clientX - from.x) < DRAG_PX_MIN))
        return;
      // Capturing the pointer keeps the click at the end of the drag from opening a bar.
      if (!from.hasMoved) (event.currentTarget as HTMLElement).setPointerCapture(event.pointerId);
      from.hasMoved = true;
      move(from.x - event.clientX, from.toMs);
    },
    onWheel(event: WheelEvent): void {
      const isZoom = event.ctrlKey || event.metaKey;
      if (!isZoom && Math.abs(event.deltaX) <= Math.abs(event.deltaY)) return;
      event.preventDefault();
      const x = event.clientX - (axis.current?.getBoundingClientRect().left ?? 0);
      if (isZoom) zoom(Math.exp(event.deltaY / 200), x / widthPx);
      else move(event.deltaX);
    },
    onKeyDown: (event: KeyboardEvent): void =>
      event.ctrlKey || event.metaKey || event.altKey ? undefined : keys[event.key]?.(event),
  };
  return { zoom, handlers };
}

const LEGEND: readonly (readonly [Result, string])[] = [
  ['ok', 'succeeded'],
  ['failed', 'failed'],
  ['running', 'running'],
  ['cancelled', 'cancelled'],
];

const Legend = (): JSX.Element => (
  <p class="legend dim">
    {LEGEND.map(([result, word]) => (
      <span>
        <Sign result={result} /> {word}
      </span>
    ))}
    <span>
      <span class="bar waiting" /> waited, or its files were sent
    </span>
    <span>Drag to move. Keys: ← → move, ↑ ↓ choose a job, + − zoom.</span>
  </p>
);

function useWidth(axis: { readonly current: HTMLElement | null }): number {
  const [widthPx, setWidth] = useState(0);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry?.contentRect.width ?? 0));
    if (axis.current !== null) observer.observe(axis.current);
    return () => observer.disconnect();
  }, []);
  return widthPx;
}

interface TimeLineProps {
  readonly mesh: Mesh;
  readonly list: (rows: readonly Row[]) => void;
}

export function TimeLine({ mesh, list }: TimeLineProps): JSX.Element {
  const [chosen, setSpan] = useState<Span | null>(null);
  const axis = useRef<HTMLDivElement>(null);
  const widthPx = useWidth(axis);
  const { rows, machines } = mesh;
  const ms = chosen?.ms ?? autoSpanMs(mesh);
  // The present time is rounded to whole pixels, so that the lanes are laid out again only when
  // that is visible.
  const pixelMs = ms / Math.max(1, widthPx);
  const nowMs = Math.ceil(mesh.nowMs / pixelMs) * pixelMs;
  const toMs = chosen?.toMs ?? nowMs;
  const view = { fromMs: toMs - ms, toMs, widthPx, nowMs };
  const { zoom, handlers } = usePanZoom(view, setSpan, axis);
  const zoomTo = (some: readonly Row[]): void => {
    const fromMs = Math.min(...some.map(beginOf));
    const endMs = Math.max(...some.map((row) => row.endMs ?? nowMs));
    const span = spanOf((endMs - fromMs) * 1.2, endMs + (endMs - fromMs) * 0.1, nowMs);
    // If zooming in would hardly separate the jobs, they are shown as a list.
    if (span.ms >= ms * 0.7) return list(some);
    setSpan(span);
    // The focused bar is about to be removed, so the time line itself takes the focus.
    axis.current?.closest<HTMLElement>('.time-line')?.focus({ preventScroll: true });
  };
  const tools = (
    <div class="tools">
      <button aria-label="Zoom out" onClick={() => zoom(2)}>
        −
      </button>
      <button aria-label="Zoom in" onClick={() => zoom(0.5)}>
        +
      </button>
      <button disabled={chosen === null} onClick={() => setSpan(null)}>
        Back to now
      </button>
    </div>
  );
  return (
    <Section id="time-line" title="Time line" tools={tools}>
      <div
        class="box time-line"
        tabIndex={0}
        role="group"
        aria-label="Time line: left and right move it, up and down choose a job, plus and minus zoom"
        {...handlers}
      >
        <div class="lane">
          <div class="axis" ref={axis}>
            {widthPx > 0 && <Axis view={view} />}
          </div>
        </div>
        {widthPx > 0 && <Lanes rows={rows} machines={machines} view={view} zoomTo={zoomTo} />}
      </div>
      <Legend />
    </Section>
  );
}
