// Adapters for pytest, `go test`, ctest, and a project's `[split]`. Each gives shell lines that `list` the units, `run`
// some, and `merge` the coverage files in "$parts"; "$mw" is a line's temporary folder, and `ownFiles` must not travel.
// `Arguments` is told the options without a value (`flags`), with one (`valued`), and that forbid a split (`whole`).
// FILTERS are the operands. With `keepsFilters` they stay in each part's line, and need not be told from values.
import { basename, join } from 'node:path';
import { z } from 'zod';
import { literalGlob, MS_PER_SECOND } from '../../util/index.ts';
import { readJunit, type JunitCase } from './verdict.ts';
import { type RunnerCall, type Report, reportOfCases, type Runner, CannotSplit, type TestCase } from './runner.ts';
import { COVERAGE, jsonLines, line, linesOf, literalPattern, quoted, REPORT, writeScript } from './shell-lines.ts';
import { Arguments, FILTERS } from './runner-arguments.ts';

/** A pytest plugin: lists, reports, and limits a part to its files without changing the user's pytest arguments. */
const PYTEST_PLUGIN = `import json, os, pytest
here = os.path.dirname(__file__)
part = open(here + "/part").read().split("\\n") if os.path.exists(here + "/part") else None
start, begun = os.getcwd(), set()
def pytest_configure(config):
    global root
    root = str(config.rootpath)
def unit(nodeid):
    return os.path.relpath(os.path.join(root, nodeid.split("::")[0]), start)
def note(nodeid, status, seconds=0, message=""):
    if "PYTEST_XDIST_WORKER" in os.environ or (part and unit(nodeid) not in part): return
    with open(here + "/out/report", "a") as file:
        print(json.dumps([unit(nodeid), nodeid.partition("::")[2], status, seconds, message]), file=file)
def pytest_ignore_collect(collection_path):
    if part and collection_path.is_file() and collection_path.name != "__init__.py":
        return os.path.relpath(collection_path, start) not in part or None
@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    if part: items[:] = [item for item in items if unit(item.nodeid) in part]
def pytest_collection_finish(session):
    for item in [] if part else session.items: note(item.nodeid, "passed")
def pytest_collectreport(report):
    if not report.passed: note(report.nodeid, report.outcome, 0, report.longreprtext)
def pytest_runtest_logreport(report):
    begun.add(report.nodeid)
    # A subtest is not listed, so if it were counted, it would stand in for a test that never ran.
    if hasattr(report, "context") and not report.failed: return
    if report.outcome != "rerun" and (report.when == "call" or not report.passed):
        note(report.nodeid, report.outcome, report.duration, report.longreprtext)
def pytest_sessionfinish(session):
    # What -x or --maxfail has kept from running has not failed.
    for item in getattr(session, "items", []) if part and session.shouldfail else []:
        if item.nodeid not in begun: note(item.nodeid, "skipped")
`;
/** Finds the JUnit file that `addopts` in pytest's settings asks for. The value may continue on indented lines. */
const PYTEST_JUNIT = /^addopts\s*=(?:.*\n(?=[ \t]))*?[^#\n]*--junit-?xml["',= ]+([^\s"',]+)/m;
const pytestEvents = z.array(
  z.tuple([z.string(), z.string(), z.enum(['passed', 'failed', 'skipped']), z.number(), z.string()]),
);
/** Treats pytest's exit code 5 (no test ran) as success, since a part may hold only files that skip themselves. */
const UNLESS_NO_TESTS = '|| { code=$?; [ $code = 5 ] || exit $code; }';

function pytestCases(report: string): TestCase[] {
  return pytestEvents.parse(jsonLines(report)).map(([unit, name, status, seconds, message]) => {
    return { unit, file: unit, name, status, ms: seconds * MS_PER_SECOND, message };
  });
}

export async function pytest({ program, words, settings }: RunnerCall): Promise<Runner> {
  const junit = '--junitxml --junit-xml';
  const args = new Arguments(words, {
    flags: '',
    valued: `${junit} -c -o -p -k -m --rootdir --cov-report --cov-fail-under`,
    whole: `-f --looponfail --pdb --trace --co --collect-only --lf --last-failed --sw --stepwise --splits --shard-id
      --html --json-report --report-log --cov-append --testmon --fixtures --markers --setup-only --setup-plan`,
    keepsFilters: true,
  });
  const config = await settings([...args.values('-c'), 'pytest.ini', 'pyproject.toml', 'setup.cfg', 'tox.ini']);
  const hasPlugin = (args.has('--cov') || /^[^#\n]*--cov\b/m.test(config)) && !args.has('--no-cov');
  const [, coverage, plain = ''] = /^(.*\bcoverage) run\b.*?( -m pytest)$/.exec(program) ?? [];
  if (coverage !== undefined && / (?:-[ap]|--append|--parallel-mode|--data-file)\b/.test(program))
    throw new CannotSplit("the parts of a suite can't keep these options of `coverage run`");
  const bare = plain === '' ? program : `python3${plain}`;
  const [, configuredJunit] = PYTEST_JUNIT.exec(config) ?? [];
  const start = (data: string): string =>
    line(
      writeScript('meshwork_split.py', PYTEST_PLUGIN),
      `PYTHONPATH="$mw\${PYTHONPATH:+:$PYTHONPATH}" COVERAGE_FILE="$mw/${data}"`,
      line(program, '-p meshwork_split', args.without(`${junit} --cov-report --cov-fail-under`)),
      configuredJunit === undefined ? '' : '--junitxml=',
    );
  const gather = 'rm -f .coverage && for f in "$parts"/*; do cp "$f" ".coverage.part${f##*/}"; done &&';
  // `-m 'x and not x'` selects no test, so pytest-cov only combines the data, reports and checks its threshold.
  const byPlugin = `${gather} COVERAGE_FILE=.coverage ${program} ${args.without(junit)} --cov-append -m 'x and not x'`;
  // With `parallel` in its settings, coverage.py writes a file for each process.
  const joined = `; code=$?; COVERAGE_FILE=${COVERAGE} ${coverage} combine -q "$mw"/data*; exit $code`;
  return {
    noun: 'file',
    isParallel: args.has('-n* --numprocesses'),
    list: line(start('data'), '--collect-only', hasPlugin ? '--no-cov' : ''),
    units: ({ report }) => {
      const counts = new Map<string, number>();
      for (const { unit } of pytestCases(report())) counts.set(unit, (counts.get(unit) ?? 0) + 1);
      return [...counts].map(([id, tests]) => ({ id, tests }));
    },
    unloaded: ({ report }) => pytestCases(report()).filter(({ status }) => status === 'failed'),
    run: (ids) =>
      `printf %s ${quoted([ids.join('\n')])} >"$mw/part" && (${line(
        start(hasPlugin ? 'out/coverage' : 'data'),
        hasPlugin ? '--cov-report= --cov-fail-under=0' : '',
        UNLESS_NO_TESTS,
      )})${coverage === undefined ? '' : joined}`,
    read: ({ report }) => reportOfCases(pytestCases(report())),
    runAlone: ({ unit, name }) =>
      line(bare, args.only('-c -o -p --rootdir'), quoted([name === '' ? unit : `${unit}::${name}`])),
    junit: args.values(junit).at(-1) ?? configuredJunit,
    merge: hasPlugin ? `${byPlugin} ${UNLESS_NO_TESTS}` : coverage && `${coverage} combine "$parts"/*`,
  };
}

const goEvent = z.object({
  Action: z.string(),
  Package: z.string().optional(),
  ImportPath: z.string().optional(),
  Test: z.string().default(''),
  Elapsed: z.number().default(0),
  Output: z.string().default(''),
});
const GO_ENDS: Readonly<Record<string, TestCase['status']>> = { pass: 'passed', fail: 'failed', skip: 'skipped' };

/** Reads the events of `go test -json`. A test that has begun and never ends has crashed. */
function readGoEvents(report: string, isVerbose: boolean): Report {
  const events = z.array(goEvent).parse(jsonLines(report.replaceAll(/^[^{].*$/gm, '')));
  const all = new Map<string, TestCase>();
  const ran = new Map<string, number>();
  const runs: TestCase[] = [];
  const keyOf = ({ Package, ImportPath, Test }: z.infer<typeof goEvent>): [string, string] => {
    const unit = Package ?? ImportPath?.split(' ')[0] ?? '';
    return [unit, `${unit} ${Test}`];
  };
  for (const event of events) {
    const [unit, key] = keyOf(event);
    const fresh: TestCase = { unit, file: unit, name: event.Test, status: 'failed', ms: 0, message: '' };
    const known = all.get(key);
    // With -count, a test runs again, and each of its runs counts.
    if (event.Action === 'run' && known !== undefined) runs.push(known);
    const test = event.Action === 'run' ? fresh : (known ?? fresh);
    const [status, ms] = [GO_ENDS[event.Action], event.Elapsed * MS_PER_SECOND];
    all.set(key, { ...test, message: test.message + event.Output, ...(status === undefined ? {} : { status, ms }) });
    if (status !== undefined && event.Test === '') ran.set(unit, ms);
  }
  const tests = [...runs, ...all.values()].filter(({ name }) => name !== '');
  const explained = new Set(tests.filter(({ status }) => status === 'failed').map(({ unit }) => unit));
  const broken = [...ran.keys()].flatMap((unit) => (explained.has(unit) ? [] : (all.get(`${unit} `) ?? [])));
  const isShown = (event: z.infer<typeof goEvent>): boolean =>
    isVerbose ||
    ((event.Test === '' || all.get(keyOf(event)[1])?.status === 'failed') && !/^(?:=== |PASS\n)/.test(event.Output));
  const text = events.map((event) => (isShown(event) ? event.Output : '')).join('');
  return { ran, cases: [...tests, ...broken.filter(({ status }) => status === 'failed')], text };
}

export function goTest({ program, words }: RunnerCall): Runner {
  const args = new Arguments(
    words.map((word) => ({ ...word, value: word.value.replace(/^--(?=\w)/, '-') })),
    {
      flags: '-v -race -short -cover -failfast -json -a -x -trimpath -fullpath -msan -asan',
      valued: `-run -skip -tags -timeout -count -p -parallel -cpu -shuffle -vet -mod -modfile -ldflags -gcflags -exec
        -covermode -coverpkg -coverprofile`,
      whole: `-args -c -o -n -C -list -bench -fuzz -trace -outputdir -test.* -cpuprofile -memprofile -blockprofile
        -mutexprofile`,
    },
  );
  if (args.values(FILTERS).some((word) => word.endsWith('.go'))) throw new CannotSplit('it names files of one package');
  const profile = args.values('-coverprofile').at(-1);
  const common = args.without(`${FILTERS} -coverprofile -json`);
  const coverage = profile === undefined ? '' : `-coverprofile=${COVERAGE}`;
  const build = args.only('-tags -mod -modfile -race');
  const selector = (name: string): string =>
    quoted([name.replaceAll(/[^/]+/g, (level) => `^${literalPattern(level)}$`)]);
  return {
    noun: 'package',
    isParallel: true,
    list: line(program.replace(/test$/, 'list -e'), build, args.only(FILTERS), `>${REPORT}`),
    units: ({ report }) => linesOf(report()).map((id) => ({ id })),
    // Options that go does not know belong to the tests, and must follow the packages.
    run: (ids) => line(program, '-json', coverage, quoted(ids), common, `>${REPORT}`),
    read: ({ report }) => ({
      ...readGoEvents(report(), args.has('-v')),
      ...(args.has('-json') ? { text: report() } : {}),
    }),
    runAlone: ({ unit, name }) => line(program, build, name === '' ? '' : `-run ${selector(name)}`, quoted([unit])),
    merge: profile && `awk 'NR == 1 || FNR > 1' "$parts"/* >${quoted([profile])}`,
  };
}

const ctestList = z.object({
  tests: z.array(z.object({ name: z.string(), properties: z.array(z.object({ name: z.string() })).default([]) })),
});

export function ctest({ program, words }: RunnerCall): Runner {
  const args = new Arguments(words, {
    flags: '',
    valued: '-R --tests-regex -E --exclude-regex -L -LE -C --build-config --test-dir --preset --output-junit',
    whole: `-N --show-only -I --tests-information -U --union --rerun-failed -D -T -M -S -SP -F --build-and-test -O
      --output-log --tests-from-file --print-labels --list-presets`,
    keepsFilters: true,
  });
  const only = (ids: readonly string[]): string =>
    `-R ${quoted([ids.map((id) => `^${literalPattern(id)}$`).join('|')])}`;
  const junit = args.values('--output-junit').at(-1);
  if (junit !== undefined && args.has('--preset')) throw new CannotSplit('only the preset knows where its report goes');
  return {
    noun: 'test',
    isParallel: args.has('-j* --parallel'),
    list: line(program, args.without('--output-junit -V -VV --verbose -Q --quiet'), `--show-only=json-v1 >${REPORT}`),
    units: ({ report }) => {
      const { tests } = ctestList.parse(JSON.parse(report()));
      // DEPENDS is set only on the dependent test, not on the tests it needs. So one such test ties all tests together.
      const isOrdered = tests.some(({ properties }) => {
        const names = properties.map(({ name }) => name).join();
        return names.includes('DEPENDS') && !names.includes('FIXTURES_');
      });
      return tests.map(({ name, properties }) => ({
        id: name,
        isTied: isOrdered || properties.some((one) => one.name.startsWith('FIXTURES_')),
      }));
    },
    run: (ids) => line(program, args.without('-R* --tests-regex --output-junit'), only(ids), '--output-junit', REPORT),
    read: ({ report }) =>
      reportOfCases(
        readJunit(report()).map(({ name, status, ms, message }) => {
          // A test whose program is missing is reported as skipped, too.
          const isMissed = status === 'skipped' && !/^(?:SKIP_|Disabled|$)/.test(message);
          return { unit: name, file: name, name, status: isMissed ? 'failed' : status, ms, message };
        }),
      ),
    runAlone: ({ unit }) =>
      line(program, args.only('--test-dir --preset -C --build-config'), only([unit]), '--output-on-failure'),
    junit: junit?.startsWith('/') === false ? join(args.values('--test-dir').at(-1) ?? '', junit) : junit,
    ownFiles: ['**/Testing/Temporary'],
  };
}

/** Finds the unit of a JUnit test case by the case's file, class, suite or name. */
function unitOf({ places }: JunitCase, units: ReadonlyMap<string, string>): string | undefined {
  for (const place of places) {
    // A class may lie within a module, as `tests.test_a.Case` does in `tests/test_a.py`.
    for (let name = place; name !== ''; name = name.replace(/(?:^|[.:]+)[^.:]*$/, '')) {
      const unit = units.get(name);
      if (unit !== undefined) return unit;
    }
  }
  return undefined;
}

export interface CustomCommands {
  readonly list: string;
  readonly run: string;
  readonly junit: string | null;
}

/** The runner that a project's `[split]` describes. Without `junit`, each unit runs alone and its exit code counts. */
export function customRunner({ list, run, junit }: CustomCommands): Runner {
  const running = (words: string): string => run.replaceAll(/'{}'|"{}"|{}/g, () => words);
  const common = {
    noun: 'unit',
    isParallel: false,
    list: `(${list}\n) >${REPORT}`,
    units: ({ report }) => linesOf(report()).map((id) => ({ id })),
    runAlone: ({ unit }) => running(quoted([unit])),
  } satisfies Partial<Runner>;
  if (junit === null) {
    return {
      ...common,
      run: (ids) => `for unit in ${quoted(ids)}; do (${running('"$unit"')}\n); echo $? >>${REPORT}; done`,
      read: ({ report }, ids) =>
        reportOfCases(
          linesOf(report()).map((code, at) => {
            const [unit = '', status] = [ids[at], code === '0' ? 'passed' : 'failed'] as const;
            return { unit, file: unit, name: '', status, ms: 0, message: `exit ${code}` };
          }),
        ),
    };
  }
  const files = junit.replaceAll(/[^*]+/g, (text) => quoted([text]));
  // Only reports written by this run are collected and deleted: others are stale, or user files that match the glob.
  const isWritten = `[ -f "$f" ] && [ -n "$(find "$f" -newer "$mw/stamp")" ] && grep -qE '<test(suite|case)' "$f"`;
  const gather = `for f in ./${files}; do ${isWritten} && cat "$f" && printf '\\0' && rm "$f"; done >${REPORT}`;
  return {
    ...common,
    // The pause lets the disk's clock move on, so that a report is newer than the stamp however fast it is written.
    run: (ids) => `: >"$mw/stamp"; sleep 0.02; (${running(quoted(ids))}\n); code=$?; ${gather}; exit $code`,
    read: ({ report, relative }, ids) => {
      const stem = (id: string): string => id.replace(/\.\w+$/, '');
      const forms = [(id: string) => basename(stem(id)), basename, (id: string) => stem(id).replaceAll('/', '.'), stem];
      const names = [...forms, (id: string) => id].flatMap((form) =>
        ids.map((id) => [form(relative(id)), id] as const),
      );
      const units = new Map(names);
      const cases = report().split('\0').slice(0, -1).flatMap(readJunit);
      return reportOfCases(
        cases.map(({ places, ...test }) => {
          const unit = ids.length === 1 ? ids[0] : unitOf({ ...test, places: places.map(relative) }, units);
          if (unit === undefined) throw new Error(`neither file, class nor suite of "${test.name}" names a unit`);
          return { ...test, unit, file: unit };
        }),
      );
    },
    junit: junit.includes('*') ? undefined : junit,
    ownFiles: [junit.replaceAll(/[^*]+/g, literalGlob)],
  };
}
