import { spawnSync } from 'node:child_process';

/** How a job's terminal begins, as far as users set it otherwise and stty(1) of Linux and macOS name it alike. */
const NEW_KEYS = 'intr=^C quit=^\\ erase=^? kill=^U eof=^D start=^Q stop=^S susp=^Z werase=^W lnext=^V'.split(' ');
const NEW_FLAGS = '-iutf8 icrnl ixon -ixoff ixany echo echoe echok echoctl echoke iexten -noflsh -tostop'.split(' ');

/** The arguments of `stty` that make a job's terminal like the one that `stty -a` has described. */
export function sttyWordsOf(settings: string): string[] {
  const keys = [...settings.matchAll(/(\w+) = (\^[?-_]|<undef>|[!-~]);/g)].flatMap(([, name = '', key = '']) => {
    const usual = NEW_KEYS.find((one) => one.startsWith(`${name}=`));
    return usual === undefined || usual === `${name}=${key}` ? [] : [name, key === '<undef>' ? 'undef' : key];
  });
  const present = settings.split(/\s+/);
  const opposites = NEW_FLAGS.map((flag) => (flag.startsWith('-') ? flag.slice(1) : `-${flag}`));
  return [...keys, ...opposites.filter((flag) => present.includes(flag))];
}

/** The same for the terminal at stdin. There are none if stdin is no terminal, or `stty` is missing. */
export function ownSttyWords(): string[] {
  const env = { ...process.env, LC_ALL: 'C' };
  const { status, stdout } = spawnSync('stty', ['-a'], { stdio: ['inherit', 'pipe', 'ignore'], env, encoding: 'utf8' });
  return status === 0 ? sttyWordsOf(stdout) : [];
}
