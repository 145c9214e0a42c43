import { exportedFunctions, type Functions } from '../../../protocol/jobs/inherited-variables.ts';
import type { ClientEnvironment, Command } from '../../../protocol/jobs/job-spec.ts';
import { quoted } from '../../../util/index.ts';

/** The functions that a command's words name, and the functions that their bodies name in turn. */
export function namedFunctions(command: Command, functions: Functions): Functions {
  if (Object.keys(functions).length === 0) return functions;
  const named = new Map<string, string>();
  const texts = [command.kind === 'line' ? command.line : command.argv.join(' ')];
  // The loop also reaches the bodies that it adds.
  for (const text of texts) {
    for (const word of text.split(/[\s;&|()<>"'`]+/)) {
      const body = Object.hasOwn(functions, word) ? functions[word] : undefined;
      if (body === undefined || named.has(word)) continue;
      named.set(word, body);
      texts.push(body);
    }
  }
  // A function comes after the functions that it calls, so that `walkCommand` knows them when it
  // reads the calls.
  return Object.fromEntries([...named].toReversed());
}

/**
 * Prepends the definitions of the functions that a command names, so that their bodies are
 * analysed, too.
 */
export function withDefinitions(command: Command, variables: ClientEnvironment | null): Command {
  const named = Object.entries(namedFunctions(command, exportedFunctions(variables ?? {})));
  if (named.length === 0) return command;
  // An argv always starts a program, never a function. But that program may be a shell that calls
  // functions.
  const line = command.kind === 'line' ? command.line : `env ${command.argv.map(quoted).join(' ')}`;
  const definitions = named.map(([name, body]) => `${name} ${body}\nexport -f ${name}`);
  return { kind: 'line', line: [...definitions, line].join('\n') };
}
