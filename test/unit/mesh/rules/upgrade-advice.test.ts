import { expect, test } from 'vitest';
import { upgradeAdvice, type VersionedNode } from '../../../../src/mesh/rules/upgrade-advice.ts';
import { PROTOCOL } from '../../../../src/protocol/version.ts';

const PLAIN = { isSelf: false, isAdmin: false, isCluster: false };
const DESK: VersionedNode = { ...PLAIN, name: 'desk', version: '2.0.0', protocol: PROTOCOL };
const ADMIN = { ...DESK, name: 'boss', isAdmin: true };
const OLD = { ...PLAIN, name: 'tower', version: '1.9.0', protocol: PROTOCOL - 1 };
const NEW = { ...PLAIN, name: 'tower', version: '3.0.0', protocol: PROTOCOL + 1 };

test.each<[string, VersionedNode, VersionedNode, string]>([
  ['an admin upgrades an older node', ADMIN, OLD, 'meshwork upgrade tower'],
  ['another node is sent to an admin', DESK, OLD, 'on boss: meshwork upgrade tower'],
  [
    'a cluster is upgraded by hand',
    ADMIN,
    { ...OLD, isCluster: true },
    'on tower: meshwork restart',
  ],
  [
    'a node that is too old for a link is upgraded by hand',
    ADMIN,
    { ...OLD, protocol: 13, isAdmin: true },
    'on tower: meshwork restart',
  ],
  [
    'a newer admin upgrades this node',
    DESK,
    { ...NEW, isAdmin: true },
    'on tower: meshwork upgrade desk',
  ],
  ['without a newer admin, this node gets the package by hand', DESK, NEW, 'meshwork restart'],
  ['an older admin passes the package on', ADMIN, NEW, 'meshwork upgrade'],
  [
    'an older version of this protocol is upgraded',
    ADMIN,
    { ...OLD, protocol: PROTOCOL },
    'meshwork upgrade tower',
  ],
])('%s', (_, reader, other, remedy) => {
  expect(upgradeAdvice(reader, other, [ADMIN, other]).remedy).toBe(remedy);
});

test('a reader at the older node is told that', () => {
  expect(upgradeAdvice(DESK, NEW, []).text).toBe(
    'has the newer version 3.0.0, so this node needs an upgrade before the two can run commands together: install meshwork 3.0.0 here, and run `meshwork restart`',
  );
});

test('a node that is too old for a link is also told the way through ssh', () => {
  expect(upgradeAdvice(ADMIN, { ...OLD, protocol: 13 }, []).text).toMatch(
    /install meshwork 2\.0\.0 on tower, and run `meshwork restart` there\. .*`meshwork add USER@tower`/,
  );
});
