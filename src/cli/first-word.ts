// This file is part of dist/cli.js, which Node.js compiles at each start, so it imports nothing.

/**
 * These commands must start quickly. They must not `import()` our own files, since their bundle
 * leaves such files out. The exceptions are `map`, a `run` that drops its input and the job of
 * `run --split`, which get other bundles that include the shell parser.
 */
export const QUICK = [
  'run',
  'map',
  'explain',
  'jobs',
  'logs',
  'wait',
  'cancel',
  'status',
  'shims',
  '--version',
];

export const runsDaemon = (words: readonly string[]): boolean =>
  firstWord(words) === 'up' && words.includes('--foreground');

/** Whether it may be `run --on all` or `--background`. Such words of the command only cost time. */
export const mayDropInput = (words: readonly string[]): boolean =>
  firstWord(words) === 'run' &&
  words.some((word, at) =>
    /^--(?:on=all|background)$/i.test(word === '--on' ? `--on=${words[at + 1]}` : word),
  );

/**
 * Finds the command's name, which may follow `--home DIR` and `--json`. `--version` is one only as
 * the last word.
 */
export function firstWord([word = '', ...rest]: readonly string[]): string {
  if (word === '--home') return firstWord(rest.slice(1));
  if (word === '--json' || word.startsWith('--home=')) return firstWord(rest);
  return word === '--version' && rest.length > 0 ? '' : word;
}
