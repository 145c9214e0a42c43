/**
 * `run --split` with the real Playwright Test, compared with the plain run. Only one case needs a
 * browser.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { isLacking } from '../fixtures/needs.ts';
import { splitMeshOnNode } from '../fixtures/pinned-node.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  BOTH,
  type Files,
  LONG,
  nodesOf,
  otherNoticesOf,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const packageIn = (folder: string): string =>
  join(process.env['TEST_TOOLS'] ?? '', folder, 'node_modules/@playwright/test');
const NEWEST = packageIn('playwright');
const OLDEST = packageIn('playwright-158');
const CHROMIUM = '/usr/bin/chromium';
const isInstalled = existsSync(NEWEST) && existsSync(OLDEST);
const lacksPlaywright = isLacking(
  'Playwright Test',
  isInstalled ? null : 'run `scripts/test --all`, which installs it',
);
const lacksChromium = isLacking(
  'chromium',
  existsSync(CHROMIUM) ? null : 'install the package chromium',
);

const node20 = toolFolder('node-20');
const mesh = new SplitMesh({ hasSecondTries: true });
const IS_THERE = "String(process.env.MESHWORK_HOME).endsWith('/there')";

/** The test `works` calls the hook, and leaves a file in its output folder. */
const specOf = (
  name: string,
  more = '',
  fixtures = '{}',
): string => `const { test, expect } = require('../runner.js');
test('works', async (${fixtures}, info) => {
  require('node:child_process').execFileSync('./hook', ['${name}']);
  require('node:fs').writeFileSync(info.outputPath('left'), '${name}');
  ${more}
});\n`;

const twoSpecs = (more = '', fixtures = '{}'): Files => ({
  'e2e/a.spec.js': specOf('a', more, fixtures),
  'e2e/b.spec.js': specOf('b', more, fixtures),
});

/** @param settings members of the object in playwright.config.js */
function playwrightProject(
  files: Files,
  settings = '',
  installed = NEWEST,
  on = mesh,
): SplitProject {
  return on.project({
    'package.json': '{}',
    playwright: `#!/bin/sh\nexec node '${installed}/cli.js' "$@"\n`,
    'runner.js': `module.exports = require('${installed}');`,
    'playwright.config.js': `module.exports = { testDir: 'e2e', ${settings} };`,
    ...files,
  });
}

describe.runIf(!lacksPlaywright).each([
  { version: 'newest', installed: NEWEST },
  { version: 'oldest', installed: OLDEST },
])('a split run of the $version Playwright Test with failures', LONG, ({ installed }) => {
  const failingRun = sharedRun(async () => {
    const failing = `test.skip('later', () => {});
test.describe('a group', () => test('fails (1+1)', async ({}, info) => {
  require('node:fs').writeFileSync(info.outputPath('proof'), '');
  info.attachments.push({ name: 'proof', path: info.outputPath('proof'), contentType: 'image/png' });
  throw new Error('boom <&>');
}));`;
    const files = {
      'e2e/a.spec.js': specOf('a') + failing,
      'e2e/b.spec.js': specOf('b') + failing,
    };
    const settings = "reporter: [['json', { outputFile: 'all.json' }]]";
    const project = playwrightProject({ ...files, 'test-results/stale': '' }, settings, installed);
    const { split } = await project.compare('./playwright test', {
      differing: /all\.json|last-run|error-context/,
    });
    const report = project.text('all.json');
    const lastRun = project.text('test-results/.last-run.json');
    return { project, split, report, lastRun };
  });

  it('a split run of Playwright Test counts the second try here of a file that fails on another node', async () => {
    const { split } = await failingRun();
    expect(split).toMatchObject({ code: 1, tests: { passed: 2, failed: 2, skipped: 2 } });
    expect(otherNoticesOf(split)).toEqual([
      expect.stringContaining('1 file ran here again, since there failed what it has never passed'),
    ]);
  });

  it('a split run of Playwright Test gives the reporters each result once', async () => {
    const { split, report } = await failingRun();
    expect(JSON.parse(report)).toMatchObject({ stats: { expected: 2, unexpected: 2, skipped: 2 } });
    expect(split.stdout).toMatch(/2 failed[^]*2 skipped[^]*2 passed/);
  });

  it("a split run of Playwright Test reports attachments in the project's output folder", async () => {
    const { project, report } = await failingRun();
    expect(report).toContain(`${project.root}/test-results/b-a-group-fails-1-1-/proof`);
  });

  it('a split run of Playwright Test notes the failures of all parts for --last-failed', async () => {
    const { lastRun } = await failingRun();
    expect(JSON.parse(lastRun)).toMatchObject({ failedTests: { length: 2 } });
  });

  it('a split run of Playwright Test gives a line that runs a failed test alone', async () => {
    const { project, split } = await failingRun();
    const alone = await project.rerun(split.tests.failures[0]);
    expect(alone.stdout).toMatch(/Running 1 test [^]*boom <&>/);
  });
});

describe.runIf(!lacksPlaywright)('a split run of Playwright Test', LONG, () => {
  it('a split run of Playwright Test fails if a reporter fails the run although all tests pass', async () => {
    const reporter = `module.exports = class {
      tests = 0;
      onTestEnd() { this.tests += 1; }
      onEnd() { return { status: this.tests === 2 ? 'failed' : 'passed' }; }
    };`;
    const project = playwrightProject({ ...twoSpecs(), 'reporter.js': reporter });
    const { split } = await project.compare('./playwright test --reporter ./reporter.js');
    // The reporter's verdict counts as one failure.
    expect(split).toMatchObject({ code: 1, tests: { passed: 2, failed: 1 } });
    expect(otherNoticesOf(split)).toEqual([]);
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split run of Playwright Test leaves only the files of this run in the output folder, also if tests write there by its name', async () => {
    const saving = "require('node:fs').writeFileSync(`test-results/${info.titlePath[0]}.png`, '');";
    const files = {
      ...twoSpecs(saving),
      'test-results/earlier/stale': '',
      'test-results/stale': '',
    };
    // `compare` checks that the folder has the files that the plain run leaves.
    const { split } = await playwrightProject(files).compare('./playwright test');
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split run of Playwright Test lets only this machine write a missing snapshot', async () => {
    // A snapshot says where it was written, and `compare` holds it against that of the plain run.
    const project = playwrightProject(twoSpecs(`expect(String(${IS_THERE})).toMatchSnapshot();`));
    const { split } = await project.compare('./playwright test --update-snapshots=missing', {
      differing: /last-run|error-context/,
    });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it.skipIf(lacksChromium)(
    'a split run of Playwright Test leaves out a node that lacks the browser',
    async () => {
      const settings = `use: { launchOptions: { executablePath: ${IS_THERE} ? '/no/browser' : '${CHROMIUM}' } }, timeout: 0`;
      const project = playwrightProject(
        twoSpecs("await page.setContent('a page');", '{ page }'),
        settings,
      );
      const split = await project.split('./playwright test');
      expect(split).toMatchObject({ code: 0, tests: { passed: 2, failed: 0 } });
      expect(otherNoticesOf(split)).toEqual([
        expect.stringMatching(/^there dropped out.*can't start the browser/),
      ]);
      expect(project.ran).toEqual(['a here', 'b here']);
    },
  );

  it('a split run of Playwright Test with a webServer passes, and a notice names that, if both nodes are one machine', async () => {
    const settings = "webServer: [{ command: 'echo ready; sleep 200', wait: { stdout: /ready/ } }]";
    const split = await playwrightProject(twoSpecs(), settings).split('./playwright test');
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(otherNoticesOf(split)).toEqual([expect.stringContaining('webServer')]);
  });

  it.each<{ reason: string; files: Files; settings: string; passed: number }>([
    {
      reason: 'test.only',
      files: { 'e2e/a.spec.js': specOf('a').replace("test('works'", "test.only('works'") },
      settings: '',
      passed: 1,
    },
    {
      reason: 'depend on each other',
      files: {},
      settings:
        "projects: [{ name: 'a', testMatch: 'a.*' }, { name: 'b', testMatch: 'b.*', dependencies: ['a'] }]",
      passed: 2,
    },
  ])(
    'a split run of Playwright Test runs whole, with counts, for the reason $reason',
    async ({ reason, files, settings, passed }) => {
      const split = await playwrightProject({ ...twoSpecs(), ...files }, settings).split(
        './playwright test',
      );
      expect(split).toMatchObject({ code: 0, tests: { passed, failed: 0 } });
      expect(otherNoticesOf(split)).toEqual([expect.stringContaining(reason)]);
    },
  );
});

describe.runIf(!lacksPlaywright && node20 !== null)('Playwright Test on Node.js 20', LONG, () => {
  const on = splitMeshOnNode(node20);

  it('a split run of Playwright Test on Node.js 20 runs on both nodes, and counts its tests', async () => {
    const split = await playwrightProject(twoSpecs(), '', NEWEST, on).split('./playwright test');
    expect(nodesOf(split)).toEqual(BOTH);
    expect(split).toMatchObject({ code: 0, tests: { passed: 2, failed: 0 } });
  });
});
