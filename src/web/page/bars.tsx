// Draws the bars of the time line.
import type { JSX } from 'preact';
import { groupedCountOf, shortened } from '../../util/index.ts';
import type { Row } from '../api-types.ts';
import { type Bar, beginOf, pxOf, type View } from './lanes.ts';
import { inPixels, labelOf, linkTo, SIGNS, tookText } from './elements.tsx';

export const TRACK_PX = 24;
export const LABEL_PX_MIN = 44;
const SHARED_LABEL_PX = 120;
const MARK_PX = 14;
const COMMAND_CHARS_MAX = 300;
const WAITING_BAR_PX_MIN = 2;

export interface ViewProps {
  readonly view: View;
  readonly zoomTo: (rows: readonly Row[]) => void;
}

type Place = Readonly<Record<'left' | 'top' | 'width', number>>;

interface JobBarProps extends Place {
  readonly row: Row;
  readonly view: View;
}

/** Draws the bar of one job. A failed job's bar is always wide enough for its sign. */
function JobBar({ row, view, left, top, width }: JobBarProps): JSX.Element {
  const { result, text, detail } = row;
  const command = shortened(labelOf(row), COMMAND_CHARS_MAX);
  const isMark = result === 'failed' && width < LABEL_PX_MIN;
  const shownWidth = isMark ? Math.max(MARK_PX, width) : width;
  const description = `${command}: ${detail ?? text}, ${tookText(row, view.nowMs)}`;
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
      title={description}
      aria-label={description}
      draggable={false}
      tabIndex={-1}
    >
      {isMark ? SIGNS.failed : width >= LABEL_PX_MIN && `${SIGNS[result]} ${command}`}
    </a>
  );
}

/** Draws a bar with one job or several, and left of it the time for which the first job waited. */
export function AnyBar({ bar, view, zoomTo }: ViewProps & { readonly bar: Bar }): JSX.Element {
  const { rows, track, waitsFrom, left, right } = bar;
  const [first] = rows;
  const top = track * TRACK_PX;
  const place = { left, top, width: right - left - 1 };
  const waitingBar = left - waitsFrom >= WAITING_BAR_PX_MIN && (
    <span class="bar waiting" style={inPixels({ left: waitsFrom, top, width: left - waitsFrom })} />
  );

  return (
    <>
      {waitingBar}
      {first !== undefined && rows.length === 1 ? (
        <JobBar row={first} view={view} {...place} />
      ) : (
        <SharedBar rows={rows} view={view} zoomTo={zoomTo} {...place} />
      )}
    </>
  );
}

/** A bar of several jobs gets the colour of the first of these results that one of them has. */
const SHARED_RESULTS = ['waiting', 'running', 'ok', 'cancelled', 'unknown'] as const;
const LABEL_INDENT_PX = 4;

interface SharedBarProps extends ViewProps, Place {
  readonly rows: readonly Row[];
}

/** Draws one bar for several jobs, with a mark on it for those that failed. */
function SharedBar({ rows, view, zoomTo, left, top, width }: SharedBarProps): JSX.Element {
  const failed = rows.filter(({ result }) => result === 'failed');
  const kind = SHARED_RESULTS.find((one) => rows.some(({ result }) => result === one)) ?? 'failed';
  const ofFailed = failed.length === 0 ? '' : `, ${failed.length} failed`;
  const label = `${groupedCountOf(rows.length, 'job')}${ofFailed}`;

  // The time line has a place for a mark every MARK_PX.
  const marks = new Map(failed.map((row) => [Math.floor(pxOf(view, beginOf(row)) / MARK_PX), row]));
  const textIndent = indentPastMarks([...marks.keys()], left);

  return (
    <>
      <button
        class={`bar many ${kind}`}
        style={inPixels({ left, top, width, textIndent })}
        title={`${label}: zoom in`}
        aria-label={`${label}: zoom in`}
        onClick={() => zoomTo(rows)}
        tabIndex={-1}
      >
        {width >= LABEL_PX_MIN && label}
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

/** Moves the label of a bar to the right of the marks that would cover it. */
function indentPastMarks(markPlaces: readonly number[], barLeft: number): number {
  let indent = LABEL_INDENT_PX;
  for (const place of markPlaces) {
    const coversLabel = place * MARK_PX - barLeft < indent + SHARED_LABEL_PX;
    if (coversLabel) indent = (place + 2) * MARK_PX - barLeft;
  }
  return indent;
}
