// Tells whether a line leaves its shell as plain as it found it. Only then is it known that a name is
// a program, and that nothing in the line can tell whether meshwork has added commands to it.
import type { Command as SimpleCommand, ParsedScript } from 'unbash';
import { wordSet } from '../../../util/index.ts';
import { classOfSourced } from '../classes/class-by-operands.ts';
import { isBuiltin } from '../tools/needed-tools.ts';
import { nodesOf, readWord } from './shell-line.ts';

/** These builtins run no further code, and neither show nor change how the shell runs commands. */
const PLAIN_BUILTINS =
  wordSet(`: [ break cd continue echo exit export false kill popd printf pushd pwd read test true
  type ulimit umask unset wait`);
const PLAIN_OPTION = /^(?:[-+][Eeoux]+|errexit|nounset|pipefail|xtrace)$/;
/** These variables tell of the shell's last command, or of its subshells. */
const TELLING_VARIABLE = /\$\{?(?:_\b|BASH_(?:COMMAND|SUBSHELL|EXECUTION_STRING))/;

export function keepsShellPlain(line: string, script: ParsedScript): boolean {
  if (TELLING_VARIABLE.test(line)) return false;
  return nodesOf(script).every(({ node }) =>
    node.type === 'Command' ? isPlain(node) : node.type !== 'Function',
  );
}

/** Whether a command starts a program, provided that its line keeps the shell plain. */
export function startsProgram({ name }: SimpleCommand): boolean {
  if (name === undefined) return false;
  const { text, dynamic } = readWord(name);
  return text.includes('/') || (!dynamic && !isBuiltin(text));
}

function isPlain(command: SimpleCommand): boolean {
  if (command.name === undefined || startsProgram(command)) return true;

  const name = readWord(command.name).text;
  const args = command.args.map(readWord);
  switch (name) {
    case 'set':
      return args.length > 0 && args.every(({ text }) => PLAIN_OPTION.test(text));
    case 'command':
      return args[0]?.text === '-v';
    case 'source':
    case '.':
      return classOfSourced(args)?.class === 'light';
    default:
      return PLAIN_BUILTINS.has(name);
  }
}
