// The entry point and the top-level layout of the page of `meshwork ui`.
import { type JSX, render } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { namesOf, HOUR_MS, groupedCountOf } from '../../util/index.ts';
import type { Row } from '../api-types.ts';
import { Job } from './job.tsx';
import { type Filter, OffloadedTimes, Health, Jobs, Queue } from './lists.tsx';
import { isWork, type Mesh, NO_MESH, withChanges, failuresOf } from './mesh.ts';
import { Now, stateOf } from './now.tsx';
import { Paragraph, clockText, JobLink } from './parts.tsx';
import { callApi, POLL_MS, usePolling } from './server.tsx';
import { TimeLine } from './time-line.tsx';
// oxlint-disable-next-line import/no-unassigned-import -- The build makes page.css of it.
import './page.css';

const BUSY_SHOWN_MAX = 3;

const jobInAddress = (): string | undefined => /^#job=(\w+)$/.exec(location.hash)?.[1];

const FAILED_SHOWN_MAX = 3;
/**
 * The browser keeps the ids of dismissed jobs under this name, so that a reload does not bring them
 * back.
 */
const DISMISSED = 'dismissed';

interface FailuresProps {
  readonly mesh: Mesh;
  readonly search: (text: string) => void;
}

/**
 * The banner of recent failures. One is shown until its command succeeds, it is dismissed, or an
 * hour has passed.
 */
function Failures({ mesh: { rows, nowMs }, search }: FailuresProps): JSX.Element | null {
  const [dismissed, setDismissed] = useState(
    () => new Set(localStorage.getItem(DISMISSED)?.split(' ')),
  );
  const all = failuresOf(rows, nowMs - HOUR_MS);
  const failed = all.filter(({ id }) => !dismissed.has(id));
  const dismiss = (): void => {
    const ids = all.map(({ id }) => id);
    setDismissed(new Set(ids));
    localStorage.setItem(DISMISSED, ids.join(' '));
  };
  if (failed.length === 0) return null;
  return (
    <div class="box failures">
      <div class="heading">
        <b>{groupedCountOf(failed.length, 'job')} failed in the last hour</b>
        <button onClick={dismiss}>Dismiss</button>
      </div>
      {failed.slice(0, FAILED_SHOWN_MAX).map((row) => (
        <JobLink
          key={row.id}
          row={row}
          note={`${row.text}${row.nodeName && ` on ${row.nodeName}`}, ended ${clockText(row.endMs ?? nowMs, nowMs)}`}
        />
      ))}
      {failed.length > FAILED_SHOWN_MAX && (
        <button onClick={() => search('failed')}>List all that failed</button>
      )}
    </div>
  );
}

interface SummaryProps extends FailuresProps {
  readonly unfinished: readonly Row[];
}

function Summary({ mesh, unfinished, search }: SummaryProps): JSX.Element {
  const { machines, nowMs } = mesh;
  const work = unfinished.filter(isWork);
  const running = work.filter(({ result }) => result === 'running').length;
  const busy = machines
    .filter((one) => stateOf(one, nowMs).kind === 'busy')
    .map(({ name }) => name);
  const away = machines.filter(
    ({ reachable, restarting }) => !reachable && restarting !== true,
  ).length;
  return (
    <>
      <p class="summary">
        {groupedCountOf(machines.length, 'machine')}
        {away > 0 && ` (${away} unreachable)`} · {running} running · {work.length - running} waiting
        {work.length < unfinished.length &&
          ` · ${groupedCountOf(unfinished.length - work.length, 'shell')}`}
        {busy.length > 0 && ` · busy: ${namesOf(busy, busy.length, BUSY_SHOWN_MAX)}`}
      </p>
      <Failures mesh={mesh} search={search} />
    </>
  );
}

function Page(): JSX.Element {
  const [mesh, setMesh] = useState(NO_MESH);
  const [job, setJob] = useState(jobInAddress);
  const [filter, setFilter] = useState<Filter>({ text: '' });
  const latest = useRef(mesh);
  useEffect(() => window.addEventListener('hashchange', () => setJob(jobInAddress())), []);
  const lost = usePolling(async () => {
    const changes = await callApi('changes', { version: latest.current.version });
    setMesh((latest.current = withChanges(latest.current, changes, Date.now())));
    return changes.hasMore ? 0 : POLL_MS;
  }, []);
  const unfinished = useMemo(() => mesh.rows.filter(({ endMs }) => endMs === null), [mesh.rows]);
  const list = (wanted: Filter): void => {
    setFilter(wanted);
    document.querySelector('#jobs')?.scrollIntoView();
  };
  const fault =
    lost ??
    (mesh.fault &&
      `The daemon does not answer (${mesh.fault}). This page comes back by itself when it does.`);
  const reached = mesh.machines.map(({ id, reachable }) => `${id} ${reachable}`).join();
  return (
    <>
      <header class="top">
        <h1>meshwork</h1>
        <nav aria-label="Parts of the page">
          <a href="#now">Now</a>
          <a href="#time-line">Time line</a>
          <a href="#queue">Queue</a>
          <a href="#jobs">Jobs</a>
          <a href="#gains">What it brings</a>
          <a href="#health">Health</a>
        </nav>
      </header>
      <div role="alert">{fault !== null && <Paragraph kind="fault box" text={fault} />}</div>
      {mesh.machines.length > 0 && (
        <main class={fault === null ? '' : 'stale'}>
          <Summary mesh={mesh} unfinished={unfinished} search={(text) => list({ text })} />
          {mesh.notices.map((text) => (
            <Paragraph kind="notice" text={text} />
          ))}
          <Now mesh={mesh} unfinished={unfinished} />
          <TimeLine
            mesh={mesh}
            list={(rows) => list({ text: '', only: new Set(rows.map(({ id }) => id)) })}
          />
          <Queue mesh={mesh} unfinished={unfinished} />
          <Jobs mesh={mesh} filter={filter} setFilter={setFilter} />
          <div class="pair">
            <OffloadedTimes rows={mesh.rows} />
            <Health changed={`${reached} ${fault === null}`} />
          </div>
        </main>
      )}
      {job !== undefined && <Job key={job} id={job} self={mesh.self} />}
    </>
  );
}

render(<Page />, document.body);
