import { afterEach, expect, test } from 'vitest';
import { nameOwnHome, ownCommand } from '../../../src/util/meshwork-command.ts';

afterEach(() => nameOwnHome(null));

test('a suggested command acts on the node that suggests it, wherever its home is', () => {
  expect(ownCommand('restart')).toBe('meshwork restart');
  nameOwnHome("'/srv/second node'");
  expect(ownCommand('secrets send .env')).toBe("meshwork secrets send .env --home '/srv/second node'");
});
