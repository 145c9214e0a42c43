// Decides which commands the lines of `[split]` stand for. They replace a command as a whole, so it
// has to be their test runner alone: whatever else it does would be lost.
import type { Command } from '../../../../client/types.ts';
import type { Invocation } from '../../../../commands/rules/shell/command-walk.ts';
import { isPlainCommand, parseShellLine } from '../../../../commands/rules/shell/shell-line.ts';
import { wrapperOf } from '../../../../commands/rules/shell/wrappers.ts';
import { isBuiltin } from '../../../../commands/rules/tools/needed-tools.ts';
import type { SplitSettings } from '../../../project-split.ts';
import { lineOf } from '../../../shell-lines.ts';
import { ANY_UNIT, commandsIn, withAnyUnit, wordsOf } from './run-line.ts';

const OPTION_WITHOUT_VALUE = /^-+[^-=][^=]*$/;

/** Whether the lines stand for this command, if it is typed in the project's root. */
export function standsFor({ run, command: named }: SplitSettings, command: Command): boolean {
  if (run === null) return false;
  const line = lineOf(command);
  if (named !== null && isSameCommand(named, line)) return true;

  const typed = plainCommandIn(line);
  const innermost = typed.at(-1);
  if (innermost === undefined) return false;

  const inRun = commandsIn(withAnyUnit(run));
  const isKept = (wrapper: Invocation): boolean =>
    isBareLauncher(wrapper) || inRun.some((ofRunLine) => fits(wrapper, ofRunLine));
  const isTestRunner = testRunnersAmong(inRun).some((ofRunLine) => fits(innermost, ofRunLine));
  return isTestRunner && typed.slice(0, -1).every(isKept);
}

/**
 * The calls by which a script starts the test runner alone, such as `bats` and `bundle exec rspec`.
 * There are none if `run` does more than that, or if its program has other tasks, as in
 * `make test`: a build may note where it has found that.
 */
export function callsInScripts({ run }: SplitSettings): string[][] {
  const inRun = commandsIn(withAnyUnit(run ?? ''));
  const [program, ...others] = inRun.filter(({ onlyRunsOthers }) => !onlyRunsOthers);
  if (program === undefined || others.length > 0 || neededWordsOf(program).length > 1) return [];

  const starts = inRun.filter((command) => command === program || isBareLauncher(command));
  return starts.flatMap((command) => [
    neededWordsOf(command),
    wordsOf(command).filter((word) => word !== ANY_UNIT),
  ]);
}

/**
 * The command of a line that is one command without shell features, and then those that it wraps;
 * else nothing.
 */
function plainCommandIn(line: string): readonly Invocation[] {
  const script = parseShellLine(line);
  return script !== null && isPlainCommand(line, script) ? commandsIn(line) : [];
}

function isSameCommand(one: string, other: string): boolean {
  const spelled = (line: string): string => {
    const [command] = plainCommandIn(line.trim());
    return command === undefined ? line.trim() : wordsOf(command).join('\0');
  };
  return spelled(one) === spelled(other);
}

const hasUnit = (word: string): boolean => word.includes(ANY_UNIT);
const isOption = (word: string): boolean => word.startsWith('-');

/**
 * The programs that get the unit as an argument. If none does, as after `cd {}`, it may be any from
 * there on.
 */
function testRunnersAmong(commands: readonly Invocation[]): Invocation[] {
  const isProgram = ({ onlyRunsOthers, name }: Invocation): boolean =>
    !onlyRunsOthers && !isBuiltin(name);
  const namesUnit = (command: Invocation): boolean => wordsOf(command).some(hasUnit);
  const programsWithUnit = commands.filter(isProgram).filter(namesUnit);
  if (programsWithUnit.length > 0) return programsWithUnit;
  const firstUseAt = commands.findIndex((command) => !command.onlyRunsOthers && namesUnit(command));
  return commands.slice(Math.max(firstUseAt, 0)).filter(isProgram);
}

/**
 * Whether a wrapper only finds the program, as `npx` and `bundle exec` do, and has no option of its
 * own.
 */
function isBareLauncher({ name, args }: Invocation): boolean {
  const found = wrapperOf(name, args);
  if (found?.wrapper.hasOwnSearchPath !== true || found.wrapper.operands !== undefined)
    return false;
  return !args.slice(0, found.from + 1).some(({ text }) => isOption(text));
}

/**
 * Whether a word of the `run` line may be missing from the typed command: an option, a unit, or the
 * value of an option. A word may be a value only before a further option or unit, so `test` in
 * `make -s test` is none.
 */
function mayBeMissing(words: readonly string[], at: number): boolean {
  const isOptionOrUnit = (word: string): boolean => isOption(word) || hasUnit(word);
  if (isOptionOrUnit(words[at] ?? '')) return true;
  return OPTION_WITHOUT_VALUE.test(words[at - 1] ?? '') && isOptionOrUnit(words[at + 1] ?? '');
}

const neededWordsOf = (command: Invocation): string[] =>
  wordsOf(command).filter((_, at, words) => !mayBeMissing(words, at));

/**
 * Whether a command of the `run` line has all typed words in their order, and no other word that
 * matters.
 */
function fits(typed: Invocation, ofRunLine: Invocation): boolean {
  const unmatched = wordsOf(typed);
  const words = wordsOf(ofRunLine);
  for (const [at, word] of words.entries()) {
    if (word === unmatched[0]) unmatched.shift();
    else if (at === 0 || !mayBeMissing(words, at)) return false;
  }
  return unmatched.length === 0;
}
