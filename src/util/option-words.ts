// Reads and edits the options of other programs, where the last of two equal options counts.

/** Divides a program's arguments at the first `--`, with which `rest` begins. */
export function divideArguments(args: readonly string[]): { own: string[]; rest: string[] } {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  return { own: args.slice(0, end), rest: args.slice(end) };
}

/**
 * The last value of an option before `--`, as in `--partition=a`, `-p a` or `-pa`.
 * @param names its long name, and its letter if it has one
 */
export function optionIn(args: readonly string[], ...names: readonly string[]): string | undefined {
  const { own } = divideArguments(args);
  const values = own.flatMap((word, at) => {
    if (names.includes(word)) return own[at + 1] ?? [];
    const prefix = names
      .map((name) => (name.startsWith('--') ? `${name}=` : name))
      .find((one) => word.startsWith(one));
    return prefix === undefined ? [] : word.slice(prefix.length);
  });
  return values.at(-1);
}

/**
 * Leaves out options, each with its value.
 * @param names matches the name of an option that takes a value
 */
export function withoutOptions(words: readonly string[], names: RegExp): string[] {
  return words.filter(
    (word, at) => !names.test(word.replace(/=.*/s, '')) && !names.test(words[at - 1] ?? ''),
  );
}
