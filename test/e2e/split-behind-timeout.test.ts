/**
 * `timeout` gives its command a process group of its own. macOS lacks the program, so these tests
 * have their own file.
 */
import { expect, it } from 'vitest';
import { nodesOf, SPLIT_MS_MAX, SplitMesh } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();

it('a suite is split behind timeout, make and a pipe', { timeout: SPLIT_MS_MAX }, async () => {
  const test = "require('node:test')('passes', () => {});";
  const project = mesh.project({
    'a.test.js': test,
    'b.test.js': test,
    Makefile: 'check:\n\tnode --test\n',
  });
  const { split } = await project.compare('timeout 200 make check | cat');
  expect([split.code, split.tests.passed, nodesOf(split)]).toEqual([0, 2, ['here', 'there']]);
});
