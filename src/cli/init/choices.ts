import { realpathSync } from 'node:fs';
import { relative } from 'node:path';
import { inFolder, isMainTask } from '../../client/project/candidate-lines.ts';
import { distinctLines } from '../../client/project/distinct-lines.ts';
import {
  findLines,
  type FoundLines,
  type ProjectLine,
  readLine,
} from '../../client/project/project-lines.ts';
import { recordInit, type ThisProject, untickedIn } from '../../client/project/this-project.ts';
import { bounded, cliCommand, countOf, namesOf, quoteWord } from '../../util/index.ts';
import { ask, indexesIn, type Mode, say, type Session } from './session.ts';

const PROGRAMS_CHARS_MAX = 300;
const QUESTION =
  'Enter compares the ticked ones on each node. Type numbers to tick or untick, or `none`: ';
const ABOUT_UNKNOWN =
  'Leave a script with unknown programs ticked only if it changes nothing outside the project. If it also passes on another node and would still stay here, it is listed under [classes] heavy in .meshwork.toml.';
const ABOUT_MEMORY = 'What you left unticked last time is unticked again.';

export interface Choice extends ProjectLine {
  readonly isGiven: boolean;
  readonly isTicked: boolean;
}

export interface Offer {
  readonly project: ThisProject;
  readonly choices: readonly Choice[];
  /** Sentences on what is missing from the list, or is not ticked as usual. */
  readonly notes: readonly string[];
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
export async function offerOf(
  project: ThisProject,
  words: readonly string[],
  cwd: string,
  mode: Mode,
): Promise<Offer> {
  const { home, root, machineLists } = project;
  const lines = givenLines(words, relative(root, realpathSync(cwd)));
  const given = await Promise.all(lines.map((line) => readLine(line, root, machineLists)));
  const found = await findLines(root, machineLists);

  // Only somebody who sees the list can answer for unknown programs.
  const isUsuallyTicked = ({ line, standing }: ProjectLine): boolean =>
    standing === 'known' || (mode === 'ask' && isMainTask(line));
  // A line that is not ticked must not take a check from one that is.
  const { usual = [], other = [] } = Object.groupBy(found.lines, (one) =>
    isUsuallyTicked(one) ? 'usual' : 'other',
  );
  const offered = distinctLines([...usual, ...other], given);
  const placeOf = ({ line }: ProjectLine): number =>
    found.lines.findIndex((one) => one.line === line);

  const unticked = untickedIn(home, root) ?? [];
  const ticked = offered.filter((one) => isUsuallyTicked(one) && !unticked.includes(one.line));
  const remembers = offered.some((one) => isUsuallyTicked(one) && !ticked.includes(one));
  const choices = [
    ...given.map((one) => ({ ...one, isGiven: true, isTicked: true })),
    ...offered
      .toSorted((one, next) => placeOf(one) - placeOf(next))
      .map((one) => ({ ...one, isGiven: false, isTicked: ticked.includes(one) })),
  ];
  return { project, choices, notes: [...(remembers ? [ABOUT_MEMORY] : []), ...notesOn(found)] };
}

function notesOn({ notInstalled, notExamined }: FoundLines): string[] {
  const notes: string[] = [];
  if (notInstalled.length > 0) {
    const lines = namesOf(notInstalled.map((line) => `\`${line}\``));
    notes.push(`Install the dependencies of ${lines}. Until then, that is not offered.`);
  }
  const [first] = notExamined;
  if (first !== undefined) {
    const init = cliCommand(`init ${quoteWord(first)}`);
    const count = countOf(notExamined.length, 'further line');
    notes.push(`The list leaves out ${count}. To compare one, name it: \`${init}\`.`);
  }
  return notes;
}

export const isUnproven = ({ standing }: ProjectLine): boolean =>
  standing === 'only a name' || standing === 'unknown';

function rowsOf(choices: readonly Choice[], { showsRuns = true } = {}): string[] {
  const digits = String(choices.length).length;
  return choices.flatMap((choice, at) => {
    const start = `  ${String(at + 1).padStart(digits)} [${choice.isTicked ? 'x' : ' '}] `;
    const also = choice.synonyms.map((line) => `, or ${line}`).join('');
    const row = `${start}${choice.line}${also}${isUnproven(choice) ? '  (has unknown programs)' : ''}`;
    const runs = choice.programs.join(', ');
    if (!showsRuns || runs === '' || choice.line.endsWith(choice.runs.join('; '))) return row;
    return [row, `${' '.repeat(start.length)}runs ${bounded(runs, PROGRAMS_CHARS_MAX)}`];
  });
}

/** Shows the list, and at a terminal lets the user change it. */
export async function confirmChoices(
  session: Session,
  { project: { home, root }, choices: first, notes }: Offer,
): Promise<readonly Choice[]> {
  const init = cliCommand("init 'COMMAND'");
  if (first.length > 0)
    say(session, `The checks and builds of ${root}:`, ...rowsOf(first), ...notes);
  else say(session, ...notes, `No check or build was found in ${root}. Name one: \`${init}\`.`);
  if (session.mode === 'plan') return first;

  if (session.mode === 'yes' || first.length === 0) {
    recordInit(home, root, untickedIn(home, root) ?? []);
    return first;
  }
  const choices = await askForTicks(session, first);
  const unticked = choices.filter(({ isTicked }) => !isTicked);
  recordInit(
    home,
    root,
    unticked.flatMap(({ line, synonyms }) => [line, ...synonyms]),
  );
  return choices;
}

async function askForTicks(session: Session, first: readonly Choice[]): Promise<readonly Choice[]> {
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
