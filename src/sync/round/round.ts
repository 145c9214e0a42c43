// Runs the steps of a round in their order; each lies in a file beside this one. A `full` round
// syncs both ways. An `outward` round runs while a job does, and brings only logs home. An
// `overwrite` round resets a tree that one job has to itself. `pair` is the stored state of project
// and tree, the `plan` says what each path is to hold afterwards, and a `reasonToHoldAll` is a
// reason to hold all changes there. The fault `paused` means that rounds pause until its cause is
// gone. Two kinds of paths are left for a later round: `folded` ones, whose names the other disk
// takes for one (`a` and `A`), and `doubted` ones, whose agreed state is unknown after a crash.
// `hasPendingGitChanges` says that commits have yet to come home, and `restoreNotice` is a notice
// for the next command. A mirror is a local folder that stands for an old node's tree.
import { MeshError, messageOf, systemCodeOf, textOfBytes } from '../../util/index.ts';
import { overBudgetThere } from '../rules/round/carried-products.ts';
import {
  type MaybeEntry,
  fileOf,
  isFileOrLink,
  isSame,
  isEquivalent,
} from '../rules/round/path-states.ts';
import { SourceTimes } from '../rules/round/file-times.ts';
import { changedThere, whyAllHeld, type HoldReason } from '../rules/round/held-changes.ts';
import { fullDiskFault } from '../../platform/file-fault.ts';
import type {
  CallTree,
  RoundFault,
  RoundOutcome,
  RoundRequest,
} from '../thread/origin-interface.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import { folderOf, isWithin, shownPath } from '../../protocol/sync/tree-path.ts';
import { GitRound } from '../repository/git-round.ts';
import { clearOn } from '../endpoint/only-copy.ts';
import {
  noticesOfMissingGit,
  reportClonesLeft,
  repositoriesOfRound,
  type RoundRepositories,
} from './steps/clones.ts';
import { newsOfCopies } from './state/agreed-updates.ts';
import { type RoundParts, type Scans, type Situation, withheldIn } from './situation.ts';
import { compare, scanBoth } from './steps/compare.ts';
import { decide, type Decided } from './steps/decide.ts';
import { expendableInRound, placeHere, removeEmptied, shelve } from './steps/shelve-changes.ts';
import { clearOtherInstalls, sendUvRecords } from './steps/kept-dependencies.ts';
import { keepStartScan } from './notices/left-there.ts';
import { bringOutputs } from './steps/out-files.ts';
import { outdatedCopyNotices } from './notices/outdated-copies.ts';
import type { ProjectStore } from './state/project-store.ts';
import { replaceKeys } from './state/sync-state.ts';
import { dropToolRecords } from './steps/drop-tool-records.ts';
import { clearRemovedThere } from './steps/removed-folders.ts';
import { renameFiles, renameFolders, recoverRenames } from './steps/renaming.ts';
import { namesOfPaths, quotedCommand, Report } from './notices/report.ts';
import { Sender } from './steps/place-there.ts';
import { ShelfWriter } from './shelving/shelf-writer.ts';
import { reportLeft, reportPendingGit, unlistedProducts } from './notices/pending-notices.ts';
import { startNoticesOf } from './notices/start-notices.ts';
import { RoundError, TreeClient } from './tree-client.ts';

/**
 * If files change during a round that somebody waits for, its steps are repeated, up to this many
 * passes in all.
 */
const PASSES_MAX = 3;
/**
 * After renaming folders, a pass scans again and may find more renames within them. This limits the
 * repeats.
 */
const RENAMINGS_MAX = 3;
const SPLIT_NAMES_MAX = 3;

/**
 * Another pass is needed if a file changed meanwhile (`raced`), or if this one only removed old
 * files (`cleared`).
 */
type PassEnd = 'done' | 'raced' | 'cleared';

type Result = {
  -readonly [
    K in Exclude<keyof RoundOutcome, 'fault' | 'changes' | 'notices' | 'advice'>
  ]: RoundOutcome[K];
};

/**
 * Runs one round: scans both endpoints, plans, writes the shelf, fetches git's objects and stashes,
 * places files here and then there, moves git's refs, and stores the agreed state. If it is
 * interrupted, the next round resumes its work.
 * @param onCounted gets the round counter that the tree confirms, if that answer comes after the
 *   round's end
 */
export async function runRound(
  store: ProjectStore,
  request: RoundRequest,
  ask: CallTree,
  onCounted?: (count: string | null) => void,
): Promise<RoundOutcome> {
  const syncState = store.syncState(request.node, request.tree);
  const parts = {
    request,
    store,
    syncState,
    tree: new TreeClient(ask, request, syncState),
    report: new Report(),
  };
  const round = new Round(parts);
  let fault: RoundFault | null = null;
  try {
    try {
      let end = await round.pass();
      for (let passes = 1; end !== 'done' && passes < PASSES_MAX && !request.isPeriodic; passes++)
        end = await round.pass();
      if (end === 'cleared' && request.starting.length > 0)
        throw new RoundError('paused', 'files there came back each time that they were removed');
      if (
        end !== 'done' &&
        !request.isPeriodic &&
        round.result.running.length === 0 &&
        syncState.pending.all.size > 0
      )
        round.result.missing ??= `${namesOfPaths([...syncState.pending.all.keys()])} kept changing`;
    } finally {
      await round.end();
    }
  } catch (error) {
    fault = faultOf(error, store);
  }
  void parts.tree.confirmedCount?.then(onCounted);
  const { changes, notices, advice } = parts.report;
  return { ...round.result, fault, changes, notices: [...notices], advice };
}

function faultOf(error: unknown, store: ProjectStore): RoundFault {
  if (error instanceof RoundError) return error.fault;
  if (!(error instanceof MeshError) && systemCodeOf(error) === '') throw error;
  const full = fullDiskFault(error, store.folder);
  if (full === null) return { code: 'io', message: messageOf(error) };
  return { code: 'no_space', message: `on this machine, ${full.message}` };
}

class Round {
  readonly result: Result;
  readonly #parts: RoundParts;
  readonly #shelfWriter: ShelfWriter;

  constructor(parts: RoundParts) {
    const atMs = Math.max(Date.now(), parts.syncState.facts.atMs + 1);
    const lists = { startNotices: [], boundHere: [], overBudget: [], unmatched: [], running: [] };
    this.result = {
      atMs,
      ...lists,
      missing: null,
      hasPending: false,
      sent: { files: 0, bytes: 0 },
    };
    this.#parts = parts;
    this.#shelfWriter = new ShelfWriter(parts, atMs);
  }

  /** Runs all steps once. */
  async pass(renamingsLeft = RENAMINGS_MAX): Promise<PassEnd> {
    const parts = this.#parts;
    const { request, syncState, report } = parts;
    this.#shelfWriter.closeUndoSet();
    const scans = await scanBoth(parts);
    recoverRenames(parts, scans);
    const { running } = scans.there;
    const jobs = request.jobs.map((job) => {
      const stage =
        job.stage !== 'lost' ? job.stage : running.includes(job.job) ? 'running' : 'interrupted';
      return { ...job, stage };
    });
    this.result.running = jobs.flatMap(({ job, stage }) => (stage === 'running' ? [job] : []));
    if (request.kind === 'outward' && syncState.facts.identities?.there !== scans.there.identity) {
      throw new RoundError('paused', `the tree on ${request.nodeName} is another one`);
    }
    if (
      request.kind === 'overwrite' &&
      request.budget === null &&
      (await this.#clearIgnored(scans))
    )
      return 'cleared';
    if (await clearOtherInstalls(parts, scans.here, scans.there)) return 'cleared';
    const states = await compare(parts, scans);
    // Jobs that this node does not know may have run, too: those of an earlier release, or of a
    // lost journal. A tree `isUnsettled` if a job has run in it, and no round has brought all of
    // its changes home since.
    const mayHaveRun = running.length > 0 || (states.lacksAgreedState && scans.there.isUnsettled);
    const ofJobs = jobs.length === 0 && mayHaveRun ? null : whyAllHeld(jobs);
    const ofState: Situation['reasonToHoldAll'] =
      syncState.facts.isRestored === true ? 'restored' : scans.isNewFolder ? 'no job' : null;
    const ofTree = request.kind === 'full' ? (ofState ?? ofJobs) : null;
    const repositories = await repositoriesOfRound(parts, scans, states);
    const isOverwritten = states.lacksAgreedState && !scans.there.isUnsettled;
    const git = await this.#openGit(scans, repositories, isOverwritten, ofTree ?? 'rebase');
    const reasonToHoldAll = ofTree ?? (git.waitsForRebase ? waitForRebase(request, jobs) : null);
    const edited = changedThere(states).filter((path) => states.ignoredRootOf(path) === null);
    // A checkout leaves untracked files alone, so those of a running job don't keep its tree on the
    // old branch.
    const ofBranch = this.result.running.length > 0 ? git.tracked(edited) : edited;
    const isOnOtherBranch = git.isOnOtherBranch(ofBranch.length > 0);
    if (isOnOtherBranch && request.kind === 'outward')
      throw new RoundError('paused', otherBranchText(ofBranch));
    const situation = { scans, states, jobs, reasonToHoldAll, isOnOtherBranch, git };
    if (renamingsLeft > 0 && (await renameFolders(parts, situation, this.#shelfWriter)))
      return this.pass(renamingsLeft - 1);
    const decided = await decide(parts, situation);
    await this.#hashRaised(situation, decided);
    await shelve(parts, situation, decided, this.#shelfWriter);
    await dropToolRecords(parts, situation, decided, this.#shelfWriter);
    const isHeld =
      reasonToHoldAll === 'restored' ||
      reasonToHoldAll === 'rebase' ||
      (reasonToHoldAll !== null && !syncState.facts.hasPendingGitChanges);
    await git.beforePlacing({
      isHeld,
      areProductsHeld: isHeld && reasonToHoldAll !== 'cut off',
      isOnOtherBranch,
    });
    // The tree must keep the files of its commits until those commits are in their branch here.
    if (isOnOtherBranch && reasonToHoldAll === null && git.hasCommitsThere)
      throw new RoundError('locked', git.whyChangesStayedThere);
    const { unplaced, sent } = await this.#place(situation, decided);
    if (request.starting.length > 0) await sendUvRecords(parts, scans.here);
    const isDeleted = (folder: string): boolean =>
      decided.plan.has(folder) && decided.plan.get(folder) === undefined;
    const { isSettled, hasMovedHere } = await git.afterPlacing(isDeleted);
    if (hasMovedHere) report.returned.add('.git');
    await removeEmptied(parts, [...scans.here.repositories, ...repositories.clones], decided.plan);
    this.#storeState(situation, decided, sent, isSettled);
    if (request.kind === 'full') await this.#reportJobs(situation, decided, unplaced);
    if (request.kind === 'full') reportClonesLeft(parts, situation, repositories);
    if (request.starting.length > 0) await this.#reportToStarting(situation, decided, repositories);
    await this.#finish(situation, decided, sent);
    if (report.whyNoRoom !== null) return 'done';
    return states.unsteady.size > 0 || [...unplaced.values()].includes(false) ? 'raced' : 'done';
  }

  async end(): Promise<void> {
    const { store, syncState } = this.#parts;
    syncState.update({ atMs: this.result.atMs });
    syncState.flush();
    store.provenance.flush();
    store.scanner.flush();
    this.#shelfWriter.close();
    const { restoreNotice } = syncState.facts;
    if (restoreNotice !== undefined && this.#parts.request.starting.length > 0) {
      this.result.startNotices = [restoreNotice, ...this.result.startNotices];
      syncState.update({ restoreNotice: undefined });
    }
    syncState.flush();
    await store.endpoint.finish();
  }

  /**
   * Removes the tree's ignored files, for `--clean`.
   * @returns whether it had any
   */
  async #clearIgnored({ there }: Scans): Promise<boolean> {
    const isTopmost = (path: string): boolean =>
      there.entries.get(folderOf(path))?.top === undefined;
    const tops = [...there.entries].flatMap(([path, { top }]) =>
      top !== undefined && isTopmost(path) ? [path] : [],
    );
    const paths = [
      ...tops,
      ...[...there.excluded].flatMap(([path, why]) => (why === 'special' ? [] : [path])),
    ];
    await clearOn(this.#parts.tree, paths, () => 'unwanted');
    return tops.length > 0;
  }

  #openGit(
    { here }: Scans,
    { fingerprints, clones, resting }: RoundRepositories,
    isOverwritten: boolean,
    whyHeld: HoldReason,
  ): Promise<GitRound> {
    const { request, store, syncState, tree, report } = this.#parts;
    return GitRound.open({
      here: store.git,
      there: tree.git,
      isPipelined: tree.speaks(4) && request.isMirror !== true,
      fingerprints,
      // A clone may have stayed there with commits of its own, although the tree counts as settled.
      clones: { folders: clones, mode: request.kind },
      resting,
      agreed: syncState.git,
      nodeName: request.nodeName,
      mode: isOverwritten ? 'overwrite' : request.kind,
      bytesMax: request.bytesMax,
      notify: report.notify,
      withheld: () => withheldIn(here, syncState.agreed.all),
      shelve: (change, waits) =>
        this.#shelfWriter.addGit(waits === 'held' ? whyHeld : (waits ?? 'came home'), change),
    });
  }

  /**
   * Hashes new files here that only get a later time, so that the placing step sees that their
   * content is the same.
   */
  async #hashRaised({ states }: Situation, { plan, postponed }: Decided): Promise<void> {
    const files = [...plan].flatMap(([path, entry]) => {
      const mine = fileOf(states.here.get(path));
      const isUnhashed = entry?.kind === 'file' && entry.hash === null;
      return isUnhashed && mine !== undefined && mine !== entry ? [{ path, mine, entry }] : [];
    });
    if (files.length === 0) return;
    const asked = files.map(({ path, mine }) => ({ ...mine, path, prefixBytes: 0 }));
    const hashed = await this.#parts.store.endpoint.hash(asked);
    const here = new Map<string, Entry>(states.here);
    for (const [at, { path, mine, entry }] of files.entries()) {
      const found = hashed[at];
      if (found?.isSteady === true) here.set(path, { ...mine, hash: found.hash });
      plan.set(path, found?.isSteady === true ? { ...entry, hash: found.hash } : mine);
      postponed.delete(path);
    }
    Object.assign(states, { here });
  }

  /**
   * Places the plan on both endpoints.
   * @returns the paths that could not be placed, and those changed there
   */
  async #place(situation: Situation, decided: Decided) {
    const parts = this.#parts;
    const { request, syncState } = parts;
    const { scans } = situation;
    const { plan, postponed } = decided;
    const { states, sent: renamed } = await renameFiles(parts, situation, plan);
    const unplaced = await placeHere(parts, { ...situation, states }, decided, this.result.atMs);
    this.#shelfWriter.removeFromUndoSet(new Set(unplaced.keys()));
    for (const path of unplaced.keys()) plan.delete(path);
    const isQuiet = scans.there.running.length === 0 && this.result.running.length === 0;
    await clearRemovedThere(parts, situation, plan);
    const withdrawn =
      request.starting.length === 0
        ? new Map<string, Entry>()
        : newlyExcluded(parts, situation, isQuiet);
    const there = withdrawn.size === 0 ? states.there : new Map([...states.there, ...withdrawn]);
    const deletions = [...withdrawn.keys()].map((path) => [path, undefined] as const);
    const all = withdrawn.size === 0 ? plan : new Map<string, MaybeEntry>([...plan, ...deletions]);
    const sender = new Sender(parts, { ...states, there }, all);
    const whyExpendable = expendableInRound(parts, decided);
    const sent = await sender
      .send({ areClocksApart: scans.skewMs !== 0, isQuiet, whyExpendable })
      .finally(() => {
        const { files, bytes } = this.result.sent;
        this.result.sent = {
          files: files + sender.progress.files,
          bytes: bytes + sender.progress.bytes,
        };
      });
    for (const path of withdrawn.keys())
      if (sender.unplaced.delete(path)) syncState.agreed.set(path, null);
    for (const path of [...unplaced.keys(), ...sender.unplaced.keys()]) postponed.add(path);
    if (request.starting.length > 0) refuseIfMissing(situation, sender, request.nodeName);
    const raced = [...sender.unplaced].filter(
      ([path, code]) => code === false && !sender.unreadable.has(path),
    );
    return { unplaced: new Map([...raced, ...unplaced]), sent: [...renamed, ...sent] };
  }

  /**
   * Stores in `pair` what later rounds must know of this one, such as its times and the changes
   * still pending.
   */
  #storeState(
    situation: Situation,
    decided: Decided,
    sent: readonly string[],
    isGitSettled: boolean,
  ): void {
    const { scans, states, jobs, reasonToHoldAll } = situation;
    const { request, syncState } = this.#parts;
    const { plan, postponed, renewed, deleted } = decided;
    const { atMs, running } = this.result;
    const { facts } = syncState;
    // `renewed` sources must still get times above all products; `arrived` ones were sent while a
    // job ran.
    const stillToRenew = renewed.filter((path) => postponed.has(path));
    replaceKeys(syncState.timesToRaise, stillToRenew);
    const unexchanged = [
      ...postponed,
      ...states.collidingNames,
      ...states.overBudget.flatMap(({ paths }) => paths),
    ];
    replaceKeys(syncState.pathsInDoubt, unexchanged.filter(states.isInDoubt));
    const sources =
      running.length === 0 ? [] : sent.filter((path) => states.ignoredRootOf(path) === null);
    const gone = sources.filter(
      (path) => plan.get(path) === undefined && isFileOrLink(states.there.get(path)),
    );
    const arrived = [
      ...sources.filter((path) => plan.get(path)?.kind === 'file'),
      ...new SourceTimes(states, plan).siblings(gone),
    ];
    for (const path of arrived) syncState.sentDuringJobs.set(path, atMs);
    const sinceMs = { here: scans.scannedMs, there: scans.there.nowMs };
    syncState.update({
      identities: { here: scans.here.identity, there: scans.there.identity },
      unfinishedFirstRound: undefined,
      ...(postponed.size === 0 ? { sinceMs } : {}),
    });
    if (request.kind === 'outward') return;
    const oldestMs = Math.min(
      ...jobs.map((job) => (job.stage === 'running' ? job.sinceMs : Number.POSITIVE_INFINITY)),
    );
    for (const [path, whenMs] of syncState.sentDuringJobs.all)
      if (whenMs <= oldestMs) syncState.sentDuringJobs.set(path, null);
    const wasPending = new Set(syncState.pending.all.keys());
    const isDue = (path: string): boolean =>
      reasonToHoldAll === null ||
      isWithin(path, wasPending) ||
      ((reasonToHoldAll === 'cut off' || reasonToHoldAll === 'rebase') &&
        states.ignoredRootOf(path) !== null);
    const isChangedThere = (path: string): boolean =>
      !isEquivalent(states.there.get(path), syncState.agreed.get(path));
    const pending = [...postponed].filter((path) => isDue(path) && isChangedThere(path));
    const large = states.overBudget.flatMap(({ name, paths }) => {
      const theirs = paths.filter((path) => isDue(path) && isChangedThere(path));
      return name === '' || theirs.length === 0 ? theirs : [name];
    });
    // What a job wrote where `--exclude` hid it stays due until a scan lists it.
    const hidden = [...wasPending].filter((path) => scans.there.excluded.has(path));
    replaceKeys(syncState.pending, [
      ...pending,
      ...large,
      ...hidden,
      ...states.collidingNames.filter(isDue),
    ]);
    const count = deleted.filter((path) => !postponed.has(path)).length;
    const hasPendingGitChanges =
      !isGitSettled && (reasonToHoldAll === null || facts.hasPendingGitChanges);
    syncState.update({
      lastFullScanMs: scans.there.nowMs,
      isRestored: false,
      lastJobs: jobs.length > 0 ? jobs.map(({ job }) => job) : facts.lastJobs,
      // A scan that trusted the file watcher may have missed changes of these jobs.
      mayHaveMissedChanges: !request.isThorough && (jobs.length > 0 || facts.mayHaveMissedChanges),
      hasPendingGitChanges,
      deletions: [...facts.deletions, { atMs, count }].filter(
        (one) => one.atMs > oldestMs && one.count > 0,
      ),
    });
    this.result.hasPending = pending.length > 0 || hasPendingGitChanges;
  }

  /**
   * Brings the `--out` files of jobs that have ended, and reports which of their changes are not
   * here.
   */
  async #reportJobs(
    situation: Situation,
    decided: Decided,
    unplaced: Sender['unplaced'],
  ): Promise<void> {
    const parts = this.#parts;
    const { report } = parts;
    const { states, scans } = situation;
    const outputs = await bringOutputs(parts, situation, this.#shelfWriter);
    this.result.unmatched = outputs.unmatched;
    const failed = [...unplaced, ...outputs.unplaced].filter(([, code]) => code !== false);
    const codes = [...new Set(failed.map(([, code]) => code))].join(', ');
    const unwritten = `${namesOfPaths(failed.map(([path]) => path))} could not be written here (${codes})`;
    if (report.whyNoRoom !== null)
      this.result.missing = `it could not be brought here (${report.whyNoRoom})`;
    else this.result.missing = failed.length === 0 ? null : unwritten;
    reportPendingGit(parts, situation);
    await reportLeft(parts, situation, decided, outputs);
    const staying = [
      ...overBudgetThere(states, outputs.isTaken),
      ...unlistedProducts(parts, scans),
    ];
    this.result.overBudget = staying.map((one) => ({ ...one, path: textOfBytes(one.path) }));
  }

  /**
   * Tells starting jobs what they do not get, and notes what the tree holds before they write to
   * it.
   */
  async #reportToStarting(
    situation: Situation,
    decided: Decided,
    repositories: RoundRepositories,
  ): Promise<void> {
    const parts = this.#parts;
    keepStartScan(parts, situation, this.result.atMs);
    const { startNotices, boundHere } = startNoticesOf(parts, situation, decided);
    this.result.boundHere = boundHere;
    this.result.startNotices = [
      ...noticesOfMissingGit(parts, situation, decided, repositories),
      ...startNotices,
      ...(await outdatedCopyNotices(parts, situation)),
    ];
  }

  /**
   * Lets both endpoints clean up. Git's index is refreshed only when no git command is likely to
   * run into its lock.
   */
  async #finish(situation: Situation, { plan }: Decided, sent: readonly string[]): Promise<void> {
    const { scans, states } = situation;
    const { request, store, syncState, tree } = this.#parts;
    const { running, hasPending } = this.result;
    const isIdle = running.length === 0 && scans.there.running.length === 0;
    const isSettled =
      request.kind !== 'outward' &&
      isIdle &&
      !hasPending &&
      !syncState.facts.mayHaveMissedChanges &&
      request.starting.length === 0;
    const hasSources = (paths: Iterable<string>): boolean =>
      [...paths].some((path) => states.ignoredRootOf(path) === null);
    const repositories = isIdle && hasSources(sent) ? scans.here.repositories : [];
    const isRefreshed =
      !request.isPeriodic &&
      hasSources([...plan.keys()].filter((path) => !isSame(plan.get(path), states.here.get(path))));
    const isDue = sent.length > 0 || (isSettled && scans.there.isUnsettled);
    const copies =
      isDue || isSettled
        ? await newsOfCopies(this.#parts, situation, this.result.missing === null)
        : {};
    await Promise.all([
      isDue || copies.agreed !== undefined
        ? tree.finish({ isSettled, repositories, ...copies })
        : null,
      store.endpoint.finish(true),
      isRefreshed ? store.git.refresh(scans.here.repositories) : null,
    ]);
  }
}

function otherBranchText(tracked: readonly string[]): string {
  const what =
    tracked.length === 0 ? 'git has moved' : `${namesOfPaths(tracked, SPLIT_NAMES_MAX)} changed`;
  return `the two sides are on different branches, and ${what} there. Go back to that branch, or start the command anew`;
}

/**
 * Handles commits that can't come home during a rebase here. They wait with their files: in the
 * tree, so that a later round brings them, or on the shelf if another job needs the tree.
 * @throws RoundError `paused` if they stay in the tree
 */
function waitForRebase({ starting, isMirror }: RoundRequest, jobs: Situation['jobs']): 'rebase' {
  const isIdle = jobs.every(({ stage }) => stage !== 'running');
  if (isIdle && (starting.length > 0 || isMirror === true)) return 'rebase';
  const ended = jobs.find(({ stage }) => stage !== 'running');
  const why = 'a rebase, a bisect or the like is under way here';
  if (ended === undefined) throw new RoundError('paused', why);
  const then = `when it has ended, ${quotedCommand(`apply ${ended.job}`)} brings the commits with their files`;
  throw new RoundError('paused', `${why}: ${then}`);
}

/**
 * Finds files sent earlier but excluded now, to delete there before a job starts. Secrets that a
 * job made stay.
 */
function newlyExcluded(
  { store }: RoundParts,
  { scans, states }: Situation,
  isQuiet: boolean,
): Map<string, Entry> {
  const { agreed, there } = states;
  const isFromHere = (path: string): boolean =>
    (store.provenance.get(path)?.hash ?? '') !== fileOf(agreed.get(path))?.hash;
  // After `npm link`, the published package must not stand in for the linked one. As a reason to
  // exclude a path, `outward` is a symbolic link out of the project, and `option` is `--exclude`.
  const isLinked = (path: string, why: string): boolean =>
    why === 'outward' && scans.here.isInstalled(agreed.get(path)?.top ?? '');
  const isWithdrawn = ([path, why]: readonly [string, string]): boolean =>
    agreed.has(path) &&
    (why === 'secret' ? isFromHere(path) : isQuiet && (why === 'option' || isLinked(path, why)));
  const tops = new Set([...scans.here.excluded].filter(isWithdrawn).map(([path]) => path));
  if (tops.size === 0) return new Map();
  const isAsSent = (path: string, old: Entry): boolean =>
    !there.has(path) || isSame(there.get(path), old) || there.get(path)?.kind === 'folder';
  return new Map([...agreed].filter(([path, old]) => isWithin(path, tops) && isAsSent(path, old)));
}

/**
 * @throws RoundError if a job would start without a source that can't be read here or written there
 */
function refuseIfMissing(
  { states }: Situation,
  { unreadable, unplaced }: Sender,
  node: string,
): void {
  const remedy = 'or leave it out (.meshworkignore, --exclude)';
  for (const [path, code] of unreadable) {
    if (states.ignoredRootOf(path) !== null) continue;
    const what = `${shownPath(path)} cannot be read here (${code})`;
    throw new RoundError(
      'unreadable_file',
      `${what}; nothing was run. Make it readable, ${remedy}.`,
    );
  }
  for (const [path, code] of unplaced) {
    const what = `${shownPath(path)} cannot be written on ${node} (${code})`;
    if (code !== false)
      throw new RoundError('refused', `${what}; nothing was run. Rename it, ${remedy}.`);
  }
}
