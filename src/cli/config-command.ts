import { isDeepStrictEqual } from 'node:util';
import { cliCommand, isTable } from '../util/index.ts';
import type { SettingState } from '../client/settings/node-settings.ts';
import type { CliCommand, CliContext } from './command-context.ts';
import { marked, printAnswer, printError } from './output/print.ts';

/** It is loaded late, since it needs the schema of the settings, and most commands don't. */
export const loadSettings = () => import('../client/settings/node-settings.ts');

/** The exit code for a label that is not there, as that of `git config`. */
const EXIT_ABSENT = 1;
const KEY = 'such as slots, route.os or labels.disk';

export function addConfigCommand(program: CliCommand): void {
  const config = program
    .subcommand('config', "list, print or change the settings in this node's config.toml")
    .example('meshwork config set slots 4')
    .ifItFails(async (_home, words) => dashHint(words));
  config
    .subcommand('list', 'list the settings that differ from their defaults', { isDefault: true })
    .alias('ls')
    .example('meshwork config list --json')
    .runs(listCommand);
  config
    .subcommand('get', 'print what the file sets, or else the default; a line for each item')
    .argument('<setting>', KEY)
    .example('meshwork config get route.os')
    .runs(getCommand);
  config
    .subcommand('set', 'write a setting into the file, and say when it takes effect')
    .argument('<setting>', KEY)
    .argument('<value...>', 'the value, or all items of a list; after -- if one begins with -')
    .example('meshwork config set route.os any', 'meshwork config set exec.deny sudo "git push"')
    .runs(changeCommand);
  config
    .subcommand('unset', 'remove a setting from the file, so that its default applies')
    .argument('<setting>', KEY)
    .example('meshwork config unset slots')
    .runs((context, key: string) => changeCommand(context, key, []));
}

function dashHint(words: readonly string[]): string | null {
  const isUnknownOption = (word: string): boolean => /^-(?!\d|-json$|-home\b)/.test(word);
  const mayBeValue = words.includes('set') && !words.includes('--') && words.some(isUnknownOption);
  return mayBeValue ? 'Values that begin with a dash go after `--`' : null;
}

const restartNotices = (states: readonly SettingState[]): string[] =>
  states
    .filter((state) => state.needs_restart)
    .map(({ key }) => `the change of ${key} needs \`${cliCommand('restart')}\``);

async function listCommand(context: CliContext): Promise<void> {
  const { readSettings, SETTING_KEYS, tomlValue } = await loadSettings();
  const read = await readSettings(context.home);
  const states = SETTING_KEYS.map(read.stateOf);
  const differs = (state: SettingState): boolean => !isDeepStrictEqual(state.value, state.default);
  const settings = states.filter((state) => differs(state) || state.overridden_by !== null);

  const file = context.home.config;
  const notices = [
    ...states.flatMap((state) => state.notices),
    ...restartNotices(states),
    ...read.notices,
  ];
  const lines = states.filter(differs).map(({ key, value }) => `${key} = ${tomlValue(value)}`);
  printAnswer(context, { file, settings, notices }, [
    lines.length === 0 ? `# ${file} changes no default` : `# ${file}`,
    ...lines,
    ...marked(notices),
  ]);
}

/** Scripts get the value alone on stdout. */
async function getCommand(context: CliContext, key: string): Promise<number> {
  const read = await (await loadSettings()).readSettings(context.home);
  const state = read.stateOf(key);
  const { value } = state;
  const notices = [...state.notices, ...restartNotices([state]), ...read.notices];

  const items = isTable(value) ? Object.entries(value).map((pair) => pair.join('=')) : value;
  const lines = [items ?? []].flat().map(String);
  printAnswer(context, { file: context.home.config, ...state, notices }, lines);
  if (!context.json) for (const notice of notices) printError(notice);
  return value === null ? EXIT_ABSENT : 0;
}

/** `set`, or `unset` if there are no words. */
async function changeCommand(context: CliContext, key: string, words: string[]): Promise<void> {
  const { changeSetting, readSettings, tomlValue } = await loadSettings();
  const shown = (value: unknown): string => (value === null ? 'nothing' : tomlValue(value));
  const { previous, followers } = await changeSetting(context.home, key, words);
  const read = await readSettings(context.home);
  const state = read.stateOf(key);

  const changed = !isDeepStrictEqual(previous, state.value);
  const notices = [
    ...followers.map((one) => `with this, ${one} is ${shown(read.stateOf(one).value)}`),
    ...state.notices,
    ...read.notices,
  ];
  const before = changed ? `was ${shown(previous)}` : 'as before';
  printAnswer(context, { file: context.home.config, ...state, previous, changed, notices }, [
    `${key} = ${shown(state.value)} (${before}); ${whenItHolds(state, read.isDaemonDown)}`,
    ...marked(notices),
  ]);
}

function whenItHolds(state: SettingState, isDaemonDown: boolean): string {
  if (state.overridden_by !== null) return 'the file is overridden';
  if (isDaemonDown) return 'it applies once the daemon starts';
  const restart = `\`${cliCommand('restart')}\``;
  if (state.needs_restart === null) return `it may need ${restart}`;
  return state.needs_restart ? `it needs ${restart}` : 'it applies already';
}
