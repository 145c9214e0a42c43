/** A slow leak shows only after many jobs. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MIB } from '../../src/util/units.ts';
import { jobSpec } from '../fixtures/job-rig.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { sized } from '../fixtures/soak.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const KEPT_JOBS = 100;
/** During these, V8 compiles the code that jobs use, and the list of kept jobs fills. */
const WARM_UP_JOBS = 500;
const MEASURED_JOBS = sized(3000, 1500);
const AT_ONCE = 4;
const GROWTH_BYTES_MAX = 2 * MIB;
const TEST_MS_MAX = 900_000;

const temporaryFolder = temporaryFolders();

function runJobs(origin: TestNode, count: number): Promise<void> {
  const io = { stdin: null, onStdout: () => undefined, onStderr: () => undefined };
  return origin.ask(async (api) => {
    const runShare = async (): Promise<void> => {
      for (let done = 0; done < count / AT_ONCE; done += 1) {
        const { reason } = await api.submit(jobSpec('echo hello', 'executor'), io).result;
        expect(reason).toBe('exited');
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, runShare));
  });
}

async function liveHeapBytes({ pid }: TestNode, probeFolder: string): Promise<number> {
  const file = join(probeFolder, 'heap-bytes');
  rmSync(file, { force: true });
  process.kill(pid ?? expect.unreachable(), 'SIGUSR2');
  await until('the daemon has measured its heap', () => existsSync(file));
  return Number(readFileSync(file, 'utf8'));
}

it(
  'the heap of an origin stays flat once it keeps as many jobs as jobs.keep_max allows',
  { timeout: TEST_MS_MAX },
  async () => {
    const probeFolder = temporaryFolder();
    const env = {
      MESHWORK_JOBS_KEEP_MAX: String(KEPT_JOBS),
      NODE_OPTIONS: `--expose-gc --require "${resolve('test/fixtures/heap-probe.cjs')}"`,
      HEAP_PROBE_FOLDER: probeFolder,
    };
    const mesh = await TestMesh.start(['origin', 'executor'], { env: { origin: env } });
    onTestFinished(() => mesh.stop());
    const origin = mesh.node('origin');

    await runJobs(origin, WARM_UP_JOBS);
    const warmBytes = await liveHeapBytes(origin, probeFolder);
    await runJobs(origin, MEASURED_JOBS);
    const grownBytes = (await liveHeapBytes(origin, probeFolder)) - warmBytes;
    expect(grownBytes).toBeLessThan(GROWTH_BYTES_MAX);
  },
);
