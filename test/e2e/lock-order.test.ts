/** The order in which jobs get the locks of `tower`. Each job writes its name into one file. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CLI, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { endOf } from '../fixtures/side-steps.ts';

let mesh: TestMesh;
let runCount = 0;

beforeAll(async () => void (mesh = await TestMesh.start(['desk', 'tower'])));
afterAll(() => mesh.stop());

const lockOptions = (locks: readonly string[]): string[] =>
  locks.flatMap((name) => ['--lock', name]);

/** Makes `holder`, which has the lock b until `release`, and `both`, which waits for a and b. */
async function waitingForTwo(holderDoesLast = 'true') {
  const cwd = mesh.folder(`run-${++runCount}`);
  const submit = async (
    origin: string,
    locks: readonly string[],
    line: string,
  ): Promise<string> => {
    const words = [
      'run',
      '--on',
      'tower',
      '--background',
      ...lockOptions(locks),
      '--',
      `cd ${cwd}; ${line}`,
    ];
    return (await mesh.node(origin).must(words, { cwd })).trim();
  };
  const holder = await submit(
    'desk',
    ['b'],
    `until [ -e go ]; do sleep 0.05; done; ${holderDoesLast}`,
  );
  const both = await submit('desk', ['a', 'b'], 'echo both >> order');
  await waits('desk', both, `has given the lock b to job ${holder}`);
  return {
    submit,
    both,
    release: () => writeFileSync(join(cwd, 'go'), ''),
    order: () => readFileSync(join(cwd, 'order'), 'utf8').trim().split('\n'),
  };
}

const waits = (origin: string, job: string, why: string) =>
  until(why, async () =>
    (await mesh.node(origin).ask((api) => api.call('job', { job }))).detail.includes(why),
  );

it.each([
  ['its own node', 'desk'],
  ['another node', 'tower'],
])(
  'a job with two locks runs before a later job of %s that needs only the free one',
  async (_, origin) => {
    const { submit, both, release, order } = await waitingForTwo();
    const later = await submit(origin, ['a'], 'echo later >> order');
    await waits(origin, later, `keeps the lock a for job ${both}`);
    release();
    expect(await endOf(mesh.node(origin), later)).toMatchObject({ return_code: 0 });
    expect(order()).toEqual(['both', 'later']);
  },
);

it('a nested job gets a lock before a job that waits for its parent', async () => {
  const nested = `'${process.execPath}' '${CLI}' run --local --lock a -- 'echo nested >> order'`;
  const { both, release, order } = await waitingForTwo(nested);
  release();
  expect(await endOf(mesh.node('desk'), both)).toMatchObject({ return_code: 0 });
  expect(order()).toEqual(['nested', 'both']);
});
