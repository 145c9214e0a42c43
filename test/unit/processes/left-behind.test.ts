import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { afterEach, expect, it } from 'vitest';
import { system } from '../../../src/platform/system/this-system.ts';
import { findLeftovers } from '../../../src/processes/leftovers.ts';
import type { ProcessTree } from '../../../src/processes/process-tree.ts';

const started: ChildProcess[] = [];
afterEach(() => {
  for (const child of started.splice(0)) child.kill('SIGKILL');
});

// Other systems don't tell the newest pid, so all processes are read there.
it('the runner finds a leftover that appears just after its first scan of the newest pids (Linux)', async () => {
  const { pid: leader } = spawnSync('true');
  // This stands for the leftover's parent, which has ended before the first scan reaches it.
  spawnSync('true');
  const scan = async (from = 1, to = Number.POSITIVE_INFINITY) => {
    const found = started.flatMap(({ pid = 0 }) =>
      pid >= from && pid <= to ? [system.process(pid)] : [],
    );
    if (started.length === 0) started.push(spawn('sleep', ['1000'], { stdio: 'ignore' }));
    return found.filter((row) => row !== null);
  };
  const processTree: Pick<ProcessTree, 'scan'> = { scan };
  expect((await findLeftovers(processTree, leader, 0)).map(({ pid }) => pid)).toEqual([
    started[0]?.pid,
  ]);
});
