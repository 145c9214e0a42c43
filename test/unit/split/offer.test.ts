import { describe, expect, test } from 'vitest';
import type { ExplainReport } from '../../../src/client/types.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { gainsOf, noteSplitRun, type SplitRun } from '../../../src/split/gains.ts';
import { offerFor } from '../../../src/split/offer.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const LONG_MS = 60_000;

function contextAt(root: string, waitThereS = 0): Parameters<typeof offerFor>[2] {
  const candidates = [0, waitThereS].map((waitS) => ({ terms: { queue_wait: waitS } }));
  return {
    home: homeAt(newFolder()),
    project: { id: root, root, prefix: '' },
    lastMs: 0,
    jobsQueued: 0,
    classify: async () => ({ class: 'heavy', reason: '', stays: false, names_runner: true }),
    explain: async () => ({ candidates }) as unknown as ExplainReport,
    nodes: [],
  };
}

/** The hint after a long run of a line of tests, which two nodes could take. */
async function hintAfter(line: string): Promise<string | null> {
  const cwd = newFolder();
  const { hint } = await offerFor(lineSpec(line, { cwd }), LONG_MS, contextAt(cwd));
  return hint;
}

test.each([
  'npx vitest run src/store.test.ts',
  'npm test -- test/store.js',
  'pytest -q tests/test_store.py 2>&1 | tail -5',
  'pytest tests/test_store.py::test_adds tests/test_store.py::test_removes',
  'npx playwright test e2e/login.spec.ts:12',
])('the one test file of `%s` gets no advice to share it', async (line) => {
  expect(await hintAfter(line)).toBeNull();
});

test.each([
  'npm test',
  'node scripts/prepare.js && npx vitest run',
  'pytest tests/test_store.py tests/test_cart.py',
  'pytest --ignore=tests/test_slow.py',
  "node --test 'test/*.test.js'",
  'npx vitest run --config vitest.unit.ts',
  'npx mocha --require test/setup.js',
])('the suite of `%s` gets the advice to share it', async (line) => {
  expect(await hintAfter(line)).toContain('2 nodes could share this suite');
});

describe('[split] auto', () => {
  const AUTO = '[split]\nauto = true\n';
  const HALF: SplitRun = { hasPassed: true, wasShared: true, tookMs: 8000, aloneMs: 16_000 };
  const SLOW = { ...HALF, tookMs: 13_000 };
  const WHOLE = { ...HALF, wasShared: false };
  const FAILED = { ...HALF, hasPassed: false, aloneMs: 0 };
  const USUAL = {
    /** Those of `npm run test` in the main work tree, the oldest first. */
    runs: [HALF],
    settings: AUTO,
    /** If it is set, the line runs in a further work tree with these settings. */
    further: null as string | null,
    line: 'npm run test',
    lastMs: 0,
    jobsQueued: 0,
    waitThereS: 0,
  };

  async function isSplit(given: Partial<typeof USUAL>): Promise<boolean> {
    const { runs, settings, further, line, lastMs, jobsQueued, waitThereS } = {
      ...USUAL,
      ...given,
    };
    const main = newFolder();
    writeTree(main, { '.meshwork.toml': settings });
    const context = contextAt(main, waitThereS);
    const gains = gainsOf(context.home, context.project, USUAL.line);
    for (const run of runs) await noteSplitRun(gains, run);

    const cwd = further === null ? main : newFolder();
    if (further !== null) writeTree(cwd, { '.meshwork.toml': further });
    const project = { ...context.project, root: cwd };
    const now = { ...context, project, lastMs, jobsQueued };
    return (await offerFor(lineSpec(line, { cwd }), null, now)).auto;
  }

  test.each([
    { what: 'of 16 s whose split run took half' },
    { what: 'whose split runs all take under 10 s', runs: [HALF, HALF, HALF, HALF] },
    { what: 'after two split runs that gained little', runs: [HALF, SLOW, WHOLE] },
    { what: 'after split runs that failed', runs: [HALF, FAILED, FAILED, FAILED] },
    { what: 'whose whole runs also take time for a build', runs: [SLOW], lastMs: 21_000 },
    { what: 'that is typed as `npm test`', line: 'npm test' },
    { what: 'whose output is cut', line: 'npm test 2>&1 | tail -20' },
    { what: 'in a further work tree', further: AUTO },
    { what: 'in a further work tree that the setting has not reached', further: '' },
    {
      what: 'of over 30 s with no split run, while a job waits',
      runs: [],
      lastMs: 31_000,
      jobsQueued: 1,
    },
  ])('[split] auto splits a suite $what', async (given) => {
    expect(await isSplit(given)).toBe(true);
  });

  test.each([
    { what: 'of 16 s that has had no split run', runs: [], lastMs: 16_000 },
    { what: 'of 10 s', runs: [{ ...HALF, tookMs: 5000, aloneMs: 10_000 }] },
    { what: 'whose split run saved a fifth', runs: [SLOW] },
    { what: 'whose only split run failed', runs: [{ ...HALF, hasPassed: false }] },
    { what: 'whose last three split runs gained little', runs: [HALF, SLOW, WHOLE, SLOW] },
    { what: 'of which other words were tried', line: 'npm run test -- a.test.js' },
    { what: 'while a job waits here', jobsQueued: 1 },
    { what: 'while the other node has no free slot', waitThereS: 5 },
    { what: 'without the setting', settings: '' },
    { what: 'in a further work tree that says no', further: '[split]\nauto = false\n' },
    {
      what: 'in a further work tree that lacks `independent`',
      settings: `${AUTO}independent = true\n`,
      further: '',
    },
    {
      what: 'with no split run in a work tree without the setting',
      runs: [],
      lastMs: 31_000,
      further: '',
    },
  ])('[split] auto does not split a suite $what', async (given) => {
    expect(await isSplit(given)).toBe(false);
  });
});
