// `doctor`'s advice on the scripts of this folder's project that only their names call checks or
// builds. Each stays here until it has computed, unless the project's `[classes]` list it.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { jobTemplateOf } from '../../client/job-spec.ts';
import { classListsWith, type MachineLists } from '../../commands/rules/classes/class-lists.ts';
import { classOfFileName, VERBS } from '../../commands/rules/classes/names.ts';
import { namesCheckOrBuild } from '../../commands/rules/classes/tasks.ts';
import { examineTasks } from '../../commands/task-findings.ts';
import { readData, textsOf, valueAt } from '../../commands/tasks/task-call.ts';
import { readCommand } from '../../jobs/origin/preparation/command-in-project.ts';
import { namesIn, UNREADABLE } from '../../platform/files/if-there.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { isProgram } from '../../platform/pass-through.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { PROJECT_CLASSES_MAX } from '../../protocol/limits.ts';
import type { Config } from '../../settings/config-schema.ts';
import { checkProjectSettings, PROJECT_SETTINGS_NAME } from '../../sync/origin/project-settings.ts';
import { countOf, isTable, quoteWord } from '../../util/index.ts';
import { advice, type Finding } from './check.ts';
import { currentProjectRoot } from './stored-files.ts';

/** Each one costs the reading of all that it runs. */
const EXAMINED_MAX = 64;
const SCRIPT_FOLDERS = ['.', 'bin', 'script', 'scripts'];
const SCRIPT_FILE = /^(.+)\.(?:sh|py|rb|[cm]?[jt]s)$/;
const MAKE_TARGET = /^\w[\w-]*(?=:(?!=))/gm;
/** A script such as `coverage` may only upload a report. No run of it would earn evidence. */
const UPLOADER = /^(?:codecov|coveralls)\b/;

/** Null outside of a project, if it has no such script, or if settings have a fault. */
export async function unprovenScriptsFinding(
  config: Pick<Config, 'classes'>,
  root = currentProjectRoot(),
): Promise<Finding | null> {
  if (root === null) return null;
  const settings = await checkProjectSettings(root);
  const ofMachine = classListsWith(config.classes);
  if (!settings.ok || !ofMachine.ok) return null;

  const reader = new SmallFileReader();
  const named = [...(await namedTasksOf(root, reader)), ...namedFilesOf(root)];
  const unproven: string[] = [];
  for (const line of named.slice(0, EXAMINED_MAX)) {
    const command = { kind: 'line', line } as const;
    if (await waitsForEvidence(command, root, ofMachine.value, reader)) unproven.push(line);
  }
  if (unproven.length === 0) return null;

  const lines = [...settings.value.classes.heavy, ...unproven].slice(0, PROJECT_CLASSES_MAX);
  const list = lines.map((line) => JSON.stringify(line)).join(', ');
  return advice(
    'own scripts',
    `${root} has ${countOf(unproven.length, 'script')} that only a name calls a check or a build. Such a script runs here until it has computed. List those that don't act on this machine, and they may leave at once`,
    `under [classes] in ${join(root, PROJECT_SETTINGS_NAME)}: heavy = [${list}]`,
  );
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
      .map((name) => `${folder}/${name}`),
  );
}

/** Whether a run here would let a line leave. One that is bound or known gains nothing by `heavy`. */
async function waitsForEvidence(
  command: Command,
  cwd: string,
  machineLists: MachineLists,
  reader: SmallFileReader,
): Promise<boolean> {
  const template = jobTemplateOf({ cwd, env: {}, submitter: 'doctor', requires: {}, sync: {} });
  const spec = { ...template, command, target: { kind: 'bash' } } as const;
  const read = await readCommand(spec, machineLists, null, reader);
  const { classified, projectLists, taskLists } = read;
  if (read.isListedAsHeavy || classified.class === 'bound') return false;

  const around = { cwd, reader, env: {}, taskLists };
  const { bound, unknown, evidence } = await examineTasks(classified, around, projectLists);
  if (bound !== null || unknown !== null || evidence.kind !== 'name') return false;
  return !UPLOADER.test(evidence.unknown ?? '');
}
