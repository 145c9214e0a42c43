// Derives the lists by which shim.sh knows the calls of an editor: language servers, and formatters
// and linters that read stdin.
import { phrasesIn, type Variables, wordsIn } from '../../util/index.ts';
import { withAliases } from '../../settings/rules/command-pattern.ts';
import { EDITOR_CALLS } from '../../commands/rules/classes/editor-calls.ts';
import { FILE_RUNNERS } from '../../commands/rules/classes/named-work.ts';
import { programsThatRunScripts } from '../../commands/rules/shell/package-scripts.ts';
import { WRAPPERS } from '../../commands/rules/shell/wrapper-table.ts';

/** Makes a `case` pattern for these commands, which shim.sh matches against `NAME  WORDS `. */
function patternOf(commands: string): string {
  const patterns = phrasesIn(commands).flatMap((command) => {
    const [name, ...words] = wordsIn(command);
    // Options may stand between the words.
    const rest = words.join('* ').replaceAll('*', "'*'");
    if (rest === '') return `'${name} '*`;
    if (rest.startsWith('-')) return `'${name} '*' ${rest} '*`;
    return [`'${name}  ${rest} '*`, `'${name}  -'*' ${rest} '*`];
  });
  return patterns.join('|');
}

/** Makes a branch of a `case` that leaves only the words behind the command. */
function branchWithoutFile([commands, valuedOptions]: readonly [string, string]): string {
  const shift = phrasesIn(commands).some((command) => command.includes(' ')) ? '; shift' : '';
  return `${patternOf(commands)}) mw_valued='${wordsIn(valuedOptions).join(' ')}'${shift};;`;
}

export function editorLists(): Variables {
  const withoutFile = EDITOR_CALLS.flatMap((calls) => Object.entries(calls.withoutFile ?? {}));
  const launchers = [...WRAPPERS].flatMap(([command, { hasOwnSearchPath }]) =>
    hasOwnSearchPath === true ? wordsIn(command) : [],
  );
  return {
    launcherWords: [...new Set([...launchers, ...FILE_RUNNERS])].flatMap(withAliases).join('|'),
    scriptRunners: programsThatRunScripts().join('|'),
    alwaysOfEditor: patternOf(EDITOR_CALLS.map(({ always }) => always).join()),
    linters: patternOf(EDITOR_CALLS.map(({ likeLinters }) => likeLinters).join()),
    findValuedOptions: `case $mw_call in ${withoutFile.map(branchWithoutFile).join(' ')} *) false;; esac`,
  };
}
