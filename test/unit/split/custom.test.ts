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
import { customRunner } from '../../../src/split/suites/test-runners/custom/custom-runner.ts';
import { ReportPattern } from '../../../src/split/suites/test-runners/custom/report-pattern.ts';
import {
  callsInScripts,
  standsFor,
} from '../../../src/split/suites/test-runners/custom/stands-for.ts';
import { ChildPrograms } from '../../../src/split/suites/this-machine.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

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

  it('the lines of [split] stand for what `command` names, however it is quoted, and for nothing more', () => {
    const settings = settingsOf(RSPEC, { command: "make  'check'" });
    expect(standsFor(settings, { kind: 'argv', argv: ['make', 'check'] })).toBe(true);
    expect(standsFor(settings, { kind: 'line', line: 'make check lint' })).toBe(false);
  });

  it('the lines of [split] are looked for in scripts only if they are one program that does nothing but test', () => {
    expect(callsInScripts(settingsOf(RSPEC))).toEqual(
      expect.arrayContaining([['bundle', 'exec', 'rspec'], ['rspec']]),
    );
    for (const run of [IN_FOLDERS, 'cat {} | ./t', 'make test FILE={}'])
      expect(callsInScripts(settingsOf(run))).toEqual([]);
  });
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
    const runner =
      customRunner(this.#settings) ?? expect.unreachable('the settings describe a runner');
    return { runner, call, here: new ChildPrograms(call, newFolder(), silent) };
  }

  async resolve(): Promise<Suite> {
    const { runner, call, here } = this.#caughtCall();
    return runner.resolve(call, here);
  }

  async ownFiles(): Promise<readonly string[] | undefined> {
    const { runner, call, here } = this.#caughtCall();
    return runner.ownFiles?.(call, here);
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

  it('a unit of [split] reaches a command within `bash -c`, and fails with its name and exit code', async () => {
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

  it('a unit of [split] may have a blank, but no `$`, within the double quotes of a second shell', async () => {
    const settings = settingsOf(`bash -c 'echo "{}"'`);
    expect((await new Project(settings, { units: 'a  b\n' }).runPart()).stdout).toBe('a  b\n');
    await expect(new Project(settings, { units: '$HOME\n' }).resolve()).rejects.toThrow('apart');
  });

  it('a unit of [split] is not put where the shell takes no text', async () => {
    await expect(
      new Project(settingsOf('t $(({} + 1))'), { units: '1\n' }).resolve(),
    ).rejects.toThrow('arithmetic');
    await expect(new Project(settingsOf("t '{}"), { units: '1\n' }).resolve()).rejects.toThrow(
      'syntax error',
    );
  });

  it('a unit of [split] is not listed by a line that fails', async () => {
    await expect(new Project(settingsOf('t {}'), {}).resolve()).rejects.toThrow(
      /`cat units` ended with exit 1: cat/,
    );
  });
});

describe('the reports of [split]', () => {
  const WRITER = `for unit; do echo "<testcase name='t' file='$unit'/>"; done | { echo '<testsuite>'; cat; echo '</testsuite>'; } >r.xml; echo "$*"`;

  it.each([
    ['sh t {}', 'a b\n'],
    ['sh t "{}"', 'a b\n'],
    ["bash -c 'sh t {}'", 'a\nb\n'],
    ['sh t ./{}', './a\n./b\n'],
  ])(
    'the reports of [split] have all units of `%s`, which run together only where there is room',
    async (run, printed) => {
      const project = new Project(settingsOf(run, { junit: 'r.xml' }), {
        units: 'a\nb\n',
        t: WRITER,
      });
      const { stdout, read } = await project.runPart();
      expect([stdout, [...read().ran.keys()]]).toEqual([printed, ['a', 'b']]);
      expect(existsSync(join(project.root, 'r.xml'))).toBe(false);
    },
  );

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

  it('the reports of [split] leave other files that fit their pattern alone, and let those travel', async () => {
    const others = { 'pom.xml': '<project/>', 'old.xml': '<testcase name="t" file="c"/>' };
    const project = new Project(settingsOf('sh t ./{}', { junit: '*.xml' }), {
      units: 'a\nb\n',
      t: WRITER,
      ...others,
    });
    const { suite, files, ids, read } = await project.runPart();
    expect([[...read().ran.keys()], await project.ownFiles()]).toEqual([['a', 'b'], ['old.xml']]);
    await suite.merge?.run([{ files, counted: ids, superseded: [] }], 0);
    const text = (name: string): string => readFileSync(join(project.root, name), 'utf8');
    expect(Object.keys(others).map(text)).toEqual(Object.values(others));
    expect(readJunit(text('r.xml'))).toHaveLength(2);
  });

  it.each(['other.txt', '../r.xml', 'out/r.xml', 'lib/pom.xml'])(
    'the reports of [split] are not put at %s',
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
