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
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { Buttons } from './job-buttons.tsx';
import { Changes } from './job-changes.tsx';
import { Facts } from './job-facts.tsx';

/**
 * The pause between polls for what seldom changes: a diff, and the record of an ended job. A late
 * result changes them, and so do `undo` and `apply` in a shell.
 */
const SLOW_POLL_MS = 2000;

/** Polls a job's record, and its diff if the job's project is at this node. */
function useJob(id: string, self: string) {
  const [info, setInfo] = useState<JobDetails | null>(null);
  const [diff, setDiff] = useState<DiffReport | null>(null);
  const [reloads, setReloads] = useState(0);

  const recordFault = usePolling(async () => {
    const answer = await callApi('job', { job: id });
    setInfo(answer);
    return answer.record.state === 'finished' ? SLOW_POLL_MS : POLL_MS;
  }, [reloads]);

  const { state, reason, notices, origin_id: origin, executed_on_id: node } = info?.record ?? {};
  const mayHaveDiff = origin === self && node !== null && node !== self;
  const diffFault = usePolling(async () => {
    if (!mayHaveDiff) return null;
    setDiff(await callApi('diff', { job: id }));
    // While the outcome is unknown, each diff would try to fetch the changes from the executor.
    return reason === 'unknown' ? null : SLOW_POLL_MS;
  }, [reloads, mayHaveDiff, state, reason, notices?.join()]);

  return { info, diff, recordFault, diffFault, reload: (): void => setReloads(reloads + 1) };
}

/** Why a job of the list has no record, if the cause is that its origin is away; else null. */
function whyAway(row: Row | undefined, { machines }: Mesh): string | null {
  if (row === undefined || machines.some(({ id, reachable }) => id === row.origin && reachable))
    return null;
  return `This job was submitted at ${row.originName}, which is unreachable. Its details are shown when ${row.originName} is back.`;
}

function noticesOf(record: JobRecord, diff: DiffReport | null): string[] {
  const { error, notices, notice_facts: facts } = record;
  const hasChangesThere = error?.kind === 'changes_wait';
  const isSettled = !hasChangesThere && (diff ?? record).all_applied === true;
  const outdated = isSettled ? (facts?.remedies ?? []) : [];
  const all = [
    [error?.message ?? [], notices].flat().filter((text) => !outdated.includes(text)),
    // Some outdated notices remain, since the record of a running job marks no remedies.
    isSettled ? 'All changes that waited have been applied since.' : [],
    // A diff without a root only says that it is empty.
    diff?.root === undefined ? [] : diff.notices,
  ];
  return [...new Set(all.flat())];
}

interface NoticesProps {
  readonly record: JobRecord;
  readonly diff: DiffReport | null;
  readonly isOwn: boolean;
}

/** Notices call the job's origin "here", so the page of another node says where that is. */
function Notices({ record, diff, isOwn }: NoticesProps): JSX.Element {
  const notices = noticesOf(record, diff);
  return (
    <>
      {!isOwn && notices.length > 0 && (
        <p class="dim">Notices for {record.origin}, where the job was submitted:</p>
      )}
      {notices.map((text) => (
        <Paragraph kind="notice" text={text} />
      ))}
    </>
  );
}

function Verdict({ row, nowMs }: { readonly row: Row; readonly nowMs: number }): JSX.Element {
  const text = row.detail ?? row.text;
  return (
    <p class={`verdict ${row.result}`}>
      <b>{row.result === 'ok' ? 'succeeded' : row.result}</b>
      {text !== row.result && (
        <>
          : <Message text={text} />
        </>
      )}{' '}
      <span class="dim">{row.startMs !== null && `· ${tookText(row, nowMs)}`}</span>
    </p>
  );
}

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
  const { info, diff, recordFault, diffFault, reload } = useJob(id, self);
  useLayoutEffect(() => {
    const shown = dialog.current;
    shown?.showModal();
    // A dialog gives the focus back only if it is closed. The browser's Back button would merely
    // remove it.
    return () => shown?.close();
  }, []);

  const record = info?.record;
  const isOwn = record?.origin_id === self;
  const listed = rows.find((one) => one.id === id);
  // While no record comes, the last one that came may be older than the row in the list.
  const row = recordFault === null ? (info?.row ?? listed) : (listed ?? info?.row);
  const fault = recordFault === null ? diffFault : (whyAway(listed, mesh) ?? recordFault);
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
            <code>{row?.command ?? `Job ${id}`}</code>
          </h2>
          <button onClick={close}>Close</button>
        </header>
        <Alert fault={pageFault ?? fault} />
        {row !== undefined && <Verdict row={row} nowMs={mesh.nowMs} />}
        {info !== null && record !== undefined && (
          <>
            <Notices record={record} diff={diff} isOwn={isOwn} />
            {recordFault === null && (
              <Buttons info={info} diff={diff} rows={rows} isOwn={isOwn} onDone={reload} />
            )}
            {record.attempt > 0 && (
              <Output
                // More output may follow once an unknown outcome is known.
                key={`${record.attempt} ${record.reason === 'unknown'}`}
                job={record.job}
                node={mesh.machines.find((one) => one.id === record.executed_on_id)}
                isFaultShown={recordFault !== null}
              />
            )}
            <Changes record={record} diff={diff} />
            <Facts record={record} />
          </>
        )}
      </div>
    </dialog>
  );
}
