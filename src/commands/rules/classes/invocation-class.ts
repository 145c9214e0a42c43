import {
  type CommandClass,
  patternMatches,
  sortWords,
} from '../../../settings/rules/command-pattern.ts';
import { fromPrograms } from '../../../toolchains/tables/collect.ts';
import { byNames, wordsIn } from '../../../util/index.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import { type Invocation, isOwnFile, type Walk } from '../shell/command-walk.ts';
import { scriptCallOf } from '../shell/package-scripts.ts';
import { literal } from '../shell/word-paths.ts';
import { operandsOf } from '../operands.ts';
import { asksForHelpOrVersion, CLASS_MEANINGS, type ClassWithReason } from './class-by-operands.ts';
import {
  builtInPatterns,
  type ClassLists,
  type ClassMatch,
  isStricter,
  matchClass,
} from './class-lists.ts';
import { classOfScriptCall, classOfUnknownProgram, fileRunBy } from './named-work.ts';
import { hasWatchOption, servesOrWatches, watchesAtTerminal } from './servers-and-watchers.ts';

/**
 * The class of one command; null if it only runs other commands, which then decide, as with `env`.
 * What the project binds is bound, unless it is light: a pattern knows no folders, so that of
 * `scripts/test` also fits the `test -d out` of any recipe.
 * @param isAttended a person sits at the command's terminal
 */
export function classifyInvocation(
  invocation: Invocation,
  lists: ClassLists,
  isAttended = false,
): ClassWithReason | null {
  const found = classWithoutProject(invocation, lists, isAttended);
  const pattern = found?.class === 'light' ? null : boundPatternOfProject(invocation, lists);
  if (pattern === null) return found;
  return {
    class: 'bound',
    reason: `\`${pattern}\` is listed under [classes] bound in .meshwork.toml`,
  };
}

/** The project's pattern that fits a call, or the script or file that it runs; null if none does. */
export function boundPatternOfProject(
  invocation: Invocation,
  { boundByProject }: ClassLists,
): string | null {
  if (boundByProject == null) return null;
  const { name, args } = invocation;
  const file = fileRunBy(invocation) ?? name;
  const ofFile = file === name ? null : matchClass(boundByProject, file, args.slice(1));
  const script = scriptCallOf(name, args);
  const ofScript =
    script &&
    matchClass(boundByProject, 'npm', [...['run', script.name].map(literal), ...script.args]);
  // `matchClass` skips the values of options, so by it `make -C api test` would not fit itself.
  const withValues = boundByProject
    .get(name)
    ?.find(
      ({ pattern }) =>
        pattern.options.length > 0 && patternMatches(pattern, sortWords(name, [], args)),
    );
  const match = matchClass(boundByProject, name, args) ?? ofScript ?? ofFile;
  return match?.pattern ?? withValues?.pattern.source ?? null;
}

/**
 * The user's settings win over what the arguments say, and that wins over the built-in lists. Names
 * decide where the lists know nothing.
 */
function classWithoutProject(
  invocation: Invocation,
  lists: ClassLists,
  isAttended: boolean,
): ClassWithReason | null {
  const bySettings = classBySettings(invocation, lists);
  if (bySettings !== null) return bySettings;

  const found =
    invocation.classByArguments ??
    classOfHelpOrVersion(invocation) ??
    classByBuiltInLists(invocation, isAttended);
  const mayLeave = found?.class === 'heavy' || found?.class === 'other';
  if (!mayLeave) return found;

  const { name } = invocation;
  if (hasWatchOption(invocation))
    return { class: 'bound', reason: `\`${name} --watch\` keeps watching this machine's files` };
  const words = boundWordsOf(invocation, found.class === 'heavy');
  if (words === null) return found;
  return { class: 'bound', reason: `\`${name} ${words}\` ${CLASS_MEANINGS.bound}` };
}

/** These mean the same to each build tool, test runner and linter that has them. */
const BOUND_OPTIONS = wordsIn(`--open --serve --lsp --clearCache --clear-cache --inspect
  --inspect-brk --inspectBrk --inspect-wait`);
const BOUND_WORDS = byNames(fromPrograms(({ isBoundBy }) => isBoundBy));

/**
 * The words with which a call opens a window, clears a cache outside the project, serves, or uploads.
 * @param isHeavy to any other program, an option may mean anything
 */
function boundWordsOf({ name, program, args }: Invocation, isHeavy: boolean): string | null {
  const line = args.map(({ text }) => text).join(' ');
  const ofProgram = BOUND_WORDS.get(program)?.exec(line)?.[0].trim();
  if (ofProgram !== undefined || !isHeavy) return ofProgram ?? null;

  const { options } = operandsOf(name, args);
  return BOUND_OPTIONS.find((option) => options.has(option)) ?? null;
}

/** A file of the project, such as `scripts/test`, is not the system's light program of its name. */
function builtInMatchOf(invocation: Invocation): ClassMatch | null {
  const { name, args } = invocation;
  const match = matchClass(builtInPatterns, name, args);
  const isNamesake = match?.class === 'light' && match.pattern === name && isOwnFile(invocation);
  return isNamesake ? null : match;
}

function classBySettings({ name, args }: Invocation, lists: ClassLists): ClassWithReason | null {
  const match = matchClass(lists.settings, name, args);
  if (match === null) return null;
  return {
    class: match.class,
    reason: `\`${match.pattern}\` is listed under [classes] ${match.class} in config.toml`,
  };
}

function classOfHelpOrVersion({ name, args }: Invocation): ClassWithReason | null {
  if (!asksForHelpOrVersion(args)) return null;
  return { class: 'light', reason: `\`${name} ${args[0]?.text ?? ''}\` ${CLASS_MEANINGS.light}` };
}

function classByBuiltInLists(invocation: Invocation, isAttended: boolean): ClassWithReason | null {
  const match = builtInMatchOf(invocation);
  // A wrapper has a class of its own only if that is a strict one, as that of `sudo` is.
  if (invocation.onlyRunsOthers && (match === null || !isStricter(match.class, 'other')))
    return classOfScriptCall(invocation);

  const isUnknown = match === null || match.class === 'other';
  const byName = isUnknown
    ? (classOfUnknownProgram(invocation) ?? classOfScriptCall(invocation))
    : null;
  if (byName !== null) return byName;
  if (match === null)
    return { class: 'other', reason: reasonOf(invocation, invocation.name, CLASS_MEANINGS.other) };

  const { pattern } = match;
  if (isAttended && watchesAtTerminal(invocation)) {
    const reason = `\`${pattern}\` watches at a terminal, unless it is told \`run\``;
    return { class: 'bound', reason };
  }
  const meaning = match.class === 'bound' ? whyBound(invocation) : CLASS_MEANINGS[match.class];
  return {
    class: match.class,
    reason: reasonOf(invocation, asTyped(pattern, invocation), meaning),
  };
}

/** Shows the pattern `npm publ*` as `npm publish`. */
const asTyped = (pattern: string, { args }: Invocation): string =>
  pattern.replaceAll(
    /(?<= )([\w-]+)\*(?!\S)/g,
    (word, start: string) => args.find(({ text }) => text.startsWith(start))?.text ?? word,
  );

function whyBound(invocation: Invocation): string {
  if (CONTAINER_CLIENTS.some((name) => name === invocation.name))
    return "uses this machine's engine";
  return servesOrWatches(invocation, {}) ? 'is a server or a watcher' : CLASS_MEANINGS.bound;
}

const reasonOf = ({ via }: Invocation, program: string, predicate: string): string =>
  via === null
    ? `\`${program}\` ${predicate}`
    : `\`${via}\` runs \`${program}\`, which ${predicate}`;

/** A command of a line that does more than start other commands. */
export interface WorkingCommand {
  readonly invocation: Invocation;
  /** Its class if nobody sits at its terminal. */
  readonly class: CommandClass;
  /** The built-in pattern that fits it, if any. */
  readonly pattern: string | null;
}

export function workingCommandsOf(
  { invocations }: Pick<Walk, 'invocations'>,
  lists: ClassLists,
): WorkingCommand[] {
  return invocations.flatMap((invocation) => {
    const found = classifyInvocation(invocation, lists);
    if (found === null) return [];

    const pattern = builtInMatchOf(invocation)?.pattern ?? null;
    return { invocation, class: found.class, pattern };
  });
}

export const workIn = (invocations: readonly Invocation[], lists: ClassLists): WorkingCommand[] =>
  workingCommandsOf({ invocations }, lists).filter((one) => one.class !== 'light');
