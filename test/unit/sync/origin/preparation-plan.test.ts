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
  const scan = { dependencies: [dependency], lockfiles };
  const settings = { prepare: { run: null, inputs: [], makes: [] } };
  const plan = await planDependencyInstall(root, scan, settings, typed('make'), '');
  return plan.ok ? plan.value.map((step) => step.run) : [plan.error.code];
}

it.each([
  { header: '# yarn lockfile v1\n', run: 'yarn install --frozen-lockfile' },
  { header: '# …\n\n__metadata:\n', run: 'yarn install --immutable' },
])(
  'the plan of a preparation tells by the header of yarn.lock that it needs $run',
  async ({ header, run }) => {
    expect(await planned({ 'yarn.lock': header }, ['yarn.lock'])).toEqual([run]);
  },
);

const TWO_LOCKS = { 'yarn.lock': '# yarn lockfile v1\n', 'package-lock.json': '{}' };

it.each([
  { mark: '.package-lock.json', run: 'npm ci' },
  { mark: '.yarn-integrity', run: 'yarn install --frozen-lockfile' },
  { mark: '.yarn-state.yml', run: 'yarn install --immutable' },
])(
  'with several lockfiles, the plan of a preparation is $run if node_modules holds $mark',
  async ({ mark, run }) => {
    const files = { ...TWO_LOCKS, [`node_modules/${mark}`]: '' };
    expect(await planned(files, Object.keys(TWO_LOCKS))).toEqual([run]);
  },
);

it('with several lockfiles, no preparation is planned if nothing tells what filled node_modules', async () => {
  expect(await planned(TWO_LOCKS, Object.keys(TWO_LOCKS))).toEqual(['needs_prepare']);
});

it('the inputs of the step for a vendor folder of Go change exactly when its list of packages does', async () => {
  const root = folder();
  const inputs = async (): Promise<readonly string[]> => {
    const scan = { dependencies: ['svc/vendor'], lockfiles: ['svc/go.mod'] };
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

it('a preparation is planned although its lockfile has gone since the scan', async () => {
  expect(await planned({}, ['yarn.lock'])).toEqual(['yarn install --frozen-lockfile']);
});

it('the plan of a preparation finds a lockfile whose path is not ASCII', async () => {
  const locks = { 'ä/yarn.lock': '__metadata:\n' };
  expect(await planned(locks, Object.keys(locks), 'ä/node_modules')).toEqual([
    'yarn install --immutable',
  ]);
});

it('the plan of a preparation is not held up by a FIFO in the place of a lockfile', async () => {
  const root = folder();
  execFileSync('mkfifo', [join(root, 'yarn.lock')]);
  const scan = { dependencies: ['node_modules'], lockfiles: ['yarn.lock'] };
  const settings = { prepare: { run: null, inputs: [], makes: [] } };
  expect((await planDependencyInstall(root, scan, settings, typed('make'), '')).ok).toBe(true);
});

it.each([
  { line: 'ls', made: 'node_modules', waits: false },
  { line: 'python3 -V', made: 'node_modules', waits: false },
  { line: 'ls node_modules/a', made: 'node_modules', waits: true },
  { line: 'npx tsc --version', made: 'node_modules', waits: true },
  { line: 'jest --showConfig', made: 'node_modules', waits: true },
  { line: 'pip list', made: 'api/.venv', waits: true },
  { line: 'python3 -m pip freeze', made: '.venv', waits: true },
])('the light command $line waits for $made: $waits', ({ line, made, waits }) => {
  const command = { kind: 'line', line } as const;
  const classified = classify(command, { lists: defaultClassLists, scripts: () => null });
  const step = { folder: '', run: 'install', tool: 'install', inputs: [], makes: [made] };
  expect(classified.class).toBe('light');
  expect(needsDependencyInstall(command, classified, [step])).toBe(waits);
});
