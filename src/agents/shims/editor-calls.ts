// Derives the lists by which shim.sh knows the calls of an editor: language servers, and formatters
// and linters that read stdin.
import { phrasesIn, type Variables, wordsIn } from '../../util/index.ts';
import { withAliases } from '../../settings/rules/command-pattern.ts';
import type { EditorCalls } from '../../toolchains/forms/editor-calls.ts';
import { fromToolchains } from '../../toolchains/tables/collect.ts';
import { defaultClassTexts } from '../../commands/rules/classes/default-class-patterns.ts';
import { FILE_RUNNERS } from '../../commands/rules/classes/named-work.ts';
import { programsThatRunScripts } from '../../commands/rules/shell/package-scripts.ts';
import { WRAPPERS } from '../../commands/rules/shell/wrapper-table.ts';

const WITHOUT_TOOLCHAIN: EditorCalls = {
  likeLinters: 'v fmt',
  always: 'taplo lsp, dprint lsp, semgrep lsp, gitleaks stdin',
  withoutFile: {
    shfmt: '-i -ln --indent --language-dialect --filename',
    buildifier: '--type --path --mode --lint --warnings --format --config',
    'dart format': '-l -o --line-length --page-width --output --indent --language-version',
    'ormolu, fourmolu': '-o -m -p --ghc-opt --mode --package --start-line --end-line',
    vale: '--ext --output --config --minAlertLevel --path',
  },
};

const ALL = [
  ...fromToolchains(({ editorCalls }) => editorCalls && [editorCalls]),
  WITHOUT_TOOLCHAIN,
];

/** Makes a `case` pattern for these commands, which shim.sh matches against `NAME  WORDS `. */
function patternOf(commands: string): string {
  const patterns = phrasesIn(commands).flatMap((command) => {
    const [name, ...words] = wordsIn(command);
    const rest = words.join(' ').replaceAll('*', "'*'");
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
  const withoutFile = ALL.flatMap((calls) => Object.entries(calls.withoutFile ?? {}));
  const launchers = [...WRAPPERS].flatMap(([command, { hasOwnSearchPath }]) =>
    hasOwnSearchPath === true ? wordsIn(command) : [],
  );
  return {
    launcherWords: [...new Set([...launchers, ...FILE_RUNNERS])].flatMap(withAliases).join('|'),
    scriptRunners: programsThatRunScripts().join('|'),
    alwaysOfEditor: patternOf(ALL.map(({ always }) => always).join()),
    linters: patternOf([defaultClassTexts.linters, ...ALL.map((one) => one.likeLinters)].join()),
    findValuedOptions: `case $mw_call in ${withoutFile.map(branchWithoutFile).join(' ')} *) false;; esac`,
  };
}
