import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connectDaemon } from '../../src/client/api-client.ts';
import { jobSpec } from '../fixtures/job-rig.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { soak } from '../fixtures/soak.ts';

const JOBS = 2000;
const AT_ONCE = 4;
const GROWTH_MB_MAX = 20;

const residentMb = (pid: number): number =>
  (Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024) / 1e6;

/** Only many jobs show a slow leak. */
it.runIf(soak && process.platform === 'linux')(
  `${JOBS} jobs leave the daemon that submitted them as it was (on Linux, in \`scripts/test --soak\`)`,
  async () => {
    const mesh = await TestMesh.start(['a', 'b']);
    const { pid, home } = mesh.node('a');
    if (pid === null) throw new Error('a does not run');
    const api = await connectDaemon(join(home, 'control.sock'));
    const io = { stdin: null, onStdout: () => undefined, onStderr: () => undefined };
    const run = async (count: number): Promise<void> => {
      for (let done = 0; done < count; done++)
        await api.submit(jobSpec('echo hello', 'b'), io).result;
    };
    await run(20);
    const before = residentMb(pid);
    await Promise.all(Array.from({ length: AT_ONCE }, () => run(JOBS / AT_ONCE)));
    const grownMb = residentMb(pid) - before;
    api.close();
    await mesh.stop();
    expect(grownMb).toBeLessThan(GROWTH_MB_MAX);
  },
);
