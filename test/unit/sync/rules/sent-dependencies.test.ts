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
const TOOLS = { node: '22.1.0' };
const ALIKE: Receiver = { ...BEST_RECEIVER, toolsHere: TOOLS, toolsThere: TOOLS };
const NEWER_GLIBC = { libraryDifference: 'has glibc 2.41 instead of glibc 2.36' };
const withTools = (tools: Record<string, string>): Partial<Receiver> => ({
  toolsThere: { ...TOOLS, ...tools },
});

test.each<[string, Partial<Receiver>, readonly string[]]>([
  ['is alike', { programs: { [PYTHON.path]: PYTHON.name } }, []],
  ['has a newer Node.js', withTools({ node: '22.9.0' }), []],
  ['has other system libraries', NEWER_GLIBC, ['.venv', ...WORKSPACE]],
  ['has newer system libraries', { ...NEWER_GLIBC, runsOurPrograms: true }, []],
  ['has another Node.js', withTools({ node: '20.1.0' }), WORKSPACE],
  ['has this Node.js in its nvm', withTools({ node: '20.1.0', 'node@22.3.0': '22.3.0' }), []],
  ['has other paths', { isOwnPath: false }, ['.venv']],
  ['lacks the interpreter', { programs: {} }, ['.venv']],
  ['has another Python at its path', { programs: { [PYTHON.path]: 'python3.12' } }, ['.venv']],
])('a node that %s makes only what would not work there', (_, differences, staying) => {
  const passage = sendingPlanOf(FOLDERS, INSTALLED, LOCKS, { ...ALIKE, ...differences });
  const hasReasons = passage.reasons.length > 0;
  expect(passage.staying).toEqual(staying);
  expect(hasReasons).toBe(staying.length > 0);
});

test('no folder of a workspace is sent if the scan has not listed one of them', () => {
  const listed = INSTALLED.filter(({ folder }) => folder !== 'packages/a/node_modules');
  expect(sendingPlanOf(FOLDERS, listed, LOCKS, ALIKE).staying).toEqual(WORKSPACE);
});

/** The names of the folders that come home when a command there has installed them. */
const namesFrom = (receiver: Receiver | null): readonly string[] =>
  sendingPlanOf([], [], [], receiver).names;

test('packages that a command installs on a like node come home', () => {
  expect(namesFrom(ALIKE)).toEqual(expect.arrayContaining(['node_modules', 'vendor']));
});

test("Python's environments and Cargo's target do not come home as installs, even from a like node", () => {
  expect(namesFrom(ALIKE).filter((name) => /venv|target/.test(name))).toEqual([]);
});

test('node_modules do not come home from a node with another Node.js', () => {
  expect(namesFrom({ ...ALIKE, ...withTools({ node: '20.1.0' }) })).not.toContain('node_modules');
});

test('no install comes home from a node with other system libraries', () => {
  expect(namesFrom({ ...ALIKE, ...NEWER_GLIBC })).toEqual([]);
});

test('no install comes home from a node to which no dependencies are sent', () => {
  expect(namesFrom(null)).toEqual([]);
});
