import { expect, test } from 'vitest';
import type { ExplainReport } from '../../../src/client/types.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { offerFor } from '../../../src/split/offer.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const LONG_MS = 60_000;

/** The hint after a long run of a line of tests, which two nodes could take. */
async function hintAfter(line: string): Promise<string | null> {
  const { hint } = await offerFor(lineSpec(line, { cwd: newFolder() }), LONG_MS, {
    home: homeAt(newFolder()),
    lastMs: 0,
    classify: async () => ({ class: 'heavy', reason: '', stays: false, names_runner: true }),
    explain: async () => ({ candidates: [{}, {}] }) as unknown as ExplainReport,
    nodes: [],
  });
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
