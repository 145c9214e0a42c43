// Wraps a command in a small /bin/sh script, so that setup lines can run in its process before it
// starts.
import FIND_PROGRAM from './find-program.sh' with { type: 'text' };
import FIND_SHELL from './find-shell.sh' with { type: 'text' };
import { fillScript, quoted } from './shell-text.ts';

type Command =
  | { readonly kind: 'line'; readonly line: string }
  | { readonly kind: 'argv'; readonly argv: readonly string[] };

/**
 * Matches the variables of macOS's dynamic loader, which the system strips when it starts /bin/sh,
 * bash or env.
 */
export const isDyldVariable = (name: string): boolean => /^DYLD_\w+$/.test(name);

/** Dash drops variables with unusual names, such as exported functions. */
const isDropped = (name: string): boolean => !/^[A-Za-z_]\w*$/.test(name) || isDyldVariable(name);

const nameOf = (variable: string): string => variable.split('=')[0] ?? '';

/** Variables that a shell may drop, as NAME=VALUE. */
export const droppedByShell = (env: Readonly<Record<string, string | undefined>>): string[] =>
  Object.keys(env).flatMap((name) => (isDropped(name) ? `${name}=${env[name]}` : []));

const LOOKS_LIKE_OPTION = /^[-+]/;

interface ShellSteps {
  /** Lines that run before the program is searched. */
  readonly first?: readonly string[];
  /** Lines that run just before `exec`, when the shell needs no further process or descriptor. */
  readonly last?: readonly string[];
  /**
   * Variables for the command, as NAME=VALUE. Only those that a shell drops go through env(1): an
   * early one of the Rust coreutils stays as the parent, and dies of the command's signals.
   */
  readonly carried?: readonly string[];
}

/** The argv of a /bin/sh that runs some lines and then becomes the command, under the same pid. */
export function wrapInShell(
  command: Command,
  { first = [], last = [], carried = [] }: ShellSteps,
): string[] {
  const isLine = command.kind === 'line';
  // The shell that runs a line would lose the loader's variables again, so the line itself sets
  // them.
  const exports = carried.flatMap((one) =>
    isDyldVariable(nameOf(one)) ? `export ${quoted(one)}; ` : [],
  );
  const words = isLine
    ? [...(LOOKS_LIKE_OPTION.test(command.line) ? ['--'] : []), exports.join('') + command.line]
    : command.argv;
  // env(1) would take a program with `=` in its name for a further variable, so it starts a
  // `nice` that changes nothing, which then starts the program.
  const guard = !isLine && words[0]?.includes('=') === true ? 'nice -n 0 ' : '';
  // Each variable is an argument of its own, since one argument may have only 128 KiB.
  const dropped = carried.filter((one) => isDropped(nameOf(one)));
  const kept = carried.filter((one) => !dropped.includes(one));
  const envPrefix =
    dropped.length === 0
      ? ''
      : `/usr/bin/env -- ${dropped.map((_, at) => `"$mw_${at}" `).join('')}${guard}`;
  const script = [
    ...kept.map(() => 'export "$1"; shift'),
    ...dropped.map((_, at) => `mw_${at}=$1; shift`),
    ...first,
    fillScript(isLine ? FIND_SHELL : FIND_PROGRAM),
    ...last,
    `exec ${envPrefix}"$@"`,
  ];
  return ['/bin/sh', '-c', script.join('\n'), 'sh', ...kept, ...dropped, ...words];
}
