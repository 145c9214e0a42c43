// Programs at a real terminal.
import { stripVTControlCharacters } from 'node:util';
import { spawn } from '@lydell/node-pty';
import { check } from './programs.mjs';

/** A question ends with its choices or a colon, and leaves the cursor on its line. */
const QUESTION_END = /(?:\[y\/n\]|:) $/i;
const DIALOG_MS_MAX = 10 * 60_000;

/** @param host of a testbed */
export function startAtTerminal(host, words, cwd) {
  const [file, ...args] = [...host.prefix, ...words];
  const env = Object.fromEntries(
    Object.entries(host.env).filter(([, value]) => value !== undefined),
  );
  return spawn(file, args, { cols: 200, cwd, env });
}

/**
 * Runs a program that must succeed, and presses Enter at each of its questions.
 * @returns what the terminal has shown
 */
export async function runWithDefaults({ here, programs }, words, cwd) {
  const terminal = startAtTerminal(here, words, cwd);
  const { promise: ended, resolve } = Promise.withResolvers();
  const timer = setTimeout(() => terminal.kill(), DIALOG_MS_MAX);
  let isRunning = true;
  terminal.onExit(({ exitCode, signal }) => {
    isRunning = false;
    clearTimeout(timer);
    resolve(signal > 0 ? `signal ${signal}` : exitCode);
  });
  programs.closeAtEnd({ close: () => isRunning && terminal.kill() });

  let shown = '';
  let sinceAnswer = '';
  terminal.onData((text) => {
    shown += text;
    sinceAnswer += text;
    if (!QUESTION_END.test(stripVTControlCharacters(sinceAnswer))) return;
    sinceAnswer = '';
    terminal.write('\r');
  });

  const code = await ended;
  const screen = stripVTControlCharacters(shown).replaceAll('\r', '');
  check(code === 0, `${words.join(' ')} ended with ${code}: ${screen}`);
  return screen;
}
