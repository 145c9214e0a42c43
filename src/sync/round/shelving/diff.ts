// Shows a job's changes as patches, for `meshwork diff`. They are read from the job's sets on the
// shelf, which have each file's version before and after.
import type { DiffFile, DiffReport } from '../../../protocol/control-reports.ts';
import { isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { compareTexts, KIB, textOfBytes } from '../../../util/index.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import { unifiedDiff, type Version } from '../../files/unified-diff.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import {
  isEquivalent,
  isFileOrLink,
  isNewFolderMode,
  type MaybeEntry,
  sizeOf,
} from '../../rules/round/path-states.ts';
import {
  isUndoOnly,
  isWaiting,
  type ShelfFile,
  type ShelfSet,
  shelvedIgnoredRoot,
} from '../../shelf/shelf.ts';
import { Report } from '../notices/report.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { describeGitChange } from '../../repository/describe-change.ts';

/**
 * The patches are returned in pages, so that each fits into a frame of the control socket. All files
 * are listed anew for each page, so only the first is small: it has other facts, too.
 */
const FIRST_PAGE_BYTES = 64 * KIB;
const LATER_PAGE_BYTES = 512 * KIB;
const GIT_LINES_MAX = 100;
const HELD_SOURCES_BYTES_MAX = 256 * KIB;

type ShownFile = ShelfFile & Pick<DiffFile, 'state'>;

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
  const remaining = shownFiles(sets).slice(offset);
  const isLaterPage = offset > 0;
  const pageBytes = isLaterPage ? LATER_PAGE_BYTES : FIRST_PAGE_BYTES;
  const files = await pageOfPatches(store, remaining, pageBytes);
  const git = isLaterPage ? [] : await gitLinesOf(store, sets);

  const more = remaining.length - files.length;
  const page = { job, root: store.project.root, notices: noticesOf(job, sets), git, files, more };
  return isLaterPage ? page : { ...page, ...standingOf(sets), ...heldSourcesOf(remaining) };
}

function standingOf(
  sets: readonly ShelfSet[],
): Pick<DiffReport, 'can_undo' | 'can_apply' | 'all_applied'> {
  return {
    can_undo: sets.some(({ files, git }) => [...files, ...git].some(({ isApplied }) => isApplied)),
    can_apply: sets.some((set) => set.why !== 'conflict' && !isUndoOnly(set)),
    all_applied: sets.some(({ why }) => why !== 'came home') && !sets.some(isWaiting),
  };
}

function heldSourcesOf(files: readonly ShownFile[]): Pick<DiffReport, 'held_sources'> {
  const held = files
    .filter(({ state, before, after }) => state === 'held' && !isProductEntry(after ?? before))
    .map(({ path, after }) => [textOfBytes(path), contentNameOf(after)] as const);
  if (held.length === 0) return {};
  const fits = Buffer.byteLength(JSON.stringify(held)) <= HELD_SOURCES_BYTES_MAX;
  return { held_sources: fits ? Object.fromEntries(held) : null };
}

function contentNameOf(entry: MaybeEntry): string {
  if (entry?.kind === 'link') return `link ${textOfBytes(entry.target)}`;
  return entry?.kind === 'file' ? (entry.hash ?? 'unread') : 'deleted';
}

/** The patches of as many of these files as fit into a page, but of at least one. */
async function pageOfPatches(
  store: ProjectStore,
  files: readonly ShownFile[],
  pageBytes: number,
): Promise<DiffFile[]> {
  const page: DiffFile[] = [];
  let bytes = 0;
  for (const file of files) {
    const patch = await patchOf(store, file);
    bytes += Buffer.byteLength(JSON.stringify(patch));
    if (bytes > pageBytes && page.length > 0) break;
    page.push(patch);
  }
  return page;
}

async function patchOf(
  store: ProjectStore,
  { path, before, after, state }: ShownFile,
): Promise<DiffFile> {
  let old = storedVersion(store, before);
  // The old content of an ignored file is not stored while its change is held: it is the file here.
  if (old?.kind === 'file' && old.content === null && state !== 'applied')
    old = { ...old, content: await textHere(store, path) };

  const patch = unifiedDiff(path, old, storedVersion(store, after));
  return { path: textOfBytes(path), state, ...(!isFileOrLink(after) && { deleted: true }), patch };
}

function storedVersion({ contents }: ProjectStore, entry: MaybeEntry): Version | null {
  if (entry?.kind === 'link') return { kind: 'link', target: entry.target };
  if (entry?.kind !== 'file') return null;
  return { kind: 'file', mode: entry.mode, content: contents.readVersion(entry) };
}

/** The content of a file here. A missing one counts as empty, and a large one gives null. */
async function textHere({ endpoint }: ProjectStore, path: string): Promise<Uint8Array | null> {
  const onDisk = await endpoint.entriesAt([path]);
  const size = sizeOf(onDisk.get(path));
  if (size === 0) return NO_BYTES;
  if (size > TEXT_BYTES_MAX) return null;

  const [text = null] = await endpoint.read([{ path, offset: 0, size }]);
  return text;
}

async function gitLinesOf(store: ProjectStore, sets: readonly ShelfSet[]): Promise<string[]> {
  const lines: string[] = [];
  for (const { change, isApplied } of sets.flatMap(({ git }) => git)) {
    const prefix = isApplied ? '' : 'not in effect here: ';
    const description = await describeGitChange(store.git, change);
    for (const line of description.split('\n')) if (line !== '') lines.push(prefix + line);
  }
  return lines.slice(0, GIT_LINES_MAX);
}

/** Says what the patches do not show. */
function noticesOf(job: string, sets: readonly ShelfSet[]): string[] {
  const report = new Report();
  report.informIfAny(
    replacedIgnoredFiles(sets),
    (names) => `it also replaced or deleted ignored files, which \`undo\` puts back: ${names}`,
  );
  report.informIfAny(
    foldersWithNewMode(sets),
    (names) => `it changed the permissions of folders: ${names}`,
  );
  if (sets.some(({ isGone }) => isGone))
    report.notify(
      'only informs',
      'some of its changes are no longer kept, because of their age or size',
    );

  const jobCount = new Set(sets.flatMap(({ jobs }) => jobs)).size;
  if (jobCount > 1) {
    const isBatchNamed = sets[0]?.batch === job;
    report.notify(
      'only informs',
      isBatchNamed
        ? `these are the changes of a whole batch, in which ${jobCount} commands ran`
        : `${jobCount - 1} more ran in the project on that node meanwhile, ` +
            'and their changes may be among these',
    );
  }
  return [...report.notices];
}

function replacedIgnoredFiles(sets: readonly ShelfSet[]): string[] {
  return sets
    .filter(({ why }) => why === 'came home')
    .flatMap(({ files }) => files)
    .filter(({ isApplied, before }) => isApplied && isFileOrLink(before) && isProductEntry(before))
    .map(({ path }) => path);
}

function foldersWithNewMode(sets: readonly ShelfSet[]): string[] {
  const folders = sets
    .flatMap(({ files }) => files)
    .filter(({ before, after }) => isNewFolderMode(before, after));
  return [...new Set(folders.map(({ path }) => path))];
}

/** The changes that get a patch, sorted by path. */
function shownFiles(sets: readonly ShelfSet[]): ShownFile[] {
  const changes = sets.flatMap(({ why, files }) =>
    files
      .filter((file) => isShown(file, why))
      .map((file) => ({ ...file, state: stateOf(file, why) })),
  );
  return joinSuccessive(changes)
    .filter(({ before, after }) => isFileOrLink(before) || isFileOrLink(after))
    .filter(({ before, after }) => !isEquivalent(before, after))
    .sort((one, other) => compareTexts(one.path, other.path));
}

/** No file of a build folder is shown, and other ignored files only if held or conflicting. */
function isShown(file: ShelfFile, why: ShelfSet['why']): boolean {
  if (file.unit?.kind === 'build') return false;
  return why !== 'came home' || shelvedIgnoredRoot(file) === undefined;
}

function stateOf({ isApplied }: ShelfFile, why: ShelfSet['why']): DiffFile['state'] {
  if (isApplied) return 'applied';
  if (why === 'came home') return 'undone';
  return why === 'conflict' ? 'conflict' : 'held';
}

/** Joins changes of one file in one state, if the later begins where the earlier has ended. */
function joinSuccessive(changes: readonly ShownFile[]): ShownFile[] {
  const joined: ShownFile[] = [];
  const lastJoinedByKey = new Map<string, { after?: MaybeEntry }>();
  for (const change of changes) {
    const key = `${change.state} ${change.path}`;
    const earlier = lastJoinedByKey.get(key);
    if (earlier !== undefined && isEquivalent(earlier.after, change.before)) {
      earlier.after = change.after;
    } else {
      const extensible = { ...change };
      lastJoinedByKey.set(key, extensible);
      joined.push(extensible);
    }
  }
  return joined;
}
