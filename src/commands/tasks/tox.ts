// Reads the commands of tox's environments, in tox.ini, tox.toml or pyproject.toml. What tox installs
// for them goes into its own folder, and does not count.
import { dirname, join, resolve } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { isTable, splitAtEquals, wordSet } from '../../util/index.ts';
import { UNREAD_CHOICES, valuesOf } from '../rules/classes/task-tools.ts';
import {
  findAbove,
  hasWord,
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
  valueAt,
  variablesOf,
  withWords,
} from './task-call.ts';

const COMMAND_KEYS = ['commands_pre', 'commands', 'commands_post'];
const RUN_WORDS = wordSet('r run p run-parallel');
/** These choose environments or settings in ways that are not read. */
const OTHER_OPTION = /^(?:-[cfmx]|--(?:conf|root|override|labels|factors|devenv))$/;
const KNOWN_OPTION =
  /^-[qrv]*(?:e.*|[ops]|p\d+)?$|^--(?:quiet|verbose|recreate|colored|develop|parallel(?:-live|-no-spinner)?|skip-(?:pkg-install|missing-interpreters))$/;
/** The keys that hold for the whole file, and those of an environment. */
const KNOWN_KEYS = wordSet(`env_list envlist min_version minversion requires labels isolated_build
  skipsdist no_package skip_missing_interpreters ignore_base_python_conflict ignore_basepython_conflict
  env env_run_base env_pkg_base

  commands commands_pre commands_post change_dir changedir set_env setenv pass_env passenv description
  depends deps extras dependency_groups constraints constrain_package_deps use_frozen_constraints
  base_python basepython allowlist_externals whitelist_externals skip_install use_develop usedevelop
  package wheel_build_env runner recreate download pip_pre ignore_errors ignore_outcome env_dir envdir
  parallel_show_output uv_seed uv_resolution uv_sync_flags uv_python_preference no_default_groups`);
/** Such a line installs into tox's own folder, so it does not bind as it would in a shell. */
const INSTALLS =
  /^\s*(?:python\s+-m\s+)?(?:uv\s+pip|pip|uv|poetry|pdm)\s+(?:install|uninstall|sync)\b/;
/** Projects set COVERAGE_FILE for all their environments, but a linter does not heed it. */
const MAY_MEASURE_COVERAGE = /cov|test/;
/** Begins a line of `set_env` that names a dotenv file. */
const FROM_FILE = 'file|';
const ENVIRONMENTS_MAX = 256;
/** How often a substitution may hold another one. */
const SUBSTITUTIONS_MAX = 4;

export async function stepsOfTox(call: TaskCall): Promise<readonly TaskStep[]> {
  const { words, invocation } = call;
  const path = await findAbove(call, ['tox.ini', 'setup.cfg', 'pyproject.toml', 'tox.toml']);
  const [first = '-'] = words;
  const runs = first.startsWith('-') || RUN_WORDS.has(first);
  const isChosenElsewhere = hasWord(OTHER_OPTION, words) || 'TOXENV' in call.env;
  if (path === null || !runs || isChosenElsewhere) return [];

  const folder = dirname(path);
  const config = await readConfig(folder, call.reader);
  if (config === null) return [];

  const named = valuesOf(/^-[qrv]*e=?/, invocation.args).join(',');
  const names = (named === '' ? config.listed : [named]).flatMap(expandNames);
  if (names.length > ENVIRONMENTS_MAX || names.some((name) => name === 'ALL' || isComputed(name)))
    return [];

  // Each option can also be given by a variable, such as TOX_OVERRIDE.
  const isKnownCall =
    words.every((word) => !word.startsWith('-') || KNOWN_OPTION.test(word)) &&
    !hasWord(/^TOX_/, Object.keys(call.env));
  const steps = (names.length > 0 ? names : ['py']).map(async (name) => {
    const settingOf = (...keys: string[]): string[] =>
      keys.flatMap((key) => config.lookup(name, key));
    const setLines = settingOf('set_env', 'setenv');
    const dotenvs = setLines
      .filter((line) => line.startsWith(FROM_FILE))
      .map((line) => resolve(folder, substitute(line.slice(FROM_FILE.length), name, {}, call)));
    const ofDotenvs = await readDotenvs(dotenvs, folder, call);
    const env = { ...call.env, ...ofDotenvs };
    const assigned = Object.fromEntries(
      setLines
        .filter((line) => !line.startsWith(FROM_FILE))
        .map((line) => splitAtEquals(line).map((part = '') => part.trim())),
    );
    const filled = (text: string): string => substitute(text, name, assigned, { ...call, env });
    const lines = settingOf(...COMMAND_KEYS)
      .map(filled)
      .map((line) => (INSTALLS.test(line) ? UNREAD : line));
    const [cwd = '.'] = settingOf('change_dir', 'changedir').map(filled);
    const variables = Object.entries(variablesOf(assigned, filled)).filter(
      ([key]) => key !== 'COVERAGE_FILE' || hasWord(MAY_MEASURE_COVERAGE, lines),
    );
    const isKnown = isKnownCall && config.keysOf(name).every((key) => KNOWN_KEYS.has(key));
    const text = [...lines, ...variables.flat()].join('\n');
    const hasUnknownValues = dotenvs.length > 0 || text.includes(UNKNOWN_WORD);
    return {
      name,
      folder: resolve(folder, cwd),
      lines: hasUnknownValues ? [...lines, UNREAD_CHOICES] : lines,
      variables: Object.fromEntries(variables),
      isUnread: !isKnown || isComputed(cwd) || ofDotenvs === null || lines.length === 0,
      hasUnknownValues,
    };
  });
  return Promise.all(steps);
}

/** The environments that a plain `tox` runs in this folder. */
export const environmentsOfTox = async (
  folder: string,
  reader: SmallFileReader,
): Promise<string[]> => (await readConfig(folder, reader))?.listed.flatMap(expandNames) ?? [];

interface Config {
  /** The entries of `env_list`. */
  readonly listed: readonly string[];
  /** The values of a setting for an environment: its own, or else those for all. */
  readonly lookup: (environment: string, key: string) => readonly string[];
  /** The keys that hold for an environment, with those for the whole file. */
  readonly keysOf: (environment: string) => readonly string[];
}

async function readConfig(folder: string, reader: SmallFileReader): Promise<Config | null> {
  const ofProject = valueAt(await readData(join(folder, 'pyproject.toml'), reader), 'tool', 'tox');
  const [ini] = textsOf(
    (await reader.text(join(folder, 'tox.ini'))) ?? valueAt(ofProject, 'legacy_tox_ini'),
  );
  if (ini !== undefined) return configOfIni(ini);

  const data = ofProject ?? (await readData(join(folder, 'tox.toml'), reader));
  if (data === null) return null;
  const wordsOf = (word: unknown): string[] => {
    if (valueAt(word, 'replace') !== 'posargs') return [typeof word === 'string' ? word : UNKNOWN];
    return [`{posargs:${listOf(valueAt(word, 'default')).map(textOfValue).join(' ')}}`];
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
      if (COMMAND_KEYS.includes(key)) return listOf(value).map(lineOf);
      const assignments = Object.entries(variablesOf(value)).map((pair) => pair.join('='));
      return key.startsWith('set') && isTable(value) ? assignments : listOf(value).map(textOfValue);
    },
    keysOf: (environment) =>
      [data, valueAt(data, 'env_run_base'), valueAt(data, 'env', environment)].flatMap((table) =>
        Object.keys(tableOf(table)),
      ),
  };
}

const CONDITION = /^([\w.,!{}-]+):\s+(.*)/;
/** tox gives each environment these factors of its machine, which may differ on another node. */
const FACTOR_OF_MACHINE = /\b(?:darwin|linux|arm64|aarch64|x86_64|amd64)\b/;
const REFERENCE = /\{\[([^\]]+)\]([\w-]+)\}/g;

function configOfIni(text: string): Config {
  const plain = text.replaceAll(/^[ \t]*[#;].*\n?/gm, '').replaceAll(/\\\n[ \t]*/g, ' ');
  const sections = plain.split(/^\[/m).map((section) => ({
    names: expandNames(section.slice(0, section.indexOf(']'))),
    settings: section.split(/\n(?=\S)/).map((setting) => setting.split(/[=:](.*)/s)),
  }));
  const settingsOf = (section: string): string[][] =>
    sections.filter(({ names }) => names.includes(section)).flatMap(({ settings }) => settings);
  const linesOf = (section: string, key: string): string[] | undefined =>
    settingsOf(section)
      .find(([name]) => name?.trimEnd() === key)?.[1]
      ?.split('\n')
      .flatMap((line) => line.trim() || []);

  const withReferences = (line: string): string[] =>
    line
      .replaceAll(
        REFERENCE,
        (_, section: string, key: string) => linesOf(section, key)?.join('\n') ?? UNKNOWN,
      )
      .split('\n');
  return {
    listed: linesOf('tox', 'env_list') ?? linesOf('tox', 'envlist') ?? [],
    lookup: (environment, key) =>
      (linesOf(`testenv:${environment}`, key) ?? linesOf('testenv', key) ?? [])
        .flatMap(withReferences)
        .flatMap((line) => {
          const [, condition, rest = line] = CONDITION.exec(line) ?? [];
          // A dash before a command has its failure ignored.
          const command = rest.replace(/^[-!]\s*/, '');
          if (condition === undefined) return command;
          if (FACTOR_OF_MACHINE.test(condition)) return [UNKNOWN, command];
          return mayHold(condition, environment) ? command : [];
        }),
    // A section begins with its own heading. One with too many names may be that of any environment.
    keysOf: (environment) =>
      sections.some(({ names }) => names.includes('ALL'))
        ? [UNKNOWN]
        : ['tox', 'testenv', `testenv:${environment}`]
            .flatMap((section) => settingsOf(section).slice(1))
            .map(([key = '']) => key.trimEnd()),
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

/**
 * What lies in tox's own folder never comes home, so a path there is known only where nobody reads
 * it afterwards: as the scratch folder of pytest, or as the sources of a coverage report.
 */
const SCRATCH_FOLDER =
  /(?<=--basetemp[= ]"?)\{env_?tmp_?dir\}|(?<=--cov[= ]"?)\{env_?site_?packages_?dir\}/g;

/** @param assigned the variables of `set_env` */
function substitute(
  text: string,
  environment: string,
  assigned: Table,
  { passedOn, env }: TaskCall,
): string {
  const valueOf = (inner: string): string => {
    const [kind = '', rest = ''] = inner.split(/:(.*)/s);
    if (kind === 'posargs') return passedOn.length > 0 ? withWords('', passedOn) : rest;
    if (kind === 'env') {
      const [name = '', fallback] = rest.split(/:(.*)/s);
      const value = valueAt(assigned, name) ?? (name in env ? undefined : fallback);
      if (value !== undefined) return textOfValue(value);
      return MAY_LEAD_OUT.test([env[name], fallback].join(' ')) ? UNKNOWN : UNKNOWN_WORD;
    }
    if (/^env_?python$/.test(kind)) return 'python';
    if (/^env_?name$/.test(kind)) return environment;
    if (/^(?:toxinidir|tox_root)$/.test(kind)) return '.';
    if (kind === 'tty' && /^--colou?r[\w=]*:?$/.test(rest)) return '';
    return kind === '/' ? kind : UNKNOWN;
  };

  let filled = text
    .replaceAll(/\{env_?bin_?dir\}(?:\/|\{\/\})/g, '')
    .replaceAll(SCRATCH_FOLDER, '.tox');
  for (let round = 0; round < SUBSTITUTIONS_MAX; round++)
    filled = filled.replaceAll(/\{([^{}]*)\}/g, (_, inner: string) => valueOf(inner));
  return filled.replaceAll('{', UNKNOWN);
}
