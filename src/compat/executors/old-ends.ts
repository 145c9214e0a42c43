import { existsSync } from 'node:fs';
import { nowMs } from '../../platform/machine-loop.ts';
import { waitUntil } from '../../platform/pause.ts';
import { endedByItself } from '../../protocol/jobs/jobs.ts';
import {
  cappedChanges,
  type ChangePack,
  type Changes,
  NO_CHANGES,
  NONE_OMITTED,
} from '../../protocol/sync/changes.ts';
import { SHARED_TREE, type TreeMessage } from '../../protocol/sync/tree-session.ts';
import { CHANGES_WAIT_MS } from '../../protocol/timings.ts';
import {
  heldNotice,
  lateNotice,
  lostNotice,
  notSentNotices,
  whyInterrupted,
} from '../../sync/origin/end-notices.ts';
import {
  heldChanges,
  lostChanges,
  APPLY_TIMEOUT_MS,
  type JobEnd,
  JobEnds,
  RETRY_MS,
  type ReturnResult,
} from '../../sync/origin/job-ends.ts';
import { downgradedText, isOldExecutor } from '../../sync/origin/old-executors.ts';
import { settingsOf } from '../../sync/origin/joined-folders.ts';
import type { ProjectService } from '../../sync/origin/project-service.ts';
import type { RoundQueue } from '../../sync/origin/round-queue.ts';
import { unmatchedNotices } from '../../sync/origin/round-records.ts';
import { OutputGlobs } from '../../sync/patterns/output-globs.ts';
import { pinsProject } from '../../sync/rules/newest-products.ts';
import type { RoundOutcome, RoundRequest, TreeTerms } from '../../sync/thread/origin-interface.ts';
import {
  type AttemptKey,
  bytesOfText,
  type JobId,
  MeshError,
  messageOf,
  type NodeId,
} from '../../util/index.ts';
import type { FetchedPack } from '../thread-interface.ts';
import { ChangeFetch, type FetchRefusal, type FetchRequest } from './change-fetch.ts';
import { type Mirrors, requestOf, withMirrorLock } from './mirrors.ts';
import type { OldStarts } from './old-starts.ts';
import type { ShippedJob, ShippedJobs } from './shipped-jobs.ts';

/**
 * Extra time for which sent manifests are kept, since each is written before the record of the job
 * that needs it.
 */
const SENT_KEPT_MS = 10 * 60_000;
/** As a limit for deleting, this keeps all, since nothing is older. */
const KEEP_ALL_MS = 0;
const ANY_SIZE = { bytesMax: Number.MAX_SAFE_INTEGER, filesMax: Number.MAX_SAFE_INTEGER };

interface OldEndsOptions extends Mirrors {
  readonly rounds: RoundQueue;
  readonly starts: OldStarts;
  readonly projects: Pick<ProjectService, 'scanRequest' | 'noteApplied'>;
  readonly isOpen: (job: JobId) => boolean;
}

/** Why a pack has not come home. */
interface PackFailure {
  readonly code: FetchRefusal['code'];
  readonly why: string;
}

/** The outcome of the round that has applied a pack, or why there was none. */
type PackOutcome = RoundOutcome | PackFailure;

const isFailure = (outcome: PackOutcome): outcome is PackFailure => 'why' in outcome;

type Bringing = Pick<FetchRequest, 'patienceMs' | 'signal'> & Pick<FetchedPack, 'isInOrder'>;

const notBrought = (why: string): PackFailure => ({
  code: 'bad',
  why: `it could not be brought here (${why})`,
});

/**
 * Extends `JobEnds` to jobs that were sent as a manifest, by this release or an earlier one. Such a
 * job leaves a change pack on its executor. This class unpacks it into the mirror, a local copy of
 * that executor's tree, and a round applies it from there.
 */
export class AllJobEnds extends JobEnds {
  readonly #options: OldEndsOptions;
  readonly #shipped: ShippedJobs;
  readonly #fetch: ChangeFetch;
  /**
   * The packs that are being fetched and applied, so that all callers who wait for one share the
   * work.
   */
  readonly #bringing = new Map<
    JobId,
    { readonly brought: Promise<PackOutcome>; readonly control: AbortController }
  >();
  #sweptMs = nowMs();

  constructor(options: OldEndsOptions) {
    super(options.rounds, options.jobs);
    this.#options = options;
    this.#shipped = options.shipped;
    this.#fetch = new ChangeFetch(options.link);
  }

  receive(from: NodeId, message: TreeMessage): void {
    if (message.t === 'ws.failed') this.#fetch.onFailed(from, message);
  }

  /**
   * Fetches and shelves the packs that still wait on a node that is reachable now, also those of
   * earlier releases.
   */
  shelveHeld(): void {
    for (const shipped of this.#shipped.all) {
      const isInReach =
        existsSync(this.#shipped.packOf(shipped)) || this.#options.link(shipped.node) !== null;
      const isToBeShelved =
        shipped.held !== null && shipped.why_cut !== null && shipped.home === undefined;
      if (isToBeShelved && isInReach && !this.#options.isOpen(shipped.job))
        void this.#bringLate(shipped, CHANGES_WAIT_MS);
    }
  }

  override nodeOf(key: AttemptKey): NodeId | null {
    return this.#shipped.of(key)?.node ?? super.nodeOf(key);
  }

  override notStarted(key: AttemptKey): void {
    this.#shipped.forget(key);
    super.notStarted(key);
  }

  override giveUp(job: JobId): void {
    this.#bringing.get(job)?.control.abort();
    super.giveUp(job);
  }

  override async bringBack(ended: JobEnd): Promise<ReturnResult> {
    const shipped = this.#shipped.of(ended);
    if (shipped === null) return super.bringBack(ended);
    try {
      return shipped.home ?? (await this.#bringBack(shipped, ended));
    } catch (error) {
      const held = heldChanges(shipped.job, shipped.node_name, messageOf(error));
      return { changes: NO_CHANGES, notices: [], ...held };
    }
  }

  async #bringBack(shipped: ShippedJob, ended: JobEnd): Promise<ReturnResult> {
    const { job, node_name: name, withheld, bound_here: boundHere, asked } = shipped;
    const { changes: pack = null, outcome } = ended;
    const terms = await this.#termsOf(shipped);

    const changes = withLeftThere(NO_CHANGES, pack);
    const notices = [
      ...notSentNotices({ withheld, boundHere, terms, namesBuild: false, changes }, outcome),
      ...(pack === null ? [] : unmatchedNotices({ asked, terms }, pack)),
    ];
    if (pack !== null) this.#noteProducts(terms, shipped.outputs, pack);

    // A batch's duplicate of a slow job is cut off when the first copy wins, and nobody wants its
    // changes then.
    const hasLostRace = terms.isSecondCopy && !endedByItself(outcome);
    const waiting = hasLostRace ? null : this.#noteWaitingPack(shipped, pack, whyToHold(ended));
    const brought =
      waiting === null
        ? null
        : await this.#bring(waiting, { patienceMs: CHANGES_WAIT_MS, isInOrder: true });
    if (brought !== null && isFailure(brought)) {
      const { code, why } = brought;
      const missing = code === 'gone' ? lostChanges(name, why) : heldChanges(job, name, why);
      return { changes, notices, ...missing };
    }

    const home = resultOf(shipped, pack, brought, notices);
    if (brought === null || isAllHome(brought))
      this.#shipped.save({ ...(waiting ?? shipped), home }, { durably: false });
    return home;
  }

  override finished(job: JobId): void {
    const shipped = this.#shipped.get(job);
    if (shipped !== null && (shipped.home !== undefined || !shipped.returns)) this.#forget(shipped);
    super.finished(job);
  }

  override noticesOnUnknownOutcome(
    job: JobId,
    node: NodeId,
    mayStillRun = false,
  ): readonly string[] {
    const shipped = this.#shipped.get(job);
    if (shipped?.node === node && shipped.returns)
      return [lostNotice(job, shipped.node_name, mayStillRun)];

    const link = this.#options.link(node);
    const attemptInTree = this.#options.jobs
      .attemptsOf(job)
      .findLast(({ terms, returns }) => terms.node === node && returns);
    if (attemptInTree === undefined || link === null || !isOldExecutor(link))
      return super.noticesOnUnknownOutcome(job, node, mayStillRun);
    return [
      heldNotice(job, attemptInTree.terms.nodeName, downgradedText(attemptInTree.terms.nodeName)),
    ];
  }

  override holdLateChanges(ended: Omit<JobEnd, 'outcome'>): string | null {
    const shipped = this.#shipped.of(ended);
    if (shipped === null) return super.holdLateChanges(ended);

    const waiting = this.#noteWaitingPack(shipped, ended.changes ?? null, 'its end came late');
    if (waiting === null) {
      this.#forget(shipped);
      return null;
    }

    void this.#bringLate(waiting, CHANGES_WAIT_MS);
    return lateNotice(waiting.job, waiting.node_name);
  }

  override async catchUp(job: JobId): Promise<ReturnResult | null> {
    // A node that has reconnected reports the job's end unasked, so wait for that.
    await waitUntil(() => !this.#isEndAwaited(job), RETRY_MS, APPLY_TIMEOUT_MS);

    const shipped = this.#shipped.get(job);
    if (shipped === null || shipped.home !== undefined || !shipped.returns)
      return super.catchUp(job);
    if (shipped.held === null) throw endUnknownError(shipped);

    const brought = await this.#bringLate(shipped, APPLY_TIMEOUT_MS);
    if (isFailure(brought) || brought.missing !== null) throw notHereError(shipped, brought);
    return brought;
  }

  override sweep(beforeMs: number): void {
    super.sweep(beforeMs);
    for (const shipped of this.#shipped.all)
      if (shipped.at_ms < beforeMs && !this.#options.isOpen(shipped.job)) this.#forget(shipped);
    this.#sweepFiles({ mirrorsBeforeMs: beforeMs });
  }

  #isEndAwaited(job: JobId): boolean {
    const shipped = this.#shipped.get(job);
    return shipped?.held === null && shipped.home === undefined && shipped.returns;
  }

  /**
   * Records that the job's change pack waits at the executor.
   * @param holdReason why the changes are to wait on the shelf; null if they are to be applied
   * @returns the job's new record; null if there is no pack, or it is not wanted
   */
  #noteWaitingPack(
    shipped: ShippedJob,
    pack: ChangePack | null,
    holdReason: string | null,
  ): ShippedJob | null {
    if (pack === null || pack.pack_bytes === 0 || !shipped.returns) return null;
    // The pack of a job that was cut off may have nothing but products of earlier jobs, which can
    // be asked for again.
    if (holdReason !== null && pack.changed + pack.deleted === 0) return null;

    const held = { pack_bytes: pack.pack_bytes, pack_sha256: pack.pack_sha256 };
    return this.#shipped.save(
      { ...shipped, held, base: pack.base, why_cut: holdReason, at_ms: Date.now() },
      { durably: true },
    );
  }

  /** Fetches and applies the changes of a job whose result was reported without them. */
  async #bringLate(shipped: ShippedJob, patienceMs: number): Promise<PackOutcome> {
    const brought = await this.#bring(shipped, { patienceMs, isInOrder: false });
    if (isFailure(brought))
      this.#options.log.warn('changes of a job are not here', {
        job: shipped.job,
        why: brought.why,
      });

    const isNothingLeft = isFailure(brought) ? brought.code === 'gone' : isAllHome(brought);
    if (isNothingLeft) this.#forget(shipped);
    return brought;
  }

  /** Fetches and applies a pack, or joins the call that is doing so. Never rejects. */
  #bring(shipped: ShippedJob, how: Omit<Bringing, 'signal'>): Promise<PackOutcome> {
    const { job } = shipped;
    const underWay = this.#bringing.get(job);
    if (underWay !== undefined) return underWay.brought;

    const control = new AbortController();
    const work = async (): Promise<PackOutcome> => {
      const terms = await this.#termsOf(shipped);
      const fetchAndUnpack = () =>
        this.#fetchAndUnpack(shipped, terms, { ...how, signal: control.signal });
      return withMirrorLock(this.#options, terms, fetchAndUnpack);
    };

    const brought = work()
      .catch((error: unknown) => notBrought(messageOf(error)))
      .finally(() => this.#bringing.delete(job));
    this.#bringing.set(job, { brought, control });
    return brought;
  }

  async #fetchAndUnpack(
    shipped: ShippedJob,
    terms: TreeTerms,
    how: Bringing,
  ): Promise<PackOutcome> {
    const { patienceMs, isInOrder, signal } = how;
    const { files, config, projects } = this.#options;
    const { job, attempt, node, base, manifest } = shipped;
    const { pack_bytes: bytes = 0, pack_sha256: sha256 = '' } = shipped.held ?? {};
    const why = this.#options.decoderRefusal(node);
    if (why !== null) return { code: 'bad', why };
    if (bytes > config.workspaces.quota_bytes)
      return {
        code: 'bad',
        why: `they have ${bytes} bytes, more than workspaces.quota_bytes here`,
      };

    const path = this.#shipped.packOf(shipped);
    // An earlier release fetched a pack early only to apply its ignored files, which needed no
    // consent. Skip those.
    const skipsIgnored = shipped.why_cut === undefined && existsSync(path);
    const refusal = await this.#fetch.fetch({
      node,
      job,
      attempt,
      bytes,
      path,
      patienceMs,
      signal,
    });
    if (refusal !== null) return notFetched(refusal, shipped.node_name);

    const request = requestOf(this.#options, terms, { jobs: [jobInRound(shipped)], starting: [] });
    const bases = base === undefined ? [manifest] : [base, manifest];
    const pack = { path, sha256, bases, isShared: shipped.shared, isInOrder, skipsIgnored };
    const outcome = await files.bringPack(request, pack);
    projects.noteApplied(shipped.project);
    if (outcome.fault !== null) return notBrought(outcome.fault.message);

    this.#letExecutorDelete(shipped);
    return outcome;
  }

  /**
   * Earlier releases stored no sync settings. Their packs hold only wanted files, so no limit on
   * size applies.
   */
  async #termsOf(shipped: ShippedJob): Promise<TreeTerms> {
    const { terms, project, node, node_name: nodeName, shared } = shipped;
    if (terms !== undefined) return terms;

    const scan = this.#options.projects.scanRequest(project, await settingsOf(project));
    const budget = shared ? ANY_SIZE : null;
    return {
      node,
      tree: SHARED_TREE,
      scan,
      nodeName,
      isSamePlace: true,
      budget,
      prepared: [],
      isSecondCopy: false,
    };
  }

  #forget(shipped: ShippedJob): void {
    if (this.#shipped.of(shipped) === null) return;
    this.#letExecutorDelete(shipped);
    this.#shipped.forget(shipped);

    const isOfEarlierRelease = shipped.terms === undefined;
    if (isOfEarlierRelease || nowMs() - this.#sweptMs > SENT_KEPT_MS)
      this.#sweepFiles({ mirrorsBeforeMs: KEEP_ALL_MS });
  }

  /**
   * Sends `ws.drop`. The executor takes it to mean that later manifests include the job's changes,
   * and deletes files that they lack. So it waits until all older manifests are placed. If it is
   * lost, the executor drops the pack later.
   */
  #letExecutorDelete({ node, job, attempt }: ShippedJob): void {
    const { link } = this.#options;
    void this.#options.starts
      .allPlaced(node)
      .then(() => link(node)?.send({ t: 'ws.drop', job, attempt }));
  }

  /**
   * Deletes old mirrors and manifests. A job may need any manifest sent after its own; a job that
   * an earlier release sent may need older ones, too.
   */
  #sweepFiles({ mirrorsBeforeMs }: { readonly mirrorsBeforeMs: number }): void {
    const { files, log } = this.#options;
    const neededSinceMs = this.#shipped.all.map(({ terms, scanned_ms }) =>
      terms === undefined ? KEEP_ALL_MS : scanned_ms,
    );
    const sentBeforeMs = this.#shipped.hasDamagedRecords
      ? KEEP_ALL_MS
      : Math.min(Date.now(), ...neededSinceMs) - SENT_KEPT_MS;

    this.#sweptMs = nowMs();
    files
      .sweepMirrors({ mirrorsBeforeMs, sentBeforeMs })
      .catch((error: unknown) =>
        log.warn('mirrors could not be looked through', { error: messageOf(error) }),
      );
  }

  /**
   * Notes the products left on the node that later jobs should follow. Forgets older ones that
   * `outputs` cover.
   */
  #noteProducts(
    terms: TreeTerms,
    outputs: readonly string[],
    { left_there: left }: ChangePack,
  ): void {
    const { registry } = this.#options;
    const earlier = registry.productsOn(terms.scan.project, terms.node);
    const globs = new OutputGlobs(outputs);
    // The made-up name ` / ` stands for any file below the folder, so this asks whether the globs
    // cover all of it.
    const kept = earlier.filter((path) => !globs.matches(`${bytesOfText(path)}/ / `));
    const paths = [...new Set([...kept, ...left.filter(pinsProject).map(({ path }) => path)])];
    registry.noteProducts(terms, paths);
  }
}

/** Why a job's changes are to wait on the shelf; null if they are to be applied. */
function whyToHold({ outcome, isNodeDown, isFailedTry }: JobEnd): string | null {
  if (!endedByItself(outcome)) return whyInterrupted(outcome, isNodeDown);
  return isFailedTry === true ? 'it was to run here again' : null;
}

/** Describes an ended job for the round that applies its pack. */
function jobInRound(shipped: ShippedJob): RoundRequest['jobs'][number] {
  const { job, named, removed, cleared, outputs } = shipped;
  const why = shipped.why_cut === undefined ? 'an earlier release held it' : shipped.why_cut;
  return {
    job,
    isLive: false,
    whyInterrupted: why,
    sinceMs: shipped.scanned_ms,
    named,
    removed,
    cleared,
    outputs,
    stage: why === null ? 'done' : 'interrupted',
  };
}

/** @param round the outcome of the round that has applied the pack; null if none was needed */
function resultOf(
  { job, node_name: name }: ShippedJob,
  pack: ChangePack | null,
  round: RoundOutcome | null,
  earlierNotices: readonly string[],
): ReturnResult {
  const changes = withLeftThere(round?.changes ?? NO_CHANGES, pack);
  const notices = [...earlierNotices, ...(round?.notices ?? [])];
  const result = { changes, notices, noticeFacts: round?.noticeFacts };
  if (round?.missing != null) return { ...result, ...heldChanges(job, name, round.missing) };

  const problemThere = pack?.problem == null ? null : `${name}: ${pack.problem}`;
  return { ...result, missing: problemThere };
}

function notFetched({ code, message }: FetchRefusal, nodeName: string): PackFailure {
  if (code === 'away') return { code, why: 'that node is unreachable' };
  return { code, why: `${nodeName} did not send them (${message})` };
}

function endUnknownError({ job, node_name: name }: ShippedJob): MeshError {
  const unknown = `what job ${job} changed on ${name} is not known here yet: ${name} tells it when it is back and the job has ended`;
  return new MeshError('job_unreachable', `${unknown}; nothing was changed`);
}

function notHereError({ job, node_name: name }: ShippedJob, brought: PackOutcome): MeshError {
  if (isFailure(brought) && brought.code === 'away') {
    const away = `what job ${job} changed is on ${name}, which is unreachable; nothing was changed`;
    return new MeshError('job_unreachable', away);
  }

  const why = isFailure(brought) ? brought.why : brought.missing;
  return new MeshError('io', `what job ${job} changed on ${name} is not here: ${why}`);
}

const isAllHome = ({ hasPending, missing }: RoundOutcome): boolean =>
  !hasPending && missing === null;

/** Adds to the changes what the executor has kept out of its pack. */
function withLeftThere(changes: Changes, pack: ChangePack | null): Changes {
  if (pack === null) return changes;
  const left = new Map([...changes.left_there, ...pack.left_there].map((one) => [one.path, one]));
  const more = { ...NONE_OMITTED, ...changes.more, left_there: pack.left_more };
  return cappedChanges({ ...changes, left_there: [...left.values()], more });
}
