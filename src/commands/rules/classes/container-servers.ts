// Recognises the calls of docker and its like that run until somebody ends them. Patterns can't, since
// `-f` names a file before the subcommand, and says `--follow` after it.
import { wordSet } from '../../../util/index.ts';
import { operandsOf } from '../operands.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import type { Invocation } from '../shell/command-walk.ts';

const VALUED_OPTIONS = wordSet(`-f --file -p --project-name --project-directory --profile --env-file
  --progress --ansi --parallel -c --context -H --host --log-level`);
const BEFORE_SUBCOMMAND = /^(?:-|(?:compose|container)$)/;
const FOLLOWS = /^(?:--follow|-t?ft?)$/;
const ENDS_BY_ITSELF = /^(?:-V?dV?|--(?:detach|wait|no-start|abort-on-.*|exit-code-from|help))$/;

/** Where `up` stands in `compose -f a.yaml up`; -1 if there is no subcommand. */
export const indexOfSubcommand = (words: readonly string[]): number =>
  words.findIndex(
    (word, index) => !BEFORE_SUBCOMMAND.test(word) && !VALUED_OPTIONS.has(words[index - 1] ?? ''),
  );

export function isContainerServer({ name, program, args }: Invocation): boolean {
  if (!CONTAINER_CLIENTS.includes(program)) return false;

  const words = args.map(({ text }) => text);
  const at = indexOfSubcommand(words);
  const { options } = operandsOf(name, args.slice(at + 1));
  const has = (pattern: RegExp): boolean => [...options].some((option) => pattern.test(option));
  if (words[at] === 'logs') return has(FOLLOWS);
  return (words[at] === 'up' || words[at] === 'watch') && !has(ENDS_BY_ITSELF);
}
