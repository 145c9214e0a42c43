import { expect, it, vi } from 'vitest';
import { VariableMentions } from '../../../../src/jobs/origin/watchers/variable-mentions.ts';

it('of much output, only the beginning and the end are searched for names', () => {
  const names = ['FIRST', 'MIDDLE', 'LAST', 'NEVER'];
  const mentions = new VariableMentions(names);
  const filler = Array.from<string>({ length: 20 }).fill(' '.repeat(1024 * 1024));
  for (const text of ['FIRST', ...filler, 'MIDDLE', ...filler, 'LA', 'ST is not set'])
    mentions.read(Buffer.from(text));
  expect(names.filter(mentions.has)).toEqual(['FIRST', 'LAST']);
});

it.each([
  { name: 'API_KEY', output: 'error: API_KEY is not set', isMentioned: true },
  { name: 'API_KEY', output: '\u001B[1;31mAPI_KEY\u001B[0m', isMentioned: true },
  { name: 'API_KEY', output: '“API_KEY”', isMentioned: true },
  { name: 'API_KEY', output: 'MY_API_KEY API_KEY2 api_key', isMentioned: false },
  { name: 'npm_token', output: '$npm_token', isMentioned: true },
  { name: 'db.password', output: 'db.url and db.password are missing', isMentioned: true },
  { name: 'db.password', output: 'db.passwords of the db', isMentioned: false },
  { name: '.clé', output: 'no .clé here', isMentioned: true },
  { name: '鍵', output: 'no 鍵 here', isMentioned: true },
  { name: '鍵', output: 'no key here', isMentioned: false },
])('whether $output mentions $name is $isMentioned', ({ name, output, isMentioned }) => {
  const mentions = new VariableMentions([name, 'db.user']);
  mentions.read(Buffer.from(output));
  expect([name, 'db.user'].filter(mentions.has)).toEqual(isMentioned ? [name] : []);
});

it('output is not searched once for each name', () => {
  const names = Array.from({ length: 2000 }, (_, at) => `TOKEN_${at}`);
  const mentions = new VariableMentions(names);
  using searches = vi.spyOn(Buffer.prototype, 'includes');
  mentions.read(Buffer.from('TOKEN_7 is not set'));
  expect(searches).not.toHaveBeenCalled();
  expect(names.filter(mentions.has)).toEqual(['TOKEN_7']);
});
