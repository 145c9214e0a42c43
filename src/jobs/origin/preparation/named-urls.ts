// A script that lacks its DATABASE_URL mostly takes a default, and ends with 0. So a command that has
// to leave does not go without a URL with a password that its line or its own script names.
import { basename, resolve } from 'node:path';
import { fileRunBy } from '../../../commands/rules/classes/named-work.ts';
import { hasUrlWithPassword } from '../../../commands/rules/environment/secret-values.ts';
import { ENV_NAME } from '../../../protocol/jobs/job-spec.ts';
import { textOf } from '../../rules/history/command-key.ts';
import type { ExaminedCommand } from './examine-command.ts';

const UNSETS = String.raw`\b(?:unset|env -u) `;
const LINE_OF_COMMENT = /^[ \t]*(?:#|\/\/) .*/gm;

/** The names of those variables, whether or not they are sent. */
export async function urlsNamedBy(command: ExaminedCommand): Promise<string[]> {
  const { spec, environment } = command;
  const urls = Object.entries(environment ?? {})
    .filter(([name, value]) => ENV_NAME.test(name) && hasUrlWithPassword(value))
    .map(([name]) => name);
  if (urls.length === 0) return [];

  const line = (spec.group?.commands ?? [spec.command]).map(textOf).join('\n');
  const scripts = await textsOfScripts(command);
  return urls.filter((name) => {
    const isSetByLine = new RegExp(`\\b${name}=|${UNSETS}${name}\\b`).test(line);
    const read = new RegExp(`(?<!${UNSETS})\\b${name}\\b(?!=)`);
    const isReadBy = (script: string): boolean => read.test(partThatInherits(script, name));
    return read.test(line) || (!isSetByLine && scripts.some(isReadBy));
  });
}

/** A script that sets or unsets a variable, as for a test database, no longer sees the shell's value. */
function partThatInherits(script: string, name: string): string {
  const replaces = new RegExp(`^(?:unset ${name}|(?:export )?${name}=(?!.*${name})\\S*)$`, 'm');
  return script.split(replaces, 1).join('');
}

async function textsOfScripts({ caller }: ExaminedCommand): Promise<string[]> {
  const paths = caller.calls.flatMap(({ invocation, folder }) => {
    const file = fileRunBy(invocation);
    const word = invocation.argv.find(({ text }) => basename(text) === file);
    return word === undefined ? [] : resolve(folder, word.text);
  });
  const texts = await Promise.all(paths.map((path) => caller.reader.text(path)));
  return texts.filter((text) => text !== null).map((text) => text.replaceAll(LINE_OF_COMMENT, ''));
}
