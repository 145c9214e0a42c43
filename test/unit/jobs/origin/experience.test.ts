// When a command that is in no list takes a slot, by what it has done here.
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { jobTemplateOf } from '../../../../src/client/job-spec.ts';
import { classListsWith } from '../../../../src/commands/rules/classes/class-lists.ts';
import { HistoryStore } from '../../../../src/jobs/origin/history/history-store.ts';
import { readCommand } from '../../../../src/jobs/origin/preparation/command-in-project.ts';
import { hasEarnedSlot } from '../../../../src/jobs/origin/preparation/job-class.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { assert, silentLogger } from '../../../../src/util/index.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const HERE = jobRecord().origin_id;

const LONG_WORK = { seconds: 60, busyShare: 1 };
type Run = Partial<typeof LONG_WORK>;

async function hasSlotAfter(line: string, runs: readonly Run[], other: string[] = []) {
  const cwd = folder();
  const template = jobTemplateOf({ cwd, env: {}, submitter: 'test', requires: {}, sync: {} });
  const spec: JobSpec = { ...template, target: { kind: 'bash' }, command: { kind: 'line', line } };
  const open = () => new HistoryStore(join(cwd, 'history.json'), HERE, silentLogger);

  const earlier = open();
  await earlier.loadProject(cwd);
  for (const run of runs) {
    const { seconds, busyShare } = { ...LONG_WORK, ...run };
    earlier.recordWork(cwd, spec.command, seconds, busyShare);
  }
  await earlier.close();

  const history = open();
  onTestFinished(() => history.close());
  const lists = classListsWith({ other });
  assert(lists.ok, 'the patterns are good');
  return hasEarnedSlot(await readCommand(spec, lists.value, null), history);
}

test('a command in no list earns a slot once it has worked for long here, also after a restart', async () => {
  expect(await hasSlotAfter('./simulate', [{}])).toBe(true);
});

test.each<{ what: string; runs: Run[] }>([
  { what: 'has never run', runs: [] },
  { what: 'was short', runs: [{ seconds: 2 }] },
  { what: 'has mostly waited', runs: [{ busyShare: 0.3 }] },
  { what: 'has become short', runs: [{}, { seconds: 2 }, { seconds: 2 }] },
])('a command in no list that $what earns no slot', async ({ runs }) => {
  expect(await hasSlotAfter('./simulate', runs)).toBe(false);
});

test.each(['git push', 'sleep 60', './simulate && npm install', 'npm run dev', 'vim'])(
  '`%s` earns no slot by long work',
  async (line) => {
    expect(await hasSlotAfter(line, [{}])).toBe(false);
  },
);

test('a command that the settings have as other earns no slot by long work', async () => {
  expect(await hasSlotAfter('./simulate', [{}], ['simulate'])).toBe(false);
});
