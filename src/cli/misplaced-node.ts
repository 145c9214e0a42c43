// People who know ssh type `meshwork run tower -- make`. That runs a program called `tower`, which
// may well exist, so the words are not taken in another sense. But if there is no such program, the
// user gets a hint.
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { cliCommand, isNodeName } from '../util/index.ts';
import { nullIfRefused } from '../client/run-reports.ts';
import { quote } from './argument-bytes.ts';
import { askDaemon, type Connect } from './command-context.ts';
import type { SeparatedWords } from './command-words.ts';

const isInPath = (name: string): boolean =>
  (process.env['PATH'] ?? '').split(delimiter).some((folder) => existsSync(join(folder, name)));

/** The options by which the user has said where the command runs. */
const CHOOSES_NODE = /^--(?:on(?:=|$)|local$|auto$)/;
/** How ssh and scp name a machine: `tower`, `ada@tower` or `tower:`. */
const MACHINE = /^(?:[^@\s]+@)?([^@:\s]+):?$/;
/** The beginning of a shell line that may name a node, and the rest of it. */
const LINE_START = /^\s*((?:on\s+)?\S+)\s*(?:--(?:\s+|$))?(.*)$/s;

interface Meant {
  /** The word that was taken for the program. */
  readonly program: string;
  readonly node: string;
  readonly command: readonly string[];
}

/**
 * Reads the words as a node's name and a command; null if they don't begin with anything like such
 * a name.
 */
function meantBy(words: readonly string[]): Meant | null {
  const typed = words.length === 1 ? wordsOfLine(words[0] ?? '') : words;
  const [program = ''] = typed;
  const beginsWithOn = program === 'on' && typed.length > 1;
  const [machine = '', ...command] = beginsWithOn ? typed.slice(1) : typed;

  const node = MACHINE.exec(machine)?.[1] ?? '';
  return isNodeName(node) ? { program, node, command } : null;
}

/** Takes the first words off a shell line. The rest stays one word, so that it is still a line. */
function wordsOfLine(line: string): string[] {
  const [, start = '', rest = ''] = LINE_START.exec(line) ?? [];
  return [...start.split(/\s+/), ...(rest === '' ? [] : [rest])];
}

/**
 * A hint for a command that begins with the name of a node, and with that of no program here; else
 * null.
 */
export async function misplacedNode(
  typed: SeparatedWords,
  connect: Connect,
): Promise<string | null> {
  if (typed.own.some((word) => CHOOSES_NODE.test(word))) return null;

  const meant = meantBy(typed.words);
  if (meant === null || isInPath(meant.program)) return null;
  if (!(await namesNode(meant.node, connect))) return null;

  const line = correctedLine(typed, meant);
  return `\`${meant.program}\` was taken for the program to run. --on names a node: \`${line}\``;
}

async function namesNode(word: string, connect: Connect): Promise<boolean> {
  const status = await askDaemon(connect, 'status', {}).catch(nullIfRefused);
  if (status === null) return false;
  const names = [...status.nodes.map(({ name }) => name), 'all'];
  return names.some((name) => name.toLowerCase() === word.toLowerCase());
}

function correctedLine({ command, own }: SeparatedWords, meant: Meant): string {
  const otherOptions = own.at(-1) === command?.name() ? '' : ' …';
  const rest = meant.command.length === 0 ? 'COMMAND' : meant.command.map(quote).join(' ');
  // Options that followed the node's name stay in front of the user's own `--`.
  const dashes = rest.startsWith('-') ? '' : '-- ';
  return cliCommand(`${command?.name()} --on ${meant.node}${otherOptions} ${dashes}${rest}`);
}
