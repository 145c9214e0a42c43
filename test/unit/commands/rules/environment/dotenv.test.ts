import { expect, test } from 'vitest';
import { variablesGivenBy } from '../../../../../src/commands/rules/environment/dotenv.ts';

test.each([
  ['A=red fox', 'red fox'],
  ['\uFEFFexport A = red fox  ', 'red fox'],
  ['A: red fox', 'red fox'],
  ['A=red fox', 'red fox\r'],
  ['A=red#fox # an animal', 'red#fox'],
  ['A=red fox#an animal', 'red fox'],
  ['A="red # fox" # an "animal"', 'red # fox'],
  ["A='red $fox\\n'", 'red $fox\\n'],
  ['A="red\\n\\"fox\\" \\$COLOR"', 'red\n"fox" $COLOR'],
  ['A="red\nfox"\nB=1', 'red\nfox'],
  ['A=${COLOR} $COLOR ${KIND:-fox}', 'red red fox'],
  ['A=${A:-red fox}', 'red fox'],
  ['A=wolf\nA=red fox', 'red fox'],
  ['B="unclosed\nA=red fox', 'red fox'],
])('the text %j gives a variable the value %j', (text, value) => {
  expect(variablesGivenBy(text, { A: value, COLOR: 'red' })).toEqual(['A']);
});

test.each([
  '# A=red fox',
  'A=red foxes',
  'A=red',
  'A="red fox # too"',
  'BA=red fox',
  'A=',
  'A=${A}',
  'A=${A:-wolf}',
])('the text %j does not give a variable its value', (text) => {
  expect(variablesGivenBy(text, { A: 'red fox' })).toEqual([]);
});
