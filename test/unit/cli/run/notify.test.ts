import { describe, expect, it } from 'vitest';
import { notificationFor, notifyAfter } from '../../../../src/cli/run/notify.ts';
import type { ApiClient } from '../../../../src/client/api-client.ts';

interface Ended {
  readonly afterMs: number;
  readonly code?: number;
  readonly isTTY?: boolean;
  readonly notify?: boolean;
  /** As the daemon's settings say; null: no daemon runs. */
  readonly setting?: boolean | null;
}

/** What is written to the terminal after a command. */
async function written({
  afterMs,
  code = 0,
  isTTY = true,
  notify,
  setting = null,
}: Ended): Promise<string> {
  let text = '';
  let nowMs = 0;
  const api = {
    call: async () => ({ notify: setting }),
    close: () => undefined,
  } as unknown as ApiClient;
  const connect = (): Promise<ApiClient> =>
    setting === null ? Promise.reject(new Error('none')) : Promise.resolve(api);
  const ran = await notifyAfter(
    { connect, words: ['npm', 'test'], notify },
    async () => {
      nowMs += afterMs;
      return code;
    },
    { isTTY, write: (piece: string) => (text += piece) !== '' } as NodeJS.WriteStream,
    () => nowMs,
  );
  expect(ran).toBe(code);
  return text;
}

describe('the bell', () => {
  it.each<Ended & { when: string }>([
    { when: 'asked for', afterMs: 60_000, notify: true },
    { when: 'as the settings say', afterMs: 60_000, setting: true },
    { when: 'after a failure', afterMs: 60_000, notify: true, code: 1 },
  ])('the bell rings at the end of a job: $when', async (ended) =>
    expect((await written(ended)).at(-1)).toBe('\u0007'),
  );

  it.each<Ended & { when: string }>([
    { when: 'it took less than a minute', afterMs: 59_999, notify: true },
    { when: 'nobody asked for it', afterMs: 60_000, setting: false },
    { when: 'nobody asked for it, and no daemon runs', afterMs: 60_000 },
    { when: '--no-notify', afterMs: 60_000, setting: true, notify: false },
    { when: 'stderr is no terminal', afterMs: 60_000, notify: true, isTTY: false },
    { when: 'Ctrl-C ended it', afterMs: 60_000, notify: true, code: 130 },
  ])('the bell is silent at the end of a job: $when', async (ended) =>
    expect(await written(ended)).toBe(''),
  );
});

it.each([
  { env: { TERM: 'xterm-kitty' }, text: '\u001B]99;o=unfocused;meshwork: done\u001B\\' },
  {
    env: { TERM: 'xterm-256color', TERM_PROGRAM: 'iTerm.app' },
    text: '\u001B]9;meshwork: done\u001B\\',
  },
  { env: { TERM: 'foot' }, text: '\u001B]777;notify;meshwork;done\u001B\\' },
  { env: { TERM: 'xterm-256color' }, text: '' },
  { env: { TERM: 'tmux-256color', TERM_PROGRAM: 'tmux', TMUX: '/tmp/x' }, text: '' },
])('a terminal with $env gets a notification in the form that it shows, if any', ({ env, text }) =>
  expect(notificationFor(env, 'done')).toBe(text),
);
