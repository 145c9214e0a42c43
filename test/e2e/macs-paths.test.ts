import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ranOn, type RunDocument, UnlikeMachines } from '../fixtures/unlike-machines.ts';

const FILES = {
  '.gitignore': 'dist/\n',
  'package.json': JSON.stringify({ scripts: { build: 'sh bundle.sh', test: 'sh bundle.sh' } }),
  'bundle.sh': 'mkdir -p dist; echo "read(\'$(pwd -P)/page.html\') // $$" > dist/server.js',
  'src/app.py': '',
};
const TRACEBACK = 'echo "File $(pwd -P)/app.py" >&2';
const TRUSTED = 'echo "$MISE_TRUSTED_CONFIG_PATHS"';

let machines: UnlikeMachines;
beforeAll(async () => void (machines = await UnlikeMachines.start()));
afterAll(async () => machines.stop());

const pathNotices = ({ notices }: RunDocument): string[] =>
  notices.filter((notice) => notice.includes(' stands for '));

describe('output', () => {
  it('a failure that prints the path on the other Mac is told the folder here', async () => {
    const root = machines.project(FILES);
    const run = await machines.on('laptop', join(root, 'src'), `${TRACEBACK}; exit 1`);
    const there = /^File (.*meshwork-projects.*)\/src\/app.py\n$/.exec(run.stderr)?.[1];
    expect(pathNotices(run)).toEqual([`${there} on laptop stands for ${realpathSync(root)} here`]);
  });

  it.each([
    { machine: 'laptop', line: TRACEBACK },
    { machine: 'laptop', line: 'echo failed; exit 1' },
    { machine: 'builder', line: `${TRACEBACK}; exit 1` },
  ] as const)('`$line` on $machine gets no notice of a path', async ({ machine, line }) => {
    expect(pathNotices(await machines.on(machine, machines.project(FILES), line))).toEqual([]);
  });
});

describe('bundles', () => {
  it('a build on the named Mac fails if its bundle holds the path there', async () => {
    const run = await machines.on('laptop', machines.project(FILES), 'npm run build');
    expect(run.error?.message).toMatch(/dist\/server\.js.*auto_route/);
  });

  it('a line that ends in a check is only told of such a bundle', async () => {
    const run = await machines.on('laptop', machines.project(FILES), 'npm run build && npm test');
    expect(run).toMatchObject({ success: true });
    expect(run.notices.join()).toContain('dist/server.js');
  });

  it.each([
    { machine: 'laptop', line: 'npm test' },
    { machine: 'builder', line: 'npm run build' },
  ] as const)('`$line` on $machine gets no notice of a bundle', async ({ machine, line }) => {
    const run = await machines.on(machine, machines.project(FILES), line);
    expect(run).toMatchObject({ executed_on: machine, success: true });
    expect(run.notices.join()).not.toContain('dist/server.js');
  });
});

describe('mise', () => {
  it.each(['laptop', 'builder'] as const)('mise on %s trusts the project', async (machine) => {
    const root = machines.project(FILES);
    const run = await machines.on(machine, join(root, 'src'), TRUSTED);
    expect(ranOn(machine, run)).toBe(`${root}\n`);
  });

  it('a run here gets no trust of mise', async () => {
    expect(ranOn('desk', await machines.on('desk', machines.project(FILES), TRUSTED))).toBe('\n');
  });
});
