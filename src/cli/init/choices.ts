import { realpathSync } from 'node:fs';
import { relative } from 'node:path';
import { inFolder } from '../../client/project/candidate-lines.ts';
import { findLines, type ProjectLine, readLine } from '../../client/project/project-lines.ts';
import type { ThisProject } from '../../client/project/this-project.ts';
import { bounded, quoteWord } from '../../util/index.ts';
import { ask, indexesIn, say, type Session } from './session.ts';

const RUNS_CHARS_MAX = 1000;
const QUESTION =
  'Enter compares the ticked ones on each node. Type numbers to tick or untick, or `none`: ';
const ABOUT_UNKNOWN =
  'Tick a script with unknown programs only if it changes nothing outside the project. If it also passes on another node and would still stay here, it is listed under [classes] heavy in .meshwork.toml.';

export interface Choice extends ProjectLine {
  readonly isGiven: boolean;
  readonly isTicked: boolean;
}

/**
 * Each argument is a shell line, unless none has a blank: `init npm test` is one command.
 * @param folder where they were typed, relative to the project's root
 */
export function givenLines(words: readonly string[], folder: string): string[] {
  const isOneCommand = words.length > 1 && !words.some((word) => /\s/.test(word));
  const lines = isOneCommand ? [words.map(quoteWord).join(' ')] : words;
  return [...new Set(lines)]
    .filter((line) => line.trim() !== '')
    .map((line) => inFolder(folder, line));
}

/** The given commands come first, and replace those of the project that run the same. */
export async function choicesOf(
  { root, machineLists }: ThisProject,
  words: readonly string[],
  cwd: string,
): Promise<Choice[]> {
  const lines = givenLines(words, relative(root, realpathSync(cwd)));
  const given = await Promise.all(lines.map((line) => readLine(line, root, machineLists)));
  const givenWork = new Set(given.map(({ workKey }) => workKey));
  const found = (await findLines(root, machineLists)).filter(
    ({ workKey }) => !givenWork.has(workKey),
  );
  return [
    ...given.map((one) => ({ ...one, isGiven: true, isTicked: true })),
    ...found.map((one) => ({ ...one, isGiven: false, isTicked: one.standing === 'known' })),
  ];
}

export const isUnproven = ({ standing }: ProjectLine): boolean =>
  standing === 'only a name' || standing === 'unknown';

function rowsOf(choices: readonly Choice[], { showsRuns = true } = {}): string[] {
  const digits = String(choices.length).length;
  return choices.flatMap((choice, at) => {
    const start = `  ${String(at + 1).padStart(digits)} [${choice.isTicked ? 'x' : ' '}] `;
    const also = choice.synonyms.map((line) => `, or ${line}`).join('');
    const row = `${start}${choice.line}${also}${isUnproven(choice) ? '  (has unknown programs)' : ''}`;
    const runs = choice.runs.join('; ');
    if (!showsRuns || runs === '' || runs === choice.line) return row;
    return [row, `${' '.repeat(start.length)}runs ${bounded(runs, RUNS_CHARS_MAX)}`];
  });
}

/** Shows the list, and at a terminal lets the user change it. */
export async function confirmChoices(
  session: Session,
  first: readonly Choice[],
): Promise<readonly Choice[]> {
  say(session, `The checks and builds of ${session.root}:`, ...rowsOf(first));
  if (session.mode !== 'ask') return first;
  if (first.some(isUnproven)) say(session, ABOUT_UNKNOWN);

  for (let choices = first; ;) {
    const answer = await ask(session, QUESTION);
    if (answer === '' || answer === 'y' || answer === 'yes') return choices;
    if (/^(?:n|no|none)$/.test(answer)) return choices.map((one) => ({ ...one, isTicked: false }));

    const named = indexesIn(answer, choices.length) ?? [];
    choices = choices.map((one, at) => ({ ...one, isTicked: one.isTicked !== named.includes(at) }));
    say(session, ...rowsOf(choices, { showsRuns: false }));
  }
}
