// Takes one job from its lease to its start:
//
// 1. Scan the project, if the last scan is too old.
// 2. Ask the executor for a tree, and wait for its grant or guess it (tree-grants.ts).
// 3. Decide what is sent (start-plan.ts), fill the tree by a round, and say so (hand-over.ts).
// 4. Wait until the executor has installed the dependencies that were not sent, and tell the
//    scheduler (start-results.ts).
import {
  formatDuration,
  type JobId,
  MeshError,
  messageOf,
  ok,
  type RecentMap,
  unreachable,
} from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { pause } from '../../../platform/pause.ts';
import { reportAndAnnounceIfBlocked } from '../../../platform/files/user-files.ts';
import {
  type PrepareStep,
  SHARED_TREE,
  type TreeMessageOf,
} from '../../../protocol/sync/tree-session.ts';
import {
  preventsStart,
  type RoundFault,
  type RoundOutcome,
  type TreeTerms,
} from '../../thread/origin-interface.ts';
import { fullQuotaNotice } from '../full-quotas.ts';
import { reportRemoved, reportRemovedAhead } from '../removed-work-trees.ts';
import { type Comparison, failedInstallNotice } from '../installs/installs.ts';
import { withPnpmStore } from '../installs/pnpm-store.ts';
import { withSecretsHint } from '../installs/secrets-hint.ts';
import type { JobProject } from '../job-project.ts';
import type { Demand } from '../round-request.ts';
import { treeIdOf, type TreeJob } from '../tree-jobs.ts';
import { mayStayHere } from '../wrong-clocks.ts';
import { isTakenByComparison, needsSnapshot, type WantedTree } from './compared-runs.ts';
import {
  arrangeShortcuts,
  isReadyOnceFilled,
  mayStartDuringRebase,
  noticesOfRound,
} from './hand-over.ts';
import { whyOutputsAreRefused } from './linked-outputs.ts';
import { syncOtherTrees } from './other-trees.ts';
import type { RepeatedNotices } from './repeated-notices.ts';
import { announceInstall, planStart } from './start-plan.ts';
import { type ProgressNews, SIGN_OF_LIFE, StartProgress } from './start-progress.ts';
import { failureForScheduler, noteInRegistry, takeNoticesOfProject } from './start-results.ts';
import type {
  JobStartsOptions,
  LeasedJob,
  SentFiles,
  StartMessage,
  TreeGrant,
} from './start-types.ts';
import { AwaitedGrant, type LastGrants } from './tree-grants.ts';
import { asGranted, needsPrivateTree, treeJobOf, treeMessageOf } from './tree-request.ts';

/** How long an install may go on without a new line: as long as executors let a step run. */
const PREPARE_STALL_MS_MAX = 35 * 60_000;
const COMPARISON_POLL_MS = 250;
const IN_COMPARISON = 'its copy of the project is in use by a comparison';
const ONLY_GIT = 'Until then that node gets no files, and only git and shells start there';

export interface SharedByStarts {
  /** The start of each job that is under way. A start that was ended or replaced is not listed. */
  readonly starts: Map<JobId, JobStart>;
  /** By tree, the round under way that restores the sources which an install has changed. */
  readonly roundsAfterInstall: Map<string, Promise<RoundOutcome>>;
  readonly lastGrants: LastGrants;
  /**
   * The jobs that were started without waiting for `ws.ready`. If such a job is placed again, it
   * does wait, so that it gets the executor's error.
   */
  readonly startedEarly: RecentMap<JobId, true>;
  /**
   * The pairs of a job and a node that it has skipped once, because the node's tree was outdated.
   */
  readonly passedOver: RecentMap<string, true>;
  readonly recurringNotices: RepeatedNotices;
}

type Stage =
  | { readonly name: 'scanning' }
  | { readonly name: 'awaiting tree' | 'filling' | 'awaiting ready'; readonly scanned: JobProject };

export class JobStart {
  job: LeasedJob;
  readonly #options: JobStartsOptions;
  readonly #shared: SharedByStarts;
  readonly #progress: StartProgress;
  readonly #abort = new AbortController();
  readonly #grant = new AwaitedGrant(this.#abort.signal);
  #stage: Stage = { name: 'scanning' };
  #installSteps: readonly PrepareStep[] = [];
  /** The install steps with the packages that are installed here, for the executor to compare. */
  #comparison: Comparison | null = null;
  #notices: string[] = [];
  #noticesOfOtherTrees: readonly string[] = [];
  #sent: SentFiles = { files: 0, bytes: 0 };
  /** The terms of the round that has filled the tree. */
  #terms: TreeTerms | null = null;

  constructor(job: LeasedJob, options: JobStartsOptions, shared: SharedByStarts) {
    this.job = job;
    this.#options = options;
    this.#shared = shared;
    this.#progress = new StartProgress(job.grantedAtMs);
  }

  /** Takes the place of any earlier start of the job. */
  begin(): void {
    const { starts } = this.#shared;
    const earlier = starts.get(this.job.key.job);
    if (earlier !== undefined) earlier.#abort.abort();
    starts.set(this.job.key.job, this);
    void reportRemovedAhead(this.job.node, this.#options.registry, this.#options);
    void this.#failOnError(() => this.#scanAndSend());
  }

  receive(message: StartMessage): void {
    switch (message.t) {
      case 'ws.taken':
        return this.#onGranted(message);
      case 'ws.progress':
        if (message.phase !== 'preparing') return this.#reportProgress('syncing', SIGN_OF_LIFE);
        return this.#reportProgress('preparing', message.line);
      case 'ws.ready':
        return void this.#failOnError(() => this.#onReady(message));
      case 'ws.failed':
        return this.#onFailed(message);
      default:
        return unreachable(message);
    }
  }

  giveUp(): void {
    const { key, link } = this.job;
    this.#abort.abort();
    this.#shared.starts.delete(key.job);
    this.#options.jobs.forget(key);
    link.send({ t: 'ws.close', job: key.job, attempt: key.attempt });
  }

  get #isUnderWay(): boolean {
    return this.#shared.starts.get(this.job.key.job) === this;
  }

  async #scanAndSend(): Promise<void> {
    const { key, spec } = this.job;
    const scanned = await this.#options.projects.rescanIfOld(key.job, spec);
    const outputsRefusal = scanned?.ok === true ? await whyOutputsAreRefused(scanned.value) : null;
    if (this.#abort.signal.aborted) return;

    if (outputsRefusal !== null) return this.#fail({ code: 'refused', message: outputsRefusal });
    if (scanned === null)
      return this.#fail({ code: 'busy', message: 'its project is not known any more' });
    if (!scanned.ok) return this.#fail(scanned.error);

    await this.#sendByRound(scanned.value);
  }

  async #sendByRound(asScannedFirst: JobProject): Promise<void> {
    const { pathForSubmitter, receiverOf } = this.#options;
    if (this.job.spec.compared && needsSnapshot(this.#options, this.#wantedTree(asScannedFirst)))
      this.job = { ...this.job, getsSnapshot: true };
    this.#stage = { name: 'awaiting tree', scanned: asScannedFirst };
    this.job.link.send(treeMessageOf(this.job, asScannedFirst, pathForSubmitter));

    if (this.#meetsComparison(asScannedFirst)) await this.#giveWayToComparison(asScannedFirst);
    if (this.#abort.signal.aborted) return;

    const scanned = await this.#fetchFromOtherTrees(asScannedFirst);
    if (scanned === null) return;

    const guess = this.#shared.lastGrants.guess(this.job, scanned, receiverOf);
    if (guess !== null)
      await this.#fillTree(scanned, guess, () => this.#confirmGuess(scanned, guess));

    const grant = await this.#grant.answer;
    if (grant === null || this.#abort.signal.aborted) return;
    // After a right guess the stage has moved on, and no second round is needed.
    if (this.#stage.name !== 'awaiting tree') return;
    this.#stage = { name: 'filling', scanned };
    await this.#fillTree(scanned, grant);
  }

  #wantedTree(scanned: JobProject): WantedTree {
    const { node } = this.job;
    const wantsSameTree = (other: JobStart): boolean =>
      other !== this &&
      other.job.node === node &&
      other.#stage.name !== 'scanning' &&
      other.#stage.scanned.project.key === scanned.project.key &&
      !needsPrivateTree(other.job, other.#stage.scanned);
    const starting = this.#shared.starts.values().filter(wantsSameTree);
    return { node, scanned, starting: starting.map(({ job }) => job).toArray() };
  }

  #meetsComparison(scanned: JobProject): boolean {
    if (needsPrivateTree(this.job, scanned)) return false;
    return isTakenByComparison(this.#options, this.#wantedTree(scanned));
  }

  /**
   * `meshwork compare` is using the tree. A job that can run locally is placed again, and any other
   * waits.
   */
  async #giveWayToComparison(scanned: JobProject): Promise<void> {
    if (this.#canRunHere(scanned)) return this.#fail({ code: 'refused', message: IN_COMPARISON });

    const { signal } = this.#abort;
    while (!signal.aborted && this.#meetsComparison(scanned)) {
      this.#reportProgress('syncing', 'waits until a comparison has ended there');
      await pause(COMPARISON_POLL_MS, signal);
    }
  }

  #canRunHere(scanned: JobProject): boolean {
    const { factsOfNode, self } = this.#options;
    return mayStayHere(scanned) && factsOfNode(self())?.slots !== 0;
  }

  /**
   * Runs a round with every other node that works on the project. That may bring new dependencies
   * home, so what the job is sent is decided afterwards.
   * @returns the project as it is then; null if the start is over
   */
  async #fetchFromOtherTrees(scanned: JobProject): Promise<JobProject | null> {
    const { key, spec, node } = this.job;
    const isShared = !needsPrivateTree(this.job, scanned);
    const ownTree = { projectKey: scanned.project.key, node, isShared };
    const notices = await syncOtherTrees(this.#options, ownTree, scanned.item);
    if (notices === null) return scanned;

    this.#noticesOfOtherTrees = notices;
    const rescanned = (await this.#options.projects.rescanIfOld(key.job, spec)) ?? ok(scanned);
    if (!rescanned.ok) this.#fail(rescanned.error);
    return rescanned.ok && !this.#abort.signal.aborted ? rescanned.value : null;
  }

  /**
   * Waits a while for the executor's answer to `ws.tree`. If that is as guessed, the round that has
   * already begun fills the job's tree.
   */
  async #confirmGuess(scanned: JobProject, guess: TreeGrant): Promise<boolean> {
    if (this.#grant.received === null) await this.#grant.waitAWhile();

    const isRight = this.#grant.isAsGuessed(guess);
    if (isRight && this.#stage.name === 'awaiting tree') this.#stage = { name: 'filling', scanned };
    return isRight;
  }

  #onGranted(grant: TreeGrant): void {
    const { node, nodeName } = this.job;
    const stage = this.#stage;
    const isPrivate = grant.tree !== SHARED_TREE;
    const isAwaited = stage.name === 'awaiting tree' && this.#grant.received === null;
    if (!isAwaited || isPrivate !== needsPrivateTree(this.job, stage.scanned)) {
      const message = `${nodeName} offered a tree that was not asked for`;
      return this.#fail({ code: 'refused', message });
    }

    if (!isPrivate) this.#shared.lastGrants.remember(node, stage.scanned.project, grant);
    this.#grant.receive(grant);
  }

  /**
   * Decides what the job's tree is sent, and runs its round.
   * @param confirmGuess is given if the grant is a guess
   */
  async #fillTree(
    scanned: JobProject,
    grant: TreeGrant,
    confirmGuess?: () => Promise<boolean>,
  ): Promise<void> {
    const receiver = asGranted(this.#options.receiverOf(this.job.node), grant);
    const plan = planStart(this.#options, this.job, scanned, { grant, receiver });
    if (!plan.ok) return this.#fail(plan.error);
    // This replaces the notices of an earlier plan that was based on a wrong guess.
    this.#notices = [...plan.value.notices];
    this.#installSteps = plan.value.installSteps;
    announceInstall(this.#options, this.job, scanned, plan.value);

    if (this.#installSteps.length > 0) await this.#prepareComparison(scanned);
    const terms = await withPnpmStore(plan.value.terms, scanned, this.job.environment);
    const { fault } = await this.#runOwnRound(scanned, terms, confirmGuess);

    // On a guess, the round's first call may arrive before `ws.tree`, which uses another socket.
    // `#sendByRound` then repeats the round.
    const wasTooEarly = fault?.code === 'gone' && confirmGuess !== undefined;
    if (wasTooEarly) this.#stage = { name: 'awaiting tree', scanned };
    if (fault !== null && this.#stage.name === 'filling') this.#fail(fault);
  }

  async #prepareComparison(scanned: JobProject): Promise<void> {
    const { node, environment } = this.job;
    const { installs } = this.#options.projects;
    this.#comparison = await installs.compare(scanned, this.#installSteps, node, environment);
    this.#notices.push(...this.#comparison.notices);
  }

  #runOwnRound(
    scanned: JobProject,
    terms: TreeTerms,
    confirmGuess?: () => Promise<boolean>,
  ): Promise<RoundOutcome> {
    const { signal } = this.#abort;
    const starting: Demand['starting'] = {
      job: this.job.key.job,
      isCompared: this.job.spec.compared,
      isNamedTest: scanned.isNamedTest,
      onProgress: (progress) => this.#reportProgress('syncing', progress),
      onRoundEnded: (outcome) =>
        void this.#failOnError(async () => this.#onRoundEnded(terms, outcome)),
      confirmGuess,
    };
    return reportAndAnnounceIfBlocked(
      () => this.#options.rounds.run({ terms, why: 'start', item: scanned.item, starting, signal }),
      scanned.project.root,
      {
        report: (text) => this.#reportProgress('syncing', text),
        announce: (text) => this.#options.announce(this.job.key.job, text),
      },
    );
  }

  /** Stores what later rounds need of the job, and hands the tree over to the executor. */
  #onRoundEnded(terms: TreeTerms, outcome: RoundOutcome): void {
    if (this.#stage.name !== 'filling' || preventsStart(outcome.fault)) return;
    const { scanned } = this.#stage;
    const { rounds, jobs } = this.#options;
    if (outcome.missedForClock !== undefined && mayStayHere(scanned))
      return this.#avoidForClock(scanned, outcome.missedForClock);
    if (outcome.refusalOfTests !== undefined && scanned.isNamedTest === true)
      return this.#fail({ code: 'refused', message: outcome.refusalOfTests });

    if (outcome.fault?.isRebaseThere && !mayStartDuringRebase(this.job, scanned))
      return this.#fail({ code: 'refused', message: `${outcome.fault.message}. ${ONLY_GIT}` });

    const otherJobs = rounds.jobsIn(terms);
    // A run of `compare` still has changes in the tree that this round could not shelve, as when
    // that run was lost and goes on.
    if (otherJobs.some(({ isCompared }) => isCompared === true))
      return this.#fail({ code: 'refused', message: outcome.fault?.message ?? IN_COMPARISON });

    const notices = noticesOfRound(terms, outcome, otherJobs);
    const isOutdated = outcome.isTreeOutdated === true || outcome.fault !== null;
    if (isOutdated && this.#mayPassOverNode) return this.#passOverNode(scanned, notices);

    this.#notices.push(...notices);
    this.#sent = outcome.sent;
    this.#terms = terms;

    const isPreparing = this.#installSteps.length > 0;
    const treePath = this.#grant.received?.real_path;
    const record = { ...treeJobOf(this.job, scanned, terms, outcome), isPreparing, treePath };
    const { durable: runsInBackground } = this.job.spec;
    try {
      jobs.add(record, { mustFlush: runsInBackground });
    } catch (error) {
      return this.#fail({ code: 'refused', message: `on this machine, ${messageOf(error)}` });
    }

    this.#stage = { name: 'awaiting ready', scanned };
    const isAloneInTree = otherJobs.length === 0;
    this.#sendFilled(scanned, record, isAloneInTree);
  }

  /** A job skips a node only once. If it is given that node again, it has no other. */
  get #mayPassOverNode(): boolean {
    const { key, node, spec } = this.job;
    return spec.target.kind !== 'node' && !this.#shared.passedOver.has(`${key.job} ${node}`);
  }

  /**
   * Has the job placed again, since the node lacks its newest files. Later jobs try the node anew:
   * most causes last only a moment, and only a round can see that one has ended.
   */
  #passOverNode(scanned: JobProject, notices: readonly string[]): void {
    const { key, node, nodeName } = this.job;
    const { announce } = this.#options;
    const message = 'it does not have the newest files of the project';
    announce(key.job, `${nodeName} is avoided, since ${message}`, 'if placed again');
    for (const notice of notices) announce(key.job, notice);

    if (this.#canRunHere(scanned)) return this.#fail({ code: 'refused', message });
    this.#shared.passedOver.set(`${key.job} ${node}`, true);
    this.#fail({ code: 'busy', message }, { isAvoided: true });
  }

  #avoidForClock(scanned: JobProject, why: string): void {
    const { key, node, nodeName } = this.job;
    this.#options.projects.wrongClocks.note(scanned, node, why);
    this.#options.announce(key.job, `${nodeName} is avoided for a while: ${why}; set the clocks`);
    this.#fail({ code: 'refused', message: why });
  }

  #sendFilled(scanned: JobProject, record: TreeJob, isAloneInTree: boolean): void {
    const { link } = this.job;
    const { job, attempt } = record;
    const { rounds, onStarted } = this.#options;
    const { startedEarly } = this.#shared;

    const mayStartEarly =
      isReadyOnceFilled(scanned, this.#installSteps, this.#sent) && !startedEarly.has(job);
    const startsIn = mayStartEarly ? this.#grant.received?.cwd : undefined;
    const shortcuts = arrangeShortcuts(rounds.openChannel(link), record, isAloneInTree, startsIn);

    const steps = this.#comparison?.steps ?? [];
    link.send({ t: 'ws.filled', job, attempt, prepare: [...steps], ...shortcuts });
    onStarted();
    if (shortcuts.starts_in === undefined) return;

    startedEarly.set(job, true);
    this.#finish({ cwd: shortcuts.starts_in, notices: [], package_notices: [] });
  }

  /** Passes progress on at a limited rate, and fails a start whose executor has stalled. */
  #reportProgress(phase: 'syncing' | 'preparing', news: ProgressNews): void {
    const progress = this.#progress;
    if (phase === 'syncing' && progress.wasJustUpdated) return;
    progress.update(news);

    // A round that fills the tree has a time limit of its own.
    if (this.#stage.name !== 'filling' && progress.unchangedForMs > PREPARE_STALL_MS_MAX) {
      const message = `nothing has moved there for ${formatDuration(PREPARE_STALL_MS_MAX)}`;
      return this.#fail({ code: 'busy', message });
    }
    const detail = progress.detail(this.#nodeAhead());
    const leftMs = this.#sendingLeftMs();
    const estimate = leftMs === null ? {} : { leftMs };
    this.#options.post({ kind: 'sync_progress', ...this.job.key, phase, detail, ...estimate });
  }

  /**
   * How long the project's present round should still take. The job waits for that round, even if
   * it is another job's.
   */
  #sendingLeftMs(): number | null {
    const stage = this.#stage;
    if (stage.name !== 'awaiting tree' && stage.name !== 'filling') return null;
    return this.#options.rounds.sendingLeftMs(stage.scanned.project);
  }

  /** The name of another node whose round must end before this job's tree can be filled. */
  #nodeAhead(): string | null {
    const stage = this.#stage;
    if (stage.name !== 'awaiting tree' && stage.name !== 'filling') return null;
    const inRound = this.#options.rounds.nodeInRound(stage.scanned.project);
    return inRound === null || inRound.node === this.job.node ? null : inRound.nodeName;
  }

  /**
   * Finishes the start. If the node has run an install, a round first restores the sources that it
   * has changed, and all jobs that shared the install wait for that round.
   */
  async #onReady(ready: TreeMessageOf<'ws.ready'>): Promise<void> {
    const { jobs, rounds } = this.#options;
    const { roundsAfterInstall } = this.#shared;
    const record = jobs.get(this.job.key);
    if (record?.isPreparing !== true) return this.#finish(ready);

    const tree = treeIdOf(record.terms);
    if (ready.has_run === true && record.returns)
      roundsAfterInstall.set(tree, rounds.run({ terms: record.terms, why: 'installed' }));
    const round = roundsAfterInstall.get(tree);
    const fault = (await round)?.fault ?? null;
    if (roundsAfterInstall.get(tree) === round) roundsAfterInstall.delete(tree);

    if (!this.#isUnderWay) return;
    if (fault !== null && preventsStart(fault)) return this.#fail(fault);
    jobs.update(record, { isPreparing: false });
    this.#finish(ready);
  }

  /** Tells the scheduler that the tree is ready, so that it may start the command. */
  #finish(
    ready: Pick<
      TreeMessageOf<'ws.ready'>,
      'cwd' | 'notices' | 'package_notices' | 'is_link_pending'
    >,
  ): void {
    if (this.#stage.name !== 'awaiting ready') return;
    const { scanned } = this.#stage;
    const { cwd, notices, package_notices: packageNotices, is_link_pending: isLinkPending } = ready;
    const { key, node, grantedAtMs } = this.job;
    const { log, notify, post, registry, projects } = this.#options;

    this.#shared.starts.delete(key.job);
    log.info('project sent', { job: key.job, node, ms: Math.round(nowMs() - grantedAtMs) });
    const ownNotices = [
      ...takeNoticesOfProject(this.#shared.recurringNotices, this.job, scanned),
      ...this.#noticesOfOtherTrees,
      ...this.#notices,
    ];
    notify(key.job, [...ownNotices, ...notices], this.#sent, packageNotices, isLinkPending);
    this.#comparison?.noteAccepted();
    projects.fullQuotas.noteSent(node, scanned.project.key, this.#sent.bytes);
    post({ kind: 'synced', ...key, cwd });

    // The registry is written last: it only speeds up the next job, and this command should not
    // wait for the disk.
    noteInRegistry(registry, node, scanned, this.#installSteps);
    if (this.#terms !== null) projects.siblingCopies.noteFilled(scanned, this.#terms);
    void reportRemoved(registry, this.#options);
  }

  #onFailed({ code, message, differs }: TreeMessageOf<'ws.failed'>): void {
    const stage = this.#stage;
    if (differs === true) this.#comparison?.noteDifference(message);
    if (code !== 'prepare_failed' || stage.name === 'scanning')
      return this.#fail({ code, message });
    void this.#failOnError(() => this.#onInstallFailed(stage.scanned, message));
  }

  async #onInstallFailed(scanned: JobProject, output: string): Promise<void> {
    const { key, environment, spec, nodeName } = this.job;
    const variables = { own: environment, sent: spec.env };
    const message = await withSecretsHint(output, this.#installSteps, scanned, variables);

    const [firstLine = ''] = message.split('\n');
    this.#comparison?.noteFailure(firstLine);
    // The notice is for a job that is placed again. One that has no other node fails, and its error
    // says why.
    const notice = failedInstallNotice(nodeName, firstLine, spec);
    this.#options.announce(key.job, notice, 'if placed again');
    this.#fail({ code: 'prepare_failed', message });
  }

  /** Ends the start and tells the scheduler. */
  #fail(fault: RoundFault, more?: { readonly isAvoided: true }): void {
    if (!this.#isUnderWay) return;
    const { key, node } = this.job;
    const { log, post } = this.#options;

    this.giveUp();
    log.info('files were not sent', { job: key.job, node, code: fault.code, why: fault.message });
    if (fault.code === 'quota') this.#noteFullQuota();
    post({ ...failureForScheduler(key, fault), ...more });
  }

  #noteFullQuota(): void {
    if (this.#stage.name === 'scanning') return;
    const { key, spec, node, nodeName } = this.job;
    this.#options.projects.fullQuotas.noteRefused(node, this.#stage.scanned.project.key);
    // A job that names its node fails, and its error says why.
    if (spec.target.kind !== 'node') this.#options.announce(key.job, fullQuotaNotice(nodeName));
  }

  async #failOnError(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (!(error instanceof MeshError))
        this.#options.log.error('files cannot be sent', { error: messageOf(error) });
      this.#fail({ code: 'busy', message: messageOf(error) });
    }
  }
}
