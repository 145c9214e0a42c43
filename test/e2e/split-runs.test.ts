/** What holds for `run --split` with any runner. A project's own runner stands for them all here. */
import { describe, expect, it } from 'vitest';
import { nodesOf, SPLIT_MS_MAX, SplitMesh, type SplitProject } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();

/** The unit `b` fails if FAIL is set, and each unit writes a snapshot. */
function ownProject(): SplitProject {
  const script = `#!/bin/sh
[ $# = 0 ] && set -- a b c d
for unit; do
  ./hook "$unit"; echo "ran $unit"; echo new >"$unit.snap"
  [ "$unit" = b ] && [ -n "$FAIL" ] && code=1
done
exit \${code:-0}\n`;
  const settings = '[split]\nlist = "cat units"\nrun = "./test.sh {}"\n';
  return mesh.project({ 'test.sh': script, units: 'a\nb\nc\nd\n', '.meshwork.toml': settings });
}

describe('a split run', { timeout: SPLIT_MS_MAX }, () => {
  it('runs each unit once on two nodes, and ends as the plain command does', async () => {
    const project = ownProject();
    const { split } = await project.compare('./test.sh', { env: { FAIL: '1' } });
    expect(split.tests).toMatchObject({ passed: 3, failed: 1 });
    expect(nodesOf(split)).toEqual(['here', 'there']);
    expect(project.ran.map((line) => line.split(' ')[0])).toEqual(['a', 'b', 'c', 'd']);
  });

  it('simply runs a command that starts no runner, and says so in one line', async () => {
    const { code, stdout, stderr } = await mesh.project({}).start(['--split', '--', 'echo whole; exit 3']).done;
    expect([code, stdout.toString()]).toEqual([3, 'whole\n']);
    expect(stderr.toString()).toMatch(/^meshwork: the suite runs whole: no runner .*\n$/);
  });

  it.each([
    ['npm', 'npm test', ''],
    ['a script that replaces NODE_OPTIONS', 'npm run other', ''],
    ['node-options in .npmrc', 'npm test', 'node-options=--no-warnings'],
    ['a pipe and timeout', 'timeout 100 node --test | cat', ''],
  ])('catches a runner behind %s', async (_, command, npmrc) => {
    const scripts = { test: 'node --test', other: 'NODE_OPTIONS=--no-warnings node --test' };
    const test = "require('node:test')('t', () => {});";
    const project = mesh.project({ 'package.json': JSON.stringify({ scripts }), '.npmrc': npmrc, 'a.test.js': test });
    const split = await project.split(command);
    expect([split.code, split.route]).toEqual([0, expect.stringContaining('1 passed, 0 failed')]);
  });
});
