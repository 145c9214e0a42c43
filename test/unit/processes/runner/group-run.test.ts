import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { groupIdOf, groupLimits, itemIdOf } from '../../../../src/protocol/jobs/groups.ts';
import { groupRequest } from '../../../../src/jobs/executor/group-request.ts';
import type { Command } from '../../../../src/protocol/jobs/job-spec.ts';
import type { ItemEnd } from '../../../../src/protocol/jobs/jobs.ts';
import {
  alive,
  BASE_ENV,
  makePlainRig,
  makeRig,
  newJob,
  type Ran,
  type Rig,
  type Run,
  run,
  type RunOptions,
} from './rig.ts';
import { until } from '../../../fixtures/until.ts';

type Item = string | readonly string[];
const commandOf = (item: Item): Command =>
  typeof item === 'string' ? { kind: 'line', line: item } : { kind: 'argv', argv: [...item] };

describe.each([
  ['pipes', makeRig],
  ['sockets', () => makePlainRig(['env'])],
])('a group in the runner, with %s', (_, make) => {
  let rig: Rig;
  beforeAll(async () => void (rig = await make()));
  afterAll(() => rig.close());

  function start(
    items: readonly Item[],
    { halts = false, env = {}, ...more }: RunOptions & { halts?: boolean } = {},
  ) {
    return run(rig.runner, ['false'], {
      job: groupIdOf(newJob()),
      env: { ...BASE_ENV, ...env },
      items: { commands: items.map(commandOf), halts },
      ...more,
    });
  }

  /**
   * On a busy machine a group may end early. The rest then goes into another one, as in a batch.
   */
  async function all(items: readonly Item[], options: Parameters<typeof start>[1] = {}) {
    const ends: { outcome: ItemEnd['outcome']; stdout: string; stderr: string }[] = [];
    while (ends.length < items.length) {
      let {
        stdout,
        stderr,
        items: begun = [],
      } = await start(items.slice(ends.length), options).result;
      expect(begun).not.toEqual([]);
      for (const { outcome, stdout_bytes: out, stderr_bytes: err } of begun) {
        ends.push({ outcome, stdout: stdout.slice(0, out), stderr: stderr.slice(0, err) });
        stdout = stdout.slice(out);
        stderr = stderr.slice(err);
      }
      expect(stdout + stderr).toBe('');
    }
    return ends;
  }

  it('a group in the runner tells the end and the output of each item', async () => {
    const items = [
      'printf a; printf b >&2; exit 139',
      'kill -SEGV $$',
      ['printf', '%s', 'x "y'],
      'cat; kill 0',
      String.raw`printf '\xf5'`,
    ];
    expect(await all(items)).toEqual([
      { outcome: { kind: 'exited', code: 139 }, stdout: 'a', stderr: 'b' },
      { outcome: { kind: 'signaled', signal: 'SIGSEGV' }, stdout: '', stderr: '' },
      { outcome: { kind: 'exited', code: 0 }, stdout: 'x "y', stderr: '' },
      { outcome: { kind: 'signaled', signal: 'SIGTERM' }, stdout: '', stderr: '' },
      { outcome: { kind: 'exited', code: 0 }, stdout: '\xf5', stderr: '' },
    ]);
  });

  it('a group in the runner merges the outputs if it is asked to', async () => {
    const ends = await all(['echo a; echo b >&2', 'echo c >&2'], { merge: true });
    expect(ends.map(({ stdout }) => stdout)).toEqual(['a\nb\n', 'c\n']);
  });

  it('a group in the runner gives an item the variables, signals and descriptors that it would have alone', async () => {
    const env = { LC_ALL: 'xx_YY', 'BASH_FUNC_f%%': '() { :; }' };
    const lookAround =
      'env | sort | grep -v ^MESHWORK_JOB_ID; ls /dev/fd/; trap -p; grep ^Sig[BI] /proc/self/status; exit 0';
    const words = [
      '/usr/bin/env',
      'LC_ALL=C',
      'SHLVL=1',
      'bash',
      '-c',
      `echo $LANG; ${lookAround}`,
    ];
    const alone = await run(rig.runner, words, { env: { ...BASE_ENV, ...env } }).result;
    expect(await all([words, ['printenv', 'LC_ALL']], { env })).toMatchObject([
      { stdout: alone.stdout, stderr: alone.stderr },
      { stdout: 'xx_YY\n', stderr: '' },
    ]);
  });

  it('a group in the runner gives an item an id of its own', async () => {
    const group = start(['echo $MESHWORK_JOB_ID']);
    expect((await group.result).stdout).toBe(`${itemIdOf(group.job, 0)}\n`);
  });

  it.each([
    ['fails in a batch that may halt', 'exit 3', { halts: true }],
    ['writes much', 'head -c 3000000 /dev/zero', {}],
  ])('a group in the runner begins no item after one that %s', async (_what, item, options) => {
    const { items, stderr } = await start([item, 'echo later >&2'], options).result;
    expect(items).toHaveLength(1);
    expect(stderr).toBe('');
  });

  describe('an item that leaves processes behind', () => {
    let group: Run;
    let result: Ran;
    beforeAll(async () => {
      group = start(['sleep 600 & echo late > >(cat)', 'echo next']);
      result = await group.result;
    });

    it('a group in the runner gives an item what its leftovers write', () => {
      expect(result.stdout).toBe('late\n');
      expect(result.items?.[0]?.stdout_bytes).toBe(5);
    });

    it('a group in the runner ends the leftovers of an item', () => {
      expect(result.left_running).toBe(1);
      expect(alive(itemIdOf(group.job, 0))).toEqual([]);
    });

    it('a group in the runner begins no item after one with leftovers', () => {
      expect(result.items).toHaveLength(1);
    });
  });

  it.each([
    ['SIGINT', 'INT'],
    ['SIGTERM', 'TERM'],
  ] as const)(
    'a slow item, which the runner has reported as the last of its group, is ended by %s',
    async (signal, name) => {
      let isReported = false;
      const slow = `trap 'trap "" TERM; echo ${name}; exit 7' ${name}; echo on; while :; do sleep 0.05; done 2>/dev/null`;
      const group = start([slow, 'echo next'], { onLastItemRuns: () => (isReported = true) });
      await until('it is told', () => isReported && group.output() > 0);
      rig.runner.cancel(group.job, 1, signal);
      const { items, outcome, stdout } = await group.result;
      expect(outcome.kind).toBe('cancelled');
      expect(stdout).toBe(`on\n${name}\n`);
      expect(items).toMatchObject([{ outcome: { kind: 'cancelled', code: 7 } }]);
    },
  );

  it('a group in the runner ends an item at its time limit', async () => {
    const { items } = await start(['exec sleep 600', 'true'], { timeout_ms: 1500 }).result;
    expect(items).toMatchObject([{ outcome: { kind: 'timeout', signal: 'SIGTERM' } }]);
  });

  it('a group in the runner tells of a directory that an earlier item has removed', async () => {
    const ends = await all(['rmdir "$PWD"', 'true'], { cwd: mkdtempSync(join(rig.home, 'cwd-')) });
    expect(ends[1]?.outcome).toEqual({
      kind: 'spawn_failed',
      message: expect.stringContaining('does not exist'),
    });
  });

  it('a group in the runner tells of a missing program as it does of one that runs alone', async () => {
    expect(await all([['no-such-program'], 'echo next'])).toMatchObject([
      {
        outcome: { kind: 'exited', code: 127 },
        stderr: 'meshwork: no-such-program: command not found\n',
      },
      { stdout: 'next\n' },
    ]);
  });
});

it.each([
  { itemBytes: 100, count: 128 },
  { itemBytes: 100_000, count: 2 },
  { itemBytes: 500_000, count: 1 },
])(
  'a request to the runner, with 256 KiB for all items but at least one, takes $count of 128 items of $itemBytes bytes',
  ({ itemBytes, count }) => {
    const group = { commands: Array.from({ length: 128 }, () => commandOf('true')), halts: false };
    const request = groupRequest(group, () => commandOf('x'.repeat(itemBytes)));
    expect(request.items.commands).toHaveLength(count);
  },
);

it.each([
  { items: 128, itemMs: undefined, slowMs: 250, groupMs: 1000 },
  { items: 128, itemMs: 2, slowMs: 250, groupMs: 1000 },
  { items: 30, itemMs: 100, slowMs: 400, groupMs: 4500 },
])(
  'a group of $items items of $itemMs ms begins none after an item of $slowMs ms, or after $groupMs ms in all',
  ({ items, itemMs, slowMs, groupMs }) => {
    expect(groupLimits(items, itemMs)).toEqual({ slowMs, groupMs });
  },
);
