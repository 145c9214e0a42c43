/** Long lists of jobs, and the limits of one command as docs/reference/limits.md states them. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { JOBS_LISTED_MAX } from '../../src/protocol/limits.ts';
import { TestMesh } from '../fixtures/nodes.ts';

let mesh: TestMesh;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
});
afterAll(() => mesh.stop());

it('`jobs --all` shows more jobs than one answer of a node holds, each once', async () => {
  const items = Array.from({ length: JOBS_LISTED_MAX + 20 }, (_, index) => `item-${index}`);
  const desk = mesh.node('desk');
  await desk.must(['map', '--on', 'tower', '--no-sync', '--', 'true {}', ':::', ...items]);

  const listed = await desk.must(['jobs', '--all']);
  expect(listed.match(/item-\d+/g)?.toSorted()).toEqual(items.toSorted());
  expect(listed).not.toContain('jobs --all');
});

const runThere = (words: readonly string[], env: Record<string, string> = {}) =>
  mesh.node('desk').run(['run', '--on', 'tower', '--no-sync', ...words], { env });

const text = (chars: number): string => 'x'.repeat(chars);
const times = (count: number, word: string): string[] => Array.from({ length: count }, () => word);
const variables = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => `--env=V${index}=1`);

it.each([
  { what: 'a line of 120,000 characters', words: ['--', `: ${text(119_998)}`] },
  { what: 'a request of 900 kB', words: ['--', 'true', ...times(9, text(100_000))] },
  { what: 'a request with 4,000 variables', words: [...variables(4000), '--', 'true'] },
])('$what runs on another node', async ({ words }) => {
  expect((await runThere(words)).code).toBe(0);
});

it.each([
  {
    what: 'a longer line',
    words: ['--', `: ${text(119_999)}`],
    said: 'longer than 120000 characters: put it in a script',
  },
  {
    what: 'a request with too many variables',
    words: [...variables(4097), '--', 'true'],
    said: 'more than 4096 variables',
  },
  {
    what: 'a request that its environment makes too large',
    words: ['--', 'true', ...times(9, text(100_000))],
    env: { ONE: text(60_000), TWO: text(60_000) },
    said: 'the command and its variables have more than 1000000 bytes',
  },
])('$what is refused, and the limit is named', async ({ words, env, said }) => {
  const { code, stderr } = await runThere(words, env);
  expect(stderr.toString()).toContain(said);
  expect(code).toBe(125);
});
