// Brings one caught call of a test runner to its exit code: in parts on several nodes if that is
// safe and pays, and otherwise whole. Whatever is unknown leads to the whole run, whose result is
// the one that the user would have got.
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { cliCommand, isJobId, MeshError, messageOf, MIB } from '../../util/index.ts';
import { ifThere, UNREADABLE } from '../../platform/if-there.ts';
import { joinedChanges, NO_CHANGES } from '../../protocol/sync/changes.ts';
import type { BatchApi } from '../../client/batch/batch-job.ts';
import { ranToEnd, type RunReport } from '../../client/run-reports.ts';
import type { Home, JobSpec, StopSignal } from '../../client/types.ts';
import { CallNodes } from './call-nodes.ts';
import type { CallResult, JudgedCase, PartReport, Place } from './call-result.ts';
import { underCoverageTool } from './coverage-tools.ts';
import { type Dependence, describeDependence } from './dependence.ts';
import { signalLines, whyNoPartsInherit } from './inheritance.ts';
import { writeJunit } from './junit.ts';
import { KnownHere } from './known-here.ts';
import { nodesOf } from './lanes.ts';
import { PartFiles } from './part-files.ts';
import { PartJobs } from './part-jobs.ts';
import { exitCodeOf, Parts, type PartsEnd, resultsOf } from './parts.ts';
import { type Plan, planOf } from './plan.ts';
import type { ProjectLines } from '../project-split.ts';
import {
  CannotSplit,
  type Report,
  type Runner,
  type RunnerCall,
  type Suite,
  type WholeRun,
} from './test-runner.ts';
import { shellWords } from '../shell-lines.ts';
import { type CallHistory, callHistory, type HistoryFile } from './suite-history.ts';
import { type CallStreams, type ChildPrograms } from './this-machine.ts';
import { UnitTries } from './unit-tries.ts';
import { failureOf, hasFailure } from './verdict.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/**
 * A node that lacks more bytes of the project than this gets its files while the suite is listed.
 */
const EARLY_SYNC_BYTES_MIN = MIB;
const EXIT_MESHWORK = 125;

export interface CaughtCallOptions {
  readonly api: BatchApi;
  readonly home: Home;
  /** The job as the user described it, with the call's folder and variables. */
  readonly spec: JobSpec;
  readonly root: string;
  /** The setting `[split] independent`. */
  readonly isIndependent: boolean;
  readonly runner: Runner & Partial<ProjectLines>;
  readonly call: RunnerCall;
  readonly here: ChildPrograms;
  readonly streams: CallStreams;
}

/** A suite that its runner has resolved, with all that is needed to run it. */
interface Prepared {
  readonly suite: Suite;
  readonly plan: Plan;
  readonly known: KnownHere;
  readonly tries: UnitTries;
  readonly history: CallHistory;
}

/** How the call has ended. What holds for all its attempts, such as notices, is added to this. */
type Verdict = Pick<
  CallResult,
  'exitCode' | 'cases' | 'places' | 'isCancelled' | 'ranNoTest' | 'error'
>;

/** Why a call is not split. `why` completes the words of `describeUnsplit`. */
type Unsplit =
  | { readonly kind: 'no gain'; readonly node: string; readonly why: string }
  | { readonly kind: 'not possible'; readonly why: string };

function describeUnsplit(unsplit: Unsplit): string {
  if (unsplit.kind === 'no gain') return `the suite ran whole on ${unsplit.node}: ${unsplit.why}`;
  return `the suite runs whole: ${unsplit.why}`;
}

export class CaughtCall {
  readonly #options: CaughtCallOptions;
  readonly #nodes: CallNodes;
  readonly #historyFile: HistoryFile<CallHistory>;
  readonly #notices = new Set<string>();
  readonly #runs: RunReport[] = [];
  readonly #partReports: PartReport[] = [];
  readonly #allJobs: PartJobs[] = [];
  #suite: Suite | null = null;
  #parts: Parts | null = null;
  #files: PartFiles | null = null;
  #areChangesTakenBack = false;
  #unsplit: Unsplit | null = null;
  #aloneMs: number | null = null;
  #stoppedBy: StopSignal | null = null;

  /**
   * Finds the call's nodes, but runs nothing yet.
   * @throws MeshError
   */
  static async prepare(options: CaughtCallOptions): Promise<CaughtCall> {
    const { api, spec, runner, call } = options;
    const line = runner.lineForRouting ?? shellWords(runner.typedAs(call));
    return new CaughtCall(options, await CallNodes.find(api, spec, line));
  }

  private constructor(options: CaughtCallOptions, nodes: CallNodes) {
    const { home, runner, call } = options;
    this.#options = options;
    this.#nodes = nodes;
    this.#historyFile = callHistory(home, call.cwd, runner.typedAs(call));
  }

  cancel(signal: StopSignal): void {
    this.#stoppedBy ??= signal;
    this.#options.here.stop(signal);
    this.#parts?.cancel(signal);
    for (const jobs of this.#allJobs) void jobs.stop(signal);
  }

  async run(): Promise<CallResult> {
    const verdict = await this.#reachVerdict().finally(() =>
      Promise.all(this.#allJobs.map((jobs) => jobs.stop())),
    );
    this.#files?.close();

    const unsplit = this.#unsplit === null ? [] : [describeUnsplit(this.#unsplit)];
    return {
      ...verdict,
      noun: this.#suite?.noun ?? 'file',
      units: this.#suite?.units.length ?? new Set(verdict.cases?.map(({ unit }) => unit)).size,
      notices: [...this.#notices, ...unsplit],
      parts: this.#partReports,
      changes: this.#runs.reduce((all, { changes }) => joinedChanges(all, changes), NO_CHANGES),
      aloneMs: this.#aloneMs,
    };
  }

  async #reachVerdict(): Promise<Verdict> {
    const { runner, call, here } = this.#options;
    const whyWhole = whyNoPartsInherit(here.inheritance);
    if (whyWhole !== null) return this.#runWhole(whyWhole);

    const jobs = this.#newJobs();
    let ownFiles: readonly string[];
    let prepared: Prepared;
    try {
      ownFiles = (await runner.ownFiles?.(call, here)) ?? [];
      this.#sendFilesEarly(jobs, ownFiles);
      prepared = await this.#prepareSuite();
    } catch (error) {
      return this.#runWhole(whyOf(error));
    }

    const { single } = prepared.plan;
    if (single !== null)
      this.#unsplit = { kind: 'no gain', node: single.node.name, why: single.why };
    const runsInPlace = single?.node.isHere === true && this.#nodes.mayRunInPlace;
    if (runsInPlace && runner.runWhole !== undefined) return this.#runPlannedHere(prepared);
    return this.#runParts(prepared, jobs, ownFiles);
  }

  #newJobs(): PartJobs {
    // Parts get no time limit and no retries: the limit is for the whole command, and lost parts
    // are planned anew.
    const { api, spec, here } = this.#options;
    const ofParts = { ...spec, timeout_ms: null, retries: 0 };
    const jobs = new PartJobs(api, ofParts, signalLines(here.inheritance));
    this.#allJobs.push(jobs);
    return jobs;
  }

  /**
   * Such a job may end while a part runs in the same tree. It leaves out `ownFiles` as parts do, or
   * it would bring home files whose removal no part brings after them.
   */
  #sendFilesEarly(jobs: PartJobs, ownFiles: readonly string[]): void {
    if (this.#options.spec.locks !== undefined) return;
    for (const { id, sync_bytes: bytes } of this.#nodes.explained.candidates) {
      if ((bytes ?? 0) <= EARLY_SYNC_BYTES_MIN) continue;
      const { ended } = jobs.start({
        what: 'sending files',
        text: 'true',
        live: null,
        spec: this.#nodes.specOn(id, ownFiles),
      });
      void ended.then((run) => this.#runs.push(run));
    }
  }

  /** @throws CannotSplit, or whatever an adapter throws at an answer that it does not understand */
  async #prepareSuite(): Promise<Prepared> {
    const { runner, call, here, streams, spec, root } = this.#options;
    const { explained, status, secrets } = this.#nodes;
    if (explained.candidates.length === 0)
      throw new CannotSplit(explained.error?.message ?? 'no node can take it');
    if (runner.noticeBeforeListing !== undefined) {
      here.announce(runner.noticeBeforeListing);
      this.#notices.add(runner.noticeBeforeListing);
    }
    streams.showProgress('listing the tests of the suite');
    const beganMs = performance.now();
    const resolved = await runner.resolve(call, here);
    const listingMs = performance.now() - beganMs;
    const suite = underCoverageTool(resolved, call, root, spec);
    if (suite.units.length === 0) throw new CannotSplit(`its runner lists no ${suite.noun}`);
    this.#suite = suite;

    const { hookAfterAll: hook } = suite;
    if (hook !== undefined && suite.units.length > 1 && !this.#options.isIndependent)
      throw new CannotSplit(describeDependence({ kind: 'shared memory', hook }));
    const history = await this.#historyFile.read();
    if (history.stays_whole?.settings === this.#settingsHashOf(suite))
      throw new CannotSplit(
        `${history.stays_whole.why}. It is not split again until its settings change`,
      );

    const nodes = nodesOf(explained, status, suite, history);
    const needsSamePaths = 'its results can be merged only from nodes with the same paths';
    if (nodes.length === 0) throw new CannotSplit(needsSamePaths);
    const route = nodes.length < explained.candidates.length ? needsSamePaths : explained.route;
    const known = new KnownHere(call, suite, history, secrets);
    const tries = new UnitTries(history.track, this.#nodes.circumstances);
    const inputs = { suite, cwd: call.cwd, nodes, history, known, tries, listingMs, route };
    return {
      suite,
      known,
      tries,
      history,
      plan: planOf({ ...inputs, holdsLock: spec.locks !== undefined }),
    };
  }

  async #runParts(
    prepared: Prepared,
    jobs: PartJobs,
    ownFiles: readonly string[],
  ): Promise<Verdict> {
    const { api, call, streams, isIndependent } = this.#options;
    try {
      this.#files = await PartFiles.watch(api, call.cwd, this.#nodes.syncWithout(ownFiles));
    } catch (error) {
      return this.#runWhole(unwatchedText(messageOf(error)));
    }
    if (this.#stoppedBy !== null) return this.#cancelled();

    const specOn = ({ id }: { readonly id: string }) => this.#nodes.specOn(id, ownFiles);
    const files = this.#files;
    const parts = new Parts({ ...prepared, api, jobs, streams, files, isIndependent, specOn });
    this.#parts = parts;
    const end = await parts.run();

    this.#runs.push(...parts.runs);
    this.#partReports.push(...parts.reports);
    // The notices of dependent parts are about conflicts and results that are now taken back.
    if (end.kind !== 'dependent') for (const notice of parts.notices) this.#notices.add(notice);
    return this.#conclude(prepared, parts, end);
  }

  async #conclude(prepared: Prepared, parts: Parts, end: PartsEnd): Promise<Verdict> {
    switch (end.kind) {
      case 'cancelled':
        return { ...this.#cancelled(), cases: parts.cases, places: placesOf(parts) };
      case 'no node left':
        return this.#nodes.mayRunInPlace
          ? this.#runWhole(end.why)
          : lost(`${end.why}, and no other node is left`);
      case 'no verdict':
        return this.#runWholeFromNowOn(prepared, end.why);
      case 'dependent':
        return this.#runDependentWhole(prepared, end.dependence);
      case 'unwatched':
        return this.#runWhole(unwatchedText(end.why));
      case 'judged':
        return this.#merge(prepared, parts);
    }
  }

  /** The whole run is to find the files as the parts have found them. */
  async #takeBackChanges(): Promise<void> {
    const files = this.#files;
    if (files === null || this.#areChangesTakenBack) return;
    this.#areChangesTakenBack = true;

    const jobs = this.#runs.flatMap(({ job_id: job }) => (job !== null && isJobId(job) ? job : []));
    try {
      const { shelfId, changedOnlyHere } = await files.takeBack(jobs);
      if (shelfId !== null) {
        const diff = cliCommand(`diff ${shelfId}`);
        this.#notices.add(`the changes of its parts on other nodes were taken back: \`${diff}\``);
      }
      if (changedOnlyHere !== null)
        this.#notices.add(
          `the changes of its parts here stay, since they can't be told from your edits. The whole run finds them, as in ${changedOnlyHere}`,
        );
    } catch (error) {
      this.#notices.add(`the changes of its parts can't be taken back: ${messageOf(error)}`);
    }
  }

  async #merge(prepared: Prepared, parts: Parts): Promise<Verdict> {
    const { suite } = prepared;
    let exitCode = parts.exitCode;
    try {
      if (suite.merge !== undefined) exitCode = await suite.merge.run(parts.ended, exitCode);
      if (suite.junit !== undefined)
        writeJunit(resolve(this.#options.call.cwd, suite.junit), parts.cases);
    } catch (error) {
      return this.#runWholeFromNowOn(prepared, whyOf(error));
    }
    if (this.#stoppedBy !== null) return this.#cancelled();
    const hasFailed = hasFailure(parts.cases);
    if (hasFailed && exitCode === 0)
      return this.#runWholeFromNowOn(prepared, 'its merged report lacks a failed test');
    await this.#learn(prepared, parts.cases, parts.longestUnitMs);
    if (exitCode === 0 || hasFailed)
      return { exitCode, cases: parts.cases, places: placesOf(parts) };
    const why = `it ended with exit ${exitCode} on the results of all parts`;
    const cases = [...parts.cases, failureOf(suite.merge?.name ?? '', this.#nodes.here.name, why)];
    return { exitCode, cases, places: placesOf(parts) };
  }

  /** Runs a suite here that would gain nothing from parts, and measures it, since it may grow. */
  async #runPlannedHere(prepared: Prepared): Promise<Verdict> {
    const { lanes, pieces, single } = prepared.plan;
    const beganMs = performance.now();
    const { verdict, report } = await this.#runInPlace();
    const tookMs = Math.round(performance.now() - beganMs);
    const units = prepared.suite.units.length;
    const part = {
      node: this.#nodes.here.name,
      job_id: null,
      units,
      return_code: verdict.exitCode,
    };
    this.#partReports.push({ ...part, duration_ms: tookMs });
    if (report === null || single === null || report.ran.size < units) return verdict;
    lanes.note(single.node, pieces, tookMs, report.ran);
    for (const result of [...resultsOf(pieces, report).values()].flat()) {
      prepared.known.note(result);
      prepared.tries.noteHere(result);
    }
    const longestMs = [...report.ran.values()].reduce((most, ms) => Math.max(most, ms), 0);
    await this.#learn(prepared, verdict.cases ?? [], longestMs);
    return verdict;
  }

  /**
   * If the whole run fails, too, a test may have crashed the part, and the next run tries parts
   * again.
   */
  async #runWholeFromNowOn(prepared: Prepared, why: string): Promise<Verdict> {
    const verdict = await this.#runWhole(why);
    if (verdict.exitCode === 0 && verdict.isCancelled !== true)
      await this.#keepWhole(prepared, why);
    return verdict;
  }

  /**
   * If the whole run leaves the file of a clash alone, the user may have changed it, or a test did
   * so only once. The next run then tries parts again.
   */
  async #runDependentWhole(prepared: Prepared, dependence: Dependence): Promise<Verdict> {
    const why = describeDependence(dependence);
    const stampOfClash = (): string | undefined =>
      dependence.kind === 'files' ? this.#files?.stampOf(dependence.clash) : undefined;

    await this.#takeBackChanges();
    const stampBefore = stampOfClash();
    const verdict = await this.#runWhole(why);

    const willRecur = stampBefore === undefined || stampOfClash() !== stampBefore;
    if (willRecur && verdict.isCancelled !== true) await this.#keepWhole(prepared, why);
    return verdict;
  }

  #keepWhole({ suite, history }: Prepared, why: string): Promise<void> {
    const settings = this.#settingsHashOf(suite);
    return this.#store({
      ...history,
      stays_whole: { settings, why: `when it was last split, ${why}` },
    });
  }

  /** Covers the runner's settings, and those of the project that may allow a split. */
  #settingsHashOf({ settings }: Suite): string {
    const { root, isIndependent } = this.#options;
    const ignored = ifThere(() => readFileSync(join(root, '.meshworkignore'), 'utf8'), UNREADABLE);
    return hash('sha256', JSON.stringify([settings, isIndependent, ignored]), 'hex');
  }

  async #runWhole(why: string): Promise<Verdict> {
    if (this.#stoppedBy !== null) return this.#cancelled();
    this.#unsplit = { kind: 'not possible', why };
    await this.#takeBackChanges();
    return this.#nodes.mayRunInPlace ? (await this.#runInPlace()).verdict : this.#runAsOneJob();
  }

  async #runInPlace(): Promise<{ readonly verdict: Verdict; readonly report: Report | null }> {
    const { runner, call, here } = this.#options;
    const place = this.#nodes.here;
    const { exitCode, report, ranNoTest } = await runWhole(runner, call, here);
    // A runner reports the tests that the signal has ended as failed.
    if (this.#stoppedBy !== null)
      return {
        verdict: { exitCode, cases: null, places: [place], isCancelled: true },
        report: null,
      };
    const cases = report?.cases.map((one) => ({ ...one, node: place.name })) ?? null;
    return { verdict: { exitCode, cases, places: [place], ranNoTest }, report };
  }

  /** Runs the call unchanged on the best of the nodes that the user's options allow. */
  async #runAsOneJob(): Promise<Verdict> {
    const { call, streams } = this.#options;
    const { would_run_on_id: node, error } = this.#nodes.explained;
    if (node === null) return lost(error?.message ?? 'no node can take it');
    const text = shellWords([...call.program, ...call.args]);
    const order = { what: 'whole', text, live: streams.write, spec: this.#nodes.specOn(node) };
    const run = await this.#newJobs().start(order).ended;
    this.#runs.push(run);
    for (const notice of run.notices) this.#notices.add(notice);
    if (this.#stoppedBy !== null) return this.#cancelled();
    if (!ranToEnd(run) || run.error !== undefined)
      return lost(run.error?.message ?? `its job is ${run.reason}`);
    return { exitCode: exitCodeOf(run), cases: null, places: [placeOf(run)] };
  }

  #cancelled(): Verdict {
    return {
      exitCode: signalExitCode(this.#stoppedBy ?? 'SIGINT'),
      cases: null,
      places: [],
      isCancelled: true,
    };
  }

  #learn(
    { suite, plan, known, tries, history }: Prepared,
    cases: readonly JudgedCase[],
    longestMs: number,
  ): Promise<void> {
    const learned = plan.lanes.learned;
    const costs = new Map([...history.costs_ms, ...learned.costs_ms]);
    const costs_ms = [...costs].filter(isAmong(suite));
    if (costs_ms.length === suite.units.length)
      this.#aloneMs = costs_ms.reduce((sum, [, ms]) => sum + ms, plan.lanes.startMs);
    return this.#store({
      costs_ms,
      speeds: { ...history.speeds, ...learned.speeds },
      failed: [
        ...new Set(cases.filter(({ status }) => status === 'failed').map(({ unit }) => unit)),
      ],
      longest_ms: longestMs,
      seen_here: known.toStore(suite.units),
      track: tries.snapshot(),
    });
  }

  async #store(history: CallHistory): Promise<void> {
    await this.#historyFile.write(history).catch((error: unknown) => {
      this.#notices.add(`what this run has shown of the suite can't be kept: ${messageOf(error)}`);
    });
  }
}

/** Runs a call as it was caught, and has its adapter observe it if that can. */
export async function runWhole(
  runner: Runner,
  call: RunnerCall,
  here: ChildPrograms,
): Promise<WholeRun> {
  if (runner.runWhole !== undefined) return runner.runWhole(call, here);
  return { exitCode: await here.show([...call.program, ...call.args]), report: null };
}

function whyOf(error: unknown): string {
  if (error instanceof CannotSplit || error instanceof MeshError) return error.message;
  return `its runner's answer is not understood (${messageOf(error).replaceAll(/\s+/g, ' ').slice(0, 200)})`;
}

const unwatchedText = (why: string): string =>
  `meshwork can't tell whether its parts destroy each other's files: ${why}`;

function isAmong({ units }: Suite): (entry: readonly [string, number]) => boolean {
  const ids = new Set(units.map(({ id }) => id));
  return ([id]) => ids.has(id);
}

const lost = (message: string): Verdict => ({
  exitCode: EXIT_MESHWORK,
  cases: null,
  places: [],
  error: { code: 'lost', message },
});

const placeOf = ({ executed_on: name, executed_on_id, os, arch }: RunReport): Place => ({
  name: name ?? '',
  executed_on_id,
  os,
  arch,
});

const placesOf = ({ countedRuns }: Parts): Place[] =>
  [...countedRuns]
    .toSorted(([one], [other]) => Number(other.isHere) - Number(one.isHere))
    .map(([, run]) => placeOf(run));
