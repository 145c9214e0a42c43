// Reads the tasks of poe, taskipy and Composer, which are tables of lines. A task that names another
// becomes a call of the tool, and is read as such.
import { dirname, resolve } from 'node:path';
import { isTable, type Variables, wordSet } from '../../util/index.ts';
import {
  findAbove,
  hasOnlyKeys,
  listOf,
  readData,
  readDotenvs,
  type Table,
  tableOf,
  type TaskCall,
  type TaskStep,
  textOfValue,
  textsOf,
  UNKNOWN,
  UNREAD,
  unreadUnless,
  valueAt,
  variablesOf,
  withWords,
} from './task-call.ts';

async function nearest(call: TaskCall, file: string): Promise<{ data: Table; folder: string }> {
  const path = await findAbove(call, [file]);
  const data = path === null ? null : await readData(path, call.reader);
  return { data: data ?? {}, folder: dirname(path ?? call.folder) };
}

/** The task's name and its arguments. Other options before the name may choose another file. */
const nameAndArguments = ({ invocation }: TaskCall): string[] =>
  invocation.args
    .map(({ text }) => text)
    .filter((word) => !/^(?:--|-[qv]+|--(?:quiet|verbose|no-ansi|no-interaction))$/.test(word));

const POE_KEYS = wordSet('tasks env envfile executor verbosity poetry_command poetry_hooks');
const POE_TASK_KEYS = wordSet(`cmd shell ref sequence parallel deps cwd env help interpreter
  default_item_type ignore_fail executor verbosity use_exec empty_glob`);

export async function stepsOfPoe(call: TaskCall): Promise<readonly TaskStep[]> {
  const [name = '', ...args] = nameAndArguments(call);
  const { data, folder } = await nearest(call, 'pyproject.toml');
  const settings = tableOf(valueAt(data, 'tool', 'poe'));
  const task = valueAt(settings, 'tasks', name);
  const hasOtherDefaults = Object.keys(settings).some((key) => key.startsWith('default_'));
  if (task === undefined || hasOtherDefaults) return [];

  const stepsOf = (
    item: unknown,
    typeOfText: string,
    outer: { readonly cwd: string; readonly variables: Variables },
  ): readonly TaskStep[] => {
    if (Array.isArray(item)) return item.flatMap((one) => stepsOf(one, 'ref', outer));
    if (!isTable(item)) return stepsOf({ [typeOfText]: item }, typeOfText, outer);

    const cwd = resolve(folder, textsOf(item['cwd'])[0] ?? outer.cwd);
    const variables = { ...outer.variables, ...variablesOf(item['env']) };
    const stepsAt = (keys: readonly string[], type: string): TaskStep[] =>
      keys
        .flatMap((key) => listOf(item[key]))
        .flatMap((one) => stepsOf(one, type, { cwd, variables }));
    const inner = [
      ...stepsAt(['sequence', 'parallel'], textsOf(item['default_item_type'])[0] ?? 'ref'),
      ...stepsAt(['control', 'switch'], 'cmd'),
    ];
    const named = [item['deps'], Object.values(tableOf(item['uses'])), item['ref']].flatMap(
      textsOf,
    );
    const own = [
      ...textsOf(item['cmd']).map((cmd) => withWords(asOneLine(cmd), args)),
      ...(/python|pwsh|powershell/.test(String(item['interpreter'])) ? [] : textsOf(item['shell'])),
    ];
    const isRead = own.length + inner.length > 0 || 'ref' in item;
    return unreadUnless(hasOnlyKeys(POE_TASK_KEYS, item), [
      { name, folder, variables, lines: named.map((one) => `poe ${one}`) },
      { name, folder: cwd, variables, lines: isRead && !cwd.includes('$') ? own : [UNREAD] },
      ...inner,
    ]);
  };
  const { envfile, ...rest } = tableOf(task);
  const dotenvs = [settings['envfile'], envfile]
    .flatMap(listOf)
    .map((path) => resolve(folder, textOfValue(path)));
  const variables = variablesOf(settings['env']);
  const steps = stepsOf(isTable(task) ? rest : task, 'cmd', { cwd: folder, variables })
    .filter(({ lines }) => lines.length > 0)
    .map((step) => ({ ...step, hasUnknownValues: dotenvs.length > 0 }));
  const isKnown =
    hasOnlyKeys(POE_KEYS, settings) && (await readDotenvs(dotenvs, folder, call)) !== null;
  return unreadUnless(isKnown, steps);
}

/** A `cmd` of poe may have several lines, with comments. */
const asOneLine = (cmd: string): string =>
  cmd.replaceAll(/^\s*#.*|\s#[^'"\n]*$|\\$/gm, '').replaceAll('\n', ' ');

/** Those of a task, and those of the settings. */
const TASKIPY_KEYS = wordSet('cmd help cwd use_vars runner');

export async function stepsOfTaskipy(call: TaskCall): Promise<readonly TaskStep[]> {
  const [name = '', ...args] = nameAndArguments(call);
  const { data, folder } = await nearest(call, 'pyproject.toml');
  const taskipy = valueAt(data, 'tool', 'taskipy');
  if (valueAt(taskipy, 'tasks', name) === undefined) return [];

  const filled = (line: string): string =>
    line.replaceAll(/(?<!\$)\{(\w+)\}/g, (whole, key: string) => {
      const variable = valueAt(taskipy, 'variables', key);
      const [value] = textsOf(valueAt(variable, 'var') ?? variable);
      // A variable within another one is not filled in.
      return value?.replaceAll(/\{\w+\}/g, UNKNOWN) ?? whole;
    });
  const runner = textsOf(valueAt(taskipy, 'settings', 'runner'));
  return [`pre_${name}`, name, `post_${name}`].flatMap((each) => {
    const task = valueAt(taskipy, 'tasks', each);
    const [cwd = '.'] = textsOf(valueAt(task, 'cwd') ?? valueAt(taskipy, 'settings', 'cwd'));
    return textsOf(valueAt(task, 'cmd') ?? task).map((cmd) => ({
      name,
      folder: resolve(folder, cwd),
      isUnread: ![task, valueAt(taskipy, 'settings')].every((one) =>
        hasOnlyKeys(TASKIPY_KEYS, one),
      ),
      lines: [withWords([...runner, filled(cmd)].join(' '), each === name ? args : [])],
    }));
  });
}

/** Composer's own commands win over scripts of their names. */
const OF_COMPOSER = /^(?:validate|audit|check-platform-reqs|archive|exec|status|bump|config|init)$/;
const PHP_METHOD = /^[\w\\]+(?:::\w+|\\\w+)$/;

export async function stepsOfComposer(call: TaskCall): Promise<readonly TaskStep[]> {
  const words = nameAndArguments(call);
  const [name = '', ...args] = words.slice(/^run(?:-script)?$/.test(words[0] ?? '') ? 1 : 0);
  const namesFolder = call.words.some((word) => /^(?:-d|--working-dir)/.test(word));
  if (namesFolder || OF_COMPOSER.test(words[0] ?? '')) return [];

  const { data, folder } = await nearest(call, 'composer.json');
  const lineOf = (entry: string): string => {
    if (entry.endsWith('Config::disableProcessTimeout')) return 'true';
    if (PHP_METHOD.test(entry)) return UNREAD;
    const line = entry
      .replaceAll(/ @(?:no_)?additional_args/g, '')
      .replace(/^@putenv /, 'export ')
      .replace(/^@(?=(?:php|composer) )/, '')
      .replace(/^@/, 'composer run ');
    return withWords(line, args);
  };
  const linesOf = (script: string): string[] =>
    textsOf(valueAt(data, 'scripts', script)).map(lineOf);
  const lines = linesOf(name);
  return lines.length === 0
    ? []
    : [{ name, folder, lines: [...linesOf('pre-command-run'), ...lines] }];
}
