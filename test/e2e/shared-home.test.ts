// MESHWORK_HOME may be a folder that the user has other uses for. What meshwork has not written
// there stays.
import { existsSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { KEEPS_CODE_CACHE } from '../fixtures/kept-code-cache.ts';
import { run, TestMesh } from '../fixtures/nodes.ts';
import { readTree, temporaryFolders, writeTree } from '../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const BLOG = {
  'secrets.json.enc': 'cipher',
  'audit.log.2025': 'last year',
  'audit.old/audit.log': 'kept by hand',
  'state.json.bak': '{}',
  'daemon.log.txt': 'notes',
  'jobs/train.sbatch': '#!/bin/sh',
  'launches/spring.md': 'plan',
  'conflicts/notes.md': 'both sides',
  'shims/polyfill.js': '0',
  'workspaces/projects/site/index.html': '<p>',
  'workspaces/projects/site/project.json': '{"key":"site","root":"/"}',
  'workspaces/for/ann/todo': 'all',
};
const REMOVALS = [
  ['uninstall', '--yes'],
  ['leave', '--purge'],
];

let blog = '';
afterEach(() => (blog === '' ? undefined : meshwork('down')));

function makeBlog(files: Readonly<Record<string, string>>): void {
  blog = join(temporaryFolder(), 'blog');
  writeTree(blog, files);
}

/**
 * Runs a command on `blog` for an account of its own, since `uninstall` also looks at the account's
 * home.
 */
async function meshwork(
  ...words: readonly string[]
): Promise<{ code: number | null; text: string }> {
  const account = join(blog, '../account');
  mkdirSync(account, { recursive: true });
  const env = {
    ...KEEPS_CODE_CACHE,
    HOME: account,
    MESHWORK_LISTEN: '127.0.0.1:0',
    MESHWORK_MDNS: 'false',
  };
  const { code, stdout, stderr } = await run(blog, words, { env });
  return { code, text: `${stderr.toString()}${stdout.toString()}` };
}

it.each(REMOVALS)(
  "%s %s leaves the user's files in a MESHWORK_HOME in which a node has run",
  async (...removal) => {
    const files = { ...BLOG, 'config.toml': 'name = "blog"\n' };
    makeBlog(files);
    expect(await meshwork('up')).toMatchObject({ code: 0 });
    expect(await meshwork('run', '--local', '--', 'echo output')).toMatchObject({ code: 0 });
    expect(await meshwork('shims', 'bash')).toMatchObject({ code: 0 });
    expect(await meshwork(...removal)).toEqual({
      code: 0,
      text: expect.stringContaining('the folder stays') as string,
    });
    expect(readTree(blog)).toEqual(files);
  },
);

it.each([
  ['config.toml', { 'config.toml': 'baseURL = "/"\n', 'state.json': '{}' }],
  ['secrets.json', { 'secrets.json': '{"token":1}' }],
  ['audit.log.1', { 'audit.log.1': 'of another program' }],
  ['jobs/suites', { 'jobs/suites/nightly.yml': 'on: push' }],
  ['identity', { 'identity/key.pem': 'of a web server', 'identity/cert.pem': 'its certificate' }],
])(
  'a folder that `up` refuses for its %s is as it was after uninstall and after a purge',
  async (name, more) => {
    const files = { ...BLOG, ...more };
    makeBlog(files);
    expect(await meshwork('up')).toEqual({
      code: 125,
      text: expect.stringContaining(name) as string,
    });
    for (const removal of REMOVALS) {
      expect(await meshwork(...removal, '--force')).toMatchObject({ code: 0 });
      expect(readTree(blog)).toEqual(files);
    }
  },
);

it("a service.json of another program is not taken for the record of meshwork's service", async () => {
  makeBlog({ 'service.json': '{"name":"web"}' });
  for (const words of [['up'], ...REMOVALS])
    expect((await meshwork(...words)).text).toContain('meshwork has not written it');
  expect(readTree(blog)).toEqual({
    'service.json': '{"name":"web"}',
    'network-wish.json': expect.stringContaining('127.0.0.1:0') as string,
  });
});

it('settings that the user wrote outlast uninstall, which names them', async () => {
  const files = { 'config.toml': '# For the night.\nmdns = false\n' };
  makeBlog(files);
  expect(await meshwork('up')).toMatchObject({ code: 0 });
  expect((await meshwork('uninstall', '--yes')).text).toContain(
    'other files are in it (config.toml)',
  );
  expect(readdirSync(blog)).toEqual(['config.toml']);
  expect(readTree(blog)).toEqual(files);
});

it("neither `leave` nor `leave --purge` takes the user's files from `identity` or from behind a link for the trees", async () => {
  makeBlog({ 'workspaces/notes': 'mine' });
  const disk = temporaryFolder();
  writeTree(disk, { 'data.csv': '1' });
  symlinkSync(disk, join(blog, 'workspaces/for'));
  expect(await meshwork('up')).toMatchObject({ code: 0 });
  writeTree(blog, { 'identity/passport': 'scan' });
  expect(await meshwork('leave')).toMatchObject({ code: 0 });
  expect(await meshwork('leave', '--purge')).toMatchObject({ code: 0 });
  expect(readTree(disk)).toEqual({ 'data.csv': '1' });
  expect(readdirSync(join(blog, 'identity'))).toEqual(['passport']);
});

it('the homes of an origin and of an executor are removed whole', async () => {
  const mesh = await TestMesh.start(['desk', 'tower']);
  onTestFinished(() => mesh.stop());
  const cwd = mesh.folder('app');
  writeTree(cwd, { '.meshwork.toml': '', 'a.txt': 'one\n' });
  for (const on of ['tower', 'desk'])
    await mesh.node('desk').must(['run', '--on', on, '--', 'echo two | tee -a a.txt'], { cwd });
  await mesh.node('tower').must(['drain']);
  await mesh.node('desk').must(['shims', 'bash']);
  for (const node of mesh.nodes.toReversed()) {
    await node.down();
    const said = await node.must(['uninstall', '--yes', '--force'], {
      env: { ...KEEPS_CODE_CACHE, HOME: temporaryFolder() },
    });
    const left = existsSync(node.home) ? readdirSync(node.home, { recursive: true }) : null;
    expect(left, said).toBeNull();
  }
});
