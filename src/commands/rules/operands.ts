// Tells the operands of a command from the values of its options, for the tools that are known.
import { byNames, itemsBefore, wordsIn } from '../../util/index.ts';
import { fromPrograms, programsWith } from '../../toolchains/tables/collect.ts';
import { type CommandArg, type Operands, sortWords } from '../../settings/rules/command-pattern.ts';
import { allOperands, plainNameOf, TASK_TOOLS, tasksIn } from './classes/task-tools.ts';

/**
 * Options before a subcommand that take the next word, so that `git -C dir push` is seen as
 * `git push`. Those of a tool with tasks stand in its row of TASK_TOOLS.
 */
const VALUED_OPTIONS = byNames({
  git: '-C -c --git-dir --work-tree --namespace --exec-path --config-env',
  nix: '--extra-experimental-features --experimental-features',
  terraform: '-chdir',
  dotenv: '-f --file',
  flask: '--app -A --env-file -e',
  celery: '--app -A --broker -b --config --workdir',
  'arduino-cli': '--config-file --config-dir --log-level --format',
  ...fromPrograms(({ valuedOptions, tasks }) => (tasks ? undefined : valuedOptions)),
});

const valuedOptionsOf = (name: string): readonly string[] =>
  wordsIn(TASK_TOOLS.get(name)?.valuedOptions ?? VALUED_OPTIONS.get(name) ?? '');

export const operandsOf = (name: string, args: readonly CommandArg[]): Operands =>
  sortWords(name, valuedOptionsOf(name), withoutOverruled(name, args));

const HEED_LAST_WATCH_OPTION = new Set([
  ...programsWith('heedsLastWatchOption'),
  ...wordsIn('react-scripts craco mocha'),
]);

/** The option that a word turns on or off, if that is `watch` or `watchAll`. */
export const watchOptionOf = ({ text }: CommandArg): string | undefined =>
  /^--(?:no-)?(watch|watchAll)(?:=|$)/.exec(text)?.[1];

/** Drops each option for watching that comes again. The tool may stand behind `npx` or the like. */
function withoutOverruled(name: string, args: readonly CommandArg[]): readonly CommandArg[] {
  if (!args.some(watchOptionOf)) return args;
  const words = args.map(({ text }) => text);
  if (![name, ...words].some((word) => HEED_LAST_WATCH_OPTION.has(word))) return args;

  const names = itemsBefore(args, ({ text }) => text === '--').map(watchOptionOf);
  return args.filter((_, at) => names[at] === undefined || !names.includes(names[at], at + 1));
}

/** The index of the next operand from `at` on. It may lie beyond the end. */
export function nextOperand(name: string, args: readonly CommandArg[], at: number): number {
  const valued = valuedOptionsOf(name);
  let next = at;
  for (let arg = args[next]; arg?.text.startsWith('-') === true; arg = args[next])
    next += valued.includes(arg.text) ? 2 : 1;
  return next;
}

/**
 * What class patterns are held against, each in all its spellings: the whole command, and each of
 * its tasks. So `make all install` counts as `make install`, but `mise run x` not as `mise x`.
 */
export function goalsOf(
  tool: string,
  args: readonly CommandArg[],
): readonly (readonly Operands[])[] {
  const command = operandsOf(tool, args);
  const entry = TASK_TOOLS.get(tool);
  const tasks = tasksIn(tool, args) ?? [];
  if (tasks.length === 0) return [[command]];

  // What looks like the argument of a task may be another task.
  const words = allOperands(tool, args);
  const possibleTasks = words[0] === tasks[0] ? words : [];
  const ofTasks = [...new Set(entry?.isBuildTool === true ? tasks : possibleTasks)].map((task) =>
    [task, plainNameOf(tool, task)].map((name) => ({ ...command, operands: [name] })),
  );
  return [[command], ...ofTasks];
}
