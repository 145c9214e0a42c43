/**
 * The shell line of each job of a split test suite begins with a comment, its title. Lists of jobs
 * show the title.
 */
const START = '# split: ';
const COMMAND_CHARS_MAX = 120;
/** The `what` in the title of the job that submits the parts, if a split suite has such a job. */
export const WHOLE_RUN = 'all parts';

export const partTitle = (command: string, what: string): string =>
  `${START}${command.replaceAll(/\s+/g, ' ').slice(0, COMMAND_CHARS_MAX)} (${what})`;

/**
 * Parses a title into the command that was split and the part that this job runs; null for any
 * other job.
 */
export function readPartTitle(
  line: string,
): { readonly command: string; readonly what: string } | null {
  const [, command, what = ''] = new RegExp(String.raw`^${START}(.*) \((.*)\)\n`).exec(line) ?? [];
  return command === undefined ? null : { command, what };
}

/** A command as lists show it: a job of a split run by its title, not by its script. */
export function listedCommand(line: string): string {
  const title = readPartTitle(line);
  return title === null ? line : `${title.command} (${title.what})`;
}
