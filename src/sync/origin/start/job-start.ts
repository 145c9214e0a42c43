// Takes one job from its lease to its start:
//
// 1. Scan the project, if the last scan is too old.
// 2. Ask the executor for a tree (`ws.tree`), which it grants (`ws.taken`).
// 3. Fill the tree by a round, and say so (`ws.filled`).
// 4. Wait until the executor has installed the dependencies that were not sent (`ws.ready`).
import {
  attemptName,
  formatDuration,
  type JobId,
  MeshError,
  messageOf,
  ok,
  type RecentMap,
  type Result,
  unreachable,
} from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { waitUpTo } from '../../../platform/pause.ts';
import { reportIfBlocked } from '../../../platform/user-files.ts';
import { reasonOf } from '../../../protocol/refusal-reasons.ts';
import {
  type PrepareStep,
  SHARED_TREE,
  type TreeMessageOf,
} from '../../../protocol/sync/tree-session.ts';
import { isBeforeProtocol4 } from '../../../protocol/version.ts';
import type { PrepareRefusal } from '../../rules/prepare-steps.ts';
import type { Receiver } from '../../rules/sent-dependencies.ts';
import {
  preventsStart,
  type RoundFault,
  type RoundOutcome,
  type TreeTerms,
  wantedAhead,
} from '../../thread/origin-interface.ts';
import { reportRemoved } from '../gone-projects.ts';
import {
  installFingerprint,
  keptInstallNotices,
  unpreparedNotice,
} from '../installs/install-plan.ts';
import type { Comparison } from '../installs/installs.ts';
import { withSecretsHint } from '../installs/secrets-hint.ts';
import {
  dependenciesTo,
  type JobProject,
  linkedRepositoryOf,
  stepsBeforeCommand,
} from '../job-project.ts';
import type { Demand } from '../round-request.ts';
import { treeIdOf, type TreeJob } from '../tree-jobs.ts';
import { unsyncedNotices } from '../unsynced-paths.ts';
import { whyOutputsAreRefused } from './linked-outputs.ts';
import { syncOtherTrees } from './other-trees.ts';
import type { RepeatedNotices } from './repeated-notices.ts';
import { type ProgressNews, SIGN_OF_LIFE, StartProgress } from './start-progress.ts';
import type {
  JobStartsOptions,
  LeasedJob,
  OldStarter,
  SentFiles,
  StartMessage,
  TreeGrant,
} from './start-types.ts';
import {
  asGranted,
  buildsToCopy,
  isSameGrant,
  needsPrivateTree,
  treeJobOf,
  treeMessageOf,
  treeRequestOf,
  treeTermsOf,
  usualGrant,
  withheldOf,
} from './tree-request.ts';

/** How long an install may go on without a new line: as long as executors let a step run. */
const PREPARE_STALL_MS_MAX = 35 * 60_000;
/**
 * An install that takes this long to fail, as without a network, is remembered, so that not every
 * job retries it.
 */
const COSTLY_FAILURE_MS = 20_000;
/**
 * A round begun on a guess (`#guessGrant`) blocks the project's other rounds, so it waits only so
 * long for `ws.taken`.
 */
const GUESS_MS_MAX = 2000;
/**
 * With more sent files the job awaits `ws.ready`, since git's index refresh there may outlast a
 * start's timeout.
 */
const EARLY_START_FILES_MAX = 4096;
/** After these faults the scheduler may try the same node again. */
const TRANSIENT_CODES = new Set<RoundFault['code']>([
  'busy',
  'io',
  'expired',
  'unknown',
  'away',
  'gone',
  'unstable',
]);

/** What all starts of a daemon have in common. */
export interface SharedByStarts {
  /** The start of each job that is under way. A start that was ended or replaced is not listed. */
  readonly starts: Map<JobId, JobStart>;
  /** By tree, the round under way that restores the sources which an install has changed. */
  readonly roundsAfterInstall: Map<string, Promise<RoundOutcome>>;
  /** What each node last answered for a project's shared tree. */
  readonly lastGrants: RecentMap<string, TreeGrant>;
  /**
   * The jobs that were started without waiting for `ws.ready`. If one is placed again, it waits,
   * so that it gets the executor's error.
   */
  readonly startedEarly: RecentMap<JobId, true>;
  readonly recurringNotices: RepeatedNotices;
}

type Stage =
  | { readonly name: 'scanning' }
  | { readonly name: 'awaiting tree' | 'filling' | 'awaiting ready'; readonly scanned: JobProject };

export class JobStart {
  readonly job: LeasedJob;
  readonly #options: JobStartsOptions;
  readonly #shared: SharedByStarts;
  readonly #progress: StartProgress;
  readonly #abort = new AbortController();
  #stage: Stage = { name: 'scanning' };
  #grant: TreeGrant | null = null;
  #resolveGrant: (grant: TreeGrant | null) => void = () => undefined;
  /** What the executor runs before the command, to install the dependencies that are not sent. */
  #installSteps: readonly PrepareStep[] = [];
  /** The install steps with the packages that are installed here, for the executor to compare. */
  #comparison: Comparison | null = null;
  /** What the job's client is told when the tree is ready. */
  #notices: string[] = [];
  #noticesOfOtherTrees: readonly string[] = [];
  #sent: SentFiles = { files: 0, bytes: 0 };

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

  get #isOldExecutor(): boolean {
    return this.#options.old?.isOld(this.job.link) === true;
  }

  async #scanAndSend(): Promise<void> {
    const { key, spec, link } = this.job;
    const { projects, old } = this.#options;
    const scanned = await projects.rescanIfOld(key.job, spec);
    const outputsRefusal = scanned?.ok === true ? await whyOutputsAreRefused(scanned.value) : null;
    if (this.#abort.signal.aborted) return;

    if (outputsRefusal !== null) return this.#fail({ code: 'refused', message: outputsRefusal });
    if (scanned === null)
      return this.#fail({ code: 'busy', message: 'its project is not known any more' });
    if (!scanned.ok) return this.#fail(scanned.error);

    if (old?.isOld(link) === true) await this.#sendToOldExecutor(scanned.value, old);
    else await this.#sendByRound(scanned.value);
  }

  async #sendByRound(asScannedFirst: JobProject): Promise<void> {
    const answer = this.#askForTree(asScannedFirst);
    const scanned = await this.#fetchFromOtherTrees(asScannedFirst);
    if (scanned === null) return;

    const guess = this.#guessGrant(scanned);
    if (guess !== null)
      await this.#fillTree(scanned, guess, () => this.#confirmGuess(scanned, guess, answer));

    const grant = await answer;
    if (grant === null || this.#abort.signal.aborted) return;
    // After a right guess the stage has moved on, and no second round is needed.
    if (this.#stage.name !== 'awaiting tree') return;
    this.#stage = { name: 'filling', scanned };
    await this.#fillTree(scanned, grant);
  }

  /**
   * Runs a round with every other node that works on the project. That may bring new dependencies
   * home, so what the job is sent is decided afterwards.
   * @returns the project as it is then; null if the start is over
   */
  async #fetchFromOtherTrees(scanned: JobProject): Promise<JobProject | null> {
    const { key, spec, node } = this.job;
    const isShared = !needsPrivateTree(spec, scanned);
    const own = { projectKey: scanned.project.key, node, isShared };
    const notices = await syncOtherTrees(this.#options, own, scanned.item);
    if (notices === null) return scanned;

    this.#noticesOfOtherTrees = notices;
    const now = (await this.#options.projects.rescanIfOld(key.job, spec)) ?? ok(scanned);
    if (!now.ok) this.#fail(now.error);
    return now.ok && !this.#abort.signal.aborted ? now.value : null;
  }

  /** Resolves with null if the start is aborted before the executor answers. */
  #askForTree(scanned: JobProject): Promise<TreeGrant | null> {
    this.#stage = { name: 'awaiting tree', scanned };
    this.job.link.send(treeMessageOf(this.job, scanned, this.#options.pathForSubmitter));
    return new Promise((resolve) => {
      this.#resolveGrant = resolve;
      this.#abort.signal.addEventListener('abort', () => resolve(null));
    });
  }

  /**
   * Guesses the answer `ws.taken`, so that the round's first call can be sent together with
   * `ws.tree`. Null if a wrong guess would have visible effects: if an install would be announced,
   * or if the items of a batch share the round. There is also no guess for a private tree, a
   * project of several folders, or an older node.
   */
  #guessGrant(scanned: JobProject): TreeGrant | null {
    const { spec, link, node } = this.job;
    const { project, item } = scanned;
    const isPlain =
      !needsPrivateTree(spec, scanned) && item === undefined && project.parts === undefined;
    if (!isPlain || isBeforeProtocol4(link)) return null;

    const guess = this.#shared.lastGrants.get(`${node} ${project.key}`) ?? usualGrant(link);
    const { prepare: steps } = dependenciesTo(this.#receiverOf(guess), scanned);
    return steps.ok && steps.value.length === 0 ? guess : null;
  }

  /** Waits a while for the grant. If it is as guessed, the round under way fills the job's tree. */
  async #confirmGuess(
    scanned: JobProject,
    guess: TreeGrant,
    answer: Promise<TreeGrant | null>,
  ): Promise<boolean> {
    if (this.#grant === null) await waitUpTo(answer, GUESS_MS_MAX);
    const isRight = this.#grant !== null && isSameGrant(this.#grant, guess);
    if (isRight && this.#stage.name === 'awaiting tree') this.#stage = { name: 'filling', scanned };
    return isRight;
  }

  /** Describes the executor, if it can be sent installed dependencies as files. */
  #receiverOf(grant: TreeGrant): Receiver | null {
    return asGranted(this.#options.receiverOf(this.job.node), grant);
  }

  #onGranted(grant: TreeGrant): void {
    const { spec, node, nodeName } = this.job;
    const stage = this.#stage;
    const isPrivate = grant.tree !== SHARED_TREE;
    const isAwaited = stage.name === 'awaiting tree' && this.#grant === null;
    if (!isAwaited || isPrivate !== needsPrivateTree(spec, stage.scanned)) {
      const message = `${nodeName} offered a tree that was not asked for`;
      return this.#fail({ code: 'refused', message });
    }

    if (!isPrivate) this.#shared.lastGrants.set(`${node} ${stage.scanned.project.key}`, grant);
    this.#grant = grant;
    this.#resolveGrant(grant);
  }

  async #sendToOldExecutor(scanned: JobProject, old: OldStarter): Promise<void> {
    const { spec, link, nodeName } = this.job;
    const { signal } = this.#abort;
    if (spec.sync?.live === true) {
      const remedy = `install the newest meshwork on ${nodeName}, or leave out --live`;
      return this.#fail({ code: 'refused', message: `--live needs a newer node: ${remedy}` });
    }

    this.#stage = { name: 'filling', scanned };
    const receiverOfDependencies = null;
    const planned = this.#planSending(scanned, usualGrant(link), receiverOfDependencies);
    if (!planned.ok) return this.#fail(planned.error);
    // A node of protocol 1 accepts no ignored files. One of protocol 2 gives a job without them a
    // tree of its own.
    const sendsOnlySources = link.protocol === 1 || planned.value.isSecondCopy;
    const terms = sendsOnlySources ? { ...planned.value, budget: null } : planned.value;

    const own = { projectKey: scanned.project.key, node: terms.node, isShared: true };
    this.#noticesOfOtherTrees = (await syncOtherTrees(this.#options, own, scanned.item)) ?? [];
    if (signal.aborted) return;

    await old.send({
      wish: treeRequestOf(this.job, scanned, this.#installSteps, this.#options.pathForSubmitter),
      terms,
      spec,
      scanned,
      link,
      signal,
      withheld: withheldOf(scanned),
      onProgress: (progress) => this.#reportProgress('syncing', progress),
      onRoundEnded: ({ fault, startNotices, notices }) => {
        if (fault !== null) return this.#fail(fault);
        this.#notices.push(...startNotices, ...notices);
        this.#stage = { name: 'awaiting ready', scanned };
      },
      onWanted: (sent) => {
        this.#sent = sent;
      },
    });
  }

  /**
   * Decides what this tree is sent and what its node installs, announces the install, and drops the
   * notices of an earlier plan. It fails if dependencies can be neither sent nor installed.
   */
  #planSending(
    scanned: JobProject,
    grant: TreeGrant,
    receiver: Receiver | null,
  ): Result<TreeTerms, PrepareRefusal> {
    const { node, nodeName } = this.job;
    const { prepare: stepsOrRefusal, ...sending } = dependenciesTo(receiver, scanned);
    if (!stepsOrRefusal.ok) return stepsOrRefusal;

    const neededSteps = stepsOrRefusal.value;
    // An older node runs the steps in any case, since it learns only from them which folders it has
    // to leave alone.
    this.#installSteps = this.#isOldExecutor
      ? neededSteps
      : stepsBeforeCommand(scanned, neededSteps);
    this.#announceInstall(scanned, neededSteps);

    const isOtherPlatform = !this.#options.hasThisPlatform(node);
    const terms = treeTermsOf(this.job, scanned, {
      grant,
      isOtherPlatform,
      sending,
      steps: [...neededSteps, ...scanned.stepsOnDemand],
    });
    const notice = `${nodeName} has another platform, so it does not get what \`[ship] ignored\` names`;
    const withholdsIgnored = terms.scan.isForOtherPlatform === true;
    this.#notices = withholdsIgnored ? [notice] : [];
    return ok(terms);
  }

  /** Tells the user which new steps the node will run, or that a shell starts without them. */
  #announceInstall(scanned: JobProject, needed: readonly PrepareStep[]): void {
    const { key, spec, node, nodeName } = this.job;
    const { projects, announce } = this.#options;
    for (const notice of projects.installNotices(scanned, node, nodeName, this.#installSteps))
      announce(key.job, notice);

    const isShellWithoutInstall = spec.shell === true && this.#installSteps.length === 0;
    if (
      isShellWithoutInstall &&
      projects.installNotices(scanned, node, nodeName, needed).length > 0
    )
      announce(key.job, unpreparedNotice(nodeName, needed));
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
    const terms = this.#planSending(scanned, grant, this.#receiverOf(grant));
    if (!terms.ok) return this.#fail(terms.error);

    if (this.#installSteps.length > 0) await this.#prepareComparison(scanned);
    const { fault } = await this.#runOwnRound(scanned, terms.value, confirmGuess);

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
      onProgress: (progress) => this.#reportProgress('syncing', progress),
      onRoundEnded: (outcome) =>
        void this.#failOnError(async () => this.#onRoundEnded(terms, outcome)),
      confirmGuess,
    };
    return reportIfBlocked(
      () => this.#options.rounds.run({ terms, why: 'start', item: scanned.item, starting, signal }),
      scanned.project.root,
      (text) => this.#reportProgress('syncing', text),
    );
  }

  /** Stores what later rounds need of the job, and hands the tree over to the executor. */
  #onRoundEnded(terms: TreeTerms, outcome: RoundOutcome): void {
    if (this.#stage.name !== 'filling' || preventsStart(outcome.fault)) return;
    const { scanned } = this.#stage;
    const { rounds, jobs } = this.#options;

    const isAloneInTree = rounds.jobsIn(terms).length === 0;
    this.#notices.push(...olderFilesNotices(terms, outcome), ...outcome.startNotices);
    this.#notices.push(...keptInstallNotices(terms, rounds.jobsIn(terms)));
    if (isAloneInTree) this.#notices.push(...outcome.notices);
    this.#sent = outcome.sent;

    const isPreparing = this.#installSteps.length > 0 && !this.#isOldExecutor;
    const record = { ...treeJobOf(this.job, scanned, terms, outcome), isPreparing };
    const { durable: runsInBackground } = this.job.spec;
    try {
      jobs.add(record, { mustFlush: runsInBackground });
    } catch (error) {
      return this.#fail({ code: 'refused', message: `on this machine, ${messageOf(error)}` });
    }

    this.#stage = { name: 'awaiting ready', scanned };
    this.#sendFilled(scanned, record, isAloneInTree);
  }

  /** Sends `ws.filled`, and finishes the start at once if it need not wait for `ws.ready`. */
  #sendFilled(scanned: JobProject, record: TreeJob, isAloneInTree: boolean): void {
    const { link } = this.job;
    const { job, attempt } = record;
    const shortcuts = isBeforeProtocol4(link)
      ? {}
      : this.#arrangeShortcuts(scanned, record, isAloneInTree);
    const steps = this.#comparison?.steps ?? [];
    link.send({ t: 'ws.filled', job, attempt, prepare: [...steps], ...shortcuts });
    this.#options.onStarted();
    if (shortcuts.starts_in === undefined) return;

    this.#shared.startedEarly.set(job, true);
    this.#finish({ cwd: shortcuts.starts_in, notices: [] });
  }

  /** Makes the fields of `ws.filled` that save waits, and has the channel expect `last_look`. */
  #arrangeShortcuts(
    scanned: JobProject,
    record: TreeJob,
    isAloneInTree: boolean,
  ): Partial<TreeMessageOf<'ws.filled'>> {
    const { job, terms, outputs, returns } = record;
    const channel = this.#options.rounds.openChannel(this.job.link);
    const mustAwaitReady =
      this.#installSteps.length > 0 ||
      buildsToCopy(scanned).length > 0 ||
      this.#sent.files > EARLY_START_FILES_MAX ||
      this.#shared.startedEarly.has(job);
    // Jobs that run side by side share their rounds.
    const hasOwnRound = returns && isAloneInTree && terms.batch === undefined;

    return {
      // The tree counts as filled once the executor has served this call.
      after_call: channel.lastOpenCall,
      starts_in: mustAwaitReady ? undefined : this.#grant?.cwd,
      // The executor scans the tree unasked when the job ends.
      last_look: hasOwnRound
        ? { call: channel.expect(attemptName(record)), outputs, wanted: wantedAhead(terms) }
        : undefined,
    };
  }

  /** Passes progress on at a limited rate, and fails a start whose executor has stalled. */
  #reportProgress(phase: 'syncing' | 'preparing', news: ProgressNews): void {
    const progress = this.#progress;
    if (phase === 'syncing' && progress.wasJustUpdated) return;
    progress.update(news);

    if (this.#stage.name !== 'filling' && progress.unchangedForMs > PREPARE_STALL_MS_MAX) {
      const message = `nothing has moved there for ${formatDuration(PREPARE_STALL_MS_MAX)}`;
      return this.#fail({ code: 'busy', message });
    }
    this.#options.post({ kind: 'sync_progress', ...this.job.key, phase, detail: progress.detail });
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
  #finish(ready: Pick<TreeMessageOf<'ws.ready'>, 'cwd' | 'notices' | 'package_notices'>): void {
    if (this.#stage.name !== 'awaiting ready') return;
    const { scanned } = this.#stage;
    const { cwd, notices, package_notices: onPackages } = ready;
    const { key, node, grantedAtMs } = this.job;
    const { log, notify, post } = this.#options;

    this.#shared.starts.delete(key.job);
    log.info('project sent', { job: key.job, node, ms: Math.round(nowMs() - grantedAtMs) });
    const own = [
      ...this.#noticesOfProject(scanned),
      ...this.#noticesOfOtherTrees,
      ...this.#notices,
    ];
    notify(key.job, [...own, ...notices], this.#sent, onPackages);
    this.#comparison?.noteAccepted();
    post({ kind: 'synced', ...key, cwd });

    // The registry is written last: it only speeds up the next job, and this command should not
    // wait for the disk.
    this.#updateRegistry(scanned);
  }

  #noticesOfProject(scanned: JobProject): string[] {
    const { key, spec } = this.job;
    const { project, survey } = scanned;
    const recurring = this.#shared.recurringNotices.takeDue(
      key.job,
      spec.command,
      project.key,
      survey.recurring,
      nowMs(),
    );
    return [...survey.notices, ...recurring, ...unsyncedNotices(scanned)];
  }

  #updateRegistry({ project, survey, containers }: JobProject): void {
    const { node } = this.job;
    const { registry } = this.#options;
    registry.noteSent(project, node, linkedRepositoryOf(survey));
    if (this.#installSteps.length > 0)
      registry.notePrepared(project, installFingerprint(node, this.#installSteps));
    if (containers !== null) registry.noteContainers(project, node, containers);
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
    const { environment, spec, grantedAtMs } = this.job;
    const variables = { own: environment, sent: spec.env };
    const message = await withSecretsHint(output, this.#installSteps, scanned, variables);

    const [firstLine = ''] = message.split('\n');
    if (nowMs() - grantedAtMs > COSTLY_FAILURE_MS) this.#comparison?.noteDifference(firstLine);
    this.#fail({ code: 'prepare_failed', message });
  }

  /** Ends the start and tells the scheduler. */
  #fail({ code, message }: RoundFault): void {
    if (!this.#isUnderWay) return;
    const { key, node } = this.job;
    this.giveUp();
    this.#options.log.info('files were not sent', { job: key.job, node, code, why: message });

    // A package manager's output is shown in full. The schema of `ws.failed` already limits its
    // size.
    const shortened = reasonOf(code === 'needs_prepare' ? 'needs_prepare' : 'sync', message);
    const reason =
      code === 'prepare_failed' ? ({ code: 'sync', text: message } as const) : shortened;
    this.#options.post({ kind: 'sync_failed', ...key, reason, final: !TRANSIENT_CODES.has(code) });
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

const olderFilesNotices = ({ nodeName }: TreeTerms, { fault }: RoundOutcome): string[] =>
  fault === null
    ? []
    : [`the files on ${nodeName} are older than those here, since ${fault.message}`];
