/** What a split run needs to know of a test runner. The lines of a runner may use the folder "$mw" for their own files. */
import { quoteWord } from '../../commands/rules/package-runner.ts';

/** The smallest thing that a runner can be told to run: a file, a package or a test. */
export interface Unit {
  readonly id: string;
  /** How many tests it has, if the listing says so. */
  readonly tests?: number;
  /** All units with this mark depend on each other, so they go into one part. */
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

/** What a line has left in "$mw/out". */
export interface LeftFiles {
  /** The file `report`. @throws if there is none */
  readonly report: () => string;
  /** Makes a path of that node relative to the runner's directory. */
  readonly relative: (path: string) => string;
}

export interface Runner {
  readonly noun: 'file' | 'package' | 'test' | 'unit';
  /** Whether it keeps all cores of a node busy. */
  readonly isParallel: boolean;
  /** The line that lists the units into REPORT, and how to read that. */
  readonly list: string;
  readonly units: (files: LeftFiles) => Unit[];
  /** The units that have failed the listing, if the runner loads them for it. */
  readonly unloaded?: (files: LeftFiles) => TestCase[];
  /** The line that runs these units and writes REPORT and COVERAGE, and how to read the report. */
  readonly run: (ids: readonly string[]) => string;
  readonly read: (files: LeftFiles, ids: readonly string[]) => Report;
  /** The line that runs one test, or its unit if it has no name. */
  readonly alone: (test: TestCase) => string;
  /** Whether asking for the first unit also runs the second. */
  readonly alsoRuns?: (asked: string, other: string) => boolean;
  /** At a terminal, the command would not end after one run. */
  readonly watchesAtTerminal?: boolean;
  /** The JUnit file that the command asks for. */
  readonly junit?: string | undefined;
  /** The line that joins the parts' coverage, which is all that "$parts" holds, and judges it. Absent without coverage. */
  readonly merge?: string | undefined;
  /** Globs of files that each part writes for itself, so that they must not travel. */
  readonly ownFiles?: readonly string[];
}

export const REPORT = '"$mw/out/report"';
export const COVERAGE = '"$mw/out/coverage"';

/** Thrown with the reason why a suite can't be split. Nothing has run then. */
export class RunsWhole extends Error {}

export interface Word {
  /** As it was written, with its quotes. */
  readonly text: string;
  readonly value: string;
  /** Only the shell knows its value. */
  readonly isDynamic: boolean;
}

export interface Call {
  /** The words up to the runner's name, as they were written, such as `uv run pytest`. */
  readonly program: string;
  readonly words: readonly Word[];
  /** The text of these files in the runner's directory, as far as they exist. */
  readonly settings: (names: readonly string[]) => Promise<string>;
}

/** Each list holds names of options with spaces between them. A name that ends with `*` stands for all that begin so. */
interface Syntax {
  /** Options without a value, and with one. After any other option, a bare word might be a value or a filter. */
  readonly flags: string;
  readonly valued: string;
  /** Options with which the suite runs whole. */
  readonly whole: string;
  /** The filters stay in the line of each part, so it does not matter which words are filters. */
  readonly keepsFilters?: boolean;
}

/** The name under which `Arguments` has the words that are no options. */
export const FILTERS = 'FILTERS';

const isAmong = (names: string, name: string): boolean =>
  names.split(/\s+/).some((one) => (one.endsWith('*') ? name.startsWith(one.slice(0, -1)) : one === name));

/** The user's arguments of a runner. */
export class Arguments {
  readonly #all: { readonly name: string; readonly value: string; readonly text: string }[] = [];

  /** @throws RunsWhole */
  constructor(words: readonly Word[], { flags, valued, whole, keepsFilters = false }: Syntax) {
    for (let rest = [...words], word = rest.shift(); word !== undefined; word = rest.shift()) {
      const [, name = FILTERS, inline] = /^(-[^=]*)(?:=(.*))?$/s.exec(word.value) ?? [];
      if (word.isDynamic && inline === undefined) throw new RunsWhole(`only the shell knows what ${word.text} is`);
      if (isAmong(`-- --help -h --version ${whole}`, name) && inline !== 'false')
        throw new RunsWhole(`the parts of a suite can't keep \`${name}\``);
      const [next] = rest;
      const isOpen = name !== FILTERS && inline === undefined && next !== undefined;
      const isKnown = isAmong(valued, name);
      const mayBeValue = isOpen && !next.value.startsWith('-') && !isAmong(flags, name);
      const takesNext = isOpen && (isKnown || /^(?:\d+%?|true|false)$/.test(next.value));
      if (mayBeValue && !takesNext && !keepsFilters)
        throw new RunsWhole(`${next.text} may be a filter or a value: write ${name}=VALUE, or put filters first`);
      const value = takesNext ? rest.shift() : undefined;
      const text = value === undefined ? word.text : `${word.text} ${value.text}`;
      this.#all.push({ name, value: name === FILTERS ? word.value : (value?.value ?? inline ?? ''), text });
    }
  }

  values(names: string): string[] {
    return this.#all.filter(({ name }) => isAmong(names, name)).map(({ value }) => value);
  }

  has(names: string): boolean {
    return this.values(names).some((value) => value !== 'false');
  }

  /** These arguments as they were written. */
  only(names: string): string {
    return line(...this.#all.filter(({ name }) => isAmong(names, name)).map(({ text }) => text));
  }

  without(names: string): string {
    return line(...this.#all.filter(({ name }) => !isAmong(names, name)).map(({ text }) => text));
  }
}

export const line = (...parts: readonly string[]): string => parts.filter((part) => part !== '').join(' ');
export const quoted = (words: readonly string[]): string => words.map(quoteWord).join(' ');
export const literalPattern = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, String.raw`\$&`);
export const linesOf = (text: string): string[] => text.split(/\r?\n/).filter((one) => one.trim() !== '');
export const jsonLines = (text: string): unknown[] => linesOf(text).map((one): unknown => JSON.parse(one));

/** The start of a line that puts a small program into "$mw". */
export const writing = (name: string, text: string): string => `printf %s ${quoteWord(text)} >"$mw/${name}" &&`;

/** The report of a runner that shows by its tests alone which units ran. */
export function reportOfCases(cases: readonly TestCase[]): Report {
  const ran = new Map<string, number>();
  for (const { unit, ms } of cases) ran.set(unit, (ran.get(unit) ?? 0) + ms);
  return { ran, cases };
}
