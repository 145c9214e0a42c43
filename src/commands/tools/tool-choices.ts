// Finds the values that a tool's variables and settings give it, such as the folder of its products.
// Which of a project's files or presets wins is not worked out: all count, and no option overrides them.
import { dirname, join, resolve } from 'node:path';
import { wordsIn } from '../../util/index.ts';
import { valuesIn } from '../../toolchains/forms/setting-values.ts';
import type { Files, ToolChoice } from '../../toolchains/forms/tool-reads.ts';
import { withoutComments } from '../../toolchains/forms/user-settings.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { projectFoldersFrom } from './outside-needs.ts';
import type { Caller, ToolCall } from './tool-calls.ts';
import { settingsPaths } from './user-settings.ts';

const FILES_MAX = 512;
const COMMENT_LINE = /^[ \t]*(?:#|\/\/).*/gm;

export interface Chosen {
  readonly value: string;
  /** The name of a variable, or the absolute path of a file. */
  readonly setBy: string;
  /** The folder at which the value begins, if it is a relative path. */
  readonly from: string;
}

/** What a variable says, else what the project's files say, else what the user's file says. */
export async function chosenFor(
  choice: ToolChoice,
  { words, folder }: ToolCall,
  { roots, env, reader }: Pick<Caller, 'env' | 'reader'> & { readonly roots: readonly string[] },
): Promise<Chosen[]> {
  const {
    onlyForWords,
    onlyWithFiles,
    variables = '',
    files = '',
    fileOption,
    userSettings,
  } = choice;
  const line = words.join(' ');
  const folders = projectFoldersFrom(folder, { roots });
  if (onlyForWords?.test(line) === false) return [];
  if (onlyWithFiles !== undefined) {
    const found = await Promise.all(folders.map((one) => readFilesIn(one, onlyWithFiles, reader)));
    if (found.flat().length === 0) return [];
  }

  const variable = wordsIn(variables).find((name) => env[name]);
  if (variable !== undefined)
    return [{ value: env[variable] ?? '', setBy: variable, from: folder }];
  if (files === '') return [];

  const namedFile = fileOption?.exec(line)?.[1];
  const ofProject =
    namedFile === undefined
      ? folders.flatMap((above) => filesIn(above, choice))
      : filesAt(resolve(folder, namedFile), choice);
  const chosen = await valuesInFiles(ofProject, choice, reader);
  if (chosen.length > 0 || userSettings === undefined) return chosen;
  return valuesInFiles(settingsPaths(userSettings, env), choice, reader);
}

export async function readFilesIn(folder: string, files: Files, reader: SmallFileReader) {
  const found = Object.entries(files).map(async ([name, pattern]) => {
    const path = join(folder, name);
    const text = await reader.text(path);
    return text !== null && pattern.test(text) ? [{ path, text }] : [];
  });
  return (await Promise.all(found)).flat();
}

const filesIn = (folder: string, { files = '' }: ToolChoice): string[] =>
  wordsIn(files).map((name) => join(folder, name));

/** @param place a settings file, maybe without its extension, or its folder */
const filesAt = (place: string, choice: ToolChoice): string[] => [
  place,
  `${place}.json`,
  ...filesIn(place, choice),
];

async function valuesInFiles(
  paths: readonly string[],
  choice: ToolChoice,
  reader: SmallFileReader,
): Promise<Chosen[]> {
  const { finds = [], leadsTo = [] } = choice;
  const chosen: Chosen[] = [];

  // The loop also reaches the files that it adds.
  const files = new Set(paths);
  for (const file of files) {
    const text = withoutComments((await reader.text(file)) ?? '').replaceAll(COMMENT_LINE, '');
    // In Cargo's settings, a relative path begins above their own folder.
    const from = dirname(file).replace(/\/\.cargo$/, '');

    const values = typeof finds === 'function' ? finds(text) : valuesIn(finds, text);
    chosen.push(...values.slice(0, FILES_MAX).map((value) => ({ value, setBy: file, from })));
    for (const next of valuesIn(leadsTo, text).flatMap((one) =>
      filesAt(resolve(from, one), choice),
    )) {
      if (files.size < FILES_MAX) files.add(next);
    }
  }
  return chosen;
}
