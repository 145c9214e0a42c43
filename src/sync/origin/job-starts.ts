// Takes a job from its lease to its start: scans the project, asks the executor for a tree
// (`ws.tree`, answered by `ws.taken`), fills the tree by a round (`ws.filled`), and waits while the
// executor "prepares" it, that is, installs the dependencies that were not sent (`ws.ready`). A
// job's `terms` say which tree its rounds sync, and by which rules. A "private" tree serves one job
// alone, as with `--clean`; all other jobs of a project share one tree on each node.
import { basename } from 'node:path';
import { hashOf } from '../files/file-content.ts';
import {
  attemptName,
  bytesOfText,
  formatDuration,
  type JobId,
  type LeaseId,
  MeshError,
  messageOf,
  type NodeId,
  RecentMap,
  unreachable,
} from '../../util/index.ts';
import type { LeaseKey, SyncInput } from '../rules/sync-events.ts';
import { reasonOf } from '../../protocol/refusal-reasons.ts';
import { isBeforeProtocol4 } from '../../protocol/version.ts';
import { waitUpTo } from '../../platform/pause.ts';
import { reportIfBlocked } from '../../platform/user-files.ts';
import type { Receiver } from '../rules/sent-dependencies.ts';
import {
  type RoundFault,
  type RoundOutcome,
  type RoundProgress,
  type TreeTerms,
  wantedAhead,
} from '../thread/origin-interface.ts';
import { NO_CHANGES } from '../../protocol/sync/changes.ts';
import type { ClientEnvironment, JobSpec } from '../../protocol/job-spec.ts';
import {
  type PrepareStep,
  type TreeRequest,
  type TreeMessageOf,
  PREPARE_STEPS_MAX,
  SHARED_TREE,
} from '../../protocol/sync/tree-session.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { TreeLink } from '../thread/tree-channel.ts';
import type { ProjectRegistry } from './project-registry.ts';
import { consentedPaths, redirectedPaths, unsyncedNotices, withheldFrom } from './named-paths.ts';
import {
  type Comparison,
  installFingerprint,
  missingBuilds,
  unpreparedNotice,
  withSecretsHint,
} from './installs.ts';
import { whyOutputsAreRefused } from './linked-outputs.ts';
import { progressText } from './progress-text.ts';
import { rootsOf } from './project-parts.ts';
import type { RoundQueue, Demand } from './round-queue.ts';
import {
  buildsNamedBy,
  dependenciesTo,
  type JobProject,
  type ProjectService,
} from './project-service.ts';
import { reportRemoved } from './gone-projects.ts';
import { RepeatedNotices } from './repeated-notices.ts';
import { treeIdOf, type TreeJob, type TreeJobs } from './tree-jobs.ts';
import type { ThisNode } from '../../mesh/index.ts';

const WITHHELD_MAX = 64;
const LABEL_CHARS_MAX = 255;
const REPOSITORY_KEY_CHARS = 32;
/** How long a preparation may go on without a new line: as long as executors let a step run. */
const PREPARE_STALL_MS_MAX = 35 * 60_000;
/**
 * An install that takes this long to fail, as without a network, is remembered, so that not every
 * job retries it.
 */
const COSTLY_FAILURE_MS = 20_000;
const PROGRESS_MS_MIN = 200;
/**
 * A round begun on a guess (`#guessOf`) blocks the project's other rounds, so it waits only so long
 * for `ws.taken`.
 */
const GUESS_MS_MAX = 2000;
/**
 * With more sent files the job awaits `ws.ready`, since git's index refresh there may outlast a
 * start's timeout.
 */
const EARLY_START_FILES_MAX = 4096;
const REMEMBERED_MAX = 1024;

/**
 * The executor's answer to `ws.tree`: which tree the job gets, and whether it appears at the
 * project's own path.
 */
type TreeGrant = Omit<TreeMessageOf<'ws.taken'>, 't' | 'job' | 'attempt'>;
export type StartMessage = TreeMessageOf<'ws.taken' | 'ws.progress' | 'ws.ready' | 'ws.failed'>;

export type SentFiles = RoundOutcome['sent'];

/** A start on an executor of protocol 1 or 2, which has no rounds. */
export interface OldStart {
  readonly wish: TreeRequest;
  readonly terms: TreeTerms;
  readonly spec: JobSpec;
  readonly scanned: JobProject;
  readonly withheld: readonly string[];
  readonly link: TreeLink;
  readonly signal: AbortSignal;
  readonly onProgress: (progress: RoundProgress | null) => void;
  /**
   * Called before the executor learns of the job. Unless the round has failed, `ws.ready` or
   * `ws.failed` follows.
   */
  readonly onFilled: (outcome: RoundOutcome) => void;
  readonly onWanted: (sent: SentFiles) => void;
}

export interface OldStarter {
  isOld(link: TreeLink): boolean;
  send(start: OldStart): Promise<void>;
}

export interface JobStartsOptions extends ThisNode {
  readonly old?: OldStarter;
  readonly projects: ProjectService;
  readonly rounds: RoundQueue;
  readonly jobs: TreeJobs;
  readonly registry: ProjectRegistry;
  readonly receiverOf: (node: NodeId) => Receiver | null;
  readonly post: (input: SyncInput) => void;
  /** The path by which the job's submitter knows a path of this machine. */
  readonly shownAs: (job: JobId, path: string) => string;
  readonly notify: (job: JobId, notices: readonly string[], sent: SentFiles) => void;
  /** Tells the job's client at once what is going to happen. */
  readonly announce: (job: JobId, notice: string) => void;
  readonly onStarted: () => void;
}

/**
 * A starting job. Stages: `looking` (scan), `taken` (awaits tree), `filling` (round), `ready`
 * (awaits `ws.ready`).
 */
interface Start {
  readonly key: LeaseKey;
  readonly spec: JobSpec;
  /** The submitter's whole environment. `spec.env` has what the node gets of it. */
  readonly environment: ClientEnvironment;
  readonly node: NodeId;
  readonly name: string;
  readonly link: TreeLink;
  /** When the origin asked for the slot, and (`startedAtMs`) when the executor granted it. */
  readonly reservedAtMs: number;
  readonly startedAtMs: number;
  readonly over: AbortController;
  stage: 'looking' | 'taken' | 'filling' | 'ready';
  project: JobProject | null;
  taken: TreeGrant | null;
  onTaken: (taken: TreeGrant | null) => void;
  /** The steps that install the dependencies which are not sent. */
  prepare: readonly PrepareStep[];
  comparison: Comparison | null;
  notices: readonly string[];
  sent: SentFiles;
  /** The last progress that was reported, when, and since when it has been the same. */
  reported: { readonly detail: string; readonly atMs: number; readonly sinceMs: number };
}

/**
 * Gets a tree ready for each job that has been granted a slot. This carries out the scheduler's
 * `sync` effects.
 */
export class JobStarts {
  readonly #options: JobStartsOptions;
  readonly #starts = new Map<JobId, Start>();
  /**
   * By tree, the round in progress that restores the sources which a dependency install has
   * changed.
   */
  readonly #restoring = new Map<string, Promise<RoundOutcome>>();
  /** What each node last answered for a project's shared tree. */
  readonly #lastGrants = new RecentMap<string, TreeGrant>(REMEMBERED_MAX);
  /**
   * Jobs started without waiting for `ws.ready`. One that is placed again does wait, and so gets
   * the error.
   */
  readonly #startedEarly = new RecentMap<JobId, true>(REMEMBERED_MAX);
  readonly #recurring = new RepeatedNotices();

  constructor(options: JobStartsOptions) {
    this.#options = options;
  }

  /**
   * Opens the channel for a node's rounds. Call it when asking that node for a slot: both take a
   * round trip.
   */
  openChannelTo(node: NodeId): void {
    const link = this.#options.link(node);
    if (link !== null && !isBeforeProtocol4(link)) this.#options.rounds.channelOf(link);
  }

  /**
   * Begins to get a job's tree ready. Does nothing if the link is down: the scheduler learns of
   * that by itself.
   */
  begin(
    job: JobId,
    attempt: number,
    {
      node,
      name,
      lease,
      reservedAtMs,
    }: Pick<Start, 'node' | 'name' | 'reservedAtMs'> & { readonly lease: LeaseId },
    spec: JobSpec,
    environment: ClientEnvironment = {},
  ): void {
    const { jobs } = this.#options;
    const link = this.#options.link(node);
    if (link === null) return;
    for (const earlier of jobs.attemptsOf(job)) {
      if (earlier.attempt === attempt) jobs.forget(earlier);
      else if (earlier.stage === 'running') jobs.update(earlier, { stage: 'lost' });
    }
    const startedAtMs = nowMs();
    const start: Start = {
      key: { job, attempt, lease },
      spec,
      environment,
      node,
      name,
      link,
      reservedAtMs,
      startedAtMs,
      over: new AbortController(),
      stage: 'looking',
      project: null,
      taken: null,
      onTaken: () => undefined,
      prepare: [],
      comparison: null,
      notices: [],
      sent: { files: 0, bytes: 0 },
      reported: { detail: '', atMs: startedAtMs, sinceMs: startedAtMs },
    };
    this.#starts.get(job)?.over.abort();
    this.#starts.set(job, start);
    void this.#failOnError(start, () => this.#askForTree(start));
  }

  /** Aborts the job's start, unless that start belongs to another lease. */
  abort({ job, lease }: LeaseKey): void {
    const start = this.#starts.get(job);
    if (start?.key.lease === lease) this.#giveUp(start);
  }

  receive(from: NodeId, message: StartMessage): void {
    const start = this.#starts.get(message.job);
    if (start?.node !== from || start.key.attempt !== message.attempt) return;
    switch (message.t) {
      case 'ws.taken':
        return this.#onTaken(start, message);
      case 'ws.progress':
        if (message.phase !== 'preparing') return this.#progress(start, 'syncing', null);
        return this.#progress(start, 'preparing', message.line);
      case 'ws.ready':
        return void this.#failOnError(start, () => this.#onPrepared(start, message));
      case 'ws.failed':
        return this.#onFailed(start, message);
      default:
        return unreachable(message);
    }
  }

  async #askForTree(start: Start): Promise<void> {
    const { key, spec, link } = start;
    const scanned = await this.#options.projects.fresh(key.job, spec);
    const refusal = scanned?.ok === true ? await whyOutputsAreRefused(scanned.value) : null;
    if (start.over.signal.aborted) return;
    if (refusal !== null) return this.#fail(start, { code: 'refused', message: refusal });
    if (scanned === null)
      return this.#fail(start, { code: 'busy', message: 'its project is not known any more' });
    if (!scanned.ok) return this.#fail(start, scanned.error);
    start.project = scanned.value;
    const { old } = this.#options;
    if (old?.isOld(link) === true) return this.#sendToOld(start, scanned.value, old);
    start.stage = 'taken';
    const { compiles, home } = scanned.value.survey;
    const view = scanned.value.view;
    const wish = this.#treeRequestOf(start, scanned.value);
    const interpreters = new Set(
      scanned.value.survey.installed.flatMap(({ interpreter }) => interpreter?.path ?? []),
    );
    const programs = [...interpreters].slice(0, PREPARE_STEPS_MAX);
    link.send({
      t: 'ws.tree',
      ...wish,
      home,
      is_private: isPrivate(spec, scanned.value),
      compiles,
      ...view,
      programs,
    });
    const answered = new Promise<TreeGrant | null>((resolve) => (start.onTaken = resolve));
    start.over.signal.addEventListener('abort', () => start.onTaken(null));
    const guess = this.#guessOf(start, scanned.value);
    if (guess !== null) {
      await this.#fill(start, scanned.value, guess, async () => {
        if (start.taken === null) await waitUpTo(answered, GUESS_MS_MAX);
        const isRight = start.taken !== null && grantKeyOf(start.taken) === grantKeyOf(guess);
        if (isRight && start.stage === 'taken') start.stage = 'filling';
        return isRight;
      });
    }
    const taken = await answered;
    if (taken === null || start.stage !== 'taken' || start.over.signal.aborted) return;
    start.stage = 'filling';
    await this.#fill(start, scanned.value, taken);
  }

  /**
   * Guesses the answer `ws.taken`, so that the round's first call can be sent together with
   * `ws.tree`. Null if a wrong guess would have visible effects: if an install would be announced,
   * or if the items of a batch share the round.
   */
  #guessOf(start: Start, project: JobProject): TreeGrant | null {
    const { spec, link, node } = start;
    const isPlain =
      !isPrivate(spec, project) &&
      project.item === undefined &&
      project.project.parts === undefined;
    if (!isPlain || isBeforeProtocol4(link)) return null;
    const usual = { tree: SHARED_TREE, is_own_path: link.ownPaths };
    const guess = this.#lastGrants.get(`${node} ${project.project.key}`) ?? usual;
    const { prepare } = dependenciesTo(this.#receiverOf(node, guess), project);
    return prepare.ok && prepare.value.length === 0 ? guess : null;
  }

  #receiverOf(node: NodeId, { is_own_path: isOwnPath, programs = {} }: TreeGrant): Receiver | null {
    const known = this.#options.receiverOf(node);
    return known && { ...known, isOwnPath, programs };
  }

  #onTaken(start: Start, taken: TreeGrant): void {
    const { stage, project, spec, name, node } = start;
    const isAwaited = stage === 'taken' && start.taken === null && project !== null;
    if (!isAwaited || (taken.tree !== SHARED_TREE) !== isPrivate(spec, project))
      return this.#fail(start, {
        code: 'refused',
        message: `${name} offered a tree that was not asked for`,
      });
    if (taken.tree === SHARED_TREE) this.#lastGrants.set(`${node} ${project.project.key}`, taken);
    start.taken = taken;
    start.onTaken(taken);
  }

  async #sendToOld(start: Start, scanned: JobProject, old: OldStarter): Promise<void> {
    const { spec, link, name, over } = start;
    if (spec.sync?.live === true) {
      const remedy = `install the newest meshwork on ${name}, or leave out --live`;
      return this.#fail(start, {
        code: 'refused',
        message: `--live needs a newer node: ${remedy}`,
      });
    }
    start.stage = 'filling';
    const all = this.#termsOf(start, scanned, SHARED_TREE, link.ownPaths, null);
    if (all === null) return;
    // A node of protocol 1 accepts no ignored files. One of protocol 2 gives a job without them a
    // tree of its own.
    const terms = link.protocol === 1 || all.isSecondCopy ? { ...all, budget: null } : all;
    start.notices = [...start.notices, ...(await this.#syncOtherNodes(terms, scanned.item))];
    if (over.signal.aborted) return;
    await old.send({
      wish: this.#treeRequestOf(start, scanned),
      terms,
      spec,
      scanned,
      link,
      signal: over.signal,
      withheld: withheldOf(scanned),
      onProgress: (progress) => this.#progress(start, 'syncing', progress),
      onFilled: ({ fault, startNotices, notices }) => {
        if (fault !== null) return this.#fail(start, fault);
        start.notices = [...start.notices, ...startNotices, ...notices];
        start.stage = 'ready';
      },
      onWanted: (sent) => (start.sent = sent),
    });
  }

  /**
   * Builds the terms, and sets and announces the install steps. If none will do, fails the start
   * and gives null.
   */
  #termsOf(
    start: Start,
    project: JobProject,
    tree: string,
    isOwnPath: boolean,
    to: Receiver | null,
  ): TreeTerms | null {
    const { node, name, spec } = start;
    const { names, staying, prepare } = dependenciesTo(to, project);
    if (!prepare.ok) this.#fail(start, prepare.error);
    if (!prepare.ok) return null;
    // An older node learns only from the steps which folders it has to leave alone.
    const { old, projects, announce } = this.#options;
    start.prepare =
      project.awaits(prepare.value) || old?.isOld(start.link) === true ? prepare.value : [];
    for (const notice of projects.installNotes(project, node, name, start.prepare))
      announce(start.key.job, notice);
    const isLeftOut = spec.shell === true && start.prepare.length === 0;
    if (isLeftOut && projects.installNotes(project, node, name, prepare.value).length > 0)
      announce(start.key.job, unpreparedNotice(name, prepare.value));
    const { scan } = project;
    const isOtherPlatform = !this.#options.hasThisPlatform(node);
    const isWithheld = isOtherPlatform && scan.ship.ignored.length > 0;
    if (isWithheld)
      start.notices = [
        `${name} has another platform, so it does not get what \`[ship] ignored\` names`,
      ];
    return {
      node,
      tree,
      scan: isWithheld ? { ...scan, isForOtherPlatform: true } : scan,
      nodeName: name,
      isSamePlace: isOwnPath && !isOtherPlatform,
      isOtherPlatform,
      budget: project.budget,
      prepared: [
        ...prepare.value.flatMap(({ makes }) => makes),
        ...(names.length === 0 ? [] : staying),
      ],
      installed: names,
      isSecondCopy: isSecondCopy(spec),
      tripMs:
        project.isLive || isBeforeProtocol4(start.link)
          ? undefined
          : start.startedAtMs - start.reservedAtMs,
      batch: spec.batch,
    };
  }

  #treeRequestOf(
    { key, spec, prepare }: Start,
    { project, survey, folder, sync, typed }: JobProject,
  ): TreeRequest {
    const { shownAs } = this.#options;
    const git = survey.sharedGit ?? null;
    const builds = git === null || sync.clean ? [] : missingBuilds(typed, folder, survey);
    return {
      ...key,
      project: project.key,
      label: basename(rootsOf(project)[0] ?? project.root).slice(0, LABEL_CHARS_MAX),
      root: shownAs(key.job, project.root),
      // The executor learns which projects share a repository, but not its path.
      ...(git === null
        ? {}
        : { repository: hashOf(Buffer.from(git.folder)).slice(0, REPOSITORY_KEY_CHARS) }),
      folder,
      typed: shownAs(key.job, spec.cwd),
      ...(project.parts === undefined
        ? {}
        : { parts: project.parts.map((part) => bytesOfText(part.folder)) }),
      // A file that works only at the project's own path. One in a build folder does not count: it
      // can stay here.
      ...(survey.buildTree === null || survey.isBuildTreeBound
        ? {}
        : { build_tree: survey.buildTree }),
      prepare: [...prepare],
      ...(builds.length === 0 ? {} : { builds }),
      env: spec.env,
      umask: spec.umask,
      returns: sync.returns,
    };
  }

  /**
   * Runs a round with every other node that works on the project, and then the job's own.
   * @param isGuessRight is given if `taken` is a guess. Unless it is confirmed, the start stays in
   *   the stage `taken`.
   */
  async #fill(
    start: Start,
    project: JobProject,
    taken: TreeGrant,
    isGuessRight?: () => Promise<boolean>,
  ): Promise<void> {
    const { rounds, projects } = this.#options;
    const { key, over } = start;
    start.notices = [];
    const terms = this.#termsOf(
      start,
      project,
      taken.tree,
      taken.is_own_path,
      this.#receiverOf(start.node, taken),
    );
    if (terms === null) return;
    start.notices = [...start.notices, ...(await this.#syncOtherNodes(terms, project.item))];
    if (start.prepare.length > 0)
      start.comparison = await projects.installs.compare(
        project,
        start.prepare,
        start.node,
        start.environment,
      );
    start.notices = [...start.notices, ...(start.comparison?.notices ?? [])];
    const starting: Demand['starting'] = {
      job: key.job,
      onProgress: (progress) => this.#progress(start, 'syncing', progress),
      onFilled: (outcome) =>
        void this.#failOnError(start, async () => this.#onFilled(start, project, terms, outcome)),
      isGuessRight,
    };
    const { fault } = await reportIfBlocked(
      () => rounds.run({ terms, why: 'start', item: project.item, starting, signal: over.signal }),
      project.project.root,
      (text) => this.#progress(start, 'syncing', text),
    );
    // The round's first call arrived before `ws.tree`, which uses another socket. `#askForTree`
    // repeats the round.
    if (fault?.code === 'gone' && isGuessRight !== undefined) start.stage = 'taken';
    if (fault !== null && start.stage === 'filling') this.#fail(start, fault);
  }

  /**
   * Runs a round with each other node that works on the project.
   * @returns notices about those that failed
   */
  async #syncOtherNodes(own: TreeTerms, item: Demand['item']): Promise<string[]> {
    const { rounds, jobs } = this.#options;
    const isBeside = ({ scan, node, tree }: TreeTerms): boolean =>
      scan.project.key === own.scan.project.key &&
      tree === SHARED_TREE &&
      (node !== own.node || tree !== own.tree);
    const others = jobs.all.filter(({ terms, stage }) => isBeside(terms) && stage !== 'returned');
    const trees = [...new Map(others.map(({ terms }) => [terms.node, terms])).values()];
    const notices = trees.map(async (terms) => {
      const isBusy = others.some((job) => job.terms.node === terms.node && job.stage === 'running');
      const { fault } = await rounds.run({ terms, why: 'beside', item });
      if (fault === null || !isBusy) return [];
      const why = fault.code === 'away' ? 'that node does not answer' : fault.message;
      return [`what commands on ${terms.nodeName} have written lately may be missing: ${why}`];
    });
    return (await Promise.all(notices)).flat();
  }

  /** Stores what later rounds need of the job, and has the executor prepare the tree. */
  #onFilled(start: Start, scanned: JobProject, terms: TreeTerms, outcome: RoundOutcome): void {
    const { key, spec, name } = start;
    const { fault, atMs, boundHere } = outcome;
    if (start.stage !== 'filling' || preventsStart(fault)) return;
    const { project, folder, sync, settings, outputs, isLive } = scanned;
    const isAlone = this.#options.rounds.jobsIn(terms).length === 0;
    const old =
      fault === null
        ? []
        : [`the files on ${name} are older than those here, since ${fault.message}`];
    start.notices = [
      ...start.notices,
      ...old,
      ...outcome.startNotices,
      ...(isAlone ? outcome.notices : []),
    ];
    start.sent = outcome.sent;
    const { job, attempt } = key;
    const record: TreeJob = {
      job,
      attempt,
      terms,
      isLive,
      outputs,
      asked: outputs.slice(settings.outputs.length),
      returns: sync.returns,
      ...consentedPaths(scanned.typed, project.root, folder, spec.group?.commands.length),
      redirected: redirectedPaths(scanned.typed, project.root, folder),
      withheld: withheldOf(scanned),
      boundHere,
      namesBuild: buildsNamedBy(scanned).some((build) => boundHere.includes(build)),
      stage: 'running',
      isPreparing: start.prepare.length > 0 && this.#options.old?.isOld(start.link) !== true,
      whyInterrupted: null,
      sinceMs: atMs,
      changes: NO_CHANGES,
      notices: [],
    };
    try {
      this.#options.jobs.add(record, spec.durable);
    } catch (error) {
      return this.#fail(start, {
        code: 'refused',
        message: `on this machine, ${messageOf(error)}`,
      });
    }
    start.stage = 'ready';
    const ahead = isBeforeProtocol4(start.link)
      ? {}
      : this.#aheadFields(start, scanned, record, isAlone);
    start.link.send({
      t: 'ws.filled',
      job,
      attempt,
      prepare: [...(start.comparison?.steps ?? [])],
      ...ahead,
    });
    this.#options.onStarted();
    if (ahead.starts_in === undefined) return;
    this.#startedEarly.set(job, true);
    this.#onReady(start, { cwd: ahead.starts_in, notices: [] });
  }

  /**
   * The fields of `ws.filled` that save waits. The tree counts as filled after the call
   * `after_call`. With `starts_in`, `job.start` follows without waiting for `ws.ready`. With
   * `last_look`, the node scans unasked when the job ends.
   */
  #aheadFields(
    start: Start,
    project: JobProject,
    job: TreeJob,
    isAlone: boolean,
  ): Partial<TreeMessageOf<'ws.filled'>> {
    const { terms, outputs, returns } = job;
    const channel = this.#options.rounds.channelOf(start.link);
    const { prepare, builds } = this.#treeRequestOf(start, project);
    const isSlow =
      prepare.length > 0 || builds !== undefined || start.sent.files > EARLY_START_FILES_MAX;
    // Jobs that run side by side share their rounds.
    const hasOwnRound = returns && isAlone && terms.batch === undefined;
    const look = { outputs, wanted: wantedAhead(terms) };
    return {
      after_call: channel.lastOpenCall,
      starts_in: isSlow || this.#startedEarly.has(job.job) ? undefined : start.taken?.cwd,
      last_look: hasOwnRound ? { call: channel.expect(attemptName(job)), ...look } : undefined,
    };
  }

  /**
   * Reports progress, at a limited rate.
   * @param news is null for a mere sign of life from the executor
   */
  #progress(
    start: Start,
    phase: 'syncing' | 'preparing',
    news: RoundProgress | string | null,
  ): void {
    const { reported, startedAtMs } = start;
    const atMs = nowMs();
    if (phase === 'syncing' && atMs - reported.atMs < PROGRESS_MS_MIN) return;
    const detail =
      news === null
        ? reported.detail
        : typeof news === 'string'
          ? news
          : progressText(news, atMs - startedAtMs);
    start.reported = {
      detail,
      atMs,
      sinceMs: detail === reported.detail ? reported.sinceMs : atMs,
    };
    if (start.stage !== 'filling' && atMs - start.reported.sinceMs > PREPARE_STALL_MS_MAX) {
      const message = `nothing has moved there for ${formatDuration(PREPARE_STALL_MS_MAX)}`;
      return this.#fail(start, { code: 'busy', message });
    }
    this.#options.post({
      kind: 'sync_progress',
      ...start.key,
      phase,
      detail: detail || 'compares files',
    });
  }

  /**
   * Runs a round that restores the sources a preparation changed. All jobs that shared the
   * preparation wait for it.
   */
  async #onPrepared(start: Start, ready: TreeMessageOf<'ws.ready'>): Promise<void> {
    const { jobs, rounds } = this.#options;
    const job = jobs.get(start.key);
    if (job?.isPreparing !== true) return this.#onReady(start, ready);
    const tree = treeIdOf(job.terms);
    if (ready.has_run === true && job.returns)
      this.#restoring.set(tree, rounds.run({ terms: job.terms, why: 'prepared' }));
    const restoring = this.#restoring.get(tree);
    const fault = (await restoring)?.fault ?? null;
    if (this.#restoring.get(tree) === restoring) this.#restoring.delete(tree);
    if (this.#starts.get(job.job) !== start) return;
    if (fault !== null && preventsStart(fault)) return this.#fail(start, fault);
    jobs.update(job, { isPreparing: false });
    this.#onReady(start, ready);
  }

  /** The tree is ready: the scheduler may start the command. */
  #onReady(
    start: Start,
    { cwd, notices }: Pick<TreeMessageOf<'ws.ready'>, 'cwd' | 'notices'>,
  ): void {
    const { key, node, spec } = start;
    const { registry, log, notify, post } = this.#options;
    if (start.stage !== 'ready' || start.project === null) return;
    const { project, survey, containers } = start.project;
    this.#starts.delete(key.job);
    log.info('project sent', { job: key.job, node, ms: Math.round(nowMs() - start.startedAtMs) });
    const recurring = this.#recurring.dueFor(
      key.job,
      spec.command,
      project.key,
      survey.recurring,
      nowMs(),
    );
    const unsynced = unsyncedNotices(start.project);
    notify(
      key.job,
      [...survey.notices, ...recurring, ...unsynced, ...start.notices, ...notices],
      start.sent,
    );
    start.comparison?.note(null);
    post({ kind: 'synced', ...key, cwd });
    // The registry is written last: it only speeds up the next job, and this command should not
    // wait for the disk.
    const git = survey.sharedGit ?? null;
    registry.noteSent(project, node, git?.isLinked === true ? git.folder : undefined);
    if (start.prepare.length > 0)
      registry.notePrepared(project, installFingerprint(node, start.prepare));
    if (containers !== null) registry.noteContainers(project, node, containers);
    void reportRemoved(registry, this.#options);
  }

  #onFailed(start: Start, { code, message, differs }: TreeMessageOf<'ws.failed'>): void {
    const { prepare, project, environment, spec } = start;
    if (differs === true) start.comparison?.note(message);
    if (code !== 'prepare_failed' || project === null) return this.#fail(start, { code, message });
    void this.#failOnError(start, async () => {
      const variables = { own: environment, sent: spec.env };
      const whole = await withSecretsHint(message, prepare, project, variables);
      if (nowMs() - start.startedAtMs > COSTLY_FAILURE_MS)
        start.comparison?.note(whole.split('\n')[0] ?? '');
      this.#fail(start, { code, message: whole });
    });
  }

  #giveUp(start: Start): void {
    const { job, attempt } = start.key;
    start.over.abort();
    this.#starts.delete(job);
    this.#options.jobs.forget(start.key);
    start.link.send({ t: 'ws.close', job, attempt });
  }

  /**
   * Ends the start and tells the scheduler, which may try this node again if the code is in
   * `TRANSIENT_CODES`.
   */
  #fail(start: Start, { code, message }: RoundFault): void {
    if (this.#starts.get(start.key.job) !== start) return;
    this.#giveUp(start);
    this.#options.log.info('files were not sent', {
      job: start.key.job,
      node: start.node,
      code,
      why: message,
    });
    // A package manager's output is shown in full. The schema of `ws.failed` already limits its
    // size.
    const short = reasonOf(code === 'needs_prepare' ? 'needs_prepare' : 'sync', message);
    const reason = code === 'prepare_failed' ? ({ code: 'sync', text: message } as const) : short;
    this.#options.post({
      kind: 'sync_failed',
      ...start.key,
      reason,
      final: !TRANSIENT_CODES.has(code),
    });
  }

  async #failOnError(start: Start, step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (!(error instanceof MeshError))
        this.#options.log.error('files cannot be sent', { error: messageOf(error) });
      this.#fail(start, { code: 'busy', message: messageOf(error) });
    }
  }
}

/**
 * Only two faults allow the start: if rounds pause or git is busy, the job runs on older files,
 * with a notice.
 */
const preventsStart = (fault: RoundFault | null): boolean =>
  fault !== null && !['paused', 'locked'].includes(fault.code);

const grantKeyOf = ({ tree, is_own_path: isOwnPath, programs = {} }: TreeGrant): string =>
  JSON.stringify([tree, isOwnPath, programs]);

const withheldOf = ({ survey, typed, project, folder }: JobProject): string[] =>
  withheldFrom(survey, typed, project.root, folder).slice(0, WITHHELD_MAX);

/**
 * A batch gives a slow job that may be repeated a second copy, which avoids the node of the first.
 */
const isSecondCopy = ({ idempotent, avoid }: JobSpec): boolean => idempotent && avoid.length > 0;
const isPrivate = (spec: JobSpec, { sync }: JobProject): boolean =>
  sync.clean || !sync.returns || isSecondCopy(spec);

const TRANSIENT_CODES = new Set<RoundFault['code']>([
  'busy',
  'io',
  'expired',
  'unknown',
  'away',
  'gone',
  'unstable',
]);
