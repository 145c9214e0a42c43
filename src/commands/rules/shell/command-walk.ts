// Walks a shell line without running it, and lists the commands in it with their folders and
// variables. The walk follows wrappers, functions, `bash -c` and package scripts.
import {
  type Assignment,
  forEachChild,
  type ParsedScript,
  type RedirectOperator,
  type Command as SimpleCommand,
  type SyntaxNode,
  type Word,
} from 'unbash';
import type { Command } from '../../../protocol/job-spec.ts';
import {
  baseName,
  canonicalName,
  type CommandArg,
} from '../../../settings/rules/command-pattern.ts';
import { quoteWord } from '../../../util/index.ts';
import {
  type ClassWithReason,
  type InnerCommands,
  type Input,
  NOTHING,
  seeThroughWrappers,
  SHELLS,
} from './inner-commands.ts';
import { classOfScriptName, type ScriptCall, scriptCallOf } from './package-scripts.ts';
import { hasParenthesisAfter, parseShellLine } from './shell-line.ts';
import {
  addValue,
  ANY_NAMES,
  applyBuiltin,
  type Argv,
  define,
  expandFirst,
  fork,
  ownProcess,
  rememberVariable,
  type Scope,
  UNKNOWN_DIRECTORY,
  withInput,
  withParameters,
} from './shell-scope.ts';
import {
  assignedPaths,
  expandWord,
  literal,
  LOCAL_NAMES,
  type Paths,
  type PathsFromInput,
  pathsFromInputOf,
  pathsOf,
  PLACEHOLDER,
  printedBy,
  UNKNOWN,
  withAssigned,
  withPathsFromInput,
} from './word-paths.ts';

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
const CALLS_MAX = 16;
/** The most functions that are tracked for one shell. */
const FUNCTIONS_MAX = 64;
/** Longest text that is parsed. Commands are always shorter, package scripts may not be. */
const LINE_CHARS_MAX = 131_072;

/** One call of a program. */
export interface Invocation {
  readonly name: string;
  readonly argv: Argv;
  readonly args: Argv;
  readonly onPath: boolean;
  /** The program may come from node_modules, a virtualenv or the like, so PATH need not have it. */
  readonly hasOwnSearchPath: boolean;
  /** The commands that it runs decide the class, as with `env`. */
  readonly onlyRunsOthers: boolean;
  /**
   * A class that follows from its arguments or its script's name, rather than from the class lists.
   */
  readonly classByArguments: ClassWithReason | null;
  /** The package script or wrapper that runs it, named in reasons. */
  readonly via: string | null;
  /** The names of the package scripts that it is a part of, the outermost first. */
  readonly scripts: readonly string[];
  /** The directory that an earlier `cd` chose, as `directoryAt` returns it. */
  readonly directory: string | null;
  /** All directories in which it may run, with variables filled in. */
  readonly folders: Paths;
  /** The paths that xargs or find adds to its words. */
  readonly pathsFromInput: PathsFromInput | null;
  readonly hereDoc: string | null;
  /**
   * The variables that the line has set for the command. Their values may hold placeholders (see
   * PLACEHOLDER).
   */
  readonly assigned: Readonly<Record<string, string>>;
}

/** Whether the program is named by a path, as in `./build.sh`, and not by a bare name. */
export const isCalledByPath = ({ argv }: Invocation): boolean =>
  argv[0]?.text.includes('/') === true;

/**
 * A word that belongs to no command: a redirection's target, a variable's value, an item of a `for`
 * loop.
 */
export interface OtherWord extends Pick<Invocation, 'directory' | 'folders' | 'scripts'> {
  readonly word: CommandArg;
  /**
   * The word's role. An `assignment` has no command, and `environment` is an assignment before a
   * command. `argument` is a word of a function call that is not followed. `value` is an item of a
   * loop or the operand of a test.
   */
  readonly place: RedirectOperator | 'assignment' | 'environment' | 'argument' | 'value';
}

export interface Walk {
  /** The syntax tree of the line; null for an argv and for a line that was not parsed. */
  readonly tree: ParsedScript | null;
  readonly invocations: readonly Invocation[];
  readonly otherWords: readonly OtherWord[];
  /** A shell would refuse the line. The lists hold what could be found in it. */
  readonly hasSyntaxError: boolean;
  /** A limit was reached, so some commands may be missing. */
  readonly hasHitLimit: boolean;
}

/** What the user has typed: a walk without the parts that package scripts add. */
export type TypedCommands = Pick<Walk, 'invocations' | 'otherWords'>;

export const typedOf = ({ invocations, otherWords }: Walk): TypedCommands => ({
  invocations: invocations.filter(({ scripts }) => scripts.length === 0),
  otherWords: otherWords.filter(({ scripts }) => scripts.length === 0),
});

export interface WalkContext {
  /** Returns the text of a script in package.json of the working directory. */
  readonly scripts: (name: string) => string | null;
  /**
   * Like `scripts`, for a directory that `cd` chose (see `directoryAt`). Without it, only script
   * names are used.
   */
  readonly scriptsAt?: (directory: string, name: string) => string | null;
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Whether a setting decides the class of the command, so that its package script need not be
   * read.
   */
  readonly isClassedBySetting?: (name: string, args: Argv) => boolean;
}

export function walkCommand(command: Command, context: WalkContext): Walk {
  const walker = new Walker(context);
  const scope: Scope = {
    source: '',
    depth: 0,
    via: null,
    directory: null,
    folders: [PLACEHOLDER.start],
    values: new Map(),
    stdinLines: UNKNOWN,
    pathsFromInput: null,
    callerEnv: (name) =>
      context.env !== undefined && Object.hasOwn(context.env, name) ? context.env[name] : undefined,
    pathUnknown: false,
    hasOwnSearchPath: false,
    variables: new Map(),
    assigned: {},
    functions: new Map(),
    runningScripts: [],
    piped: false,
  };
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

const NO_INPUT: Input = { piped: false, hereDoc: null };

class Walker implements Walk {
  tree: ParsedScript | null = null;
  readonly invocations: Invocation[] = [];
  readonly otherWords: OtherWord[] = [];
  hasSyntaxError = false;
  hasHitLimit = false;
  private level = 0;
  private callsLeft = CALLS_MAX;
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
    this.level += 1;
    if (this.level > TREE_LEVELS_MAX) this.hasHitLimit = true;
    else this.followByType(node, scope);
    this.level -= 1;
  }

  private followByType(node: SyntaxNode, scope: Scope): void {
    switch (node.type) {
      case 'Command':
        return this.followCommand(node, scope);
      case 'Pipeline':
        return this.followPipeline(node.commands, scope);
      case 'Function':
        if (scope.functions.size >= FUNCTIONS_MAX) this.hasHitLimit = true;
        else define(scope, node.name.value, node.body);
        // The parameters are not known yet. `followCall` follows the body again with those of each
        // call.
        return this.followChildren(node, withParameters(scope, ANY_NAMES));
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
        return this.followChildren(node, { ...fork(scope), piped: false });
      default:
        this.noteWords(node, scope);
        return this.followChildren(node, scope);
    }
  }

  private noteWords(node: SyntaxNode, scope: Scope): void {
    if (node.type === 'Redirect' && node.target !== undefined) {
      this.addOtherWords([node.target], scope, node.operator);
    } else if (node.type === 'For' || node.type === 'Select') {
      const items = this.addOtherWords(node.wordlist ?? [], scope, 'value').flatMap(pathsOf);
      scope.values.delete(node.name.value);
      addValue(
        scope,
        node.name.value,
        node.wordlist === undefined ? (scope.values.get('@') ?? UNKNOWN) : items,
      );
    } else if (node.type === 'TestUnary') this.addOtherWords([node.operand], scope, 'value');
    else if (
      node.type === 'ArithmeticBinary' &&
      node.operator === '=' &&
      node.left.type === 'ArithmeticWord'
    )
      addValue(scope, node.left.value, LOCAL_NAMES);
  }

  private followPipeline(commands: readonly SyntaxNode[], scope: Scope): void {
    let own = scope;
    for (const [at, command] of commands.entries()) {
      this.followNode(command, own);
      if (at < commands.length - 1)
        own = { ...scope, piped: true, stdinLines: printedBy(command, own) };
    }
  }

  private followChildren(node: SyntaxNode, scope: Scope): void {
    forEachChild(node, (child) => this.followNode(child, scope));
  }

  private addOtherWords(
    words: readonly (Word | Assignment)[],
    scope: Scope,
    place: OtherWord['place'],
  ): CommandArg[] {
    const { directory, folders, runningScripts: scripts } = scope;
    const read = words.flatMap((word) =>
      withPathsFromInput([expandWord(word, scope)], scope.pathsFromInput).slice(0, 1),
    );
    for (const word of read) this.otherWords.push({ word, place, directory, folders, scripts });
    return read;
  }

  private followCommand(node: SimpleCommand, scope: Scope): void {
    // The shell runs substitutions within the words before the command itself.
    this.followChildren(node, scope);
    const assignments = node.prefix.filter((part) => part.type === 'Assignment');
    this.addOtherWords(assignments, scope, node.name === undefined ? 'assignment' : 'environment');
    const assignsPath = assignments.some(({ name }) => name === 'PATH');
    const before = scope.assigned;
    for (const word of assignments)
      scope.assigned = withAssigned(scope.assigned, [expandWord(word, scope)]);
    if (node.name === undefined) {
      if (assignsPath) scope.pathUnknown = true;
      for (const assignment of assignments) rememberVariable(scope, assignment);
      return;
    }
    this.hasSyntaxError ||= hasParenthesisAfter(scope.source, node.name);
    const input = node.redirects.findLast((redirect) => redirect.type !== 'Redirect');
    const hereDoc = input?.type === 'HereDoc' ? input.body.text : (input?.target?.value ?? null);
    const words = [node.name, ...node.args, ...scriptOnInput(node)].map((word) =>
      expandWord(word, scope),
    );
    // An assignment before a command holds only for that command, but `values` keeps all that a
    // variable ever held.
    for (const word of [...assignments, ...node.args])
      if (word.type === 'Assignment') addValue(scope, word.name, assignedPaths(word, scope));
    const inner = assignsPath && !scope.pathUnknown ? { ...scope, pathUnknown: true } : scope;
    this.followArgv(words, withInput(inner, node.redirects), { piped: scope.piped, hereDoc });
    if (assignments.length > 0) scope.assigned = before;
  }

  followArgv(words: Argv, scope: Scope, input: Input, mayBeFunction = true): void {
    const argv = expandFirst(words, scope);
    const first = argv[0];
    if (first === undefined || first.text === '' || this.isTooDeep(scope)) return;
    const name = baseName(first.text);
    const args =
      name === 'kill' ? argv.slice(1).map((arg) => ownProcess(arg, scope)) : argv.slice(1);
    if (mayBeFunction && scope.functions.has(first.text)) return this.followCall(argv, scope);
    if (first.dynamic) return this.addUnknown(argv, scope);
    const canonical = canonicalName(name);
    const call = scriptCallOf(canonical, args);
    if (call !== null) return this.followScript(call, argv, scope);
    const innerCommands = seeThroughWrappers(name, args, input);
    this.addInvocation(argv, scope, innerCommands, input.hereDoc);
    const inner = SETS_FOR_COMMAND.has(name) ? fork(scope) : scope;
    if (inner !== scope || name === 'export') inner.assigned = withAssigned(inner.assigned, args);
    this.followInnerCommands(
      name,
      innerCommands,
      inner,
      pathsFromInputOf(canonical, args, scope) ?? scope.pathsFromInput,
    );
    // Some builtins run their command in the same shell, so `builtin cd` changes the directory.
    const [own = first, ...ownArgs] =
      (IN_SAME_SHELL.has(name) ? innerCommands.argvs[0] : undefined) ?? argv;
    applyBuiltin(baseName(own.text), ownArgs, scope);
    if (name === 'run-s' || name === 'run-p' || name === 'npm-run-all')
      this.followScriptNames(args, scope);
  }

  /**
   * Follows a function's body with the arguments of a call. After CALLS_MAX calls, only the
   * arguments are noted.
   */
  private followCall(argv: Argv, scope: Scope): void {
    const { directory, folders, runningScripts: scripts } = scope;
    const words = withPathsFromInput(argv, scope.pathsFromInput);
    const called = scope.functions.get(argv[0]?.text ?? '');
    if (called === undefined || this.callsLeft <= 0) {
      for (const word of words)
        this.otherWords.push({ word, place: 'argument', directory, folders, scripts });
      return;
    }
    this.callsLeft -= 1;
    const inner = { ...withParameters(scope, words), source: called.source, pathsFromInput: null };
    this.followNode(called.body, inner);
    scope.folders = inner.folders;
    scope.directory = inner.directory;
    for (const [name, paths] of inner.values)
      if (VARIABLE_NAME.test(name)) addValue(scope, name, paths);
    for (const [name, text] of scope.variables)
      if (inner.variables.get(name) !== text) scope.variables.delete(name);
    for (const [name, defined] of inner.functions) scope.functions.set(name, defined);
  }

  /**
   * Whether the limit on nesting or on the number of commands is reached. If so, this also sets
   * `hasHitLimit`.
   */
  private isTooDeep(scope: Scope): boolean {
    if (scope.depth <= UNWRAP_DEPTH_MAX && this.invocations.length < INVOCATIONS_MAX) return false;
    this.hasHitLimit = true;
    return true;
  }

  private addInvocation(
    argv: Argv,
    scope: Scope,
    innerCommands: InnerCommands,
    hereDoc: string | null = null,
  ): void {
    const path = argv[0]?.text ?? '';
    const name = baseName(path);
    this.invocations.push({
      name,
      argv,
      args: argv.slice(1),
      onPath: !path.includes('/') && !scope.pathUnknown && !scope.hasOwnSearchPath,
      hasOwnSearchPath: scope.hasOwnSearchPath && !path.includes('/') && !scope.pathUnknown,
      onlyRunsOthers: innerCommands.onlyRunsOthers,
      classByArguments: innerCommands.classByArguments,
      via: scope.via,
      scripts: scope.runningScripts,
      directory: scope.directory,
      folders: scope.folders,
      pathsFromInput: scope.pathsFromInput,
      hereDoc,
      assigned: scope.assigned,
    });
  }

  /** Adds a command whose name is known only when it runs, such as `$X`. */
  private addUnknown(argv: Argv, scope: Scope): void {
    const reason = `\`${argv[0]?.text ?? ''}\` is known only when it runs`;
    const first = { ...argv[0], written: argv[0]?.text ?? '', text: './unknown', dynamic: true };
    this.addInvocation([first, ...argv.slice(1)], scope, {
      ...NOTHING,
      classByArguments: { class: 'other', reason },
    });
  }

  private followInnerCommands(
    name: string,
    innerCommands: InnerCommands,
    scope: Scope,
    pathsFromInput: PathsFromInput | null,
  ): void {
    if (innerCommands.argvs.length === 0 && innerCommands.lines.length === 0) return;
    const inner: Scope = {
      ...(innerCommands.parameters === undefined
        ? fork(scope)
        : withParameters(scope, withPathsFromInput(innerCommands.parameters, pathsFromInput))),
      depth: scope.depth + 1,
      via: innerCommands.hasOwnSearchPath ? (scope.via ?? innerCommands.label) : scope.via,
      hasOwnSearchPath: scope.hasOwnSearchPath || innerCommands.hasOwnSearchPath,
      pathUnknown: scope.pathUnknown || innerCommands.assignsPath,
      piped: false,
      // `xargs sh -c LINE` appends its input as the shell's parameters, so the commands of LINE are
      // not fed with it.
      pathsFromInput:
        innerCommands.parameters !== undefined && pathsFromInput?.token === null
          ? null
          : pathsFromInput,
    };
    if (SHELLS.has(name))
      for (const [own, { exported }] of scope.functions) if (!exported) inner.functions.delete(own);
    for (const argv of innerCommands.argvs)
      this.followArgv(argv, inner, NO_INPUT, CALLS_FUNCTIONS.has(name));
    for (const line of innerCommands.lines) {
      if (this.isTooDeep(inner)) return;
      this.followLine(line, inner);
    }
  }

  /**
   * Follows a package script with its pre and post scripts. An unknown one is classified by name,
   * or as a program.
   */
  private followScript(call: ScriptCall, argv: Argv, scope: Scope): void {
    const isClassedBySetting =
      this.context.isClassedBySetting?.(baseName(argv[0]?.text ?? ''), argv.slice(1)) === true;
    if (isClassedBySetting) return this.addInvocation(argv, scope, NOTHING);
    const text = this.scriptText(call, scope);
    const byName = classOfScriptName(call.name);
    if (text === null && byName === 'other') {
      // No such script is known. A word like `jest` may then be an executable of node_modules.
      this.addInvocation(argv, scope, { ...NOTHING, onlyRunsOthers: call.orExecutable });
      const inner = {
        ...fork(scope),
        depth: scope.depth + 1,
        hasOwnSearchPath: true,
        via: scope.via ?? call.label,
      };
      return this.followArgv([literal(call.name), ...call.args], inner, NO_INPUT);
    }
    if (text === null) {
      const reason = `\`${call.label}\` is ${byName}, by the script's name`;
      return this.addInvocation(argv, scope, {
        ...NOTHING,
        classByArguments: { class: byName, reason },
      });
    }
    this.addInvocation(argv, scope, { ...NOTHING, onlyRunsOthers: true });
    if (scope.runningScripts.includes(call.name)) return;
    const inner: Scope = {
      ...fork(scope),
      depth: scope.depth + 1,
      via: call.label,
      hasOwnSearchPath: true,
      runningScripts: [...scope.runningScripts, call.name],
      functions: new Map(),
      piped: false,
    };
    const lines = [this.scriptText({ ...call, name: `pre${call.name}` }, scope)];
    lines.push([text, ...call.args.map((arg) => quoteWord(arg.text))].join(' '));
    lines.push(this.scriptText({ ...call, name: `post${call.name}` }, scope));
    for (const line of lines.filter((one) => one !== null)) {
      if (this.scriptsLeft <= 0 || this.isTooDeep(inner)) {
        this.hasHitLimit = true;
        return;
      }
      this.scriptsLeft -= 1;
      this.followLine(line, fork(inner));
    }
  }

  private scriptText(call: ScriptCall, scope: Scope): string | null {
    if (call.elsewhere) return null;
    if (scope.directory === null) return this.context.scripts(call.name);
    if (scope.directory.startsWith(UNKNOWN_DIRECTORY)) return null;
    return this.context.scriptsAt?.(scope.directory, call.name) ?? null;
  }

  /**
   * Follows the scripts that npm-run-all and its short forms name. A pattern with `*` is classified
   * by its name.
   */
  private followScriptNames(args: Argv, scope: Scope): void {
    const inner: Scope = { ...fork(scope), depth: scope.depth + 1 };
    const names = args.flatMap(({ text }) => (text.startsWith('-') ? [] : text.split(' ', 1)));
    for (const name of names) this.followArgv(['npm', 'run', name].map(literal), inner, NO_INPUT);
  }
}

/** `bash < steps.sh` runs that file, as `bash steps.sh` does. */
function scriptOnInput({ name, args, redirects }: SimpleCommand): Word[] {
  if (args.length > 0 || !SHELLS.has(baseName(name?.value ?? ''))) return [];
  return redirects.flatMap((one) =>
    one.type === 'Redirect' && one.operator === '<' ? (one.target ?? []) : [],
  );
}

const IN_SAME_SHELL = new Set(['builtin', 'command', 'eval', 'time']);
/**
 * Only these wrappers can call a function. Others start the program, as in
 * `rm() { command rm -v "$@"; }`.
 */
const CALLS_FUNCTIONS = new Set(['time', 'parallel', 'env_parallel', 'sem']);
const SETS_FOR_COMMAND = new Set(['env', 'cross-env', 'sudo']);

const VARIABLE_NAME = /^[A-Za-z_]/;
