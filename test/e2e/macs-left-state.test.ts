/** A command that reads what an earlier one has left on one of two Macs: a build, or coverage data. */
import { execSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { nextSecondBegins } from '../fixtures/apples-make.ts';
import { installInto } from '../fixtures/installed-tool.ts';
import { lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { ranOn, type RunDocument, UnlikeMachines } from '../fixtures/unlike-machines.ts';

let machines: UnlikeMachines;
beforeAll(async () => void (machines = await UnlikeMachines.start()));
afterAll(async () => machines.stop());

const BUILD = 'cmake --preset dev && cmake --build build';
const CTEST = 'ctest --preset dev';
const CMAKE = {
  '.gitignore': 'build/\nother/\n',
  Makefile: `test:\n\t${BUILD} && ${CTEST}\n`,
  'main.c': 'int main(void) { return 0; }\n',
  'CMakeLists.txt': `cmake_minimum_required(VERSION 3.20)
project(app C)
add_executable(app main.c)
enable_testing()
add_test(NAME app COMMAND app)
`,
  'CMakePresets.json': JSON.stringify({
    version: 2,
    configurePresets: [
      { name: 'dev', generator: 'Unix Makefiles', binaryDir: '${sourceDir}/build' },
      { name: 'other', inherits: 'dev', binaryDir: 'other' },
    ],
    testPresets: ['dev', 'other'].map((name) => ({ name, configurePreset: name })),
  }),
};

describe.skipIf(lacks('make', 'gcc', 'cmake'))('ctest after a build on the other Mac', () => {
  const onBuild = ({ notices }: RunDocument): string[] =>
    notices.filter((notice) => notice.includes('newer build'));

  const day = sharedRun(async () => {
    await machines.overload('desk');
    const root = machines.project(CMAKE);
    const options = { env: { CC: 'cc', CFLAGS: '-O0' } };
    const routed = (line: string): Promise<RunDocument> => machines.bash(root, line, options);
    const here = (line: string): Promise<RunDocument> => machines.on('desk', root, line, options);
    ranOn('laptop', await routed('make test'));
    await nextSecondBegins();
    writeFileSync(join(root, 'main.c'), 'int main(void) { return 1; }\n');
    const failsThere = async (): Promise<void> =>
      expect(await routed('make test')).toMatchObject({
        executed_on: 'laptop',
        return_code: 2,
      });

    await failsThere();
    const byPreset = await routed(CTEST);
    const local = await here(CTEST);
    const afterLocal = await routed(CTEST);
    const byFolder = await routed('ctest --test-dir build');
    const otherPreset = await routed('ctest --preset other');
    await machines.overload('laptop');
    const idleDesk = await routed(CTEST);
    await machines.overload('desk');

    ranOn('desk', await here(BUILD));
    const afterJobHere = await routed(CTEST);
    // Without an edit, the next `make test` would be a repeat, and run here.
    await nextSecondBegins();
    writeFileSync(join(root, 'main.c'), 'int main(void) { return 2; }\n');
    await failsThere();
    execSync('cmake --build build', { cwd: root });
    const afterBuildByHand = await routed(CTEST);
    const there = { byPreset, afterLocal, byFolder };
    return { ...there, local, idleDesk, otherPreset, afterJobHere, afterBuildByHand };
  });

  it.each(['byPreset', 'afterLocal', 'byFolder'] as const)(
    'ctest goes to the newer build, and its failure there counts: %s',
    async (step) => {
      expect((await day())[step]).toMatchObject({ executed_on: 'laptop', return_code: 8 });
    },
  );

  it.each(['local', 'idleDesk'] as const)(
    'ctest here is told of the newer build: %s',
    async (step) => {
      const run = (await day())[step];
      expect(run.executed_on).toBe('desk');
      expect(onBuild(run)).toEqual([expect.stringContaining('laptop')]);
    },
  );

  it.each(['otherPreset', 'afterJobHere', 'afterBuildByHand'] as const)(
    'ctest stays without a notice if no node has a newer build for it: %s',
    async (step) => {
      const run = (await day())[step];
      expect(run.executed_on).toBe('desk');
      expect(onBuild(run)).toEqual([]);
    },
  );
});

describe.skipIf(lacks('make', 'cmake'))('a build there that may not serve ctest', () => {
  /** The test `red` fails on any machine, so a ctest that passes has not run it. */
  async function project(selection = ''): Promise<string> {
    await machines.overload('desk');
    return machines.project({
      ...CMAKE,
      Makefile: `test:\n\t${BUILD} && ${CTEST} ${selection}\nclean:\n\trm -rf build\n`,
      'CMakeLists.txt': `cmake_minimum_required(VERSION 3.20)
project(app NONE)
if(DEFINED ENV{LACKS_HEADER})
  message(FATAL_ERROR "a header is missing")
endif()
enable_testing()
add_test(NAME green COMMAND true)
add_test(NAME red COMMAND false)
`,
    });
  }

  async function builtHereAndThen(linesThere: string[], selection = ''): Promise<string> {
    const root = await project(selection);
    execSync(BUILD, { cwd: root });
    for (const line of linesThere) await machines.on('laptop', root, line);
    return root;
  }

  it.each([
    { lines: ['LACKS_HEADER=1 make test'], machine: 'desk' },
    { lines: ['LACKS_HEADER=1 make test 2>&1 | tail'], machine: 'desk' },
    { lines: ['make test', 'rm -rf build'], machine: 'desk' },
    { lines: ['make test', 'make clean'], machine: 'desk' },
    { lines: ['make test', 'uname', CTEST], machine: 'laptop' },
    { lines: ['make test 2>&1 | tail -3'], machine: 'laptop' },
    { lines: ['make test', 'make test >/dev/null 2>&1'], machine: 'laptop' },
  ])('ctest finds the red test on $machine after $lines there', async ({ lines, machine }) => {
    const run = await machines.bash(await builtHereAndThen(lines), CTEST);
    expect(run).toMatchObject({ executed_on: machine, return_code: 8 });
  });

  it.each([
    { there: '-E red', now: '', machine: 'desk' },
    { there: '-E red', now: '--output-on-failure -E red', machine: 'laptop' },
    { there: '-E green', now: '', machine: 'laptop' },
    { there: '-E red', now: '-E red -R green', machine: 'laptop' },
    { there: '-E red', now: '-E red --output-junit r.xml', machine: 'desk' },
    { there: '', now: '> build/ctest.log 2>&1', machine: 'desk' },
    { there: '', now: '| tee build/ctest.log', machine: 'desk' },
    { there: '', now: '--output-log build/ctest.log', machine: 'desk' },
    { there: '', now: '-O build/ctest.log', machine: 'desk' },
    { there: '', now: '> ctest.log', machine: 'laptop' },
    { there: '', now: '2>&1 | tail', machine: 'laptop' },
  ])('ctest with $now runs on $machine after one with $there', async ({ there, now, machine }) => {
    const root = await builtHereAndThen(['make test'], there);
    expect(await machines.bash(root, `${CTEST} ${now}`)).toMatchObject({ executed_on: machine });
  });

  it('ctest runs here without the preset that has passed there, which may filter tests', async () => {
    const root = await builtHereAndThen(['make test'], '-E red');
    ranOn('desk', await machines.bash(root, 'ctest --test-dir build -E red'));
  });

  it('ctest follows the only build, whichever tests have run in it', async () => {
    const root = await project('-E red');
    ranOn('laptop', await machines.on('laptop', root, 'make test'));
    const run = await machines.bash(root, CTEST);
    expect(run).toMatchObject({ executed_on: 'laptop', return_code: 8 });
    expect(run.notices.join()).not.toContain('other options and tests');
  });

  it('ctest there is told that the build here may have other tests', async () => {
    const run = await machines.bash(await builtHereAndThen(['make test']), CTEST);
    expect(run.notices).toContainEqual(expect.stringContaining('other options and tests'));
  });

  it('ctest in a subfolder of the build stays after a build by hand here', async () => {
    const inSubfolder = 'ctest --test-dir build/tests';
    await machines.overload('desk');
    const root = machines.project({
      ...CMAKE,
      Makefile: `test:\n\t${BUILD} && ${inSubfolder}\n`,
      'CMakeLists.txt': `cmake_minimum_required(VERSION 3.20)
project(app NONE)
add_custom_target(app ALL COMMAND true COMMENT Building)
add_subdirectory(tests)
`,
      'tests/CMakeLists.txt': 'enable_testing()\nadd_test(NAME green COMMAND true)\n',
    });
    execSync(BUILD, { cwd: root });
    ranOn('laptop', await machines.on('laptop', root, 'make test'));
    execSync('cmake --build build', { cwd: root });
    ranOn('desk', await machines.bash(root, inSubfolder));
  });
});

describe.skipIf(lacks('make', 'gcc', 'cmake'))('a preset whose folder is not known', () => {
  it('ctest stays with a build by hand here, and is told of the other one', async () => {
    await machines.overload('desk');
    const build = 'cmake --preset dev && cmake --build build/*-dev';
    const root = machines.project({
      ...CMAKE,
      Makefile: `test:\n\t${build} && ${CTEST}\n`,
      'CMakePresets.json': CMAKE['CMakePresets.json']
        .replace('"version":2', '"version":3')
        .replace('/build', '/build/${hostSystemName}-${presetName}'),
    });
    const options = { env: { CC: 'cc', CFLAGS: '-O0' } };
    ranOn('laptop', await machines.bash(root, 'make test', options));
    writeFileSync(join(root, 'main.c'), 'int main(void) { return 1; }\n');
    execSync(build, { cwd: root });

    const run = await machines.bash(root, CTEST, options);
    expect(run).toMatchObject({ executed_on: 'desk', return_code: 8 });
    expect(run.notices).toContainEqual(expect.stringContaining('laptop may have a newer build'));
  });
});

const HALF_COVERED = {
  '.gitignore': 'coverage/\nreports/\n.nyc_output/\nnode_modules\n',
  'lib.js': 'exports.used = () => 1;\nexports.unused = () => {\n  let x = 1;\n  return x;\n};\n',
  'test.js': "require('./lib.js').used();\n",
};

const onData = ({ notices }: RunDocument): string[] =>
  notices.filter((notice) => notice.includes('coverage was'));

for (const tool of ['c8', 'nyc']) {
  const folder = toolFolder(tool);

  describe.skipIf(folder === null)(`${tool} on two Macs`, () => {
    const check = `npx ${tool} check-coverage --lines 90`;

    const day = sharedRun(async () => {
      await machines.overload('desk');
      const manifest = JSON.stringify({ scripts: { test: `${tool} node test.js` } });
      const root = machines.project({ ...HALF_COVERED, 'package.json': manifest });
      installInto(root, folder ?? '');

      ranOn('desk', await machines.on('desk', root, 'npm test'));
      const measuredHere = await machines.bash(root, check);
      const named = await machines.on('laptop', root, check);
      const tests = await machines.bash(root, `npx ${tool} node test.js`);

      await machines.overload();
      const measuredThere = await machines.bash(root, check);
      const local = await machines.on('desk', root, check);
      const localAgain = await machines.on('desk', root, check);
      const afterLocal = await machines.bash(root, check);
      const report = await machines.bash(root, `npx ${tool} report`);
      execSync('npm test', { cwd: root });
      const measuredByHand = await machines.bash(root, check);
      const checks = { measuredHere, measuredThere, afterLocal, measuredByHand };
      return { ...checks, named, local, localAgain, tests, report };
    });

    it.each([
      { step: 'measuredHere', machine: 'desk' },
      { step: 'measuredThere', machine: 'laptop' },
      { step: 'afterLocal', machine: 'laptop' },
      { step: 'measuredByHand', machine: 'desk' },
    ] as const)(`${tool} checks where it has measured, and fails: $step`, async (row) => {
      const run = (await day())[row.step];
      expect(run).toMatchObject({ executed_on: row.machine, return_code: 1 });
      expect(run.stderr).toMatch(/Coverage for lines \([1-9]/);
      expect(onData(run)).toEqual([]);
    });

    it(`a report of ${tool} has what was measured on the other Mac`, async () => {
      expect(ranOn('laptop', (await day()).report)).toContain('lib.js');
    });

    it.each(['named', 'local', 'localAgain'] as const)(
      `${tool} gets a notice where it has not measured: %s`,
      async (step) => expect(onData((await day())[step])).toHaveLength(1),
    );

    it(`tests under ${tool} leave`, async () => {
      ranOn('laptop', (await day()).tests);
    });
  });
}

async function testedOnLaptop(tool: string, test: string, files: object): Promise<string> {
  await machines.overload('desk');
  const manifest = JSON.stringify({ scripts: { test } });
  const root = machines.project({ ...HALF_COVERED, ...files, 'package.json': manifest });
  installInto(root, toolFolder(tool) ?? '');
  ranOn('laptop', await machines.bash(root, 'npm test'));
  await machines.overload();
  return root;
}

/** A test that measures in a way which its command line does not show. */
const measuring = (code: string): object => ({ 'measure.js': code });
const MEASURE = 'node --test measure.js';
const byV8Into = (folder: string): object =>
  measuring(`require('child_process').execSync('NODE_V8_COVERAGE=${folder} node test.js');`);

describe.skipIf(toolFolder('c8') === null)('unusual data for c8', () => {
  const check = 'npx c8 check-coverage --lines 90';
  const settings = { '.c8rc.json': '{"reports-dir":"reports"}' };

  it('a run by hand here counts, although a file names the folder', async () => {
    const root = await testedOnLaptop('c8', 'c8 node test.js', settings);
    expect(await machines.bash(root, check)).toMatchObject({ executed_on: 'laptop' });
    execSync('npm test', { cwd: root });
    expect(await machines.bash(root, check)).toMatchObject({ executed_on: 'desk', return_code: 1 });
  });

  it('the check follows what a script has measured', async () => {
    const root = await testedOnLaptop('c8', MEASURE, byV8Into('coverage/tmp'));
    const run = await machines.bash(root, check);
    expect(run).toMatchObject({ executed_on: 'laptop', return_code: 1 });
  });

  it('the check gets only a notice if it is not seen to read that folder', async () => {
    const root = await testedOnLaptop('c8', MEASURE, { ...settings, ...byV8Into('reports/tmp') });
    const run = await machines.bash(root, check);
    expect([run.executed_on, onData(run).length]).toEqual(['desk', 1]);
  });
});

describe.skipIf(toolFolder('c8') === null)('c8 after a job that has not replaced its data', () => {
  const check = 'npx c8 check-coverage --lines 90';
  const failsOn = (machine: string): object => ({ executed_on: machine, return_code: 1 });

  const day = sharedRun(async () => {
    await machines.overload();
    const files = Object.entries({ ...HALF_COVERED, 'package.json': '{}' });
    const inPackages = ['a', 'b'].flatMap((name) =>
      files.map(([path, text]) => [`packages/${name}/${path}`, text]),
    );
    const root = machines.project(Object.fromEntries([...files, ...inPackages]));
    installInto(root, toolFolder('c8') ?? '');
    const measure = async (machine: 'desk' | 'laptop', name: string): Promise<string> =>
      ranOn(
        machine,
        await machines.on(machine, join(root, 'packages', name), 'npx c8 node test.js'),
      );
    const checkIn = (name: string): Promise<RunDocument> =>
      machines.bash(join(root, 'packages', name), check);

    await measure('desk', 'b');
    await measure('laptop', 'a');
    const measuredHere = await checkIn('b');
    await measure('desk', 'b');
    const afterOtherHere = await checkIn('a');
    await measure('laptop', 'b');
    return { measuredHere, afterOtherHere, afterOtherThere: await checkIn('a') };
  });

  it.each([
    { step: 'measuredHere', machine: 'desk' },
    { step: 'afterOtherHere', machine: 'laptop' },
    { step: 'afterOtherThere', machine: 'laptop' },
  ] as const)('each package is checked where it was measured: $step', async ({ step, machine }) => {
    const run = (await day())[step];
    expect(run).toMatchObject(failsOn(machine));
    expect(onData(run)).toEqual([]);
  });

  it.each(['', '2>&1 | tail'])('the check stays if the job failed before c8 %s', async (rest) => {
    await machines.overload();
    const manifest = JSON.stringify({
      scripts: { test: 'node --check other.js && c8 node test.js' },
    });
    const root = machines.project({ ...HALF_COVERED, 'other.js': '', 'package.json': manifest });
    installInto(root, toolFolder('c8') ?? '');
    ranOn('desk', await machines.on('desk', root, 'npm test'));
    writeFileSync(join(root, 'other.js'), '1 +* ;\n');
    await machines.on('laptop', root, `npm test ${rest}`);
    expect(await machines.bash(root, check)).toMatchObject(failsOn('desk'));
  });
});

describe.skipIf(toolFolder('nyc') === null)('unusual data for nyc', () => {
  it('the check follows a file like that of `jest --coverage`', async () => {
    const line = 'npx nyc --temp-dir reports --reporter json node test.js';
    const files = measuring(`require('child_process').execSync('${line}');`);
    const root = await testedOnLaptop('nyc', MEASURE, files);
    const run = await machines.bash(root, 'npx nyc check-coverage -t coverage --lines 90');
    expect(run).toMatchObject({ executed_on: 'laptop', return_code: 1 });
  });

  it('data that is not seen here forces no node, and gets a notice', async () => {
    const settings = { '.nycrc': '{"temp-dir":"reports"}' };
    const root = await testedOnLaptop('nyc', 'nyc node test.js', settings);
    execSync('npm test', { cwd: root });
    const run = await machines.bash(root, 'npx nyc check-coverage --lines 90');
    expect([run.executed_on, run.return_code, onData(run).length]).toEqual(['desk', 1, 1]);
  });
});
