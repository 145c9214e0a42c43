// The dialog that shows one job: its result, output, changed files and timing, with buttons to
// cancel, rerun or undo.
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { JobDetails, Row } from '../api-types.ts';
import type { Mesh } from './mesh.ts';
import { Output } from './output.tsx';
import { Alert, linkTo, Message, Paragraph, Sign, tookText } from './elements.tsx';
import { callApi, POLL_MS, usePolling } from './server.tsx';
import type { DiffReport } from '../../protocol/control-reports.ts';
import { Buttons } from './job-buttons.tsx';
import { Changes } from './job-changes.tsx';
import { Facts } from './job-facts.tsx';

/**
 * Polls a job's record until it has finished, and fetches its diff if the job's project is at this
 * node.
 */
function useJob(id: string, self: string) {
  const [info, setInfo] = useState<JobDetails | null>(null);
  const [diff, setDiff] = useState<DiffReport | null>(null);
  const [reloads, setReloads] = useState(0);
  const keyOfLastDiff = useRef('');

  const fault = usePolling(async () => {
    const answer = await callApi('job', { job: id });
    setInfo(answer);

    const { state, notices, origin_id: origin, executed_on_id: node } = answer.record;
    // The diff costs too much to fetch at every poll. A new conflict or held change always comes
    // with a notice.
    const diffKey = JSON.stringify([reloads, state, notices]);
    const mayHaveDiff = origin === self && node !== null && node !== self;
    if (mayHaveDiff && diffKey !== keyOfLastDiff.current) {
      setDiff(await callApi('diff', { job: id }));
      keyOfLastDiff.current = diffKey;
    }
    return state === 'finished' ? null : POLL_MS;
  }, [reloads, self]);
  return { info, diff, fault, reload: (): void => setReloads(reloads + 1) };
}

const Verdict = ({ row }: { readonly row: Row }): JSX.Element => (
  <p class={`verdict ${row.result}`}>
    <b>{row.result === 'ok' ? 'succeeded' : row.result}</b>
    {row.text !== row.result && (
      <>
        : <Message text={row.text} />
      </>
    )}{' '}
    <span class="dim">{row.startMs !== null && `· ${tookText(row, Date.now())}`}</span>
  </p>
);

interface JobProps {
  readonly id: string;
  readonly mesh: Mesh;
  /** Why the page is not kept up to date. The dialog shows that, since it covers the page. */
  readonly pageFault: string | null;
}

/** Shows one job in a dialog above the page. */
export function Job({ id, mesh, pageFault }: JobProps): JSX.Element {
  const { self, rows } = mesh;
  const dialog = useRef<HTMLDialogElement>(null);
  const { info, diff, fault, reload } = useJob(id, self);
  useLayoutEffect(() => {
    const shown = dialog.current;
    shown?.showModal();
    // A dialog gives the focus back only if it is closed. The browser's Back button would merely
    // remove it.
    return () => shown?.close();
  }, []);

  const record = info?.record;
  // Nobody gives the record of an unknown job, so the last one that came is out of date.
  const row = rows.find((one) => one.id === id && one.result === 'unknown') ?? info?.row;
  const close = (): void => dialog.current?.close();
  const isOnBackdrop = ({ target }: Event): boolean => target === dialog.current;
  const onClose = (): void => {
    const isStillInAddress = location.hash === linkTo({ id });
    if (!isStillInAddress) return;
    history.pushState(null, '', '/');
    window.dispatchEvent(new HashChangeEvent('hashchange'));
  };

  return (
    <dialog
      ref={dialog}
      aria-label="Job"
      onClose={onClose}
      onClick={(event) => isOnBackdrop(event) && close()}
    >
      <div class="job">
        <header>
          <h2>
            {row !== undefined && <Sign result={row.result} />}{' '}
            <code>{record?.command ?? row?.command ?? `Job ${id}`}</code>
          </h2>
          <button onClick={close}>Close</button>
        </header>
        <Alert fault={pageFault ?? fault} />
        {info !== null && record !== undefined && row !== undefined && (
          <>
            <Verdict row={row} />
            {[...new Set([record.error?.message ?? [], record.notices].flat())].map((text) => (
              <Paragraph kind="notice" text={text} />
            ))}
            <Buttons info={info} diff={diff} isOwn={record.origin_id === self} onDone={reload} />
            {record.attempt > 0 && <Output key={record.attempt} job={record.job} />}
            <Changes record={record} diff={diff} />
            <Facts record={record} />
          </>
        )}
      </div>
    </dialog>
  );
}
