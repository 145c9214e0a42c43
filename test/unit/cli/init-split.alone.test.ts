// A suite of over 30 s would cost minutes, so the daemon and the split run are stood in for.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it, vi } from 'vitest';
import type { Choice } from '../../../src/cli/init/choices.ts';
import { offerSplit } from '../../../src/cli/init/offers.ts';
import type { Mode, Session } from '../../../src/cli/init/session.ts';
import { answerTo } from '../../../src/cli/output/questions.ts';
import type { Comparison } from '../../../src/client/compare/comparison.ts';
import { readSplitFacts } from '../../../src/split/split-facts.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

vi.mock('../../../src/cli/output/print.ts');
vi.mock('../../../src/cli/output/questions.ts');
vi.mock('../../../src/split/split-facts.ts');
vi.mock('../../../src/split/split-job.ts', () => ({ splitJobOf: async () => ({ batch: 'b' }) }));

const folder = temporaryFolders();
beforeEach(() => void vi.mocked(answerTo).mockReset());

const PAYING = {
  mode: 'ask' as Mode,
  wholeMs: 40_000,
  splitMs: 20_000,
  passed: 8,
  answers: ['y', 'y'],
};

/** A suite of 8 tests has passed whole. Returns the project's settings after the offer. */
async function settingsAfter(trial: typeof PAYING): Promise<string | null> {
  const { mode, wholeMs, splitMs, passed, answers } = trial;
  for (const answer of answers) vi.mocked(answerTo).mockResolvedValueOnce(answer);
  const tests = { passed, failed: 0, skipped: 0, failures: [] };
  vi.mocked(readSplitFacts).mockResolvedValue({ notices: [], tests });

  const root = folder();
  const submit = () => ({ result: Promise.resolve({ success: true, duration_ms: splitMs }) });
  const session = {
    api: { submit },
    program: {},
    root,
    mode,
    signal: new AbortController().signal,
  };
  const whole = { verdict: 'local', duration_ms: wholeMs, tests: { passed: 8 } };
  const comparison = { outcome: 'all pass', runs: [whole] } as unknown as Comparison;
  const choice = { line: 'npm test' } as Choice;
  await offerSplit(session as unknown as Session, new Map([[choice, comparison]]));

  const file = join(root, '.meshwork.toml');
  return existsSync(file) ? readFileSync(file, 'utf8') : null;
}

it('`[split] auto` is set if a split run gives the same counts in half the time', async () => {
  expect(await settingsAfter(PAYING)).toBe('[split]\nauto = true\n');
});

it.each([
  { when: 'the suite takes 30 s', trial: { wholeMs: 30_000, splitMs: 10_000 } },
  { when: 'the split run gains a tenth', trial: { splitMs: 36_000 } },
  { when: 'the split run passes fewer tests', trial: { passed: 7 } },
  { when: 'the user wants no trial', trial: { answers: ['', 'y'] } },
  { when: 'the user declines the setting', trial: { answers: ['y', ''] } },
  { when: 'nobody is asked, as under `--yes`', trial: { mode: 'yes' as const } },
])('`[split] auto` is not set if $when', async ({ trial }) => {
  expect(await settingsAfter({ ...PAYING, ...trial })).toBeNull();
});
