// With `--no-build` or `--no-restore`, dotnet relies on packages that an earlier restore has put into
// the home. Where those are missing, `dotnet test` finds no project of tests, and passes.
import { join } from 'node:path';
import { itemsBefore, wordSet } from '../../util/index.ts';
import type { PassedCall } from '../rules/shell/command-walk.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import type { OutsideNeed } from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';

/** The value of any other option is taken for a project, which at worst keeps the line here. */
const VALUED_OPTIONS = wordSet(`-c --configuration -f --framework -r --runtime -o --output -v
  --verbosity -l --logger -s --settings --filter --collect --results-directory`);
const OPTION = /^-|^\/\w+:/;

export function skippedRestoreOf({ program, operands, invocation }: ToolCall): OutsideNeed | null {
  const option = program === 'dotnet' ? skippingOptionOf(invocation) : undefined;
  if (option === undefined) return null;
  if (invocation.passedBefore?.some((earlier) => restoresFor(earlier, invocation))) return null;
  const call = `dotnet ${operands[0] ?? ''} ${option}`;
  return { text: `\`${call}\` needs what an earlier restore has left on this machine` };
}

const restoresFor = (earlier: PassedCall, later: PassedCall): boolean =>
  earlier.name === later.name &&
  earlier.args[0]?.text === 'build' &&
  skippingOptionOf(earlier) === undefined &&
  earlier.directory === later.directory &&
  later.directory?.includes(UNKNOWN_DIRECTORY) !== true &&
  configurationOf(earlier) === configurationOf(later) &&
  projectOf(earlier) === projectOf(later);

const ownWordsOf = ({ args }: PassedCall): string[] =>
  itemsBefore(args.slice(1), ({ text }) => text === '--').map(({ text }) => text);

const skippingOptionOf = (call: PassedCall): string | undefined =>
  ownWordsOf(call).find((word) => /^--no-(?:build|restore)(?:[:=][Tt]rue)?$/.test(word));

const configurationOf = (call: PassedCall): string =>
  /(?:\B-c|\bconfiguration)[ :=](\S+)/i.exec(ownWordsOf(call).join(' '))?.[1] ?? 'Debug';

function projectOf(call: PassedCall): string {
  const named = ownWordsOf(call)
    .map((word) => word.replace(/^--(?:project|solution)[:=]/, ''))
    .filter((word, at, all) => !OPTION.test(word) && !VALUED_OPTIONS.has(all[at - 1] ?? ''));
  return join(...named, '.');
}
