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

/**
 * A hint for a command that begins with the name of a node, and with that of no program here; else
 * null.
 */
export async function misplacedNode(
  typed: SeparatedWords,
  connect: Connect,
): Promise<string | null> {
  if (typed.own.some((word) => CHOOSES_NODE.test(word))) return null;

  const [program = '', ...rest] = typed.words;
  if (!isNodeName(program) || isInPath(program)) return null;
  if (!(await namesNode(program, connect))) return null;

  const line = correctedLine(typed, program, rest);
  return `\`${program}\` was taken for the program to run. --on names a node: \`${line}\``;
}

async function namesNode(word: string, connect: Connect): Promise<boolean> {
  const status = await askDaemon(connect, 'status', {}).catch(nullIfRefused);
  if (status === null) return false;
  const names = [...status.nodes.map(({ name }) => name), 'all'];
  return names.some((name) => name.toLowerCase() === word.toLowerCase());
}

function correctedLine(
  { command, own }: SeparatedWords,
  node: string,
  words: readonly string[],
): string {
  const otherOptions = own.at(-1) === command?.name() ? '' : ' …';
  const rest = words.length === 0 ? 'COMMAND' : words.map(quote).join(' ');
  // Options that followed the node's name stay in front of the user's own `--`.
  const dashes = rest.startsWith('-') ? '' : '-- ';
  return cliCommand(`${command?.name()} --on ${node}${otherOptions} ${dashes}${rest}`);
}
