// Shows a job's changes as patches, for `meshwork diff`. They are read from the shelf, which has a
// "set" of files, each with its version before and after, for every round and reason (came home,
// conflict, held). An entry with a `top` is ignored by git. A change `isApplied` while the project
// has it, and a set `isGone` once the shelf has dropped it.
import { KIB, textOfBytes } from '../../../util/index.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import {
  type MaybeEntry,
  fileOf,
  isFileOrLink,
  isNewFolderMode,
  isEquivalent,
} from '../../rules/round/path-states.ts';
import type { DiffFile, DiffReport } from '../../../protocol/control-socket.ts';
import { unifiedDiff, type Version } from '../../files/unified-diff.ts';
import { describeGitChange } from '../../repository/git-shelf.ts';
import type { ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { Report } from '../notices/report.ts';

/**
 * The patches are returned in pages of about this size, so that each fits into a frame of the
 * control socket.
 */
const PAGE_BYTES = 64 * KIB;
const GIT_LINES_MAX = 100;

/**
 * Builds the output of `meshwork diff` from a job's sets on the shelf, starting with the file at
 * `offset`.
 */
export async function diffOf(
  store: ProjectStore,
  job: string,
  offset: number,
): Promise<DiffReport> {
  const sets = store.shelf.of(job).map(([, set]) => set);
  const versionOf = (entry: MaybeEntry): Version | null => {
    if (entry?.kind === 'file')
      return { kind: 'file', mode: entry.mode, content: store.contents.read(entry.hash ?? '') };
    return entry?.kind === 'link' ? { kind: 'link', target: entry.target } : null;
  };
  const all = shownFiles(sets);
  const files: DiffFile[] = [];
  let bytes = 0;
  for (const { path, before, after, state } of all.slice(offset)) {
    const kept = versionOf(before);
    const isUnkept = kept?.kind === 'file' && kept.content === null && state !== 'applied';
    const old = isUnkept ? { ...kept, content: await textHere(store, path) } : kept;
    const file = {
      path: textOfBytes(path),
      state,
      patch: unifiedDiff(path, old, versionOf(after)),
    };
    bytes += Buffer.byteLength(JSON.stringify(file));
    if (bytes > PAGE_BYTES && files.length > 0) break;
    files.push(file);
  }
  const git: string[] = [];
  for (const { change, isApplied } of offset > 0 ? [] : sets.flatMap((set) => set.git)) {
    const lines = (await describeGitChange(store.git, change))
      .split('\n')
      .filter((line) => line !== '');
    git.push(...lines.map((line) => (isApplied ? line : `not in effect here: ${line}`)));
  }
  const more = Math.max(0, all.length - offset - files.length);
  const notices = noticesOf(job, sets);
  return { job, root: store.project.root, notices, git: git.slice(0, GIT_LINES_MAX), files, more };
}

/**
 * Reads the file here. A held change to an ignored file is compared with that, since its old
 * content is not stored.
 */
async function textHere({ endpoint }: ProjectStore, path: string): Promise<Uint8Array | null> {
  const size = fileOf((await endpoint.entriesAt([path])).get(path))?.size ?? 0;
  if (size === 0) return NO_BYTES;
  return size > TEXT_BYTES_MAX
    ? null
    : ((await endpoint.read([{ path, offset: 0, size }]))[0] ?? null);
}

function noticesOf(job: string, sets: readonly ShelfSet[]): string[] {
  const report = new Report();
  const cameHome = sets.flatMap(({ why, files }) => (why === 'came home' ? files : []));
  const ignored = cameHome.flatMap(({ path, before }) =>
    isFileOrLink(before) && before?.top !== undefined ? [path] : [],
  );
  report.notifyOf(
    ignored,
    (names) => `it also replaced or deleted ignored files, which \`undo\` puts back: ${names}`,
  );
  const folders = sets.flatMap(({ files }) =>
    files.filter(({ before, after }) => isNewFolderMode(before, after)),
  );
  const withNewMode = [...new Set(folders.map(({ path }) => path))];
  report.notifyOf(withNewMode, (names) => `it changed the permissions of folders: ${names}`);
  if (sets.some(({ isGone }) => isGone))
    report.notify('the shelf has let go of some of its changes, for their age or its size');
  const others = new Set(sets.flatMap(({ jobs }) => jobs)).size - 1;
  if (others > 0 && sets[0]?.batch === job)
    report.notify(`these are the changes of a whole batch, in which ${others + 1} commands ran`);
  else if (others > 0)
    report.notify(
      `${others} more ran in the project on that node meanwhile, and their changes are among these`,
    );
  return [...report.notices];
}

type Shown = ShelfFile & Pick<DiffFile, 'state'>;

/**
 * Successive changes of one file are shown as one. Of ignored files, only held or conflicting ones
 * are shown.
 */
function shownFiles(sets: readonly ShelfSet[]): Shown[] {
  const shown: Shown[] = [];
  const last = new Map<string, number>();
  for (const { why, files } of sets) {
    for (const file of files) {
      const { path, before, after, isApplied, unit } = file;
      const isIgnored = (before?.top ?? after?.top) !== undefined;
      if ((isIgnored && why === 'came home') || unit?.kind === 'build') continue;
      const waits = why === 'came home' ? 'undone' : why === 'conflict' ? 'conflict' : 'held';
      const state = isApplied ? 'applied' : waits;
      const at = last.get(`${state} ${path}`) ?? shown.length;
      const earlier = shown[at];
      if (earlier !== undefined && isEquivalent(earlier.after, before))
        shown[at] = { ...earlier, after };
      else last.set(`${state} ${path}`, shown.push({ ...file, state }) - 1);
    }
  }
  const differing = shown.filter(
    ({ before, after }) =>
      (isFileOrLink(before) || isFileOrLink(after)) && !isEquivalent(before, after),
  );
  return differing.sort((one, other) =>
    one.path === other.path ? 0 : one.path < other.path ? -1 : 1,
  );
}
