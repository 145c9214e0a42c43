// Reads the commands of tox's environments, in tox.ini, tox.toml or pyproject.toml. What tox installs
// for them goes into its own folder, and does not count.
import { dirname, join, resolve } from 'node:path';
import { valuesOf } from '../rules/classes/task-tools.ts';
import { wordSet } from '../rules/word-lists.ts';
import {
  findAbove,
  hasWord,
  isComputed,
  listOf,
  readData,
  type TaskCall,
  type TaskStep,
  textsOf,
  UNREAD,
  valueAt,
  withWords,
} from './task-call.ts';

const COMMAND_KEYS = ['commands_pre', 'commands', 'commands_post'];
const RUN_WORDS = wordSet('r run p run-parallel');
/** These choose environments or settings in ways that are not read. */
const OTHER_OPTION = /^(?:-[cfmx]|--(?:conf|root|override|labels|factors|devenv))$/;
/** Such a line installs into tox's own folder, so it does not bind as it would in a shell. */
const INSTALLS =
  /^\s*(?:python\s+-m\s+)?(?:uv\s+pip|pip|uv|poetry|pdm)\s+(?:install|uninstall|sync)\b/;
/** With one of these settings, more runs than the environment's commands. */
const OTHER_KEYS = ['base', 'docker'];
const ENVIRONMENTS_MAX = 256;
/** How often a substitution may hold another one. */
const SUBSTITUTIONS_MAX = 4;

/** The values of a setting for an environment: its own, or else those for all. */
type Lookup = (environment: string, key: string) => readonly string[];

export async function stepsOfTox(call: TaskCall): Promise<readonly TaskStep[]> {
  const { words, invocation } = call;
  const path = await findAbove(call, ['tox.ini', 'setup.cfg', 'pyproject.toml', 'tox.toml']);
  const [first = '-'] = words;
  const runs = first.startsWith('-') || RUN_WORDS.has(first);
  const isChosenElsewhere = hasWord(OTHER_OPTION, words) || 'TOXENV' in call.env;
  if (path === null || !runs || isChosenElsewhere) return [];

  const folder = dirname(path);
  const config = await readConfig(folder, call);
  if (config === null) return [];

  const named = valuesOf(/^-[rv]*e=?/, invocation.args).join(',');
  const names = (named === '' ? config.listed : [named]).flatMap(expandNames);
  if (names.length > ENVIRONMENTS_MAX || names.some((name) => name === 'ALL' || isComputed(name)))
    return [];

  return (names.length > 0 ? names : ['py']).map((name) => {
    const filled = (text: string): string => substitute(text, name, config.lookup, call.passedOn);
    const lines = COMMAND_KEYS.flatMap((key) => config.lookup(name, key))
      .map(filled)
      .map((line) => (INSTALLS.test(line) ? UNREAD : line));
    const [cwd = '.'] = ['change_dir', 'changedir'].flatMap((key) => config.lookup(name, key));
    const isRead =
      lines.length > 0 && OTHER_KEYS.every((key) => config.lookup(name, key).length === 0);
    return { name, folder: resolve(folder, filled(cwd)), lines: isRead ? lines : [UNREAD] };
  });
}

interface Config {
  /** The entries of `env_list`. */
  readonly listed: readonly string[];
  readonly lookup: Lookup;
}

async function readConfig(folder: string, { reader }: TaskCall): Promise<Config | null> {
  const ofProject = valueAt(await readData(join(folder, 'pyproject.toml'), reader), 'tool', 'tox');
  const [ini] = textsOf(
    (await reader.text(join(folder, 'tox.ini'))) ?? valueAt(ofProject, 'legacy_tox_ini'),
  );
  if (ini !== undefined) return configOfIni(ini);

  const data = ofProject ?? (await readData(join(folder, 'tox.toml'), reader));
  if (data === null) return null;
  const wordsOf = (word: unknown): string[] => {
    if (valueAt(word, 'replace') !== 'posargs')
      return [typeof word === 'string' ? word : '$UNKNOWN'];
    return [`{posargs:${textsOf(valueAt(word, 'default')).join(' ')}}`];
  };
  const lineOf = (command: unknown): string =>
    listOf(command)
      .flatMap(wordsOf)
      .map((word) => (/^[{$]/.test(word) ? word : withWords('', [word])))
      .join(' ');
  return {
    listed: listOf(valueAt(data, 'env_list')).map((name) => textsOf(name)[0] ?? 'ALL'),
    lookup: (environment, key) => {
      const value = valueAt(data, 'env', environment, key) ?? valueAt(data, 'env_run_base', key);
      return COMMAND_KEYS.includes(key) ? listOf(value).map(lineOf) : textsOf(value);
    },
  };
}

const CONDITION = /^([\w.,!{}-]+):\s+(.*)/;

function configOfIni(text: string): Config {
  const plain = text.replaceAll(/^[ \t]*[#;].*\n?/gm, '').replaceAll(/\\\n[ \t]*/g, ' ');
  const sections = plain.split(/^\[/m).map((section) => ({
    names: expandNames(section.slice(0, section.indexOf(']'))),
    settings: section.split(/\n(?=\S)/).map((setting) => setting.split(/[=:](.*)/s)),
  }));
  const linesOf = (section: string, key: string): string[] | undefined =>
    sections
      .filter(({ names }) => names.includes(section))
      .flatMap(({ settings }) => settings)
      .find(([name]) => name?.trimEnd() === key)?.[1]
      ?.split('\n')
      .flatMap((line) => line.trim() || []);

  const withReferences = (line: string): string[] => {
    const [, section = '', key = ''] = /^\{\[(.+)\](\w+)\}$/.exec(line) ?? [];
    return linesOf(section, key) ?? [line];
  };
  return {
    listed: linesOf('tox', 'env_list') ?? linesOf('tox', 'envlist') ?? [],
    lookup: (environment, key) =>
      (linesOf(`testenv:${environment}`, key) ?? linesOf('testenv', key) ?? [])
        .flatMap(withReferences)
        .flatMap((line) => {
          const [, condition, rest = line] = CONDITION.exec(line) ?? [];
          // A dash before a command has its failure ignored.
          return condition === undefined || mayHold(condition, environment)
            ? rest.replace(/^[-!]\s*/, '')
            : [];
        }),
  };
}

/** `py312-!cov,lint` holds for an environment that has all factors of one of its parts. */
function mayHold(condition: string, environment: string): boolean {
  const factors = environment.split('-');
  const holds = (factor: string): boolean =>
    factor.startsWith('!') ? !factors.includes(factor.slice(1)) : factors.includes(factor);
  return expandNames(condition).some((part) => part === 'ALL' || part.split('-').every(holds));
}

/** `py{311,312}-a, lint` has three names. Too many count as `ALL`. */
function expandNames(text: string): string[] {
  let names = text.split(/,(?![^{]*\})/).flatMap((name) => name.trim() || []);
  while (names.some((name) => /\{[^{}]*\}/.test(name))) {
    if (names.length > ENVIRONMENTS_MAX) return ['ALL'];
    names = names.flatMap((name) => {
      const [whole, choices = ''] = /\{([^{}]*)\}/.exec(name) ?? [];
      return whole === undefined
        ? name
        : choices
            .split(',')
            .flatMap(expandRange)
            .map((one) => name.replace(whole, () => one));
    });
  }
  return names;
}

/** `10-12` stands for three numbers. */
function expandRange(choice: string): string[] {
  const [, from, to] = /^\s*(\d{1,2})-(\d{1,2})\s*$/.exec(choice) ?? [];
  if (from === undefined) return [choice.trim()];

  const lowest = Math.min(Number(from), Number(to));
  const length = Math.abs(Number(to) - Number(from)) + 1;
  return Array.from({ length }, (_, at) => String(lowest + at));
}

function substitute(
  text: string,
  environment: string,
  lookup: Lookup,
  args: readonly string[],
): string {
  const variables = ['set_env', 'setenv'].flatMap((key) => lookup(environment, key));
  const valueOf = (inner: string): string => {
    const [kind = '', rest = ''] = inner.split(/:(.*)/s);
    if (kind === 'posargs') return args.length > 0 ? withWords('', args) : rest;
    if (kind === 'env') {
      const [name = '', fallback = `$${name}`] = rest.split(/:(.*)/s);
      const set = variables
        .map((one) => one.split(/\s*=\s*(.*)/s))
        .findLast(([key]) => key === name);
      return set?.[1] ?? fallback;
    }
    if (/^env_?python$/.test(kind)) return 'python';
    if (/^(?:toxinidir|tox_root)$/.test(kind)) return '.';
    if (kind.endsWith('dir')) return '.tox';
    return kind === '/' ? kind : '$UNKNOWN';
  };

  let filled = text.replaceAll(/\{env_?bin_?dir\}(?:\/|\{\/\})/g, '');
  for (let round = 0; round < SUBSTITUTIONS_MAX; round++)
    filled = filled.replaceAll(/\{([^{}]*)\}/g, (_, inner: string) => valueOf(inner));
  return filled;
}
