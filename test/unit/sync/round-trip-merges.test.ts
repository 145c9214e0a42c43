import { expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const CALLS_MAX = 20;

/**
 * Runs a line on two nodes, and ends the job on the first.
 * @returns the job on the second, which has yet to end
 */
async function onTwoNodes(line: string) {
  const root = temporaryFolder();
  sh(root, 'touch .meshwork.toml; echo start > results.txt');
  const mesh = new RoundTrips(temporaryFolder());
  const first = await mesh.begin(root, { node: 'one' });
  const second = await mesh.begin(root, { node: 'two' });
  sh(first.tree, line);
  await first.end();
  sh(second.tree, line);
  return { root, mesh, second };
}

it.runIf(thorough).each(['before', 'after'])(
  'a round keeps a line that two nodes appended exactly twice if the link is cut %s any call',
  async (when) => {
    let wasCut = true;
    for (let cutAt = 1; wasCut && cutAt < CALLS_MAX; cutAt++) {
      const { root, mesh, second } = await onTwoNodes('echo ok >> results.txt');
      let calls = 0;
      mesh.link = async (call, serve) => {
        if (++calls !== cutAt) return serve(call);
        if (when === 'after') await serve(call);
        throw new Error('the link is cut');
      };
      await second.end();
      wasCut = calls >= cutAt;
      mesh.link = (call, serve) => serve(call);
      mesh.restart('origin');
      for (const node of ['two', 'one']) {
        const { stdout } = await mesh.run(root, 'cat results.txt', { node });
        expect(stdout, `on node ${node}, with call ${cutAt} cut`).toBe('start\nok\nok\n');
      }
    }
    expect(wasCut).toBe(false);
  },
  60_000,
);

it('a round says nothing of a file that two nodes have rewritten alike, in place', async () => {
  const { root, second } = await onTwoNodes('echo started again > results.txt');
  expect((await second.end()).notices).toEqual([]);
  expect(sh(root, 'cat results.txt').stdout).toBe('started again\n');
});
