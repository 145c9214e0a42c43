// Reads how the user's terminal differs from a new one, so that a job's terminal can be set alike.
import { spawnSync } from 'node:child_process';

/**
 * Defaults of a job's terminal, for the settings that users change and that stty(1) names alike on
 * Linux and macOS.
 */
const NEW_KEYS = [
  'intr=^C',
  'quit=^\\',
  'erase=^?',
  'kill=^U',
  'eof=^D',
  'start=^Q',
  'stop=^S',
  'susp=^Z',
  'werase=^W',
  'lnext=^V',
];
const NEW_FLAGS = [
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
  const keys = [...settings.matchAll(/(\w+) = (\^[?-_]|<undef>|[!-~]);/g)].flatMap(
    ([, name = '', key = '']) => {
      const usual = NEW_KEYS.find((one) => one.startsWith(`${name}=`));
      return usual === undefined || usual === `${name}=${key}`
        ? []
        : [name, key === '<undef>' ? 'undef' : key];
    },
  );
  const present = settings.split(/\s+/);
  const opposites = NEW_FLAGS.map((flag) => (flag.startsWith('-') ? flag.slice(1) : `-${flag}`));
  return [...keys, ...opposites.filter((flag) => present.includes(flag))];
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
