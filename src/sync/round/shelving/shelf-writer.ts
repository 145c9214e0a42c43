// A round files its changes on the shelf in "sets", one for each reason: `came home` (kept for
// `undo`), `conflict` (the versions that lost), or a reason to hold them (kept for `apply`). A
// "unit" is a build folder or a database.
import { chmodSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import {
  type EndpointName,
  hasSameContent,
  isFileOrLink,
  isNewFolderMode,
  isEquivalent,
} from '../../rules/round/path-states.ts';
import { needsWarning, type HoldReason } from '../../rules/round/held-changes.ts';
import type { Rename } from '../../rules/round/renames.ts';
import { folderOf, isProtected, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../files/byte-files.ts';
import { copyWithHoles } from '../../files/sparse-files.ts';
import { pathIn, TreeFolders } from '../../files/tree-folders.ts';
import { type GitChange, namesOfGitChange } from '../../repository/git-shelf.ts';
import type { Shelf, ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import type { RoundParts } from '../situation.ts';
import { applyCommand, namesOfPaths, quotedCommand, pluralize } from '../notices/report.ts';
import { closing } from '../../../platform/descriptors.ts';

/**
 * At most this many losing versions of a round are also copied to `conflicts/JOB`, where people can
 * open them.
 */
const CONFLICT_COPIES_MAX = 1000;

export class ShelfWriter {
  /**
   * Whose version lost the conflict at each path. `first copy`, a job beaten by its duplicate, is
   * not reported.
   */
  readonly losses = new Map<string, EndpointName | 'first copy'>();
  readonly #parts: RoundParts;
  readonly #atMs: number;
  readonly #sets = new Map<ShelfSet['why'], { readonly id: string; readonly set: ShelfSet }>();

  constructor(parts: RoundParts, atMs: number) {
    this.#parts = parts;
    this.#atMs = atMs;
  }

  /**
   * Filters out changes that are on the shelf already, because an earlier round could not revert
   * them in the tree.
   */
  notYetShelved(why: HoldReason, files: readonly ShelfFile[]): ShelfFile[] {
    const jobs = this.#jobsOf(why).join();
    const sets = this.#parts.store.shelf.all.filter(
      ([, set]) => why === 'no job' || set.jobs.join() === jobs,
    );
    const held = new Map(
      sets.flatMap(([, set]) =>
        set.files.flatMap((one) => (one.isApplied ? [] : [[one.path, one] as const])),
      ),
    );
    return files.filter(({ path, after }) => {
      const known = held.get(path);
      return (
        known === undefined ||
        (why === 'no job' && after === undefined) ||
        !isEquivalent(known.after, after)
      );
    });
  }

  add(why: ShelfSet['why'], files: readonly ShelfFile[]): void {
    if (files.length > 0) this.#change(why, (set) => ({ ...set, files: [...set.files, ...files] }));
  }

  /**
   * Closes the set `came home`. Another pass of the round may replace the same files, and so starts
   * a new set.
   */
  closeUndoSet(): void {
    const id = this.#sets.get('came home')?.id;
    if (id !== undefined) this.#parts.store.shelf.joinWithEarlier(id);
    this.#sets.delete('came home');
  }

  addGit(why: ShelfSet['why'], change: GitChange): void {
    this.#change(why, (set) => ({
      ...set,
      git: [...set.git, { change, isApplied: why === 'came home' }],
    }));
  }

  /** Notes folders that were renamed here, so that `undo` moves what no round sees in them, too. */
  addRenames(renames: readonly Rename[]): void {
    if (renames.length === 0 || !this.#sets.has('came home')) return;
    this.#change('came home', (set) => ({ ...set, renames: [...(set.renames ?? []), ...renames] }));
  }

  /** Takes paths out of the set `came home`, because their changes could not be made after all. */
  removeFromUndoSet(paths: ReadonlySet<string>): void {
    if (paths.size === 0 || !this.#sets.has('came home')) return;
    this.#change('came home', (set) => ({
      ...set,
      files: set.files.filter(({ path }) => !paths.has(path)),
    }));
  }

  /** Reports all conflicts and held changes. */
  close(): void {
    this.closeUndoSet();
    for (const { set } of this.#sets.values()) {
      if (set.why === 'conflict') this.#reportConflicts(set);
      else if (set.why !== 'came home') this.#reportHeld(set, set.why);
    }
  }

  /**
   * The jobs to which a set belongs. Manual edits go to the starting job, and late changes to the
   * tree's last jobs.
   */
  #jobsOf(why: ShelfSet['why']): readonly string[] {
    const { request, syncState } = this.#parts;
    const ended = request.jobs.filter(({ stage }) => stage !== 'running');
    // Notices name the first job for `undo`. Of running jobs, the newest leads: it covers the
    // fewest changes of others.
    const running = request.jobs.filter(({ stage }) => stage === 'running').toReversed();
    const lists = [
      [...ended, ...running].map(({ job }) => job),
      syncState.facts.lastJobs,
      request.starting,
    ];
    return (why === 'no job' ? lists.toReversed() : lists).find(({ length }) => length > 0) ?? [];
  }

  #change(why: ShelfSet['why'], change: (set: ShelfSet) => ShelfSet): void {
    const { store, request } = this.#parts;
    const { batch, nodeName } = request;
    const empty = {
      jobs: this.#jobsOf(why),
      batch,
      nodeName,
      why,
      atMs: this.#atMs,
      files: [],
      git: [],
    };
    const known = this.#sets.get(why);
    const set = change(known?.set ?? empty);
    this.#sets.set(why, { id: store.shelf.put(set, known?.id), set });
  }

  #reportHeld(set: ShelfSet, why: HoldReason): void {
    const { report, request } = this.#parts;
    const node = request.nodeName;
    const paths = shownPaths(set.files).sort(
      (one, other) => Number(isProtected(other)) - Number(isProtected(one)),
    );
    const names = [...paths, ...set.git.flatMap(({ change }) => namesOfGitChange(change))];
    for (const name of names) report.held.add(name);
    if (names.length === 0) return;
    const apply = quotedCommand(`apply ${set.jobs[0] ?? ''}`);
    const named = namesOfPaths(names, why === 'cut off' ? 3 : 8);
    const count = pluralize(names, '1 change is', `${names.length} changes are`);
    const applies = `${apply} applies ${pluralize(names, 'it', 'them')}`;
    const whyInterrupted = request.jobs[0]?.whyInterrupted ?? 'how it ended is not known';
    const texts: Record<HoldReason, string> = {
      'cut off': `what it changed on ${node} (${named}) is held, since ${whyInterrupted}: ${apply} applies it here`,
      'no job': `the project's tree on ${node} was changed while no command ran in it for this folder (${named}); it is like here again, and ${apply} brings those changes here`,
      restored: `this machine and ${node} count their rounds differently, as after one of them was restored from a backup, so nothing was merged or changed here; what differed there (${named}) is held, and ${apply} puts it in the place of what is here`,
      'in doubt': `an earlier round with ${node} was cut off, and it is not known whether ${named} changed there or only here; the version here stayed, the other is held, and ${apply} takes that instead`,
      'another branch': `what it changed on ${node} and did not commit (${named}) is held, since you are on another branch now: go back to that branch, and ${apply} applies it`,
      rebase: `what it changed on ${node} (${named}) is held, since a rebase or the like is under way here: when that has ended, ${apply} applies it`,
      'runs things': `${count} held back and not applied here, since programs obey such files or they lead out of the project: ${named}; ${applies}`,
      'sends more': `${count} held back and not applied here, since later commands would get files that stay here now: ${named}; ${applies}`,
      lfs: `${count} held back and not applied here, since files of git-lfs are gone on ${node} or mere pointers, as git leaves them without .git/lfs of this machine: ${named}; run the command here, or if you meant that, ${applies}`,
      'mass deletion': `${count} held back and not applied here, since most of the project's files were deleted: ${named}; ${applies}`,
    };
    report.notify(texts[why]);
    if (why === 'restored' && request.jobs.length > 0)
      this.#parts.syncState.update({ restoreNotice: texts[why] });
    if (!needsWarning(why)) report.advice.push(texts[why]);
  }

  #reportConflicts(set: ShelfSet): void {
    const { report, request } = this.#parts;
    const [job = ''] = set.jobs;
    const lost = set.files.filter(
      ({ path, before, after }) =>
        isFileOrLink(after) &&
        !hasSameContent(before, after) &&
        this.losses.get(path) !== 'first copy',
    );
    const names = [...new Set(lost.map(({ path, unit }) => unit?.name ?? path))];
    for (const name of names) report.conflicts.add(name);
    const copied = lost.filter(({ unit }) => unit?.kind !== 'build').slice(0, CONFLICT_COPIES_MAX);
    const folder = join(request.conflicts, job);
    if (copied.length > 0) this.#writeCopies(folder, copied);
    if (names.length === 0) return;
    const what = `${namesOfPaths(names)} changed both here and on ${request.nodeName}, and could not be merged`;
    const other = copied.length === 0 ? 'the other is on the shelf' : `the other is in ${folder}`;
    const sides = new Set(lost.map(({ path }) => this.losses.get(path)));
    const stayed =
      sides.size > 1
        ? 'one version'
        : `the version ${sides.has('here') ? `of ${request.nodeName}` : 'that was here'}`;
    report.notify(
      `${what}: ${stayed} stayed, ${other}, and ${applyCommand(job, names)} takes that instead`,
    );
  }

  #writeCopies(folder: string, files: readonly ShelfFile[]): void {
    const { contents, endpoint } = this.#parts.store;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const folders = new TreeFolders(folder, null);
    const remove = (prefix: string, name: string): void =>
      rmSync(pathIn(prefix, name), { recursive: true, force: true });
    closing(folders, () => {
      for (const { path, after } of files) {
        const prefix = folders.make(folderOf(path), remove);
        const where = pathIn(prefix, nameOf(path));
        const staged = endpoint.stagedPath();
        remove(prefix, nameOf(path));
        if (after?.kind === 'link') symlinkSync(bufferOf(after.target), where);
        if (after?.kind !== 'file' || !contents.copyTo(after.hash ?? '', staged)) continue;
        copyWithHoles(staged, where);
        chmodSync(where, after.mode | 0o400);
      }
    });
  }
}

/**
 * Removes `conflicts/JOB` once the job's last conflict set is gone. Copies from old releases have
 * no set, and stay.
 */
export function removeConflictCopies(
  shelf: Shelf,
  { why, jobs: [job] }: ShelfSet,
  conflicts: string,
): void {
  if (why !== 'conflict' || job === undefined) return;
  if (shelf.of(job).every(([, set]) => set.why !== why || set.isGone))
    rmSync(join(conflicts, job), { recursive: true, force: true });
}

/**
 * The paths of files that differ, and of folders that have another mode or contain no differing
 * path.
 */
export function shownPaths(files: readonly ShelfFile[]): string[] {
  const differing = files.filter(({ before, after }) => !isEquivalent(before, after));
  const filled = new Set(differing.map(({ path }) => folderOf(path)));
  const isShown = ({ path, before, after }: ShelfFile): boolean =>
    isFileOrLink(before) ||
    isFileOrLink(after) ||
    isNewFolderMode(before, after) ||
    !filled.has(path);
  return differing.flatMap((file) => (isShown(file) ? file.path : [])).sort();
}
