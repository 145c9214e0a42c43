import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasSleptSince, runTimesOf } from '../../../src/platform/system/linux-run-times.ts';
import { writtenInodes } from '../../../src/platform/system/linux-writers.ts';
import { textIfReadable } from '../../../src/platform/files/if-there.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const folder = temporaryFolders();
const countsRunTimes =
  runTimesOf(process.pid) !== null && textIfReadable('/proc/self/wchan') !== null;

/**
 * Has many descriptors, and a second thread that runs each line of its input. The first thread
 * never wakes.
 */
const SLEEPER = `
  const fs = require('node:fs');
  for (let count = 0; count < 200; count++) fs.openSync('/dev/null');
  new (require('node:worker_threads').Worker)(\`
    const fs = require('node:fs');
    const line = Buffer.alloc(1000);
    for (let size; (size = fs.readSync(0, line)) > 0; fs.writeSync(1, 'done'))
      eval(line.toString('utf8', 0, size));
  \`, { eval: true });`;

async function startSleeper() {
  const root = folder();
  writeTree(root, { file: 'text' });
  const child = spawn(process.execPath, ['-e', SLEEPER], { cwd: root });
  onTestFinished(() => void child.kill('SIGKILL'));

  const run = async (line: string): Promise<void> => {
    child.stdin.write(line);
    await once(child.stdout, 'data');
  };
  const isWritten = (name: string): boolean => {
    const path = join(root, name);
    return writtenInodes([{ path, stat: statSync(path) }]).size > 0;
  };
  /** Waits until the process has slept through enough questions to be known as asleep. */
  const fallAsleep = () =>
    until('the process sleeps', () => {
      const times = runTimesOf(child.pid ?? 0);
      for (let count = 0; count < 3; count++) isWritten('file');
      return times !== null && hasSleptSince(times);
    });

  await run('0');
  return { root, pid: child.pid ?? 0, run, isWritten, fallAsleep };
}

describe.runIf(countsRunTimes)('the search for writers among sleeping processes', () => {
  it('finds a file that a second thread has opened between two sleeps', async () => {
    const { run, isWritten, fallAsleep } = await startSleeper();
    await fallAsleep();
    await run(`fs.openSync('file', 'a')`);
    expect(isWritten('file')).toBe(true);
  });

  it('finds a file that was opened for writing under the number of one that was read', async () => {
    const { run, isWritten, fallAsleep } = await startSleeper();
    await run(`globalThis.fd = fs.openSync('file')`);
    await fallAsleep();
    await run(`fs.closeSync(fd); fs.openSync('file', 'a')`);
    expect(isWritten('file')).toBe(true);
  });

  it('finds a file that was renamed while its writer slept', async () => {
    const { root, run, isWritten, fallAsleep } = await startSleeper();
    await run(`fs.openSync('file', 'a')`);
    await fallAsleep();
    renameSync(join(root, 'file'), join(root, 'renamed'));
    expect(isWritten('renamed')).toBe(true);
  });

  it('takes no process for asleep that has a thread which computes', async () => {
    const { pid, run } = await startSleeper();
    await run(`fs.writeSync(1, 'begun'); for (;;);`);
    const times = runTimesOf(pid);
    expect(times !== null && hasSleptSince(times)).toBe(false);
  });
});
