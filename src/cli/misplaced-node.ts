// People who know ssh type `meshwork run tower -- make`. That runs a program called `tower`, which may well exist, so
// the words are not taken in another sense. But if there is no such program, the user gets a hint.
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { cliCommand, isNodeName } from '../util/index.ts';
import { nullIfRefused } from '../client/run-reports.ts';
import { quote } from './argument-bytes.ts';
import { askDaemon, type Connect } from './command-context.ts';
import type { SplitCommand } from './command-words.ts';

const isInPath = (name: string): boolean =>
  (process.env['PATH'] ?? '').split(delimiter).some((folder) => existsSync(join(folder, name)));

/** A hint for a command whose first word is the name of a node, and of no program here; else null. */
export async function misplacedNode({ command, own, words }: SplitCommand, connect: Connect): Promise<string | null> {
  const [first = '', ...after] = words;
  if (own.some((word) => /^--(?:on(?:=|$)|local$|auto$)/.test(word))) return null;
  if (!isNodeName(first) || isInPath(first)) return null;
  const status = await askDaemon(connect, 'status', {}).catch(nullIfRefused);
  const names = status === null ? [] : [...status.nodes.map(({ name }) => name), 'all'];
  if (!names.some((name) => name.toLowerCase() === first.toLowerCase())) return null;
  const options = own.at(-1) === command?.name() ? '' : ' …';
  const rest = after.length === 0 ? 'COMMAND' : after.map(quote).join(' ');
  const line = cliCommand(`${command?.name()} --on ${first}${options} ${rest.startsWith('-') ? '' : '-- '}${rest}`);
  return `\`${first}\` was taken for the program to run. --on names a node: \`${line}\``;
}
