// Builds the `meshwork …` commands that messages suggest, with `--home` if this node needs it.
import { JOB_ID_CHARS } from './ids.ts';

/** Where a last option may go: before ` -- `, or else at the end. */
const END_OF_OPTIONS = / -- |$/;

let commandHome: string | null = null;

/**
 * Sets the MESHWORK_HOME that suggested commands name. `folder` is already shell-quoted, or null
 * for the default.
 */
export function setCommandHome(folder: string | null): void {
  commandHome = folder;
}

export const getCommandHome = (): string | null => commandHome;

export const cliCommand = (words: string): string =>
  `meshwork ${commandHome === null ? words : words.replace(END_OF_OPTIONS, (end) => ` --home ${commandHome}${end}`)}`;

/** The commands that make a setting hold, for a message that a person or a model may read. */
export const settingRemedy = (keyAndValue: string): string =>
  `\`${cliCommand(`config set ${keyAndValue}`)}\` and \`${cliCommand('restart')}\` (an agent asks its user to run them)`;

/**
 * Shortens the job's id in each suggested command of a text for people. Records and JSON keep whole
 * ids.
 */
export const withShortIds = (text: string): string =>
  text.replaceAll(/(?<=`meshwork [a-z -]+ )[0-9A-Z]{26}\b/g, (id) => id.slice(0, JOB_ID_CHARS));
