// Walks a shell line without running it, and lists the commands in it with their folders and
// variables. The walk follows wrappers, functions, `bash -c` and package scripts.
import {
  type AndOr,
  type Assignment,
  forEachChild,
  type ParsedScript,
  type RedirectOperator,
  type Command as SimpleCommand,
  type SyntaxNode,
  type Word,
} from 'unbash';
import type { Command } from '../../../protocol/jobs/job-spec.ts';
import {
  baseName,
  canonicalName,
  type CommandArg,
} from '../../../settings/rules/command-pattern.ts';
import { byName, type ClassWithReason, KNOWN_BY_COMMANDS } from '../classes/class-by-operands.ts';
import { classOfName } from '../classes/names.ts';
import { type InnerCommands, type Input, seeThroughWrappers } from './inner-commands.ts';
import { scopeWithin } from './inner-scope.ts';
import { isRunAtTopLevel, lineOfScript, type ScriptCall, scriptCallOf } from './package-scripts.ts';
import { type PathsFromInput, withPathsFromInput } from './printed-paths.ts';
import { hasParenthesisAfter, parseShellLine } from './shell-line.ts';
import { assignmentsOf, hereDocOf, scriptOnInput, setsPath } from './simple-command.ts';
import {
  addValue,
  allParametersOf,
  ANY_PARAMETERS,
  applyBuiltin,
  type Argv,
  assignForCommands,
  defineFunction,
  expandBackgroundPid,
  expandProgram,
  fork,
  keepChangesOfFunction,
  rememberVariable,
  type Scope,
  type ShellFunction,
  startScope,
  UNKNOWN_DIRECTORY,
  withInput,
  withParameters,
} from './shell-scope.ts';
import { assignedPaths, expandWord, printedBy, withAssigned } from './word-expansion.ts';
import { literal, LOCAL_NAMES, type Paths, pathsOf } from './word-paths.ts';

/** Depth of commands within commands: `bash -c`, `eval`, package scripts, wrappers. */
const UNWRAP_DEPTH_MAX = 24;
/** Levels of a syntax tree that are followed. Each `$(…)` within another takes five. */
const TREE_LEVELS_MAX = 320;
/**
 * The most commands that are examined in one line, scripts included. A line without scripts holds
 * fewer.
 */
const INVOCATIONS_MAX = 65_536;
const SCRIPTS_MAX = 64;
const PASSED_CALLS_MAX = 16;
const FUNCTION_CALLS_MAX = 16;
const FUNCTIONS_MAX = 64;
/** Longest text that is parsed. Commands are always shorter, package scripts may not be. */
const LINE_CHARS_MAX = 131_072;

export interface Invocation {
  /** The program's name, without its folder. */
  readonly name: string;
  /** Its name in tables, as `canonicalName` gives it. */
  readonly program: string;
  readonly argv: Argv;
  /** `argv` without the program. */
  readonly args: Argv;
  /** The program has to be found on the caller's PATH. */
  readonly onPath: boolean;
  /** The program may come from node_modules, a virtualenv or the like, so PATH need not have it. */
  readonly hasOwnSearchPath: boolean;
  /** The commands that it runs decide the class, as with `env`. */
  readonly onlyRunsOthers: boolean;
  /** It calls a script of a folder whose scripts the walk does not know, or else a program. */
  readonly mayCallUnreadScript?: boolean;
  /**
   * A class that follows from its arguments or its script's name, rather than from the class lists.
   */
  readonly classByArguments: ClassWithReason | null;
  /** The package script or wrapper that runs it, named in reasons. */
  readonly via: string | null;
  /** The names of the package scripts that it belongs to, the outermost first. */
  readonly scripts: readonly string[];
  /** The directory that an earlier `cd` chose, as `directoryAt` returns it. */
  readonly directory: string | null;
  /** All directories in which it may run, with variables filled in. */
  readonly folders: Paths;
  /** The paths that xargs or find adds to its words. */
  readonly pathsFromInput: PathsFromInput | null;
  /** The text of its here-document or here-string. */
  readonly hereDoc: string | null;
  /**
   * The variables that the line has set for the command. Their values may hold placeholders (see
   * PLACEHOLDER).
   */
  readonly assigned: Readonly<Record<string, string>>;
  /** The last calls before it in its `&&` chains. It runs only if they have passed. */
  readonly passedBefore?: readonly PassedCall[];
}

export type PassedCall = Pick<Invocation, 'name' | 'args' | 'directory'>;

/** Whether the program is named by a path, as in `./build.sh`, and not by a bare name. */
export const isCalledByPath = ({ argv }: Invocation): boolean =>
  argv[0]?.text.includes('/') === true;

/** Whether it is called by a path, and is no installed program such as `/usr/bin/test`. */
export const isOwnFile = (invocation: Invocation): boolean =>
  isCalledByPath(invocation) && !/^[/~](?:.*\/)?s?bin\/[^/]+$/.test(invocation.argv[0]?.text ?? '');

/**
 * A word that belongs to no command: a redirection's target, a variable's value, an item of a `for`
 * loop.
 */
export interface OtherWord extends Pick<Invocation, 'directory' | 'folders' | 'scripts'> {
  readonly word: CommandArg;
  readonly place: PlaceOfWord;
}

type PlaceOfWord =
  /** It is the target of this redirection. */
  | RedirectOperator
  /** It is an assignment without a command. */
  | 'assignment'
  /** It is an assignment before a command. */
  | 'environment'
  /** It is a word of a function call that is not followed. */
  | 'argument'
  /** It is an item of a loop, or the operand of a test. */
  | 'value';

/** A node of a syntax tree as it was walked, with the functions and scripts that it calls. */
export interface Step {
  /** Null for the whole command. */
  readonly node: SyntaxNode | null;
  /** Nothing follows it in the text of its line. */
  readonly endsLine: boolean;
  readonly calls: Invocation[];
  readonly steps: Step[];
}

export interface Walk {
  /** The syntax tree of the line; null for an argv and for a line that was not parsed. */
  readonly tree: ParsedScript | null;
  readonly invocations: readonly Invocation[];
  /** Shows where in the line's branches each invocation stands. */
  readonly course: Step;
  readonly otherWords: readonly OtherWord[];
  /** A shell would refuse the line. The lists hold what could be found in it. */
  readonly hasSyntaxError: boolean;
  /** A limit was reached, so some commands may be missing. */
  readonly hasHitLimit: boolean;
}

/** What the user has typed: a walk without what package scripts add. */
export type TypedCommands = Pick<Walk, 'invocations' | 'otherWords'>;

export const typedOf = ({ invocations, otherWords }: Walk): TypedCommands => ({
  invocations: invocations.filter(({ scripts }) => scripts.length === 0),
  otherWords: otherWords.filter(({ scripts }) => scripts.length === 0),
});

export interface WalkContext {
  /** Returns the text of a script in package.json of the working directory. */
  readonly scripts: (name: string) => string | null;
  /**
   * Like `scripts`, for a directory that `cd` chose (see `directoryAt`). Undefined if its scripts
   * have not been read. Then only script names are used.
   */
  readonly scriptsAt?: (directory: string, name: string) => string | null | undefined;
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Whether a setting decides the class of the command, so that its package script need not be
   * read.
   */
  readonly isClassedBySetting?: (name: string, args: Argv) => boolean;
  /** Whether the commands behind a call have been read, and overrule the name of its task. */
  readonly isKnownByCommands?: (call: Invocation) => boolean;
}

export function walkCommand(
  command: Command,
  context: WalkContext = { scripts: () => null },
): Walk {
  const walker = new Walker(context);
  const scope = startScope(context.env);
  try {
    if (command.kind === 'line') walker.tree = walker.followLine(command.line, scope);
    else walker.followArgv(command.argv.map(literal), scope, NO_INPUT);
  } catch (error) {
    // The parser throws this for lines that nest functions too deeply.
    if (!(error instanceof RangeError)) throw error;
    walker.hasHitLimit = true;
  }
  return walker;
}

const NO_INPUT: Input = { isPiped: false, hereDoc: null };

/** These run their command in the same shell, so `builtin cd` changes the directory. */
const IN_SAME_SHELL = new Set(['builtin', 'command', 'eval', 'time']);
/**
 * Only these wrappers can call a function. Others start the program, as in
 * `rm() { command rm -v "$@"; }`.
 */
const CALLS_FUNCTIONS = new Set(['time', 'parallel', 'env_parallel', 'sem']);

class Walker implements Walk {
  tree: ParsedScript | null = null;
  readonly invocations: Invocation[] = [];
  readonly course: Step = { node: null, endsLine: true, calls: [], steps: [] };
  readonly otherWords: OtherWord[] = [];
  hasSyntaxError = false;
  hasHitLimit = false;
  private step = this.course;
  private passed: readonly PassedCall[] = [];
  private treeLevel = 0;
  private functionCallsLeft = FUNCTION_CALLS_MAX;
  private scriptsLeft = SCRIPTS_MAX;
  private readonly context: WalkContext;

  constructor(context: WalkContext) {
    this.context = context;
  }

  /**
   * Adds all commands of a shell line. Returns its syntax tree, or null if it is too long
   * (`hasHitLimit` is set then).
   */
  followLine(text: string, scope: Scope): ParsedScript | null {
    const script = text.length > LINE_CHARS_MAX ? null : parseShellLine(text);
    if (script === null) this.hasHitLimit = true;
    else this.followNode(script, { ...scope, source: text });
    return script;
  }

  /**
   * Follows a node of the syntax tree to the commands below it. Substitutions come before the
   * command around them.
   */
  private followNode(node: SyntaxNode, scope: Scope): void {
    const outer = this.step;
    this.step = { node, endsLine: node.end >= scope.source.trimEnd().length, calls: [], steps: [] };
    outer.steps.push(this.step);

    this.treeLevel += 1;
    if (this.treeLevel > TREE_LEVELS_MAX) this.hasHitLimit = true;
    else this.followByType(node, scope);
    this.treeLevel -= 1;
    this.step = outer;
  }

  private followByType(node: SyntaxNode, scope: Scope): void {
    switch (node.type) {
      case 'Command':
        return this.followCommand(node, scope);
      case 'AndOr':
        return this.followChain(node, scope);
      case 'Pipeline':
        return this.followPipeline(node.commands, scope);
      case 'Function':
        if (scope.functions.size >= FUNCTIONS_MAX) this.hasHitLimit = true;
        else defineFunction(scope, node.name.value, node.body);
        // The parameters are not known yet. The body is followed again with those of each call.
        return this.followChildren(node, withParameters(scope, ANY_PARAMETERS));
      case 'Subshell':
        return this.followChildren(node, fork(scope));
      case 'Redirected':
        // The shell opens redirections before it runs a `cd` within.
        for (const redirect of node.redirects) this.followNode(redirect, scope);
        return this.followNode(node.command, withInput(scope, node.redirects));
      case 'Script':
        this.hasSyntaxError ||= node.errors !== undefined;
        return this.followChildren(
          node,
          node.source === undefined ? scope : { ...scope, source: node.source },
        );
      case 'CommandExpansion':
      case 'ProcessSubstitution':
      case 'ArithmeticCommandExpansion':
        return this.followChildren(node, { ...fork(scope), isPiped: false });
      default:
        this.noteWords(node, scope);
        return this.followChildren(node, scope);
    }
  }

  private noteWords(node: SyntaxNode, scope: Scope): void {
    switch (node.type) {
      case 'Redirect':
        if (node.target !== undefined) this.addOtherWords([node.target], scope, node.operator);
        break;
      case 'For':
      case 'Select':
        this.noteLoop(node.name.value, node.wordlist, scope);
        break;
      case 'TestUnary':
        this.addOtherWords([node.operand], scope, 'value');
        break;
      case 'ArithmeticBinary':
        if (node.operator === '=' && node.left.type === 'ArithmeticWord')
          addValue(scope, node.left.value, LOCAL_NAMES);
        break;
    }
  }

  /** A loop without a list of words goes through the parameters. */
  private noteLoop(variable: string, list: readonly Word[] | undefined, scope: Scope): void {
    const items = this.addOtherWords(list ?? [], scope, 'value').flatMap(pathsOf);
    scope.possibleValues.delete(variable);
    addValue(scope, variable, list === undefined ? allParametersOf(scope) : items);
  }

  private followChain({ commands, operators }: AndOr, scope: Scope): void {
    const outer = this.passed;
    for (const [at, command] of commands.entries()) {
      const isAlternative = operators[at - 1] === '||';
      if (isAlternative) this.passed = outer;
      this.followNode(command, scope);
      if (isAlternative) continue;

      // Only a simple command's step has calls, so one whose failure a pipe hides is not among them.
      const calls = this.step.steps.at(-1)?.calls ?? [];
      const passed = calls.map(({ name, args, directory }) => ({ name, args, directory }));
      this.passed = [...this.passed, ...passed].slice(-PASSED_CALLS_MAX);
    }
    this.passed = outer;
  }

  private followPipeline(commands: readonly SyntaxNode[], scope: Scope): void {
    let ofCommand = scope;
    for (const [at, command] of commands.entries()) {
      this.followNode(command, ofCommand);
      if (at < commands.length - 1)
        ofCommand = { ...scope, isPiped: true, stdinLines: printedBy(command, ofCommand) };
    }
  }

  private followChildren(node: SyntaxNode, scope: Scope): void {
    forEachChild(node, (child) => this.followNode(child, scope));
  }

  /** @returns the words as they were added, with their expansions */
  private addOtherWords(
    words: readonly (Word | Assignment)[],
    scope: Scope,
    place: PlaceOfWord,
  ): CommandArg[] {
    // The paths of xargs may fill a token in such a word, but are not appended to it.
    const expanded = words.flatMap((word) =>
      withPathsFromInput([expandWord(word, scope)], scope.pathsFromInput).slice(0, 1),
    );
    this.addExpandedWords(expanded, scope, place);
    return expanded;
  }

  private addExpandedWords(words: Argv, scope: Scope, place: PlaceOfWord): void {
    const { directory, folders, runningScripts: scripts } = scope;
    for (const word of words) this.otherWords.push({ word, place, directory, folders, scripts });
  }

  private followCommand(node: SimpleCommand, scope: Scope): void {
    // The shell runs substitutions within the words before the command itself.
    this.followChildren(node, scope);

    if (node.name === undefined) this.followAssignments(assignmentsOf(node), scope);
    else this.followNamedCommand(node, node.name, scope);
  }

  /** Assignments without a command hold for the rest of their shell. */
  private followAssignments(assignments: readonly Assignment[], scope: Scope): void {
    this.addOtherWords(assignments, scope, 'assignment');
    assignForCommands(scope, assignments);
    if (setsPath(assignments)) scope.isPathUnknown = true;
    for (const assignment of assignments) rememberVariable(scope, assignment);
  }

  private followNamedCommand(node: SimpleCommand, name: Word, scope: Scope): void {
    this.hasSyntaxError ||= hasParenthesisAfter(scope.source, name);

    const assignments = assignmentsOf(node);
    const assignedBefore = scope.assigned;
    this.addOtherWords(assignments, scope, 'environment');
    assignForCommands(scope, assignments);

    const argv = [name, ...node.args, ...scriptOnInput(node)].map((one) => expandWord(one, scope));
    // An assignment before a command holds only for that command, but `possibleValues` keeps all
    // that a variable ever held.
    for (const word of [...assignments, ...node.args]) {
      if (word.type === 'Assignment') addValue(scope, word.name, assignedPaths(word, scope));
    }

    const makesPathUnknown = setsPath(assignments) && !scope.isPathUnknown;
    const ofCommand = withInput(
      makesPathUnknown ? { ...scope, isPathUnknown: true } : scope,
      node.redirects,
    );
    this.followArgv(argv, ofCommand, { isPiped: scope.isPiped, hereDoc: hereDocOf(node) });

    // Assignments before a command end with it, whereas those of a plain `export` last.
    if (assignments.length > 0) scope.assigned = assignedBefore;
  }

  followArgv(words: Argv, scope: Scope, input: Input, mayBeFunction = true): void {
    const argv = expandProgram(words, scope);
    const [program] = argv;
    if (program === undefined || program.text === '' || this.stopsAtLimit(scope)) return;

    const called = mayBeFunction ? scope.functions.get(program.text) : undefined;
    if (called !== undefined) return this.followFunctionCall(called, argv, scope);
    if (program.dynamic) return this.addUnknownProgram(program, argv.slice(1), scope);
    // Yarn puts a `run` into the PATH of scripts, which stands for `yarn run`.
    if (isRunAtTopLevel(argv))
      return this.followArgv([literal('yarn'), ...argv], scope, input, false);

    const scriptCall = scriptCallOf(canonicalName(nameOfProgram(argv)), argv.slice(1));
    if (scriptCall !== null) return this.followScriptCall(scriptCall, argv, scope);
    return this.followProgram(argv, scope, input);
  }

  private followProgram(argv: Argv, scope: Scope, input: Input): void {
    const name = nameOfProgram(argv);
    const words = argv.slice(1);
    const args = name === 'kill' ? words.map((arg) => expandBackgroundPid(arg, scope)) : words;

    const innerCommands = seeThroughWrappers(name, args, input);
    this.addInvocation(argv, scope, innerCommands, input.hereDoc);
    if (name === 'export') scope.assigned = withAssigned(scope.assigned, args);
    this.followInnerCommands(name, args, innerCommands, scope);

    const argvInThisShell = (IN_SAME_SHELL.has(name) ? innerCommands.argvs[0] : undefined) ?? argv;
    applyBuiltin(argvInThisShell[0]?.text ?? '', argvInThisShell.slice(1), scope);
  }

  /**
   * Follows a function's body with the arguments of a call. After FUNCTION_CALLS_MAX calls, only
   * the arguments are noted.
   */
  private followFunctionCall({ body, source }: ShellFunction, argv: Argv, scope: Scope): void {
    const words = withPathsFromInput(argv, scope.pathsFromInput);
    if (this.functionCallsLeft <= 0) return this.addExpandedWords(words, scope, 'argument');
    this.functionCallsLeft -= 1;

    const inFunction = { ...withParameters(scope, words), source, pathsFromInput: null };
    this.followNode(body, inFunction);
    keepChangesOfFunction(scope, inFunction);
  }

  /**
   * Whether the limit on nesting or on the number of commands is reached. If so, this also sets
   * `hasHitLimit`.
   */
  private stopsAtLimit(scope: Scope): boolean {
    if (scope.depth <= UNWRAP_DEPTH_MAX && this.invocations.length < INVOCATIONS_MAX) return false;
    this.hasHitLimit = true;
    return true;
  }

  private addInvocation(
    argv: Argv,
    scope: Scope,
    found: Partial<
      Pick<Invocation, 'onlyRunsOthers' | 'classByArguments' | 'mayCallUnreadScript'>
    > = {},
    hereDoc: string | null = null,
  ): void {
    const isSearchedFor = argv[0]?.text.includes('/') !== true && !scope.isPathUnknown;
    const call: Invocation = {
      name: nameOfProgram(argv),
      program: canonicalName(nameOfProgram(argv)),
      argv,
      args: argv.slice(1),
      onPath: isSearchedFor && !scope.hasOwnSearchPath,
      hasOwnSearchPath: isSearchedFor && scope.hasOwnSearchPath,
      onlyRunsOthers: found.onlyRunsOthers ?? false,
      mayCallUnreadScript: found.mayCallUnreadScript ?? false,
      classByArguments: found.classByArguments ?? null,
      via: scope.via,
      scripts: scope.runningScripts,
      directory: scope.directory,
      folders: scope.folders,
      pathsFromInput: scope.pathsFromInput,
      hereDoc,
      assigned: scope.assigned,
      passedBefore: this.passed,
    };
    const isKnown = this.context.isKnownByCommands?.(call) === true;
    const invocation = isKnown ? { ...call, classByArguments: KNOWN_BY_COMMANDS } : call;
    this.invocations.push(invocation);
    this.step.calls.push(invocation);
  }

  /** Adds a command whose name is known only when it runs, such as `$X`. */
  private addUnknownProgram(program: CommandArg, args: Argv, scope: Scope): void {
    // It gets a path for its name, so that no node is asked to have it on its PATH.
    const standIn = { ...program, written: program.text, text: './unknown' };
    const reason = `\`${program.text}\` is known only when it runs`;
    this.addInvocation([standIn, ...args], scope, { classByArguments: { class: 'other', reason } });
  }

  private followInnerCommands(
    name: string,
    args: Argv,
    innerCommands: InnerCommands,
    scope: Scope,
  ): void {
    const { argvs, lines } = innerCommands;
    if (argvs.length === 0 && lines.length === 0) return;

    const inner = scopeWithin(name, args, innerCommands, scope);
    for (const argv of argvs) this.followArgv(argv, inner, NO_INPUT, CALLS_FUNCTIONS.has(name));
    for (const line of lines) {
      if (this.stopsAtLimit(inner)) return;
      this.followLine(line, inner);
    }
  }

  /** Follows a call such as `npm run build`. An unknown script is classified by its name. */
  private followScriptCall(call: ScriptCall, argv: Argv, scope: Scope): void {
    if (this.context.isClassedBySetting?.(nameOfProgram(argv), argv.slice(1)) === true)
      return this.addInvocation(argv, scope);

    const text = this.scriptText(call, scope);
    if (typeof text === 'string') {
      this.addInvocation(argv, scope, { onlyRunsOthers: true });
      return this.followScript(call, text, scope);
    }

    const named = classOfName(call.name);
    if (named !== 'other')
      return this.addInvocation(argv, scope, { classByArguments: byName(call.label, named) });

    // No such script is known. A word like `jest` may then be an executable of node_modules.
    this.addInvocation(argv, scope, {
      onlyRunsOthers: call.mayBeExecutable,
      mayCallUnreadScript: text === undefined,
    });
    const inner = { ...deeper(scope), hasOwnSearchPath: true, via: scope.via ?? call.label };
    return this.followArgv([literal(call.name), ...call.args], inner, NO_INPUT);
  }

  /** Follows the text of a package script, with its pre and post scripts. */
  private followScript(call: ScriptCall, text: string, scope: Scope): void {
    if (scope.runningScripts.includes(call.name)) return;

    const inner: Scope = {
      ...deeper(scope),
      via: call.label,
      hasOwnSearchPath: true,
      runningScripts: [...scope.runningScripts, call.name],
      functions: new Map(),
      isPiped: false,
    };
    const lines = [
      this.scriptText({ ...call, name: `pre${call.name}` }, scope),
      lineOfScript(text, call),
      this.scriptText({ ...call, name: `post${call.name}` }, scope),
    ];

    for (const line of lines.filter((one) => typeof one === 'string')) {
      if (this.scriptsLeft <= 0 || this.stopsAtLimit(inner)) {
        this.hasHitLimit = true;
        return;
      }
      this.scriptsLeft -= 1;
      this.followLine(line, fork(inner));
    }
  }

  /** Null if there is no such script, and undefined if that is not known. */
  private scriptText(call: ScriptCall, scope: Scope): string | null | undefined {
    if (call.isOfOtherPackage) return undefined;
    if (scope.directory === null) return this.context.scripts(call.name);
    if (scope.directory.startsWith(UNKNOWN_DIRECTORY)) return undefined;
    return this.context.scriptsAt?.(scope.directory, call.name);
  }
}

const nameOfProgram = (argv: Argv): string => baseName(argv[0]?.text ?? '');

const deeper = (scope: Scope): Scope => ({ ...fork(scope), depth: scope.depth + 1 });
