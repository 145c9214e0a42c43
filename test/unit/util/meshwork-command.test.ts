import { afterEach, expect, test } from 'vitest';
import { setCommandHome, cliCommand } from '../../../src/util/meshwork-command.ts';

afterEach(() => setCommandHome(null));

test('a suggested command acts on the node that suggests it, wherever its home is', () => {
  expect(cliCommand('restart')).toBe('meshwork restart');
  setCommandHome("'/srv/second node'");
  expect(cliCommand('secrets send .env')).toBe(
    "meshwork secrets send .env --home '/srv/second node'",
  );
});
