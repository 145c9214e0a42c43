import { expect, test } from 'vitest';
import type { Check } from '../../../../src/client/types.ts';
import { doctorView } from '../../../../src/cli/mesh/doctor-command.ts';

const CHECKS: readonly Check[] = [
  { name: 'git', node: 'desk', ok: true, found: 'git version 2.39.5', remedy: null },
  {
    name: 'disk',
    node: 'desk',
    ok: false,
    found: 'is nearly full: 1 MiB free',
    remedy: 'meshwork workspaces rm',
  },
  { name: 'link', node: 'lap\u001btop', ok: true, found: 'is linked', remedy: null },
];

test('`doctor` shows each check with its remedy below its node', () => {
  expect(doctorView(CHECKS, null, (_colour, text) => text)).toBe(
    [
      'desk',
      '  git   git version 2.39.5',
      '! disk  is nearly full: 1 MiB free',
      '        → meshwork workspaces rm',
      '',
      'lap\\u001btop',
      '  link  is linked',
      '',
      '1 of 3 checks found a fault.',
    ].join('\n'),
  );
});

test('`doctor` tells advice from faults', () => {
  const admins = {
    name: 'admins',
    node: 'desk',
    ok: true,
    found: 'only desk',
    remedy: 'meshwork invite --admin',
  };
  expect(doctorView([admins], null, (_colour, text) => text)).toBe(
    'desk\n  admins  only desk\n          → meshwork invite --admin\n\nAll is well. Lines with → are advice.',
  );
});

test('`doctor` breaks long texts between words, but no command', () => {
  const lines = doctorView(CHECKS, 26, (_colour, text) => text).split('\n');
  expect(lines.slice(2, 5)).toEqual([
    '! disk  is nearly full: 1',
    '        MiB free',
    '        → meshwork workspaces rm',
  ]);
});
