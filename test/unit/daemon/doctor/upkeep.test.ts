import { expect, it } from 'vitest';
import { localeFindings, upkeepFindings } from '../../../../src/daemon/doctor/upkeep.ts';
import type { Upkeep } from '../../../../src/protocol/mesh/upkeep.ts';

const WELL: Upkeep = {
  account: 'ada',
  life: 'from_boot',
  missing_groups: [],
  outdated_manager: null,
  sleep_refusal: null,
  os: 'linux',
  locales: ['C', 'C.utf8', 'POSIX'],
};

const findingsOf = (upkeep: Partial<Upkeep>) =>
  upkeepFindings({ ...WELL, ...upkeep }, (words) => `meshwork ${words}`);
const faultsOf = (upkeep: Partial<Upkeep>): string[] =>
  findingsOf(upkeep).flatMap(({ ok, name, remedy }) => (ok ? [] : `${name}: ${remedy}`));

it.each(['from_boot', 'from_login_at_screen', 'by_hand', 'by_hand_until_logout'] as const)(
  'a node whose life is %s has no fault',
  (life) => {
    expect(faultsOf({ life })).toEqual([]);
  },
);

it.each<[string, Partial<Upkeep>, RegExp]>([
  [
    'a service without lingering',
    { life: 'not_lingering' },
    /^service: sudo loginctl enable-linger ada$/,
  ],
  ['a service that is not enabled', { life: 'not_enabled' }, /^service: meshwork service install$/],
  [
    'a node that a logout kills',
    { life: 'killed_at_logout' },
    /^service: meshwork service install$/,
  ],
  ['a group that jobs lack', { missing_groups: ['docker'] }, /^groups: meshwork restart$/],
  [
    'a group that the manager of the service lacks',
    { missing_groups: ['docker'], outdated_manager: 1000 },
    /^groups: sudo systemctl restart user@1000\.service$/,
  ],
  [
    'a refused lock against sleep',
    { sleep_refusal: 'Access denied' },
    /^sleep: echo 'polkit.*"ada"/,
  ],
])('%s is a fault with a remedy', (_, upkeep, fault) => {
  expect(faultsOf(upkeep)).toEqual([expect.stringMatching(fault)]);
});

it('a node that was started by hand gets only advice on groups and sleep', () => {
  const flawed = { missing_groups: ['docker'], sleep_refusal: 'Access denied' };
  expect(findingsOf({ ...flawed, life: 'by_hand' }).slice(1)).toMatchObject([
    { name: 'groups', ok: true, remedy: expect.any(String) as string },
    { name: 'sleep', ok: true, remedy: expect.any(String) as string },
  ]);
});

it('a locale that a peer lacks is named, with the command that installs it', () => {
  expect(localeFindings(WELL, { LANG: 'de_DE.utf8' })).toMatchObject([
    {
      found: expect.stringContaining('de_DE.utf8'),
      remedy: 'sudo localedef -i de_DE -f UTF-8 de_DE.utf8 && meshwork restart',
    },
  ]);
});
