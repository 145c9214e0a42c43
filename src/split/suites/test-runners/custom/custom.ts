// The test runner that a project describes under `[split]` in .meshwork.toml. Its call is the
// command that the lines stand for, which runs as it is if the suite can't be split.
import { fillScript, quoted } from '../../../../util/index.ts';
import type { SplitSettings } from '../../../project-split.ts';
import { linesOf, shellWords } from '../../../shell-lines.ts';
import { findInPath, type Variables } from '../../../variables.ts';
import {
  CannotSplit,
  type EndedPart,
  type Merge,
  reportOfCases,
  type Suite,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
} from '../../test-runner.ts';
import { mergedJunitOf, ReportPattern } from './report-pattern.ts';
import { casesByExitCode, type JunitFile, junitFilesOf } from './results.ts';
import { plainWordsOf, RunLine, withAnyUnit } from './run-line.ts';
import RUN_UNITS from './run-units.sh' with { type: 'text' };

/** The name under which calls of this test runner are reported. */
export const CUSTOM_TEST_RUNNER = 'custom';
/** run-units.sh puts the unit into this variable. */
const UNIT_VARIABLE = 'mw_unit';

/** How a part runs its units, and how their results are read. */
type WayToRun = Pick<Suite, 'partLine' | 'read' | 'merge' | 'junit'>;

/** The line comes from the repository, and the user has not typed it. */
export const listingNoticeOf = ({ list }: SplitSettings): string =>
  `the units are listed by \`${list}\`, as [split] in .meshwork.toml says`;

/** The shell that a job would get. */
const shellIn = (env: Variables): string => (findInPath('bash', env) === null ? 'sh' : 'bash');

export const wordsOfLine = (line: string, env: Variables): string[] =>
  plainWordsOf(line) ?? [shellIn(env), '-c', line];

/** @returns undefined if the settings describe no test runner */
export function customTestRunner(settings: SplitSettings): TestRunner | undefined {
  const { list, run, junit } = settings;
  if (list === null || run === null) return undefined;

  return {
    noticeBeforeListing: listingNoticeOf(settings),
    lineForRouting: withAnyUnit(run),
    runsTests: () => true,
    typedAs: ({ program, args }) => [...program, ...args],
    wordsToRunAlone: ({ env }, { unit }) => wordsOfLine(new RunLine(run).forUnit(unit), env),
    ownFiles: async ({ cwd }, here) =>
      junit === null ? [] : new ReportPattern(cwd, junit).ownFiles(here),
    resolve: (call, here) => resolve({ list, run, junit }, call, here),
  };
}

async function resolve(
  { list, run, junit }: { list: string; run: string; junit: string | null },
  { cwd, env }: TestRunnerCall,
  here: ThisMachine,
): Promise<Suite> {
  const line = new RunLine(run);
  const ids = await listUnits(list, here, env);
  const unsafeUnit = line.findUnitThatIsReadAgain(ids);
  if (unsafeUnit !== undefined)
    throw new CannotSplit(
      `a second shell in \`run\` of [split] would take the unit ${quoted(unsafeUnit)} apart. Pass it as an argument, as in bash -c 'cd "$1" && make' _ {}`,
    );

  const way = junit === null ? byExitCodes(line) : byReports(line, new ReportPattern(cwd, junit));
  return {
    ...way,
    noun: 'unit',
    units: ids.map((id) => ({ id })),
    workers: 1,
    needsNodeAlone: junit !== null,
    settings: JSON.stringify([list, run, junit]),
  };
}

async function listUnits(list: string, here: ThisMachine, env: Variables): Promise<string[]> {
  const { exitCode, stdout, stderr } = await here.ask([shellIn(env), '-c', list]);
  if (exitCode === 0) return [...new Set(linesOf(stdout))];
  const lastWords = linesOf(stderr).slice(-1);
  throw new CannotSplit([`\`${list}\` ended with exit ${exitCode}`, ...lastWords].join(': '));
}

/** Without reports, each unit runs alone, and its exit code counts. */
function byExitCodes(line: RunLine): WayToRun {
  const script = scriptOf(line.forVariable(UNIT_VARIABLE), null);
  return {
    partLine: (ids) => oneByOne(script, ids),
    read: (files) => reportOfCases(casesByExitCode(files)),
  };
}

/**
 * Units run together if the line has room for several. Each has to be in a report, so none is
 * passed over unnoticed.
 */
function byReports(line: RunLine, pattern: ReportPattern): WayToRun {
  const lineForSeveral = line.forArguments();
  const script = scriptOf(lineForSeveral ?? line.forVariable(UNIT_VARIABLE), pattern);
  const way: WayToRun = {
    partLine: (ids) => (lineForSeveral === null ? oneByOne(script, ids) : allAtOnce(script, ids)),
    read: (files) => reportOfCases(junitFilesOf(files).flatMap(({ cases }) => cases)),
  };
  if (pattern.onlyFile !== null) return { ...way, junit: pattern.onlyFile };

  const gatherReports: Merge['run'] = (parts, exitCode) => {
    pattern.writeAll(parts.flatMap((part) => countedIn(junitFilesOf(part.files), part)));
    return Promise.resolve(exitCode);
  };
  return { ...way, merge: { name: 'reports', run: gatherReports } };
}

/** Takes the tests out of a part's reports that ran here once more. */
function countedIn(reports: readonly JunitFile[], { superseded }: EndedPart): JunitFile[] {
  const outdated = new Set(superseded);
  return reports.flatMap((report) => {
    const cases = report.cases.filter(({ unit }) => !outdated.has(unit));
    if (cases.length === report.cases.length) return [report];
    return cases.length === 0
      ? []
      : [{ path: report.path, cases, content: Buffer.from(mergedJunitOf(cases)) }];
  });
}

function scriptOf(line: string, pattern: ReportPattern | null): string {
  const reports = pattern?.forShell ?? '';
  return fillScript(RUN_UNITS, {
    line: quoted(line),
    reports,
    hasReports: String(pattern !== null),
  });
}

const allAtOnce = (script: string, ids: readonly string[]): string =>
  `${script}\nmw_run ${shellWords(ids)}; exit $mw_code`;

const oneByOne = (script: string, ids: readonly string[]): string =>
  `${script}\nfor mw_next in ${shellWords(ids)}; do mw_run "$mw_next"; done; exit $mw_code`;
