// This file is part of dist/cli.js, which Node.js compiles at each start, so it imports nothing.

/**
 * These commands must start quickly. They must not use `import()` of our own files, since their build leaves such files
 * out. Only `map` and `run --split` do, which get builds with the shell's parser.
 */
export const QUICK = ['run', 'map', 'explain', 'jobs', 'logs', 'wait', 'cancel', 'status', 'shims', '--version'];

/** Whether the words run the daemon in this process. */
export const runsDaemon = (words: readonly string[]): boolean =>
  firstWord(words) === 'up' && words.includes('--foreground');

/**
 * Finds the name of the command, which may follow `--home DIR` and `--json`. `--version` counts as a command only if no
 * word follows it.
 */
export function firstWord([word = '', ...rest]: readonly string[]): string {
  if (word === '--home') return firstWord(rest.slice(1));
  if (word === '--json' || word.startsWith('--home=')) return firstWord(rest);
  return word === '--version' && rest.length > 0 ? '' : word;
}
