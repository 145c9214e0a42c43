/**
 * The programs that the user's Node.js loads, on the oldest version that they are for. The adapters
 * of test runners have their tests on it in test/e2e/split-*.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { globSync, readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { buildOf } from '../../src/client/program-folder.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { temporaryFolders, writeTree } from '../fixtures/temporary-folder.ts';

const node20 = toolFolder('node-20');
const folder = temporaryFolders();

const run = (...args: string[]) => spawnSync(`${node20}/node`, args, { encoding: 'utf8' });
const runOfSurvey = (name: string, argument: string) =>
  run('-e', readFileSync(`src/cli/add/survey/${name}.program.cjs`, 'utf8'), argument);

function newPackage(): string {
  const root = folder();
  writeTree(root, {
    'package.json': '{"name":"meshwork","version":"2.0.0","files":["dist"]}',
    'dist/cli.js': 'x',
  });
  return root;
}

describe.runIf(node20 !== null)('on Node.js 20', () => {
  it.each(globSync('src/{split,cli/add}/**/*.{cjs,mjs}'))('Node.js 20 can parse %s', (file) => {
    expect(run('--check', file)).toMatchObject({ status: 0, stderr: '' });
  });

  it.each([
    { needed: '20', status: 0 },
    { needed: '26', status: 1 },
  ])('the survey ends with $status on Node.js 20 if it needs $needed', ({ needed, status }) => {
    expect(runOfSurvey('is-new-enough', needed)).toMatchObject({ status, stderr: '' });
  });

  it('the survey recognises a package on Node.js 20', () => {
    expect(runOfSurvey('is-package', newPackage())).toMatchObject({ status: 0 });
  });

  it('the survey gives a package the same hash on Node.js 20', () => {
    const root = newPackage();
    const { version, hash } = buildOf(join(root, 'dist/cli.js'));
    expect(runOfSurvey('read-build', root).stdout).toBe(`${version} ${hash}\n`);
  });

  it('the survey counts the members of a mesh on Node.js 20', () => {
    const root = folder();
    const statements = [{ kind: 'grant', node: 'desk' }];
    writeTree(root, { 'trust.json': JSON.stringify({ mesh_id: 'mesh', statements }) });
    expect(runOfSurvey('read-trust', join(root, 'trust.json')).stdout).toBe('mesh 1\n');
  });

  it("the check before Playwright's part finds a port in use on Node.js 20", async () => {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const unfit = join(folder(), 'unfit');

    run('src/split/suites/test-runners/playwright/free-ports.program.cjs', unfit, `http://${host}`);

    expect(readFileSync(unfit, 'utf8')).toContain(host);
  });
});
