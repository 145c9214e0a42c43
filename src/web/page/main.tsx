// The entry point and the top-level layout of the page of `meshwork ui`.
import { type JSX, render } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Row } from '../api-types.ts';
import { Job } from './job.tsx';
import { Gains } from './gains.tsx';
import { Health, Queue } from './lists.tsx';
import { type Mesh, NO_MESH, withChanges } from './mesh.ts';
import { Now } from './now.tsx';
import { Alert, Paragraph } from './elements.tsx';
import { callApi, POLL_MS, usePolling } from './server.tsx';
import { TimeLine } from './time-line.tsx';
import { type Filter, Jobs } from './job-list.tsx';
import { keepFocusInUse } from './focus.ts';
import { Summary } from './summary.tsx';
// oxlint-disable-next-line import/no-unassigned-import -- The build makes page.css of it.
import './page.css';

/** The page's server answers within a fraction of this time, unless it or the daemon hangs. */
const SILENCE_MS_MAX = 4000;

const jobInAddress = (): string | undefined => /^#job=(\w+)$/.exec(location.hash)?.[1];

const Header = (): JSX.Element => (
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
);

/** Polls for the changes of the mesh. `fault` says why they don't come, and is null if they do. */
function useMesh(): { readonly mesh: Mesh; readonly fault: string | null } {
  const [mesh, setMesh] = useState(NO_MESH);
  const [isSilent, setSilent] = useState(false);
  const latest = useRef(mesh);

  const serverFault = usePolling(async () => {
    // A late request is not given up, so that none pile up, and its answer ends the alert at once.
    const timer = setTimeout(setSilent, SILENCE_MS_MAX, true);
    try {
      const changes = await callApi('changes', { version: latest.current.version });
      latest.current = withChanges(latest.current, changes);
      setMesh(latest.current);
      return changes.hasMore ? 0 : POLL_MS;
    } finally {
      clearTimeout(timer);
      setSilent(false);
    }
  }, []);

  const why = mesh.fault ?? (isSilent ? 'it hangs, or `meshwork ui` does' : null);
  const daemonFault =
    why && `The daemon does not answer (${why}). This page comes back by itself when it does.`;
  return { mesh, fault: serverFault ?? daemonFault };
}

function Page(): JSX.Element {
  const { mesh, fault } = useMesh();
  const [job, setJob] = useState(jobInAddress);
  const [filter, setFilter] = useState<Filter>({ text: '' });
  useEffect(() => window.addEventListener('hashchange', () => setJob(jobInAddress())), []);

  const unfinished = useMemo(() => mesh.rows.filter(({ endMs }) => endMs === null), [mesh.rows]);
  const listOnly = (only: (row: Row) => boolean): void => {
    setFilter({ text: '', only });
    document.querySelector('#jobs')?.scrollIntoView();
    document.querySelector<HTMLElement>('.job-list')?.focus({ preventScroll: true });
  };
  const listFailed = (): void => listOnly(({ result }) => result === 'failed');
  const showAsList = (rows: readonly Row[]): void => {
    const ids = new Set(rows.map(({ id }) => id));
    listOnly(({ id }) => ids.has(id));
  };

  const reachability = mesh.machines.map(({ id, reachable }) => `${id} ${reachable}`).join();
  return (
    <>
      <Header />
      {job === undefined && <Alert fault={fault} />}
      {mesh.machines.length > 0 && (
        <main class={fault === null ? '' : 'stale'}>
          <Summary mesh={mesh} unfinished={unfinished} listFailed={listFailed} />
          {mesh.notices.map((text) => (
            <Paragraph kind="notice" text={text} />
          ))}
          <Now mesh={mesh} unfinished={unfinished} />
          <TimeLine mesh={mesh} showAsList={showAsList} />
          <Queue mesh={mesh} unfinished={unfinished} />
          <Jobs mesh={mesh} filter={filter} setFilter={setFilter} />
          <div class="pair">
            <Gains />
            <Health changed={`${reachability} ${fault === null}`} />
          </div>
        </main>
      )}
      {job !== undefined && <Job key={job} id={job} mesh={mesh} pageFault={fault} />}
    </>
  );
}

keepFocusInUse();
render(<Page />, document.body);
