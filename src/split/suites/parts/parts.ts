// Runs the units of one suite in parts on its nodes, until each has a result that counts. A unit is
// pending, in a part, or judged. It is pending again if its node drops out or a late part hands it
// back, and for this node alone if its result is in doubt.
import type { BatchApi } from '../../../client/batch/batch-job.ts';
import { ignoreFailure } from '../../../client/connection.ts';
import { nullIfRefused } from '../../../client/run-reports.ts';
import type { JobSpec, RunReport, StopSignal } from '../../../client/types.ts';
import { pause } from '../../../platform/pause.ts';
import { COMMAND_CHARS_MAX } from '../../../protocol/jobs/job-spec.ts';
import { countOf, MeshError, MS_PER_SECOND, quoteWord } from '../../../util/index.ts';
import type { PartReport } from '../../split-facts.ts';
import type { Lanes } from '../planning/lanes.ts';
import { byPriority, idsOf, type Piece, unitsOf } from '../planning/pieces.ts';
import type { PlannedSuite } from '../planning/planned-suite.ts';
import type { Part, SuiteNode } from '../planning/suite-nodes.ts';
import type { Report, Schedule, Suite } from '../test-runner.ts';
import type { CallStreams } from '../this-machine.ts';
import { hasFailure } from '../verdict.ts';
import { CountedResults } from './counted-results.ts';
import { type Dependence, teardownNotice } from './dependence.ts';
import { Doubts, type SiftedReport } from './doubts.ts';
import type { CountedPart, PartFiles } from './part-files.ts';
import type { PartJobs } from './part-jobs.ts';
import { PartPrinter } from './part-printer.ts';
import { jobOf, readReport, type ReportedPart, whyNodeDropsOut } from './part-results.ts';

/** Planning waits this long for reclaimed parts, so that their units can go into one new part. */
const COMING_BACK_MS_MAX = 3 * MS_PER_SECOND;
const PLAN_AGAIN_MS = 500;
/** `PartJobs` adds a title and a few lines to a part's own. */
const PART_LINE_CHARS_MAX = COMMAND_CHARS_MAX - 1000;

type WatchedFiles = Pick<PartFiles, 'endPartHere' | 'findDependence'>;

interface PartsOptions extends Omit<PlannedSuite, 'history'> {
  readonly api: Pick<BatchApi, 'call'>;
  readonly jobs: Pick<PartJobs, 'start' | 'stop'>;
  readonly streams: CallStreams;
  /** Null if no project's files travel. */
  readonly files: WatchedFiles | null;
  /** The project says that no hook or plugin makes its test files depend on each other. */
  readonly isIndependent: boolean;
  /** As in `CallNodes`. */
  readonly mayRunInPlace: boolean;
  /** What pins a job to a node, and asks for these CPUs. */
  readonly specOn: (node: SuiteNode, cpus?: number) => Partial<JobSpec>;
}

export type PartsEnd =
  /** Each unit has a result, or was kept from running by a failure. */
  | { readonly kind: 'judged' }
  /** A part ended badly in another way than by a failed test. */
  | { readonly kind: 'no verdict'; readonly why: string }
  | { readonly kind: 'dependent'; readonly dependence: Dependence }
  | { readonly kind: 'no node left'; readonly why: string }
  /** The daemon can't tell what the parts have done to the project's files. */
  | { readonly kind: 'unwatched'; readonly why: string }
  | { readonly kind: 'cancelled' };

interface PartsOutcome {
  readonly end: PartsEnd;
  readonly counted: CountedResults;
  /** The jobs of all parts, whether their results count or not. */
  readonly runs: readonly RunReport[];
  /** The same jobs, as the run object lists them. */
  readonly reports: readonly PartReport[];
  readonly notices: readonly string[];
}

export class Parts {
  readonly #options: PartsOptions;
  readonly #lanes: Lanes;
  readonly #doubts: Doubts;
  readonly #printer: PartPrinter;
  readonly #counted = new CountedResults();
  /** The parts whose results count, as the judge of their files has to know them. */
  readonly #writers: CountedPart[] = [];
  /** By the job of each part that has ended. */
  readonly #reports = new Map<RunReport, PartReport>();
  readonly #notices = new Set<string>();
  /** By the name of a node, why it has dropped out, and the pieces that it has given back. */
  readonly #dropped = new Map<string, { why: string; pieces: readonly Piece[] }>();
  #pending: readonly Piece[];
  #startedParts = 0;
  /** Once this is set, no part starts, and no result counts. */
  #earlyEnd: PartsEnd | null = null;

  constructor(options: PartsOptions) {
    const { suite, plan, known, tries, streams } = options;
    this.#options = options;
    this.#lanes = plan.lanes;
    this.#doubts = new Doubts(known, tries, plan.lanes.all);
    this.#printer = new PartPrinter(streams, suite);
    this.#pending = plan.pieces;
    if (plan.single !== null) this.#lanes.useOnly(plan.single.node);
  }

  cancel(signal: StopSignal): void {
    this.#earlyEnd = { kind: 'cancelled' };
    void this.#options.jobs.stop(signal);
  }

  async run(): Promise<PartsOutcome> {
    while (this.#hasWork) {
      if (!this.#lanes.all.some(isComingBack)) {
        this.#startParts();
        this.#reclaimWaitingParts();
      }
      this.#printer.showProgress(this.#counted, this.#lanes, this.#pending);
      await this.#takeNextEnd();
    }

    if (this.#earlyEnd === null) await this.#checkFiles();
    const end = this.#earlyEnd ?? { kind: 'judged' };

    // If the call runs whole now, it shows its failures itself.
    if (!this.#runsWholeAfter(end)) await this.#printer.printKept();

    const notices = [...this.#notices];
    for (const [name, { why, pieces }] of this.#dropped)
      notices.push(
        `${name} dropped out, so its ${this.#unitsTextOf(pieces)} ran elsewhere: ${why}`,
      );
    if (end.kind === 'judged') notices.push(...this.#noticesOfVerdict());
    const runs = [...this.#reports.keys()];
    return { end, notices, counted: this.#counted, runs, reports: [...this.#reports.values()] };
  }

  #runsWholeAfter({ kind }: PartsEnd): boolean {
    if (kind === 'no node left') return this.#options.mayRunInPlace;
    return kind !== 'judged' && kind !== 'cancelled';
  }

  #noticesOfVerdict(): string[] {
    const doubts = this.#doubts.notices(this.#options.suite.noun);
    const [hook] = this.#writers.flatMap(({ teardown }) => teardown ?? []);
    const wasDivided = this.#writers.length > 1;
    return hook !== undefined && wasDivided ? [...doubts, teardownNotice(hook)] : doubts;
  }

  get #hasWork(): boolean {
    const isAnyRunning = this.#lanes.all.some(({ part }) => part !== null);
    return isAnyRunning || (this.#pending.length > 0 && this.#earlyEnd === null);
  }

  #endEarly(end: PartsEnd): void {
    this.#earlyEnd ??= end;
    void this.#options.jobs.stop();
  }

  #startParts(): void {
    for (const node of this.#lanes.active)
      if (node.part === null && this.#earlyEnd === null) this.#startPart(node);
  }

  #startPart(node: SuiteNode): void {
    const { suite, jobs, streams, specOn } = this.#options;
    const pieces = this.#lanes.nextPart(node, this.#pending);
    if (pieces.length === 0) return;

    const unitsText = this.#unitsTextOf(pieces);
    const workers = node.isCluster ? Math.min(node.width, unitsOf(pieces).length) : undefined;
    // The output of a whole suite may be shown at once, so no other part must follow it.
    const isWhole = this.#isWholeSuite(pieces);
    const schedule = isWhole ? undefined : this.#lanes.scheduleOf(node, pieces, this.#pending);
    const text = shellLineOf(suite, node, pieces, workers, schedule);
    if (text.length > PART_LINE_CHARS_MAX) {
      const why = `${unitsText} can't run apart, and their names fit into no command`;
      return this.#endEarly({ kind: 'no verdict', why });
    }

    const taken = new Set(pieces);
    this.#pending = this.#pending.filter((piece) => !taken.has(piece));

    // Output is shown at once only if no other part has any, and a failure in it would count.
    const isLive = isWhole && !this.#doubts.hasFirstTries(node, pieces);
    const started = jobs.start({
      what: `part ${++this.#startedParts}, ${unitsText}`,
      text,
      live: isLive ? streams.write : null,
      spec: specOn(node, workers),
    });
    node.part = { ...started, pieces, submittedMs: performance.now() };
  }

  /** Asks parts back that wait for other nodes. Their units are pending again once they have ended. */
  #reclaimWaitingParts(): void {
    for (const part of this.#lanes.partsToReclaim()) {
      if (part.output.job === null) continue;
      part.reclaimedMs = performance.now();
      // If the job can't be cancelled, it has ended, and its result counts.
      ignoreFailure(this.#cancelUnlessBegun(part.output.job));
    }
  }

  /**
   * A part may begin at this very moment, so its node decides. There is no answer for a job that has
   * not reached its node.
   */
  async #cancelUnlessBegun(job: string): Promise<void> {
    const { api } = this.#options;
    const answer = await api
      .call('steer', { job, steering: { act: 'withdraw' } })
      .catch(nullIfRefused);
    if (answer?.has_begun !== true) await api.call('cancel', { job });
  }

  async #takeNextEnd(): Promise<void> {
    const ends = this.#lanes.all.flatMap((node) => {
      const { part } = node;
      return part === null ? [] : part.ended.then((run) => ({ node, part, run }));
    });
    const endOfWait = new AbortController();
    const timeToPlan = pause(PLAN_AGAIN_MS, endOfWait.signal).then(() => null);

    const end = await Promise.race([...ends, timeToPlan]);
    endOfWait.abort();
    if (end !== null) await this.#endPart(end.node, end.part, end.run);
  }

  async #endPart(node: SuiteNode, part: Part, run: RunReport): Promise<void> {
    node.part = null;
    this.#reports.set(run, partReportOf(node, part, run));

    const isCancelledByUser = run.reason === 'cancelled' && part.reclaimedMs === undefined;
    if (isCancelledByUser) this.#endEarly({ kind: 'cancelled' });
    const job = jobOf(run);
    if (node.isHere && job !== null) await this.#askAboutFiles((files) => files.endPartHere(job));
    if (this.#earlyEnd !== null) return this.#printer.keepForEnd(node, part);

    const whyDropped = whyNodeDropsOut(part, run);
    if (whyDropped !== null) return this.#dropNode(node, part.pieces, whyDropped);
    for (const notice of noticesOfPart(node, part, run)) this.#notices.add(notice);

    const report = readReport(this.#options.suite, node, part, run);
    if (!report.ok) return this.#endEarly({ kind: 'no verdict', why: report.error });

    const keptPart = this.#takeBack(part, report.value);
    this.#reports.set(run, partReportOf(node, keptPart, run));
    return this.#takeResults({ node, part: keptPart, run, report: report.value });
  }

  /** @returns the part without what it has handed back, which is pending again */
  #takeBack(part: Part, { handedBack }: Report): Part {
    const ids = new Set(handedBack);
    const isHandedBack = ({ units }: Piece): boolean => units.some(({ id }) => ids.has(id));
    this.#requeue(part.pieces.filter(isHandedBack));
    return { ...part, pieces: part.pieces.filter((piece) => !isHandedBack(piece)) };
  }

  async #takeResults(reported: ReportedPart): Promise<void> {
    const { node, part, run, report } = reported;
    const sifted = this.#doubts.sift(node, part.pieces, report);
    const dependence = this.#dependenceIn(reported, sifted);
    if (dependence !== undefined) return this.#endEarly({ kind: 'dependent', dependence });
    // Another part may have used the same port or file, and the failure could not be tried here.
    if (node.isShared && hasFailure(sifted.cases)) {
      const why = `a test failed on ${node.name} beside other parts`;
      return this.#endEarly({ kind: 'no verdict', why });
    }

    this.#counted.add(reported, sifted);
    this.#doubts.learn(node, sifted.counted);
    this.#noteWriter(reported, sifted);

    // A failure under an option such as `--bail` ends the whole suite.
    const hasStoppedEarly = report.hasStoppedEarly === true;
    if (hasStoppedEarly && hasFailure(sifted.cases)) this.#pending = [];
    else this.#requeue(sifted.superseded.map((piece) => ({ ...piece, staysHere: true })));
    if (!hasStoppedEarly) this.#lanes.notePart(node, part.pieces, run.duration_ms, report.ran);

    await this.#printer.printOrKeep(reported, sifted.cases);
  }

  #dependenceIn(
    { part, report }: ReportedPart,
    { superseded }: SiftedReport,
  ): Dependence | undefined {
    if (this.#options.isIndependent || this.#isWholeSuite(part.pieces)) return undefined;

    // A skip by a plugin does not count yet if its unit runs here again, where it may not recur.
    const repeated = idsOf(superseded);
    return report.dependences?.find(
      (one) => one.kind !== 'skip by plugin' || !repeated.includes(one.unit),
    );
  }

  #noteWriter({ node, run, report }: ReportedPart, { superseded }: SiftedReport): void {
    const job = jobOf(run);
    const teardown = this.#options.isIndependent ? undefined : report.teardown;
    const isRepeated = superseded.length > 0;
    if (job !== null) this.#writers.push({ job, teardown, isRepeated, isShared: node.isShared });
  }

  #requeue(pieces: readonly Piece[]): void {
    if (pieces.length === 0) return;
    this.#pending = byPriority([...this.#pending, ...pieces]);
    if (pieces.some(({ staysHere }) => staysHere)) this.#lanes.useThisNodeToo();
  }

  #dropNode(node: SuiteNode, pieces: readonly Piece[], why: string): void {
    const triedNames = new Set([...this.#reports.values()].map((report) => report.node));
    this.#lanes.drop(node, triedNames);
    // Without this node, nothing could check the results that are in doubt.
    if (this.#lanes.active.length === 0 || node.isHere)
      return this.#endEarly({ kind: 'no node left', why: `${node.name} dropped out: ${why}` });

    this.#requeue(pieces);
    const earlier = this.#dropped.get(node.name) ?? { why, pieces: [] };
    this.#dropped.set(node.name, { why: earlier.why, pieces: [...earlier.pieces, ...pieces] });
  }

  #checkFiles(): Promise<void> {
    return this.#askAboutFiles(async (files) => {
      const dependence = await files.findDependence(this.#writers);
      if (dependence !== null) this.#endEarly({ kind: 'dependent', dependence });
    });
  }

  /** If it is not known what the parts have done to the files, their results don't count. */
  async #askAboutFiles(ask: (files: WatchedFiles) => Promise<void>): Promise<void> {
    const { files } = this.#options;
    try {
      if (files !== null) await ask(files);
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      this.#endEarly({ kind: 'unwatched', why: error.message });
    }
  }

  #isWholeSuite(pieces: readonly Piece[]): boolean {
    return unitsOf(pieces).length === this.#options.suite.units.length;
  }

  /** Such as `14 files`. */
  #unitsTextOf(pieces: readonly Piece[]): string {
    return countOf(unitsOf(pieces).length, this.#options.suite.noun);
  }
}

function shellLineOf(
  suite: Suite,
  node: SuiteNode,
  pieces: readonly Piece[],
  workers: number | undefined,
  schedule: Schedule | undefined,
): string {
  const guards = node.lackedBuilds.map(lineAgainstOwnBuild);
  return [...guards, suite.partLine(idsOf(pieces), node.isHere, workers, schedule)].join('\n');
}

/**
 * The command's build steps have run only here. With an older build, a node would pass tests that
 * fail with the new one.
 */
function lineAgainstOwnBuild(build: string): string {
  const why = `it has its own ${build}, which may be older than the one here. If the tests do without it, list it in .meshworkignore`;
  return `[ ! -e ${quoteWord(build)} ] || { printf %s ${quoteWord(why)} >"$mw/out/unfit"; exit 1; }`;
}

function isComingBack({ part }: SuiteNode): boolean {
  if (part?.reclaimedMs === undefined || part.output.beganMs !== null) return false;
  return performance.now() - part.reclaimedMs < COMING_BACK_MS_MAX;
}

function partReportOf(node: SuiteNode, { pieces }: Part, run: RunReport): PartReport {
  const { job_id, return_code, duration_ms } = run;
  return { node: node.name, job_id, units: unitsOf(pieces).length, return_code, duration_ms };
}

function noticesOfPart(node: SuiteNode, { output }: Part, run: RunReport): string[] {
  const ofJob = run.error === undefined ? run.notices : [...run.notices, run.error.message];
  const notices = ofJob.map((notice) => `${node.name}: ${notice}`);
  if (output.isTruncated)
    notices.push(`the output of a part is cut: \`meshwork logs ${run.job_id}\` shows it`);
  return notices;
}
