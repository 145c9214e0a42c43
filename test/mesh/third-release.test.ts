import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { CLI, PATIENT, processesAt, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { buildAt, hasCommit, THIRD_RELEASE } from '../fixtures/other-builds.ts';

/**
 * The third release has rounds, but no counts, receipts, renames or writes in place. One project
 * lives through all four pairings of it with this build. Each node changes its build while a live
 * job runs, forwards and back.
 */
describe.runIf(hasCommit(THIRD_RELEASE))('nodes and homes of the third release', () => {
  let released: string;
  let mesh: TestMesh;
  let desk: TestNode;
  let project: string;
  /** What the file `lines` must hold. */
  const lines = ['one', 'two', 'three'];
  /** The job of the last step, whose `.mcp.json` is held back. */
  let holding: string;
  let steps = 0;

  const read = (name: string): string => readFileSync(join(project, name), 'utf8');
  const here = (line: string): string =>
    execFileSync('sh', ['-ec', line], { cwd: project, encoding: 'utf8' });

  async function there(line: string): Promise<RunObject> {
    return (await desk.json(['run', '--on', 'tower', '--', line], { cwd: project })) as RunObject;
  }

  beforeAll(async () => {
    released = buildAt(THIRD_RELEASE).cli;
    mesh = await TestMesh.start(['desk', 'tower'], {
      builds: { desk: released, tower: released },
      env: { desk: PATIENT },
    });
    desk = mesh.node('desk');
    project = mesh.folder('project');
    writeFileSync(join(project, 'lines'), `${lines.join('\n')}\n`);
    here(`mkdir ours0 theirs0; echo a > ours0/a; echo bb > theirs0/b; echo .mcp.json > .gitignore
      git init -q; git config user.name n; git config user.email e@e; git add .; git commit -qm first`);
    holding = (await there('echo 0 > .mcp.json')).job_id;
  });
  afterAll(() => mesh.stop());

  async function expectOldExecutorIsNamed(): Promise<void> {
    const { stderr } = await desk.run(['run', '--on', 'tower', '--lock', 'db', '--', 'true'], {
      cwd: project,
    });
    expect(stderr.toString()).toContain('has an earlier release, which knows no locks');
    expect(await desk.must(['status'])).toContain(
      'tower has the older version 0.1.0 (commit 4b0980ad, protocol 3)',
    );
    const upgrade = await desk.run(['upgrade']);
    expect(upgrade.code).toBe(1);
    expect(upgrade.stdout.toString()).toContain('run `npm install -g');
  }

  it.each([
    { change: 'the origin is updated', name: 'desk', isUpdate: true },
    { change: 'the executor is updated', name: 'tower', isUpdate: true },
    { change: 'the origin goes back', name: 'desk', isUpdate: false },
    { change: 'the executor goes back', name: 'tower', isUpdate: false },
    { change: 'the executor is updated first', name: 'tower', isUpdate: true },
    { change: 'the origin is updated last', name: 'desk', isUpdate: true },
  ])(
    'held changes, edits, renames and a commit arrive once if $change',
    async ({ name, isUpdate }) => {
      const last = steps;
      const step = ++steps;
      const gate = join(mesh.root, `gate-${step}`);
      const isDue = `[ -e '${gate}' -a -e ours${step}/a ] && grep -qx here${step} lines`;
      const line = `echo there${step} >> lines; until ${isDue}; do sleep 0.05; done
      echo last${step} >> lines; mv theirs${last} theirs${step}; git add -A; git commit -qm step${step}`;
      const job = (
        await desk.must(['run', '--background', '--live', '--on', 'tower', '--', line], {
          cwd: project,
        })
      ).trim();
      await until("the job's line is here", () =>
        here('cat lines || true').includes(`there${step}`),
      );

      const node = mesh.node(name);
      if (node === desk) await node.crash();
      here(`mv ours${last} ours${step}; echo here${step} >> lines`);
      node.install(isUpdate ? null : released);
      await (node === desk ? node.up() : node.must(['restart']));
      await mesh.linked();
      // Only now does an origin of this build meet an executor of the third release.
      const isOnlyExecutorOld = node === desk && isUpdate && step === 1;
      if (isOnlyExecutorOld) await expectOldExecutorIsNamed();
      const daemon = processesAt(node.home).find(({ args }) => args.includes('--detached-child'));
      expect(daemon?.args).toContain(isUpdate ? CLI : released);
      writeFileSync(gate, '');
      await desk.must(['wait', job]);

      lines.push(`there${step}`, `here${step}`, `last${step}`);
      expect(read('lines')).toBe(`${lines.join('\n')}\n`);
      const state = 'git log -1 --format=%s; git status --short; ls; cat ours*/a theirs*/b';
      const expected = `step${step}\nlines\nours${step}\ntheirs${step}\na\nbb\n`;
      expect(here(state)).toBe(expected);

      await desk.must(['apply', holding], { cwd: project });
      expect(read('.mcp.json')).toBe(`${last}\n`);
      const next = await there(`${state}; cat lines; echo ${step} > .mcp.json`);
      expect(next).toMatchObject({
        stdout: expected + read('lines'),
        changes: { held_back: ['.mcp.json'], conflicts: [] },
      });
      holding = next.job_id;

      if (!isOnlyExecutorOld) return;
      const unrecorded = await desk.run(['shell', 'tower', '--no-record'], {
        cwd: project,
        input: 'true\n',
      });
      expect(unrecorded.code).toBe(125);
      expect(unrecorded.stderr.toString()).toContain(
        'has an earlier release, which records every shell',
      );
      await desk.must(['cp', `tower:${gate}`, 'copied'], { cwd: mesh.root });
    },
  );

  it('work with the third release leaves a repository of which `git gc` has nothing to say', () => {
    expect(here('git gc --quiet 2>&1')).toBe('');
  });
});
