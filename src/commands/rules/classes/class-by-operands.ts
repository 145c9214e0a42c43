import { byNames, wordSet } from '../../../util/index.ts';
import { programsWith } from '../../../toolchains/tables/collect.ts';
import type { CommandArg, CommandClass } from '../../../settings/rules/command-pattern.ts';
import { operandsOf } from '../operands.ts';
import { isListedAmong } from './class-lists.ts';
import { classOfName, saysCheckOrBuild } from './names.ts';
import { namedTasksOf } from './task-tools.ts';

/**
 * A class that follows from a command's arguments rather than from the class lists, with a reason
 * to show the user.
 */
export interface ClassWithReason {
  readonly class: CommandClass;
  readonly reason: string;
}

export const boundBecause = (reason: string): ClassWithReason => ({ class: 'bound', reason });

/** What a class means, in words that follow the name of a command. */
export const CLASS_MEANINGS: Readonly<Record<CommandClass, string>> = {
  heavy: 'can do long work',
  light: 'does too little work to be worth sending',
  bound: 'needs this machine or changes something on it',
  other: 'is not known to do long work',
};

export const byName = (name: string, found: CommandClass): ClassWithReason => ({
  class: found,
  reason: `\`${name}\` ${CLASS_MEANINGS[found]}, to judge by its name`,
});

/** The class of a call such as `pnpm -r build:dev`, once its commands have been read. */
export const KNOWN_BY_COMMANDS: ClassWithReason = {
  class: 'heavy',
  reason: 'its task runs only known checks and builds',
};

export function asksForHelpOrVersion(args: readonly CommandArg[]): boolean {
  return args.length === 1 && (args[0]?.text === '--version' || args[0]?.text === '--help');
}

/** Null if the operands say nothing, so that the class lists decide. */
export function classByOperands(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  if (asksForHelpOrVersion(args)) return null;
  if (FETCHERS.has(name)) return classOfFetcher(name, args);
  if (name === 'rsync') return classOfRsync(args);
  if (name === 'kill') return classOfKill(args);
  if (name === 'source' || name === '.') return classOfSourced(args);
  return classOfNamedTasks(name, args) ?? classOfBrowserTest(name, args);
}

/** The script that activates a virtualenv only sets variables. Any other may do anything. */
export function classOfSourced([file]: readonly CommandArg[]): ClassWithReason | null {
  if (file?.text.endsWith('/bin/activate') !== true) return null;
  return { class: 'light', reason: 'activating a virtualenv takes no time' };
}

export const FETCHERS = wordSet('curl wget http https xh httpie');
const LOCAL_URL =
  /^(?:[a-z+]+:\/\/)?(?:[^/@\s]*@)?(?:localhost|[\w.-]+\.localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])(?::\d+)?(?:[/?#]|$)/i;
/** HTTPie and xh take `:3000` for that port of localhost. */
const BARE_PORT = /^:\d/;

function classOfFetcher(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  const local = args.find(({ text }) => LOCAL_URL.test(text) || BARE_PORT.test(text));
  if (local === undefined) return null;
  return boundBecause(`\`${name} ${local.text}\` speaks to a server of this machine`);
}

/** Classifies tasks like package scripts whose text is unknown. Null if their names tell nothing. */
function classOfNamedTasks(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  const goals = namedTasksOf(name, args);
  const classOf = (goal: string): CommandClass => {
    const found = classOfName(goal);
    const isWork = saysCheckOrBuild(goal) || isListedAmong('checks', goal);
    return found === 'other' && isWork ? 'heavy' : found;
  };
  for (const wanted of ['bound', 'heavy'] as const) {
    const goal = goals.find((operand) => classOf(operand) === wanted);
    if (goal !== undefined) return byName(`${name} ${goal}`, wanted);
  }
  return null;
}

const REMOTE_PATH = /^[^/\s-][^/\s]*:|^rsync:\/\//;

function classOfRsync(args: readonly CommandArg[]): ClassWithReason | null {
  if (!args.some(({ text }) => REMOTE_PATH.test(text))) return null;
  return boundBecause("`rsync` reaches another machine with this one's logins");
}

/**
 * Targets of `kill` that belong to the line itself: a shell job (`%1`), the last background
 * process, the shell.
 */
const OWN_PROCESS = /^(?:%.*|\$[!$]|\$\{[!$]\}|\$BASHPID)$/;

function classOfKill(args: readonly CommandArg[]): ClassWithReason | null {
  const isSignal = ({ text }: CommandArg, at: number): boolean =>
    text.startsWith('-') || /^-[sn]$/.test(args[at - 1]?.text ?? '');
  const targets = args.filter((arg, at) => !isSignal(arg, at));

  const areOwn = targets.length > 0 && targets.every(({ text }) => OWN_PROCESS.test(text));
  return areOwn ? { class: 'light', reason: '`kill` of its own process takes no time' } : null;
}

/**
 * Tools that test in a browser, with the subcommand that does so; null if no subcommand is needed.
 */
const BROWSER_TESTS: ReadonlyMap<string, string | null> = byNames({
  playwright: 'test',
  'cypress karma': 'run',
  ng: 'e2e',
  'test-storybook testcafe nightwatch wdio wtr web-test-runner lost-pixel': null,
});
const BROWSER_OPTION = /^--browser(?!=false$)/;
const MAY_USE_BROWSER = new Set(programsWith('hasBrowserOption'));

/**
 * Keeps browser tests here: lockfiles install no browser, or not the libraries and the display that
 * it needs.
 */
function classOfBrowserTest(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  if (!usesBrowser(name, args)) return null;
  return boundBecause(`\`${name}\` needs a browser, which another node may not have`);
}

function usesBrowser(name: string, args: readonly CommandArg[]): boolean {
  if (MAY_USE_BROWSER.has(name)) return args.some(({ text }) => BROWSER_OPTION.test(text));

  const subcommand = BROWSER_TESTS.get(name);
  if (subcommand === undefined) return false;
  return subcommand === null || operandsOf(name, args).operands[0] === subcommand;
}
