import { describe, expect, test } from 'vitest';
import type { JobId } from '../../../../../src/util/ids.ts';
import type { UnseenMember } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import type { PlacementRequest } from '../../../../../src/commands/rules/placement-request.ts';
import { candidate, idOf, NO_REQUIREMENTS } from './nodes.ts';
import { one, OriginWorld, slotless } from './origin-world.ts';

const SETTLED_AT_MS = 6000;

/** A node that has just started, in a mesh with `beta`. */
class YoungWorld {
  unseen: readonly UnseenMember[] = [{ id: idOf('beta'), name: 'beta' }];
  readonly world = new OriginWorld([slotless], {
    unseen: () => this.unseen,
    settledAtMs: () => SETTLED_AT_MS,
  });

  submit(number: number, asked: Partial<PlacementRequest>): JobId {
    return this.world.submit(number, {}, asked);
  }

  /** `beta` is linked, as it is then. */
  hear(beta = one('beta')): void {
    this.unseen = [];
    this.world.nodes = [...this.world.nodes, beta];
    this.world.step({ kind: 'nodes_changed' });
  }
}

const onNode = (node: string): Partial<PlacementRequest> => ({ target: { kind: 'node', node } });

describe('a moment after this machine has moved', () => {
  function resultFor(state: 'dead' | 'left') {
    const young = new YoungWorld();
    young.hear(candidate('beta', { node: { state, reachable: false } }));
    return young.world.result(young.submit(1, onNode('beta')));
  }

  test('just after a move, a job waits for a member that was declared dead meanwhile', () => {
    expect(resultFor('dead')).toBeUndefined();
  });

  test('just after a move, a job does not wait for a member that has left', () => {
    expect(resultFor('left')).toMatchObject({ kind: 'refused' });
  });
});

describe('a moment after this node has started', () => {
  test.each([
    ['names a member that is not linked yet', onNode('beta')],
    ['names such a member by a new name, not known here yet,', onNode('gamma')],
    ['only such a member could take', { target: { kind: 'any' } as const }],
  ])('just after a start, a job that %s waits for the link', (_, asked) => {
    const young = new YoungWorld();
    const job = young.submit(1, asked);
    expect(young.world.result(job)).toBeUndefined();
    young.hear(
      candidate('beta', {
        node: { name: asked.target?.kind === 'node' ? asked.target.node : 'beta' },
      }),
    );
    expect(young.world.asked()).toHaveLength(1);
  });

  test('a job waits for a member only as long as the first links may take', () => {
    const young = new YoungWorld();
    const job = young.submit(1, onNode('beta'));
    young.world.waitFor(SETTLED_AT_MS + 2000);
    expect(young.world.result(job)).toMatchObject({
      kind: 'refused',
      code: 'node_unreachable',
      message: expect.stringMatching(/beta: is known, but nothing was heard/),
    });
    expect(young.world.result(young.submit(2, onNode('beta')))).toMatchObject({
      code: 'node_unreachable',
    });
  });

  test('a job stops waiting for the first links once its node has answered', () => {
    const young = new YoungWorld();
    const job = young.submit(1, {
      ...onNode('beta'),
      requires: { ...NO_REQUIREMENTS, capabilities: ['tool:none'] },
    });
    young.hear();
    young.world.waitFor(SETTLED_AT_MS - 2000);
    expect(young.world.result(job)).toMatchObject({
      code: 'no_capable_node',
      message: expect.stringMatching(/none/),
    });
  });

  test('once the time for the first links is over, a silent member holds up no job that all others refuse', () => {
    const young = new YoungWorld();
    young.world.nodes = [...young.world.nodes, one('gamma')];
    young.world.nowMs = SETTLED_AT_MS;
    const job = young.submit(1, { target: { kind: 'any' } });
    young.world.refuse('gamma', job, 'cwd_missing');
    expect(young.world.result(job)).toMatchObject({ kind: 'refused', code: 'no_capable_node' });
  });

  test('just after a start, an unknown name is refused at once if all members have been heard', () => {
    const young = new YoungWorld();
    young.hear();
    expect(young.world.result(young.submit(1, onNode('nobody')))).toMatchObject({
      code: 'unknown_node',
    });
  });
});
