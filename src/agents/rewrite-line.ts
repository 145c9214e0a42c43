import { quoted } from '../util/index.ts';
import { classOf, defaultClassLists } from '../commands/rules/classify.ts';
import { readShellCall, type ShellCall } from './shell-call.ts';

export interface SessionShell {
  readonly isZsh: boolean;
  /** Whether a name is a function or an alias in the agent's shell, which `meshwork run` would not know. */
  readonly defines: (name: string) => boolean;
}

interface RewrittenLine {
  readonly command: string;
  readonly call: ShellCall;
}

/**
 * Rewrites an agent's heavy shell line to use `meshwork run --auto`; null if it is not heavy or would not do the
 * same. A leading `cd DIR &&` stays outside, since the agent's shell keeps that directory.
 */
export function rewriteLine(text: string, sessionShell: () => SessionShell): RewrittenLine | null {
  if (!isHeavy(text)) return null;
  const { isZsh, defines } = sessionShell();
  const call = readShellCall(text, isZsh);
  if (call === null || call.names.some(defines)) return null;
  return { command: `${call.lead}meshwork run --auto -- ${quoted(call.line)}`, call };
}

/** By the built-in lists. Scripts of package.json count by name here; `run --auto` reads them. */
const isHeavy = (line: string): boolean =>
  classOf({ kind: 'line', line }, { lists: defaultClassLists, scripts: () => null }) === 'heavy';
