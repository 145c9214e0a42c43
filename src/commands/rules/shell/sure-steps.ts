// Tells whether a shell line reaches one of some calls, whichever of its branches it takes. No
// condition is evaluated, but a script's subcommand picks its branch of a `case`. A way that gives up
// with an error is none, since the line has failed then.
import type { AndOr, Assignment, Case, CaseItem, Command, If, SyntaxNode, Word } from 'unbash';
import { wordSet } from '../../../util/index.ts';
import type { Invocation, Step } from './command-walk.ts';
import { nodesOf, readWord } from './shell-line.ts';

/** The worst that may come of a step. `returns` and `exits` skip what follows, without a failure. */
type Outcome = 'reaches' | 'goes on' | 'returns' | 'exits';

interface Wanted {
  readonly isCall: (call: Invocation) => boolean;
  readonly isAssignment?: (assignment: Assignment) => boolean;
  /** The branch that is known to be taken, if any. */
  readonly choiceOf?: (node: Case) => CaseItem | undefined;
  /** A call counts although it hides its errors. */
  readonly countsQuietCalls?: boolean;
}

interface Definition {
  readonly outcome: Outcome;
  readonly givesUp: boolean;
}

/** These ask something, so that `&&` after them is a condition, and not just the next step. */
const QUESTIONS = wordSet('test [ command which type hash grep pgrep cmp diff true false');
const HELP = wordSet('-h --help h help');
const ERROR_CODE = /^[1-9]\d*$/;
const NO_OPERATIONS = wordSet('true :');
/** A word that is one variable, such as `"$task"` or `${1:-help}`. */
const LONE_VARIABLE = /^"?\$(?:(\w+)|\{(\w+)(?::?[-?][^}]*)?\})"?$/;

/** @param subcommand the first operand, if the line is a script that is called with one */
export function surelyReaches(line: Step, isCall: Wanted['isCall'], subcommand?: string): boolean {
  const choiceOf = (node: Case): CaseItem | undefined => branchOf(node, line, subcommand);
  return new Ways({ isCall, choiceOf }).outcomeOf(line) === 'reaches';
}

const branchOf = ({ word, items }: Case, line: Step, subcommand?: string): CaseItem | undefined =>
  isFirstParameter(word.text, line)
    ? items.find(({ pattern }) => pattern.some(({ value }) => value === subcommand))
    : undefined;

/**
 * The calls that a script may reach with these operands. That leaves out the other branches of its
 * `case $1` and the functions that they call, unless something names them, as by `"$0" clean`.
 * @param takesDefault a plain operand that no branch names chooses `*)`, even if a glob would fit it
 */
export function callsWithin(
  line: Step,
  operands: readonly string[],
  takesDefault = false,
): Invocation[] {
  const [first] = operands;
  const choices = takesDefault && /^[\w-]*$/.test(first ?? '') ? [first, '*'] : [first];
  const others = stepsIn(line).flatMap(({ node, steps }) => {
    const [branch] =
      node?.type === 'Case' ? choices.flatMap((one) => branchOf(node, line, one) ?? []) : [];
    return branch
      ? steps.filter((one) => one.node?.type === 'CaseItem' && one.node !== branch)
      : [];
  });
  const theirWords = others.flatMap((other) => stepsIn(other)).flatMap(wordsOf);
  const theirFunctions = stepsIn(line).filter(
    ({ node }) => node?.type === 'Function' && theirWords.includes(node.name.value),
  );

  let skipped = [...others, ...theirFunctions];
  for (;;) {
    const reached = stepsIn(line, skipped);
    const words = new Set([...operands, ...reached.flatMap(wordsOf)]);
    const unnamed = skipped.filter((step) => !namesOf(step).some((name) => words.has(name)));
    if (unnamed.length === skipped.length) return reached.flatMap(({ calls }) => calls);
    skipped = unnamed;
  }
}

const stepsIn = (step: Step, skipped: readonly Step[] = []): Step[] =>
  skipped.includes(step) ? [] : [step, ...step.steps.flatMap((one) => stepsIn(one, skipped))];

const wordsOf = ({ node }: Step): string[] =>
  node?.type === 'Command' ? [nameOf(node), ...node.args.map((word) => readWord(word).text)] : [];

function namesOf({ node }: Step): string[] {
  if (node?.type === 'Function') return [node.name.value];
  return node?.type === 'CaseItem' ? node.pattern.map(({ value }) => value) : [];
}

const variableOf = (word: string): string | undefined =>
  LONE_VARIABLE.exec(word)?.slice(1).join('');

/** Whether a word is `$1`, or a variable that the line sets to nothing else. */
function isFirstParameter(word: string, line: Step): boolean {
  const variable = variableOf(word);
  const assignments = assignmentsIn(line).filter(({ name }) => name === variable);
  if (assignments.length === 0) return variable === '1';
  return assignments.every(({ value }) => value.type === 'Word' && variableOf(value.text) === '1');
}

/**
 * The commands that the user has typed, with the package scripts that they run. Each counts as asked
 * for, whatever stands around it.
 */
export function typedStepsOf(step: Step): Step[] {
  const [call] = step.calls;
  if (call !== undefined && call.scripts.length > 0) return [];
  const own = call === undefined ? [] : [{ ...step, node: null }];
  return [...own, ...step.steps.flatMap(typedStepsOf)];
}

/**
 * Whether a call's program is sure. If a variable names it, as in `$RUN pytest`, the walk has taken
 * the last value, so the line has to set that variable on every way, and only to values that fit.
 */
export function hasSureProgram(
  line: Step,
  { argv }: Invocation,
  fits: (program: string) => boolean,
): boolean {
  const variable = /^\$\{?(\w+)/.exec(argv[0]?.written ?? '')?.[1];
  if (variable === undefined) return true;

  const isAssignment = ({ name }: Assignment): boolean => name === variable;
  const assignments = assignmentsIn(line).filter(isAssignment);
  if (assignments.length === 0) return true;

  const allFit = assignments.every(
    ({ value }) => value.type === 'Word' && fits(readWord(value).text.split(' ')[0] ?? ''),
  );
  return allFit && new Ways({ isCall: () => false, isAssignment }).outcomeOf(line) === 'reaches';
}

/** Whether a line waits for a call, which `&` keeps it from. */
export function waitsFor(call: Invocation, { node, calls, steps }: Step): boolean {
  if (node?.type === 'Statement' && node.background === true) return false;
  return calls.includes(call) || steps.some((step) => waitsFor(call, step));
}

const assignmentsIn = ({ node, steps }: Step): Assignment[] =>
  node?.type === 'Assignment' ? [node] : steps.flatMap(assignmentsIn);

class Ways {
  readonly #wanted: Wanted;
  /** The functions that are defined so far. A call counts as its definition does. */
  readonly #functions: Map<string, Definition>;

  constructor(wanted: Wanted, functions = new Map<string, Definition>()) {
    this.#wanted = wanted;
    this.#functions = functions;
  }

  outcomeOf(step: Step): Outcome {
    const { node } = step;
    switch (node?.type) {
      case 'If':
        return this.#ofIf(node, step);
      case 'Case':
        return this.#ofCase(node, step);
      case 'AndOr':
        return this.#ofList(node, step);
      case 'For':
        return node.wordlist?.some(yieldsItem) === true
          ? this.#ofParts(step)
          : perhaps(this.#ofParts(step));
      case 'While':
      case 'Select':
      case 'ArithmeticFor':
      case 'ParameterExpansion':
        return perhaps(this.#ofParts(step));
      case 'Function': {
        const outcome = afterFunction(this.#ofParts(step));
        this.#functions.set(node.name.value, { outcome, givesUp: this.#givesUp(node.body) });
        return 'goes on';
      }
      case 'Script':
      case 'Subshell':
        return this.#ofParts(step) === 'reaches' ? 'reaches' : 'goes on';
      case 'Command':
        return this.#ofCommand(node, step);
      case 'Assignment':
        return this.#wanted.isAssignment?.(node) === true ? 'reaches' : this.#ofParts(step);
      default:
        return this.#ofParts(step);
    }
  }

  #ofParts({ calls, steps }: Step): Outcome {
    if (calls.some(this.#wanted.isCall)) return 'reaches';
    return inOrder(steps.map((step) => this.outcomeOf(step)));
  }

  /** An absent part, such as a missing `else`, does nothing. */
  #ofPart({ steps }: Step, part: SyntaxNode | undefined): Outcome {
    const step = steps.find(({ node }) => node === part);
    return step === undefined ? 'goes on' : this.outcomeOf(step);
  }

  /**
   * A call in a condition counts only if the line gives up when it fails. Otherwise, as in
   * `if docker info`, the line can do without docker.
   */
  #ofIf(node: If, step: Step): Outcome {
    const afterFailure = isNegated(node.clause) ? node.then : (node.elif[0] ?? node.else);
    if (this.#givesUp(afterFailure) && this.#ofPart(step, node.clause) === 'reaches')
      return 'reaches';

    const isNoWay = this.#givesUp(node.then) || asksForHelp(node.clause);
    const ofThen = isNoWay ? [] : [this.#ofPart(step, node.then)];
    const ofElifs = step.steps.flatMap((one) =>
      one.node?.type === 'Elif' ? this.#ofPart(one, one.node.then) : [],
    );
    const ofElse = this.#givesUp(node.else) ? [] : [this.#ofPart(step, node.else)];
    return worstOf([...ofThen, ...ofElifs, ...ofElse]);
  }

  #ofCase(node: Case, step: Step): Outcome {
    const chosen = this.#wanted.choiceOf?.(node);
    if (chosen !== undefined) return this.#ofPart(step, chosen);

    const { items } = node;
    const fallback = items.find(({ pattern }) => pattern.some(({ text }) => text === '*'));
    const others = items.filter(
      (item) => item !== fallback && !item.pattern.some(({ value }) => HELP.has(value)),
    );
    const ways = fallback && this.#givesUp(fallback.body) ? others : [...others, fallback];
    return worstOf(ways.map((item) => this.#ofPart(step, item)));
  }

  /** `a && b || c` has the alternatives `a && b` and `c`. */
  #ofList({ commands, operators }: AndOr, step: Step): Outcome {
    const alternatives: SyntaxNode[][] = [];
    for (const [at, command] of commands.entries()) {
      if (operators[at - 1] === '&&') alternatives.at(-1)?.push(command);
      else alternatives.push([command]);
    }
    const isWay = (chain: readonly SyntaxNode[], at: number): boolean =>
      at === 0 || !(this.#passesFailureOn(chain.at(-1)) || chain.every(doesNothing));

    // A call that hides its errors mostly means that the line can do without it. But in
    // `docker start db 2>/dev/null || docker run …`, the next alternative says what happens then.
    // So it is enough that each alternative has a call, unless one of them is just `true`.
    const hasFallback =
      alternatives.filter(isWay).length > 1 &&
      !alternatives.some((chain) => chain.every(doesNothing));
    const ways = hasFallback
      ? new Ways({ ...this.#wanted, countsQuietCalls: true }, this.#functions)
      : this;

    const outcomes = alternatives.flatMap((chain, at) => {
      if (!isWay(chain, at)) return [];
      const isLast = alternatives.slice(at + 1).every((later) => later.every(doesNothing));
      // A question that fails leads to the next alternative, if there is one.
      const question = isLast ? chain.findIndex((command) => this.#isQuestion(command, step)) : -1;
      const isAfterQuestion = (index: number): boolean => question !== -1 && index > question;
      const ofChain = chain.map((command) => ways.#ofPart(step, command));
      return inOrder(ofChain.map((one, index) => (isAfterQuestion(index) ? perhaps(one) : one)));
    });
    return worstOf(outcomes);
  }

  /** A file of the project may ask anything, unless its failure is that of the whole line. */
  #isQuestion(node: SyntaxNode, list: Step): boolean {
    if (node.type !== 'Command') return true;
    if (node.name === undefined) return false;

    const { text, dynamic } = readWord(node.name);
    if (text.includes('/')) return !list.endsLine;
    return dynamic || QUESTIONS.has(text) || this.#functions.has(text) || hidesErrors(node);
  }

  #ofCommand(node: Command, step: Step): Outcome {
    const name = nameOf(node);
    const ofParts = afterFunction(this.#ofParts(step));
    const outcome = inOrder([ofParts, this.#functions.get(name)?.outcome ?? 'goes on']);
    const mayFailUnseen = hidesErrors(node) && !step.endsLine;
    if (mayFailUnseen && this.#wanted.countsQuietCalls !== true) return perhaps(outcome);
    if (outcome !== 'goes on' || this.#givesUp(node)) return outcome;

    if (name === 'return') return 'returns';
    return name === 'exit' || (name === 'exec' && node.args.length > 0) ? 'exits' : 'goes on';
  }

  /** Right after `||`, a bare `exit` has the code of the command that has failed. */
  #passesFailureOn(node: SyntaxNode | undefined): boolean {
    const isExit = node?.type === 'Command' && nameOf(node) === 'exit';
    const keepsCode = isExit && (node.args[0]?.text ?? '$?') === '$?';
    return keepsCode || this.#givesUp(node);
  }

  /** Whether it ends in `exit 1` or the like. */
  #givesUp(node: SyntaxNode | undefined): boolean {
    switch (node?.type) {
      case 'BraceGroup':
      case 'Subshell':
        return this.#givesUp(node.body);
      case 'CompoundList':
        return this.#givesUp(node.commands.at(-1)?.command);
      case 'AndOr':
        return node.operators.at(-1) === '&&' && this.#givesUp(node.commands.at(-1));
      case 'Command':
        if (nameOf(node) === 'exit') return ERROR_CODE.test(node.args[0]?.text ?? '');
        return this.#functions.get(nameOf(node))?.givesUp === true;
      default:
        return false;
    }
  }
}

const nameOf = ({ name }: Command): string => name?.value ?? '';

/** A variable may be empty. But a shell passes on a pattern that matches nothing, as `services/*`. */
const yieldsItem = (word: Word): boolean =>
  !readWord(word).dynamic ||
  word.parts?.some(({ type }) => type === 'Glob' || type === 'BraceExpansion') === true;

const isNegated = (condition: SyntaxNode): boolean =>
  nodesOf(condition).some(({ node }) => node.type === 'Negation');

const asksForHelp = (condition: SyntaxNode): boolean =>
  nodesOf(condition).some(({ node }) => node.type === 'Word' && node.value === '--help');

/** `|| true` is no other way to do the work. */
const doesNothing = (node: SyntaxNode): boolean =>
  node.type === 'Command' && NO_OPERATIONS.has(nameOf(node));

/** `docker info >/dev/null 2>&1` is expected to fail on some machines. */
function hidesErrors({ redirects }: Command): boolean {
  const files = redirects.filter((one) => one.type === 'Redirect');
  const takesErrors = files.some(
    ({ descriptor, operator }) =>
      operator === '&>' || (descriptor?.type === 'FileDescriptor' && descriptor.value === 2),
  );
  return takesErrors && files.some(({ target }) => target?.value === '/dev/null');
}

const inOrder = (outcomes: readonly Outcome[]): Outcome =>
  outcomes.find((outcome) => outcome !== 'goes on') ?? 'goes on';

const WORST_FIRST: readonly Outcome[] = ['exits', 'returns', 'goes on', 'reaches'];

const worstOf = (outcomes: readonly Outcome[]): Outcome =>
  WORST_FIRST.find((outcome) => outcomes.includes(outcome)) ?? 'goes on';

const perhaps = (outcome: Outcome): Outcome => worstOf([outcome, 'goes on']);

const afterFunction = (outcome: Outcome): Outcome => (outcome === 'returns' ? 'goes on' : outcome);
