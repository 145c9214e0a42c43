// Applies the `[classes]` of a project's .meshwork.toml. They come with a checkout, and so may do
// less than those of config.toml: `bound` only keeps commands here, and `heavy` only stands for the
// run that earns evidence.
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { parsePattern } from '../../settings/rules/command-pattern.ts';
import { assert } from '../../util/index.ts';
import {
  classListsWith,
  defaultClassLists,
  type MachineLists,
  type ProjectLists,
} from './classes/class-lists.ts';
import { workIn } from './classes/invocation-class.ts';
import { fileRunBy } from './classes/named-work.ts';
import { namesCheckOrBuild } from './classes/tasks.ts';
import { spellingsOf } from './command-locks.ts';
import { type TypedCommands, typedOf, walkCommand } from './shell/command-walk.ts';
import { MANAGERS, scriptCallOf } from './shell/package-scripts.ts';
import { type Place, workFormOf } from './work-form.ts';

export interface ProjectClasses {
  /** The folder of .meshwork.toml. */
  readonly root: string;
  /** Shell lines, as they are typed in `root`. */
  readonly heavy: readonly string[];
  /** Patterns, like those of `[locks]`. */
  readonly bound: readonly string[];
}

/** A package script is bound with whichever manager it is called. */
function withEachManager(pattern: string): string[] {
  const [program = '', ...rest] = pattern.trim().split(/\s+/);
  const isScriptCall = MANAGERS.includes(program) && rest.length > 0;
  return isScriptCall ? MANAGERS.map((manager) => [manager, ...rest].join(' ')) : [pattern];
}

export function listsWithProject(lists: MachineLists, bound: readonly string[]): ProjectLists {
  if (bound.length === 0) return { ...lists, boundByProject: null };

  // A spelling with `run` may have one word more than a pattern can hold.
  const spellings = bound.flatMap(withEachManager).flatMap(spellingsOf);
  const compiled = classListsWith({ bound: spellings.filter((one) => parsePattern(one).ok) });
  assert(compiled.ok, 'a project has more bound patterns than the lists can hold');
  return { ...lists, boundByProject: compiled.value.settings };
}

/** Whether a command would have evidence if each line of `heavy` had computed here. */
export function isListedAsHeavy(
  command: Command,
  { root, heavy }: ProjectClasses,
  place: Place,
): boolean {
  const formOf = (one: Command, cwd: string): string | undefined =>
    workFormOf(typedCommandsOf(one), defaultClassLists, { ...place, cwd })?.words.join('\0');

  const form = heavy.length === 0 ? undefined : formOf(command, place.cwd);
  return form !== undefined && heavy.some((line) => formOf({ kind: 'line', line }, root) === form);
}

/**
 * The names of the scripts, files and programs that a line of `heavy` runs. Each line of its form
 * has them among its words, so a shim can pass over all other calls.
 */
export function namesInLine(line: string): string[] {
  const { invocations } = typedCommandsOf({ kind: 'line', line });
  return workIn(invocations, defaultClassLists).map(({ invocation }) => {
    const { program, args } = invocation;
    return scriptCallOf(program, args)?.name ?? fileRunBy(invocation) ?? program;
  });
}

/** Only the typed words make a form, so package scripts count by their names and are not read. */
function typedCommandsOf(command: Command): TypedCommands {
  const scripts = (name: string): string | null => (namesCheckOrBuild(name) ? ':' : null);
  return typedOf(walkCommand(command, { scripts, scriptsAt: (_, name) => scripts(name) }));
}
