// The files that one job has changed, in its dialog.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { DiffFile, DiffReport } from '../../protocol/control-reports.ts';

const PATCH_LINES_MAX = 2000;
const FILES_OPEN_MAX = 5;
const STATES: Readonly<Record<DiffFile['state'], string>> = {
  applied: 'came home',
  held: 'held back',
  conflict: 'conflict: this version lost',
  undone: 'taken back',
};

function labelOf(state: DiffFile['state'], isDeletion: boolean): string {
  if (!isDeletion) return STATES[state];
  return state === 'applied' ? 'deleted' : `deletion ${STATES[state]}`;
}

function Patch({
  path,
  state,
  deleted,
  patch,
  isOpen,
}: DiffFile & { readonly isOpen: boolean }): JSX.Element {
  const [isShown, setShown] = useState(isOpen);
  const all = isShown ? patch.trimEnd().split('\n') : [];
  const firstHunk = all.findIndex((line) => line.startsWith('@@'));
  const lines = all.slice(Math.max(0, firstHunk));

  const kindOf = (line: string): string => {
    if (line.startsWith('+')) return 'added';
    return line.startsWith('-') ? 'removed' : '';
  };
  return (
    <details open={isShown} onToggle={(event) => setShown(event.currentTarget.open)}>
      <summary>
        <code>{path}</code> <span class={`badge ${state}`}>{labelOf(state, deleted === true)}</span>
      </summary>
      <pre class="patch" tabIndex={0}>
        {lines.slice(0, PATCH_LINES_MAX).map((line) => (
          <div class={kindOf(line)}>{line}</div>
        ))}
        {lines.length > PATCH_LINES_MAX && <i>{lines.length - PATCH_LINES_MAX} more lines</i>}
      </pre>
    </details>
  );
}

export function Changes({
  record,
  diff,
}: {
  readonly record: JobRecord;
  readonly diff: DiffReport | null;
}): JSX.Element {
  const withPatch = new Set(diff?.files.map(({ path }) => path));
  const otherLists = pathsWithoutPatch(record, withPatch);
  const hasNoChanges = otherLists.length + withPatch.size + (diff?.git.length ?? 0) === 0;

  return (
    <>
      <h3>What it changed</h3>
      {diff?.git.map((line) => (
        <p>{line}</p>
      ))}
      {diff?.files.map((file, at) => (
        <Patch key={`${file.state} ${file.path}`} {...file} isOpen={at < FILES_OPEN_MAX} />
      ))}
      {diff !== null && diff.more > 0 && (
        <p class="dim">
          <code>meshwork diff {record.job}</code> shows {diff.more} more files.
        </p>
      )}
      {otherLists.map(({ what, paths }) => (
        <p>
          <b>{what}:</b> <code>{paths.join(', ')}</code>
        </p>
      ))}
      {diff === null && otherLists.length > 0 && (
        <p class="dim">
          The files are at {record.origin}. There, <code>meshwork diff {record.job}</code> shows the
          differences, and <code>undo</code> and <code>apply</code> work.
        </p>
      )}
      {hasNoChanges && <p class="dim">{whyNoChanges(record)}</p>}
    </>
  );
}

function pathsWithoutPatch({ changes }: JobRecord, withPatch: ReadonlySet<string>) {
  const lists = [
    { what: 'Came home', paths: changes?.returned },
    { what: 'Deleted', paths: changes?.deleted },
    { what: 'In conflict', paths: changes?.conflicts },
    { what: 'Held back', paths: changes?.held_back },
    { what: 'Left there', paths: changes?.left_there.map(({ path }) => path) },
  ];
  return lists
    .map(({ what, paths = [] }) => ({ what, paths: paths.filter((path) => !withPatch.has(path)) }))
    .filter(({ paths }) => paths.length > 0);
}

function whyNoChanges({ executed_on_id: node, origin_id: origin, state }: JobRecord): string {
  if (node === origin) return 'It ran in the project itself, so meshwork has no record of that.';
  return state === 'finished' ? 'Nothing.' : 'That is known when it has ended.';
}
