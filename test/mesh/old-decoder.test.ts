// A node that restricts commands, on a Node.js whose decoder for Brotli is flawed, beside a real
// release of protocol 2. All messages are that release's own.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PATIENT, type Ran, TestMesh } from '../fixtures/nodes.ts';
import { buildAt, hasCommit, SECOND_RELEASE } from '../fixtures/other-builds.ts';
import { until } from '../fixtures/until.ts';

const AS_FLAWED_NODE = `--import=data:text/javascript,Object.defineProperty(process.versions,'node',{value:'20.20.2'})`;
const RESTRICTED = '[exec]\nmode = "commands"\nallow = ["touch"]\n';
const REFUSAL = /CVE-2026-111497.*Upgrade Node\.js on desk.*or meshwork on old/;

describe.runIf(hasCommit(SECOND_RELEASE))('a restricted node beside one of protocol 2', () => {
  let mesh: TestMesh;
  let project: string;
  /** It began on `old` before `desk` was restricted, and writes `late` once the gate is open. */
  let earlierJob: string;
  const inRoot = (name: string): string => join(mesh.root, name);
  const run = (from: string, ...words: readonly string[]): Promise<Ran> =>
    mesh.node(from).run(['run', ...words], { cwd: project });

  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'old'], {
      builds: { old: buildAt(SECOND_RELEASE).cli },
      env: { desk: { ...PATIENT, NODE_OPTIONS: AS_FLAWED_NODE }, old: PATIENT },
    });
    project = mesh.folder('project');
    writeFileSync(join(project, '.meshwork.toml'), '');

    const line = `touch '${inRoot('begun')}'; until [ -e '${inRoot('gate')}' ]; do sleep 0.05; done; echo x > late`;
    earlierJob = String((await run('desk', '--background', '--on', 'old', '--', line)).stdout);
    await until('the job has begun', () => existsSync(inRoot('begun')));

    writeFileSync(join(mesh.node('desk').home, 'config.toml'), RESTRICTED);
    await mesh.node('desk').must(['restart']);
    await mesh.linked();
  }, 300_000);
  afterAll(() => mesh?.stop());

  it.each([
    { from: 'desk', to: 'old' },
    { from: 'old', to: 'desk' },
  ])('a command with a project from $from to $to is refused before it runs', async (way) => {
    const mark = inRoot(`ran-on-${way.to}`);
    const { stderr } = await run(way.from, '--on', way.to, '--', 'touch', mark);
    expect(String(stderr)).toMatch(REFUSAL);
    expect(existsSync(mark)).toBe(false);
  });

  it.each([
    { from: 'desk', to: 'old' },
    { from: 'old', to: 'desk' },
  ])('a command without a project from $from to $to still runs', async (way) => {
    const mark = inRoot(`bare-on-${way.to}`);
    await run(way.from, '--no-sync', '--on', way.to, '--', 'touch', mark);
    expect(existsSync(mark)).toBe(true);
  });

  it('the changes of a job that began before the restriction stay on the old node', async () => {
    writeFileSync(inRoot('gate'), '');
    const { stderr } = await mesh.node('desk').run(['wait', earlierJob.trim()]);
    expect(String(stderr)).toMatch(REFUSAL);
    expect(existsSync(join(project, 'late'))).toBe(false);
  });
});
