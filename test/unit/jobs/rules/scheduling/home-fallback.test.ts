import { expect, test } from 'vitest';
import { FULL, one, OriginWorld, slotless, submissionOf } from './origin-world.ts';

const ON_BETA = { target: { kind: 'node', node: 'beta' } } as const;

function asking(asked: Parameters<typeof submissionOf>[1], ...names: string[]) {
  const world = new OriginWorld([slotless, ...names.map((name) => one(name))]);
  const submission = { ...submissionOf(1, asked), mayStartInHome: true } as const;
  world.step({ kind: 'submit', submission });

  const foldersAsked = () =>
    world.effects.flatMap((effect) =>
      effect.kind === 'send' && effect.message.t === 'job.reserve'
        ? [effect.message.cwd.home_relative === '' ? 'home' : 'folder']
        : [],
    );
  return { world, job: submission.job, foldersAsked };
}

test('a named node that lacks the folder of a question is asked for its home', () => {
  const { world, job, foldersAsked } = asking(ON_BETA, 'beta');
  world.refuse('beta', job, 'cwd_missing', {});
  expect(foldersAsked()).toEqual(['folder', 'home']);
});

test('no node is asked for its home until all have been asked for the folder', () => {
  const { world, job, foldersAsked } = asking(undefined, 'beta', 'gamma');
  world.refuse(world.lastAsked(), job, 'cwd_missing', {});
  world.refuse(world.lastAsked(), job, 'cwd_missing', {});
  expect(foldersAsked()).toEqual(['folder', 'folder', 'home']);
});

test('a question waits for a full node, which may have the folder', () => {
  const { world, job, foldersAsked } = asking(undefined, 'beta', 'gamma');
  world.refuse(world.lastAsked(), job, 'cwd_missing', {});
  world.refuse(world.lastAsked(), job, 'full', FULL);
  expect(foldersAsked()).toEqual(['folder', 'folder']);
});

test.each(['cwd_missing', 'cwd_not_allowed'] as const)(
  'a question is refused if the node answers %s for its home',
  (code) => {
    const { world, job } = asking(ON_BETA, 'beta');
    world.refuse('beta', job, 'cwd_missing', {});
    world.refuse('beta', job, code, {});
    expect(world.result(job)).toMatchObject({ kind: 'refused', code });
  },
);

test('a node that does not allow the folder of a question is not asked for its home', () => {
  const { world, job } = asking(ON_BETA, 'beta');
  world.refuse('beta', job, 'cwd_not_allowed', {});
  expect(world.result(job)).toMatchObject({ kind: 'refused', code: 'cwd_not_allowed' });
});
