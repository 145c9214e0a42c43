import { expect, test } from 'vitest';
import {
  BEST_RECEIVER,
  type Installed,
  sendingPlanOf,
  type Receiver,
} from '../../../../src/sync/rules/sent-dependencies.ts';

const plain = (folder: string): Installed => ({
  folder,
  hasMachineCode: false,
  needsOwnPath: false,
  interpreter: null,
});
const PYTHON = { path: '/usr/bin/python3', name: 'python3.11' };
const INSTALLED: readonly Installed[] = [
  { ...plain('.venv'), hasMachineCode: true, needsOwnPath: true, interpreter: PYTHON },
  { ...plain('node_modules'), hasMachineCode: true },
  plain('packages/a/node_modules'),
  plain('site/node_modules'),
];
const FOLDERS = [...INSTALLED.map(({ folder }) => folder), 'target'];
const LOCKS = ['pnpm-lock.yaml', 'site/package-lock.json'];
const WORKSPACE = ['node_modules', 'packages/a/node_modules'];
const TOOLS = { node: '22.1.0', ldd: '2.36' };
const ALIKE: Receiver = { ...BEST_RECEIVER, toolsHere: TOOLS, toolsThere: TOOLS };
const withTools = (tools: Record<string, string>): Partial<Receiver> => ({
  toolsThere: { ...TOOLS, ...tools },
});

test.each<[string, Partial<Receiver>, readonly string[]]>([
  ['is alike', { programs: { [PYTHON.path]: PYTHON.name } }, []],
  ['has a newer glibc and Node.js', withTools({ ldd: '2.39', node: '22.9.0' }), []],
  ['has an older glibc', withTools({ ldd: '2.9' }), ['.venv', ...WORKSPACE]],
  ['has musl', withTools({ ldd: '1.2.5' }), ['.venv', ...WORKSPACE]],
  ['has another Node.js', withTools({ node: '20.1.0' }), WORKSPACE],
  ['has this Node.js in its nvm', withTools({ node: '20.1.0', 'node@22.3.0': '22.3.0' }), []],
  ['has other paths', { isOwnPath: false }, ['.venv']],
  ['lacks the interpreter', { programs: {} }, ['.venv']],
  ['has another Python at its path', { programs: { [PYTHON.path]: 'python3.12' } }, ['.venv']],
])('a node that %s makes only what would not work there', (_, differences, staying) => {
  const passage = sendingPlanOf(FOLDERS, INSTALLED, LOCKS, { ...ALIKE, ...differences });
  expect([passage.staying, passage.reasons.length > 0]).toEqual([staying, staying.length > 0]);
});

test('a folder that is not listed takes its workspace with it', () => {
  const listed = INSTALLED.filter(({ folder }) => folder !== 'packages/a/node_modules');
  expect(sendingPlanOf(FOLDERS, listed, LOCKS, ALIKE).staying).toEqual(WORKSPACE);
});

test('what a command installs there comes home only if it is sure to work here', () => {
  const namesFrom = (receiver: Receiver | null): readonly string[] =>
    sendingPlanOf([], [], [], receiver).names;
  expect(namesFrom(ALIKE)).toEqual(expect.arrayContaining(['node_modules', 'vendor']));
  expect(namesFrom(ALIKE).filter((name) => /venv|target/.test(name))).toEqual([]);
  expect(namesFrom({ ...ALIKE, ...withTools({ node: '20.1.0' }) })).not.toContain('node_modules');
  expect(namesFrom(null)).toEqual([]);
});
