/** The line of each job of a split run begins with a comment that says what it is. Lists of jobs show that. */
const START = '# split: ';
const COMMAND_CHARS_MAX = 120;
/** What the job is that runs the others, if there is one. */
export const WHOLE_RUN = 'all parts';

export const partTitle = (command: string, what: string): string =>
  `${START}${command.replaceAll(/\s+/g, ' ').slice(0, COMMAND_CHARS_MAX)} (${what})`;

/** The command that was split, and what this job of it is; null for any other job. */
export function readPartTitle(line: string): { readonly command: string; readonly what: string } | null {
  const [, command, what = ''] = new RegExp(String.raw`^${START}(.*) \((.*)\)\n`).exec(line) ?? [];
  return command === undefined ? null : { command, what };
}

/** A command as lists show it: a job of a split run by its title, not by its script. */
export function listedCommand(line: string): string {
  const title = readPartTitle(line);
  return title === null ? line : `${title.command} (${title.what})`;
}
