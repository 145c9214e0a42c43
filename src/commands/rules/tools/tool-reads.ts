// A table of the config files, output folders and compilers that each tool uses without its
// arguments naming them. The entries of a toolchain stand in `src/toolchains`.
import { append } from '../../../util/index.ts';
import { plainValueOf, quotedValueOf } from '../../../toolchains/forms/setting-values.ts';
import {
  eachVariable,
  EDITORCONFIG,
  endings,
  nearest,
  SCRIPTS,
  sshAfter,
  type ToolReads,
} from '../../../toolchains/forms/tool-reads.ts';
import { BUNDLER_READS } from '../../../toolchains/tables/bundlers.ts';
import { fromToolchains } from '../../../toolchains/tables/collect.ts';

const GIT_FILTERS =
  'lfs checkout restore switch reset stash merge pull rebase cherry-pick revert worktree archive add commit';

export const TOOL_READS: readonly ToolReads[] = [
  ...fromToolchains(({ reads }) => reads),
  ...BUNDLER_READS,
  { readBy: 'react-scripts:build', outputs: eachVariable('BUILD_PATH') },
  { readBy: 'mkdocs:build', outputs: [{ files: 'mkdocs.yml', finds: [plainValueOf('site_dir')] }] },
  {
    readBy: 'hugo',
    outputs: [
      {
        variables: 'HUGO_PUBLISHDIR',
        files: 'hugo.toml config.toml',
        finds: [quotedValueOf('publishDir')],
      },
    ],
  },
  {
    readBy: 'eslint',
    above: [
      nearest(`${endings('eslint.config', SCRIPTS)} ${endings('.eslintrc', 'js cjs json yml')}`),
    ],
  },
  {
    readBy: 'prettier',
    above: [
      EDITORCONFIG,
      nearest(
        `.prettierrc ${endings('.prettierrc', 'json yml yaml toml js cjs mjs')} ${endings('prettier.config', SCRIPTS)}`,
        { 'package.json': /"prettier"\s*:\s*(?:\{|"[@.a-z])/ },
      ),
    ],
  },
  { readBy: 'biome', above: [nearest('biome.json biome.jsonc')] },
  { readBy: 'shfmt ktlint editorconfig-checker', above: [EDITORCONFIG] },
  { readBy: 'shellcheck', above: [nearest('.shellcheckrc')] },
  {
    readBy: 'ruff',
    above: [nearest('ruff.toml .ruff.toml', { 'pyproject.toml': /^\[tool\.ruff\b/m })],
  },
  { readBy: 'git:submodule', manifests: { '.gitmodules': { ssh: sshAfter(/^[ \t]*url\s*=\s*/) } } },
  { readBy: `${GIT_FILTERS.replaceAll(/\S+/g, 'git:$&')} git-lfs`, store: 'lfs' },
];

const BY_PROGRAM = new Map<string, ToolReads[]>();
for (const reads of TOOL_READS) {
  for (const program of reads.readBy.split(' ')) append(BY_PROGRAM, program, reads);
}

/**
 * The entries for a program with this first operand. `clang-format-18` counts as `clang-format`.
 */
export function readsOf(program: string, operand = ''): readonly ToolReads[] {
  const name = program.replace(/-\d+$/, '');
  return [...(BY_PROGRAM.get(name) ?? []), ...(BY_PROGRAM.get(`${name}:${operand}`) ?? [])];
}
