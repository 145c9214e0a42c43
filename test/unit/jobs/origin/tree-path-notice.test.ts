import { expect, it } from 'vitest';
import { PathInOutput } from '../../../../src/jobs/origin/watchers/tree-path.ts';

it('the path of a tree is found in output that comes byte by byte', () => {
  const search = new PathInOutput('/Users/zoë/app');
  for (const byte of Buffer.from('File "/Users/zoë/app/app.py"')) search.read(Uint8Array.of(byte));
  expect(search.isFound).toBe(true);
});
