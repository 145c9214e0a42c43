/** The main path on which a node vanishes. It has a mesh of its own, since it breaks that. */
import { expect, it, onTestFinished } from 'vitest';
import { sleepWords, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/** A node that refuses connections is given up after a sixth of this time. */
const SOON_GIVEN_UP = { MESHWORK_JOBS_RECONNECT_S: '6' };

it('a command whose node is lost ends with 125, and says that it may have run', async () => {
  const mesh = await TestMesh.start(['desk', 'tower'], { env: { desk: SOON_GIVEN_UP } });
  const tower = mesh.node('tower');
  onTestFinished(async () => {
    // The command outlives its daemon, and the next daemon ends it.
    if (tower.pid === null) await tower.up();
    await mesh.stop();
  });
  const words = ['run', '--on', 'tower', '--', `echo begun; ${sleepWords()}`];
  const running = mesh.node('desk').start(words, { cwd: mesh.folder('plain') });
  await until('the command runs', () => running.stdoutSoFar().includes('begun'));

  await tower.crash();

  const { code, stderr } = await running.done;
  expect({ code, stderr: String(stderr) }).toEqual({
    code: 125,
    stderr: expect.stringContaining('may have run'),
  });
});
