import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { remedyFor } from '../fixtures/machine-needs.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const WAIT = { timeout: 600_000 };
const canRun =
  availableParallelism() >= 2 &&
  ['sshd', 'cc', 'make', 'rsync'].every((need) => remedyFor(need) === null);

function bench(words: string, env: Record<string, string> = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'b-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const options = { env: { TMPDIR: folder, ...env }, reject: false };
  const run = execa(process.execPath, ['scripts/bench/main.mjs', ...words.split(' ')], options);
  /** Each process of a run inherits TMPDIR. */
  const leftovers = async (): Promise<string[]> => {
    const { stdout } = await execa('sh', [
      '-c',
      'grep -lsF -- "TMPDIR=$0" /proc/[0-9]*/environ; true',
      folder,
    ]);
    return [
      ...readdirSync(folder).filter((name) => name.startsWith('mw-bench-')),
      ...(stdout.match(/\d+/g) ?? []),
    ];
  };
  return { run, folder, leftovers };
}

it.runIf(canRun).each([
  {
    words: '--only nothing',
    env: {},
    message: 'there is no part nothing: give agents, test-first',
  },
  {
    words: '--beside nowhere/cli.js',
    env: {},
    message: 'there is no nowhere/cli.js: give --beside the dist/cli.js of another build',
  },
  {
    words: '--only builds',
    env: { PATH: '/nowhere' },
    message: /distcc, distccd.* not found\. On Debian: apt-get install .*ninja-build .*distcc\b/,
  },
])('the benchmark refuses $words before it starts anything', async ({ words, env, message }) => {
  const { exitCode, stdout, stderr } = await bench(words, env).run;
  expect({ exitCode, stdout }).toEqual({ exitCode: 1, stdout: '' });
  expect(stderr).toMatch(message);
});

const shortBench = sharedRun(async () => {
  const { run, leftovers } = bench(
    '--only small-project --link lan --scale 0.01 --beside dist/cli.js',
  );
  const { exitCode, stdout, stderr } = await run;
  return { exitCode, stdout, stderr, leftovers: await leftovers() };
});

it.runIf(canRun)('the benchmark prints a row with its ratio', async () => {
  const { exitCode, stdout, stderr } = await shortBench();

  expect(exitCode, stderr).toBe(0);
  expect(stdout).toMatch(/^\| LAN .* \| [\d.]+ × \|/m);
});

it.runIf(canRun)("the benchmark shows another build's figure, and the change", async () => {
  expect((await shortBench()).stdout).toMatch(
    /\| a busy desktop \| MCP \| [\d.]+ m?s \([\d.]+ m?s; [+-]?[\d,]+%\) \|/,
  );
});

it.runIf(canRun)('the benchmark leaves nothing after its end', async () => {
  expect((await shortBench()).leftovers).toEqual([]);
});

it.runIf(canRun)('the benchmark leaves nothing after Ctrl-C', async () => {
  const { run, folder, leftovers } = bench('--only small-project --link far');
  const hasBegun = (): boolean =>
    readdirSync(folder).some((bed) => existsSync(join(folder, bed, 'theirs')));
  await expect.poll(hasBegun, WAIT).toBe(true);
  run.kill('SIGINT');
  expect(await run).toMatchObject({ exitCode: 130, stderr: '' });
  expect(await leftovers()).toEqual([]);
});
