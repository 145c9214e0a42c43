// Parses the shell lines of coding agents, and rewrites heavy ones to `meshwork run --auto` if the
// effect is the same.
import { resolve } from 'node:path';
import {
  nodesOf,
  parseShellLine,
  readWord,
  type LineNode,
} from '../commands/rules/shell/shell-line.ts';
import { quoted } from '../util/index.ts';
import { commandMayBeHeavy } from '../commands/rules/classify.ts';
import { defaultClassLists } from '../commands/rules/classes/class-lists.ts';
import { takesLock } from './project-locks.ts';

export interface PlainCommand {
  readonly name: string;
  readonly args: readonly string[];
  /** As typed, without redirections that change no file, and with one blank between the words. */
  readonly text: string;
}

/**
 * A line that a coding agent gives to its shell, and that `meshwork run --auto` can run with the
 * same effect.
 */
export interface ShellCall {
  /**
   * The folder of a leading `cd DIR &&`. That `cd` is not wrapped, since it must affect the agent's
   * later lines.
   */
  readonly directory: string | null;
  /** The leading `cd DIR &&` as typed; '' if the line has none. */
  readonly lead: string;
  readonly line: string;
  /**
   * The line's simple commands; null if it has `{ … }` groups, loops, variables or redirections of
   * files.
   */
  readonly commands: readonly PlainCommand[] | null;
  readonly names: readonly string[];
}

type Script = NonNullable<ReturnType<typeof parseShellLine>>;
type Part = Script['commands'][number]['command'];
type Simple = Extract<Part, { type: 'Command' }>;

/**
 * Claude Code was seen to ignore these assignments when it searches for a rule that allows a
 * command.
 */
const HARMLESS_VARIABLE = /^(?:CI|NODE_ENV)=\w*$/;
const CD_COMMANDS = new Set(['cd', 'pushd', 'popd']);
const OWN_CALL = /(?:^|[\s;&|('"/])(?:meshwork|mw)(?=\s|$)|\bMESHWORK=/;
/**
 * Unquoted, these mean something else in zsh than in bash: zsh splits no variables, and its `**` is
 * recursive.
 */
const DIFFERS_IN_ZSH = new Set(['SimpleExpansion', 'ParameterExpansion', 'Glob', 'ExtendedGlob']);

/**
 * Parses a line for an agent's shell. Returns null if the line would behave differently in
 * `meshwork run --auto`, which uses bash. The caller has to check that none of the result's `names`
 * is a function or alias.
 */
export function readShellCall(text: string, isZsh: boolean): ShellCall | null {
  const script = parsed(text);
  const first = script?.commands[0]?.command;
  if (script === null || first === undefined) return null;
  const lead = leadingFolder(first);
  const nodes = nodesOf(script).filter(
    ({ node }) => lead === null || !('pos' in node) || node.pos >= lead.end,
  );
  const line = text.slice(lead?.end ?? 0).trim();
  if (
    OWN_CALL.test(line) ||
    nodes.some((found) => needsAgentShell(found) || (isZsh && differsInZsh(found)))
  )
    return null;
  const names = nodes.flatMap(({ node }) =>
    node.type === 'Command' && node.name !== undefined ? node.name.value : [],
  );
  return {
    directory: lead?.directory ?? null,
    lead: text.slice(0, lead?.end ?? 0).trimStart(),
    line,
    commands: plainCommands(script, lead?.end ?? 0),
    names,
  };
}

function parsed(text: string): Script | null {
  try {
    const script = parseShellLine(text);
    return script === null || script.errors !== undefined ? null : script;
  } catch (error) {
    // The parser throws this for lines that nest too deeply.
    if (error instanceof RangeError) return null;
    throw error;
  }
}

/** Finds `cd DIR &&` with a plain word. `end` is where the next command begins. */
function leadingFolder(first: Part): { readonly directory: string; readonly end: number } | null {
  if (first.type !== 'AndOr' || first.operators[0] !== '&&') return null;
  const [move, next] = first.commands;
  if (move?.type !== 'Command' || next === undefined || move.name?.text !== 'cd') return null;
  const [folder] = move.args;
  if (
    folder === undefined ||
    move.args.length > 1 ||
    move.prefix.length > 0 ||
    move.redirects.length > 0
  )
    return null;
  const word = readWord(folder);
  return word.dynamic || /^[-~+]|^$/.test(folder.text)
    ? null
    : { directory: word.text, end: next.pos };
}

/**
 * Whether a syntax node changes the directory, runs in the background or is a here-document (of any
 * content).
 */
function needsAgentShell({ node, isInSubshell }: LineNode): boolean {
  if (node.type === 'Statement') return node.background === true;
  if (node.type === 'Command') return !isInSubshell && CD_COMMANDS.has(node.name?.value ?? '');
  return node.type === 'HereDoc' || node.type === 'Coproc';
}

const differsInZsh = ({ node }: LineNode): boolean =>
  node.type === 'Word' && node.parts?.some(({ type }) => DIFFERS_IN_ZSH.has(type)) === true;

/**
 * The commands that begin at position `from` or later; null if one of them is not a `PlainCommand`.
 */
function plainCommands(script: Script, from: number): PlainCommand[] | null {
  const plain: PlainCommand[] = [];
  for (const part of script.commands.flatMap(({ command }) => partsOf(command))) {
    if (part.pos < from) continue;
    const command = part.type === 'Command' ? plainCommand(part) : null;
    if (command === null) return null;
    plain.push(command);
  }
  return plain;
}

function partsOf(part: Part): Part[] {
  const isList = part.type === 'AndOr' || (part.type === 'Pipeline' && part.prefixes.length === 0);
  return isList ? part.commands.flatMap(partsOf) : [part];
}

/**
 * Null if the command sets variables (except CI, NODE_ENV), redirects a file (except /dev/null) or
 * needs expansion.
 */
function plainCommand({ name, args, prefix, redirects }: Simple): PlainCommand | null {
  if (
    name === undefined ||
    prefix.some((part) => part.type === 'Assignment' && !HARMLESS_VARIABLE.test(part.text))
  )
    return null;
  const isPlain = (word: Simple['args'][number]): boolean =>
    !readWord(word).dynamic && !word.text.startsWith('~');
  const changesNoFile = redirects.every(
    (redirect) =>
      redirect.type === 'Redirect' &&
      (redirect.operator === '>&' ? /^[12]$/ : /^\/dev\/null$/).test(redirect.target?.text ?? ''),
  );
  if (!changesNoFile || ![name, ...args].every(isPlain)) return null;
  return {
    name: name.value,
    args: args.map((word) => readWord(word).text),
    text: [name, ...args].map(({ text }) => text).join(' '),
  };
}

export interface SessionShell {
  readonly isZsh: boolean;
  /**
   * Whether a name is a function or an alias in the agent's shell, which `meshwork run` would not
   * know.
   */
  readonly defines: (name: string) => boolean;
}

/**
 * Rewrites an agent's shell line to use `meshwork run --auto`; null if it is not heavy and takes no
 * lock, or would not do the same. A leading `cd DIR &&` stays outside, since the agent's shell
 * keeps that directory.
 */
export function rewriteLine(text: string, cwd: string, sessionShell: () => SessionShell) {
  if (!isHeavy(text) && !takesLock(text, folderOf(text, cwd))) return null;
  const { isZsh, defines } = sessionShell();
  const call = readShellCall(text, isZsh);
  if (call === null || call.names.some(defines)) return null;
  return { command: `${call.lead}meshwork run --auto -- ${quoted(call.line)}`, call };
}

/** Where a line runs, after its leading `cd DIR &&`. */
const folderOf = (text: string, cwd: string): string =>
  resolve(cwd, readShellCall(text, false)?.directory ?? '.');

/**
 * Classifies by the built-in lists alone. package.json scripts are judged by name; `run --auto`
 * reads them later.
 */
const isHeavy = (line: string): boolean =>
  commandMayBeHeavy({ kind: 'line', line }, { lists: defaultClassLists, scripts: () => null });
