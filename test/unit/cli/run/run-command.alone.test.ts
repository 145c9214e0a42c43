import { expect, it, vi } from 'vitest';
import { printJson } from '../../../../src/cli/output/print.ts';
import { runCommand } from '../../../../src/cli/run/run-command.ts';
import type { ApiClient } from '../../../../src/client/types.ts';
import { runObjectOf } from '../../../../src/jobs/rules/run-object.ts';
import { homeAt } from '../../../../src/settings/home-paths.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

vi.mock('../../../../src/cli/output/print.ts');

const folder = temporaryFolders();

it('`run --background --json` prints the result without its field `notice_facts`', async () => {
  const shown = runObjectOf(jobRecord());
  const result = Promise.resolve({ ...shown, notice_facts: { omitted: 2 } });
  const api = { submit: () => ({ result }), close: () => undefined } as unknown as ApiClient;
  const context = { home: homeAt(folder()), cliPath: '', connect: async () => api };

  await runCommand({ ...context, json: true, words: ['true'], options: { background: true } });

  expect(printJson).toHaveBeenCalledExactlyOnceWith(shown);
});
