// The line on top of the page that sums up the mesh, and the banner of recent failures.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { namesOf, HOUR_MS, groupedCountOf } from '../../util/index.ts';
import type { Row } from '../api-types.ts';
import { isWork, type Mesh, failuresOf } from './mesh.ts';
import { stateOf } from './now.tsx';
import { clockText, JobLink } from './elements.tsx';

const BUSY_SHOWN_MAX = 3;

const FAILED_SHOWN_MAX = 3;
/**
 * The browser keeps the ids of dismissed jobs under this name, so that a reload does not bring them
 * back.
 */
const DISMISSED = 'dismissed';

interface FailuresProps {
  readonly mesh: Mesh;
  readonly listFailed: () => void;
}

/**
 * The banner of recent failures. One is shown until its command succeeds, it is dismissed, or an
 * hour has passed.
 */
function Failures({ mesh: { rows, nowMs }, listFailed }: FailuresProps): JSX.Element | null {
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
        <button onClick={listFailed}>List all that failed</button>
      )}
    </div>
  );
}

interface SummaryProps extends FailuresProps {
  readonly unfinished: readonly Row[];
}

export function Summary({ mesh, unfinished, listFailed }: SummaryProps): JSX.Element {
  const { machines, nowMs } = mesh;
  const work = unfinished.filter(isWork);
  const shells = unfinished.length - work.length;
  const running = work.filter(({ result }) => result === 'running').length;
  const busy = machines
    .filter((one) => stateOf(one, nowMs).kind === 'busy')
    .map(({ name }) => name);
  const away = machines.filter(
    ({ reachable, restarting }) => !reachable && restarting !== true,
  ).length;

  return (
    <div tabIndex={-1}>
      <p class="summary">
        {groupedCountOf(machines.length, 'machine')}
        {away > 0 && ` (${away} unreachable)`} · {running} running · {work.length - running} waiting
        {shells > 0 && ` · ${groupedCountOf(shells, 'shell')}`}
        {busy.length > 0 && ` · busy: ${namesOf(busy, busy.length, BUSY_SHOWN_MAX)}`}
      </p>
      <Failures mesh={mesh} listFailed={listFailed} />
    </div>
  );
}
