// Finds the lines by which a project may be checked or built, from names alone.
import { existsSync, globSync, lstatSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { classOfFileName, VERBS } from '../../commands/rules/classes/names.ts';
import { PYTHON_VERSION } from '../../commands/rules/classes/tasks.ts';
import { namesIn, textIfReadable, UNREADABLE } from '../../platform/files/if-there.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { isProgram } from '../../platform/pass-through.ts';
import type { UsualLines } from '../../toolchains/forms/commands.ts';
import { fromToolchains } from '../../toolchains/tables/collect.ts';
import { quoteWord, wordSet, wordsIn } from '../../util/index.ts';
import { taskLinesOf } from './task-lines.ts';

const SCRIPT_FOLDERS = ['.', 'bin', 'script', 'scripts'];
const SCRIPT_FILE = /^(.+)\.(?:sh|py|rb|[cm]?[jt]s)$/;
/** Such folders hold what is built, borrowed or only shown, so they are no parts of the project. */
const NO_PARTS = wordSet(`build dist out target node_modules vendor third_party third-party external
  deps doc docs example examples sample samples template templates test tests fixtures tmp`);

/** The tasks that people run most, with the narrower ones first. `py` is that of tox. */
const MAIN_TASKS = wordsIn('test tests py lint typecheck build check all');

/** The project's own scripts and tasks that are named as checks or builds. */
export async function namedLinesOf(root: string, reader: SmallFileReader): Promise<string[]> {
  return [...(await taskLinesOf(root, root, reader)), ...namedFilesOf(root)];
}

/**
 * The project's main tasks, its other lines, the usual ones of its toolchains, and then those of its
 * parts one folder down, as far as they can start here.
 */
export async function runnableLinesOf(
  root: string,
  reader: SmallFileReader,
  searchPath: string,
): Promise<string[]> {
  const runnableIn = (folder: string, own: string[], usual: readonly UsualLines[]): string[] =>
    [
      ...new Set([
        ...own.map(withOnePython).toSorted((one, other) => rankOf(one) - rankOf(other)),
        ...usual.flatMap((one) => linesAsCalled(one, folder)),
      ]),
    ].filter((line) => hasProgram(line, folder, searchPath));
  const usualOfRoot = usualLinesIn(root);
  const lines = runnableIn(root, await namedLinesOf(root, reader), usualOfRoot);

  // What Cargo, CMake or make do in the root, they do for the folders below it, too.
  const covered = new Set(usualOfRoot.flatMap((one) => one.lines));
  const hasMakefile = lines.includes('make');
  for (const part of partsOf(root)) {
    const folder = join(root, part);
    const tasks = await taskLinesOf(folder, root, reader);
    const own = tasks.filter((line) => !hasMakefile || wordsIn(line)[0] !== 'make');
    const usual = usualLinesIn(folder).filter(
      (one) => !one.lines.some((line) => covered.has(line)),
    );
    lines.push(...runnableIn(folder, own, usual).map((line) => inFolder(part, line)));
  }
  return lines;
}

function rankOf(line: string): number {
  const at = MAIN_TASKS.findIndex((task) => line.endsWith(` ${task}`));
  return at < 0 ? MAIN_TASKS.length : at;
}

export const isMainTask = (line: string): boolean => rankOf(line) < MAIN_TASKS.length;

/** @param folder relative to the project's root */
export const inFolder = (folder: string, line: string): string =>
  folder === '' ? line : `cd ${quoteWord(folder)} && ${line}`;

/** Few machines have each Python that a project lists for tox. `py` is the one that tox runs on. */
const withOnePython = (line: string): string =>
  line.replace(/(?<=^tox -e ).*/, (name) => name.replace(PYTHON_VERSION, 'py'));

function partsOf(root: string): string[] {
  const isPart = (name: string): boolean =>
    !/^[._-]/.test(name) &&
    !NO_PARTS.has(name) &&
    lstatSync(join(root, name), { throwIfNoEntry: false })?.isDirectory() === true &&
    !['.git', 'CMakeCache.txt'].some((mark) => existsSync(join(root, name, mark)));
  return namesIn(root, UNREADABLE).filter(isPart).toSorted();
}

function hasProgram(line: string, cwd: string, searchPath: string): boolean {
  const [program = ''] = wordsIn(line);
  const folders = program.includes('/') ? ['.'] : searchPath.split(delimiter);
  return folders.some((folder) => isProgram(resolve(cwd, folder, program)));
}

const usualLinesIn = (folder: string): UsualLines[] =>
  fromToolchains(({ usualLines }) => usualLines).filter(
    (one) => fittingFile(one, folder) !== undefined,
  );

function fittingFile({ files, holding }: UsualLines, root: string): string | undefined {
  const endingIn = (end: string): string[] =>
    namesIn(root, UNREADABLE).filter((name) => name.endsWith(end));
  return wordsIn(files)
    .flatMap((name) => (name.startsWith('*') ? endingIn(name.slice(1)) : name))
    .map((name) => join(root, name))
    .find((path) => holding?.test(textIfReadable(path) ?? '') ?? existsSync(path));
}

function linesAsCalled(usual: UsualLines, root: string): string[] {
  const { lines, startedBy = {}, namesPaths, buildMark } = usual;
  if (buildMark !== undefined) {
    const [mark] = globSync(buildMark, { cwd: root }).toSorted();
    if (mark === undefined) return [];
    return lines.map((line) => line.replace('BUILD', () => quoteWord(dirname(mark))));
  }

  const [, start] = Object.entries(startedBy).find(([file]) => existsSync(join(root, file))) ?? [];
  const knowsPaths = namesPaths?.test(textIfReadable(fittingFile(usual, root) ?? '') ?? '');
  return lines
    .map((line) => (start === undefined ? line : line.replace(/^\S+/, start)))
    .map((line) => (knowsPaths === true ? line.replace(/ \.$/, '') : line));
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
