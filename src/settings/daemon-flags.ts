import type { Home } from './home-paths.ts';

/**
 * A small young generation is collected often, which frees relayed buffers before they add up to
 * the heap's limit. With 4 MB, full collections cost a forwarded port a third of its rate. It also
 * saves memory during a sync (measured).
 */
const YOUNG_SPACE = '--max-semi-space-size=1';
/**
 * First limit of the heap, in MB. About 25 MB of it are live. With 48, a first copy takes 7 % more
 * processor time and 20 MB less memory, and 128 gains nothing further (measured).
 */
const OLD_SPACE = '--initial-old-space-size=80';
/**
 * Without this, V8 lets the heap grow to four times its live size: 60 MB after 2,000 jobs
 * (measured).
 */
const GROWTH = '--heap-growing-percent=60';
/**
 * V8 counts buffers as part of the heap until they are swept. If another thread does that later,
 * relayed output seems to fill the heap, and causes up to ten times as many full collections
 * (measured).
 */
const SWEEPING = '--no-concurrent-array-buffer-sweeping';
export const V8_FLAGS: readonly string[] = [YOUNG_SPACE, OLD_SPACE, GROWTH, SWEEPING];
/** The service files of all releases up to 2.0.0 have these, and are recognised by them. */
export const EARLIER_V8_FLAGS: readonly string[] = [
  '--max-semi-space-size=1',
  '--initial-old-space-size=48',
  '--heap-growing-percent=60',
  '--no-concurrent-array-buffer-sweeping',
];
/**
 * Without this, glibc keeps freed memory for each of a dozen threads: 10 to 20 MB after a large
 * project (measured).
 */
export const MALLOC_ARENAS = { name: 'MALLOC_ARENA_MAX', value: '2' } as const;

/**
 * What Node.js is given to run a daemon, by `up` or by the system's service manager, after those of
 * V8_FLAGS that it accepts.
 */
export function daemonArguments(cliPath: string, home: Home, flags: readonly string[]): string[] {
  return [cliPath, '--home', home.path, 'up', '--foreground', ...flags];
}

export function settingsOfEnv(env: NodeJS.ProcessEnv): Record<string, string> {
  const ours = Object.entries(env).filter(([name]) => name.startsWith('MESHWORK_'));
  return Object.fromEntries(
    ours.flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  );
}

/**
 * Options of which only the last occurrence counts. For `--label`, the last occurrence of each key
 * counts.
 */
const SINGLE_VALUE_FLAGS: readonly string[] = ['--name', '--listen', '--slots'];
/** These take no value, and set the same thing. */
const MDNS_FLAGS: readonly string[] = ['--mdns', '--no-mdns'];

/**
 * Merges the options of an earlier `up` and of a later one, which wins. `--peer` and labels of
 * other keys add up.
 */
export function mergedFlags(earlier: readonly string[], later: readonly string[]): string[] {
  const merged = new Map<string, readonly string[]>();
  for (const option of optionsIn([...earlier, ...later])) {
    const key = keyOf(option);
    // A repeated option keeps its place, and a changed one goes to the end.
    if (merged.get(key)?.join(' ') !== option.join(' ')) merged.delete(key);
    merged.set(key, option);
  }
  return [...merged.values()].flat();
}

/** Groups words into options, each with its value if it takes one. */
export function optionsIn(words: readonly string[]): string[][] {
  const unread = [...words];
  const options: string[][] = [];
  while (unread.length > 0) {
    const takesValue = !MDNS_FLAGS.includes(unread[0] ?? '');
    options.push(unread.splice(0, takesValue ? 2 : 1));
  }
  return options;
}

/** Options with the same key replace each other. */
function keyOf([flag = '', value = '']: readonly string[]): string {
  if (MDNS_FLAGS.includes(flag)) return '--mdns';
  if (SINGLE_VALUE_FLAGS.includes(flag)) return flag;
  return `${flag} ${flag === '--label' ? value.split('=')[0] : value}`;
}
