import { writeFileSync } from 'node:fs';
import { MeshError } from '../../../base/errors.ts';
import { ownCommand } from '../../../base/own-command.ts';
import { ok, type Result } from '../../../base/result.ts';
import { mergeKindOf } from '../../../core/workspace/rounds/merging.ts';
import { postponedPaths } from '../../../core/workspace/rounds/postponed.ts';
import { reconcile } from '../../../core/workspace/rounds/reconcile.ts';
import {
  type At,
  fileOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  largestOf,
  looksTheSame,
  type States,
  timeOf,
  unitsOf,
} from '../../../core/workspace/rounds/states.ts';
import { OLDEST_US, SourceTimes } from '../../../core/workspace/rounds/times.ts';
import type { Taken, TakeRequest } from '../../../ports/rounds.ts';
import type { ScanRefusal } from '../../../ports/workspace.ts';
import type { Entry, FileEntry } from '../../../wire/entry.ts';
import { below, isWithin } from '../../../wire/tree-path.ts';
import type { LookHere } from '../look/look.ts';
import { prepareGitChange } from '../repository/git-shelf.ts';
import type { ShelfFile, ShelfSet } from '../shelf/shelf.ts';
import { bringHere } from './bring.ts';
import type { ProjectStore } from './project-store.ts';
import { namesOfPaths, Report } from './report.ts';
import { shownPaths } from './shelving.ts';
import { keepHere, mergedEntry, mergeTexts, readHere } from './texts.ts';

/** `apply` and `undo`: rounds whose agreed state is one half of a set on the shelf, and whose other side is the other. */

/** A product that is further in the future than this got its time on purpose. */
const AHEAD_US_MAX = 5_000_000;

export async function take(store: ProjectStore, request: TakeRequest): Promise<Result<Taken, ScanRefusal>> {
  const { job, direction, paths } = request;
  const isUndo = direction === 'undo';
  const report = new Report();
  const named = paths === null ? null : new Set(paths);
  const isNamed = ({ path, unit }: ShelfFile): boolean =>
    named === null || named.has('') || isWithin(path, named) || named.has(unit?.name ?? '');
  const sets = store.shelf.of(job);
  let isAnyDue = false;
  for (const [id, set] of isUndo ? sets.toReversed() : sets) {
    const due = set.files.filter(({ isApplied }) => isApplied === isUndo);
    const units = new Set(due.filter(isNamed).map(({ unit }) => unit?.name));
    const files =
      set.why === 'conflict' && named === null && !isUndo
        ? []
        : due.filter((file) => isNamed(file) || (file.unit !== undefined && units.has(file.unit.name)));
    const hasGit = named === null && set.git.some(({ isApplied }) => isApplied === isUndo);
    if (files.length === 0 && !hasGit) continue;
    isAnyDue = true;
    if (
      (set.why === 'runs things' || set.why === 'mass deletion') &&
      set.atMs >= (request.unwarnedSinceMs ?? Infinity)
    ) {
      for (const path of shownPaths(files)) report.held.add(path);
      continue;
    }
    const looked = await store.looker.look(request.scan, 'thorough');
    if (!looked.ok) return looked;
    if (set.jobs.length > 1 && set.batch !== job)
      report.tell(
        `${set.jobs.length} commands ran in the project on ${set.nodeName} before this came home, and their changes go together`,
      );
    try {
      await new Taking(store, report, looked.value, request).takeSet(id, set, files);
    } finally {
      store.looker.flush();
      await store.side.finish();
    }
    await store.git.refresh(looked.value.repositories);
  }
  tellOfRest(
    report,
    request,
    store.shelf.of(job).map(([, set]) => set),
    isAnyDue,
  );
  return ok({ changes: report.changes, notices: [...report.notices] });
}

function tellOfRest(
  report: Report,
  { job, direction, paths, followsRound }: TakeRequest,
  sets: readonly ShelfSet[],
  isAnyDue: boolean,
): void {
  if (sets.some(({ isGone }) => isGone))
    report.tell(
      `the shelf has let go of changes of ${job}, for their age (jobs.keep_days) or its size (workspaces.shelf_bytes_max)`,
    );
  const lost = sets
    .flatMap(({ why, files }) => (why === 'conflict' ? files : []))
    .filter(({ isApplied, after }) => !isApplied && isFileOrLink(after));
  const losers = [...new Set(lost.map(({ path, unit }) => unit?.name ?? path))];
  if (direction === 'apply' && paths === null && losers.length > 0) {
    report.tell(
      `${namesOfPaths(losers)} lost a conflict, and comes only if you name it: \`${ownCommand(`apply ${job} PATH`)}\``,
    );
  }
  if (isAnyDue || sets.some(({ isGone }) => isGone)) return;
  if (paths !== null)
    throw new MeshError(
      'nothing_to_apply',
      `job ${job} has nothing to ${direction} at ${namesOfPaths(paths)}; nothing was changed: \`${ownCommand(`diff ${job}`)}\` shows what it changed`,
    );
  if (followsRound === true) return;
  report.tell(
    direction === 'apply'
      ? `the changes of ${job} are here already`
      : `no change of ${job} is in effect here; to take back an earlier job, give its id`,
  );
}

class Taking {
  readonly #store: ProjectStore;
  readonly #report: Report;
  readonly #look: LookHere;
  readonly #request: TakeRequest;
  readonly #isUndo: boolean;
  readonly #staged = new Map<string, string>();
  /** Why a path stays as it is although nobody has changed it. */
  readonly #failed = new Map<string, string>();

  constructor(store: ProjectStore, report: Report, look: LookHere, request: TakeRequest) {
    this.#store = store;
    this.#report = report;
    this.#look = look;
    this.#request = request;
    this.#isUndo = request.direction === 'undo';
  }

  /** Takes these files of a set, and its changes of git unless paths were named. What conflicts stays as it is. */
  async takeSet(id: string, set: ShelfSet, files: readonly ShelfFile[]): Promise<void> {
    const { shelf, git: gitSide } = this.#store;
    const { direction, paths } = this.#request;
    const steps = [];
    for (const { change, isApplied } of set.git) {
      const step =
        paths === null && isApplied === this.#isUndo
          ? await prepareGitChange(gitSide, change, direction, this.#report.tell)
          : null;
      if (step?.ok === false) {
        this.#report.conflicts.add(below(change.repository, '.git'));
        return this.#report.tell(step.error);
      }
      steps.push(step?.value ?? null);
    }
    const turned = await this.#takeFiles(files, (planned) =>
      shelf.put({ ...set, files: [...set.files, ...planned] }, id),
    );
    const now = {
      ...set,
      files: set.files.map((file) => (files.includes(file) ? (turned.get(file.path) ?? file) : file)),
    };
    const known = new Set(set.files.map(({ path }) => path));
    const more = [...turned.values()].filter(({ path }) => !known.has(path));
    const git = [...set.git];
    shelf.put({ ...now, files: [...now.files, ...more] }, id);
    for (const [at, step] of steps.entries()) {
      const change = set.git[at]?.change;
      if (step === null || change === undefined) continue;
      const done = await step.carryOut();
      this.#report[done === null ? 'conflicts' : 'returned'].add(below(change.repository, '.git'));
      if (done === null) this.#report.tell(`git is at work here, so its part was left: try again when it is done`);
      else git[at] = { change: done, isApplied: !this.#isUndo };
      shelf.put({ ...now, files: [...now.files, ...more], git }, id);
    }
  }

  /** @param note stores what is about to be replaced, in case of a crash @returns what was done, as files of the set */
  async #takeFiles(files: readonly ShelfFile[], note: (planned: ShelfFile[]) => void): Promise<Map<string, ShelfFile>> {
    const store = this.#store;
    const states = await this.#statesOf(files);
    const units = unitsOf(states, states.changed);
    const merged = await this.#merge(states, new Set(units.flatMap(({ members }) => members)));
    const reconciled = reconcile(states, {
      units,
      waits: new Set(),
      winnerAt: () => 'here',
      merged: (path) => merged.get(path),
    });
    const { plan } = reconciled;
    const stuck = new Set(reconciled.losers.map(({ path }) => path));
    for (const [path, entry] of plan) {
      const [old, mine, wanted] = [states.agreed.get(path), states.here.get(path), states.there.get(path)];
      const isKept =
        entry?.kind !== 'folder' && !merged.has(path) && !hasSameContent(entry, wanted) && !hasSameContent(old, wanted);
      const wasDeleted = this.#isUndo && mine === undefined && isFileOrLink(old) && wanted !== undefined;
      if (isKept || wasDeleted || !(await this.#stage(path, entry, mine))) stuck.add(path);
    }
    const replaced = [...plan].flatMap(([path, entry]): [string, FileEntry][] => {
      const mine = fileOf(states.here.get(path));
      return mine === undefined || stuck.has(path) || hasSameContent(entry, mine) ? [] : [[path, mine]];
    });
    for (const path of await keepHere(store, replaced)) stuck.add(path);
    const asked = [...replaced.map(([path]) => path), ...units.flatMap(({ members }) => members)];
    const openHere = new Set(await store.side.writing(asked));
    if (openHere.size > 0)
      this.#report.tell(`a program here is writing to ${namesOfPaths([...openHere])}: try again once it is closed`);
    const rules = { isOutward: false, isBuildingThere: false, openThere: new Set<string>(), grewThere: () => false };
    const left = postponedPaths(states, reconciled, { ...rules, units, unsteady: stuck, openHere });
    for (const path of left) plan.delete(path);
    const byPath = new Map(files.map((file) => [file.path, file]));
    const turned = new Map(
      [...plan].map(([path, entry]) => [path, this.#turned(path, byPath.get(path), states.here.get(path), entry)]),
    );
    note([...turned.values()].filter(({ path }) => replaced.some(([other]) => other === path)));
    const contentOf = (path: string) => ({ content: this.#staged.get(path) });
    const bringing = { plan: this.#dated(states, plan, byPath), here: states.here, contentOf, areClocksApart: false };
    const unplaced = await bringHere(store, this.#report, { ...bringing, onPlaced: () => undefined });
    for (const [path, code] of unplaced) {
      turned.delete(path);
      if (code !== false) this.#failed.set(path, `it can't be written here (${code})`);
    }
    for (const file of files)
      if (!states.changed.has(file.path)) turned.set(file.path, { ...file, isApplied: !this.#isUndo });
    this.#tellOfLeft(
      [...left, ...unplaced.keys()].flatMap((path) => byPath.get(path) ?? []),
      states,
    );
    return turned;
  }

  /** An ignored file that was made anew since does not keep `undo` from having succeeded. */
  #tellOfLeft(files: readonly ShelfFile[], { topOf, here, there }: States): void {
    const paths = files
      .map(({ path }) => path)
      .filter((path) => isFileOrLink(here.get(path)) || isFileOrLink(there.get(path)));
    const isMinor = (path: string): boolean => this.#isUndo && this.#request.paths === null && topOf(path) !== null;
    for (const path of paths) if (!isMinor(path)) this.#report.conflicts.add(path);
    for (const why of new Set(this.#failed.values())) {
      const failed = [...this.#failed.keys()].filter((path) => this.#failed.get(path) === why);
      this.#report.tell(`${namesOfPaths(failed)} stayed as it is, since ${why}`);
    }
    const edited = paths.filter((path) => !this.#failed.has(path));
    if (edited.length > 0)
      this.#report.tell(
        `${namesOfPaths(edited)} changed here since, and stayed as it is: \`${ownCommand(`diff ${this.#request.job}`)}\` shows the job's change`,
      );
  }

  /** The files here as they are on the disk, whether or not a look lists them, between the two halves of the set. */
  async #statesOf(files: readonly ShelfFile[]): Promise<States> {
    const { side } = this.#store;
    const databases = files
      .flatMap(({ path }) => ['-wal', '-shm', '-journal'].map((ending) => path + ending))
      .filter((path) => this.#look.entries.has(path));
    const paths = new Set([...files.flatMap(({ path }) => [path, ...foldersAbove(path)]), ...databases]);
    const found = await side.entriesAt(paths);
    const unread = [...found].flatMap(([path, entry]) =>
      entry.kind === 'file' && entry.hash === null ? [{ ...entry, path, prefixBytes: 0 }] : [],
    );
    for (const [at, hashed] of (await side.hash(unread)).entries()) {
      const { path, prefixBytes: _, ...entry } = unread[at] as (typeof unread)[number];
      if (hashed !== null) found.set(path, { ...entry, hash: hashed.hash });
    }
    const here = new Map<string, Entry>([...this.#look.entries, ...found]);
    const [agreed, there] = [new Map(here), new Map(here)];
    const tops = new Map<string, string | null>();
    for (const path of databases) for (const half of [agreed, there]) half.delete(path);
    for (const { path, before, after } of files) {
      const mine = here.get(path);
      tops.set(path, before?.top ?? after?.top ?? null);
      for (const [half, entry] of [
        [agreed, this.#isUndo ? after : before],
        [there, this.#isUndo ? before : after],
      ] as const) {
        const isMine = entry?.kind === 'file' && mine?.kind === 'file' && hasSameContent(entry, mine);
        if (entry === undefined) half.delete(path);
        else
          half.set(
            path,
            isMine ? { ...mine, mode: entry.mode } : entry.kind === 'file' ? { ...entry, twin: undefined } : entry,
          );
      }
    }
    const changed = [...files.map(({ path }) => path), ...databases].filter(
      (path) => !looksTheSame(here.get(path), there.get(path)),
    );
    const builds = new Set(files.flatMap(({ unit }) => (unit?.kind === 'build' ? [unit.name] : [])));
    const topOf = (path: string): string | null => (tops.has(path) ? tops.get(path) : here.get(path)?.top) ?? null;
    return { agreed, here, there, changed: new Set(changed), builds, topOf };
  }

  async #merge(states: States, inUnits: ReadonlySet<string>): Promise<Map<string, FileEntry>> {
    const store = this.#store;
    const merged = new Map<string, FileEntry>();
    for (const path of states.changed) {
      const [base, mine, wanted] = [states.agreed, states.here, states.there].map((side) => fileOf(side.get(path)));
      const kind = inUnits.has(path) ? null : mergeKindOf(states, path);
      if (kind === null || mine === undefined || wanted === undefined) continue;
      if (hasSameContent(base, mine) || hasSameContent(base, wanted) || hasSameContent(mine, wanted)) continue;
      const [here, there] = [await readHere(store, path, mine), store.contents.read(wanted.hash ?? '')];
      const text = here === null || there === null ? null : await mergeTexts(store, { base, here, there, kind });
      if (text === null) continue;
      const entry = mergedEntry(text, mine, wanted);
      store.contents.keep(entry.hash ?? '', text);
      merged.set(path, entry);
      this.#staged.set(path, store.side.newStagedName());
      writeFileSync(store.side.staged(this.#staged.get(path)), text, { mode: 0o600 });
    }
    store.contents.flush();
    return merged;
  }

  /** @returns false if the path needs a content that the shelf does not have */
  async #stage(path: string, entry: At, mine: At): Promise<boolean> {
    const { side, contents } = this.#store;
    if (entry?.kind !== 'file' || hasSameContent(entry, mine) || this.#staged.has(path)) return true;
    const name = side.newStagedName();
    this.#staged.set(path, name);
    const isWhole =
      contents.copyTo(entry.hash ?? '', side.staged(name)) && (await side.hashOfStaged(name)) === entry.hash;
    if (!isWhole) this.#failed.set(path, 'its copy on the shelf is damaged');
    return isWhole;
  }

  /** A file of the set after it was taken: its halves are what really was here, and what really is. */
  #turned(path: string, file: ShelfFile | undefined, was: At, is: At): ShelfFile {
    const isApplied = !this.#isUndo;
    if (file !== undefined && looksTheSame(was, is)) return { ...file, isApplied };
    const marked = (entry: At): At => entry && { ...entry, top: file?.before?.top ?? file?.after?.top };
    const [before, after] = this.#isUndo ? [is, was] : [was, is];
    return { path, before: marked(before), after: marked(after), isApplied, unit: file?.unit };
  }

  /** Sources become newer than all products, and a build folder older than all sources. */
  #dated(states: States, plan: ReadonlyMap<string, At>, files: ReadonlyMap<string, ShelfFile>): Map<string, At> {
    const nowUs = Date.now() * 1000;
    const productsUs = [...states.here.values()].map((entry) => (entry.top === undefined ? 0 : timeOf(entry)));
    const newUs = Math.max(nowUs, largestOf(productsUs.filter((timeUs) => timeUs < nowUs + AHEAD_US_MAX)) + 1);
    const dated = new Map(plan);
    const gone = [...plan.keys()].filter((path) => plan.get(path) === undefined && states.topOf(path) === null);
    const beside = new SourceTimes({ ...states, agreed: states.here, there: states.here }, dated).beside(gone);
    for (const path of [...plan.keys(), ...beside]) {
      const entry = (plan.has(path) ? plan : states.here).get(path);
      if (entry?.kind !== 'file' || (looksTheSame(entry, states.here.get(path)) && !beside.includes(path))) continue;
      const isBuilt = files.get(path)?.unit?.kind === 'build';
      if (isBuilt || states.topOf(path) === null) dated.set(path, { ...entry, timeUs: isBuilt ? OLDEST_US : newUs });
    }
    return dated;
  }
}
