// Brings one caught call of a test runner to its exit code: in parts on several nodes if that is
// safe and pays, and otherwise whole. Whatever is unknown leads to the whole run, whose result is
// the one that the user would have got.
import { hash } from 'node:crypto';
import { join, resolve } from 'node:path';
import type { BatchApi } from '../../client/batch/batch-job.ts';
import type { Home, JobSpec, StopSignal } from '../../client/types.ts';
import { textIn, UNREADABLE } from '../../platform/files/if-there.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { largestOf, MeshError, messageOf, MIB } from '../../util/index.ts';
import type { HistoryFile } from '../history.ts';
import { shellWords } from '../shell-lines.ts';
import { type CallHistory, callHistory, historyToPlanBy } from './call-history.ts';
import { CallNodes } from './call-nodes.ts';
import { CallRecord } from './call-record.ts';
import type { CallResult, Verdict } from './call-result.ts';
import { underCoverageTool } from './coverage-tools.ts';
import { signalLines, whyNoPartsInherit } from './inheritance.ts';
import { writeJunit } from './junit.ts';
import type { CountedResults } from './parts/counted-results.ts';
import { type Dependence, describeDependence } from './parts/dependence.ts';
import { PartFiles } from './parts/part-files.ts';
import { PartJobs } from './parts/part-jobs.ts';
import { Parts, type PartsEnd } from './parts/parts.ts';
import {
  aloneMsOf,
  historyAfterRun,
  noteWholeRun,
  type PlannedSuite,
  planSuite,
} from './planning/planned-suite.ts';
import type { SuiteNode } from './planning/suite-nodes.ts';
import { CannotSplit, type Report, type Suite, type TestCase } from './test-runner.ts';
import type { LocalCall } from './this-machine.ts';
import { failureOf, hasFailure } from './verdict.ts';
import {
  lostVerdict,
  requestForWholeCall,
  runAsCaught,
  verdictOfJob,
  verdictOfRunHere,
} from './whole-run.ts';

/**
 * A node that lacks more bytes of the project than this gets its files while the suite is listed.
 */
const EARLY_SYNC_BYTES_MIN = MIB;
const FAULT_CHARS_SHOWN_MAX = 200;
const NO_NODE = 'no node can take it';

export interface CaughtCallOptions extends LocalCall {
  readonly api: BatchApi;
  readonly home: Home;
  /** The job as the user described it, with the call's folder and variables. */
  readonly spec: JobSpec;
  readonly root: string;
  /** The setting `[split] independent`. */
  readonly isIndependent: boolean;
}

export class CaughtCall {
  readonly #options: CaughtCallOptions;
  readonly #nodes: CallNodes;
  readonly #historyFile: HistoryFile<CallHistory>;
  readonly #record = new CallRecord();
  /** One for the parts, and one more if the call runs whole on another node. */
  readonly #batches: PartJobs[] = [];
  #parts: Parts | null = null;
  /** Null before the parts begin, and if no project's files travel. */
  #files: PartFiles | null = null;
  #stoppedBy: StopSignal | null = null;

  /**
   * Finds the call's nodes, but runs nothing yet.
   * @throws MeshError
   */
  static async prepare(options: CaughtCallOptions): Promise<CaughtCall> {
    const { api, spec, testRunner, call } = options;
    const routedLine = testRunner.lineForRouting ?? shellWords(testRunner.typedAs(call));
    return new CaughtCall(options, await CallNodes.find(api, spec, routedLine));
  }

  private constructor(options: CaughtCallOptions, nodes: CallNodes) {
    const { home, testRunner, call } = options;
    this.#options = options;
    this.#nodes = nodes;
    this.#historyFile = callHistory(home, call.cwd, testRunner.typedAs(call));
  }

  cancel(signal: StopSignal): void {
    this.#stoppedBy ??= signal;
    this.#options.here.stop(signal);
    this.#parts?.cancel(signal);
    for (const jobs of this.#batches) void jobs.stop(signal);
  }

  async run(): Promise<CallResult> {
    const stopAllJobs = () => Promise.all(this.#batches.map((jobs) => jobs.stop()));
    const verdict = await this.#reachVerdict().finally(stopAllJobs);
    this.#files?.close();
    return this.#record.resultWith(verdict);
  }

  async #reachVerdict(): Promise<Verdict> {
    const { testRunner, call, here } = this.#options;
    const whyWhole = whyNoPartsInherit(here.inheritance);
    if (whyWhole !== null) return this.#runWhole(whyWhole);

    const jobs = this.#newBatch();
    let ownFiles: readonly string[];
    let planned: PlannedSuite;
    try {
      ownFiles = (await testRunner.ownFiles?.(call, here)) ?? [];
      this.#sendFilesEarly(jobs, ownFiles);
      planned = await this.#planSuite();
    } catch (error) {
      return this.#runWhole(whyWholeAfter(error));
    }

    const { single } = planned.plan;
    if (single !== null) {
      this.#record.unsplit = { kind: 'no gain', node: single.node.name, why: single.why };
      // Only a whole run that its adapter observes is measured. Any other suite runs as one part.
      const isObserved = testRunner.runWhole !== undefined;
      if (single.node.isHere && this.#nodes.mayRunInPlace && isObserved)
        return this.#runAndMeasureHere(planned, single.node);
    }
    return this.#runParts(planned, jobs, ownFiles);
  }

  #newBatch(): PartJobs {
    // Parts get no time limit and no retries: the limit is for the whole command, and lost parts
    // are planned anew.
    const { api, spec, here } = this.#options;
    const ofParts = { ...spec, timeout_ms: null, retries: 0 };
    const jobs = new PartJobs(api, ofParts, signalLines(here.inheritance));
    this.#batches.push(jobs);
    return jobs;
  }

  /**
   * Starts a job that does nothing on each node that lacks many files, so that they travel now.
   * Such a job may end while a part runs in the same tree. It leaves out `ownFiles` as parts do, or
   * it would bring home files whose removal no part brings after them.
   */
  #sendFilesEarly(jobs: PartJobs, ownFiles: readonly string[]): void {
    const holdsLock = this.#options.spec.locks !== undefined;
    if (holdsLock) return;

    for (const { id, sync_bytes: bytes } of this.#nodes.explained.candidates) {
      if ((bytes ?? 0) <= EARLY_SYNC_BYTES_MIN) continue;
      const spec = this.#nodes.specOn(id, ownFiles);
      const { ended } = jobs.start({ what: 'sending files', text: 'true', live: null, spec });
      void ended.then((run) => this.#record.runs.push(run));
    }
  }

  /** @throws CannotSplit, or whatever an adapter throws at an answer that it does not understand */
  async #planSuite(): Promise<PlannedSuite> {
    const { home, testRunner, call, spec, isIndependent } = this.#options;
    const { candidates, error } = this.#nodes.explained;
    if (candidates.length === 0) throw new CannotSplit(error?.message ?? NO_NODE);

    const { suite, listingMs } = await this.#listSuite();
    this.#record.suite = suite;

    const { hookAfterAll: hook } = suite;
    if (hook !== undefined && suite.units.length > 1 && !isIndependent)
      throw new CannotSplit(describeDependence({ kind: 'shared memory', hook }));

    const history = await historyToPlanBy(home, call.cwd, testRunner.typedAs(call));
    const { stays_whole: staysWhole } = history;
    const settings = this.#settingsHashOf(suite);
    if (staysWhole?.settings === settings)
      throw new CannotSplit(`${staysWhole.why}. It is not split again until its settings change`);

    const holdsLock = spec.locks !== undefined;
    const terms = {
      holdsLock,
      cpus: spec.requires.cpus,
      changesFiles: history.changes_files === settings,
    };
    return planSuite({ suite, call, history, listingMs, ...terms }, this.#nodes);
  }

  async #listSuite(): Promise<{ suite: Suite; listingMs: number }> {
    const { testRunner, call, here, streams, spec, root } = this.#options;
    const { noticeBeforeListing: notice } = testRunner;
    if (notice !== undefined) {
      streams.announce(notice);
      this.#record.notify(notice);
    }

    streams.showProgress('listing the tests of the suite');
    const beganMs = performance.now();
    const resolved = await testRunner.resolve(call, here);
    const listingMs = performance.now() - beganMs;

    const suite = underCoverageTool(resolved, call, root, spec);
    if (suite.units.length === 0) throw new CannotSplit(`its runner lists no ${suite.noun}`);
    return { suite, listingMs };
  }

  /** Runs a suite here that would gain nothing from parts, and measures it, since it may grow. */
  async #runAndMeasureHere(planned: PlannedSuite, node: SuiteNode): Promise<Verdict> {
    const unitCount = planned.suite.units.length;
    const beganMs = performance.now();
    const { verdict, report } = await this.#runInPlace();
    const tookMs = Math.round(performance.now() - beganMs);
    this.#record.parts.push({
      node: this.#nodes.here.name,
      job_id: null,
      units: unitCount,
      return_code: verdict.exitCode,
      duration_ms: tookMs,
    });

    if (report !== null && report.ran.size >= unitCount) {
      noteWholeRun(planned, node, report, tookMs);
      await this.#learn(planned, verdict.cases ?? [], largestOf(report.ran.values()));
    }
    return verdict;
  }

  async #runParts(
    planned: PlannedSuite,
    jobs: PartJobs,
    ownFiles: readonly string[],
  ): Promise<Verdict> {
    const { api, call, streams, isIndependent } = this.#options;
    try {
      this.#files = await PartFiles.watch(api, call.cwd, this.#nodes.syncWithout(ownFiles));
    } catch (error) {
      return this.#runWhole(whyUnwatched(messageOf(error)));
    }
    if (this.#stoppedBy !== null) return this.#cancelled();

    const specOn = ({ id }: SuiteNode, cpus?: number) => this.#nodes.specOn(id, ownFiles, cpus);
    const terms = { files: this.#files, isIndependent, mayRunInPlace: this.#nodes.mayRunInPlace };
    this.#parts = new Parts({ ...planned, ...terms, api, jobs, streams, specOn });
    const { end, counted, runs, reports, notices } = await this.#parts.run();

    this.#record.runs.push(...runs);
    this.#record.parts.push(...reports);
    // The notices of dependent parts are about conflicts and results that are now taken back.
    if (end.kind !== 'dependent') this.#record.notify(...notices);
    return this.#concludeParts(planned, end, counted);
  }

  async #concludeParts(
    planned: PlannedSuite,
    end: PartsEnd,
    counted: CountedResults,
  ): Promise<Verdict> {
    switch (end.kind) {
      case 'judged':
        return this.#mergeResults(planned, counted);
      case 'cancelled':
        return { ...this.#cancelled(), cases: counted.cases, places: counted.places };
      case 'no verdict':
        return this.#runWholeFromNowOn(planned, end.why);
      case 'dependent':
        return this.#runDependentWhole(planned, end.dependence);
      case 'unwatched':
        return this.#runWholeAfterParts(whyUnwatched(end.why));
      case 'no node left':
        if (this.#nodes.mayRunInPlace) return this.#runWholeAfterParts(end.why);
        return lostVerdict(`${end.why}, and the options keep the call from running whole here`);
    }
  }

  async #mergeResults(planned: PlannedSuite, counted: CountedResults): Promise<Verdict> {
    const { suite } = planned;
    const { cases, places } = counted;
    let exitCode: number;
    try {
      exitCode = await writeReports(suite, counted, this.#options.call.cwd);
    } catch (error) {
      return this.#runWholeFromNowOn(planned, whyWholeAfter(error));
    }
    if (this.#stoppedBy !== null) return this.#cancelled();

    const hasFailedTest = hasFailure(cases);
    if (hasFailedTest && exitCode === 0)
      return this.#runWholeFromNowOn(planned, 'its merged report lacks a failed test');
    await this.#learn(planned, cases, counted.longestUnitMs);
    if (exitCode === 0 || hasFailedTest) return { exitCode, cases, places };

    // All tests have passed, and something such as a threshold of coverage has not.
    const why = `it ended with exit ${exitCode} on the results of all parts`;
    const failureOfMerge = failureOf(suite.merge?.name ?? '', this.#nodes.here.name, why);
    return { exitCode, cases: [...cases, failureOfMerge], places };
  }

  /**
   * Later runs stay whole only if this one passes. If it fails, too, a test may have crashed the
   * part, and the next run tries parts again.
   */
  async #runWholeFromNowOn(planned: PlannedSuite, why: string): Promise<Verdict> {
    const verdict = await this.#runWholeAfterParts(why);
    if (verdict.exitCode === 0 && verdict.isCancelled !== true) await this.#keepWhole(planned, why);
    return verdict;
  }

  /**
   * If the whole run leaves the file of a clash alone, the user may have changed it, or a test did
   * so only once. The next run then tries parts again.
   */
  async #runDependentWhole(planned: PlannedSuite, dependence: Dependence): Promise<Verdict> {
    const why = describeDependence(dependence);
    if (dependence.kind === 'shared tree') {
      const { history, suite } = planned;
      await this.#store({ ...history, changes_files: this.#settingsHashOf(suite) });
      return this.#runWholeAfterParts(why);
    }

    const stampOfClash = (): string | undefined =>
      dependence.kind === 'files' ? this.#files?.stampOf(dependence.clash) : undefined;

    await this.#takeBackChanges();
    const stampBefore = stampOfClash();
    const verdict = await this.#runWhole(why);

    const willRecur = stampBefore === undefined || stampOfClash() !== stampBefore;
    if (willRecur && verdict.isCancelled !== true) await this.#keepWhole(planned, why);
    return verdict;
  }

  async #runWholeAfterParts(why: string): Promise<Verdict> {
    if (this.#stoppedBy === null) await this.#takeBackChanges();
    return this.#runWhole(why);
  }

  /** The whole run is to find the files as the parts have found them. */
  async #takeBackChanges(): Promise<void> {
    if (this.#files === null) return;
    this.#record.notify(...(await this.#files.takeBack(this.#record.runs)));
  }

  async #runWhole(why: string): Promise<Verdict> {
    if (this.#stoppedBy !== null) return this.#cancelled();

    this.#record.unsplit = { kind: 'not possible', why };
    return this.#nodes.mayRunInPlace ? (await this.#runInPlace()).verdict : this.#runAsOneJob();
  }

  async #runInPlace(): Promise<{ readonly verdict: Verdict; readonly report: Report | null }> {
    const { here } = this.#nodes;
    const run = await runAsCaught(this.#options);
    if (this.#stoppedBy === null)
      return { verdict: verdictOfRunHere(run, here), report: run.report };

    // A test runner reports the tests that the signal has ended as failed.
    const verdict = { ...this.#cancelled(), exitCode: run.exitCode, places: [here] };
    return { verdict, report: null };
  }

  /** Runs the call unchanged on the best of the nodes that the user's options allow. */
  async #runAsOneJob(): Promise<Verdict> {
    const { would_run_on_id: node, error } = this.#nodes.explained;
    if (node === null) return lostVerdict(error?.message ?? NO_NODE);

    const request = requestForWholeCall(this.#options, this.#nodes.specOn(node));
    const run = await this.#newBatch().start(request).ended;
    this.#record.runs.push(run);
    this.#record.notify(...run.notices);
    this.#record.explainedPaths = run.notice_facts?.explained_paths;

    return this.#stoppedBy === null ? verdictOfJob(run) : this.#cancelled();
  }

  #cancelled(): Verdict {
    const exitCode = signalExitCode(this.#stoppedBy ?? 'SIGINT');
    return { exitCode, cases: null, places: [], isCancelled: true };
  }

  #learn(planned: PlannedSuite, cases: readonly TestCase[], longestUnitMs: number): Promise<void> {
    const history = historyAfterRun(planned, cases, longestUnitMs);
    this.#record.aloneMs = aloneMsOf(planned, history);
    return this.#store(history);
  }

  #keepWhole({ suite, history }: PlannedSuite, why: string): Promise<void> {
    const settings = this.#settingsHashOf(suite);
    const staysWhole = { settings, why: `when it was last split, ${why}` };
    return this.#store({ ...history, stays_whole: staysWhole });
  }

  /** Covers the test runner's settings, and those of the project that may allow a split. */
  #settingsHashOf({ settings }: Suite): string {
    const { root, isIndependent } = this.#options;
    const ignoreRules = textIn(join(root, '.meshworkignore'), UNREADABLE);
    return hash('sha256', JSON.stringify([settings, isIndependent, ignoreRules]), 'hex');
  }

  async #store(history: CallHistory): Promise<void> {
    await this.#historyFile.write(history).catch((error: unknown) => {
      this.#record.notify(
        `what this run has shown of the suite can't be kept: ${messageOf(error)}`,
      );
    });
  }
}

/** @returns the exit code of the call */
async function writeReports(
  { merge, junit }: Suite,
  counted: CountedResults,
  cwd: string,
): Promise<number> {
  const exitCode = (await merge?.run(counted.parts, counted.exitCode)) ?? counted.exitCode;
  if (junit !== undefined) writeJunit(resolve(cwd, junit), counted.cases);
  return exitCode;
}

function whyWholeAfter(error: unknown): string {
  if (error instanceof CannotSplit || error instanceof MeshError) return error.message;

  const fault = messageOf(error).replaceAll(/\s+/g, ' ').slice(0, FAULT_CHARS_SHOWN_MAX);
  return `its runner's answer is not understood (${fault})`;
}

const whyUnwatched = (fault: string): string =>
  `meshwork can't tell whether its parts destroy each other's files: ${fault}`;
