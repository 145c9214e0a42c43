// Runs the units of one suite in parts on its nodes, until each has a result that counts. A unit is
// pending, in a part, or judged. It is pending again if its node drops out, and then for this node
// alone if its result is in doubt.
import {
  append,
  countOf,
  err,
  formatDuration,
  isJobId,
  MeshError,
  messageOf,
  MS_PER_SECOND,
  namesOf,
  ok,
  quoteWord,
  type Result,
} from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import { COMMAND_CHARS_MAX } from '../../protocol/job-spec.ts';
import type { BatchApi } from '../../client/batch/batch-job.ts';
import { ignoreFailure } from '../../client/connection.ts';
import { ranToEnd, type RunReport } from '../../client/run-reports.ts';
import type { JobSpec, StopSignal } from '../../client/types.ts';
import type { JudgedCase, PartReport } from './call-result.ts';
import type { Dependence } from './dependence.ts';
import type { KnownHere, UnitResult } from './known-here.ts';
import { byPriority, type Lanes, type Node, type Part, type Piece, unitsOf } from './lanes.ts';
import type { CountedPart, PartFiles } from './part-files.ts';
import type { PartJobs, PartOutput } from './part-jobs.ts';
import type { Plan } from './plan.ts';
import {
  CannotSplit,
  type EndedPart,
  type Report,
  type Suite,
  type TestCase,
} from './test-runner.ts';
import { type CallStreams } from './this-machine.ts';
import type { UnitTries } from './unit-tries.ts';
import { countsOf, hasFailure, judgePart } from './verdict.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/** A part that has not begun after this time goes to a node that has nothing left to do. */
const RECLAIM_MS = 20 * MS_PER_SECOND;
const PLAN_AGAIN_MS = 500;
/** `PartJobs` adds a title and a few lines to a part's own. */
const PART_LINE_CHARS_MAX = COMMAND_CHARS_MAX - 1000;

export interface PartsOptions {
  readonly api: Pick<BatchApi, 'call'>;
  readonly jobs: Pick<PartJobs, 'start' | 'stop'>;
  readonly suite: Suite;
  readonly plan: Plan;
  readonly known: KnownHere;
  readonly tries: UnitTries;
  readonly streams: CallStreams;
  /** Null if no project's files travel. */
  readonly files: Pick<PartFiles, 'endPartHere' | 'findDependence'> | null;
  /** The project says that no hook or plugin makes its test files depend on each other. */
  readonly isIndependent: boolean;
  /** What pins a job to a node. */
  readonly specOn: (node: Node) => Partial<JobSpec>;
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

interface HeadedOutput {
  readonly heading: string;
  readonly output: PartOutput;
}

export const exitCodeOf = ({ return_code: code, signal }: RunReport): number =>
  code ?? signalExitCode(signal ?? '');

export class Parts {
  readonly cases: JudgedCase[] = [];
  readonly ended: EndedPart[] = [];
  readonly reports: PartReport[] = [];
  readonly runs: RunReport[] = [];
  readonly notices = new Set<string>();
  /** For each node whose results count, one of its jobs. */
  readonly countedRuns = new Map<Node, RunReport>();
  /** The exit code of the first part with a failed test that counts. */
  exitCode = 0;
  longestUnitMs = 0;
  readonly #options: PartsOptions;
  readonly #lanes: Lanes;
  readonly #failedOutputs: HeadedOutput[] = [];
  /** The units that run here again, by what their node did, such as `tower skipped tests`. */
  readonly #doubted = new Map<string, string[]>();
  readonly #countedParts: CountedPart[] = [];
  #pending: readonly Piece[];
  #judgedUnits = 0;
  #startedParts = 0;
  #earlyEnd: PartsEnd | null = null;

  constructor(options: PartsOptions) {
    const { lanes, pieces, single } = options.plan;
    this.#options = options;
    this.#lanes = lanes;
    this.#pending = pieces;
    if (single !== null) lanes.active = [single.node];
  }

  cancel(signal: StopSignal): void {
    this.#earlyEnd = { kind: 'cancelled' };
    void this.#options.jobs.stop(signal);
  }

  async run(): Promise<PartsEnd> {
    while (this.#busyNodes.length > 0 || (this.#pending.length > 0 && this.#earlyEnd === null)) {
      for (const node of this.#lanes.active)
        if (node.part === null && this.#earlyEnd === null) this.#startPart(node);
      this.#reclaimParts();
      this.#options.streams.showProgress(this.#progress());
      await this.#takeNextEnd();
    }

    if (this.#earlyEnd === null) await this.#checkFiles();
    const end = this.#earlyEnd ?? { kind: 'judged' };

    // If the call runs whole now, it shows its failures itself.
    const runsWhole = ['no verdict', 'dependent', 'unwatched'].includes(end.kind);
    if (!runsWhole) for (const failed of this.#failedOutputs) await this.#print(failed);
    if (end.kind === 'judged') this.#noteDoubts();
    return end;
  }

  #checkFiles(): Promise<void> {
    return this.#askAboutFiles(async (files) => {
      const dependence = await files.findDependence(this.#countedParts);
      if (dependence !== null) this.#endEarly({ kind: 'dependent', dependence });
    });
  }

  /** If it is not known what the parts have done to the files, their results don't count. */
  async #askAboutFiles(
    ask: (files: NonNullable<PartsOptions['files']>) => Promise<void>,
  ): Promise<void> {
    const { files } = this.#options;
    try {
      if (files !== null) await ask(files);
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      this.#endEarly({ kind: 'unwatched', why: error.message });
    }
  }

  get #busyNodes(): Node[] {
    return this.#lanes.all.filter(({ part }) => part !== null);
  }

  #endEarly(end: PartsEnd): void {
    this.#earlyEnd ??= end;
    void this.#options.jobs.stop();
  }

  #startPart(node: Node): void {
    const { suite, jobs, streams, specOn } = this.#options;
    const pieces = this.#lanes.nextPart(node, this.#pending);
    if (pieces.length === 0) return;
    const ids = unitsOf(pieces).map(({ id }) => id);
    const units = countOf(ids.length, suite.noun);
    const text = [
      ...node.lackedBuilds.map(lineAgainstOwnBuild),
      suite.partLine(ids, node.isHere),
    ].join('\n');
    if (text.length > PART_LINE_CHARS_MAX)
      return this.#endEarly({
        kind: 'no verdict',
        why: `${units} can't run apart, and their names fit into no command`,
      });
    const taken = new Set(pieces);
    this.#pending = this.#pending.filter((piece) => !taken.has(piece));
    const isWhole = ids.length === suite.units.length;
    const live = isWhole && !this.#hasFirstTries(node, pieces) ? streams.write : null;
    const started = jobs.start({
      what: `part ${++this.#startedParts}, ${units}`,
      text,
      live,
      spec: specOn(node),
    });
    node.part = { ...started, pieces, submittedMs: performance.now() };
  }

  #hasFirstTries(node: Node, pieces: readonly Piece[]): boolean {
    const { tries } = this.#options;
    return this.#mayDoubt(node) && unitsOf(pieces).some((unit) => tries.isFirstTry(unit, node.id));
  }

  /**
   * Cancels the parts that still wait for other nodes, once a node has nothing left to do. A part
   * here only waits for the slot that another call of the same command has borrowed, and without
   * this node the call would have to run whole.
   */
  #reclaimParts(): void {
    const { active } = this.#lanes;
    if (!active.some(({ part, done }) => part === null && done.length > 0)) return;
    for (const { part } of active.filter(({ isHere }) => !isHere)) {
      if (part?.output.job == null || part.output.beganMs !== null || part.isTakenBack === true)
        continue;
      if (performance.now() - part.submittedMs < RECLAIM_MS) continue;
      part.isTakenBack = true;
      // If the job can't be cancelled, it has ended, and its result counts.
      ignoreFailure(this.#options.api.call('cancel', { job: part.output.job }));
    }
  }

  /** Waits for a part to end, but only until it is time to plan again. */
  async #takeNextEnd(): Promise<void> {
    const ends = this.#busyNodes.flatMap(
      (node) => node.part?.ended.then((run) => ({ node, run })) ?? [],
    );
    const over = new AbortController();
    const end = await Promise.race([...ends, pause(PLAN_AGAIN_MS, over.signal).then(() => null)]);
    over.abort();
    if (end?.node.part != null) await this.#endPart(end.node, end.node.part, end.run);
  }

  async #endPart(node: Node, part: Part, run: RunReport): Promise<void> {
    const { pieces, output, isTakenBack } = part;
    const { job_id, return_code, duration_ms } = run;
    node.part = null;
    this.runs.push(run);
    this.reports.push({
      node: node.name,
      job_id,
      units: unitsOf(pieces).length,
      return_code,
      duration_ms,
    });
    if (run.reason === 'cancelled' && isTakenBack !== true) this.#endEarly({ kind: 'cancelled' });
    if (node.isHere && job_id !== null && isJobId(job_id))
      await this.#askAboutFiles((files) => files.endPartHere(job_id));
    if (this.#earlyEnd !== null) return void this.#failedOutputs.push(this.#headed(node, part));

    const whyLost = whyNodeDropsOut(part, run);
    if (whyLost !== null) return this.#dropNode(node, pieces, whyLost);
    for (const notice of [run.notices, run.error?.message ?? []].flat())
      this.notices.add(`${node.name}: ${notice}`);
    if (output.isTruncated)
      this.notices.add(`the output of a part is cut: \`meshwork logs ${job_id}\` shows it`);

    const report = this.#reportOf(node, part, run);
    if (report.ok) return this.#takeResults(node, part, run, report.value);
    this.#endEarly({ kind: 'no verdict', why: report.error });
  }

  /** @returns instead, why the call has to run whole */
  #reportOf(node: Node, { pieces, output }: Part, run: RunReport): Result<Report, string> {
    const ids = unitsOf(pieces).map(({ id }) => id);
    const read = attempt(() => this.#options.suite.read(output.files, ids));
    // A part that has stopped on purpose has not crashed, so its exit code and log tell nothing.
    if (!read.ok && read.error instanceof CannotSplit) return err(read.error.message);

    const report = judgePart(ids, exitCodeOf(run), read.ok ? read : err(firstLineOf(read.error)));
    if (report.ok) return report;
    const logs = run.job_id === null ? '' : ` (\`meshwork logs ${run.job_id}\`)`;
    return err(`a part on ${node.name} ${report.error}${logs}`);
  }

  /** @param superseded these units run here again, where they may do otherwise */
  #dependenceIn(
    { pieces }: Part,
    { dependences = [] }: Report,
    superseded: readonly string[],
  ): Dependence | undefined {
    const { suite, isIndependent } = this.#options;
    if (isIndependent || unitsOf(pieces).length === suite.units.length) return undefined;
    return dependences.find(
      (one) => one.kind !== 'skip by plugin' || !superseded.includes(one.unit),
    );
  }

  #noteForFiles({ job_id: job }: RunReport, { teardown }: Report, isRepeated: boolean): void {
    if (job === null || !isJobId(job)) return;
    const { isIndependent } = this.#options;
    this.#countedParts.push({ job, isRepeated, teardown: isIndependent ? undefined : teardown });
  }

  async #takeResults(node: Node, part: Part, run: RunReport, report: Report): Promise<void> {
    const { pieces, output } = part;
    const results = resultsOf(pieces, report);
    // On this node, missing tests mean that the runner has lost them, or that parts and listing
    // disagree.
    const incomplete = node.isHere
      ? [...results.values()].flat().find(lacksListedTests)
      : undefined;
    if (incomplete !== undefined)
      return this.#endEarly({
        kind: 'no verdict',
        why: `a part has results for only some tests of ${incomplete.unit.id}`,
      });
    const inDoubt = pieces.filter((piece) => this.#isInDoubt(node, results.get(piece) ?? []));
    // If the failure that stopped a part is in doubt, the tests that it kept from running are due
    // again, too.
    const again = new Set(report.hasStoppedEarly === true && inDoubt.length > 0 ? pieces : inDoubt);
    const counted = pieces
      .filter((piece) => !again.has(piece))
      .flatMap((piece) => results.get(piece) ?? []);
    const superseded = unitsOf([...again]).map(({ id }) => id);
    const dependence = this.#dependenceIn(part, report, superseded);
    if (dependence !== undefined) return this.#endEarly({ kind: 'dependent', dependence });

    const cases = withoutUnits(report.cases, superseded);
    this.#noteForFiles(run, report, superseded.length > 0);
    this.#count(node, run, counted, cases);
    this.ended.push({
      files: output.files,
      counted: counted.map(({ unit }) => unit.id),
      superseded,
    });
    if (report.hasStoppedEarly === true && hasFailure(cases)) this.#pending = [];
    else this.#requeue([...again].map((piece) => ({ ...piece, staysHere: true })));
    if (report.hasStoppedEarly !== true)
      this.#lanes.note(node, pieces, run.duration_ms, report.ran);
    for (const ms of report.ran.values()) this.longestUnitMs = Math.max(this.longestUnitMs, ms);
    await output.add('stdout', Buffer.from(report.text ?? ''));
    const headed = this.#headed(node, part);
    if (hasFailure(cases)) this.#failedOutputs.push(headed);
    else if (hasFailure(report.cases)) await this.#printAsFailedTry(headed);
    else await this.#print(headed);
  }

  #count(
    node: Node,
    run: RunReport,
    results: readonly UnitResult[],
    cases: readonly TestCase[],
  ): void {
    for (const one of cases) this.cases.push({ ...one, node: node.name });
    const { known, tries } = this.#options;
    for (const result of results) {
      if (node.isHere) known.note(result);
      if (node.isHere) tries.noteHere(result);
      else tries.noteThere(result, node.id);
    }
    if (results.length > 0) this.countedRuns.set(node, run);
    if (hasFailure(cases)) this.exitCode ||= exitCodeOf(run);
    this.#judgedUnits += results.length;
  }

  /**
   * If the user has ruled this node out, the other nodes' results are the ones that were asked for.
   */
  #mayDoubt(node: Node): boolean {
    return !node.isHere && this.#lanes.all.some(({ isHere }) => isHere);
  }

  #isInDoubt(node: Node, results: readonly UnitResult[]): boolean {
    if (!this.#mayDoubt(node)) return false;

    const { known, tries } = this.#options;
    const whyOf = (result: UnitResult): string | null => {
      const whyTried = tries.takeFailedTry(result, node.id)
        ? 'failed what it has never passed'
        : null;
      return known.whyInDoubt(result) ?? whyTried;
    };
    const why = results.map(whyOf).find((one) => one !== null);
    if (why === undefined) return false;
    for (const { unit } of results) append(this.#doubted, `${node.name} ${why}`, unit.id);
    return true;
  }

  #requeue(pieces: readonly Piece[]): void {
    if (pieces.length === 0) return;
    this.#pending = byPriority([...this.#pending, ...pieces]);
    const lanes = this.#lanes;
    const needsHere = pieces.some(({ staysHere }) => staysHere);
    if (needsHere)
      lanes.active = lanes.all.filter((node) => node.isHere || lanes.active.includes(node));
  }

  #noteDoubts(): void {
    for (const [why, ids] of this.#doubted)
      this.notices.add(
        `${countOf(ids.length, this.#options.suite.noun)} ran here again, since ${why}: ${namesOf(ids)}`,
      );
  }

  /** Gives a node no more parts, and its units to the others. */
  #dropNode(node: Node, pieces: readonly Piece[], why: string): void {
    const lanes = this.#lanes;
    const others = lanes.active.filter((other) => other !== node);
    const tried = new Set(this.reports.map((part) => part.node));
    lanes.active =
      others.length > 0 ? others : lanes.all.filter(({ name }) => !tried.has(name)).slice(0, 1);
    // Without this node, nothing could check the results that are in doubt.
    if (lanes.active.length === 0 || node.isHere)
      return this.#endEarly({ kind: 'no node left', why: `${node.name} dropped out: ${why}` });
    this.#requeue(pieces);
    const units = countOf(unitsOf(pieces).length, this.#options.suite.noun);
    this.notices.add(`${node.name} dropped out, so its ${units} ran elsewhere: ${why}`);
  }

  #headed(node: Node, { pieces, output }: Part): HeadedOutput {
    return {
      heading: `${countOf(unitsOf(pieces).length, this.#options.suite.noun)} on ${node.name}:`,
      output,
    };
  }

  async #print({ heading, output }: HeadedOutput): Promise<void> {
    const { streams } = this.#options;
    if (output.isEmpty) return;
    streams.announce(heading);
    await output.print(streams.write);
  }

  /** None of the part's failures counts, so its output is kept off stdout. */
  async #printAsFailedTry({ heading, output }: HeadedOutput): Promise<void> {
    const { streams } = this.#options;
    if (output.isEmpty) return;
    streams.announce(`${heading} what failed there runs here again`);
    await output.print((_, bytes) => streams.write('stderr', bytes));
  }

  #progress(): string {
    const { units, noun } = this.#options.suite;
    const { active, areCostsKnown } = this.#lanes;
    const leftMs = this.#lanes.endMs(active, this.#pending);
    const running = active.flatMap(({ name, part }) =>
      part === null ? [] : `${unitsOf(part.pieces).length} on ${name}`,
    );
    const { failed } = countsOf(this.cases);
    return [
      `${this.#judgedUnits}/${countOf(units.length, noun)}`,
      ...(failed > 0 ? [`${failed} failed`] : []),
      areCostsKnown || this.#judgedUnits > 0
        ? `about ${formatDuration(leftMs)} left`
        : 'time left not known yet',
      ...running,
    ].join(', ');
  }
}

/**
 * The command's build steps have run only here. With an older build, a node would pass tests that
 * fail with the new one.
 */
function lineAgainstOwnBuild(build: string): string {
  const why = `it has its own ${build}, which may be older than the one here. If the tests do without it, list it in .meshworkignore`;
  return `[ ! -e ${quoteWord(build)} ] || { printf %s ${quoteWord(why)} >"$mw/out/unfit"; exit 1; }`;
}

/** @returns null if the part ran to its end on a node that suits it */
function whyNodeDropsOut({ isTakenBack, output }: Part, run: RunReport): string | null {
  // A part whose output or changes are incomplete runs again, unless it has failed: a second try
  // must not hide that.
  const isIncomplete = run.error !== undefined && exitCodeOf(run) === 0;
  if (!ranToEnd(run) || isIncomplete)
    return isTakenBack === true
      ? 'it was not ready in time'
      : (run.error?.message ?? `its part is ${run.reason}`);
  const unfit = attempt(() => output.file('unfit'));
  return unfit.ok ? (unfit.value?.toString().trim() ?? null) : null;
}

/** The results of each piece, for those of its units that ran. */
export function resultsOf(pieces: readonly Piece[], report: Report): Map<Piece, UnitResult[]> {
  const casesByUnit = new Map<string, TestCase[]>();
  for (const one of report.cases) append(casesByUnit, one.unit, one);
  const resultOf = (unit: UnitResult['unit']): UnitResult => ({
    unit,
    cases: casesByUnit.get(unit.id) ?? [],
    makeup: report.makeups?.get(unit.id),
    isCutShort: report.hasStoppedEarly === true,
  });
  return new Map(
    pieces.map((piece) => [
      piece,
      piece.units.filter(({ id }) => report.ran.has(id)).map(resultOf),
    ]),
  );
}

const lacksListedTests = ({ unit, cases, isCutShort }: UnitResult): boolean =>
  !isCutShort && cases.length < (unit.tests ?? 0) && !hasFailure(cases);

function withoutUnits(cases: readonly TestCase[], ids: readonly string[]): TestCase[] {
  const left = new Set(ids);
  return cases.filter(({ unit }) => !left.has(unit));
}

const firstLineOf = (error: unknown): string => messageOf(error).split('\n')[0] ?? '';

function attempt<T>(read: () => T): Result<T, unknown> {
  try {
    return ok(read());
  } catch (error) {
    return err(error);
  }
}
