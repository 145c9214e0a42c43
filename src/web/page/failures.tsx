// The banner at the top of the page, which shows the latest failures until they are mended or dismissed.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { HOUR_MS } from '../../util/index.ts';
import { failuresOf, type Mesh } from './mesh.ts';
import { clockText, counted, JobLink } from './parts.tsx';

const FAILED_SHOWN_MAX = 3;
/** The browser keeps the ids of dismissed jobs under this name, so that a reload does not bring them back. */
const DISMISSED = 'dismissed';

interface FailuresProps {
  readonly mesh: Mesh;
  readonly search: (text: string) => void;
}

export function Failures({ mesh: { rows, nowMs }, search }: FailuresProps): JSX.Element | null {
  const [dismissed, setDismissed] = useState(() => new Set(localStorage.getItem(DISMISSED)?.split(' ')));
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
        <b>{counted(failed.length, 'job')} failed in the last hour</b>
        <button onClick={dismiss}>Dismiss</button>
      </div>
      {failed.slice(0, FAILED_SHOWN_MAX).map((row) => (
        <JobLink
          key={row.id}
          row={row}
          note={`${row.text}${row.nodeName && ` on ${row.nodeName}`}, ended ${clockText(row.endMs ?? nowMs, nowMs)}`}
        />
      ))}
      {failed.length > FAILED_SHOWN_MAX && <button onClick={() => search('failed')}>List all that failed</button>}
    </div>
  );
}
