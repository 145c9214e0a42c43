// A suite of over 10 s would cost a minute for each case, so the daemon and the split run are stood in for.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it, vi } from 'vitest';
import type { Choice } from '../../../src/cli/init/choices.ts';
import { offerSplit } from '../../../src/cli/init/offers.ts';
import type { Mode, Session } from '../../../src/cli/init/session.ts';
import { answerTo } from '../../../src/cli/output/questions.ts';
import type { Comparison } from '../../../src/client/compare/comparison.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { gainsOf, hasGained } from '../../../src/split/gains.ts';
import { readSplitFacts } from '../../../src/split/split-facts.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

vi.mock('../../../src/cli/output/print.ts');
vi.mock('../../../src/cli/output/questions.ts');
vi.mock('../../../src/split/split-facts.ts');
vi.mock('../../../src/split/split-job.ts', () => ({ splitJobOf: async () => ({ batch: 'b' }) }));

const folder = temporaryFolders();
beforeEach(() => void vi.mocked(answerTo).mockReset());

const AUTO = '[split]\nauto = true\n';
const PAYING = {
  mode: 'ask' as Mode,
  wholeMs: 16_000,
  /** The times of the split runs, in their order. */
  splitMs: [9000],
  passed: 8,
  answers: ['', ''],
  settings: null as string | null,
  /** The time of a second suite, whose split run gains nothing. */
  otherMs: 0,
};

/** A suite of 8 tests has passed whole on two nodes. */
async function afterOffer(given: Partial<typeof PAYING> = {}) {
  const { mode, wholeMs, splitMs, passed, answers, settings, otherMs } = { ...PAYING, ...given };
  for (const answer of answers) vi.mocked(answerTo).mockResolvedValueOnce(answer);
  const tests = { passed, failed: 0, skipped: 0, failures: [] };
  vi.mocked(readSplitFacts).mockResolvedValue({ notices: [], tests });

  const root = folder();
  const file = join(root, '.meshwork.toml');
  if (settings !== null) writeFileSync(file, settings);
  const home = homeAt(folder());
  const timesMs = [...splitMs, otherMs, otherMs];
  const submit = () => ({
    result: Promise.resolve({ success: true, duration_ms: timesMs.shift() }),
  });
  const session = {
    api: { submit },
    program: { home },
    root,
    mode,
    signal: new AbortController().signal,
  };
  const suite = (line: string, ms: number): [Choice, Comparison] => {
    const whole = { duration_ms: ms, tests: { passed: 8 } };
    const runs = ['local', 'same'].map((verdict) => ({ ...whole, verdict }));
    const comparison = { outcome: 'all pass', runs } as unknown as Comparison;
    return [{ line, synonyms: [`${line}:all`] } as unknown as Choice, comparison];
  };
  const suites = new Map([suite('npm test', wholeMs), suite('pytest', otherMs)]);
  await offerSplit(session as unknown as Session, suites);

  const project = { id: root, root, prefix: '' };
  return {
    settings: existsSync(file) ? readFileSync(file, 'utf8') : null,
    hasGained: async (line: string) => hasGained(await gainsOf(home, project, line).read(), 0),
  };
}

it.each([
  { when: 'a split run gives the same counts in half the time', trial: {} },
  { when: 'only the second split run gains', trial: { splitMs: [16_000, 11_000] } },
  {
    when: 'a second suite of 20 s gains nothing',
    trial: { otherMs: 20_000, answers: ['', '', ''] },
  },
])('Enter sets `[split] auto` if $when', async ({ trial }) => {
  expect((await afterOffer(trial)).settings).toBe(AUTO);
});

it.each([
  { when: 'the suite takes 10 s', trial: { wholeMs: 10_000, splitMs: [5000] } },
  { when: 'both split runs gain a tenth', trial: { splitMs: [14_400, 14_400] } },
  { when: 'the split run passes fewer tests', trial: { passed: 7 } },
  {
    when: 'a second suite of 40 s gains nothing',
    trial: { otherMs: 40_000, answers: ['', '', ''] },
  },
  { when: 'the user wants no trial', trial: { answers: ['n', 'y'] } },
  { when: 'the user declines the setting', trial: { answers: ['', 'n'] } },
  { when: 'nobody is asked, as under `--yes`', trial: { mode: 'yes' as const } },
])('`[split] auto` is not set if $when', async ({ trial }) => {
  expect((await afterOffer(trial)).settings).toBeNull();
});

it('a project that has `auto = false` is asked nothing', async () => {
  await afterOffer({ settings: '[split]\nauto = false\n' });
  expect(answerTo).not.toHaveBeenCalled();
});

it('a suite of 16 s is tried although `[split] auto` is set, since it is split only after that', async () => {
  expect(await (await afterOffer({ settings: AUTO })).hasGained('npm test')).toBe(true);
});

it('a trial also counts for another name of the suite', async () => {
  expect(await (await afterOffer()).hasGained('npm test:all')).toBe(true);
});

it('a quick trial with other counts is no gain', async () => {
  expect(await (await afterOffer({ passed: 7 })).hasGained('npm test')).toBe(false);
});
