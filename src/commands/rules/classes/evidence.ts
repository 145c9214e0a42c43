// Tells what shows that a call only checks, builds or does bulk work, and so may leave unasked.
import type { Invocation } from '../shell/command-walk.ts';
import { scriptCallOf } from '../shell/package-scripts.ts';
import { KNOWN_BY_COMMANDS } from './class-by-operands.ts';
import { builtInPatterns, type ClassLists, matchClass } from './class-lists.ts';
import { classifyInvocation } from './invocation-class.ts';
import { fileRunBy } from './named-work.ts';
import { saysActs, surelyActs, VARIANTS } from './names.ts';
import { isInSettings, isKnownTask, isOwnGoal, namesCheckOrBuild, tasksOf } from './tasks.ts';

/** `what` is the call that decides, for people. */
export type Evidence =
  /** All its programs are light, are known to check, build or do bulk work, or are in `[classes]`. */
  | { readonly kind: 'known' }
  /** Only a name says that it checks or builds. `unknown` is a program that it is seen to run. */
  | { readonly kind: 'name'; readonly what: string; readonly unknown?: string }
  /** Nothing is known of it. */
  | { readonly kind: 'none'; readonly what: string }
  /** A word such as `deploy` says that it acts on this machine or on the world. */
  | { readonly kind: 'acts'; readonly what: string };

export const KNOWN: Evidence = { kind: 'known' };

export const weakestOf = (all: readonly Evidence[]): Evidence =>
  ['acts', 'none', 'name'].flatMap((kind) => all.find((one) => one.kind === kind) ?? [])[0] ??
  KNOWN;

export const isCompiler = ({ argv }: Invocation): boolean =>
  /^\$\{?(?:CC|CXX)\b/.test(argv[0]?.written ?? '');

/**
 * It writes into the dependencies, from which not every node brings changes back. So it is known
 * only as a step of other work.
 */
export const isStepOfWork = ({ name, args }: Invocation): boolean =>
  matchClass(builtInPatterns, name, args)?.pattern === 'prisma generate';

/** Whether the lists know a call so well that the text of its file or its tasks does not count. */
export function isKnownTool(invocation: Invocation, lists: ClassLists): boolean {
  const { name, args } = invocation;
  const found = classifyInvocation(invocation, lists)?.class;
  if (found === 'bound') return false;

  if (found === 'light' || isCompiler(invocation) || isInSettings(invocation, lists)) return true;
  const runsProjectsOwn = tasksOf(invocation) !== null || scriptCallOf(name, args) !== null;
  return !runsProjectsOwn && matchClass(builtInPatterns, name, args)?.class === 'heavy';
}

/** Whether its name, or that of each of its tasks, says check or build. */
export function isNamedWork(
  invocation: Invocation,
  lists: ClassLists,
  tasks = tasksOf(invocation),
): boolean {
  const { name, program, args, hasOwnSearchPath } = invocation;
  if (invocation.classByArguments === KNOWN_BY_COMMANDS) return true;
  if (tasks !== null) return tasks.every((task) => isKnownTask(program, task));

  // In `hatch run lint`, the inner program may be a task, unless the lists know better.
  const mayBeTask = hasOwnSearchPath && matchClass(builtInPatterns, name, args)?.class !== 'other';
  const script = scriptCallOf(name, args)?.name ?? (mayBeTask ? name : '');
  return namesCheckOrBuild(script) || classifyInvocation(invocation, lists)?.class === 'heavy';
}

/**
 * The evidence for one call, without what it runs in turn.
 * @param tasks those of its tasks that are not known otherwise
 */
export function kindOfEvidence(
  { invocation, isReadWhole }: { readonly invocation: Invocation; readonly isReadWhole?: boolean },
  lists: ClassLists,
  tasks = tasksOf(invocation),
): Evidence['kind'] {
  if (isKnownTool(invocation, lists)) return 'known';
  if (classifyInvocation(invocation, lists)?.class === 'bound') return 'acts';
  if (isStepOfWork(invocation)) return 'known';
  if (invocation.onlyRunsOthers) return invocation.classByArguments === null ? 'known' : 'name';

  const isNamed = isNamedWork(invocation, lists, tasks);
  if (!isNamed && hasActingWord(invocation)) return 'acts';
  if (isReadWhole === true) return 'known';

  // The goals of make are the project's own, so only their recipes can tell.
  const { program } = invocation;
  const goals = tasks?.length === 0 ? ['default'] : tasks;
  if (program !== 'make' && goals?.every((goal) => isOwnGoal(program, goal)) === true)
    return 'known';
  return isNamed ? 'name' : 'none';
}

/**
 * Options, paths and code don't count. A word after an option is mostly its value, as in
 * `--direction down` and `--mode release`, but not in `-v deploy`.
 */
export function hasActingWord(invocation: Invocation): boolean {
  const words = invocation.args.map(({ text }) => text);
  const acts = (word: string, at: number): boolean => {
    if (!/^\w[\w:.-]*$/.test(word)) return false;
    if (words[at - 1]?.startsWith('-') === true) return surelyActs(word) && !VARIANTS.has(word);
    return word.includes('.') ? surelyActs(word) : saysActs(word);
  };
  return [invocation.name, fileRunBy(invocation) ?? ''].some(surelyActs) || words.some(acts);
}
