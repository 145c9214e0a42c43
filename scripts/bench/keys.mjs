// Types into `meshwork shell` at a terminal.
import { setTimeout as delay } from 'node:timers/promises';
import { until } from './programs.mjs';
import { startAtTerminal } from './terminal.mjs';
import { meshwork } from './testbed.mjs';

/** A fast typist's. */
const PAUSE_MS = 50;

/** @returns for each key the milliseconds until the shell of the other node has shown it */
export async function echoTimes({ here, path }, count) {
  const terminal = startAtTerminal(here, meshwork('shell', '--no-sync', 'there'), path());
  let shown = '';
  let shownAtMs = 0;
  terminal.onData((text) => {
    shown += text;
    shownAtMs = performance.now();
  });
  const type = async (keys, expected) => {
    shown = '';
    const began = performance.now();
    terminal.write(keys);
    await until(`the shell to show ${expected}`, () => shown.includes(expected));
    const ms = shownAtMs - began;
    await delay(PAUSE_MS);
    return ms;
  };
  try {
    // The keys are kept out of the user's history.
    await type(' unset HISTFILE; echo "at $MESHWORK_HOME."\r', `at ${path('there')}.`);
    await until('the prompt', () => performance.now() - shownAtMs > 10 * PAUSE_MS);
    const times = [];
    await type('printf %s ', '%s');
    while (times.length < count) times.push(await type('x', 'x'));
    await type(' | wc -c\r', `${count}\r`);
    return times;
  } finally {
    terminal.kill();
  }
}
