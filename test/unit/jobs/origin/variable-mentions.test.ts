import { expect, it } from 'vitest';
import { VariableMentions } from '../../../../src/jobs/origin/watchers/variable-mentions.ts';

it('of much output, only the beginning and the end are searched for names', () => {
  const names = ['FIRST', 'MIDDLE', 'LAST', 'NEVER'];
  const mentions = new VariableMentions(names);
  const filler = Array.from<string>({ length: 20 }).fill(' '.repeat(1024 * 1024));
  for (const text of ['FIRST', ...filler, 'MIDDLE', ...filler, 'LA', 'ST is not set'])
    mentions.read(Buffer.from(text));
  expect(names.filter(mentions.has)).toEqual(['FIRST', 'LAST']);
});
