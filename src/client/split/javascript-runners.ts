// Adapters that let a suite of vitest, jest or `node --test` be split. Each gives shell lines that `list` the units,
// `run` some, and `merge` the coverage files in "$parts"; "$mw" is a line's temporary folder. `Arguments` is told the
// options without a value (`flags`), with one (`valued`), and that forbid a split (`whole`). FILTERS are the operands.
import { basename, dirname } from 'node:path';
import { z } from 'zod';
import { type RunnerCall, type ResultFiles, type Report, type Runner, CannotSplit, type TestCase } from './runner.ts';
import { COVERAGE, jsonLines, line, literalPattern, quoted, REPORT, writeScript } from './shell-lines.ts';
import { Arguments, FILTERS } from './runner-arguments.ts';

/** The JSON report of jest, which vitest writes, too. */
const jestReport = z.object({
  coverageMap: z.unknown().optional(),
  testResults: z.array(
    z.object({
      name: z.string(),
      status: z.string(),
      message: z.string().default(''),
      startTime: z.number().default(0),
      endTime: z.number().default(0),
      assertionResults: z.array(
        z.object({
          fullName: z.string(),
          status: z.string(),
          duration: z.number().nullish(),
          failureMessages: z.array(z.string()).nullish(),
        }),
      ),
    }),
  ),
});

/** @param skipped the statuses that mean "skipped". `pending` means that in jest, but a crash in vitest */
function readJestReport({ report, relative }: ResultFiles, skipped: readonly string[], isMerged: boolean): Report {
  const { testResults, coverageMap } = jestReport.parse(JSON.parse(report()));
  if (!isMerged && coverageMap != null)
    throw new Error('the settings turn coverage on, which holds for this part alone: give --coverage');
  const cases = testResults.flatMap(({ name: path, status, message, assertionResults }): TestCase[] => {
    const place = { unit: relative(path), file: relative(path) };
    const tests = assertionResults.map((test): TestCase => ({
      ...place,
      name: test.fullName.trim(),
      status: test.status === 'passed' ? 'passed' : skipped.includes(test.status) ? 'skipped' : 'failed',
      ms: test.duration ?? 0,
      message: test.failureMessages?.join('\n') || (test.status === 'pending' ? 'it did not finish' : ''),
    }));
    const isExplained = status !== 'failed' || tests.some((test) => test.status === 'failed');
    return isExplained ? tests : [...tests, { ...place, name: '', status: 'failed', ms: 0, message }];
  });
  return { ran: new Map(testResults.map((one) => [relative(one.name), one.endTime - one.startTime])), cases };
}

const fileList = z.array(z.union([z.string(), z.object({ file: z.string() }).transform(({ file }) => file)]));
const listedFiles: Runner['units'] = ({ report, relative }) =>
  fileList.parse(JSON.parse(report())).map((path) => ({ id: relative(path) }));

const BY_NAME = '-t --testNamePattern';
const asPaths = (ids: readonly string[]): string => quoted(ids.map((id) => (id.startsWith('-') ? `./${id}` : id)));
const nameFilter = (option: string, name: string): string =>
  name === '' ? '' : `${option}${quoted([`^${literalPattern(name)}$`])}`;
const configFiles = (...stems: readonly string[]): string[] =>
  stems.flatMap((stem) => ['js', 'mjs', 'cjs', 'ts', 'mts', 'cts', 'json'].map((end) => `${stem}.config.${end}`));

/** Whether running `asked` also runs `other`: vitest matches a filter, relative to its project, as a substring. */
function isMatchedByVitest(asked: string, other: string): boolean {
  if (!other.toLowerCase().includes(basename(asked).toLowerCase())) return false;
  let shared = dirname(asked);
  while (shared !== '.' && !other.startsWith(`${shared}/`)) shared = dirname(shared);
  const [filter, path] = [asked, other].map((id) => id.slice(shared === '.' ? 0 : shared.length + 1).toLowerCase());
  return path?.includes(filter ?? '') === true;
}

export async function vitest({ program, words, settings }: RunnerCall): Promise<Runner> {
  const first = words[0]?.value ?? '';
  if (/^(?:watch|dev)$/.test(first)) throw new CannotSplit('it is in watch mode');
  const args = new Arguments(first === 'run' ? words.slice(1) : words, {
    flags: `--run --coverage --coverage.enabled --no-* --globals --dom --isolate --passWithNoTests --allowOnly
      --logHeapUsage --hideSkippedTests --typecheck --silent -u --update`,
    valued: `-c --config -r --root --dir -t --testNamePattern --project --reporter --outputFile* --exclude --mode --pool
      --environment --coverage.provider --coverage.reporter --coverage.include --coverage.exclude`,
    whole: '-w --watch --ui --shard --merge-reports --mergeReports --inspect* --browser* --standalone --api*',
  });
  const odd = args.values(FILTERS).find((word) => /^(?:run|watch|dev|related|bench|list|init)$|:\d+$/.test(word));
  if (odd !== undefined) throw new CannotSplit(`the parts of a suite can't keep \`${odd}\``);
  const reporters = args.values('--reporter');
  const [junit] = reporters.includes('junit') ? args.values('--outputFile --outputFile.junit') : [];
  const shown = reporters.filter((name) => name !== 'junit' || junit === undefined);
  const unmerged = shown.find(
    (name) => !/^(?:default|basic|verbose|dot|tree|agent|minimal|github-actions)$/.test(name),
  );
  if (unmerged !== undefined) throw new CannotSplit(`the reports of --reporter=${unmerged} can't be merged`);
  const config = await settings([...args.values('-c --config'), ...configFiles('vitest', 'vite')]);
  const isOn = args.has('--coverage --coverage.enabled') || /coverage:\s*{[^}]*enabled:\s*true/.test(config);
  const covers = isOn && !args.has('--no-coverage');
  const reports = '--run --reporter --outputFile* --coverage --coverage.enabled';
  const common = args.without(`${FILTERS} ${reports} --coverage.thresholds* --coverage.reportsDirectory`);
  const forOne = args.without(`${FILTERS} ${reports} --coverage* ${BY_NAME}`);
  const coverage = `--coverage.enabled --coverage.thresholds= --coverage.reportsDirectory="$mw/coverage" --reporter=blob --outputFile.blob=${COVERAGE}`;
  const output = line(...(shown.length > 0 ? shown : ['default']).map((name) => `--reporter=${name}`));
  return {
    noun: 'file',
    isParallel: true,
    list: line(program, 'list', args.without(`${reports} --coverage*`), `--filesOnly --json=${REPORT}`),
    units: listedFiles,
    run: (ids) =>
      line(program, 'run', asPaths(ids), common, output, `--reporter=json --outputFile.json=${REPORT}`) +
      (covers ? ` ${coverage}` : ''),
    read: (files) => {
      // vitest also reports as `pending` the tests that --bail kept from running after a failure.
      const hasBailed = args.has('--bail') && /"numFailedTests":\s*[1-9]/.test(files.report());
      return readJestReport(files, ['skipped', 'todo', ...(hasBailed ? ['pending'] : [])], covers);
    },
    runAlone: ({ unit, name }) => line(program, 'run', asPaths([unit]), forOne, nameFilter('-t ', name)),
    watchesAtTerminal: first !== 'run' && !args.has('--run --no-watch') && !args.values('--watch').includes('false'),
    alsoRuns: isMatchedByVitest,
    junit,
    merge: covers
      ? line(program, 'run --merge-reports="$parts" --reporter=dot --coverage', args.without(`${FILTERS} ${reports}`))
      : undefined,
  };
}

export async function jest({ program, words, settings }: RunnerCall): Promise<Runner> {
  const selecting = `-o --onlyChanged -f --onlyFailures --lastCommit --findRelatedTests --runTestsByPath`;
  const args = new Arguments(words, {
    flags: `${selecting} --ci -i --runInBand --verbose --silent --no-* --passWithNoTests -u --updateSnapshot --forceExit
      --detectOpenHandles --colors --logHeapUsage --coverage -b --bail`,
    valued: '-c --config -t --testNamePattern -w --maxWorkers --rootDir --env --changedSince --testPathPattern*',
    whole: '--watch --watchAll --shard --json --outputFile --listTests --showConfig --reporters --testResultsProcessor',
  });
  const config = await settings([...args.values('-c --config'), 'package.json', ...configFiles('jest')]);
  const isOff = args.has('--no-coverage') || args.values('--coverage').includes('false');
  if (args.has('--coverage --collectCoverage') || (!isOff && /collectCoverage"?:\s*true/.test(config)))
    throw new CannotSplit("jest can't merge the coverage of parts");
  if (/reporters"?:[^;]*jest-junit/.test(config))
    throw new CannotSplit("the reports of jest-junit can't be merged: --junit FILE writes one instead");
  const selection = `${FILTERS} ${selecting} --changedSince --testPathPattern*`;
  return {
    noun: 'file',
    isParallel: !args.has('-i --runInBand'),
    list: line(program, args.without(''), `--listTests --json --outputFile=${REPORT} >"$mw/list" &&`, JEST_LIST),
    units: listedFiles,
    run: (ids) =>
      line(program, asPaths(ids), args.without(selection), `--runTestsByPath --json --outputFile=${REPORT}`),
    read: (files) => readJestReport(files, ['pending', 'skipped', 'todo', 'disabled'], false),
    runAlone: ({ unit, name }) =>
      line(
        program,
        '--runTestsByPath',
        asPaths([unit]),
        args.without(`${selection} ${BY_NAME}`),
        nameFilter('-t ', name),
      ),
  };
}

/** Before version 30, jest prints its list to stdout despite --outputFile. This copies it into the report file. */
const JEST_LIST = `{ [ -f ${REPORT} ] || tail -n 1 "$mw/list" >${REPORT}; }`;

/** Node.js can't list test files, but queues them all first. This preload exits before a test file is loaded. */
const NODE_STOPPER = 'if (process.env.NODE_TEST_CONTEXT) process.exit();';
const NODE_LISTER = `import { writeFileSync } from 'node:fs';
export default async function* (events) {
  const files = [];
  for await (const { type, data } of events) {
    if (type === 'test:enqueue' || type === 'test:dequeue') files.push(data.file ?? data.name);
    if (type === 'test:pass' || type === 'test:fail') break;
  }
  writeFileSync(new URL('out/report', import.meta.url), JSON.stringify(files));
  process.exit(0);
}`;
/** A reporter for `node --test`. Node.js treats each file as a test named by its path, and always reports its end. */
const NODE_REPORTER = `import { resolve } from 'node:path';
export default async function* (events) {
  const failed = new Set();
  for await (const { type, data: { name, file, nesting, skip, todo, details } } of events) {
    const isFile = nesting === 0 && resolve(name ?? '') === file;
    // A suite counts only if nothing else explains its failure, as when its \`after\` throws.
    const isTest = /^test:(pass|fail)$/.test(type) && (details.type !== 'suite' || (type === 'test:fail' && !failed.has(file)));
    if (!isTest && !(isFile && type === 'test:complete')) continue;
    const status = !isTest ? 'ran' : skip || todo ? 'skipped' : type === 'test:pass' ? 'passed' : 'failed';
    if (status === 'failed') failed.add(file);
    const error = details.error?.cause ?? details.error ?? '';
    const message = String(error.stack ?? error);
    yield JSON.stringify({ status, file: file ?? '', name: isFile ? '' : name, ms: details.duration_ms, message }) + '\\n';
  }
}`;
const nodeEvent = z.object({
  status: z.enum(['ran', 'passed', 'failed', 'skipped']),
  file: z.string(),
  name: z.string(),
  ms: z.number(),
  message: z.string(),
});

export function nodeTest({ program, words }: RunnerCall): Runner {
  const args = new Arguments(words, {
    flags: `--test --test-only --test-force-exit --test-update-snapshots --no-* --enable-source-maps --expose-*
      --trace-* --experimental-strip-types --experimental-transform-types --experimental-vm-modules
      --experimental-test-module-mocks --experimental-test-snapshots`,
    valued: `-r --require --import --loader --experimental-loader -C --conditions --env-file --test-reporter*
      --test-name-pattern --test-skip-pattern --disable-warning`,
    whole: `--watch* --test-shard --experimental-test-coverage --test-coverage* --inspect* --test-isolation
      --experimental-test-isolation --test-global-setup --test-rerun-failures`,
  });
  // What follows the first operand is no option of Node.js: in `node tool.js --test`, it belongs to the tool.
  if (!args.without('').endsWith(args.only(FILTERS))) throw new CannotSplit('an option of node follows a file');
  const places = args.values('--test-reporter-destination');
  const reporters = args.values('--test-reporter').map((name, at) => ({ name, place: places[at] ?? 'stdout' }));
  const [filed, ...more] = reporters.filter(({ place }) => place !== 'stdout' && place !== 'stderr');
  const shown = reporters.find((one) => one !== filed)?.name ?? 'spec';
  if (more.length > 0 || (filed?.name ?? 'junit') !== 'junit' || !/^(?:spec|dot|tap)$/.test(shown))
    throw new CannotSplit("its reports can't be merged");
  const common = args.without(`${FILTERS} --test-reporter*`);
  const reporter = (name: string, place: string): string =>
    `--test-reporter=${name} --test-reporter-destination=${place}`;
  return {
    noun: 'file',
    isParallel: true,
    list: line(
      writeScript('stop.cjs', NODE_STOPPER),
      writeScript('list.mjs', NODE_LISTER),
      line(program, '--require "$mw/stop.cjs"', common, '--test-reporter="$mw/list.mjs"', args.only(FILTERS)),
    ),
    units: listedFiles,
    run: (ids) =>
      line(
        writeScript('report.mjs', NODE_REPORTER),
        line(program, common, reporter(shown, 'stdout'), reporter('"$mw/report.mjs"', REPORT), asPaths(ids)),
      ),
    read: ({ report, relative }) => {
      const ran = new Map<string, number>();
      const cases: TestCase[] = [];
      for (const { status, file, ...test } of z.array(nodeEvent).parse(jsonLines(report()))) {
        if (status === 'ran') ran.set(relative(file), test.ms);
        else cases.push({ ...test, status, unit: relative(file), file: relative(file) });
      }
      return { ran, cases };
    },
    runAlone: ({ unit, name }) => line(program, common, nameFilter('--test-name-pattern=', name), asPaths([unit])),
    junit: filed?.place,
  };
}
