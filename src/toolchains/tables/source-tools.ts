// The generators, formatters and linters whose versions nodes compare. Another version rewrites
// tracked files, or passes what fails here, and either way exits with 0.
// `test/unit/toolchains/linter-versions.test.ts` says why each other listed linter is left out.
import { wordSet } from '../../util/index.ts';

/** Each takes `--version`, except those of `VERSION_WORDS`. */
export const SOURCE_TOOLS: ReadonlySet<string> = wordSet(`
  protoc buf flatc thrift swig cython sqlc mockgen
  clang-format clang-tidy cppcheck cpplint rustfmt swiftlint swiftformat
  golangci-lint staticcheck gofumpt revive
  eslint oxlint oxfmt biome prettier dprint markdownlint
  ruff mypy ty black isort flake8 pylint pyflakes pycodestyle autopep8 yapf
  rubocop stylua selene luacheck hlint ormolu fourmolu
  shellcheck shfmt hadolint actionlint yamllint taplo buildifier sqlfluff codespell vale gitleaks`);

export const VERSION_WORDS: Readonly<Record<string, string>> = {
  swig: '-version',
  sqlc: 'version',
};

/**
 * A tool that is written in Go may print Go's version after its own. If it was built from a checkout,
 * its own is `(devel)`, which matches no release.
 */
export const SOURCE_TOOL_VERSION = /(\(devel\)|(?<!go|[\d.])\d+(?:\.\d+)+)/;
