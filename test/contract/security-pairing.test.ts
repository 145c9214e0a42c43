import { describe, expect, it, onTestFinished } from 'vitest';
import { pairRaw, tokenOf } from '../fixtures/hostile-peer.ts';
import { rowOf } from '../fixtures/node-probes.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { makeTestIdentity } from '../fixtures/test-certificate.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

describe('a token in hostile hands', () => {
  it('an inviter refuses a joiner with no permitted role or a key of another kind, and can still start', async () => {
    const mesh = await TestMesh.start(['inviter', 'friend']);
    onTestFinished(() => mesh.stop());
    const inviter = mesh.node('inviter');
    const friend = mesh.node('friend');
    const { port } = inviter;
    const plain = await makeTestIdentity();
    const ofOtherKind = await makeTestIdentity('p256');
    const noRole = await pairRaw(port, plain, plain, await tokenOf(inviter), { wants: ['admin'] });
    expect(noRole.reply).toMatchObject({ t: 'pair.refused', code: 'not_permitted' });
    const wrongKey = await pairRaw(port, ofOtherKind, ofOtherKind, await tokenOf(inviter));
    expect(wrongKey.reply).toMatchObject({ t: 'pair.refused' });
    for (const node of [inviter, friend]) {
      await until(
        `${node.name} is linked`,
        async () => {
          return (await node.status()).nodes.filter(({ reachable }) => reachable).length === 2;
        },
        WAIT_MS_MAX,
      );
    }
    await inviter.crash();
    await inviter.begin();
    await until(
      'they are linked again',
      async () => (await rowOf(inviter, friend))?.reachable,
      WAIT_MS_MAX,
    );
  });

  it('a token of the mesh that its inviter was in before opens no other mesh', async () => {
    const mesh = await TestMesh.start(['first', 'second'], { pair: false });
    onTestFinished(() => mesh.stop());
    const second = mesh.node('second');
    const old = await tokenOf(second);
    const { token } = await mesh.node('first').call('invite', { ttl_ms: 600_000, admin: true });
    await second.call('join', { token, peers: [], submit_only: false });
    const thief = await makeTestIdentity();
    expect((await pairRaw(second.port, thief, thief, old)).reply).toMatchObject({
      t: 'pair.refused',
    });
    await until(
      'it knows both',
      async () => (await second.status()).nodes.length === 2,
      WAIT_MS_MAX,
    );
  });
});
