import { PassThrough } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import { saysYes } from '../../../src/cli/output/questions.ts';

it('an offer that nobody answers counts as a no', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(new PassThrough() as never);
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(await saysYes('Install it?', AbortSignal.timeout(1))).toBe(false);
});
