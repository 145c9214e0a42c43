import { expect, it } from 'vitest';
import {
  APPENDED_WORDS,
  withoutServers,
  withPlaces,
} from '../../../../../src/commands/rules/environment/server-tools.ts';

it("the environment of a job leaves out what leads to a submitter's servers", () => {
  const variables = { SCCACHE_SERVER_PORT: '4300', NX_DAEMON: 'true', GRADLE_OPTS: '-Xmx1g' };
  expect(withoutServers(variables)).toEqual({ GRADLE_OPTS: '-Xmx1g' });
});

it('the environment of a job keeps what turns a server off', () => {
  expect(withoutServers({ TURBO_DAEMON: 'false' })).toEqual({ TURBO_DAEMON: 'false' });
});

it.each([
  { before: '', left: {} },
  { before: '-Xmx1g ', left: { GRADLE_OPTS: '-Xmx1g' } },
])(
  'a command that is submitted within a view loses the words that the view has appended to its options $before',
  ({ before, left }) => {
    const own = '/proc/7/cwd';
    const words = APPENDED_WORDS.map(([, text]) =>
      withPlaces(text, { own, kept: '', port: '' }),
    ).join(' ');
    expect(withoutServers({ MW_VIEW: own, GRADLE_OPTS: before + words })).toEqual(left);
  },
);
