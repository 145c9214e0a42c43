// The entry point and the top-level layout of the page of `meshwork ui`.
import { type JSX, render } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Job } from './job.tsx';
import { OffloadedTimes, Health, Queue } from './lists.tsx';
import { NO_MESH, withChanges } from './mesh.ts';
import { Now } from './now.tsx';
import { Paragraph } from './elements.tsx';
import { callApi, POLL_MS, usePolling } from './server.tsx';
import { TimeLine } from './time-line.tsx';
import { type Filter, Jobs } from './job-list.tsx';
import { Summary } from './summary.tsx';
// oxlint-disable-next-line import/no-unassigned-import -- The build makes page.css of it.
import './page.css';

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

function Page(): JSX.Element {
  const [mesh, setMesh] = useState(NO_MESH);
  const [job, setJob] = useState(jobInAddress);
  const [filter, setFilter] = useState<Filter>({ text: '' });
  const latest = useRef(mesh);
  useEffect(() => window.addEventListener('hashchange', () => setJob(jobInAddress())), []);

  const serverFault = usePolling(async () => {
    const changes = await callApi('changes', { version: latest.current.version });
    latest.current = withChanges(latest.current, changes, Date.now());
    setMesh(latest.current);
    return changes.hasMore ? 0 : POLL_MS;
  }, []);

  const unfinished = useMemo(() => mesh.rows.filter(({ endMs }) => endMs === null), [mesh.rows]);
  const showInList = (wanted: Filter): void => {
    setFilter(wanted);
    document.querySelector('#jobs')?.scrollIntoView();
  };

  const fault =
    serverFault ??
    (mesh.fault &&
      `The daemon does not answer (${mesh.fault}). This page comes back by itself when it does.`);
  const reachability = mesh.machines.map(({ id, reachable }) => `${id} ${reachable}`).join();
  return (
    <>
      <Header />
      <div role="alert">{fault !== null && <Paragraph kind="fault box" text={fault} />}</div>
      {mesh.machines.length > 0 && (
        <main class={fault === null ? '' : 'stale'}>
          <Summary mesh={mesh} unfinished={unfinished} search={(text) => showInList({ text })} />
          {mesh.notices.map((text) => (
            <Paragraph kind="notice" text={text} />
          ))}
          <Now mesh={mesh} unfinished={unfinished} />
          <TimeLine
            mesh={mesh}
            showAsList={(rows) => showInList({ text: '', only: new Set(rows.map(({ id }) => id)) })}
          />
          <Queue mesh={mesh} unfinished={unfinished} />
          <Jobs mesh={mesh} filter={filter} setFilter={setFilter} />
          <div class="pair">
            <OffloadedTimes rows={mesh.rows} />
            <Health changed={`${reachability} ${fault === null}`} />
          </div>
        </main>
      )}
      {job !== undefined && <Job key={job} id={job} mesh={mesh} />}
    </>
  );
}

render(<Page />, document.body);
