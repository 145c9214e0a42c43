import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import {
  needsDependencyInstall,
  planDependencyInstall,
} from '../../../../src/sync/origin/installs/install-plan.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { typed } from '../../../fixtures/typed.ts';

const folder = temporaryFolders();

async function planned(
  files: Readonly<Record<string, string>>,
  lockfiles: readonly string[],
  dependency = 'node_modules',
): Promise<readonly string[]> {
  const root = folder();
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const scan = { dependencies: [{ folder: dependency }], lockfiles };
  const settings = { prepare: { run: null, inputs: [], makes: [] } };
  const plan = await planDependencyInstall(root, scan, settings, typed('make'), '');
  return plan.ok ? plan.value.map((step) => step.run) : [plan.error.code];
}

it('the plan of a preparation tells the versions of yarn apart by the header of the lockfile', async () => {
  expect(await planned({ 'yarn.lock': '# yarn lockfile v1\n' }, ['yarn.lock'])).toEqual([
    'yarn install --frozen-lockfile',
  ]);
  expect(await planned({ 'yarn.lock': '# …\n\n__metadata:\n' }, ['yarn.lock'])).toEqual([
    'yarn install --immutable',
  ]);
});

it('the plan of a preparation checks what filled node_modules where there are several lockfiles', async () => {
  const locks = { 'yarn.lock': '# yarn lockfile v1\n', 'package-lock.json': '{}' };
  const by = (mark: string) =>
    planned({ ...locks, [`node_modules/${mark}`]: '' }, Object.keys(locks));
  expect(await by('.package-lock.json')).toEqual(['npm ci']);
  expect(await by('.yarn-integrity')).toEqual(['yarn install --frozen-lockfile']);
  expect(await by('.yarn-state.yml')).toEqual(['yarn install --immutable']);
  expect(await planned(locks, Object.keys(locks))).toEqual(['needs_prepare']);
});

it('the plan of a preparation makes a vendor folder of Go again when another list of packages lies in the one here', async () => {
  const root = folder();
  const inputs = async (): Promise<readonly string[]> => {
    const scan = { dependencies: [{ folder: 'svc/vendor' }], lockfiles: ['svc/go.mod'] };
    const settings = { prepare: { run: null, inputs: [], makes: [] } };
    const plan = await planDependencyInstall(root, scan, settings, typed('make'), '');
    return plan.ok ? (plan.value[0]?.inputs ?? []) : [];
  };
  writeTree(root, { 'svc/go.mod': '', 'svc/vendor/modules.txt': '# a v1\na\n' });
  const first = await inputs();
  expect(first).toEqual([
    'svc/go.mod',
    expect.stringMatching(/^svc\/vendor\/modules\.txt#[0-9a-f]{16}$/),
  ]);
  expect(await inputs()).toEqual(first);
  writeTree(root, { 'svc/vendor/modules.txt': '# a v1\na\na/b\n' });
  expect(await inputs()).not.toEqual(first);
  writeTree(root, { 'svc/vendor/modules.txt': '# a v1\na\n' });
  expect(await inputs()).toEqual(first);
});

it('the plan of a preparation does without a lockfile that is gone since', async () => {
  expect(await planned({}, ['yarn.lock'])).toEqual(['yarn install --frozen-lockfile']);
});

it('the plan of a preparation takes paths as text, and looks for their bytes', async () => {
  const locks = { 'ä/yarn.lock': '__metadata:\n' };
  expect(await planned(locks, Object.keys(locks), 'ä/node_modules')).toEqual([
    'yarn install --immutable',
  ]);
});

it('the plan of a preparation is not held up by a FIFO in the place of a lockfile', async () => {
  const root = folder();
  execFileSync('mkfifo', [join(root, 'yarn.lock')]);
  const scan = { dependencies: [{ folder: 'node_modules' }], lockfiles: ['yarn.lock'] };
  const settings = { prepare: { run: null, inputs: [], makes: [] } };
  expect((await planDependencyInstall(root, scan, settings, typed('make'), '')).ok).toBe(true);
});

it.each([
  ['ls', 'node_modules', false],
  ['python3 -V', 'node_modules', false],
  ['ls node_modules/a', 'node_modules', true],
  ['npx tsc --version', 'node_modules', true],
  ['jest --showConfig', 'node_modules', true],
  ['pip list', 'api/.venv', true],
  ['python3 -m pip freeze', '.venv', true],
])('the light command `%s` waits for %s: %s', (line, made, waits) => {
  const command = { kind: 'line', line } as const;
  const classified = classify(command, { lists: defaultClassLists, scripts: () => null });
  const step = { folder: '', run: 'install', tool: 'install', inputs: [], makes: [made] };
  expect([classified.class, needsDependencyInstall(command, classified, [step])]).toEqual([
    'light',
    waits,
  ]);
});
