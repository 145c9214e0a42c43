/** An agent's calls of the real turbo and nx. `desk` is overloaded, so all that may leave does. */
import { execFileSync } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const json = (value: object): string => JSON.stringify(value);
const nx = toolFolder('nx');
const turbo = toolFolder('turbo');
const PATH = [barePath, nx, turbo].filter((folder) => folder !== null).join(':');
const QUIET = 'NX_DAEMON=false TURBO_TELEMETRY_DISABLED=1 TURBO_NO_UPDATE_NOTIFIER=1';

describe.runIf(nx !== null && turbo !== null)('a workspace with turbo and nx', () => {
  let mesh: TestMesh;
  let cwd: string;

  const agent = async (command: 'run' | 'explain', line: string): Promise<string> => {
    const words = [command, '--auto', ...(command === 'run' ? ['--json'] : []), '--', line];
    return (await mesh.node('desk').run(words, { cwd, env: { PATH } })).stdout.toString();
  };

  beforeAll(async () => {
    const tools = { ...MACHINE_TOOLS, nx: '', turbo: '' };
    mesh = await TestMesh.start(['desk', 'tower'], {
      facts: { desk: { tools, cpu_percent: 99, cores: 16, load_1m: 64 }, tower: { tools } },
      env: { desk: { PATH }, tower: { PATH } },
    });
    const above = mesh.folder('above');
    cwd = join(above, 'app');
    const tasks = { test: { dependsOn: ['^build'] }, build: {} };
    const scripts = { test: 'node --test' };
    writeTree(cwd, {
      '.gitignore': 'node_modules\n.nx\n.turbo\n',
      'package.json': json({ name: 'app', packageManager: 'npm@10.0.0', workspaces: ['p/*'] }),
      'turbo.json': json({ tasks }),
      'nx.json': json({ targetDefaults: tasks }),
      'p/lib/package.json': json({ name: 'lib', scripts }),
      'p/lib/a.test.js': "console.log('lib is tested');",
      'p/api/package.json': json({ name: 'api', scripts, dependencies: { db: '*' } }),
      'p/db/package.json': json({ name: 'db', scripts: { build: 'psql -f schema.sql' } }),
    });
    execFileSync('sh', ['-ec', 'git init -q; npm install --offline --no-audit'], { cwd });
    // Both nodes find nx above the project, so that the test needs no registry.
    symlinkSync(`${nx}/..`, join(above, 'node_modules'));
    await until('the other node is the best', async () =>
      (await agent('explain', 'node --test')).includes('> tower'),
    );
  });
  afterAll(() => mesh.stop());

  it.each(['turbo run test --filter=lib', 'nx test lib --output-style=static'])(
    '`%s` leaves at once',
    async (line) => {
      const ran = JSON.parse(await agent('run', `${QUIET} ${line} 2>&1 | tail -40`)) as RunObject;
      expect(ran).toMatchObject({
        executed_on: 'tower',
        stdout: expect.stringContaining('lib is tested'),
      });
    },
  );

  it.each(['turbo run test --filter=api', 'nx test api'])(
    '`%s` stays, since a task that it depends on is bound',
    async (line) => {
      expect(await agent('explain', line)).toContain('`psql`');
    },
  );
});
