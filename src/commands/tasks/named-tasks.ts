// Reads the tasks of poe, taskipy and Composer, which are tables of lines. A task that names another
// becomes a call of the tool, and is read as such.
import { dirname, resolve } from 'node:path';
import { isTable } from '../../util/index.ts';
import {
  findAbove,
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

/** The data and the folder of the nearest file of a name. */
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

export async function stepsOfPoe(call: TaskCall): Promise<readonly TaskStep[]> {
  const [name = '', ...args] = nameAndArguments(call);
  const { data, folder } = await nearest(call, 'pyproject.toml');
  const settings = tableOf(valueAt(data, 'tool', 'poe'));
  const task = valueAt(settings, 'tasks', name);
  const hasOtherDefaults = Object.keys(settings).some((key) => key.startsWith('default_'));
  if (task === undefined || hasOtherDefaults) return [];

  const stepsOf = (item: unknown, typeOfText: string, cwd: string): TaskStep[] => {
    if (Array.isArray(item)) return item.flatMap((one) => stepsOf(one, 'ref', cwd));
    if (!isTable(item)) return stepsOf({ [typeOfText]: item }, typeOfText, cwd);

    const here = resolve(folder, textsOf(item['cwd'])[0] ?? cwd);
    const [typeOfItems = 'ref'] = textsOf(item['default_item_type']);
    const inner = [
      ...[item['sequence'], item['parallel']]
        .flatMap(listOf)
        .flatMap((one) => stepsOf(one, typeOfItems, here)),
      ...[item['control'], item['switch']]
        .flatMap(listOf)
        .flatMap((one) => stepsOf(one, 'cmd', here)),
    ];
    const named = [item['deps'], Object.values(tableOf(item['uses'])), item['ref']].flatMap(
      textsOf,
    );
    const own = [
      ...textsOf(item['cmd']).map((cmd) => withWords(asOneLine(cmd), args)),
      ...(/python|pwsh|powershell/.test(String(item['interpreter'])) ? [] : textsOf(item['shell'])),
    ];
    const isRead = own.length + inner.length > 0 || 'ref' in item;
    return [
      { name, folder, lines: named.map((one) => `poe ${one}`) },
      { name, folder: here, lines: isRead && !here.includes('$') ? own : [UNREAD] },
      ...inner,
    ];
  };
  return stepsOf(task, 'cmd', folder).filter(({ lines }) => lines.length > 0);
}

/** A `cmd` of poe may have several lines, with comments. */
const asOneLine = (cmd: string): string =>
  cmd.replaceAll(/^\s*#.*|\s#[^'"\n]*$|\\$/gm, '').replaceAll('\n', ' ');

export async function stepsOfTaskipy(call: TaskCall): Promise<readonly TaskStep[]> {
  const [name = '', ...args] = nameAndArguments(call);
  const { data, folder } = await nearest(call, 'pyproject.toml');
  const taskipy = valueAt(data, 'tool', 'taskipy');
  if (valueAt(taskipy, 'tasks', name) === undefined) return [];

  const filled = (line: string): string =>
    line.replaceAll(/(?<!\$)\{(\w+)\}/g, (whole, key: string) => {
      const variable = valueAt(taskipy, 'variables', key);
      return textsOf(valueAt(variable, 'var') ?? variable)[0] ?? whole;
    });
  const runner = textsOf(valueAt(taskipy, 'settings', 'runner'));
  return [`pre_${name}`, name, `post_${name}`].flatMap((each) => {
    const task = valueAt(taskipy, 'tasks', each);
    const [cwd = '.'] = textsOf(valueAt(task, 'cwd') ?? valueAt(taskipy, 'settings', 'cwd'));
    return textsOf(valueAt(task, 'cmd') ?? task).map((cmd) => ({
      name,
      folder: resolve(folder, cwd),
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
