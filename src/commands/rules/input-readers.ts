// Finds a command that plainly reads the stdin of its line. With an empty input such a command
// passes, and has done harm or nothing: `cat > conf` empties the file, and `bash` runs no step.
import type { Redirection, SyntaxNode } from 'unbash';
import { itemsBefore } from '../../util/index.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import { type Invocation, type Step, walkCommand } from './shell/command-walk.ts';
import { seeThroughWrappers, SHELLS } from './shell/inner-commands.ts';

const STDIN_FILES: readonly string[] = ['/dev/stdin', '/dev/fd/0'];
/** Long options alone count, since `cat -v` and `bash -h` read their input. */
const ONLY_PRINTS: readonly string[] = ['--help', '--version', '-help', '-version'];
/** With these options of its own, fish prints a text or runs a line. */
const FISH_READS_NOTHING = /^-[hv]$|^--command=/;
/** No word of a command holds a NUL, so this text can't be the line after `-c`. */
const NO_WORD = '\0';

/**
 * The name of the first `tee`, `cat` without files or shell without a script whose stdin is that of
 * the whole command; null if there is none.
 */
export function readerOfInput(command: Command): string | null {
  return callsWithOuterInput(walkCommand(command).course).find(readsInput)?.name ?? null;
}

/** The calls within a step that get the step's own stdin. */
function callsWithOuterInput({ node, calls, steps }: Step): Invocation[] {
  if (node !== null && hasOtherInput(node)) return [];
  const withSameInput =
    node?.type === 'Pipeline' ? steps.slice(0, 1) : itemsBefore(steps, replacesShellsInput);
  return [...calls, ...withSameInput.flatMap(callsWithOuterInput)];
}

/** `exec < file` gives the steps after it another input. */
function replacesShellsInput({ node, steps }: Step): boolean {
  if (node?.type === 'Statement')
    return node.background !== true && steps.some(replacesShellsInput);
  return node?.type === 'Command' && node.name?.value === 'exec' && hasOtherInput(node);
}

function hasOtherInput(node: SyntaxNode): boolean {
  switch (node.type) {
    case 'Command':
    case 'Redirected':
      return node.redirects.some(replacesStdin);
    case 'ProcessSubstitution':
      return node.operator === '>';
    // The walk has the body again at each call, and the input there counts.
    case 'Function':
      return true;
    default:
      return false;
  }
}

function replacesStdin(redirection: Redirection): boolean {
  const { descriptor, operator } = redirection;
  const isOfStdin =
    descriptor === undefined || (descriptor.type === 'FileDescriptor' && descriptor.value === 0);
  const file = redirection.type === 'Redirect' ? redirection.target?.value : undefined;
  return isOfStdin && operator.startsWith('<') && !STDIN_FILES.includes(file ?? '');
}

function readsInput(call: Invocation): boolean {
  const words = call.args.map(({ text }) => text);
  // `xargs` adds files to the words, and keeps the input for itself.
  if (call.pathsFromInput !== null || words.some((word) => ONLY_PRINTS.includes(word)))
    return false;

  const name = canonicalName(call.name);
  if (name === 'tee') return true;
  if (name !== 'cat') return SHELLS.has(name) && isShellWithoutScript(call);

  const files = words.filter((word) => !/^-./.test(word));
  return files.length === 0 || files.some((file) => file === '-' || STDIN_FILES.includes(file));
}

/** Such a shell is the one that would run a here-document. */
function isShellWithoutScript({ name, args }: Invocation): boolean {
  if (name === 'fish' && args.some(({ text }) => FISH_READS_NOTHING.test(text))) return false;

  // A lone `-` only ends the options, so a script may follow it.
  const words = args.filter(({ text }) => text !== '-');
  const { argvs, lines } = seeThroughWrappers(name, words, { isPiped: false, hereDoc: NO_WORD });
  return lines.includes(NO_WORD) || STDIN_FILES.includes(argvs[0]?.[0]?.text ?? '');
}
