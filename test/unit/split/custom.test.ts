/**
 * The lines of `[split]`: which commands they stand for, how units reach them, and how their
 * results are read.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, normalize } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../../src/split/suites/junit.ts';
import type { SplitSettings } from '../../../src/split/project-split.ts';
import type { ResultFiles, Suite } from '../../../src/split/suites/test-runner.ts';
import { customTestRunner } from '../../../src/split/suites/test-runners/custom/custom.ts';
import { ReportPattern } from '../../../src/split/suites/test-runners/custom/report-pattern.ts';
import {
  callsInScripts,
  standsFor,
} from '../../../src/split/suites/test-runners/custom/stands-for.ts';
import { ChildPrograms } from '../../../src/split/suites/this-machine.ts';
import { readTree, temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const RSPEC = 'bundle exec rspec --format RspecJunitFormatter --out rspec.xml {}';
const IN_FOLDERS = "bash -c 'cd {} && make test'";

const settingsOf = (run: string, more: Partial<SplitSettings> = {}): SplitSettings => ({
  auto: false,
  independent: false,
  list: 'cat units',
  run,
  junit: null,
  command: null,
  ...more,
});

describe('the lines of [split]', () => {
  it.each([
    ['./test.sh {}', './test.sh'],
    [IN_FOLDERS, 'make test'],
    ['make -C {} test', 'make test'],
    ['make test FILE={}', 'make test'],
    [RSPEC, 'bundle exec rspec'],
    [RSPEC, 'rspec'],
    [RSPEC, 'bundle exec rspec --format RspecJunitFormatter'],
    ['mocha "{}"', 'npx mocha'],
    ['npx -y mocha {}', 'mocha'],
    ['make && nice -n 5 ./t {} | tee log', 'nice -n 5 ./t'],
    ['bash test.sh {}', 'bash test.sh'],
    ['python3 -m unittest {}', 'python3 -m unittest'],
  ])('the lines of [split] with run = `%s` stand for `%s`', (run, line) => {
    expect(standsFor(settingsOf(run), { kind: 'line', line })).toBe(true);
  });

  it.each([
    [IN_FOLDERS, 'make'],
    [IN_FOLDERS, 'bash'],
    [IN_FOLDERS, 'cd'],
    ['make -C {} test', 'make'],
    ['cd {} && make -s test', 'make'],
    ['make && ./t {}', 'make'],
    ['./t {} && lint', 'lint'],
    ['npx -y mocha {}', 'npx'],
    ['mocha {}', 'npx c8 mocha'],
    ['mocha {}', 'npx -p mocha@5 mocha'],
    ['python3 -m unittest {}', 'python3'],
    ...[
      'rspec spec/a_spec.rb',
      'rspec --tag slow',
      'rspec && lint',
      'lint; rspec',
      'rspec | tee log',
      'rspec >log',
    ].map((line) => [RSPEC, line]),
    ...['npm test', 'CI=1 rspec', 'env CI=1 rspec', 'nice -n 5 rspec', 'rspec $ONLY'].map(
      (line) => [RSPEC, line],
    ),
  ])('the lines of [split] with run = `%s` do not stand for `%s`', (run, line) => {
    expect(standsFor(settingsOf(run), { kind: 'line', line })).toBe(false);
  });

  const WITH_COMMAND = settingsOf(RSPEC, { command: "make  'check'" });

  it('the lines of [split] stand for what `command` names, however it is quoted', () => {
    expect(standsFor(WITH_COMMAND, { kind: 'argv', argv: ['make', 'check'] })).toBe(true);
  });

  it('the lines of [split] do not stand for more than `command` names', () => {
    expect(standsFor(WITH_COMMAND, { kind: 'line', line: 'make check lint' })).toBe(false);
  });

  it('the lines of [split] are looked for in scripts if they are one program that does nothing but test', () => {
    expect(callsInScripts(settingsOf(RSPEC))).toEqual(
      expect.arrayContaining([['bundle', 'exec', 'rspec'], ['rspec']]),
    );
  });

  it.each([IN_FOLDERS, 'cat {} | ./t', 'make test FILE={}'])(
    'the lines of [split] with run = `%s` are not looked for in scripts',
    (run) => {
      expect(callsInScripts(settingsOf(run))).toEqual([]);
    },
  );
});

class Project {
  readonly root = newFolder();
  readonly #settings: SplitSettings;

  constructor(settings: SplitSettings, files: Record<string, string>) {
    this.#settings = settings;
    writeTree(this.root, files);
  }

  #caughtCall() {
    const call = { program: ['typed'], args: [], cwd: this.root, env: process.env };
    const silent = {
      write: () => undefined,
      announce: () => undefined,
      showProgress: () => undefined,
    };
    const testRunner =
      customTestRunner(this.#settings) ?? expect.unreachable('the settings describe a test runner');
    return { testRunner, call, here: new ChildPrograms(call, newFolder(), silent) };
  }

  async resolve(): Promise<Suite> {
    const { testRunner, call, here } = this.#caughtCall();
    return testRunner.resolve(call, here);
  }

  async ownFiles(): Promise<readonly string[] | undefined> {
    const { testRunner, call, here } = this.#caughtCall();
    return testRunner.ownFiles?.(call, here);
  }

  /** Runs all units as one part. */
  async runPart(shell = 'sh') {
    const suite = await this.resolve();
    const ids = suite.units.map(({ id }) => id);
    const mw = newFolder();
    mkdirSync(join(mw, 'out'));
    const options = { cwd: this.root, env: { ...process.env, mw }, encoding: 'utf8' } as const;
    const { status, stdout } = spawnSync(shell, ['-c', suite.partLine(ids)], options);
    const file = (name: string): Buffer => readFileSync(join(mw, 'out', name));
    const files: ResultFiles = {
      file,
      report: () => file('report').toString(),
      relative: normalize,
    };
    return { suite, status, stdout, files, ids, read: () => suite.read(files, ids) };
  }
}

describe('a unit of [split]', () => {
  const ODD = ['a b', "it's", '$HOME', '*', '$&', 'é;"x"'];

  it.each([
    "printf '%s\\n' {}",
    `printf '%s\\n' "{}"`,
    "printf '%s\\n' '{}'",
    `printf '%s\\n' "$(printf %s {})"`,
    `sh -c 'printf "%s\\n" "$1"' _ {}`,
  ])('a unit of [split] reaches `%s` as it is', async (run) => {
    const project = new Project(settingsOf(run), { units: ODD.join('\n') });
    for (const shell of ['sh', 'bash'])
      expect((await project.runPart(shell)).stdout).toBe(`${ODD.join('\n')}\n`);
  });

  it('a unit of [split] gets the exit code of its command within `bash -c`', async () => {
    const files = {
      units: 'a\nb\nc\n',
      'a/t': 'exit 0',
      'b/t': 'exit 3',
      'c/t': 'no-such-program',
    };
    const { status, read } = await new Project(
      settingsOf("bash -c 'cd {} && sh t'"),
      files,
    ).runPart();
    expect(status).toBe(3);
    expect(read().cases).toMatchObject([
      { unit: 'a', status: 'passed' },
      { file: 'b', name: 'b', status: 'failed', message: 'exit 3' },
      { file: 'c', name: '', status: 'failed', message: 'exit 127' },
    ]);
  });

  it.each(['a b', 'a;true', '$HOME', 'a*'])(
    'a unit of [split] such as `%s` is not handed to a second shell',
    async (unit) => {
      const project = new Project(settingsOf(IN_FOLDERS), { units: `plain\n${unit}\n` });
      await expect(project.resolve()).rejects.toThrow(`would take the unit '${unit}' apart`);
    },
  );

  const IN_DOUBLE_QUOTES = settingsOf(`bash -c 'echo "{}"'`);

  it('a unit of [split] may have a blank within the double quotes of a second shell', async () => {
    const { stdout } = await new Project(IN_DOUBLE_QUOTES, { units: 'a  b\n' }).runPart();
    expect(stdout).toBe('a  b\n');
  });

  it('a unit of [split] may have no `$` within the double quotes of a second shell', async () => {
    const project = new Project(IN_DOUBLE_QUOTES, { units: '$HOME\n' });
    await expect(project.resolve()).rejects.toThrow('apart');
  });

  it.each([
    { run: 't $(({} + 1))', why: 'arithmetic' },
    { run: "t '{}", why: 'syntax error' },
  ])(
    'a unit of [split] is not put into $run, where the shell takes no text',
    async ({ run, why }) => {
      await expect(new Project(settingsOf(run), { units: '1\n' }).resolve()).rejects.toThrow(why);
    },
  );

  it('a `list` line of [split] that fails is reported with its exit code and its message', async () => {
    await expect(new Project(settingsOf('t {}'), {}).resolve()).rejects.toThrow(
      /`cat units` ended with exit 1: cat/,
    );
  });
});

describe('the reports of [split]', () => {
  const WRITER = `for unit; do echo "<testcase name='t' file='$unit'/>"; done | { echo '<testsuite>'; cat; echo '</testsuite>'; } >r.xml; echo "$*"`;

  describe.each([
    { run: 'sh t {}', printed: 'a b\n' },
    { run: 'sh t "{}"', printed: 'a b\n' },
    { run: "bash -c 'sh t {}'", printed: 'a\nb\n' },
    { run: 'sh t ./{}', printed: './a\n./b\n' },
  ])('a part of $run', ({ run, printed }) => {
    async function runOnce() {
      const project = new Project(settingsOf(run, { junit: 'r.xml' }), {
        units: 'a\nb\n',
        t: WRITER,
      });
      const { stdout, read } = await project.runPart();
      const isReportLeft = existsSync(join(project.root, 'r.xml'));
      return { stdout, reported: [...read().ran.keys()], isReportLeft };
    }
    let running: ReturnType<typeof runOnce> | undefined;
    const sharedRun = () => (running ??= runOnce());

    it(`the units of \`${run}\` share one call only if {} is a whole word of that line`, async () => {
      expect((await sharedRun()).stdout).toBe(printed);
    });

    it(`the reports of \`${run}\` have all units`, async () => {
      expect((await sharedRun()).reported).toEqual(['a', 'b']);
    });

    it(`a part of \`${run}\` takes its report out of the project`, async () => {
      expect((await sharedRun()).isReportLeft).toBe(false);
    });
  });

  it.each([
    '<testcase name="t" file="spec/a.rb"/>',
    '<testcase name="t" classname="spec.a.Case"/>',
    '<testsuite name="spec/a.rb"><testcase name="t"/></testsuite>',
    '<testcase name="t" classname="a"/>',
  ])('the reports of [split] name their unit in %s', async (xml) => {
    const files = { units: 'spec/a.rb\nspec/b.rb\n', xml };
    const { read } = await new Project(
      settingsOf('cat xml >r.xml; : {}', { junit: 'r.xml' }),
      files,
    ).runPart();
    expect([...read().ran.keys()]).toEqual(['spec/a.rb']);
  });

  it('the reports of [split] are found in UTF-16', async () => {
    const run = 'iconv -t UTF-16 xml >r.xml; : {}';
    const project = new Project(settingsOf(run, { junit: 'r.xml' }), {
      units: 'a\n',
      xml: '<testcase name="t"/>',
    });
    expect((await project.runPart()).read().cases).toMatchObject([{ unit: 'a', name: 't' }]);
  });

  it('the reports of [split] do not hide a unit that fails without a failed test', async () => {
    const project = new Project(settingsOf('sh t ./{}; exit 2', { junit: 'r.xml' }), {
      units: 'a\n',
      t: WRITER,
    });
    expect((await project.runPart()).read).toThrow('none has a failed test for exit 2');
  });

  describe('a pattern that also fits other files', () => {
    const OTHERS = { 'pom.xml': '<project/>', 'old.xml': '<testcase name="t" file="c"/>' };

    async function runAndMerge() {
      const settings = settingsOf('sh t ./{}', { junit: '*.xml' });
      const project = new Project(settings, { units: 'a\nb\n', t: WRITER, ...OTHERS });
      const { suite, files, ids, read } = await project.runPart();
      const reported = [...read().ran.keys()];
      const ownFiles = await project.ownFiles();

      await suite.merge?.run([{ files, counted: ids, superseded: [] }], 0);
      return { reported, ownFiles, afterMerge: readTree(project.root) };
    }
    let running: ReturnType<typeof runAndMerge> | undefined;
    const sharedRun = () => (running ??= runAndMerge());

    it('the reports of [split] do not include an older one that fits their pattern', async () => {
      expect((await sharedRun()).reported).toEqual(['a', 'b']);
    });

    it('of the files that fit the pattern of [split], only reports are kept from travelling', async () => {
      expect((await sharedRun()).ownFiles).toEqual(['old.xml']);
    });

    it('the reports of [split] leave other files that fit their pattern alone', async () => {
      expect((await sharedRun()).afterMerge).toMatchObject(OTHERS);
    });

    it('the reports of [split] that have the same path are merged', async () => {
      const { afterMerge } = await sharedRun();
      expect(readJunit(afterMerge['r.xml'] ?? '')).toHaveLength(2);
    });
  });

  // These miss the pattern, leave the project, lead through a link, and hit a file of the user's.
  it.each(['other.txt', '../r.xml', 'out/r.xml', 'lib/pom.xml'])(
    'a report of [split] with the pattern */*.xml is refused the path %s',
    (path) => {
      const root = join(newFolder(), 'project');
      const outside = newFolder();
      writeTree(root, { 'lib/pom.xml': '<project/>' });
      symlinkSync(outside, join(root, 'out'));
      const report = { path, content: Buffer.from('<testsuite/>'), cases: [] };
      expect(() => new ReportPattern(root, '*/*.xml').writeAll([report])).toThrow("can't be put");
      expect(readdirSync(outside)).toEqual([]);
    },
  );
});
