import type { EditorCalls } from '../../../toolchains/forms/commands.ts';
import { fromToolchains } from '../../../toolchains/tables/collect.ts';
import { defaultClassTexts } from './default-class-patterns.ts';
import { taskToolsThat } from './task-tools.ts';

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

const BUILD_TOOLS = taskToolsThat(({ takesSubcommand }) => takesSubcommand === true);

export const EDITOR_CALLS: readonly EditorCalls[] = [
  { likeLinters: defaultClassTexts.linters },
  { always: BUILD_TOOLS.map((tool) => `${tool} lsp`).join() },
  ...fromToolchains(({ editorCalls }) => editorCalls && [editorCalls]),
  WITHOUT_TOOLCHAIN,
];
