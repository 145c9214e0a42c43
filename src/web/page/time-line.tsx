// The page's time line: a lane for each node and a bar for each job, which can be zoomed and
// dragged.
import { Fragment, type JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { DAY_MS, append } from '../../util/index.ts';
import type { Result, Row } from '../api-types.ts';
import { barsOf, beginOf, pxOf, ticksOf, type View } from './lanes.ts';
import type { Mesh } from './mesh.ts';
import { clockText, dayText, inPixels, Section, Sign } from './elements.tsx';
import { AnyBar, LABEL_PX_MIN, TRACK_PX, type ViewProps } from './bars.tsx';
import { type Span, spanOf, usePanZoom } from './pan-zoom.ts';

/**
 * Until the user zooms, the time line shows the shortest of these spans that covers all jobs of the
 * last 6 hours.
 */
const AUTO_SPANS_MS = [1, 2, 5, 10, 20, 30, 60, 120, 180, 360].map((minutes) => minutes * 60_000);
/** The axis of times is repeated after this many lanes, so that one is always in sight. */
const LANES_PER_AXIS = 10;

function autoSpanMs({ rows, nowMs }: Mesh): number {
  const longest = Math.max(...AUTO_SPANS_MS);
  const ages = rows.map(({ submittedMs }) => nowMs - submittedMs).filter((ms) => ms <= longest);
  const oldestAgeMs = ages.reduce((most, ms) => Math.max(most, ms), 0);
  return AUTO_SPANS_MS.find((ms) => ms > oldestAgeMs) ?? longest;
}

function Lane({
  name,
  rows,
  ...viewProps
}: ViewProps & Pick<Mesh, 'rows'> & { readonly name: string }): JSX.Element {
  const bars = barsOf(rows, viewProps.view);
  const height = TRACK_PX * (1 + bars.reduce((most, { track }) => Math.max(most, track), 0));
  return (
    <div class="lane" role="group" aria-label={`Jobs of ${name}`}>
      <span class="lane-name">{name}</span>
      <div class="tracks" style={inPixels({ height })}>
        {bars.map((bar) => (
          <AnyBar key={bar.rows[0]?.id} bar={bar} {...viewProps} />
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
  // Each poll brings new objects for machines and view, so the memo depends on their values.
  const names = machines.map(({ id, name }) => `${id} ${name}`).join();
  return useMemo(() => {
    const byNode = new Map<string | null, Row[]>();
    for (const row of rows) append(byNode, row.node, row);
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

const LEGEND: readonly { readonly result: Result; readonly word: string }[] = [
  { result: 'ok', word: 'succeeded' },
  { result: 'failed', word: 'failed' },
  { result: 'running', word: 'running' },
  { result: 'cancelled', word: 'cancelled' },
];

const Legend = (): JSX.Element => (
  <p class="legend dim">
    {LEGEND.map(({ result, word }) => (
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
  readonly showAsList: (rows: readonly Row[]) => void;
}

export function TimeLine({ mesh, showAsList }: TimeLineProps): JSX.Element {
  const [chosenSpan, setSpan] = useState<Span | null>(null);
  const axis = useRef<HTMLDivElement>(null);
  const widthPx = useWidth(axis);
  const { rows, machines } = mesh;

  const spanMs = chosenSpan?.ms ?? autoSpanMs(mesh);
  // The present time is rounded to whole pixels, so that the lanes are laid out again only when
  // that is visible.
  const pixelMs = spanMs / Math.max(1, widthPx);
  const nowMs = Math.ceil(mesh.nowMs / pixelMs) * pixelMs;
  const toMs = chosenSpan?.toMs ?? nowMs;
  const view = { fromMs: toMs - spanMs, toMs, widthPx, nowMs };

  const { zoom, handlers } = usePanZoom(view, setSpan, axis);
  const zoomTo = (barRows: readonly Row[]): void => {
    const fromMs = Math.min(...barRows.map(beginOf));
    const endMs = Math.max(...barRows.map((row) => row.endMs ?? nowMs));
    // A tenth of the jobs' time stays free on either side.
    const tookMs = endMs - fromMs;
    const span = spanOf(tookMs * 1.2, endMs + tookMs * 0.1, nowMs);

    // If zooming in would hardly separate the jobs, they are shown as a list.
    if (span.ms >= spanMs * 0.7) return showAsList(barRows);
    setSpan(span);
  };

  const tools = (
    <div class="tools">
      <button aria-label="Zoom out" onClick={() => zoom(2)}>
        −
      </button>
      <button aria-label="Zoom in" onClick={() => zoom(0.5)}>
        +
      </button>
      <button disabled={chosenSpan === null} onClick={() => setSpan(null)}>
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
