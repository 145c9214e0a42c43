import { expect, test } from 'vitest';
import { variablesSetBy } from '../../../../../src/commands/rules/environment/dotenv.ts';

test.each([
  'A=red fox',
  '\uFEFFexport A = red fox',
  'A: red fox',
  'A=',
  'B="unclosed\nA=red fox',
  'export A="$(pass show fox)" # an animal',
  'export B=1 A=2',
  '[ -f fox ] && export A=$(cat fox)',
  'read -r A < fox; export A',
  'declare -x A="red fox"',
  'set -gx A fox',
  'setenv A fox',
  '{"B": 1,"A": "red fox"}',
  '{"A": "red fox"}',
])('the text %j sets a variable', (text) => {
  expect(variablesSetBy(text)).toContain('A');
});

test.each(['# A=red fox', 'B=1 # or A=2', 'BA=red fox', 'B=$A:fox', 'B=${A:-wolf}', 'unset A'])(
  'the text %j does not set a variable',
  (text) => {
    expect(variablesSetBy(text)).not.toContain('A');
  },
);
