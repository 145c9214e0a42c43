// Tells how a line comes to one of its calls: through which wrappers and package scripts, and whether
// the call's exit code comes back.
import { itemsBefore, wordSet } from '../../../util/index.ts';
import type { Wrapper } from '../../../toolchains/forms/wrapper.ts';
import { hidesCodeOf } from '../line-checks.ts';
import { isOuterWrapper } from '../work-form.ts';
import type { Invocation, Step } from './command-walk.ts';
import { INTERPRETERS, SHELLS } from './inner-commands.ts';
import { RUN_ALL_PROGRAMS, type ScriptCall, scriptCallOf } from './package-scripts.ts';
import { wrapperOf } from './wrappers.ts';

/** A call that only starts another one. */
export interface Launcher {
  readonly call: Invocation;
  /** Those of its words that may change what the inner command does. Mostly there are none. */
  readonly words: readonly string[];
  readonly wrapper?: Wrapper | undefined;
  readonly script?: ScriptCall;
}

export interface WayToCall {
  /** The outermost comes first. */
  readonly launchers: readonly Launcher[];
  /** All calls of the line that stand before it. */
  readonly earlier: readonly Invocation[];
  /** The line may pass although the call has failed, or was left out by its launcher. */
  readonly isCodeHidden: boolean;
}

/** With these options, a launcher only prints, asks or fetches less. */
const QUIET = wordSet(`-- -q --quiet -s --silent -y --yes --no --no-install --if-present --no-color
  --frozen --locked --no-sync --offline --prefer-offline -m -u -B`);
const ASSIGNMENT = /^\w+=/;
/** With `-n`, a shell reads its script, and runs nothing. */
const PARSES = /^-\w*n/;

const isOperand = (word: string): boolean => !word.startsWith('-');

/**
 * @param isTyped the codes of the line's own commands are noted, so only a script can hide one
 * @returns null if the call does not stand in the line
 */
export function wayToCall(call: Invocation, line: Step, isTyped: boolean): WayToCall | null {
  const steps = stepsDownTo(call, line);
  if (steps === null) return null;

  const launchers = steps.flatMap(({ calls }) =>
    itemsBefore(calls, (one) => one === call).flatMap((one, at) =>
      one.onlyRunsOthers ? launcherOf(one, calls[at + 1]) : [],
    ),
  );
  const earlier = itemsBefore(callsIn(line), (one) => one === call);
  const firstCallAt = steps.findIndex(({ calls }) => calls.length > 0);
  const isCodeHidden = hidesCode(isTyped ? steps.slice(firstCallAt) : steps, earlier);
  const mayBeSkipped = launchers.some((one) => maySkipHook(one, call));
  return { launchers, earlier, isCodeHidden: isCodeHidden || mayBeSkipped };
}

function stepsDownTo(call: Invocation, step: Step): Step[] | null {
  if (step.calls.includes(call)) return [step];
  for (const inner of step.steps) {
    const below = stepsDownTo(call, inner);
    if (below !== null) return [step, ...below];
  }
  return null;
}

const callsIn = ({ calls, steps }: Step): Invocation[] => [...calls, ...steps.flatMap(callsIn)];

function hidesCode(steps: readonly Step[], earlier: readonly Invocation[]): boolean {
  const setting = earlier
    .flatMap(({ name, args }) => (name === 'set' ? args : []))
    .findLast(({ text }) => /^[-+]\w*e/.test(text));
  // A failure within `a && b` does not end the shell, despite `set -e`.
  const endsAtFailure =
    setting?.text.startsWith('-') === true && !steps.some(({ node }) => node?.type === 'AndOr');

  return steps.some(({ node }, at) => {
    const child = steps[at + 1]?.node;
    if (node === null || child == null) return false;
    const startsScript = node.type === 'Command' && child.type === 'Script';
    const isList = node.type === 'Script' || node.type === 'CompoundList';
    return !startsScript && !(isList && endsAtFailure) && hidesCodeOf(node, child);
  });
}

/** The walk follows `pretest` for every manager, but Yarn and `node --run` may leave it out. */
function maySkipHook({ call: { program }, script }: Launcher, { scripts }: Invocation): boolean {
  const hooks = script === undefined ? [] : [`pre${script.name}`, `post${script.name}`];
  return (program === 'yarn' || program === 'node') && hooks.some((one) => scripts.includes(one));
}

function launcherOf(call: Invocation, inner: Invocation | undefined): Launcher {
  const { name, program, args } = call;
  const texts = args.map(({ text }) => text);
  const onlyParses =
    SHELLS.has(program) && itemsBefore(texts, isOperand).some((one) => PARSES.test(one));
  if (isOuterWrapper(call)) return { call, words: onlyParses ? [name, '-n'] : [] };

  const script = scriptCallOf(program, args);
  if (script !== null) {
    const own = texts.slice(0, texts.length - script.args.length);
    if (script.isOfOtherPackage) return { call, script, words: [name, ...own] };
    const options = [...own, ...optionsKeptBy(call)].filter((word) => word.startsWith('-'));
    return { call, script, words: options.filter((one) => one !== '--run' && !QUIET.has(one)) };
  }
  if (RUN_ALL_PROGRAMS.includes(name))
    return { call, words: texts.filter((word) => word.startsWith('-') && !QUIET.has(word)) };

  // `npx vitest@1` starts another program than `npx vitest` does.
  const innerAt = texts.length - (inner?.argv.length ?? 0);
  const isInterpreter = INTERPRETERS.has(program);
  const namesOther = !isInterpreter && texts[innerAt] !== inner?.argv[0]?.text;
  const { wrapper, from = 0, key = name } = wrapperOf(name, args) ?? {};
  const own = texts
    .slice(0, namesOther ? innerAt + 1 : innerAt)
    .filter((word, at) => at >= from || word.startsWith('-'))
    .filter((word) => !QUIET.has(word) && !(wrapper?.assignments && ASSIGNMENT.test(word)));
  const isPlain = own.length === 0 && (isInterpreter || wrapper?.isTransparent === true);
  return { call, wrapper, words: isPlain ? [] : [isInterpreter ? program : key, ...own] };
}

/** The walk hands these options on to the script, although npm takes them for itself. */
export function optionsKeptBy({ program, args }: Invocation): string[] {
  const kept = program === 'npm' ? (scriptCallOf(program, args)?.notAsOptions ?? []) : [];
  return kept.map(({ text }) => text).filter((word) => word.startsWith('-'));
}
