// Says what the user can do about each cause for which commands have run here.
import type { LocalCause } from '../../../protocol/jobs/job-record.ts';
import { cliCommand, quoteWord } from '../../../util/index.ts';

/** A longer line is not repeated in a remedy. */
const LINE_CHARS_MAX = 80;

/** A line of these causes stays until `[classes]` lists it, whatever else would have to change. */
const UNLISTED = ['not_overloaded', 'only_a_name', 'unknown_program', 'unknown_task'];
/** With these causes, meshwork has worked as it should. */
const NO_OBSTACLES = [
  'asked',
  'split',
  'short',
  'best_here',
  'full',
  'no_copy',
  'no_other_node',
  'unknown',
];

export const isEndedByListing = (code: string): boolean => UNLISTED.includes(code);
export const isObstacle = (code: string): boolean => !NO_OBSTACLES.includes(code);

const typed = (words: string): string => `\`${cliCommand(words)}\``;

/** What has happened by now, and may have outdated a remedy. */
export interface Hindsight {
  /** `init` or `compare` has run in the line's repository. */
  readonly isProjectCompared: boolean;
  /** Both of these count from the last run that the cause has kept here. */
  readonly isComparedSince: boolean;
  readonly hasPassedSince: boolean;
}

export function remedyFor({ code, remedy }: LocalCause, line: string, now: Hindsight): string {
  const isShort = line.length <= LINE_CHARS_MAX && !line.includes('\n');
  const word = isShort ? quoteWord(line) : 'COMMAND';
  // Of the earlier runs that keep a line here, only failures have a remedy, and a pass ends them.
  if (code === 'earlier_run' && remedy !== undefined && now.hasPassedSince)
    return 'nothing needs to change now: it has since passed';

  const isEndedByInit = code === 'second_try' || isEndedByListing(code);
  if (isEndedByInit && now.isComparedSince)
    return `it has since been compared: run ${typed(`explain --auto -- ${word}`)} to see where it runs now`;
  if (code === 'second_try') {
    const step = typed(now.isProjectCompared ? `compare -- ${word}` : 'init');
    return `run ${step} while the checks pass: a failure on a node that has passed the check needs no rerun`;
  }
  if (!isEndedByListing(code)) return remedy ?? generalRemedyFor(code, word);

  const toList = `if it changes only the project, run ${typed(`init ${word}`)}, which adds it to [classes] heavy`;
  return remedy === undefined ? toList : `${remedy}; and ${toList}`;
}

function generalRemedyFor(code: string, word: string): string {
  switch (code) {
    case 'asked':
      return 'if these need not run here, leave out `--local`';
    case 'split':
      return 'nothing needs to change, since a split run uses this machine, too';
    case 'secrets':
    case 'secret_file':
    case 'secret_variable':
    case 'skipped_file':
      return `run ${typed('secrets')} to see and decide which secrets are sent`;
    case 'no_other_node':
    case 'best_here':
    case 'full':
      return `add a machine with ${typed('add HOST')}`;
    case 'state':
    case 'unreachable':
    case 'draining':
      return `run ${typed('status')} to see why that node takes no jobs`;
    case 'short':
      return 'nothing needs to change, since sending these would save no time';
    case 'no_copy':
      return `if the copy does not arrive while such a command runs, ${typed('run --on NODE -- true')} sends it, or says why it can't`;
    default:
      return `run ${typed(`explain --auto -- ${word}`)} to see all that keeps it here`;
  }
}
