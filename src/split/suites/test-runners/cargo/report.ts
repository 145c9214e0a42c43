// Reads what stand-in.sh has noted of each unit, and the output of Rust's test harness within that.
import { stripVTControlCharacters } from 'node:util';
import { MS_PER_SECOND } from '../../../../util/index.ts';
import { linesOf } from '../../../shell-lines.ts';
import type { TestCase } from '../../test-runner.ts';

/** A unit that cargo has started through the stand-in. */
export interface Started {
  /** `program` is one with `harness = false`. */
  readonly kind: string;
  readonly package: string;
  /** The path of the program, or for doctests the name of the crate. */
  readonly name: string;
  /** The tests that the harness has listed; null if there is none to ask. */
  readonly tests: readonly string[] | null;
  readonly ignored: readonly string[];
  /** Null if it was not run. */
  readonly run: { readonly output: string; readonly exitCode: number; readonly ms: number } | null;
}

export type Outcome = Pick<TestCase, 'name' | 'status' | 'message'>;

const SECTION = '\n\u001Emeshwork ';
const SUMMARY = /^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored;/;
const RESULT = /^test (.+?)(?: - (?:should panic|compile fail|compile))? \.\.\. (ok$|ignored\b)/;
const FAILURE_HEADING = /^---- (.+) stdout ----$/m;

export function startedIn(report: string): Started[] {
  const units = report.split(`${SECTION}unit `).slice(1);
  return units.map((text) => {
    const [heading = '', ...sections] = text.split(SECTION);
    const [kind = '', packageName = '', ...name] = heading.replace(/\n$/, '').split(' ');
    const section = (title: string): string | undefined =>
      sections.find((one) => one.startsWith(title))?.slice(title.length);

    const tests = section('tests\n');
    const end = section('end ');
    return {
      kind,
      package: packageName,
      name: name.join(' '),
      tests: tests === undefined ? null : listedIn(tests),
      ignored: listedIn(section('ignored\n') ?? ''),
      run: end === undefined ? null : runOf(section('output\n') ?? '', end),
    };
  });
}

const listedIn = (listing: string): string[] =>
  linesOf(listing).flatMap((line) => /^(.+): (?:test|benchmark)$/.exec(line)?.[1] ?? []);

/** @param end the exit code, and the time in whole seconds */
function runOf(printed: string, end: string): Started['run'] {
  const output = stripVTControlCharacters(printed);
  const [exitCode = NaN, wholeSeconds = 0] = end.trim().split(' ').map(Number);
  const reportedSeconds = Number(/; finished in ([\d.]+)s/.exec(output)?.[1] ?? 0);
  // A difference of two times in whole seconds may be up to one second too large.
  const seconds = Math.max(reportedSeconds, wholeSeconds - 1);
  return { output, exitCode, ms: seconds * MS_PER_SECOND };
}

/**
 * The harness's summaries decide the counts, since `--quiet` prints no names, and `--nocapture` may
 * tear their lines. Rustdoc runs the harness up to twice.
 * @returns null if there is no summary
 */
export function outcomesIn(output: string): Outcome[] | null {
  const runs: Outcome[][] = [];
  let lines: string[] = [];
  for (const line of output.split('\n')) {
    const summary = SUMMARY.exec(line);
    if (summary === null) lines.push(line);
    else {
      runs.push(outcomesOfOneRun(lines, summary.slice(1).map(Number)));
      lines = [];
    }
  }
  return runs.length === 0 ? null : runs.flat();
}

function outcomesOfOneRun(
  lines: readonly string[],
  [passed = 0, failed = 0, ignored = 0]: number[],
): Outcome[] {
  // The harness prints `failures:` once above the output of the failed tests, and once above their
  // names.
  const detailsAt = lines.indexOf('failures:');
  const namesAt = lines.lastIndexOf('failures:');

  const resultMatches = lines
    .slice(0, detailsAt < 0 ? undefined : detailsAt)
    .map((line) => RESULT.exec(line));
  const namesWith = (wanted: string): string[] =>
    resultMatches.flatMap((match) => {
      const [, name, result] = match ?? [];
      return result === wanted ? (name ?? []) : [];
    });
  const failedNames =
    namesAt < 0 ? [] : linesOf(lines.slice(namesAt + 1).join('\n')).map((line) => line.trim());
  const messages = messagesIn(lines.slice(detailsAt + 1, namesAt).join('\n'));

  const outcomes = (
    status: Outcome['status'],
    count: number,
    names: readonly string[],
  ): Outcome[] =>
    Array.from({ length: count }, (_, at) => {
      const name = names[at] ?? `${status} test ${at + 1}`;
      return { name, status, message: messages.get(name) ?? '' };
    });
  return [
    ...outcomes('passed', passed, namesWith('ok')),
    ...outcomes('failed', failed, failedNames),
    ...outcomes('skipped', ignored, namesWith('ignored')),
  ];
}

function messagesIn(details: string): Map<string, string> {
  const pieces = details.split(FAILURE_HEADING);
  const messages = new Map<string, string>();
  for (let at = 1; at < pieces.length; at += 2)
    messages.set(pieces[at] ?? '', withPanicFirst(pieces[at + 1] ?? ''));
  return messages;
}

/**
 * People are shown the first line of a message, so it becomes the panic's own words, and not what
 * the test printed.
 */
function withPanicFirst(printed: string): string {
  const [, place, words] = /^thread .* panicked at (.+):\n(.+)/m.exec(printed) ?? [];
  return place === undefined ? printed.trim() : `${place}: ${words}\n\n${printed.trim()}`;
}
