// Passes the outcome of a round on: to the clients of running jobs, to the records of the tree's
// jobs, and to what the scheduler knows of the project.
import { amongOtherJobs, type Doubt, effectsOfDoubt } from '../../commands/rules/doubts.ts';
import { type JobId, namesOf, RecentMap } from '../../util/index.ts';
import {
  type Changes,
  isUnchanged,
  joinedChanges,
  NONE_OMITTED,
} from '../../protocol/sync/changes.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { pinsProject } from '../rules/newest-products.ts';
import type { Project } from '../thread/executor-interface.ts';
import {
  type NoticeFact,
  type RoundOutcome,
  type RoundRequest,
  servesOnlyTries,
  type TreeTerms,
} from '../thread/origin-interface.ts';
import type { ProjectRegistry } from './project-registry.ts';
import type { DueRound } from './round-request.ts';
import type { SiblingCopies } from './sibling-copies.ts';
import { treeIdOf, type TreeJob, type TreeJobs } from './tree-jobs.ts';

export const TREES_MAX = 256;
const NOTICES_MAX = 16;
const GLOBS_NAMED_MAX = 4;

export interface RoundRecordsOptions {
  readonly jobs: TreeJobs;
  readonly registry: ProjectRegistry;
  readonly projects: {
    readonly siblingCopies: SiblingCopies;
    countJobsOf(project: Project): number;
    noteApplied(project: Project): void;
  };
  /** Sends a notice to every client that follows a running job. */
  readonly tell: (job: JobId, notice: string) => void;
  /** All changes of a job are here. If it was closed without them, its warning is outdated. */
  readonly noteAllHome: (job: JobId) => void;
}

/** A round with its outcome. Its `jobs` are as they were when it began. */
export interface FinishedRound extends DueRound {
  readonly request: RoundRequest;
  readonly outcome: RoundOutcome;
}

/** Whether the round has dealt with the changes in the tree, and not only sent edits there. */
export const hasSettledTree = ({ request, outcome }: FinishedRound): boolean =>
  request.kind !== 'outward' && outcome.fault === null;

export class RoundRecords {
  readonly #options: RoundRecordsOptions;
  /**
   * For each tree, the notices of rounds that had no job to report to. The next job that starts
   * there gets them.
   */
  readonly #unreported = new RecentMap<string, readonly string[]>(TREES_MAX);
  /** For each tree whose rounds are paused, the notice about the pause that its jobs have got. */
  readonly #paused = new RecentMap<string, string>(TREES_MAX);

  constructor(options: RoundRecordsOptions) {
    this.#options = options;
  }

  /** Keeps notices that nobody would see, and adds them to the outcome of the next start. */
  passOnUnreportedNotices({ request, demands, outcome }: FinishedRound): RoundOutcome {
    const tree = treeIdOf(request);
    const unreported = this.#unreported.get(tree) ?? [];
    if (request.starting.length > 0 && outcome.fault === null) {
      this.#unreported.delete(tree);
      return { ...outcome, startNotices: [...unreported, ...outcome.startNotices] };
    }

    const hasReader = request.jobs.length > 0 || demands.some(({ why }) => why === 'end');
    if (!hasReader && outcome.notices.length > 0) {
      const distinct = [...new Set([...unreported, ...outcome.notices])];
      this.#unreported.set(tree, distinct.slice(0, NOTICES_MAX));
    }
    return outcome;
  }

  record(round: FinishedRound): void {
    const awaited = this.#options.jobs
      .inTree(round.terms)
      .filter(({ stage }) => stage === 'done' || stage === 'partly returned');
    this.#options.projects.siblingCopies.noteRound(round.request, round.outcome);
    this.#tellRunningJobs(round);
    this.#updateJobs(round);
    if (!hasSettledTree(round)) return;

    if (!round.outcome.hasPending) this.#completePartlyReturned(round.terms);
    this.#noteProductsLeftThere(round);
    for (const job of awaited) this.#noteIfAllHome(job);
  }

  #noteIfAllHome(before: TreeJob): void {
    const job = this.#options.jobs.get(before);
    if (job?.stage !== 'returned') return;

    if (job.doubts?.some(({ kind }) => effectsOfDoubt(kind).waits !== true)) return;

    const { held_back: held, conflicts, more = NONE_OMITTED } = job.changes;
    const onShelf = held.length + conflicts.length + more.held_back + more.conflicts;
    if (onShelf === 0) this.#options.noteAllHome(job.job);
  }

  /** Running jobs are told at once, since a server has no result that could carry a notice. */
  #tellRunningJobs(round: FinishedRound): void {
    const { jobs, outcome } = round;
    const pauseNews = this.#trackPause(round);
    // Most notices stay true from round to round, but a second conflict in one file is a second
    // event.
    const hasConflicts = outcome.changes.conflicts.length > 0;

    const runningJobs = jobs.filter((job) => ranDuring(job, outcome));
    for (const job of runningJobs) {
      const newNotices = outcome.notices.filter(
        (text) => hasConflicts || !job.notices.includes(text),
      );
      for (const notice of [...pauseNews, ...newNotices]) this.#options.tell(job.job, notice);
    }
  }

  /** Notes whether the tree's rounds pause. Returns a notice if that or its reason has changed. */
  #trackPause(round: FinishedRound): string[] {
    const { request, outcome } = round;
    const tree = treeIdOf(request);
    const why = whyPaused(round);
    if (why === null) {
      if (outcome.fault !== null) return [];
      const wasPaused = this.#paused.delete(tree);
      return wasPaused ? [`files go to and from ${request.nodeName} again`] : [];
    }

    const notice = `no files go to or from ${request.nodeName} for now: ${why}`;
    const isNew = notice !== this.#paused.get(tree);
    this.#paused.set(tree, notice);
    return isNew ? [notice] : [];
  }

  #updateJobs(round: FinishedRound): void {
    const { jobs, projects } = this.#options;
    const { terms, outcome } = round;
    const ofRound = newsOf(round);
    const hasNews =
      !isUnchanged(ofRound.changes) || ofRound.notices.length + ofRound.doubts.length > 0;
    if (hasNews) projects.noteApplied(terms.scan.project);

    // What an earlier job has left pending may be held or lose only now.
    const earlier = jobs.inTree(terms).filter(({ stage }) => stage === 'partly returned');
    const writers = [...round.jobs, ...earlier];
    const isOwn = ({ kind }: Doubt, job: TreeJob): boolean => {
      if (writers.length === 1) return true;
      if (kind === 'conflict') return isLoser(job, writers, outcome);
      return kind === 'waiting change' && round.jobs.length === 1 && earlier.every(hasLeftNoWork);
    };
    for (const job of round.jobs) {
      const mayHaveMadeProducts =
        job.purpose === 'build' || job.losesPrograms === 'outdated' || round.jobs.length === 1;
      const own = ofRound.doubts.filter(({ kind }) => kind !== 'redone here' || job.wasGivenUp);
      const doubts = own.flatMap((doubt) =>
        isOwn(doubt, job) ? doubt : amongOtherJobs([doubt], mayHaveMadeProducts),
      );
      const news = { ...ofRound, doubts };
      // What was written here in the gap is settled, so a job that runs on merges again.
      if (hasSettledTree(round) && !outcome.hasPending && outcome.running.includes(job.job))
        jobs.updateInMemory(job, { wasGivenUp: false });

      // A job that ended during the round needs another round.
      const isFinalRound =
        hasSettledTree(round) && !ranDuring(job, outcome) && !awaitsBusyBuild(job, outcome);
      if (isFinalRound) {
        const jobUpdate = afterFinalRound(job, outcome, news);
        if (hasNews || outcome.hasPending) jobs.update(job, jobUpdate);
        else jobs.updateInMemory(job, jobUpdate);
      } else if (hasNews) {
        const changes = { ...news.changes, left_there: [] };
        jobs.update(job, withNews(job, { ...news, changes }));
      }
    }
  }

  #completePartlyReturned(terms: TreeTerms): void {
    const { jobs } = this.#options;
    for (const job of jobs.inTree(terms)) {
      if (job.stage === 'partly returned') jobs.update(job, { stage: 'returned' });
    }
  }

  /** Automatic routing sends later jobs to the node with products too large to come home. */
  #noteProductsLeftThere({ terms, request, outcome }: FinishedRound): void {
    if (request.kind !== 'full' || request.budget === null || terms.tree !== SHARED_TREE) return;
    if (servesOnlyTries(request)) return;
    // What a clock keeps there of a build is made here again, and a check makes nothing to follow.
    const mayBeFollowed = request.jobs.some(
      (job) => job.purpose !== 'check' && !job.wantsBuildHere,
    );
    if (outcome.areClocksApart === true && !mayBeFollowed) return;

    const products = outcome.overBudget.filter(pinsProject).map(({ path }) => path);
    const { registry } = this.#options;
    const { project } = terms.scan;
    const earlier = registry.productsOn(project, terms.node);
    const haveOnlyChecksRun =
      request.jobs.length > 0 && request.jobs.every(({ purpose }) => purpose === 'check');
    const isOfChecks = (path: string): boolean =>
      earlier.includes(path) ? registry.areProductsOfChecks(project) : haveOnlyChecksRun;
    const areOfChecks = outcome.hasLeftOutProducts !== true && products.every(isOfChecks);
    registry.noteProducts(terms, products, areOfChecks);
  }
}

/**
 * Whether a version that has lost in a shared tree counts as this job's: if its words name the file,
 * or if all others are checks and live jobs.
 */
const isLoser = (job: TreeJob, writers: readonly TreeJob[], { changes }: RoundOutcome): boolean =>
  changes.conflicts.some((path) => job.mentioned?.includes(path)) ||
  writers.every((other) => other.job === job.job || other.purpose === 'check' || other.isLive);

/** A script whose rows or sources wait has a doubt. One that has only read a database has none. */
const hasLeftNoWork = ({ purpose, doubts = [] }: TreeJob): boolean =>
  purpose === undefined && doubts.length === 0;

const ranDuring = ({ job, stage }: TreeJob, outcome: RoundOutcome): boolean =>
  stage === 'running' || outcome.running.includes(job);

export const awaitsBusyBuild = (job: TreeJob, { busyBuilds = [] }: RoundOutcome): boolean =>
  job.awaitsProducts === true && busyBuilds.length > 0;

/** Why the periodic rounds move no files for now, as during a rebase; else null. */
function whyPaused({ request, outcome: { fault } }: FinishedRound): string | null {
  const isPaused = fault?.code === 'paused' || fault?.code === 'no_project';
  return request.isPeriodic && isPaused ? fault.message : null;
}

/** The notice about a pause that a job's result carries, unless every job has it already. */
function pauseNoticesForResults(round: FinishedRound): string[] {
  const why = whyPaused(round);
  if (why === null) return [];
  const notice = `for a while no files went to or from ${round.terms.nodeName}: ${why}`;
  return round.jobs.every(({ notices }) => notices.includes(notice)) ? [] : [notice];
}

interface News {
  readonly changes: Changes;
  readonly notices: readonly string[];
  readonly noticeFacts: readonly NoticeFact[];
  readonly doubts: readonly Doubt[];
  readonly hasChangedTracked: boolean;
}

function newsOf(round: FinishedRound): News {
  const { changes, notices, noticeFacts = [], doubts = [], fault } = round.outcome;
  const pauseNotices = pauseNoticesForResults(round);
  const pauseFacts = pauseNotices.map((notice) => ({ notice, remedyFor: fault?.remedyFor }));
  return {
    changes,
    notices: [...notices, ...pauseNotices],
    noticeFacts: [...noticeFacts, ...pauseFacts],
    doubts,
    hasChangedTracked: round.outcome.hasChangedTracked === true,
  };
}

function withNews(job: TreeJob, news: News): Partial<TreeJob> {
  const notices = [...new Set([...job.notices, ...news.notices])].slice(-NOTICES_MAX);
  const allFacts = [...(job.noticeFacts ?? []), ...news.noticeFacts];
  const noticeFacts = notices.flatMap(
    (text) => allFacts.find(({ notice }) => notice === text) ?? [],
  );
  const isOutdated = (old: Doubt): boolean =>
    news.doubts.some(
      ({ kind, mayBeOthers }) => kind === old.kind && mayBeOthers === old.mayBeOthers,
    );
  const doubts = [...(job.doubts ?? []).filter((old) => !isOutdated(old)), ...news.doubts];
  const changes = joinedChanges(job.changes, news.changes);
  const hasChangedTracked = job.hasChangedTracked === true || news.hasChangedTracked;
  return { changes, hasChangedTracked, notices, noticeFacts, doubts };
}

function afterFinalRound(job: TreeJob, outcome: RoundOutcome, news: News): Partial<TreeJob> {
  const notices = [...news.notices, ...unmatchedNotices(job, outcome)];
  return {
    ...withNews(job, { ...news, notices }),
    ...(job.programUse === 'tests' && { olderPrograms: outcome.olderPrograms }),
    hasRewritten: outcome.hasRewrites === true,
    stage: outcome.hasPending ? 'partly returned' : 'returned',
  };
}

/**
 * Names outputs that matched no file. Only this job's own globs count: not every job makes what the
 * settings name.
 */
function unmatchedNotices({ asked, terms }: TreeJob, { unmatched }: RoundOutcome): string[] {
  const globs = asked.filter((glob) => unmatched.includes(glob)).map((glob) => `'${glob}'`);
  const text = `no file on ${terms.nodeName} matched the output ${namesOf(globs, globs.length, GLOBS_NAMED_MAX)}, from the project's root, when the job ended`;
  return globs.length === 0 ? [] : [text];
}
