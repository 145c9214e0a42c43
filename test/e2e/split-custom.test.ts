/** `run --split` with the runner that a project describes under `[split]`. */
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { nodesOf, SPLIT_MS_MAX, SplitMesh, type SplitProject } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();
const LISTING = 'the units are listed by `cat units`, as [split] in .meshwork.toml says';
const FAIL = { FAIL: '1' };

/** The unit `b` fails if FAIL is set, and the one that FORGET names is missing from the report. */
const SCRIPT = `#!/bin/sh
[ $# = 0 ] && set -- a b c d
echo '<testsuite>' >report.xml
for unit; do
  ./hook "$unit"; echo "ran $unit"; echo new >"$unit.snap"
  [ "$unit" = b ] && [ -n "$FAIL" ] && fault='<failure message="boom"/>' code=3 || fault=
  [ "$unit" = "$FORGET" ] || echo "<testcase name='t' file='$unit'>$fault</testcase>" >>report.xml
done
echo '</testsuite>' >>report.xml; exit \${code:-0}\n`;

function ownProject(settings: string, run = './test.sh {}'): SplitProject {
  const toml = `[split]\nlist = "cat units"\nrun = "${run}"\n${settings}\n`;
  return mesh.project({ 'test.sh': SCRIPT, units: 'a\nb\nc\nd\n', '.meshwork.toml': toml });
}

const unitsThatRan = ({ ran }: SplitProject): string[] =>
  ran.map((line) => line.split(' ')[0] ?? '');

describe("a project's own runner", { timeout: SPLIT_MS_MAX }, () => {
  it("a project's own runner says its list line first and once, prints failures last, and leaves one merged report", async () => {
    const project = ownProject('junit = "report.xml"');
    const { code, stdout, stderr } = await project.start(['--split', '--', './test.sh'], FAIL).done;
    const said = stderr.toString().replaceAll(/^meshwork: \d units? on t?here:\n/gm, '');
    expect(said.split('\n')).toEqual([
      '',
      `meshwork: ${LISTING}`,
      expect.stringMatching(/^meshwork: failed on t?here: b: t$/),
      '    boom',
      '    to run it here: ./test.sh b',
      expect.stringMatching(/^meshwork: 4 units on here and there: 3 passed, 1 failed, in /),
      '',
    ]);
    expect(code).toBe(3);
    expect(stdout.toString()).toMatch(/ran b\n(ran .\n)?$/);
    expect(['a', 'b', 'c', 'd'].map((unit) => project.text(`${unit}.snap`))).toEqual(
      Array(4).fill('new\n'),
    );
    expect(readJunit(project.text('report.xml'))).toHaveLength(4);
  });

  it("a project's own runner brings each unit to a command within `bash -c`, and judges it by its exit code", async () => {
    const project = mesh.project({
      '.meshwork.toml': `[split]\nlist = "cat units"\nrun = "bash -c 'cd {} && make test'"\n`,
      units: 'a\nb\n',
      Makefile: 'test:\n\t$(MAKE) -C a test\n\t$(MAKE) -C b test\n',
      'a/Makefile': 'test:\n\t../hook a\n',
      'b/Makefile': 'test:\n\t../hook b\n\t@echo boom; exit 3\n',
    });
    const { split } = await project.compare('make test');
    expect(split).toMatchObject({
      notices: [LISTING],
      tests: { passed: 1, failures: [{ file: 'b', message: 'exit 2' }] },
    });
    expect([nodesOf(split), unitsThatRan(project)]).toEqual([
      ['here', 'there'],
      ['a', 'b'],
    ]);
    const alone = await project.plain(split.tests.failures[0]?.rerun ?? '');
    expect([alone.code, alone.stdout.toString()]).toEqual([2, '../hook b\nboom\n']);
  });

  it("a project's own runner runs whole if a unit is in no report, and if the list is empty", async () => {
    const project = ownProject('junit = "report.xml"');
    const { split } = await project.compare('./test.sh', { env: { FORGET: 'c' } });
    expect(split.notices).toContainEqual(
      expect.stringMatching(/^the suite runs whole: .* has no result for c/),
    );
    project.write({ units: '' });
    const empty = await project.compare('./test.sh', { env: FAIL });
    expect(empty.split.notices).toEqual([
      LISTING,
      'the suite runs whole: its runner lists no unit',
    ]);
  });

  it("a project's own runner merges the reports that a pattern names, and sends the other files that fit it", async () => {
    const project = ownProject('junit = "*.xml"', 'test -f pom.xml && ./test.sh {}');
    project.write({ 'pom.xml': '<project/>', 'old.xml': '<testcase name="t" file="c"/>' });
    const { split } = await project.compare('./test.sh', {
      env: FAIL,
      differing: /^report\.xml$/,
    });
    expect(split).toMatchObject({ notices: [LISTING], tests: { passed: 3, failed: 1 } });
    expect(split.changes).toMatchObject({ conflicts: [], left_there: [] });
    expect([nodesOf(split), readJunit(project.text('report.xml')).length]).toEqual([
      ['here', 'there'],
      4,
    ]);
  });

  it("a project's own runner replaces another command only if `command` names it", async () => {
    const makefile = { Makefile: 'check:\n\t./test.sh\n' };
    const unnamed = ownProject('junit = "report.xml"');
    unnamed.write(makefile);
    const { split } = await unnamed.compare('make check');
    expect(split.notices).toEqual([expect.stringMatching(/^the suite runs whole: .*`command`/)]);
    const named = ownProject('junit = "report.xml"\ncommand = "make check"');
    named.write(makefile);
    expect(nodesOf(await named.split('make check'))).toEqual(['here', 'there']);
  });

  it("a project's own runner is caught by its name in a script, whose other commands still run", async () => {
    const project = ownProject('junit = "report.xml"', 'own-tests {}');
    const bin = mesh.project({ 'own-tests': SCRIPT }).root;
    const command = 'own-tests && own-tests e && echo linted >lint.txt';
    const { split } = await project.compare(command, {
      env: { PATH: `${bin}:${mesh.path}` },
      differing: /^report/,
    });
    expect([split.tests.passed, unitsThatRan(project)]).toEqual([4, ['a', 'b', 'c', 'd', 'e']]);
    expect(project.text('lint.txt')).toBe('linted\n');
  });

  it("a project's own runner is caught in node_modules behind `npm test`, which still runs its other commands", async () => {
    const project = ownProject(
      'junit = "report.xml"\n[ship]\nignored = ["node_modules"]',
      'npx own-tests {}',
    );
    const scripts = { pretest: 'own-tests e', test: 'own-tests && echo linted >lint.txt' };
    project.write({
      '.gitignore': 'node_modules\n',
      'package.json': JSON.stringify({ scripts }),
      'node_modules/.bin/own-tests': `#!/usr/bin/env node
        const ran = require('node:child_process').spawnSync('./test.sh', process.argv.slice(2), { stdio: 'inherit' });
        process.exitCode = ran.status;\n`,
    });
    const { split } = await project.compare('npm test', { differing: /^report/ });
    expect([split.tests.passed, unitsThatRan(project)]).toEqual([4, ['a', 'b', 'c', 'd', 'e']]);
    expect([nodesOf(split), project.text('lint.txt')]).toEqual([['here', 'there'], 'linted\n']);
  });

  it("a project's own runner runs only on nodes that have the tools of its `run` line", async () => {
    const project = ownProject('junit = "report.xml"', 'only-here && ./test.sh {}');
    const bin = mesh.project({ 'only-here': '#!/bin/sh\n' }).root;
    const split = await project.split('./test.sh', { env: { PATH: `${bin}:${mesh.path}` } });
    expect([split.code, project.ran]).toEqual([0, ['a here', 'b here', 'c here', 'd here']]);
  });
});
