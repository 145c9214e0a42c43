import { expect, it } from 'vitest';
import { sttyWordsOf } from '../../../../src/cli/run/terminal-settings.ts';

it.each([
  ['intr = ^C; quit = ^\\; erase = ^?; eol = <undef>;\nmin = 1; icrnl ixon -iutf8\nisig echo', []],
  [
    'erase = ^H; stop = <undef>; kill = @;\n-ixon iutf8 -icanon',
    ['erase', '^H', 'kill', '@', 'stop', 'undef', 'iutf8', '-ixon'].toSorted(),
  ],
  ['lflags: icanon -echok\niflags: iutf8\ncchars: dsusp = ^Y; status = ^T;', ['-echok', 'iutf8']],
])(
  'of the terminal settings %j, those are passed on that a new terminal lacks',
  (settings, words) => {
    expect(sttyWordsOf(settings).toSorted()).toEqual(words);
  },
);
