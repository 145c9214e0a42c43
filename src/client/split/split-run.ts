/**
 * Runs one test suite on all capable nodes: the steps before the test runner, the listing of its units, the parts, the
 * merge of their coverage, and the steps after it. A part is a job that runs some of the units. A unit is pending, in a
 * part, or judged (it has a result). If its part is lost, it is pending again. A piece is units that can't run apart.
 * `runner` adapts the test runner, and has `merge` only if there is coverage. `#lanes` plans the parts: its `active`
 * nodes still get some, and a node's `done` lists those that it has finished. A job with `live` prints as it runs.
 */
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { err, formatDuration, MeshError, messageOf, MIB, MS_PER_SECOND, ok, type Result } from '../../util/index.ts';
import { joinedChanges, NO_CHANGES } from '../../protocol/sync/changes.ts';
import { ifThere, NO_ACCESS } from '../../platform/if-there.ts';
import { pause } from '../../platform/pause.ts';
import type { BatchApi } from '../batch/batch-job.ts';
import { ignoreFailure } from '../connection.ts';
import { REQUIRES_NOTHING } from '../job-spec.ts';
import { ranToEnd, refusalReport, type RunReport } from '../run-reports.ts';
import type { ExplainReport, Home, JobSpec, StopSignal } from '../types.ts';
import { countsOf, failureOf, type JudgedCase, judgePart, junitOf, type Tests, testsOf } from './verdict.ts';
import { groupsOf, byPriority, Lanes, type Node, nodesOf, type Part, type Piece, unitsOf } from './lanes.ts';
import { type FoundSuite, suiteOf } from './offer.ts';
import { PartJobs, type PartRequest, type PartOutput, type Write } from './part-jobs.ts';
import { CannotSplit, type TestCase, type Unit } from './runner.ts';
import { lineOf } from './own-run.ts';
import { asTyped, type Step } from './suite.ts';
import { quoted } from './shell-lines.ts';
import { readSuiteHistory, type SuiteHistory, writeSuiteHistory } from './suite-history.ts';

/** The assumed duration of a suite that has never run. */
const UNKNOWN_SUITE_MS = 60 * MS_PER_SECOND;
/** Caps the test runner's start-up time, which is estimated from the listing: some runners load all tests to list. */
const START_MS_MAX = 2.5 * MS_PER_SECOND;
/** A suite is split only if that is expected to save this much time. */
const GAIN_MS_MIN = 2 * MS_PER_SECOND;
/** A node that lacks more bytes of the project than this gets its files while the suite is built and listed. */
const EARLY_SYNC_BYTES_MIN = MIB;
/** A part that has not begun after this time goes to a node that has nothing left to do. */
const RECLAIM_MS = 20 * MS_PER_SECOND;
const PLAN_AGAIN_MS = 500;
const SIGNAL_BASE = 128;

interface SplitOptions {
  readonly spec: JobSpec;
  readonly home: Home;
  /** The absolute path of `--junit`. */
  readonly junit: string | null;
  readonly write: Write;
  readonly onProgress: (line: string) => void;
}

interface PartReport {
  readonly node: string;
  readonly job_id: string | null;
  readonly units: number;
  readonly return_code: number | null;
  readonly duration_ms: number;
}

/** The result of the whole split run. Its `route` holds the summary, and its `job_id` the id of the batch. */
export type SplitReport = RunReport & { readonly tests: Tests; readonly parts: readonly PartReport[] };

const exitOf = ({ return_code: code, signal }: RunReport): number =>
  code ?? SIGNAL_BASE + (Object.entries(constants.signals).find(([name]) => name === signal)?.[1] ?? 0);
const counted = (count: number, noun: string): string =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

const listOf = (nodes: readonly Node[]): string => new Intl.ListFormat('en-GB').format(nodes.map(({ name }) => name));

function attempt<T>(read: () => T): Result<T, string> {
  try {
    return ok(read());
  } catch (error) {
    return err(messageOf(error));
  }
}

export class SplitRun {
  readonly #api: BatchApi;
  readonly #options: SplitOptions;
  readonly #suite: FoundSuite;
  readonly #explained: ExplainReport;
  readonly #history: SuiteHistory;
  readonly #localName: string;
  readonly #jobs: PartJobs;
  readonly #beganMs = performance.now();
  readonly #notices = new Set<string>();
  readonly #runs: RunReport[] = [];
  readonly #parts: PartReport[] = [];
  readonly #cases: JudgedCase[] = [];
  readonly #failedOutputs: PartOutput[] = [];
  readonly #coverage: Buffer[] = [];
  #lanes: Lanes;
  #pending: Piece[] = [];
  #listed = 0;
  #judged = 0;
  #started = 0;
  #longestMs = 0;
  #exitCode = 0;
  /** How the run ends if it is cut short. */
  #earlyEnd: Pick<RunReport, 'reason' | 'error'> | null = null;

  /** Finds the suite and its nodes, but runs nothing yet. @throws CannotSplit with the reason; MeshError */
  static async prepare(api: BatchApi, asked: SplitOptions): Promise<SplitRun> {
    const { spec, home } = asked;
    const suite = await suiteOf(spec);
    // Nodes must suit the command that really runs, which differs from the user's if the one of [split] replaces it.
    const line = [...suite.step.setup, suite.runner.runAlone(failureOf('unit', '', '', ''))].join(' && ');
    const [explained, status, history] = await Promise.all([
      api.call('explain', { spec: suite.isReplaced ? { ...spec, command: { kind: 'line', line } } : spec }),
      api.call('status', {}),
      readSuiteHistory(home, spec),
    ]);
    const nodes = nodesOf(explained, status, suite.runner, history);
    if (nodes.length === 0) throw new CannotSplit('no node can take its parts');
    const here = status.nodes.find(({ id }) => id === status.local_node)?.name ?? '';
    return new SplitRun(api, asked, { suite, explained, history, nodes, here });
  }

  private constructor(
    api: BatchApi,
    asked: SplitOptions,
    known: { suite: FoundSuite; explained: ExplainReport; history: SuiteHistory; nodes: Node[]; here: string },
  ) {
    [this.#api, this.#options, this.#suite, this.#localName] = [api, asked, known.suite, known.here];
    [this.#explained, this.#history] = [known.explained, known.history];
    this.#lanes = new Lanes(known.nodes, 0, false);
    // Parts get no time limit and no retries: the limit is for the whole run, and this class reruns lost parts.
    this.#jobs = new PartJobs(api, { ...asked.spec, timeout_ms: null, retries: 0, idempotent: false });
  }

  cancel(signal: StopSignal): void {
    this.#stop({ reason: 'cancelled' }, signal);
  }

  async run(): Promise<SplitReport> {
    const { timeout_ms: limitMs } = this.#options.spec;
    const timer = limitMs === null ? undefined : setTimeout(() => this.#stop({ reason: 'timeout' }), limitMs);
    const { before, after, step, isReplaced } = this.#suite;
    if (isReplaced) this.#notices.add(`the lines of [split] in .meshwork.toml ran in the place of \`${step.text}\``);
    try {
      for (const node of this.#lanes.all.filter(({ lacksBytes }) => lacksBytes > EARLY_SYNC_BYTES_MIN)) {
        const order = { what: 'sending files', step: { ...step, setup: [] }, text: 'true', leavesFiles: false };
        void this.#jobs
          .start({ ...order, live: null, spec: this.#specFor(node) })
          .ended.then((run) => this.#runs.push(run));
      }
      for (const one of before) await this.#runStep(one, 'before the tests');
      if (this.#isPassing) await this.#list();
      await this.#runParts();
      for (const output of this.#failedOutputs) await output.print(this.#options.write);
      await this.#mergeCoverage();
      // A step after the runner may read the report.
      this.#writeJunit();
      const written = this.#cases.length;
      for (const one of after) await this.#runStep(one, 'after the tests');
      if (this.#cases.length > written) this.#writeJunit();
      await this.#saveHistory();
    } finally {
      clearTimeout(timer);
      await this.#jobs.stop();
    }
    return this.#report();
  }

  /** True while the run has not been cut short and nothing has failed. */
  get #isPassing(): boolean {
    return this.#earlyEnd === null && this.#cases.every(({ status }) => status !== 'failed');
  }

  #stop(cut: Pick<RunReport, 'reason' | 'error'>, signal?: StopSignal): void {
    this.#earlyEnd ??= cut;
    void this.#jobs.stop(signal);
  }

  #fail(name: string, message: string, exitCode: number): void {
    this.#cases.push(failureOf('', name, this.#localName, message));
    this.#exitCode ||= exitCode;
  }

  /** Job settings that pin a part to a node. They require the original command's tools, to get the same versions. */
  #specFor({ id, isHere }: Node): Partial<JobSpec> {
    const { sync, requires } = this.#options.spec;
    if (isHere && sync?.clean !== true) return {};
    const { runner } = this.#suite;
    const tools = this.#explained.tools.map((tool) => `tool:${tool}`);
    const capabilities = [...new Set([...requires.capabilities, ...tools])];
    const own = sync === null ? null : { ...sync, exclude: [...sync.exclude, ...(runner.ownFiles ?? [])] };
    return { target: { kind: 'node', node: id }, sync: own, requires: { ...requires, capabilities } };
  }

  /** Runs a job on this node, ignoring the parts' requirements. @returns null if it broke off, which ends the run */
  async #runHere(order: PartRequest): Promise<{ readonly run: RunReport; readonly output: PartOutput } | null> {
    const { output, ended } = this.#jobs.start({ ...order, spec: { requires: REQUIRES_NOTHING } });
    const run = await ended;
    if (ranToEnd(run) && run.error === undefined && this.#earlyEnd === null) return { run, output };
    this.#stop(run);
    return null;
  }

  async #runStep(step: Step, what: string): Promise<void> {
    if (!this.#isPassing) return;
    const { text } = step;
    const ran = await this.#runHere({ what, step, text, leavesFiles: false, live: this.#options.write });
    const code = ran === null ? 0 : exitOf(ran.run);
    if (code !== 0) this.#fail(text, `it ended with exit ${code}`, code);
  }

  async #list(): Promise<void> {
    const { runner, step } = this.#suite;
    this.#options.onProgress(`listing the ${runner.noun}s of the suite`);
    const ran = await this.#runHere({ what: 'listing', step, text: runner.list, leavesFiles: true, live: null });
    if (ran === null) return;
    const code = exitOf(ran.run);
    const listed = attempt(() => runner.units(ran.output.files));
    if (code === 0 && listed.ok && listed.value.length > 0)
      return this.#plan([...new Map(listed.value.map((unit) => [unit.id, unit])).values()], ran.run.duration_ms);
    await ran.output.print(this.#options.write);
    const unloaded = attempt(() => runner.unloaded?.(ran.output.files) ?? []);
    for (const one of unloaded.ok ? unloaded.value : []) this.#cases.push({ ...one, node: this.#localName });
    this.#exitCode = code;
    if (!this.#isPassing) return void this.#notices.add(`no test ran, since some ${runner.noun}s can't be loaded`);
    const why =
      code !== 0 ? `it ended with exit ${code}` : listed.ok ? 'it is empty' : `it can't be read: ${listed.error}`;
    this.#fail(`the list of ${runner.noun}s`, `${why}, so no test ran`, code);
  }

  /** Gives each unit a cost, and keeps only the best node if a split would not pay. */
  #plan(units: readonly Unit[], listingMs: number): void {
    const { runner, step } = this.#suite;
    const { expected, route } = this.#explained;
    const known = new Map(this.#history.costs_ms);
    const measured = units.flatMap(({ id }) => known.get(id) ?? []);
    const areCostsKnown = 2 * measured.length > units.length;
    const lastMs = expected?.source === 'history' ? expected.seconds_here * MS_PER_SECOND : null;
    const meanMs = areCostsKnown
      ? measured.reduce((sum, ms) => sum + ms) / measured.length
      : (lastMs ?? UNKNOWN_SUITE_MS) / units.length;
    // A guessed cost is half the mean cost, plus a half that is scaled by the unit's file size, if it is a file.
    const sizes = new Map(
      units.map(({ id }) => [id, (ifThere(() => statSync(resolve(step.directory, id)), NO_ACCESS)?.size ?? 0) + 1]),
    );
    const meanSize = [...sizes.values()].reduce((sum, size) => sum + size) / units.length;
    const costOfUnit = ({ id }: Unit): number =>
      Math.max(1, (areCostsKnown ? known.get(id) : undefined) ?? (meanMs * (1 + (sizes.get(id) ?? 0) / meanSize)) / 2);
    const failed = new Set(this.#history.failed);
    const pieces = groupsOf(units, runner.alsoRuns).map((group) => ({
      units: group,
      costMs: group.reduce((sum, unit) => sum + costOfUnit(unit), 0),
      hasFailed: group.some(({ id }) => failed.has(id)),
    }));
    [this.#pending, this.#listed] = [byPriority(pieces), units.length];
    const lanes = (this.#lanes = new Lanes(this.#lanes.all, Math.min(listingMs, START_MS_MAX), areCostsKnown));
    const endOn = (nodes: readonly Node[]): number => lanes.endMs(nodes, this.#pending);
    const best = lanes.all.reduce((least, node) => (endOn([node]) < endOn([least]) ? node : least));
    const gainMs = endOn([best]) - Math.max(endOn(lanes.all), areCostsKnown ? this.#history.longest_ms : 0);
    if (gainMs >= GAIN_MS_MIN) return;
    lanes.active = [best];
    const cold = lanes.all.filter((node) => node !== best && lanes.laneOf(node).freeInMs > GAIN_MS_MIN);
    const reasons: readonly (readonly [boolean, string])[] = [
      [lanes.all.length === 1, `only one node can take it (${route})`],
      [pieces.length === 1, units.length === 1 ? `it has one ${runner.noun}` : `its ${runner.noun}s can't run apart`],
      [cold.length > 0, `${listOf(cold)} would first need the project's files or a free slot`],
      [true, `it takes about ${formatDuration(endOn([best]))}, which is too short to gain from a split`],
    ];
    this.#notices.add(`the suite ran whole on ${best.name}: ${reasons.find(([holds]) => holds)?.[1]}`);
  }

  async #runParts(): Promise<void> {
    const lanes = this.#lanes;
    const busy = (): Node[] => lanes.all.filter(({ part }) => part !== null);
    while (busy().length > 0 || (this.#pending.length > 0 && this.#earlyEnd === null)) {
      for (const node of lanes.active) if (node.part === null && this.#earlyEnd === null) this.#startPart(node);
      this.#reclaimParts();
      this.#options.onProgress(this.#progress());
      const ends = busy().flatMap((node) => node.part?.ended.then((run) => ({ node, run })) ?? []);
      const over = new AbortController();
      const end = await Promise.race([...ends, pause(PLAN_AGAIN_MS, over.signal).then(() => null)]);
      over.abort();
      if (end?.node.part != null) await this.#endPart(end.node, end.node.part, end.run);
    }
    const why = `it has no report, since the run was cut short: ${this.#earlyEnd?.error?.message ?? this.#earlyEnd?.reason}`;
    for (const { id } of unitsOf(this.#pending)) this.#cases.push(failureOf(id, '', '', why));
  }

  #startPart(node: Node): void {
    const pieces = this.#lanes.nextPart(node, this.#pending);
    if (pieces.length === 0) return;
    const taken = new Set(pieces);
    this.#pending = this.#pending.filter((piece) => !taken.has(piece));
    const { runner, step } = this.#suite;
    const ids = unitsOf(pieces).map(({ id }) => id);
    const what = `part ${++this.#started}, ${counted(ids.length, runner.noun)}`;
    const live = ids.length === this.#listed ? this.#options.write : null;
    const order = { what, step, text: runner.run(ids), leavesFiles: true, live, spec: this.#specFor(node) };
    node.part = { ...this.#jobs.start(order), pieces, submittedMs: performance.now() };
  }

  /** Cancels the parts that still wait for their nodes, once another node has nothing left to do. */
  #reclaimParts(): void {
    const { active } = this.#lanes;
    if (!active.some(({ part, done }) => part === null && done.length > 0)) return;
    for (const { part } of active) {
      if (part?.output.job == null || part.output.beganMs !== null || part.isTakenBack === true) continue;
      if (performance.now() - part.submittedMs < RECLAIM_MS) continue;
      part.isTakenBack = true;
      // If the job can't be cancelled, it has ended, and its result counts.
      ignoreFailure(this.#api.call('cancel', { job: part.output.job }));
    }
  }

  async #endPart(node: Node, { pieces, output, isTakenBack }: Part, run: RunReport): Promise<void> {
    const { runner } = this.#suite;
    const units = unitsOf(pieces);
    const ids = units.map(({ id }) => id);
    node.part = null;
    this.#runs.push(run);
    const { job_id, return_code, duration_ms } = run;
    this.#parts.push({ node: node.name, job_id, units: units.length, return_code, duration_ms });
    if (run.reason === 'cancelled' && isTakenBack !== true) this.#stop({ reason: 'cancelled' });
    // A part whose output or changes are incomplete runs again, unless it has failed: a second try must not hide that.
    const isIncomplete = run.error !== undefined && exitOf(run) === 0;
    if (!ranToEnd(run) || isIncomplete || (this.#earlyEnd !== null && run.success !== true)) {
      this.#pending = byPriority([...this.#pending, ...pieces]);
      if (this.#earlyEnd !== null) return void this.#failedOutputs.push(output);
      return this.#dropNode(node, counted(units.length, runner.noun), isTakenBack === true ? null : run);
    }
    for (const notice of [run.notices, run.error?.message ?? []].flat()) this.#notices.add(`${node.name}: ${notice}`);
    const report = attempt(() => {
      const coverage = runner.merge === undefined ? null : output.file('coverage');
      if (coverage !== null) this.#coverage.push(coverage);
      else if (runner.merge !== undefined && run.success === true) throw new Error('it has no coverage');
      return runner.read(output.files, ids);
    });
    const cases = judgePart({ node: node.name, units, exitCode: exitOf(run), report });
    for (const one of cases) this.#cases.push(one);
    this.#judged += units.length;
    this.#exitCode ||= exitOf(run);
    if (report.ok) {
      await output.add('stdout', Buffer.from(report.value.text ?? ''));
      // A part that crashed is not measured, since not all of its units ran.
      if (report.value.ran.size === units.length) this.#lanes.note(node, pieces, duration_ms, report.value.ran);
      for (const ms of report.value.ran.values()) this.#longestMs = Math.max(this.#longestMs, ms);
    }
    if (output.isTruncated) this.#notices.add(`the output of a part is cut: \`meshwork logs ${job_id}\` shows it`);
    if (countsOf(cases).failed > 0) this.#failedOutputs.push(output);
    else await output.print(this.#options.write);
  }

  /** Gives a node no more parts. @param run how its part ended; null if it never began */
  #dropNode(node: Node, units: string, run: RunReport | null): void {
    const lanes = this.#lanes;
    const rest = lanes.active.filter((other) => other !== node);
    const left = new Set(this.#parts.map((part) => part.node));
    lanes.active = rest.length > 0 ? rest : lanes.all.filter(({ name }) => !left.has(name)).slice(0, 1);
    const why = run === null ? 'it was not ready in time' : (run.error?.message ?? `its part is ${run.reason}`);
    const message = `${node.name} dropped out, and no other node is left: ${why}`;
    if (lanes.active.length === 0) return this.#stop({ reason: 'lost', error: { code: 'lost', message } });
    this.#notices.add(`${node.name} dropped out, so its ${units} ran elsewhere: ${why}`);
  }

  #progress(): string {
    const { active, areCostsKnown } = this.#lanes;
    const leftMs = this.#lanes.endMs(active, this.#pending);
    const running = active.flatMap(({ name, part }) =>
      part === null ? [] : `${unitsOf(part.pieces).length} on ${name}`,
    );
    const { failed } = countsOf(this.#cases);
    return [
      `${this.#judged}/${counted(this.#listed, this.#suite.runner.noun)}`,
      ...(failed > 0 ? [`${failed} failed`] : []),
      areCostsKnown || this.#judged > 0 ? `about ${formatDuration(leftMs)} left` : 'time left not known yet',
      ...running,
    ].join(', ');
  }

  async #mergeCoverage(): Promise<void> {
    const { runner, step } = this.#suite;
    if (runner.merge === undefined || this.#coverage.length === 0 || this.#earlyEnd !== null) return;
    const folder = mkdtempSync(join(tmpdir(), 'meshwork-coverage-'));
    try {
      for (const [at, bytes] of this.#coverage.entries()) writeFileSync(join(folder, String(at)), bytes);
      const text = `parts=${quoted([folder])}; ${runner.merge}`;
      const ran = await this.#runHere({ what: 'coverage', step, text, leavesFiles: false, live: this.#options.write });
      const code = ran === null ? 0 : exitOf(ran.run);
      if (code !== 0 && this.#isPassing)
        this.#fail('coverage', `its report on the whole ended with exit ${code}`, code);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  #writeJunit(): void {
    const { runner, step } = this.#suite;
    // A report without a failure would read as a pass.
    if (this.#earlyEnd !== null && countsOf(this.#cases).failed === 0)
      this.#fail('the run', `it ended as ${this.#earlyEnd.reason}`, 0);
    const asked = [this.#options.junit ?? [], runner.junit ?? []].flat();
    for (const file of asked.map((path) => resolve(step.directory, path))) {
      try {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, junitOf(this.#cases));
      } catch (error) {
        const message = `the tests ran, but ${file} can't be written: ${messageOf(error)}`;
        this.#earlyEnd ??= { reason: 'exited', error: { code: 'io', message } };
      }
    }
  }

  async #saveHistory(): Promise<void> {
    if (this.#judged === 0) return;
    const { costs_ms: costs, speeds } = this.#lanes.learned;
    const failed = [...new Set(this.#cases.filter(({ status }) => status === 'failed').map(({ unit }) => unit))];
    const kept = costs.length === this.#listed ? [] : this.#history.costs_ms;
    const history = { costs_ms: [...new Map([...kept, ...costs])], speeds, failed, longest_ms: this.#longestMs };
    await writeSuiteHistory(this.#options.home, this.#options.spec, { ...history, was_hinted: true }).catch(
      (error: unknown) => this.#notices.add(`the durations of this run can't be kept: ${messageOf(error)}`),
    );
  }

  #report(): SplitReport {
    const { spec } = this.#options;
    const { runner, step } = this.#suite;
    const rerunOf = (test: TestCase): string =>
      test.unit === '' ? lineOf(spec.command) : asTyped(step, runner.runAlone(test));
    const tests = testsOf(this.#cases, rerunOf);
    const tookMs = Math.round(performance.now() - this.#beganMs);
    const used = this.#lanes.all.filter(({ name }) =>
      this.#parts.some((part) => part.node === name && part.return_code !== null),
    );
    const names = used.map(({ name }) => name);
    const where = names.length === 0 ? '' : ` on ${listOf(used)}`;
    const counts = (['passed', 'failed', 'skipped'] as const)
      .filter((status) => status !== 'skipped' || tests.skipped > 0)
      .map((status) => `${tests[status].toLocaleString('en')} ${status}`);
    const { costs_ms: costs } = this.#lanes.learned;
    const aloneMs = costs.reduce((sum, [, ms]) => sum + ms, this.#lanes.startMs);
    const alone =
      names.length > 1 && costs.length === this.#listed
        ? ` (about ${formatDuration(aloneMs)} on ${this.#lanes.all[0]?.name} alone)`
        : '';
    const isPassed = this.#isPassing && this.#listed > 0 && this.#judged === this.#listed;
    const { reason = 'exited', error } = this.#earlyEnd ?? {};
    const { error: _none, ...empty } = refusalReport(new MeshError('refused', ''), spec.cwd);
    const [only] = used.length === 1 ? this.#runs.filter(({ executed_on: node }) => node === names[0]) : [];
    return {
      ...empty,
      notices: [...this.#notices],
      return_code: reason !== 'exited' ? null : isPassed ? 0 : this.#exitCode || 1,
      executed_on: names.length === 0 ? null : names.join(', '),
      changes: this.#runs.reduce((all, { changes }) => joinedChanges(all, changes), NO_CHANGES),
      success: isPassed,
      reason,
      job_id: this.#jobs.id,
      ...(only === undefined ? {} : { executed_on_id: only.executed_on_id, os: only.os, arch: only.arch }),
      route: `${counted(this.#listed, runner.noun)}${where}: ${counts.join(', ')}, in ${formatDuration(tookMs)}${alone}`,
      auto_routed: true,
      attempts: 1,
      duration_ms: tookMs,
      ...(error === undefined ? {} : { error }),
      tests,
      parts: this.#parts,
    };
  }
}
