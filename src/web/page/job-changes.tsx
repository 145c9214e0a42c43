// The files that one job has changed, in its dialog.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { DiffFile, DiffReport } from '../../protocol/control-reports.ts';

const PATCH_LINES_MAX = 2000;
const FILES_OPEN_MAX = 5;
const STATES: Readonly<Record<DiffFile['state'], string>> = {
  applied: 'copied back',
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
  const otherLists = pathsWithoutPatch(record, diff, withPatch);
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

/** The record lists paths as they were at the job's end, so the labels say what has followed. */
function pathsWithoutPatch(
  record: JobRecord,
  diff: DiffReport | null,
  withPatch: ReadonlySet<string>,
) {
  const { changes } = record;
  const isUndone = diff?.can_undo === false && diff.can_apply === true;
  const areApplied = (diff ?? record).all_applied === true;
  const lists = [
    { what: isUndone ? 'Taken back' : 'Copied back', paths: changes?.returned },
    { what: isUndone ? 'Deletion taken back' : 'Deleted', paths: changes?.deleted },
    { what: areApplied ? 'Applied after a conflict' : 'In conflict', paths: changes?.conflicts },
    { what: areApplied ? 'Applied later' : 'Held back', paths: changes?.held_back },
    { what: 'Left there', paths: changes?.left_there.map(({ path }) => path) },
  ];
  return lists
    .map(({ what, paths = [] }) => ({ what, paths: paths.filter((path) => !withPatch.has(path)) }))
    .filter(({ paths }) => paths.length > 0);
}

function whyNoChanges(record: JobRecord): string {
  const { executed_on_id: node, origin_id: origin, state, reason, error } = record;
  if (node === origin) return 'It ran in the project itself, so meshwork has no record of that.';
  if (state !== 'finished') return 'That is known when it has ended.';
  if (reason === 'unknown') return 'That is not known yet.';
  return error === null ? 'Nothing.' : 'No changes were copied back.';
}
