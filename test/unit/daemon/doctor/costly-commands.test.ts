import { expect, test } from 'vitest';
import type { ApiClient } from '../../../../src/client/api-client.ts';
import { costlyFindings } from '../../../../src/daemon/doctor/costly-commands.ts';
import type { JobRecord } from '../../../../src/protocol/jobs/job-record.ts';
import { configSchema } from '../../../../src/settings/config-schema.ts';
import { MeshError } from '../../../../src/util/index.ts';
import { ago, counted, keptBy, ON_TOWER, ran } from '../../../fixtures/counted-jobs.ts';

const STAYS = { candidates: [{ id: 'here' }] };

function findings(records: JobRecord[], jobs: object = {}, explain = (): object => STAYS) {
  const call = async (method: string) => (method === 'stats' ? counted(records) : explain());
  return costlyFindings({ call } as unknown as ApiClient, 'here', configSchema.parse({ jobs }));
}

test('`doctor` names the three causes that kept most time here, as advice', async () => {
  const records = [10, 20, 30, 40].map((s) => ran(`make ${s}`, s, keptBy('os', `step ${s}`)));
  expect(await findings(records)).toMatchObject([
    {
      name: 'time here',
      ok: true,
      found: expect.stringMatching(/^40.0 s in 1 run of `make 40` in \/app: .*meshwork stats/),
      remedy: 'step 40',
    },
    { remedy: 'step 30' },
    { remedy: 'step 20' },
  ]);
});

test.each([
  { what: 'was short', records: [ran('a', 1, keptBy('os'))] },
  { what: 'the user placed here', records: [ran('a', 60, keptBy('asked'))] },
  { what: 'was fastest here', records: [ran('a', 60, keptBy('best_here'))] },
  { what: 'has no other node', records: [ran('a', 60, keptBy('no_other_node'))] },
  {
    what: 'has been offloaded since',
    records: [ran('a', 60, keptBy('os')), ran('a', 60, { ...ON_TOWER, ...ago(1000) })],
  },
])('`doctor` does not name a command that $what', async ({ records }) => {
  expect(await findings(records)).toEqual([]);
});

test.each([
  { what: 'may be offloaded by now', explain: () => ({ candidates: [{ id: 'tower' }] }) },
  {
    what: 'ran in a folder that is gone',
    explain: () => {
      throw new MeshError('bad_argument', 'no such folder');
    },
  },
])('`doctor` gives no advice on a command that $what', async ({ explain }) => {
  expect(await findings([ran('a', 60, keptBy('secret_file'))], {}, explain)).toEqual([]);
});

const CONFIRMING = ran('a', 2, {
  ...keptBy('second_try'),
  first_try_on: 'tower',
  return_code: 1,
  confirms_failure: true,
});

test.each([
  { tries: 10, rule: true, names: ['second tries'] },
  { tries: 9, rule: true, names: [] },
  { tries: 10, rule: 'if_lacking', names: [] },
])(
  'after $tries confirmed failures under the rule $rule, `doctor` advises in $names',
  async ({ tries, rule, names }) => {
    const records = Array.from({ length: tries }, () => CONFIRMING);
    const found = await findings(records, { second_try: rule });
    expect(found.map(({ name }) => name)).toEqual(names);
  },
);
