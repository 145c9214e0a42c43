// Finds the lines by which a project may be checked or built, from names alone.
import { existsSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import { classOfFileName, VERBS } from '../../commands/rules/classes/names.ts';
import { namesCheckOrBuild } from '../../commands/rules/classes/tasks.ts';
import { readData, textsOf, valueAt } from '../../commands/tasks/task-call.ts';
import { namesIn, textIfReadable, UNREADABLE } from '../../platform/files/if-there.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { isProgram } from '../../platform/pass-through.ts';
import type { UsualLines } from '../../toolchains/forms/commands.ts';
import { fromToolchains } from '../../toolchains/tables/collect.ts';
import { isTable, quoteWord, wordsIn } from '../../util/index.ts';

const SCRIPT_FOLDERS = ['.', 'bin', 'script', 'scripts'];
const SCRIPT_FILE = /^(.+)\.(?:sh|py|rb|[cm]?[jt]s)$/;
const MAKE_TARGET = /^\w[\w-]*(?=:(?!=))/gm;

/** The project's own scripts and tasks that are named as checks or builds. */
export async function namedLinesOf(root: string, reader: SmallFileReader): Promise<string[]> {
  return [...(await namedTasksOf(root, reader)), ...namedFilesOf(root)];
}

/** The project's own lines, and then the usual ones of its toolchains, as far as they can start here. */
export async function runnableLinesOf(
  root: string,
  reader: SmallFileReader,
  searchPath: string,
): Promise<string[]> {
  const hasProgram = (line: string): boolean => {
    const [program = ''] = wordsIn(line);
    const folders = program.includes('/') ? ['.'] : searchPath.split(delimiter);
    return folders.some((folder) => isProgram(resolve(root, folder, program)));
  };
  const usual = fromToolchains(({ usualLines }) => usualLines)
    .filter((one) => fitsProject(one, root))
    .flatMap((one) => linesAsStarted(one, root));
  return [...new Set([...(await namedLinesOf(root, reader)), ...usual])].filter(hasProgram);
}

function fitsProject({ files, holding }: UsualLines, root: string): boolean {
  const endingIn = (end: string): string[] =>
    namesIn(root, UNREADABLE).filter((name) => name.endsWith(end));
  return wordsIn(files)
    .flatMap((name) => (name.startsWith('*') ? endingIn(name.slice(1)) : name))
    .map((name) => join(root, name))
    .some((path) => holding?.test(textIfReadable(path) ?? '') ?? existsSync(path));
}

function linesAsStarted({ lines, startedBy = {} }: UsualLines, root: string): readonly string[] {
  const [, start] = Object.entries(startedBy).find(([file]) => existsSync(join(root, file))) ?? [];
  return start === undefined ? lines : lines.map((line) => line.replace(/^\S+/, start));
}

/** The lines that call the package scripts and tasks which are named as checks or builds. */
async function namedTasksOf(root: string, reader: SmallFileReader): Promise<string[]> {
  /** The keys of a table, or the items of a list. */
  const namesAt = async (file: string, ...path: string[]): Promise<string[]> => {
    const value = valueAt(await readData(join(root, file), reader), ...path);
    return isTable(value) ? Object.keys(value) : textsOf(value);
  };
  const makefile = await reader.text(join(root, 'Makefile'));

  const namesByRunner = {
    [`${managerOf(root)} run`]: await namesAt('package.json', 'scripts'),
    composer: await namesAt('composer.json', 'scripts'),
    poe: await namesAt('pyproject.toml', 'tool', 'poe', 'tasks'),
    task: await namesAt('Taskfile.yml', 'tasks'),
    'tox -e': await namesAt('tox.toml', 'env_list'),
    make: [...new Set(makefile?.match(MAKE_TARGET))],
  };
  const lines = Object.entries(namesByRunner).flatMap(([runner, names]) =>
    names.filter(namesCheckOrBuild).map((name) => `${runner} ${quoteWord(name)}`),
  );
  return makefile === null ? lines : [...lines, 'make'];
}

function managerOf(root: string): string {
  if (existsSync(join(root, 'pnpm-lock.yaml'))) return 'pnpm';
  if (existsSync(join(root, 'bun.lock'))) return 'bun';
  return existsSync(join(root, 'yarn.lock')) ? 'yarn' : 'npm';
}

/** A file's line also holds if an interpreter runs it, as in `python build.py`. */
function namedFilesOf(root: string): string[] {
  const isScript = (folder: string, name: string): boolean => {
    if (isProgram(join(root, folder, name))) return true;
    // At the top, `test_models.py` is rather a file of tests.
    const stem = SCRIPT_FILE.exec(name)?.[1];
    return stem !== undefined && (folder !== '.' || VERBS.has(stem));
  };
  return SCRIPT_FOLDERS.flatMap((folder) =>
    namesIn(join(root, folder), UNREADABLE)
      .filter((name) => classOfFileName(name) === 'heavy' && isScript(folder, name))
      .map((name) => quoteWord(`${folder}/${name}`)),
  );
}
