import * as fs from 'node:fs';
import { expect, test, vi } from 'vitest';
import { parseHalt } from '../../../../src/client/batch/halt.ts';
import { CommandTemplate } from '../../../../src/cli/map/command-template.ts';
import { Spool } from '../../../../src/cli/map/spool.ts';
import { FakeBatchApi, type FakeJob } from '../../../fixtures/fake-batch-api.ts';
import { jobSpecOf } from '../../../../src/cli/job-spec.ts';
import { MapBatch } from '../../../../src/cli/map/map-batch.ts';

vi.mock('node:fs', async (original) => ({
  ...(await original<typeof fs>()),
  writeSync: vi.fn<typeof fs.writeSync>(),
}));

/** @returns what `map` says on stderr of the arguments, by default 1 to 5 */
async function said(
  onSubmit: (job: FakeJob, arg: string) => void,
  { halt = 'never', args = ['1', '2', '3', '4', '5'] } = {},
): Promise<string> {
  let text = '';
  vi.mocked(fs.writeSync).mockImplementation((_fd: number, bytes: unknown) => {
    text += String(bytes);
    return (bytes as Buffer).length;
  });
  const api = new FakeBatchApi();
  api.onSubmit = (job) => onSubmit(job, job.line.replace('work ', ''));
  const parsed = parseHalt(halt);
  const plan = {
    joblog: null,
    tag: false,
    json: false,
    bar: null,
    cwd: '/',
    width: 3,
    command: new CommandTemplate(['work {}']),
  };
  const specOf = (words: readonly string[]) => jobSpecOf(words, {}, false);
  await new MapBatch(
    api,
    { ...plan, specOf, arguments: args, halt: parsed.ok ? parsed.value : null },
    new Spool(),
  ).run();
  return text;
}

test('a notice that holds for many arguments is printed with the first, and counted for the others', async () => {
  const text = await said((job, arg) =>
    job.end({ notices: arg === '2' ? ['its own', 'the same'] : ['the same'] }),
  );
  expect(text).toBe('meshwork: 1: the same\nmeshwork: 2: its own\nmeshwork: 4 more: the same\n');
});

test('`map` says once that updates were lost, and how to avoid that', async () => {
  const text = await said((job) => job.end({ notice_facts: { lost_update: 'rows are lost' } }));
  expect(text).toMatch(/^meshwork: rows are lost: .*--on NODE \[incomplete\]\n$/);
});

test('jobs that a halt has ended before they ran count as not started', async () => {
  const runAndFailOnlyFirst = (job: FakeJob, arg: string): void => {
    if (arg !== '1') return;
    job.run();
    job.end({ return_code: 1 });
  };
  const text = await said(runAndFailOnlyFirst, { halt: 'soon,fail=1' });
  expect(text).toContain('4 of the arguments read were not started');
});

test('an argument that is too long is not repeated in its refusal', async () => {
  const text = await said((job) => job.end(), { args: ['x'.repeat(200_000)] });
  expect(text).toMatch(/^meshwork: x{200}…: the argument is longer than \d+ bytes; it was not run/);
});

test('an argument with a null byte is refused with the advice to give -0', async () => {
  const text = await said((job) => job.end(), { args: ['a\0b'] });
  expect(text).toContain('give `-0`');
});

test('`map` says that there were no arguments, since a script may have expected some', async () => {
  expect(await said((job) => job.end(), { args: [] })).toBe(
    'meshwork: there were no arguments: nothing was run\n',
  );
});
