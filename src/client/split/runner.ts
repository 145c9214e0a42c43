/**
 * The interface between a split run and a test runner, such as jest (not the daemon's runner process). Each shell line
 * of a `Runner` gets a temporary folder "$mw" for its files.
 */

/** The smallest thing that a runner can be told to run: a file, a package or a test. */
export interface Unit {
  readonly id: string;
  /** How many tests it has, if the listing says so. */
  readonly tests?: number;
  /** All units with this flag depend on each other, so they go into one part. */
  readonly isTied?: boolean;
}

export interface TestCase {
  readonly unit: string;
  readonly file: string;
  /** Empty if the unit failed as a whole. */
  readonly name: string;
  readonly status: 'passed' | 'failed' | 'skipped';
  readonly ms: number;
  readonly message: string;
}

export interface Report {
  /** The units that ran, each with its milliseconds. */
  readonly ran: ReadonlyMap<string, number>;
  readonly cases: readonly TestCase[];
  /** What the runner would have printed, if it has written its report instead. */
  readonly text?: string;
}

/** The files that a shell line has left in "$mw/out". */
export interface ResultFiles {
  /** The file `report`. @throws if there is none */
  readonly report: () => string;
  /** Makes a path of the node that ran the line relative to the test runner's directory. */
  readonly relative: (path: string) => string;
}

export interface Runner {
  readonly noun: 'file' | 'package' | 'test' | 'unit';
  /** Whether the test runner keeps all cores of a node busy. */
  readonly isParallel: boolean;
  /** `list` is the shell line that writes the units to REPORT, and `units` parses that file. */
  readonly list: string;
  readonly units: (files: ResultFiles) => Unit[];
  /** The units that failed to load during the listing, for runners that load units in order to list them. */
  readonly unloaded?: (files: ResultFiles) => TestCase[];
  /** `run` gives the shell line that runs these units and writes REPORT and COVERAGE, and `read` parses REPORT. */
  readonly run: (ids: readonly string[]) => string;
  readonly read: (files: ResultFiles, ids: readonly string[]) => Report;
  /** The line that runs one test, or its unit if it has no name. */
  readonly runAlone: (test: TestCase) => string;
  /** Whether asking for the first unit also runs the second. */
  readonly alsoRuns?: (asked: string, other: string) => boolean;
  /** True if the command enters watch mode at a terminal, and so does not end after one run. */
  readonly watchesAtTerminal?: boolean;
  /** The JUnit file that the command asks for. */
  readonly junit?: string | undefined;
  /** The line that merges the parts' coverage files in "$parts" and checks thresholds. Absent without coverage. */
  readonly merge?: string | undefined;
  /** Globs of files that each part writes for itself, so that they must not travel. */
  readonly ownFiles?: readonly string[];
}

/** Thrown with the reason why a suite can't be split. Nothing has run then. */
export class CannotSplit extends Error {}

export interface Word {
  /** The word as it was written, with its quotes. */
  readonly text: string;
  readonly value: string;
  /** True if only the shell knows the word's value, as with `$NAME`. */
  readonly isDynamic: boolean;
}

export interface RunnerCall {
  /** The words up to the runner's name, as they were written, such as `uv run pytest`. */
  readonly program: string;
  readonly words: readonly Word[];
  /** Reads those of these files that exist in the test runner's directory, and joins their texts. */
  readonly settings: (names: readonly string[]) => Promise<string>;
}

/** Builds the report for a runner that lists only test cases: a unit counts as run if it has a case. */
export function reportOfCases(cases: readonly TestCase[]): Report {
  const ran = new Map<string, number>();
  for (const { unit, ms } of cases) ran.set(unit, (ran.get(unit) ?? 0) + ms);
  return { ran, cases };
}
