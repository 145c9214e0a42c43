import { resolve } from 'node:path';
import {
  isExpandedByShell,
  type LineNode,
  nodesOf,
  parseWholeLine,
  readWord,
} from '../commands/rules/shell/shell-line.ts';
import { leadingCdOf } from '../commands/rules/shell/leading-cd.ts';
import { quoted } from '../util/index.ts';
import { classOfCommand, commandMayBeHeavy } from '../commands/rules/classify.ts';
import { defaultClassLists } from '../commands/rules/classes/class-lists.ts';
import { saysCheckOrBuild } from '../commands/rules/classes/names.ts';
import {
  isListedAsHeavy,
  listsWithProject,
  type ProjectClasses,
} from '../commands/rules/project-classes.ts';
import { callsOfOtherFolders, runsOnlyWhatIsKnown, scriptsFrom } from './project-scripts.ts';
import { settingsAt, takesLock } from './project-settings.ts';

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
  /** The programs, functions and aliases that the line calls. */
  readonly names: readonly string[];
}

type Script = NonNullable<ReturnType<typeof parseWholeLine>>;
/** A simple or compound command, a pipeline, or a list joined by `&&` and `||`. */
type Element = Script['commands'][number]['command'];
type SimpleCommand = Extract<Element, { type: 'Command' }>;

/**
 * Claude Code was seen to ignore these assignments when it searches for a rule that allows a
 * command.
 */
const HARMLESS_VARIABLE = /^(?:CI|NODE_ENV)=\w*$/;
const CD_COMMANDS = new Set(['cd', 'pushd', 'popd']);
const MENTIONS_MESHWORK = /(?:^|[\s;&|('"/])(?:meshwork|mw)(?=\s|$)|\bMESHWORK=/;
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
  const script = parseWholeLine(text);
  if (script === null || script.commands.length === 0) return null;

  const leadingCd = leadingCdOf(script);
  const leadEnd = leadingCd?.end ?? 0;
  const line = text.slice(leadEnd).trim();
  const nodes = nodesOf(script).filter(
    ({ node }) => leadingCd === null || !('pos' in node) || node.pos >= leadEnd,
  );

  if (MENTIONS_MESHWORK.test(line) || nodes.some(needsAgentShell)) return null;
  if (isZsh && nodes.some(differsInZsh)) return null;

  const names = nodes.flatMap(({ node }) =>
    node.type === 'Command' && node.name !== undefined ? node.name.value : [],
  );
  return {
    directory: leadingCd?.directory ?? null,
    lead: text.slice(0, leadEnd).trimStart(),
    line,
    commands: plainCommands(script, leadEnd),
    names,
  };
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
  for (const element of script.commands.flatMap(({ command }) => elementsOf(command))) {
    if (element.pos < from) continue;
    const command = element.type === 'Command' ? plainCommand(element) : null;
    if (command === null) return null;
    plain.push(command);
  }
  return plain;
}

function elementsOf(element: Element): Element[] {
  const isList =
    element.type === 'AndOr' || (element.type === 'Pipeline' && element.prefixes.length === 0);
  return isList ? element.commands.flatMap(elementsOf) : [element];
}

/**
 * Null if the command sets variables (except CI, NODE_ENV), redirects a file (except /dev/null) or
 * needs expansion.
 */
function plainCommand({ name, args, prefix, redirects }: SimpleCommand): PlainCommand | null {
  const setsVariable = prefix.some(
    (word) => word.type === 'Assignment' && !HARMLESS_VARIABLE.test(word.text),
  );
  if (name === undefined || setsVariable || !redirects.every(changesNoFile)) return null;
  if ([name, ...args].some(isExpandedByShell)) return null;

  return {
    name: name.value,
    args: args.map((word) => readWord(word).text),
    text: [name, ...args].map(({ text }) => text).join(' '),
  };
}

function changesNoFile(redirect: SimpleCommand['redirects'][number]): boolean {
  if (redirect.type !== 'Redirect') return false;
  const target = redirect.target?.text ?? '';
  return redirect.operator === '>&' ? target === '1' || target === '2' : target === '/dev/null';
}

export interface SessionShell {
  readonly isZsh: boolean;
  /**
   * Whether a name is a function or an alias in the agent's shell, which `meshwork run` would not
   * know.
   */
  readonly defines: (name: string) => boolean;
}

export interface RewrittenLine {
  /** The line that hands the call to meshwork. */
  readonly command: string;
  readonly call: ShellCall;
}

/**
 * Rewrites an agent's shell line to use `meshwork run --auto`; null if it is not heavy and takes no
 * lock, or would not do the same. A leading `cd DIR &&` stays outside, since the agent's shell
 * keeps that directory.
 */
export function rewriteLine(
  text: string,
  cwd: string,
  sessionShell: () => SessionShell,
): RewrittenLine | null {
  const settings = settingsAt(folderOf(text, cwd));
  if (!mayBeHeavy(text, cwd, settings.classes) && !takesLock(text, settings)) return null;

  const { isZsh, defines } = sessionShell();
  const call = readShellCall(text, isZsh);
  if (call === null || call.names.some(defines)) return null;
  return { command: `${call.lead}meshwork run --auto -- ${quoted(call.line)}`, call };
}

/** Where a line runs, after its leading `cd DIR &&`. */
function folderOf(text: string, cwd: string): string {
  const isZsh = false;
  return resolve(cwd, readShellCall(text, isZsh)?.directory ?? '.');
}

/**
 * Classifies by the built-in lists and the project's. A package script counts if its name is heavy,
 * since `run --auto` reads more and decides. For that, the script gets a text that does nothing:
 * without one, `build:dev` would be bound. By its text, as with `pnpm tc`, it counts only if all of
 * that is known: the server in `tsc && node server.js` would hold a slot for good.
 */
function mayBeHeavy(line: string, cwd: string, classes: ProjectClasses): boolean {
  const command = { kind: 'line', line } as const;
  const lists = listsWithProject(defaultClassLists, classes.bound);
  const byText = { lists, ...scriptsFrom(cwd) };
  const byName = (name: string): string | null => (saysCheckOrBuild(name) ? ':' : null);
  if (commandMayBeHeavy(command, { lists, scripts: byName })) return true;

  const lineClass = classOfCommand(command, byText);
  if (lineClass === 'bound' || lineClass === 'light') return false;
  if (isListedAsHeavy(command, classes, { cwd, resolve })) return true;

  const parts = [command, ...callsOfOtherFolders(command)];
  return (
    parts.some((one) => commandMayBeHeavy(one, byText)) &&
    parts.every((one) => runsOnlyWhatIsKnown(one, byText))
  );
}
