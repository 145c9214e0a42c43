// Reads the words of a test runner: which of them choose among its tests, which only shape its output,
// and which may do anything else. An option that is not known is among the last.
import { byNames } from '../../util/index.ts';
import type { TestSyntax } from '../../toolchains/forms/commands.ts';
import { fromPrograms } from '../../toolchains/tables/collect.ts';
import type { Invocation } from './shell/command-walk.ts';

type Call = Pick<Invocation, 'program' | 'args'>;

const SYNTAXES = byNames(fromPrograms(({ tests }) => tests));

export interface RunnerWords {
  readonly syntax: TestSyntax;
  /** The operands that are paths, and the options that choose tests as a path does. */
  readonly paths: string[];
  readonly names: string[];
  readonly extras: string[];
  /** These may choose other tests than the runner has without them, as `-m slow` does. */
  readonly others: string[];
}

/** Null if the call starts no tests in a way that is known. */
export function runnerWordsOf({ program, args }: Call): RunnerWords | null {
  const syntax = SYNTAXES.get(program);
  const words = syntax?.wordsForTests(args.map(({ text }) => text));
  if (syntax === undefined || words == null) return null;

  const { prints, namesTests, namesTargets, extras, flags } = syntax;
  const lists = [
    [prints, null],
    [namesTests, 'names'],
    [namesTargets, 'paths'],
    [extras, 'extras'],
    [flags, 'others'],
  ] as const;
  const sorted: RunnerWords = { syntax, paths: [], names: [], extras: [], others: [] };
  // Only the runner knows whether the word after an unknown option is its value, or a path.
  let mayBeValue = false;
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? '';
    if (!word.startsWith('-')) {
      sorted[mayBeValue ? 'others' : syntax.operands].push(word);
      mayBeValue &&= syntax.hasListOptions === true;
      continue;
    }

    const [known] = [word, words.slice(at, at + 2).join(' ')].flatMap((option) =>
      lists.flatMap(([pattern, list]) => (pattern?.test(option) ? { option, list } : [])),
    );
    mayBeValue = known === undefined && !word.includes('=');
    if (known === undefined) sorted.others.push(word);
    else if (known.list !== null) sorted[known.list].push(known.option);
    if (known !== undefined && known.option !== word) at += 1;
  }
  return sorted;
}

export const picksTestsByName = (call: Call): boolean =>
  (runnerWordsOf(call)?.names.length ?? 0) > 0;

/** Takes the name of a test off its path, as in `test_a.py::test_adds`. */
export const fileOf = (path: string): string => path.replace(/::.*/s, '');
