// The contract between a split run and a test runner, such as jest. Each has an adapter in
// `test-runners/`, which asks the program itself what a call would run, and never reads its
// settings by patterns.
import type { Variables } from '../variables.ts';
import type { ReportedDependence } from './parts/dependence.ts';

export interface TestRunnerCall {
  /**
   * The words that start the test runner, such as `node`, its options and the test runner's script.
   * They suit other nodes, too.
   */
  readonly program: readonly string[];
  readonly args: readonly string[];
  readonly cwd: string;
  /** The environment that the test runner was given, without what catches test runners. */
  readonly env: Variables;
}

export interface Answer {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProgramOptions {
  /** These are set in addition to the call's own variables. Undefined removes one. */
  readonly env?: Variables;
}

/** Runs programs on this machine for an adapter, in the call's folder and environment. */
export interface ThisMachine {
  /** A private folder outside of the project, which is removed when the call ends. */
  readonly scratch: string;
  /** Runs a program with an empty stdin, and returns what it printed. */
  ask(argv: readonly string[], options?: ProgramOptions): Promise<Answer>;
  /**
   * Runs a program on the call's own stdin, stdout and stderr.
   * @returns its exit code
   */
  show(argv: readonly string[], options?: ProgramOptions): Promise<number>;
  /** Prints to the call's own streams. */
  write(stream: 'stdout' | 'stderr', text: string): Promise<void>;
}

/** The smallest thing that a test runner can be told to run: a file, a package or a test. */
export interface Unit {
  /** For a file, its path relative to the call's folder. */
  readonly id: string;
  /** How many tests it has here, if the listing says so. */
  readonly tests?: number;
  /**
   * The tests that would be skipped here, if the listing says so. Others may still skip themselves
   * when they run.
   */
  readonly skips?: readonly string[];
  /**
   * What the unit consists of here, such as a package's files. Another node has to find the same.
   */
  readonly makeup?: string;
  /**
   * The files that hold its tests, if it is not a file itself. They are absolute, or relative to
   * the call's folder.
   */
  readonly sources?: readonly string[];
  /**
   * Units with the same tie depend on each other, so they go into one part, in the order of the
   * listing.
   */
  readonly tie?: string;
}

export interface TestCase {
  readonly unit: string;
  readonly file: string;
  /** Empty if the unit failed or was skipped as a whole, as when it can't be loaded. */
  readonly name: string;
  readonly status: 'passed' | 'failed' | 'skipped';
  readonly ms: number;
  readonly message: string;
  /**
   * The test is skipped on any machine, as by a filter on names, `todo`, or a failure that stopped
   * the run.
   */
  readonly isSkippedEverywhere?: boolean;
  /**
   * What selects this test, if its name alone does not, such as the names of the suites around it.
   */
  readonly selector?: readonly string[];
}

/** What a test runner has said of one part. */
export interface Report {
  /** The units that ran, each with its milliseconds. */
  readonly ran: ReadonlyMap<string, number>;
  readonly cases: readonly TestCase[];
  /** `Unit.makeup` of each unit, as that node has found it. */
  readonly makeups?: ReadonlyMap<string, string>;
  /**
   * The test runner stopped at a failure, as with `--bail`, so the units that are missing have not
   * failed.
   */
  readonly hasStoppedEarly?: boolean;
  /** The units that the part has not begun, since it was behind its `Schedule`. */
  readonly handedBack?: readonly string[] | undefined;
  /** What the test runner would have printed on stdout, if it has written its report instead. */
  readonly text?: string;
  /** What has shown, while the part ran, that it may depend on the others. */
  readonly dependences?: readonly ReportedDependence[];
  /** Names a hook that has run after all tests of the part, in another process than theirs. */
  readonly teardown?: string | undefined;
}

/** The files that a part's shell line has left in "$mw/out". */
export interface ResultFiles {
  /**
   * The file `report`, as UTF-8.
   * @throws if there is none
   */
  readonly report: () => string;
  /** Any file by its name; null if there is none. */
  readonly file: (name: string) => Buffer | null;
  /** Makes a path of the node that ran the part relative to the call's folder. */
  readonly relative: (path: string) => string;
}

export interface EndedPart {
  readonly files: ResultFiles;
  /** The units whose results count from this part. */
  readonly counted: readonly string[];
  /**
   * The units that ran here once more. What this part says of them must not reach a merged report.
   */
  readonly superseded: readonly string[];
}

/**
 * The last step of a split call, here: it replays the parts' results to the user's reporters, or
 * merges coverage.
 */
export interface Merge {
  /** Names the failure if this step fails although no test has, such as `coverage`. */
  readonly name: string;
  /**
   * @param partsExitCode that of the first part with a failed test, or 0
   * @returns the exit code of the call
   * @throws CannotSplit if the results can't be merged
   */
  run(parts: readonly EndedPart[], partsExitCode: number): Promise<number>;
}

/**
 * Lets a part find out that it is late. It then ends the units that it has begun, and hands the
 * others back. A test runner that can't do so runs them all.
 */
export interface Schedule {
  /** This long after the part's start, the other nodes should run out of work. */
  readonly dueMs: number;
  /** The cost of each unit, in the order of the part's units. */
  readonly costsMs: readonly number[];
  /** The part is late if the units that it has not begun by then cost this much. */
  readonly lateCostMs: number;
}

/** A call that its test runner has resolved: its units, and how to run some of them. */
export interface Suite {
  readonly noun: 'file' | 'package' | 'test' | 'program' | 'unit';
  readonly units: readonly Unit[];
  /** How many units the test runner runs at once here; Infinity if it goes by the cores alone. */
  readonly workers: number;
  /** Two parts at once would use the same files of a tree, or the same ports of a machine. */
  readonly needsNodeAlone?: boolean;
  /**
   * Any text that changes when the test runner's version or its resolved settings do, and not from
   * run to run.
   */
  readonly settings: string;
  /**
   * The shell line that runs these units in the call's folder, on any node. It has a temporary
   * folder "$mw", and leaves its results in "$mw/out". If that node can't run them, it writes the
   * reason to "$mw/out/unfit".
   * @param workers how many the test runner is to use, if not as many as it would choose. They are
   *   no more than the suite's own
   */
  partLine(ids: readonly string[], isHere?: boolean, workers?: number, schedule?: Schedule): string;
  /**
   * @throws CannotSplit if the part has found a reason to run whole, and any other error if it has
   *   left no report that can be read
   */
  read(files: ResultFiles, ids: readonly string[]): Report;
  readonly merge?: Merge | undefined;
  /** Names a hook that runs after all tests, and shares their memory. */
  readonly hookAfterAll?: string | undefined;
  /**
   * Each part brings its node's own build up to date, so the build here need not reach that node.
   */
  readonly buildsOnEachNode?: boolean;
  /**
   * The results name files by absolute path, so only nodes that have the project at its own path
   * take part.
   */
  readonly needsOwnPath?: boolean;
  /**
   * A JUnit file that the call asks for, and that `merge` does not write. It is relative to the
   * call's folder.
   */
  readonly junit?: string | undefined;
}

export interface WholeRun {
  readonly exitCode: number;
  /** Null if the test runner has left no report. */
  readonly report: Report | null;
  /** The test runner has refused the call, as for an unknown option, or has found no test. */
  readonly ranNoTest?: boolean;
}

export interface TestRunner {
  /**
   * False for a call that runs no test, such as `go build` or `jest --version`. It is passed on
   * without a word.
   */
  runsTests(call: TestRunnerCall): boolean;
  /**
   * The call as a user would type it in its folder, such as `npx vitest run`. Routing goes by these
   * words, too.
   */
  typedAs(call: TestRunnerCall): readonly string[];
  /**
   * Routing goes by this shell line instead, if the typed words would mislead it about what parts
   * need.
   */
  readonly lineForRouting?: string;
  /** This is said before `resolve` runs anything, and again in the result. */
  readonly noticeBeforeListing?: string;
  /** The words that run one test here, or its unit if it has no name. */
  wordsToRunAlone(call: TestRunnerCall, test: TestCase): readonly string[];
  /**
   * Globs of files that each part writes for itself, so that they must not travel.
   * @throws CannotSplit
   */
  ownFiles?(call: TestRunnerCall, here: ThisMachine): Promise<readonly string[]>;
  /**
   * Asks the test runner for the call's settings and units. It runs no test, and changes no file.
   * @throws CannotSplit
   */
  resolve(call: TestRunnerCall, here: ThisMachine): Promise<Suite>;
  /**
   * Runs the whole call here, with the output, files and exit code that it has without meshwork,
   * and only observes its results. Without this function, such a call has no counts.
   */
  runWhole?(call: TestRunnerCall, here: ThisMachine): Promise<WholeRun>;
}

/**
 * Thrown with the reason why a call has to run whole. The reason completes the words "it runs
 * whole: ".
 */
export class CannotSplit extends Error {}

/**
 * Builds the report for a test runner that lists only test cases: a unit counts as run if it has a
 * case.
 */
export function reportOfCases(cases: readonly TestCase[]): Report {
  const ran = new Map<string, number>();
  for (const { unit, ms } of cases) ran.set(unit, (ran.get(unit) ?? 0) + ms);
  return { ran, cases };
}
