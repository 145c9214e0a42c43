/**
 * `timeout` gives its command a process group of its own. macOS lacks the program, so these tests
 * have their own file.
 */
import { expect, it } from 'vitest';
import { BOTH, LONG, nodesOf, SplitMesh } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();

it('a suite is split behind timeout, make and a pipe', LONG, async () => {
  const test = "require('node:test')('passes', () => {});";
  const project = mesh.project({
    'a.test.js': test,
    'b.test.js': test,
    Makefile: 'check:\n\tnode --test\n',
  });
  const { split } = await project.compare('timeout 200 make check | cat');
  expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
  expect(nodesOf(split)).toEqual(BOTH);
});
