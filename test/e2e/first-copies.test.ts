/**
 * A node that loses a command only because it lacks the project is sent that project meanwhile. So
 * is the last node of a repository, when an agent's session begins in another of its work trees.
 */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import type { ExplainReport } from '../../src/protocol/control-reports.ts';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** By its cores, tower would end a new build 4 s sooner. This much makes that a tie, which desk wins. */
const DATA_BYTES = 70_000_000;

let mesh: TestMesh;
const desk = (): TestNode => mesh.node('desk');
const tower = (): TestNode => mesh.node('tower');

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { desk: { cores: 4 }, tower: { cores: 6 } },
    env: { tower: { MESHWORK_EXEC_DENY: 'make test-denied' } },
  });
});

afterAll(() => mesh.stop());

function largeProject(name: string): string {
  const root = mesh.folder(name);
  writeFileSync(join(root, '.meshworkignore'), '');
  writeFileSync(join(root, 'Makefile'), 'test-first test-later test-denied:\n\t@ls -l data\n');
  writeFileSync(join(root, 'data'), '');
  truncateSync(join(root, 'data'), DATA_BYTES);
  return root;
}

const run = async (cwd: string, line: string): Promise<RunObject> =>
  (await desk().json(['run', '--', line], { cwd })) as RunObject;

const logLineAbout = (root: string, words: string): Promise<string> =>
  until(`desk logs "${words}"`, () =>
    readFileSync(join(desk().home, 'daemon.log'), 'utf8')
      .split('\n')
      .find((line) => line.includes(words) && line.includes(root)),
  );

it('a project reaches the faster node while its command runs here, so that the next one goes there', async () => {
  const cwd = largeProject('sent');
  const first = await run(cwd, 'make test-first');
  expect(first).toMatchObject({ executed_on: 'desk', return_code: 0, notices: [] });
  expect(first.route).toContain('tower, which would be faster, has no copy of the project yet');

  await logLineAbout(cwd, 'project sent ahead');
  // The list has the jobs of the whole mesh: that of desk, and none for the copy.
  const jobs = await tower().must(['jobs', '--all']);
  expect(jobs.match(/make test-first/g)).toHaveLength(1);
  expect(await desk().must(['workspaces', 'check'], { cwd })).toContain('no difference');

  const later = (await desk().json(['explain', '--', 'make test-later'], { cwd })) as ExplainReport;
  expect(later.candidates).toMatchObject([{ name: 'tower', sync_bytes: 0 }, { name: 'desk' }]);
  const there = await desk().json(['run', '--on', 'tower', '--', 'make test-later'], { cwd });
  expect(there).toMatchObject({ stdout: expect.stringContaining(`${DATA_BYTES}`), notices: [] });
});

it('a node that would refuse the command gets no copy', async () => {
  const cwd = largeProject('denied');
  await run(cwd, 'make test-denied');

  expect(await logLineAbout(cwd, 'project not sent ahead')).toContain('exec.deny');
  expect(await tower().must(['workspaces'])).not.toContain('denied');
});

describe('a session in a new work tree of a repository that was offloaded', () => {
  let main: string;
  const git = (...args: string[]): string => gitRunner(gitEnvironment(mesh.root))(main, ...args);

  beforeAll(async () => {
    main = mesh.folder('repository');
    writeFileSync(join(main, 'Makefile'), 'test:\n\t@true\n');
    git('init');
    git('add', '.');
    git('commit', '-m', 'Begin');
    expect(await run(main, 'make test')).toMatchObject({ executed_on: 'tower' });
  });

  async function openSession(name: string, files: Record<string, string> = {}): Promise<string> {
    const root = join(mesh.folder('work-trees'), name);
    git('worktree', 'add', root);
    writeTree(root, files);
    const session = await McpSession.start(desk().home, root);
    onTestFinished(() => session.close());
    return root;
  }

  it('has its files sent to the last node, also after a restart', async () => {
    await desk().down();
    await desk().up();
    const cwd = await openSession('warm');

    expect(await logLineAbout(cwd, 'project sent ahead')).toContain('tower');
    expect(await desk().must(['workspaces', 'check'], { cwd })).toContain('no difference');
  });

  it.each([
    { name: 'undecided', files: { '.env': 'API_TOKEN=made-up\n' } },
    { name: 'kept-here', files: { '.meshwork.toml': '[classes]\nbound = ["make test"]\n' } },
  ])('sends nothing if the command would stay ($name)', async ({ name, files }) => {
    const cwd = await openSession(name, files);
    expect(await logLineAbout(cwd, 'project not sent ahead')).toContain('would not go there');
  });
});
