import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { phrasesIn } from '../../../src/util/index.ts';
import { canonicalName } from '../../../src/settings/rules/command-pattern.ts';
import {
  defaultClassPatterns,
  smallSteps,
} from '../../../src/commands/rules/classes/default-class-patterns.ts';
import { builtShims } from '../../../src/agents/shims/rules.ts';

const { rules, script } = builtShims(readFileSync('src/agents/shims/shim.sh', 'utf8'));

/** Those of the calls that their shim would hand to meshwork. */
function handedOn(calls: readonly string[]): string[] {
  const functions =
    script.match(/^mw_(?:names_one|runs_check|serves_editor|takes_text)\(\) \{$[^]*?^\}$/gm) ?? [];
  const tries = calls.map((call) => {
    const [name = '', ...args] = call.split(' ');
    const rule = rules[canonicalName(name)] ?? 'false';
    return `set -- ${args.join(' ')}; ${rule} && ! mw_serves_editor ${call} && echo '${call}'`;
  });
  const input = [...functions, ...tries, 'true'].join('\n');
  return execFileSync('sh', { input, encoding: 'utf8' }).split('\n').slice(0, -1);
}

it('a shim hands on every heavy command of the lists but the small steps', () => {
  // Maven is heavy only with a goal, and some formatters only with a file.
  const heavy = defaultClassPatterns.heavy
    .filter((pattern) => !smallSteps.includes(pattern))
    .map((pattern) => `${pattern} verify`);
  expect(handedOn([...smallSteps, ...heavy])).toEqual(heavy);
});

it('a shim hands on what launchers and options lead to', () => {
  const calls = [
    'npx vitest@3 run',
    'python3.12 -m pytest',
    'cargo +nightly test',
    'node --run=build',
    'make -C x',
    'php vendor/bin/phpunit',
    'bundle exec rubocop',
    'rails test:models',
  ];
  expect(handedOn(calls)).toEqual(calls);
});

it('a shim hands on a file whose name says check or build', () => {
  const calls = [
    'node scripts/build.js',
    'node --import tsx runTests.ts',
    'python3 -u test/run-tests.py',
    'timeout 60 ./test.sh',
    'uv run bash scripts/lint.sh',
    'npx nest build',
  ];
  expect(handedOn(calls)).toEqual(calls);
});

it('a shim keeps light and bound calls from starting meshwork', () => {
  const calls = [
    'npm run',
    'yarn',
    'make install-docs',
    'go env',
    'go generate',
    'scons install',
    'python3 -m pip list',
    'timeout 5 ls',
    'mise which go',
    'node latest.js test.json',
    'python3 -c print test.py',
  ];
  expect(handedOn(calls)).toEqual([]);
});

it.each([
  {
    what: 'a formatter without a file',
    calls: `gofmt, gofmt -s, gofmt -r a, goimports -srcdir cmd -local x, gofumpt, golines -m 100, rustfmt
      rustfmt +nightly --edition 2021 --emit=stdout, clang-format, clang-format -style file
      clang-format --assume-filename a.c --lines 1:2, shfmt -i 2 -ci, yapf -l 1-9, prettier --parser css
      dart format -l 100, buildifier -type bzl`,
  },
  {
    what: 'a formatter or linter that is told to read stdin',
    calls: `black -q -, ruff format -, ruff check --stdin-filename a.py, isort -, flake8 -, shellcheck -f gcc -
      pylint --from-stdin a.py, prettier --stdin-filepath=a.ts, eslint --stdin, biome format --stdin-file-path a.ts
      deno fmt --ext ts -, deno -q lint -, zig fmt --stdin, mix format -, rubocop -a -s a.rb, phpcbf -
      swiftlint lint --use-stdin, golangci-lint fmt --stdin, stylua -, mypy /dev/stdin, cspell stdin://a.md`,
  },
  {
    what: 'a linter that names stdin behind its options',
    calls: `cspell lint --no-color stdin://a.md, cspell --no-color stdin://a.md, npx cspell lint -c a.json stdin://a.md
      cspell lint --no-color stdin`,
  },
  {
    what: 'the formatter or language server of a build tool',
    calls: `meson format -, meson fmt -, meson format --source-file-path a/meson.build -, gn format --stdin
      buck2 lsp, buck2 --isolation-dir ide lsp, uv run meson format -`,
  },
  {
    what: 'a language server',
    calls: `ruff server, ruff server --preview, ty server, deno lsp, biome lsp-proxy, tsc --lsp, tsgo --lsp --stdio
      rubocop --lsp, oxlint --lsp, taplo lsp stdio, psalm --language-server, tflint --langserver`,
  },
  {
    what: 'such a tool behind a launcher',
    calls: `npx prettier --stdin-filepath a.ts, npx -y prettier@3 --parser css, npx @biomejs/biome lsp-proxy
      npm exec -- eslint --stdin, pnpm -C web exec eslint --stdin, pnpm prettier --parser css, bunx eslint --stdin
      yarn -s eslint --stdin, npm run -s format -- --stdin-filepath a.ts, uv run black -, uv run pylsp
      uv run --group lint ruff format -, uv run --with black python -m black -, uvx ruff@0.6 server, uv tool run yapf
      python3.12 -m ruff format -, poetry run pyright-langserver --stdio, bundle exec rubocop --stdin a.rb
      go tool goimports, go run mvdan.cc/gofumpt@latest, timeout 5 gofmt, php vendor/bin/phpcs -
      node_modules/.bin/eslint --stdin, direnv exec . rustfmt`,
  },
])('a shim runs $what at once', ({ calls }) => {
  expect(handedOn(phrasesIn(calls))).toEqual([]);
});

it('a shim hands on the neighbours of what an editor calls', () => {
  const calls =
    phrasesIn(`gofmt -l ., gofmt -w a.go, rustfmt --edition 2021 a.rs, clang-format -i a.c, black .
    black, ruff check, ruff format, ruff check server, eslint, eslint lsp, eslint stdin, prettier --check .
    cargo fmt, go fmt, deno fmt, deno test -, zig fmt ., dart format ., bandit -r . -o -, tsc, make test, make -f -
    make gofmt, pytest -, pytest --lsp, ffmpeg -i - a.mp4, npm run prettier, npm run clang-format -- --verbose
    yarn stylelint, npm test -- -, go test ./cmd/gofmt, go build ./cmd/goimports, uv run pytest -k yapf
    uv run --with yapf pytest, python -m pytest tests/yapf, npx prettier --check ., timeout 60 gofmt -l .
    cspell lint --no-color ., gn gen out, meson compile -C build format, buck2 build lsp, buck2 test //lsp:all`);
  expect(handedOn(calls)).toEqual(calls);
});
