// Looks up a value as a tool would: in its variables, else in the nearest settings file, else in the
// user's. `ToolChoice` describes each such value.
import { dirname, join, resolve } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import type { Variables } from '../../util/index.ts';
import { valuesIn } from '../rules/tools/setting-values.ts';
import type { Files, ToolChoice } from '../rules/tools/tool-entry.ts';
import { withoutComments } from '../rules/tools/tool-settings.ts';
import { projectFoldersFrom } from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';
import { settingsPaths } from './user-settings.ts';

const FILES_MAX = 64;
/**
 * Matches strings as well as comments, so that a URL or a glob within a string is not taken for a
 * comment.
 */
const STRING_OR_COMMENT =
  /"(?:[^"\\\n]|\\.){0,1024}"|'[^'\n]{0,1024}'|(?<![^\s,{])(\/\/.*|#.*|\/\*[^]*?(?:\*\/|$))/g;

export interface ChoiceContext {
  readonly reader: SmallFileReader;
  /** All variables that the tool gets. */
  readonly env: Variables;
  /** The real paths of the synced folders. */
  readonly roots: readonly string[];
  /** Whether the tool takes a variable for set. An empty one may count or not. */
  readonly isSet: (variable: string) => boolean;
}

export interface Chosen {
  readonly value: string;
  readonly setBy:
    | { readonly kind: 'variable'; readonly name: string }
    | { readonly kind: 'file'; readonly path: string }
    | { readonly kind: 'default' };
  /** The folder at which the value begins, if it is a relative path. */
  readonly from: string;
}

/** The values that a call has for a choice. The members of a workspace may each have their own. */
export async function chosenFor(
  choice: ToolChoice,
  call: ToolCall,
  context: ChoiceContext,
): Promise<Chosen[]> {
  const { onlyForWords, onlyWithFiles, overridingOption, defaultValue } = choice;
  const words = call.words.join(' ');
  if (onlyForWords?.test(words) === false || overridingOption?.test(words) === true) return [];

  const found = inVariables(choice, call, context) ?? (await inFiles(choice, call, context));
  if (found.length === 0) {
    if (defaultValue === undefined) return [];
    return [{ value: defaultValue, setBy: { kind: 'default' }, from: call.folder }];
  }

  const applies =
    onlyWithFiles === undefined || (await hasAnyOf(onlyWithFiles, call.folder, context));
  return applies ? found : [];
}

function inVariables(
  { variables }: ToolChoice,
  { folder }: ToolCall,
  { env, isSet }: ChoiceContext,
): Chosen[] | null {
  const name = variables?.split(' ').find(isSet);
  if (name === undefined) return null;
  return [{ value: env[name] ?? '', setBy: { kind: 'variable', name }, from: folder }];
}

/** Whether the project has one of these files in a folder or above it. */
async function hasAnyOf(files: Files, folder: string, context: ChoiceContext): Promise<boolean> {
  for (const above of projectFoldersFrom(folder, context)) {
    for (const [name, pattern] of Object.entries(files)) {
      const text = await context.reader.text(join(above, name));
      if (text !== null && pattern.test(text)) return true;
    }
  }
  return false;
}

async function inFiles(
  choice: ToolChoice,
  call: ToolCall,
  context: ChoiceContext,
): Promise<Chosen[]> {
  const { finds, fileOption, userSettings } = choice;
  if (finds === undefined) return [];

  const words = call.words.join(' ');
  const findValues = (text: string): readonly string[] =>
    typeof finds === 'function' ? finds(text, words) : valuesIn([finds], text);
  const files = new SettingsFiles(choice, findValues, context.reader);

  const namedFile = fileOption?.exec(words)?.[1];
  if (namedFile !== undefined) return files.valuesAt(resolve(call.folder, namedFile));
  if (userSettings === undefined)
    return files.valuesOfNearest(projectFoldersFrom(call.folder, context));
  return files.firstValues(call.folder, settingsPaths(userSettings, context.env));
}

/** Reads the settings files of one `ToolChoice`, and the files that they name, each once. */
class SettingsFiles {
  readonly #choice: ToolChoice;
  readonly #fileNames: readonly string[];
  readonly #findValues: (text: string) => readonly string[];
  readonly #reader: SmallFileReader;
  readonly #seen = new Set<string>();

  constructor(
    choice: ToolChoice,
    findValues: (text: string) => readonly string[],
    reader: SmallFileReader,
  ) {
    this.#choice = choice;
    this.#fileNames = choice.files?.match(/\S+/g) ?? [];
    this.#findValues = findValues;
    this.#reader = reader;
  }

  /** A tool without user settings reads only the nearest file, whether that has a value or not. */
  async valuesOfNearest(folders: readonly string[]): Promise<Chosen[]> {
    for (const { paths, folder } of this.#candidatesIn(folders)) {
      const found = await this.#read(paths, folder);
      if (found !== null) return found;
    }
    return [];
  }

  /**
   * A tool with user settings reads on until it finds a value: in all folders above its own, and
   * then in the user's file.
   */
  async firstValues(toolFolder: string, userFiles: readonly string[]): Promise<Chosen[]> {
    for (const { paths, folder } of this.#candidatesIn(withParents(toolFolder))) {
      const found = await this.#read(paths, folder);
      if (found !== null && found.length > 0) return found;
    }

    // In a file such as `.cargo/config.toml`, a relative path begins above the file's own folder.
    const liesInSubfolder = this.#fileNames.some((name) => name.includes('/'));
    for (const path of userFiles) {
      const found = await this.#read([path], liesInSubfolder ? resolve(path, '../..') : toolFolder);
      if (found !== null) return found;
    }
    return [];
  }

  /** @param place a file, maybe without its extension, or its folder */
  async valuesAt(place: string): Promise<Chosen[]> {
    for (const path of [place, `${place}.json`, join(place, this.#fileNames[0] ?? '')]) {
      const found = await this.#read([path], dirname(path));
      if (found !== null) return found;
    }
    return [];
  }

  #candidatesIn(folders: readonly string[]): { paths: string[]; folder: string }[] {
    return folders.flatMap((folder) =>
      this.#fileNames.map((name) => ({
        paths: name.split('+').map((one) => join(folder, one)),
        folder,
      })),
    );
  }

  /**
   * Reads the files as one text, whose relative paths begin at `from`.
   * @returns null if none of them exists, or if they were read already
   */
  async #read(paths: readonly string[], from: string): Promise<Chosen[] | null> {
    const texts = await Promise.all(paths.map((path) => this.#reader.text(path)));
    const path = paths.findLast((_, at) => texts[at] !== null);
    if (path === undefined || this.#seen.has(path) || this.#seen.size >= FILES_MAX) return null;
    this.#seen.add(path);

    const text = withoutAnyComments(texts.join('\n'));
    const values = this.#findValues(text).slice(0, FILES_MAX);
    const found = values.map((value): Chosen => ({ value, setBy: { kind: 'file', path }, from }));

    const strongestParentFirst = pathsFoundBy(this.#choice.inherits, text).toReversed();
    for (const parent of strongestParentFirst) {
      if (found.length === 0) found.push(...(await this.valuesAt(resolve(from, parent))));
    }
    for (const member of pathsFoundBy(this.#choice.members, text))
      found.push(...(await this.valuesAt(resolve(from, member))));
    return found;
  }
}

const pathsFoundBy = (pattern: RegExp | undefined, text: string): string[] =>
  pattern === undefined ? [] : valuesIn([pattern], text).slice(0, FILES_MAX);

/** Removes the comments of XML, of scripts and of TOML, since the file may be any of these. */
const withoutAnyComments = (text: string): string =>
  withoutComments(text).replace(STRING_OR_COMMENT, (match, comment?: string) =>
    comment ? '' : match,
  );
