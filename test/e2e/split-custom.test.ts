/**
 * `run --split` with the test runner that a project describes under `[split]`. What such a run prints
 * is tested in split-runs.test.ts.
 */
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { BOTH, LONG, nodesOf, SplitMesh, type SplitProject } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();
const LISTING = 'the units are listed by `cat units`, as [split] in .meshwork.toml says';
const FAIL = { FAIL: '1' };
const MAKEFILE = { Makefile: 'check:\n\t./test.sh\n' };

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

describe("a project's own test runner", LONG, () => {
  const runWithoutReports = sharedRun(() => {
    const project = mesh.project({
      '.meshwork.toml': `[split]\nlist = "cat units"\nrun = "bash -c 'cd {} && make test'"\n`,
      units: 'a\nb\n',
      Makefile: 'test:\n\t$(MAKE) -C a test\n\t$(MAKE) -C b test\n',
      'a/Makefile': 'test:\n\t../hook a\n',
      'b/Makefile': 'test:\n\t../hook b\n\t@echo boom; exit 3\n',
    });
    return project.compare('make test');
  });

  it("a project's own test runner brings each unit to a command within `bash -c`", async () => {
    const { project, split } = await runWithoutReports();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'b']);
  });

  it("a project's own test runner without reports judges each unit by its exit code", async () => {
    const { split } = await runWithoutReports();
    expect(split).toMatchObject({
      notices: [LISTING],
      tests: { passed: 1, failures: [{ file: 'b', message: 'exit 2' }] },
    });
  });

  it("a project's own test runner gives a line that runs a failed unit alone", async () => {
    const { project, split } = await runWithoutReports();
    const alone = await project.rerun(split.tests.failures[0]);
    expect(alone).toMatchObject({ code: 2, stdout: '../hook b\nboom\n' });
  });

  it("a project's own test runner runs whole if a unit is in no report", async () => {
    const project = ownProject('junit = "report.xml"');
    const { split } = await project.compare('./test.sh', { env: { FORGET: 'c' } });
    expect(split.notices).toContainEqual(
      expect.stringMatching(/^the suite runs whole: .* has no result for c/),
    );
  });

  it("a project's own test runner runs whole if its list is empty", async () => {
    const project = ownProject('junit = "report.xml"');
    project.write({ units: '' });
    const { split } = await project.compare('./test.sh', { env: FAIL });
    expect(split.notices).toEqual([LISTING, 'the suite runs whole: its runner lists no unit']);
  });

  const runWithPattern = sharedRun(() => {
    const project = ownProject('junit = "*.xml"', 'test -f pom.xml && ./test.sh {}');
    project.write({ 'pom.xml': '<project/>', 'old.xml': '<testcase name="t" file="c"/>' });
    return project.compare('./test.sh', { env: FAIL, differing: /^report\.xml$/ });
  });

  it("a project's own test runner merges the reports that a pattern names", async () => {
    const { project, split } = await runWithPattern();
    expect(readJunit(project.text('report.xml'))).toHaveLength(4);
    expect(split.changes).toMatchObject({ conflicts: [], left_there: [] });
  });

  it("a project's own test runner gets the files that fit the pattern of its reports, but are no reports", async () => {
    // Its `run` line fails on a node that lacks pom.xml.
    const { split } = await runWithPattern();
    expect(split).toMatchObject({ notices: [LISTING], tests: { passed: 3, failed: 1 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it("a project's own test runner replaces no other command unless `command` names it", async () => {
    const project = ownProject('junit = "report.xml"');
    project.write(MAKEFILE);
    const { split } = await project.compare('make check');
    expect(split.notices).toEqual([expect.stringMatching(/^the suite runs whole: .*`command`/)]);
  });

  it("a project's own test runner replaces the command that `command` names", async () => {
    const project = ownProject('junit = "report.xml"\ncommand = "make check"');
    project.write(MAKEFILE);
    expect(nodesOf(await project.split('make check'))).toEqual(BOTH);
  });

  it("a project's own test runner is caught by its name in a shell line, whose other commands still run", async () => {
    const project = ownProject('junit = "report.xml"', 'own-tests {}');
    const bin = mesh.project({ 'own-tests': SCRIPT }).root;
    // Only the first call is the suite. The one for `e` simply runs, and is not counted.
    const command = 'own-tests && own-tests e && echo linted >lint.txt';
    const { split } = await project.compare(command, {
      env: { PATH: `${bin}:${mesh.path}` },
      differing: /^report/,
    });
    expect(split.tests.passed).toBe(4);
    expect(project.namesThatRan).toEqual(['a', 'b', 'c', 'd', 'e']);
    expect(project.text('lint.txt')).toBe('linted\n');
  });

  it("a project's own test runner is caught in node_modules behind `npm test`, which still runs its other commands", async () => {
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
    expect(split.tests.passed).toBe(4);
    expect(project.namesThatRan).toEqual(['a', 'b', 'c', 'd', 'e']);
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.text('lint.txt')).toBe('linted\n');
  });

  it("a project's own test runner runs only on nodes that have the tools of its `run` line", async () => {
    const project = ownProject('junit = "report.xml"', 'only-here && ./test.sh {}');
    const bin = mesh.project({ 'only-here': '#!/bin/sh\n' }).root;
    const split = await project.split('./test.sh', { env: { PATH: `${bin}:${mesh.path}` } });
    expect(split.code).toBe(0);
    expect(project.ran).toEqual(['a here', 'b here', 'c here', 'd here']);
  });
});
