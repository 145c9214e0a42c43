import { expect, test } from 'vitest';
import { undoAfter, UndoSteps } from '../../../../src/cli/add/undo-steps.ts';
import { MeshError } from '../../../../src/util/errors.ts';

test('`add` keeps the code of a full disk when it says what it has undone', async () => {
  const undo = new UndoSteps();
  undo.add('its node', () => Promise.resolve());
  const fullDisk = Object.assign(new Error('no space'), { code: 'ENOSPC' });

  const error = await undoAfter(fullDisk, {
    host: 'box',
    undo,
    stop: new AbortController().signal,
  });

  expect(error).toMatchObject({ code: 'io', message: expect.stringMatching(/box is as it was$/) });
});

test.each([
  { kind: 'an expected failure', fault: new MeshError('io', 'it broke'), code: 'io' },
  { kind: 'an unexpected one', fault: new Error('it broke'), code: 'internal' },
])('after $kind, `add` names what it could not undo', async ({ fault, code }) => {
  const undo = new UndoSteps();
  undo.add('its node', () => Promise.reject(new Error('no answer')));

  const error = await undoAfter(fault, { host: 'box', undo, stop: new AbortController().signal });

  expect(error).toMatchObject({
    code,
    message: 'it broke. at box this could not be undone: its node (no answer)',
  });
});
