import { afterEach, expect, test } from 'vitest';
import { setCommandHome, cliCommand } from '../../../src/util/meshwork-command.ts';

afterEach(() => setCommandHome(null));

test('a command that a node with the default home suggests has no --home', () => {
  expect(cliCommand('restart')).toBe('meshwork restart');
});

test('a command that a node with another home suggests names that home', () => {
  setCommandHome("'/srv/second node'");
  expect(cliCommand('secrets send .env')).toBe(
    "meshwork secrets send .env --home '/srv/second node'",
  );
});
