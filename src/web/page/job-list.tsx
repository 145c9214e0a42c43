// The section of the page that lists all jobs, with its search.
import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { groupedCountOf } from '../../util/index.ts';
import type { Row } from '../api-types.ts';
import { type ListedRow, matches, type Mesh, nameOfFolder, withSplitRuns } from './mesh.ts';
import {
  clockText,
  inPixels,
  labelOf,
  linkTo,
  Section,
  Sign,
  tookText,
  Paragraph,
} from './elements.tsx';

/**
 * The height of a row must match elements.css. Only the rows in sight, and a few around them, are in
 * the document.
 */
const ROW_PX = 44;

const VISIBLE_ROWS = 10;
const OVERSCAN_ROWS = 8;

/** Narrows the list of jobs to those that match a search. */
export interface Filter {
  readonly text: string;
  /** Narrows it further, such as to the jobs that failed, or to one bar of the time line. */
  readonly only?: (row: Row) => boolean;
}

const KEY_STEPS: Readonly<Record<string, number>> = {
  ArrowDown: 1,
  ArrowUp: -1,
  PageDown: VISIBLE_ROWS,
  PageUp: -VISIBLE_ROWS,
  End: Number.POSITIVE_INFINITY,
  Home: Number.NEGATIVE_INFINITY,
};

/**
 * Follows which row of the list is the first in sight, and lets keys move the focus to rows that
 * are not drawn yet. With each new filter, the list begins at its top.
 */
function useScrolling(rows: readonly Row[], filter: Filter) {
  const ref = useRef<HTMLDivElement>(null);
  const [firstInSight, setFirstInSight] = useState(0);
  const [toFocus, setToFocus] = useState<{ readonly link: string } | null>(null);
  useLayoutEffect(
    () => ref.current?.querySelector<HTMLElement>(`[href="${toFocus?.link}"]`)?.focus(),
    [toFocus],
  );
  useLayoutEffect(() => {
    ref.current?.scrollTo(0, 0);
    setFirstInSight(0);
  }, [filter]);

  const onScroll = (): void => setFirstInSight(Math.floor((ref.current?.scrollTop ?? 0) / ROW_PX));
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = KEY_STEPS[event.key];
    const link = (event.target as HTMLElement).getAttribute('href');
    const at = link === null ? firstInSight - 1 : rows.findIndex((row) => linkTo(row) === link);
    const to = Math.max(0, Math.min(rows.length - 1, at + (step ?? 0)));
    if (step === undefined || rows[to] === undefined) return;

    event.preventDefault();
    const newFirst = Math.max(to - VISIBLE_ROWS + 1, Math.min(firstInSight, to));
    ref.current?.scrollTo(0, newFirst * ROW_PX);
    setFirstInSight(newFirst);
    setToFocus({ link: linkTo(rows[to]) });
  };
  return { firstInSight, handlers: { ref, onScroll, onKeyDown } };
}

interface JobRowProps {
  readonly row: ListedRow;
  readonly nowMs: number;
  readonly onToggle: () => void;
}

function JobRow({ row, nowMs, onToggle }: JobRowProps): JSX.Element {
  const toggleParts = (event: Event): void => {
    event.preventDefault();
    onToggle();
  };
  const isSplitSuite = row.isOpen !== undefined;
  return (
    <a
      class={`job-row ${row.result}`}
      href={linkTo(row)}
      tabIndex={-1}
      aria-expanded={row.isOpen}
      onClick={isSplitSuite ? toggleParts : undefined}
    >
      <Sign result={row.result} />
      <code>
        {row.mark}
        {labelOf(row)}
      </code>
      <span class="end">
        {row.text}
        {row.needsLook === true && ', changes wait'}
      </span>
      <span class="where">{row.nodeName}</span>
      <span class="project dim">{nameOfFolder(row.project)}</span>
      <span class="took dim">{tookText(row, nowMs)}</span>
      <span class="when dim">{clockText(row.submittedMs, nowMs)}</span>
    </a>
  );
}

/** @param open the split test suites whose parts are shown */
function listedRowsOf(all: readonly Row[], filter: Filter, open: ReadonlySet<string>): ListedRow[] {
  const words = filter.text.toLowerCase().split(/\s+/).filter(Boolean);
  const rows = all.filter(
    (row) => filter.only?.(row) !== false && (words.length === 0 || matches(row, words)),
  );
  // A split test suite is folded into one row only in the unfiltered list. A search shows each
  // matching job.
  return rows.length === all.length ? withSplitRuns(rows, open) : rows;
}

interface JobsProps {
  readonly mesh: Mesh;
  readonly filter: Filter;
  readonly setFilter: (filter: Filter) => void;
}

export function Jobs({ mesh, filter, setFilter }: JobsProps): JSX.Element {
  const [openSuites, setOpenSuites] = useState<ReadonlySet<string>>(new Set());
  const found = useMemo(
    () => listedRowsOf(mesh.rows, filter, openSuites),
    [mesh.rows, filter, openSuites],
  );
  const toggle = (id: string): void =>
    setOpenSuites(
      new Set(
        openSuites.has(id) ? [...openSuites].filter((one) => one !== id) : [...openSuites, id],
      ),
    );

  const { firstInSight, handlers } = useScrolling(found, filter);
  const firstDrawn = Math.max(
    0,
    Math.min(firstInSight, found.length - VISIBLE_ROWS) - OVERSCAN_ROWS,
  );
  const whyEmpty =
    mesh.rows.length === 0
      ? 'No jobs yet. Try `meshwork run -- make` in a project.'
      : 'No job fits.';

  const tools = (
    <div class="tools">
      <span class="dim" role="status">
        {groupedCountOf(found.length, 'job')}
      </span>
      {filter.only !== undefined && (
        <button onClick={() => setFilter({ text: '' })}>Show all</button>
      )}
      <input
        type="search"
        aria-label="Search jobs"
        placeholder="Search: make, failed, …"
        value={filter.text}
        onInput={(event) => setFilter({ ...filter, text: event.currentTarget.value })}
      />
    </div>
  );

  return (
    <Section id="jobs" title="Jobs" tools={tools}>
      <div
        class="box job-list"
        style={inPixels({ maxHeight: VISIBLE_ROWS * ROW_PX })}
        tabIndex={0}
        role="group"
        aria-label="List of jobs: up and down choose one"
        {...handlers}
      >
        {found.length === 0 && <Paragraph kind="dim" text={whyEmpty} />}
        <div style={inPixels({ height: found.length * ROW_PX, paddingTop: firstDrawn * ROW_PX })}>
          {found.slice(firstDrawn, firstDrawn + VISIBLE_ROWS + 2 * OVERSCAN_ROWS).map((row) => (
            <JobRow key={row.id} row={row} nowMs={mesh.nowMs} onToggle={() => toggle(row.id)} />
          ))}
        </div>
      </div>
    </Section>
  );
}
