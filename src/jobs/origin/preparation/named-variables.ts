// A script that lacks its DATABASE_URL mostly takes a default, and ends with 0. So a command that has
// to leave does not go without a secret that its line, script, Dockerfile or compose file names.
import { basename, join, resolve } from 'node:path';
import type { Caller } from '../../../commands/index.ts';
import { CONTAINER_TOOLS } from '../../../commands/rules/classes/containers.ts';
import { isCompose } from '../../../commands/rules/classes/engine-use.ts';
import { fileRunBy } from '../../../commands/rules/classes/named-work.ts';
import { withParents } from '../../../platform/files/with-parents.ts';
import { textOf } from '../../rules/history/command-key.ts';
import type { ExaminedCommand } from './examine-command.ts';

type Call = Caller['calls'][number];

const UNSETS = String.raw`\b(?:unset|env -u) `;
const LINE_OF_COMMENT = /^[ \t]*(?:#|\/\/) .*/gm;
const DOCKERFILE = /(?:docker|container)file/i;
const COMPOSE_FILE = /compose[^/]*\.ya?ml$/;
const YAML_FILE = /\.ya?ml$/;
const FILE_OPTION = /(?:^| )(?:-f|--file)[ =](\S+)/g;

/** Those of the variables that the command names. */
export async function namedBy(
  command: ExaminedCommand,
  names: readonly string[],
): Promise<string[]> {
  if (names.length === 0) return [];

  const { spec, caller } = command;
  const line = (spec.group?.commands ?? [spec.command]).map(textOf).join('\n');
  const texts = await textsReadBy(command);
  return names.filter((name) => {
    const read = new RegExp(`(?<!${UNSETS})\\b${name}\\b(?!=)`);
    if (read.test(line)) return true;

    const isSetByLine = new RegExp(`\\b${name}=|${UNSETS}${name}\\b`).test(line);
    const isInTasks = caller.calls.some(
      (call) =>
        call.usedVariables.has(name) ||
        (inheritsInTask(call, name) && call.invocation.argv.some(({ text }) => read.test(text))),
    );
    const isInFiles = texts.some((text) => read.test(partThatInherits(text, name)));
    return !isSetByLine && (isInTasks || isInFiles);
  });
}

/** Whether a call stands in a package's script or in a recipe, and sees the shell's value there. */
const inheritsInTask = ({ invocation, caller, variables }: Call, name: string): boolean =>
  (invocation.scripts.length > 0 || (caller !== undefined && scriptOf(caller).length === 0)) &&
  !Object.hasOwn(variables, name);

/** A script that sets or unsets a variable, as for a test database, no longer sees the shell's value. */
function partThatInherits(script: string, name: string): string {
  const replaces = new RegExp(`^(?:unset ${name}|(?:export )?${name}=(?!.*${name})\\S*)$`, 'm');
  return script.split(replaces, 1).join('');
}

async function textsReadBy(command: ExaminedCommand): Promise<string[]> {
  const { calls, reader } = command.caller;
  const ofContainers = await Promise.all(calls.map((call) => containerFilesOf(call, command)));
  const paths = [...calls.flatMap(scriptOf), ...ofContainers.flat()];
  const texts = await Promise.all(paths.map((path) => reader.text(path)));
  return texts.filter((text) => text !== null).map((text) => text.replaceAll(LINE_OF_COMMENT, ''));
}

function scriptOf({ invocation, folder }: Call): string[] {
  const file = fileRunBy(invocation);
  const word = invocation.argv.find(({ text }) => basename(text) === file);
  return word === undefined ? [] : [resolve(folder, word.text)];
}

/** The files that a call names with `-f`, or else those of its build's context or its compose project. */
async function containerFilesOf(
  { invocation, program, words, operands, folder }: Call,
  { classified: { containers }, caller: { reader } }: ExaminedCommand,
): Promise<string[]> {
  if (!CONTAINER_TOOLS.has(program) || containers === null || containers.onlyManages) return [];
  const composes = isCompose(invocation);
  if (!composes && !containers.mayBuild) return [];

  // In `compose run app make -f ci.mk`, the option is that of the container's command.
  const named = [...words.join(' ').matchAll(FILE_OPTION)]
    .map(([, path = '']) => resolve(folder, path))
    .filter((path) => !composes || YAML_FILE.test(path));
  if (named.length > 0) return named;

  const isRead = (name: string): boolean =>
    (composes && COMPOSE_FILE.test(name)) || (containers.mayBuild && DOCKERFILE.test(name));
  // Compose takes the nearest file, also in the folders above.
  for (const one of composes ? withParents(folder) : [resolve(folder, operands.at(-1) ?? '.')]) {
    const names = await reader.names(one);
    if (!composes || names.some((name) => COMPOSE_FILE.test(name)))
      return names.filter(isRead).map((name) => join(one, name));
  }
  return [];
}
