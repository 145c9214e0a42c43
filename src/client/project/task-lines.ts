// Lists the lines that call the package scripts and tasks of one folder, by the readers of routing.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { namesCheckOrBuild } from '../../commands/rules/classes/tasks.ts';
import { makefileOfJustfile } from '../../commands/rules/recipes/justfile.ts';
import { Makefile } from '../../commands/rules/recipes/makefile.ts';
import { readData, tableOf, valueAt } from '../../commands/tasks/task-call.ts';
import { TASKFILES } from '../../commands/tasks/taskfile.ts';
import { environmentsOfTox } from '../../commands/tasks/tox.ts';
import { JUSTFILES, MAKEFILES } from '../../commands/tools/followed-calls.ts';
import { withImports, withIncludes } from '../../commands/tools/included-files.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { fromToolchains, programsWith } from '../../toolchains/tables/collect.ts';
import { quoteWord } from '../../util/index.ts';

/** Other targets are files, patterns, or private recipes of just. */
const PLAIN_TARGET = /^[a-z][\w-]*$/i;
/** Routing takes these for harmless, but they only remove what a build has made. */
const CLEANS = /^(?:dist)?clean$/;

/**
 * Only those that are named as checks or builds.
 * @param root the project's, whose lockfile counts if the folder has none
 */
export async function taskLinesOf(
  folder: string,
  root: string,
  reader: SmallFileReader,
): Promise<string[]> {
  const keysAt = async (file: string, ...path: string[]): Promise<string[]> =>
    Object.keys(tableOf(valueAt(await readData(join(folder, file), reader), ...path)));

  const namesByRunner = {
    [`${managerOf(folder) ?? managerOf(root) ?? 'npm'} run`]: await keysAt(
      'package.json',
      'scripts',
    ),
    composer: await keysAt('composer.json', 'scripts'),
    poe: await keysAt('pyproject.toml', 'tool', 'poe', 'tasks'),
    task: await tasksOfTaskfile(folder, reader),
    just: await recipesOfJustfile(folder, reader),
    'tox -e': await environmentsOfTox(folder, reader),
    make: await targetsOfMakefile(folder, reader),
  };
  const lines = Object.entries(namesByRunner).flatMap(([runner, names]) =>
    names
      .filter((name) => namesCheckOrBuild(name) && !CLEANS.test(name))
      .map((name) => `${runner} ${quoteWord(name)}`),
  );
  return firstIn(folder, MAKEFILES) === undefined ? lines : [...lines, 'make'];
}

const firstIn = (folder: string, names: readonly string[]): string | undefined =>
  names.map((name) => join(folder, name)).find((path) => existsSync(path));

/** Beside the lockfile of another package manager, that of npm is mostly a leftover. */
function managerOf(folder: string): string | undefined {
  const runners = programsWith('packageScripts');
  const tools = fromToolchains(({ dependencies }) => dependencies)
    .filter(({ tool, locks }) => runners.includes(tool) && firstIn(folder, locks) !== undefined)
    .map(({ tool }) => tool);
  return tools.find((tool) => tool !== 'npm') ?? tools[0];
}

async function tasksOfTaskfile(folder: string, reader: SmallFileReader): Promise<string[]> {
  const path = firstIn(folder, TASKFILES);
  if (path === undefined) return [];
  const tasks = tableOf(valueAt(await readData(path, reader), 'tasks'));
  return Object.keys(tasks).filter((name) => valueAt(tasks, name, 'internal') !== true);
}

async function recipesOfJustfile(folder: string, reader: SmallFileReader): Promise<string[]> {
  const path = firstIn(folder, JUSTFILES);
  if (path === undefined) return [];
  const { text } = await withImports(path, { reader, env: {} });
  // By custom, `default` only lists the recipes.
  return targetsIn(makefileOfJustfile(text)).filter((name) => name !== 'default');
}

async function targetsOfMakefile(folder: string, reader: SmallFileReader): Promise<string[]> {
  const path = firstIn(folder, MAKEFILES);
  if (path === undefined) return [];
  const call = { folder, operands: [] };
  const { text } = await withIncludes((await reader.text(path)) ?? '', call, { reader, env: {} });
  return targetsIn(text);
}

const targetsIn = (makefile: string): string[] =>
  [...new Makefile(makefile, [], {}).rules.keys()].filter((name) => PLAIN_TARGET.test(name));
