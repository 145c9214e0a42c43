// Finds a command that seems to need the stdin of its line. With an empty input such a command
// passes, and has done harm or nothing: `cat > conf` empties the file, and `bash` runs no step.
import type { Redirection, SyntaxNode } from 'unbash';
import { byNames, itemsBefore, wordSet } from '../../util/index.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { wordsWrittenBy } from './disk-writes.ts';
import { type Invocation, type Step, type Walk, walkCommand } from './shell/command-walk.ts';
import { seeThroughWrappers, SHELLS } from './shell/inner-commands.ts';

const STDIN_FILES: readonly string[] = ['/dev/stdin', '/dev/fd/0', '/proc/self/fd/0'];
/** Targets of output that are no files: descriptors, streams and `>(…)`. */
const NO_FILE = /^(?:\d*-?|\/dev\/(?:null|stdout|stderr|tty|fd\/\d+)|>\(.*)$/s;
/** These read stdin, unless they have more operands than this. */
const FILTERS = byNames({ 'base64 gzip gunzip zcat xz sort': 0, 'sed awk jq grep': 1, tr: 2 });
/** Their options or their script may do without an input, as in `jq -n` and awk's `BEGIN`. */
const SCRIPTED = wordSet('sed awk jq grep');
/** With this option and without a path, grep searches the current folder. */
const RECURSIVE = /^-[a-zA-Z]*[rR]|^--(?:dereference-)?recursive$/;
/** Long options alone count, since `cat -v` and `bash -h` read their input. */
const ONLY_PRINTS: readonly string[] = ['--help', '--version', '-help', '-version'];
/** With these options of its own, fish prints a text or runs a line. */
const FISH_READS_NOTHING = /^-[hv]$|^--command=/;
/** No word of a command holds a NUL, so this text can't be the line after `-c`. */
const NO_WORD = '\0';

/** The first call that plainly reads the line's stdin, or that gets it in a line that writes a file. */
export function readerOfInput(command: Command): string | null {
  const walk = walkCommand(command);
  const calls = callsWithOuterInput(walk.course);
  const namesStdin = walk.otherWords.some(({ word }) => STDIN_FILES.includes(word.text));
  const ofWriter = namesStdin || writesFile(walk, calls) ? calls.at(-1) : undefined;
  return (calls.find(readsInput) ?? ofWriter)?.name ?? writerOfInput(command);
}

/** The first call that plainly reads the line's stdin in order to write a file. */
export function writerOfInput(command: Command): string | null {
  const walk = walkCommand(command);
  const calls = callsWithOuterInput(walk.course);
  const isSavedLater = walk.invocations.some(savesItsInput);
  const writes = (call: Invocation): boolean =>
    writesFile(walk, calls) || savesItsInput(call) || (isSavedLater && !SCRIPTED.has(call.name));
  return calls.find((call) => takesInput(call) && writes(call))?.name ?? null;
}

const takesInput = (call: Invocation): boolean => readsInput(call) || isFilter(call);

/** As `tee conf` does, wherever it stands in a pipeline. */
const savesItsInput = (call: Invocation): boolean =>
  takesInput(call) && wordsWrittenBy(call.name, call.args).length > 0;

/** @param calls those that get the line's stdin */
function writesFile({ invocations, otherWords }: Walk, calls: readonly Invocation[]): boolean {
  // Nothing in `echo one > list` can read the input.
  if (calls.every(({ name }) => name === 'echo' || name === 'printf')) return false;

  const redirected = otherWords
    .filter(({ place }) => /^&?>/.test(place))
    .map(({ word }) => word.text);
  const ofDd = invocations.flatMap((call) => valuesOfDd(call, 'of='));
  return [...redirected, ...ofDd].some((target) => !NO_FILE.test(target));
}

function valuesOfDd({ name, args }: Invocation, key: string): string[] {
  const operands = name === 'dd' ? args.filter(({ text }) => text.startsWith(key)) : [];
  return operands.map(({ text }) => text.slice(key.length));
}

function isFilter(call: Invocation): boolean {
  if (call.name === 'dd') return valuesOfDd(call, 'if=').length === 0;
  if (call.name === 'grep' && call.args.some(({ text }) => RECURSIVE.test(text))) return false;
  const operands = call.args.filter(({ text }) => !text.startsWith('-'));
  return operands.length <= (FILTERS.get(call.name) ?? -1);
}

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

  const name = call.program;
  const namesStdin = words.some((word) => STDIN_FILES.includes(word.replace(/^.*[=@]/, '')));
  if (name === 'tee' || namesStdin) return true;
  if (name !== 'cat') return SHELLS.has(name) && isShellWithoutScript(call);

  const files = words.filter((word) => !/^-./.test(word));
  return files.length === 0 || files.includes('-');
}

/** Such a shell is the one that would run a here-document. */
function isShellWithoutScript({ name, args }: Invocation): boolean {
  if (name === 'fish' && args.some(({ text }) => FISH_READS_NOTHING.test(text))) return false;

  // A lone `-` only ends the options, so a script may follow it.
  const words = args.filter(({ text }) => text !== '-');
  const { lines } = seeThroughWrappers(name, words, { isPiped: false, hereDoc: NO_WORD });
  return lines.includes(NO_WORD);
}
