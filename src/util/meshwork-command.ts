// Builds the `meshwork …` commands that messages suggest, with `--home` if this node needs it.
import { JOB_ID_CHARS } from './ids.ts';

let ownHome: string | null = null;

/** Sets the MESHWORK_HOME that suggested commands name. `folder` is already shell-quoted, or null for the default. */
export function nameOwnHome(folder: string | null): void {
  ownHome = folder;
}

/** Returns what `nameOwnHome` has set, so that it can be passed on to another thread. */
export const namedOwnHome = (): string | null => ownHome;

/** Builds `meshwork WORDS` for a message, with `--home` if this node does not use the default MESHWORK_HOME. */
export const ownCommand = (words: string): string =>
  `meshwork ${ownHome === null ? words : words.replace(/ -- |$/, (end) => ` --home ${ownHome}${end}`)}`;

/** Shortens the job's id in each suggested command of a text for people. Records and JSON keep whole ids. */
export const withShortIds = (text: string): string =>
  text.replaceAll(/(?<=`meshwork [a-z -]+ )[0-9A-Z]{26}\b/g, (id) => id.slice(0, JOB_ID_CHARS));
