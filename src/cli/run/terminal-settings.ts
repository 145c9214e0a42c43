// Reads how the user's terminal differs from a new one, so that a job's terminal can be set alike.
import { spawnSync } from 'node:child_process';

/**
 * Defaults of a job's terminal, for the settings that users change and that stty(1) names alike on
 * Linux and macOS.
 */
const DEFAULT_KEYS: ReadonlyMap<string, string> = new Map([
  ['intr', '^C'],
  ['quit', '^\\'],
  ['erase', '^?'],
  ['kill', '^U'],
  ['eof', '^D'],
  ['start', '^Q'],
  ['stop', '^S'],
  ['susp', '^Z'],
  ['werase', '^W'],
  ['lnext', '^V'],
]);
const DEFAULT_FLAGS = [
  '-iutf8',
  'icrnl',
  'ixon',
  '-ixoff',
  'ixany',
  'echo',
  'echoe',
  'echok',
  'echoctl',
  'echoke',
  'iexten',
  '-noflsh',
  '-tostop',
];

/** The arguments of `stty` that make a job's terminal like the one that `stty -a` has described. */
export function sttyWordsOf(settings: string): string[] {
  return [...changedKeys(settings), ...changedFlags(settings)];
}

/** Matches a key as `stty -a` prints it, such as `erase = ^H;`. */
const KEY_SETTING = /(\w+) = (\^[?-_]|<undef>|[!-~]);/g;

function changedKeys(settings: string): string[] {
  return [...settings.matchAll(KEY_SETTING)].flatMap(([, name = '', key = '']) => {
    const usual = DEFAULT_KEYS.get(name);
    if (usual === undefined || usual === key) return [];
    return [name, key === '<undef>' ? 'undef' : key];
  });
}

function changedFlags(settings: string): string[] {
  const present = settings.split(/\s+/);
  const opposites = DEFAULT_FLAGS.map((flag) =>
    flag.startsWith('-') ? flag.slice(1) : `-${flag}`,
  );
  return opposites.filter((flag) => present.includes(flag));
}

/**
 * The `stty` arguments that copy the terminal at stdin; none if stdin is no terminal, or `stty` is
 * missing.
 */
export function ownSttyWords(): string[] {
  const env = { ...process.env, LC_ALL: 'C' };
  const { status, stdout } = spawnSync('stty', ['-a'], {
    stdio: ['inherit', 'pipe', 'ignore'],
    env,
    encoding: 'utf8',
  });
  return status === 0 ? sttyWordsOf(stdout) : [];
}
