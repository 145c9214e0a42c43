import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { CLI, processesNamed, sleepWords, startProgram, TestMesh, until } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

describe.runIf(process.platform === 'linux')(
  'a whole daemon on the adapter for macOS (the stand-ins need Linux)',
  () => {
    let mac: ImitatedMac;
    let mesh: TestMesh;

    beforeAll(async () => {
      mac = new ImitatedMac();
      mesh = await TestMesh.start(['linux', 'mac'], { env: { mac: mac.env } });
    });
    afterAll(() => mesh.stop());

    it('runs a command in a project, and ends the processes of a cancelled one', async () => {
      const cwd = mesh.folder('app');
      writeTree(cwd, { 'in.txt': 'hello' });
      execFileSync('git', ['init', '-q'], { cwd });
      const linux = mesh.node('linux');
      expect((await linux.status()).nodes.find(({ name }) => name === 'mac')?.['os']).toBe('darwin');
      await linux.must(['run', '--on', 'mac', '--', 'cp', 'in.txt', 'out.txt'], { cwd });
      expect(readFileSync(join(cwd, 'out.txt'), 'utf8')).toBe('hello');

      const sleep = sleepWords();
      const running = linux.start(['run', '--on', 'mac', '--', 'sh', '-c', `${sleep} & echo ready; wait`], { cwd });
      await until('the command runs', () => running.stdoutSoFar().includes('ready'));
      running.child.kill('SIGTERM');
      await running.done;
      await until('its child is gone', () => processesNamed(sleep).length === 0);
    });

    it('gives a command a terminal', async () => {
      const line = `'${process.execPath}' '${CLI}' --home '${mesh.node('linux').home}' run --on mac -- sh -c 'sleep 1; tty'`;
      const ran = await startProgram('script', ['-qec', line, '/dev/null'], { input: 'pipe' }).done;
      expect(ran.stdout.toString()).toContain('/dev/pts/');
    });
  },
);
