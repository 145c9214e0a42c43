// The format of the list in which `MadePaths` records what it has made outside of MESHWORK_HOME.
import { parseJson } from '../../util/index.ts';

/** The list's name in the folder of the workspaces. */
export const MADE_LIST = 'folders-made';

export interface MadePath {
  /** The topmost folder or link that was made for it. */
  readonly topmostMade: string;
  readonly path: string;
  /** Where it leads if it is a link. A stored line may lack that. */
  readonly target?: string | undefined;
}

/**
 * Tabs and newlines separate the fields, so a path that has one is written as a string of JSON. No
 * other field begins with a quote, since the paths are absolute.
 */
export const fieldOf = (path: string): string =>
  /[\t\n]/.test(path) ? JSON.stringify(path) : path;

function parseField(field: string): string {
  const quoted = field.startsWith('"') ? parseJson(field) : null;
  return typeof quoted === 'string' ? quoted : field;
}

export function parseLine(line: string): MadePath {
  const [topmostMade = '', path = '', target] = line.split('\t').map(parseField);
  return { topmostMade, path, target };
}
