// Reads the tasks of a Taskfile. A task that names another becomes a call of `task`, and is read as such.
import { dirname, join, resolve } from 'node:path';
import { stepsOfTaskipy } from './named-tasks.ts';
import {
  findAbove,
  isComputed,
  listOf,
  readData,
  type Table,
  tableOf,
  type TaskCall,
  type TaskStep,
  textsOf,
  UNREAD,
  valueAt,
  withWords,
} from './task-call.ts';

const TASKFILES = ['', '.dist'].flatMap((dist) =>
  ['yml', 'yaml'].flatMap((end) => [`Taskfile${dist}.${end}`, `taskfile${dist}.${end}`]),
);
/** With any other option, Task may read another file, or run nothing. */
const PLAIN_OPTION = /^(?:-[fpsvx]|--(?:force|parallel|silent|verbose|exit-code))$/;
/** How often a variable may hold another one. */
const VARIABLE_DEPTH_MAX = 3;
const LINE_CHARS_MAX = 32 * 1024;

/** Task and taskipy are both called `task`, so the tasks of both count. */
export async function stepsOfTask(call: TaskCall): Promise<readonly TaskStep[]> {
  const ofTaskipy = await stepsOfTaskipy(call);
  const path = await findAbove(call, TASKFILES);
  if (path === null) return ofTaskipy;

  const own = call.words.filter((word) => !PLAIN_OPTION.test(word));
  const names = own.filter((word) => !word.includes('='));
  if (names.some((word) => word.startsWith('-') || isComputed(word))) return [];

  const root = dirname(path);
  const given = {
    ...Object.fromEntries(
      own.flatMap((word) => (word.includes('=') ? [word.split(/=(.*)/s)] : [])),
    ),
    CLI_ARGS: withWords('', call.passedOn),
    ROOT_DIR: root,
    USER_WORKING_DIR: call.folder,
  };
  const file = { path, folder: root, prefix: '', variables: [], given };
  const steps = await Promise.all(
    (names.length > 0 ? names : ['default']).map(async (name) => {
      const found = await stepsIn(file, name, call);
      return found.length > 0 ? found : [{ name, folder: root, lines: [UNREAD] }];
    }),
  );
  return [...ofTaskipy, ...steps.flat()];
}

interface Taskfile {
  readonly path: string;
  /** Where its tasks run. */
  readonly folder: string;
  /** What stands before the names of its tasks, if it is included: `docs:`. */
  readonly prefix: string;
  /** The tables of variables of the files that include it. */
  readonly variables: readonly unknown[];
  /** The variables of the call. */
  readonly given: Table;
}

/** Empty if the task is not found. */
async function stepsIn(file: Taskfile, name: string, call: TaskCall): Promise<TaskStep[]> {
  const data = (await readData(file.path, call.reader)) ?? {};
  const variables = [...file.variables, data['env'], data['vars']];
  const tasks = tableOf(data['tasks']);
  const task =
    valueAt(tasks, name) ??
    Object.values(tasks).find((one) => textsOf(valueAt(one, 'aliases')).includes(name));
  if (task !== undefined) return stepsOf(task, name, { ...file, variables });

  const [space = '', inner = 'default'] = name.split(/:(.*)/s);
  const includes = tableOf(data['includes']);
  // The tasks of a flattened file have no prefix. Only the first file is asked, so that a circle ends.
  const isFlat = (one: unknown): boolean => valueAt(one, 'flatten') === true;
  const flat = file.variables.length === 0 ? Object.values(includes).filter(isFlat) : [];
  const withPrefix = { ...file, variables, prefix: `${file.prefix}${space}:` };
  const named = file.prefix.endsWith('default:') ? undefined : valueAt(includes, space);
  const steps = await Promise.all([
    isFlat(named) ? [] : stepsInIncluded(named, withPrefix, inner, call),
    ...flat.map((one) => stepsInIncluded(one, { ...file, variables }, name, call)),
  ]);
  return steps.flat();
}

async function stepsInIncluded(
  included: unknown,
  file: Taskfile,
  name: string,
  call: TaskCall,
): Promise<TaskStep[]> {
  const [place] = textsOf(valueAt(included, 'taskfile') ?? included);
  const at = resolve(dirname(file.path), place ?? '');
  const paths = /\.ya?ml$/.test(at) ? [at] : TASKFILES.map((one) => join(at, one));
  const exist = await Promise.all(paths.map((one) => call.reader.exists(one)));
  const path = paths.find((_, index) => exist[index]);
  if (place === undefined || path === undefined) return [];

  const [dir] = textsOf(valueAt(included, 'dir'));
  const folder = dir === undefined ? file.folder : resolve(dirname(file.path), dir);
  const given = { ...file.given, ...tableOf(valueAt(included, 'vars')) };
  return stepsIn({ ...file, path, folder, given }, name, call);
}

function stepsOf(task: unknown, name: string, file: Taskfile): TaskStep[] {
  const tables = [...file.variables, valueAt(task, 'env'), valueAt(task, 'vars')].map(tableOf);
  const values: Table = Object.assign(
    { TASKFILE_DIR: dirname(file.path) },
    ...tables.slice(0, -1),
    file.given,
    tables.at(-1),
  );
  const filled = (text: string): string => fillTemplate(text, values, VARIABLE_DEPTH_MAX);

  const callOf = (entry: unknown): string => {
    const [other = '$UNKNOWN'] = textsOf(valueAt(entry, 'task') ?? entry).map(filled);
    const assigned = Object.entries(tableOf(valueAt(entry, 'vars'))).map(
      ([key, value]) => `${key}=${filled(textOfVariable(value))}`,
    );
    const whole = other.startsWith(':') ? other.slice(1) : file.prefix + other;
    const passedOn = String(file.given['CLI_ARGS']);
    return `${withWords('task', [whole, ...assigned])} --${passedOn}`;
  };

  const isList = typeof task === 'string' || Array.isArray(task);
  const entries = (isList ? [task] : ['cmd', 'cmds'].map((key) => valueAt(task, key)))
    .flatMap(listOf)
    .map((entry) => valueAt(entry, 'defer') ?? entry);
  const isCall = (entry: unknown): boolean => valueAt(entry, 'task') !== undefined;
  const calls = [...listOf(valueAt(task, 'deps')), ...entries.filter(isCall)].map(callOf);

  // Conditions and computed variables run commands, too.
  const conditions = ['status', 'preconditions', 'if'].flatMap((key) => listOf(valueAt(task, key)));
  const computed = [
    ...tables.flatMap(Object.values),
    ...entries.flatMap((entry) => Object.values(tableOf(valueAt(entry, 'vars')))),
  ];
  const lines = [
    ...conditions.flatMap((one) => textsOf(valueAt(one, 'sh') ?? one)),
    ...computed.flatMap((value) => textsOf(valueAt(value, 'sh'))),
    ...entries.flatMap((entry) => textsOf(valueAt(entry, 'if'))),
    ...entries
      .filter((one) => !isCall(one))
      .map((one) => textsOf(valueAt(one, 'cmd') ?? one)[0] ?? UNREAD),
  ].map(filled);

  const folder = resolve(file.folder, filled(textsOf(valueAt(task, 'dir'))[0] ?? '.'));
  return [
    { name, folder: String(file.given['ROOT_DIR']), lines: calls },
    { name, folder, lines: isComputed(folder) ? [UNREAD] : lines },
  ];
}

const textOfVariable = (value: unknown): string =>
  typeof value === 'object' || value === undefined ? '$UNKNOWN' : String(value as string);

/** Within a command, the words of all branches count. Which command runs can't be told so. */
const CHOICE_OF_COMMAND = /(^|[;&|(])[ \t]*\{\{-?\s*(?:if|range|with)\b[^{}]*\}\}/gm;

/** `{{.NAME}}` and `{{.NAME | default "x"}}` are filled in. Other values are unknown words. */
function fillTemplate(text: string, values: Table, depthLeft: number): string {
  const plain = text.replaceAll(CHOICE_OF_COMMAND, `$1${UNREAD}\n`);
  const filled = plain.replaceAll(/\{\{-?([^{}]*?)-?\}\}/g, (_, expression: string) => {
    if (/^\s*(?:if|else|end|range|with|exeExt)\b/.test(expression)) return ' ';
    const [, name = '', fallback] =
      /^\s*\.(\w+)\s*(?:\|\s*default\s+"([^"]*)"\s*)?$/.exec(expression) ?? [];
    const value = valueAt(values, name);
    const inner = textOfVariable(value === '' || value === undefined ? (fallback ?? value) : value);
    return depthLeft > 0 ? fillTemplate(inner, values, depthLeft - 1) : '$UNKNOWN';
  });
  return filled.length > LINE_CHARS_MAX ? UNREAD : filled;
}
