import { expect, test } from 'vitest';
import { undoAfter, UndoSteps } from '../../../../src/cli/add/undo-steps.ts';
import { MeshError } from '../../../../src/util/errors.ts';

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
