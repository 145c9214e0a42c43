// Tells which lines share the evidence that one of them has computed here. A check by name is the
// same whichever tests it is given. A build by name and an unknown program are the same only with
// the same words, variables and input, since these choose what they do: `./build.py flash`.
import { itemsBefore, wordSet } from '../../util/index.ts';
import { baseName } from '../../settings/rules/command-pattern.ts';
import { operandsOf } from './operands.ts';
import type { ClassLists } from './classes/class-lists.ts';
import { hasActingWord, isKnownTool, isNamedWork } from './classes/evidence.ts';
import { classifyInvocation } from './classes/invocation-class.ts';
import { fileRunBy, isToldMore } from './classes/named-work.ts';
import { classOfFileName, saysMakes } from './classes/names.ts';
import { namesCheckOrBuild, tasksOf } from './classes/tasks.ts';
import type { Invocation, TypedCommands } from './shell/command-walk.ts';
import { scriptCallOf } from './shell/package-scripts.ts';
import { UNKNOWN_DIRECTORY } from './shell/shell-scope.ts';
import { literal, pathsOf } from './shell/word-paths.ts';

export interface WorkForm {
  /** They are equal for all lines that share their evidence. Folders and programs are absolute. */
  readonly words: readonly string[];
  /** Operands are left out, so a short run may have been given only a small part of the work. */
  readonly takesAnyOperands: boolean;
}

export interface Place {
  readonly cwd: string;
  /** Makes a path absolute. */
  readonly resolve: (folder: string, path: string) => string;
}

const OUTER_WRAPPERS = wordSet('timeout time nice sh bash');
/** These variables only say how to print. */
const OUTER_VARIABLES = wordSet('CI NO_COLOR FORCE_COLOR PYTHONUNBUFFERED');
/** These options of a task's runner choose the folder, file or package whose task is meant. */
const CHOOSES_TASK =
  /^-[CFcdfpw]|^--(?:cwd|dir|directory|filter|prefix|projects?|scope|workspaces?|\w*file)(?:=|$)/;

/** Whether a wrapper leaves it to the inner command what is done. */
export const isOuterWrapper = ({ program, onlyRunsOthers }: Invocation): boolean =>
  onlyRunsOthers && OUTER_WRAPPERS.has(program);

/** Undefined if the line has only light commands, or if it is not known where one of them runs. */
export function workFormOf(
  typed: TypedCommands,
  lists: ClassLists,
  place: Place,
): WorkForm | undefined {
  const calls = typed.invocations.filter((one) => one.name !== 'cd' && !isOuterWrapper(one));
  // What follows the last worker only handles its output.
  const counted = calls.slice(0, calls.findLastIndex((one) => isWorker(one, lists)) + 1);
  const isLost = counted.some(({ directory }) => directory?.includes(UNKNOWN_DIRECTORY));
  if (counted.length === 0 || isLost) return undefined;

  const ofCalls = counted.map((call, at): WorkForm => {
    const here = { ...place, cwd: place.resolve(place.cwd, call.directory ?? '.') };
    if (isWorkByName(call, lists)) return formOfNamedWork(call, here);
    const words = isWrapper(call) ? wordsOfWrapper(call, counted[at + 1]) : allWordsOf(call, here);
    return { words, takesAnyOperands: false };
  });
  const inputs = typed.otherWords
    .filter((one) => one.place !== 'environment' && !one.place.includes('>'))
    .flatMap(({ word }) => pathsOf(word));
  return {
    words: [...ofCalls.flatMap(({ words }) => [...words, ';']), ...inputs],
    takesAnyOperands: ofCalls.some((one) => one.takesAnyOperands),
  };
}

const scriptCalledBy = ({ program, args }: Invocation) => scriptCallOf(program, args);

const isWrapper = (call: Invocation): boolean =>
  call.onlyRunsOthers && scriptCalledBy(call) === null;

const isWorker = (call: Invocation, lists: ClassLists): boolean =>
  !isWrapper(call) && classifyInvocation(call, lists)?.class !== 'light';

/** Whether only a name says check or build, and no word or variable of the call says more. */
function isWorkByName(call: Invocation, lists: ClassLists): boolean {
  if (isWrapper(call) || isKnownTool(call, lists) || !isNamedWork(call, lists)) return false;

  const told = [...textsOf(call.args), ...Object.values(call.assigned)];
  const args = told.flatMap(withoutAssignment).map(literal);
  return !isToldMore({ ...call, args }) && !hasActingWord({ ...call, args });
}

/** `ARGS="-v deploy"` passes on two words. */
const withoutAssignment = (word: string): string[] =>
  word.includes('=') ? word.split(/[=\s]+/) : [word];

function formOfNamedWork(call: Invocation, place: Place): WorkForm {
  const { identity, names, given } = namedWorkOf(call, place);
  if (!names.some(saysMakes)) return { words: identity, takesAnyOperands: true };

  // Any word that it is given may be a relative path.
  const operands = given.length === 0 ? [] : [place.cwd, ...given.flatMap(pathsOf)];
  const input = call.hereDoc === null ? [] : [call.hereDoc];
  return {
    words: [...identity, ...operands, ...variablesOf(call), ...input],
    takesAnyOperands: false,
  };
}

/** The script, the tasks or the file whose name says check or build. */
interface NamedWork {
  /** Tells it from all other work, however it is called: by npm or pnpm, from here or from there. */
  readonly identity: readonly string[];
  readonly names: readonly string[];
  /** The other words of the call. */
  readonly given: Invocation['args'];
}

function namedWorkOf(call: Invocation, place: Place): NamedWork {
  const { name, program, args, argv } = call;
  const script = scriptCalledBy(call);
  if (script !== null) {
    const upToScript = textsOf(argv).slice(0, textsOf(argv).lastIndexOf(script.name) + 1);
    const identity = script.isOfOtherPackage
      ? [place.cwd, ...upToScript, script.name, ...optionsThatChooseTask(call)]
      : [place.cwd, 'run', script.name];
    return { identity, names: [script.name], given: script.args };
  }

  const tasks = tasksOf(call);
  if (tasks !== null) {
    // Nx names the project among its operands, as in `nx test web`.
    const project = program === 'nx' ? operandsOf(program, args).operands.slice(0, 2) : [];
    const identity = [place.cwd, program, ...tasks, ...project, ...optionsThatChooseTask(call)];
    const given = withoutJobs(args).filter(({ text }) => !tasks.includes(text));
    return { identity, names: tasks, given };
  }

  const file = fileOf(call, place);
  if (file !== null && classOfFileName(baseName(file.path)) === 'heavy') {
    const given = argv.filter((_, at) => at !== 0 && at !== file.at);
    return { identity: [file.path], names: [baseName(file.path)], given };
  }

  // In `./tool test`, it is the first operand that says check.
  const subcommand = namesCheckOrBuild(name) ? [] : textsOf(args).slice(0, 1);
  const identity = [place.cwd, file?.path ?? name, ...subcommand];
  return { identity, names: [subcommand[0] ?? name], given: args.slice(subcommand.length) };
}

/** `-j8` and `-j 8` only say how many steps of a task may run at once. */
export const withoutJobs = (args: Invocation['args']): Invocation['args'] =>
  args.filter(
    ({ text }, at) => !/^-j\d*$/.test(text) && !(args[at - 1]?.text === '-j' && /^\d+$/.test(text)),
  );

function optionsThatChooseTask({ args }: Invocation): string[] {
  const own = itemsBefore(textsOf(args), (word) => word === '--');
  const isValue = (at: number): boolean =>
    CHOOSES_TASK.test(own[at - 1] ?? '') && own[at - 1]?.includes('=') === false;
  return own.filter((word, at) => CHOOSES_TASK.test(word) || isValue(at));
}

/** A wrapper such as `dotenv -e live` may choose what its command acts on. */
const wordsOfWrapper = ({ argv }: Invocation, inner: Invocation | undefined): string[] =>
  textsOf(argv).slice(0, Math.max(1, argv.length - (inner?.args.length ?? 0)));

function allWordsOf(call: Invocation, place: Place): string[] {
  const file = fileOf(call, place);
  const words = call.argv.flatMap((word, at) => (at === file?.at ? file.path : pathsOf(word)));
  // Any word after the file may be a relative path.
  const folder = file?.at === call.argv.length - 1 ? [] : [place.cwd];
  return [...folder, ...variablesOf(call), ...words, call.hereDoc ?? ''];
}

const variablesOf = ({ assigned }: Invocation): string[] =>
  Object.entries(assigned).flatMap(([name, value]) =>
    OUTER_VARIABLES.has(name) ? [] : [name, value],
  );

function fileOf(call: Invocation, { cwd, resolve }: Place): { path: string; at: number } | null {
  const file = fileRunBy(call);
  const at = call.argv.findIndex(({ text }) => baseName(text) === file);
  const word = call.argv[at];
  return word === undefined ? null : { path: resolve(cwd, word.text), at };
}

const textsOf = (words: Invocation['args']): string[] => words.map(({ text }) => text);
