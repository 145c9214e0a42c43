import { expect, it } from 'vitest';
import { sttyWordsOf } from '../../../../src/cli/run/terminal-settings.ts';

it.each([
  {
    what: 'the usual settings',
    settings:
      'intr = ^C; quit = ^\\; erase = ^?; eol = <undef>;\nmin = 1; icrnl ixon -iutf8\nisig echo',
    words: [],
  },
  {
    what: 'other keys and flags',
    settings: 'erase = ^H; stop = <undef>; kill = @;\n-ixon iutf8 -icanon',
    words: ['erase', '^H', 'kill', '@', 'stop', 'undef', 'iutf8', '-ixon'],
  },
  {
    what: 'the form of macOS',
    settings: 'lflags: icanon -echok\niflags: iutf8\ncchars: dsusp = ^Y; status = ^T;',
    words: ['-echok', 'iutf8'],
  },
])(
  'of a terminal with $what, the settings are passed on that a new terminal lacks',
  ({ settings, words }) => {
    expect(sttyWordsOf(settings).toSorted()).toEqual(words.toSorted());
  },
);
