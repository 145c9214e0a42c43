import { Command } from 'commander';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { separateWords } from '../../../src/cli/command-words.ts';
import { addJobOptions } from '../../../src/cli/job-options.ts';
import { misplacedNode } from '../../../src/cli/misplaced-node.ts';
import type { ApiClient } from '../../../src/client/types.ts';

const program = new Command('meshwork');
addJobOptions(program.command('run'), 'run');
addJobOptions(program.command('map'), 'map');

const daemon = {
  call: () => Promise.resolve({ nodes: [{ name: 'desk' }, { name: 'tower' }] }),
  close: () => undefined,
} as unknown as ApiClient;

// A program of this machine that is called like a node would get no hint.
beforeEach(() => void vi.stubEnv('PATH', '/nowhere'));
afterEach(() => void vi.unstubAllEnvs());

test.each([
  [['run', 'TOWER', 'cd src && make'], "run --on TOWER -- 'cd src && make'"],
  [['run', 'tower', '--timeout', '1m', '--', 'make'], 'run --on tower --timeout 1m -- make'],
  [['run', '--no-ports', 'all', '--', 'uptime'], 'run --on all … -- uptime'],
])('%j, which has a node in the place of the command, suggests `%s`', async (words, meant) => {
  const hint = await misplacedNode(separateWords(program, words), () => Promise.resolve(daemon));
  expect(hint?.replace(/ --home \S+/, '')).toContain(
    `was taken for the program to run. --on names a node: \`meshwork ${meant}\``,
  );
});
