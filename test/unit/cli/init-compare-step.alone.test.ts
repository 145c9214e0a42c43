import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import type { Choice } from '../../../src/cli/init/choices.ts';
import { compareChoice } from '../../../src/cli/init/compare-step.ts';
import { FileGuard } from '../../../src/cli/init/guards.ts';
import type { Session } from '../../../src/cli/init/session.ts';
import { answerTo } from '../../../src/cli/output/questions.ts';
import { compareOnNodes } from '../../../src/client/compare/compare-on-nodes.ts';
import type { ComparedRun, Comparison } from '../../../src/client/compare/comparison.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

vi.mock('../../../src/cli/output/print.ts');
vi.mock('../../../src/cli/output/questions.ts');
vi.mock('../../../src/cli/compare/comparison-view.ts');
vi.mock('../../../src/client/compare/compare-on-nodes.ts');

const folder = temporaryFolders();

it('init keeps a file that is saved in a new folder while its question waits', async () => {
  const root = folder();
  const there = { changed: ['out/a'], causes: [], return_code: 0, verdict: 'exit codes agree' };
  vi.mocked(compareOnNodes).mockImplementation(async (_api, _spec, { beforeLocalRun }) => {
    await beforeLocalRun?.([there as unknown as ComparedRun]);
    return { runs: [{ changed: [], return_code: 0 }, there] } as unknown as Comparison;
  });
  vi.mocked(answerTo).mockImplementation(async () => {
    writeTree(root, { 'out/notes': 'mine' });
    return 'n';
  });
  const api = { call: async () => ({ candidates: [] }) };
  const session = { root, mode: 'ask', api } as unknown as Session;
  const choice = { line: './check', synonyms: [], standing: 'unknown' } as unknown as Choice;
  const guard = new FileGuard(session);

  await compareChoice(session, choice, { sendsSecrets: false, otherPlatforms: [], guard });
  guard.removeMadeFiles();
  expect(existsSync(join(root, 'out/notes'))).toBe(true);
});
