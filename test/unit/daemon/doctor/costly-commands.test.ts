import { expect, test } from 'vitest';
import type { ApiClient } from '../../../../src/client/api-client.ts';
import { costlyFindings } from '../../../../src/daemon/doctor/costly-commands.ts';
import type { ExplainReport } from '../../../../src/protocol/control-reports.ts';
import type { JobRecord } from '../../../../src/protocol/jobs/job-record.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { NodeId } from '../../../../src/util/index.ts';
import { ended, jobRecord } from '../../../fixtures/job-record.ts';

const HERE = jobRecord().origin_id;
const STAYS = {
  class: 'heavy',
  route: 'here: the reason',
  candidates: [{ id: HERE }],
  rejected: [{ id: 'tower' }],
};
const LEAVES = { candidates: [{ id: 'tower' }] };

const ran = (command: string, seconds: number, more: Partial<JobRecord> = {}): JobRecord =>
  jobRecord({
    ...ended,
    command,
    duration_ms: seconds * 1000,
    auto_routed: true,
    again: { cwd: '/app', node: null, timeout_ms: null },
    ...more,
  });

type Answer = Partial<Record<keyof ExplainReport, unknown>>;

/** @param ifListed what `explain` says besides under the target `any` */
function findings(records: JobRecord[], automatic: Answer = {}, ifListed: Answer = {}) {
  const call = async (method: string, { spec }: { spec: JobSpec }) =>
    method === 'watch'
      ? { records }
      : { ...STAYS, ...automatic, ...(spec.target.kind === 'any' && ifListed) };
  return costlyFindings({ call } as unknown as ApiClient, HERE, 'config.toml');
}

test('`doctor` names the three commands that took most time here in all their runs', async () => {
  const records = [ran('a', 10), ran('b', 20), ran('c', 30), ran('d', 25), ran('d', 25)];
  expect((await findings(records)).map(({ found }) => found)).toEqual([
    expect.stringMatching(/^`d` in \/app took 50.* in 2 runs: the reason$/),
    expect.stringMatching(/^`c`/),
    expect.stringMatching(/^`b`/),
  ]);
});

test.each<{ what: string; record?: Partial<JobRecord>; answer?: Answer }>([
  { what: 'was short', record: { duration_ms: 900 } },
  { what: 'ran on another node', record: { executed_on_id: 'b'.repeat(52) as NodeId } },
  { what: 'the user placed here', record: { auto_routed: false } },
  { what: 'may leave by now', answer: LEAVES },
  { what: 'only sleeps', answer: { class: 'light' } },
  { what: 'is a server', answer: { slotless: true } },
  { what: 'has no other node', answer: { rejected: [] } },
])('`doctor` does not name a command that $what', async ({ record, answer }) => {
  expect(await findings([ran('a', 60, record)], answer)).toEqual([]);
});

test.each<{ line: string; automatic: Answer; ifListed?: Answer; remedy: RegExp | null }>([
  { line: 'make test', automatic: { steps: ['the step'] }, remedy: /^the step$/ },
  {
    line: 'cd a && ./render.sh --fast | tail',
    automatic: { class: 'other' },
    ifListed: LEAVES,
    remedy: /add "render.sh" to \[classes\] heavy/,
  },
  {
    line: 'make report plots',
    automatic: { kept_here_by: 'a task' },
    ifListed: { ...LEAVES, kept_here_by: undefined },
    remedy: /add "make report", "make plots" to/,
  },
  {
    line: './render.sh',
    automatic: { class: 'other', steps: ['the step'] },
    remedy: /^the step; and .*"render.sh"/,
  },
  { line: './uses-a-local-socket', automatic: { class: 'other' }, remedy: null },
  { line: 'python -c "print(1)"', automatic: { class: 'other' }, ifListed: LEAVES, remedy: null },
  { line: 'npm install', automatic: { class: 'bound' }, remedy: null },
])(
  '`doctor` finds no fault in `$line`, and advises $remedy',
  async ({ line, automatic, ifListed, remedy }) => {
    expect(await findings([ran(line, 60)], automatic, ifListed)).toMatchObject([
      { ok: true, remedy: remedy && expect.stringMatching(remedy) },
    ]);
  },
);
