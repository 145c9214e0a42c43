// Reads the `run` line of `[split]`, and puts units into it.
import { type Invocation, walkCommand } from '../../../../commands/rules/shell/command-walk.ts';
import { LineTemplate, UnfitLineError } from '../../../../commands/rules/shell/line-template.ts';
import { nodesOf, parseShellLine } from '../../../../commands/rules/shell/shell-line.ts';
import { isBuiltin } from '../../../../commands/rules/tools/needed-tools.ts';
import { CannotSplit } from '../../test-runner.ts';
import { shellWords } from '../../../shell-lines.ts';

/**
 * This word stands for a unit while the line is only read. No shell changes it, and no project has
 * it.
 */
export const ANY_UNIT = 'meshwork-unit';
const ONLY_PLACEHOLDER = /^(['"]?)\{\}\1$/;
const AS_WHOLE_WORD = /'\{\}'|"\{\}"|\{\}/g;

/**
 * The commands of a line, also those within launchers and `bash -c`. Package scripts are not
 * followed.
 */
export const commandsIn = (line: string): readonly Invocation[] =>
  walkCommand({ kind: 'line', line }, { scripts: () => null }).invocations;

export const wordsOf = ({ argv }: Invocation): string[] => argv.map(({ text }) => text);

export const withAnyUnit = (run: string): string => run.replaceAll('{}', ANY_UNIT);

/** The words of a line that needs no shell; null if it does. */
export function plainWordsOf(line: string): string[] | null {
  const [command] = commandsIn(line);
  const words = command === undefined ? [] : wordsOf(command);
  const isProgram = command !== undefined && !isBuiltin(command.name);
  return isProgram && shellWords(words) === line.trim() ? words : null;
}

export class RunLine {
  readonly #text: string;
  readonly #template: LineTemplate;

  /** @throws CannotSplit if `{}` stands where no unit can be put */
  constructor(text: string) {
    this.#text = text;
    try {
      this.#template = new LineTemplate(text.split(/(\{\})/));
    } catch (error) {
      if (!(error instanceof UnfitLineError)) throw error;
      throw new CannotSplit(`in \`run\` of [split], ${error.why}`);
    }
  }

  forUnit(unit: string): string {
    return this.#template.filledWith(Array.from({ length: this.#placeholderCount }, () => unit));
  }

  /**
   * The line for the unit that a shell variable holds.
   * @throws CannotSplit
   */
  forVariable(name: string): string {
    const line = this.#template.filledWithVariable(name);
    if (line !== null) return line;
    throw new CannotSplit(
      'in `run` of [split], {} stands in arithmetic or in a quoted here-document',
    );
  }

  /**
   * The line for all units in "$@"; null unless each `{}` is an argument of its own, where there is
   * room for several.
   */
  forArguments(): string | null {
    const script = parseShellLine(this.#text);
    // `cd` has room for only one.
    const wholeWords = (script === null ? [] : nodesOf(script))
      .flatMap(({ node }) =>
        node.type === 'Command' && node.name?.value !== 'cd' ? node.args : [],
      )
      .filter(({ text }) => ONLY_PLACEHOLDER.test(text));
    return wholeWords.length === this.#placeholderCount
      ? this.#text.replaceAll(AS_WHOLE_WORD, () => '"$@"')
      : null;
  }

  /**
   * Quotes protect a unit only from the shell that reads the line. An inner one, as of
   * `bash -c 'cd {}'`, reads it again.
   * @returns a unit with which the line would run other commands, or give them other words, than
   *   with a plain unit
   */
  findUnitThatIsReadAgain(units: readonly string[]): string | undefined {
    const expected = innermostWordsIn(this.forUnit(ANY_UNIT));
    const isChanged = (unit: string): boolean =>
      innermostWordsIn(this.forUnit(unit)) !== expected.replaceAll(ANY_UNIT, () => unit);
    // Where a blank divides a unit, it stands without quotes, and the shell would also expand a `*`
    // in it.
    const isUnquoted = isChanged('two words');
    return units.find((unit) => shellWords([unit]) !== unit && (isUnquoted || isChanged(unit)));
  }

  get #placeholderCount(): number {
    return this.#text.split('{}').length - 1;
  }
}

/**
 * One text for the words of all commands that start no other. No word holds the character that
 * separates them.
 */
const innermostWordsIn = (line: string): string =>
  commandsIn(line)
    .filter(({ onlyRunsOthers }) => !onlyRunsOthers)
    .map(({ argv }) =>
      argv.map(({ text, dynamic }) => (dynamic ? `expands ${text}` : text)).join('\0'),
    )
    .join('\0\0');
