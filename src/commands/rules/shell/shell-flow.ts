// Arranges the steps of a shell line as a flow. No condition is evaluated, but a script's subcommand
// picks its branch of a `case`. A way that gives up with an error is none, since the line has failed.
import type { AndOr, Assignment, Case, CaseItem, Command, If, SyntaxNode, Word } from 'unbash';
import { wordSet } from '../../../util/index.ts';
import {
  type CallInFlow,
  choiceOf,
  type Flow,
  inOwnShell,
  mustReach,
  perhaps,
  sequenceOf,
  UNKNOWN_FLOW,
} from '../flow.ts';
import type { Invocation, Step } from './command-walk.ts';
import { nodesOf, readWord } from './shell-line.ts';

/** These ask something, so that `&&` after them is a condition, and not just the next step. */
const QUESTIONS = wordSet('test [ command which type hash grep pgrep cmp diff true false');
const HELP = wordSet('-h --help h help');
const ERROR_CODE = /^[1-9]\d*$/;
const NO_OPERATIONS = wordSet('true :');
/** A word that is one variable, such as `"$task"` or `${1:-help}`. */
const LONE_VARIABLE = /^"?\$(?:(\w+)|\{(\w+)(?::?[-?][^}]*)?\})"?$/;

/** @param subcommand the first operand, if the line is a script that is called with one */
export const flowOfLine = (line: Step, subcommand?: string): Flow =>
  new Arranger(line, subcommand).flowOf(line);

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
export function flowOfTyped(line: Step, step = line): Flow {
  const [call] = step.calls;
  if (call !== undefined && call.scripts.length > 0) return UNKNOWN_FLOW;
  const own =
    call === undefined ? UNKNOWN_FLOW : new Arranger(line).flowOf({ ...step, node: null });
  return sequenceOf([inOwnShell(own), ...step.steps.map((inner) => flowOfTyped(line, inner))]);
}

/**
 * Whether a call's program is sure. If a variable names it, as in `$RUN pytest`, the walk has taken
 * the last value, so the line has to set that variable on every way, and only to values that fit.
 */
export function hasSureProgram(
  { call, line }: CallInFlow,
  fits: (program: string) => boolean,
): boolean {
  const variable = /^\$\{?(\w+)/.exec(call.argv[0]?.written ?? '')?.[1];
  if (variable === undefined) return true;

  const assignments = assignmentsIn(line).filter(({ name }) => name === variable);
  if (assignments.length === 0) return true;

  const allFit = assignments.every(
    ({ value }) => value.type === 'Word' && fits(readWord(value).text.split(' ')[0] ?? ''),
  );
  return (
    allFit &&
    mustReach(flowOfLine(line), (one) => one.kind === 'assignment' && one.name === variable)
  );
}

/** Whether a line waits for a call, which `&` keeps it from. */
export function waitsFor(call: Invocation, { node, calls, steps }: Step): boolean {
  if (node?.type === 'Statement' && node.background === true) return false;
  return calls.includes(call) || steps.some((step) => waitsFor(call, step));
}

const assignmentsIn = ({ node, steps }: Step): Assignment[] =>
  node?.type === 'Assignment' ? [node] : steps.flatMap(assignmentsIn);

class Arranger {
  readonly #line: Step;
  readonly #subcommand: string | undefined;
  /** The functions that are defined so far. A call counts as its definition does. */
  readonly #functions = new Map<string, { readonly flow: Flow; readonly givesUp: boolean }>();
  /** A call counts although it hides its errors. */
  #countsQuietCalls = false;

  constructor(line: Step, subcommand?: string) {
    this.#line = line;
    this.#subcommand = subcommand;
  }

  flowOf(step: Step): Flow {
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
        const flow = this.#ofParts(step, 'function');
        this.#functions.set(node.name.value, { flow, givesUp: this.#givesUp(node.body) });
        return UNKNOWN_FLOW;
      }
      case 'Script':
      case 'Subshell':
        return this.#ofParts(step, 'shell');
      case 'Command':
        return this.#ofCommand(node, step);
      case 'Assignment':
        return sequenceOf([{ kind: 'assignment', name: node.name }, this.#ofParts(step)]);
      default:
        return this.#ofParts(step);
    }
  }

  #ofParts({ calls, steps }: Step, kind: 'sequence' | 'function' | 'shell' = 'sequence'): Flow {
    const own = calls.map((call): Flow => ({ kind: 'call', call, line: this.#line }));
    return { kind, parts: [...own, ...steps.map((step) => this.flowOf(step))] };
  }

  /** An absent part, such as a missing `else`, does nothing. */
  #ofPart({ steps }: Step, part: SyntaxNode | undefined): Flow {
    const step = steps.find(({ node }) => node === part);
    return step === undefined ? UNKNOWN_FLOW : this.flowOf(step);
  }

  /**
   * A call in a condition counts only if the line gives up when it fails. Otherwise, as in
   * `if docker info`, the line can do without docker.
   */
  #ofIf(node: If, step: Step): Flow {
    const afterFailure = isNegated(node.clause) ? node.then : (node.elif[0] ?? node.else);
    const ofClause = this.#givesUp(afterFailure) ? this.#ofPart(step, node.clause) : UNKNOWN_FLOW;

    const isNoWay = this.#givesUp(node.then) || asksForHelp(node.clause);
    const ofThen = isNoWay ? [] : [this.#ofPart(step, node.then)];
    const ofElifs = step.steps.flatMap((one) =>
      one.node?.type === 'Elif' ? this.#ofPart(one, one.node.then) : [],
    );
    const ofElse = this.#givesUp(node.else) ? [] : [this.#ofPart(step, node.else)];
    return sequenceOf([inOwnShell(ofClause), choiceOf([...ofThen, ...ofElifs, ...ofElse])]);
  }

  #ofCase(node: Case, step: Step): Flow {
    const chosen = branchOf(node, this.#line, this.#subcommand);
    if (chosen !== undefined) return this.#ofPart(step, chosen);

    const { items } = node;
    const fallback = items.find(({ pattern }) => pattern.some(({ text }) => text === '*'));
    const others = items.filter(
      (item) => item !== fallback && !item.pattern.some(({ value }) => HELP.has(value)),
    );
    const ways = fallback && this.#givesUp(fallback.body) ? others : [...others, fallback];
    return choiceOf(ways.map((item) => this.#ofPart(step, item)));
  }

  /** `a && b || c` has the alternatives `a && b` and `c`. */
  #ofList({ commands, operators }: AndOr, step: Step): Flow {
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
    const countedBefore = this.#countsQuietCalls;
    this.#countsQuietCalls ||= hasFallback;

    const ways = alternatives.flatMap((chain, at) => {
      if (!isWay(chain, at)) return [];
      const isLast = alternatives.slice(at + 1).every((later) => later.every(doesNothing));
      // A question that fails leads to the next alternative, if there is one.
      const question = isLast ? chain.findIndex((command) => this.#isQuestion(command, step)) : -1;
      const isAfterQuestion = (index: number): boolean => question !== -1 && index > question;
      const ofChain = chain.map((command) => this.#ofPart(step, command));
      return sequenceOf(ofChain.map((one, index) => (isAfterQuestion(index) ? perhaps(one) : one)));
    });
    this.#countsQuietCalls = countedBefore;
    return choiceOf(ways);
  }

  /** A file of the project may ask anything, unless its failure is that of the whole line. */
  #isQuestion(node: SyntaxNode, list: Step): boolean {
    if (node.type !== 'Command') return true;
    if (node.name === undefined) return false;

    const { text, dynamic } = readWord(node.name);
    if (text.includes('/')) return !list.endsLine;
    return dynamic || QUESTIONS.has(text) || this.#functions.has(text) || hidesErrors(node);
  }

  #ofCommand(node: Command, step: Step): Flow {
    const name = nameOf(node);
    const ofFunction = this.#functions.get(name)?.flow ?? UNKNOWN_FLOW;
    const flow = sequenceOf([this.#ofParts(step, 'function'), ofFunction]);
    if (hidesErrors(node) && !step.endsLine && !this.#countsQuietCalls) return perhaps(flow);

    const exits = name === 'exit' || (name === 'exec' && node.args.length > 0);
    if (this.#givesUp(node) || !(exits || name === 'return')) return flow;
    return sequenceOf([flow, { kind: exits ? 'exits' : 'returns' }]);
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
