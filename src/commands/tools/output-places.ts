// Finds the places that a tool's variables and settings name for its products. Which of a project's
// files or presets wins is not worked out: all of them count, and no option overrides them.
import { dirname, join, resolve } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { valuesIn } from '../rules/tools/setting-values.ts';
import type { ToolOutput } from '../rules/tools/tool-entry.ts';
import { withoutComments } from '../rules/tools/tool-settings.ts';
import { wordsIn } from '../rules/word-lists.ts';
import { type NeedSearch, projectFoldersFrom } from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';
import { settingsPaths } from './user-settings.ts';

const FILES_MAX = 512;
const COMMENT_LINE = /^[ \t]*(?:#|\/\/).*/gm;

export interface OutputPlace {
  readonly value: string;
  /** The name of a variable, or the absolute path of a file. */
  readonly setBy: string;
  /** The folder at which the value begins, if it is a relative path. */
  readonly from: string;
}

/** What a variable says, else what the project's files say, else what the user's file says. */
export async function outputPlaces(
  output: ToolOutput,
  { words, folder }: ToolCall,
  { job, env, reader }: Omit<NeedSearch, 'machine'>,
): Promise<OutputPlace[]> {
  const { onlyForWords, variables = '', files = '', fileOption, userSettings } = output;
  const line = words.join(' ');
  if (onlyForWords?.test(line) === false) return [];

  const variable = wordsIn(variables).find((name) => env[name]);
  if (variable !== undefined)
    return [{ value: env[variable] ?? '', setBy: variable, from: folder }];
  if (files === '') return [];

  const namedFile = fileOption?.exec(line)?.[1];
  const ofProject =
    namedFile === undefined
      ? projectFoldersFrom(folder, job).flatMap((above) => filesIn(above, output))
      : filesAt(resolve(folder, namedFile), output);
  const places = await placesIn(ofProject, output, reader);
  if (places.length > 0 || userSettings === undefined) return places;
  return placesIn(settingsPaths(userSettings, env), output, reader);
}

const filesIn = (folder: string, { files = '' }: ToolOutput): string[] =>
  wordsIn(files).map((name) => join(folder, name));

/** @param place a settings file, maybe without its extension, or its folder */
const filesAt = (place: string, output: ToolOutput): string[] => [
  place,
  `${place}.json`,
  ...filesIn(place, output),
];

async function placesIn(
  paths: readonly string[],
  output: ToolOutput,
  reader: SmallFileReader,
): Promise<OutputPlace[]> {
  const { finds = [], leadsTo = [] } = output;
  const places: OutputPlace[] = [];

  // The loop also reaches the files that it adds.
  const files = new Set(paths);
  for (const file of files) {
    const text = withoutComments((await reader.text(file)) ?? '').replaceAll(COMMENT_LINE, '');
    // In Cargo's settings, a relative path begins above their own folder.
    const from = dirname(file).replace(/\/\.cargo$/, '');

    const values = typeof finds === 'function' ? finds(text) : valuesIn(finds, text);
    places.push(...values.slice(0, FILES_MAX).map((value) => ({ value, setBy: file, from })));
    for (const next of valuesIn(leadsTo, text).flatMap((one) =>
      filesAt(resolve(from, one), output),
    )) {
      if (files.size < FILES_MAX) files.add(next);
    }
  }
  return places;
}
