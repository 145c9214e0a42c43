// Says what the user can do about each cause for which commands have run here.
import type { LocalCause } from '../../../protocol/jobs/job-record.ts';
import { cliCommand, quoteWord } from '../../../util/index.ts';

/** A longer line is not repeated in a remedy. */
const LINE_CHARS_MAX = 80;

/** A line of these causes stays until `[classes]` lists it, whatever else would have to change. */
const UNLISTED = ['not_overloaded', 'only_a_name', 'unknown_program', 'unknown_task'];
/** With these causes, meshwork has worked as it should. */
const NO_OBSTACLES = ['short', 'best_here', 'full', 'no_copy', 'no_other_node', 'unknown'];

export const isEndedByListing = (code: string): boolean => UNLISTED.includes(code);
export const isObstacle = (code: string): boolean => !NO_OBSTACLES.includes(code);

const typed = (words: string): string => `\`${cliCommand(words)}\``;

export function remedyFor({ code, remedy }: LocalCause, line: string): string {
  const isShort = line.length <= LINE_CHARS_MAX && !line.includes('\n');
  const word = isShort ? quoteWord(line) : 'COMMAND';
  if (!isEndedByListing(code)) return remedy ?? generalRemedyFor(code, word);

  const toList = `if it changes only the project, run ${typed(`init ${word}`)}, which adds it to [classes] heavy`;
  return remedy === undefined ? toList : `${remedy}; and ${toList}`;
}

function generalRemedyFor(code: string, word: string): string {
  switch (code) {
    case 'second_try':
      return `run ${typed('init')} while the checks pass: a failure on a node that has passed the check needs no rerun`;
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
      return 'nothing needs to change, since the project is copied while such a command runs';
    default:
      return `run ${typed(`explain --auto -- ${word}`)} to see all that keeps it here`;
  }
}
