// Reads the tasks of a Taskfile. A task that names another becomes a call of `task`, and is read as such.
import { dirname, join, resolve } from 'node:path';
import { type Variables, wordSet } from '../../util/index.ts';
import { CONTAINER_TOOLS } from '../rules/classes/containers.ts';
import { type FileSearch, includedPath, INCLUDES_MAX } from '../tools/included-files.ts';
import { existingAmong } from '../tools/project-files.ts';
import { stepsOfTaskipy } from './named-tasks.ts';
import {
  findAbove,
  hasOnlyKeys,
  isComputed,
  listOf,
  MAY_LEAD_OUT,
  readData,
  readDotenvs,
  type Table,
  tableOf,
  type TaskCall,
  type TaskStep,
  textOfValue,
  textsOf,
  UNKNOWN,
  UNKNOWN_WORD,
  UNREAD,
  unreadUnless,
  valueAt,
  variablesOf,
  withWords,
} from './task-call.ts';

export const TASKFILES = ['', '.dist'].flatMap((dist) =>
  ['yml', 'yaml'].flatMap((end) => [`Taskfile${dist}.${end}`, `taskfile${dist}.${end}`]),
);
/** With any other option, Task may read another file, or run nothing. */
const PLAIN_OPTION = /^(?:-[fpsvx]|--(?:force|parallel|silent|verbose|exit-code))$/;
const FILE_KEYS = wordSet(
  'version includes vars env dotenv tasks output method silent run interval set shopt',
);
const INCLUDE_KEYS = wordSet('taskfile dir optional internal aliases vars flatten');
const TASK_KEYS = wordSet(`cmd cmds deps dir vars env dotenv interactive preconditions requires desc
  summary label aliases internal sources generates method run prefix silent ignore_error failfast set shopt`);
/** Those of an entry of `cmds` or `deps`. */
const ENTRY_KEYS = wordSet('cmd task vars defer silent ignore_error set shopt');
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
  const file = { path, folder: root, prefix: '', outer: [], given };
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
  /** The data of the files that include it. */
  readonly outer: readonly Table[];
  /** The variables of the call. */
  readonly given: Table;
}

/** Empty if the task is not found. */
async function stepsIn(file: Taskfile, name: string, call: TaskCall): Promise<readonly TaskStep[]> {
  const data = (await readData(file.path, call.reader)) ?? {};
  const outer = [...file.outer, data];
  const tasks = tableOf(data['tasks']);
  const task =
    valueAt(tasks, name) ??
    Object.values(tasks).find((one) => textsOf(valueAt(one, 'aliases')).includes(name));
  if (task !== undefined) return stepsOf(task, name, { ...file, outer }, call);

  const [space = '', inner = 'default'] = name.split(/:(.*)/s);
  const includes = tableOf(data['includes']);
  // The tasks of a flattened file have no prefix. Only the first file is asked, so that a circle ends.
  const isFlat = (one: unknown): boolean => valueAt(one, 'flatten') === true;
  const flat = file.outer.length === 0 ? Object.values(includes).filter(isFlat) : [];
  const withPrefix = { ...file, outer, prefix: `${file.prefix}${space}:` };
  const named = file.prefix.endsWith('default:') ? undefined : valueAt(includes, space);
  const steps = await Promise.all([
    isFlat(named) ? [] : stepsInIncluded(named, withPrefix, inner, call),
    ...flat.map((one) => stepsInIncluded(one, { ...file, outer }, name, call)),
  ]);
  return steps.flat();
}

const varsOf = (data: Table): Table => tableOf(data['vars']);

/** Undefined if the file does not exist, or if its name can't be known. */
async function pathOfIncluded(
  included: unknown,
  from: string,
  variables: readonly Table[],
  search: FileSearch,
): Promise<string | undefined> {
  const [written] = textsOf(valueAt(included, 'taskfile') ?? included);
  if (written === undefined) return undefined;

  const scopes = [search.env, { TASKFILE_DIR: dirname(from) }, ...variables];
  const at = includedPath(dirname(from), fillTemplate(written, scopes, VARIABLE_DEPTH_MAX), search);
  const paths = /\.ya?ml$/.test(at) ? [at] : TASKFILES.map((one) => join(at, one));
  return (await existingAmong(paths, search.reader))[0];
}

/** Task loads all of them, whichever task is called. */
export async function includedTaskfiles(folder: string, search: FileSearch): Promise<string[]> {
  const first = await findAbove({ folder, reader: search.reader }, TASKFILES);
  if (first === null) return [];

  // The loop also reaches the files that it adds, each with the variables of those that include it.
  const files = new Map<string, readonly Table[]>([[first, [{ ROOT_DIR: dirname(first) }]]]);
  for (const [from, outer] of files) {
    const data = (await readData(from, search.reader)) ?? {};
    const variables = [...outer, varsOf(data)];
    for (const included of Object.values(tableOf(data['includes'])).slice(0, INCLUDES_MAX)) {
      const path = await pathOfIncluded(included, from, variables, search);
      if (path !== undefined && files.size <= INCLUDES_MAX) files.getOrInsert(path, variables);
    }
  }
  return [...files.keys()].slice(1);
}

async function stepsInIncluded(
  included: unknown,
  file: Taskfile,
  name: string,
  call: TaskCall,
): Promise<readonly TaskStep[]> {
  const path = await pathOfIncluded(
    included,
    file.path,
    [...file.outer.map(varsOf), file.given],
    call,
  );
  if (path === undefined) return [];

  const [dir] = textsOf(valueAt(included, 'dir'));
  const folder = dir === undefined ? file.folder : resolve(dirname(file.path), dir);
  const given = { ...file.given, ...tableOf(valueAt(included, 'vars')) };
  const steps = await stepsIn({ ...file, path, folder, given }, name, call);
  return unreadUnless(hasOnlyKeys(INCLUDE_KEYS, included) && dir?.includes('{{') !== true, steps);
}

async function stepsOf(
  task: unknown,
  name: string,
  file: Taskfile,
  call: TaskCall,
): Promise<readonly TaskStep[]> {
  const ofFiles = file.outer.flatMap((data) => [data['env'], data['vars']]);
  const tables = [...ofFiles, valueAt(task, 'env'), valueAt(task, 'vars')].map(tableOf);
  const scopes = [
    asUnknown({ HOME: '~', ...call.env }),
    { TASKFILE_DIR: dirname(file.path), PWD: call.folder },
    ...tables.toSpliced(-1, 0, file.given),
  ];
  const filled = (text: string): string => fillTemplate(text, scopes, VARIABLE_DEPTH_MAX);

  const root = String(file.given['ROOT_DIR']);
  const folder = resolve(file.folder, filled(textsOf(valueAt(task, 'dir'))[0] ?? '.'));
  const dotenvsOf = (data: unknown, from: string): string[] =>
    textsOf(valueAt(data, 'dotenv')).map((path) => resolve(from, filled(path)));
  const dotenvs = [
    ...file.outer.flatMap((data) => dotenvsOf(data, root)),
    ...dotenvsOf(task, folder),
  ];
  const ofDotenvs = await readDotenvs(dotenvs, root, call);
  scopes.unshift(asUnknown(ofDotenvs ?? {}));

  const callOf = (entry: unknown): string => {
    const [other = UNKNOWN] = textsOf(valueAt(entry, 'task') ?? entry).map(filled);
    const assigned = Object.entries(variablesOf(valueAt(entry, 'vars'), filled)).map(
      ([key, value]) => `${key}=${value}`,
    );
    const whole = other.startsWith(':') ? other.slice(1) : file.prefix + other;
    const passedOn = String(file.given['CLI_ARGS']);
    return `${withWords('task', [whole, ...assigned])} --${passedOn}`;
  };

  const isList = typeof task === 'string' || Array.isArray(task);
  const written = (isList ? [task] : [valueAt(task, 'cmd'), valueAt(task, 'cmds')]).flatMap(listOf);
  const entries = written.map((entry) => valueAt(entry, 'defer') ?? entry);
  const deps = listOf(valueAt(task, 'deps'));
  const isCall = (entry: unknown): boolean => valueAt(entry, 'task') !== undefined;
  const calls = [...deps, ...entries.filter(isCall)].map(callOf);
  const lines = entries
    .filter((one) => !isCall(one))
    .map((one) => filled(textsOf(valueAt(one, 'cmd') ?? one)[0] ?? UNREAD));

  const isKnown =
    ofDotenvs !== null &&
    file.outer.every((data) => hasOnlyKeys(FILE_KEYS, data)) &&
    hasOnlyKeys(TASK_KEYS, task) &&
    [...deps, ...written, ...entries].every((entry) => hasOnlyKeys(ENTRY_KEYS, entry));
  const environment = [...file.outer, task].map((one) => tableOf(valueAt(one, 'env')));
  const assigned = environment
    .flatMap(Object.entries)
    .map(([key, value]) => [key, textsOf(valueAt(value, 'sh')).map(standInFor)[0] ?? value]);
  const variables = variablesOf(Object.fromEntries(assigned), filled);
  const hasUnknownValues = dotenvs.length > 0 || valueAt(task, 'interactive') === true;
  const questions = questionsOf(task, entries, tables).map(filled);
  return unreadUnless(isKnown, [
    { name, folder: root, lines: calls },
    { name, folder, lines: questions, isGuess: true },
    { name, folder, lines: isComputed(folder) ? [UNREAD] : lines, variables, hasUnknownValues },
  ]);
}

/** What a container tool prints may be all that its engine has, and the task may then remove that. */
const standInFor = (command: string): string =>
  [...CONTAINER_TOOLS].some((tool) => command.includes(tool)) ? UNKNOWN : UNKNOWN_WORD;

/** Templates also find the variables of the caller and of dotenv files, which a node may not get. */
const asUnknown = (variables: Variables): Table =>
  variablesOf(variables, (value) => (MAY_LEAD_OUT.test(value) ? UNKNOWN : UNKNOWN_WORD));

/**
 * The commands of conditions and of computed variables. They only ask something, so a task does not
 * belong on the node of an engine because one of them calls docker. Hence they count as guesses.
 */
function questionsOf(
  task: unknown,
  entries: readonly unknown[],
  tables: readonly Table[],
): string[] {
  const conditions = [
    ...['status', 'preconditions', 'if'].flatMap((key) => listOf(valueAt(task, key))),
    ...entries.map((entry) => valueAt(entry, 'if')),
  ];
  const ofCalls = entries.map((entry) => tableOf(valueAt(entry, 'vars')));
  return [
    ...conditions.flatMap((one) => textsOf(valueAt(one, 'sh') ?? one)),
    ...[...tables, ...ofCalls].flatMap(Object.values).flatMap((one) => textsOf(valueAt(one, 'sh'))),
  ];
}

/** A choice that only adds options to a command, as in `go test {{if .CI}}-race{{end}}`. */
const CHOICE_OF_OPTIONS = /(?<=[^\s;&|(] +)\{\{if \.\w+\}\}( *-[\w =.,-]*)\{\{end\}\}/g;
const CONTROL_WORD = /^\s*(?:if|else|end|range|with)\b/;
const VARIABLE = /^\s*\.(\w+)\s*(?:\|\s*default\s+"([^"]*)"\s*)?$/;
/** These print a version, a time or the project's own packages, and no place to write to. */
const PRINTS_PLAIN_WORDS = /^(?:git (?:describe|rev-parse|rev-list|log|tag|branch)|date|go list)\b/;

/**
 * Fills in `{{.NAME}}` and `{{.NAME | default "x"}}`.
 * @param scopes tables of variables, the strongest last
 */
function fillTemplate(text: string, scopes: readonly Table[], depthLeft: number): string {
  const valueOf = (expression: string, isFolder: boolean): string => {
    if (expression.trim() === 'exeExt') return '';
    // Each branch gets a line of its own, so that a bound command in it is seen.
    if (CONTROL_WORD.test(expression)) return ` ${UNKNOWN}\n`;

    const [, name = '', fallback] = VARIABLE.exec(expression) ?? [];
    const scope = scopes.findLast((one) => Object.hasOwn(one, name));
    const value = scope?.[name];
    const [command] = textsOf(valueAt(value, 'sh'));
    if (PRINTS_PLAIN_WORDS.test(command ?? '')) return '$COMPUTED';
    if (command !== undefined) return isFolder ? UNKNOWN : standInFor(command);
    if (name !== '' && (value ?? fallback) === undefined) return UNKNOWN_WORD;

    const inner = textOfValue(value === '' || value === undefined ? (fallback ?? value) : value);
    // In `A: '{{.A | default "x"}}'`, the inner name means that of a weaker scope.
    const isOwnDefault = inner.includes(`.${name} `);
    const further = scopes.filter((one) => one !== scope || !isOwnDefault);
    return depthLeft > 0 ? fillTemplate(inner, further, depthLeft - 1) : UNKNOWN;
  };
  const filled = text
    .replaceAll(CHOICE_OF_OPTIONS, '$1')
    .replaceAll(/\{\{-?([^{}]*?)-?\}\}(?=(\/?))/g, (_, expression: string, next: string) =>
      valueOf(expression, next === '/'),
    );
  return filled.length > LINE_CHARS_MAX ? UNKNOWN : filled.replaceAll('{{', UNKNOWN);
}
