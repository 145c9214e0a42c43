import { expect, it } from 'vitest';
import { defaultClassTexts } from '../../../src/commands/rules/classes/default-class-patterns.ts';
import { parseVersion } from '../../../src/platform/machine/tool-versions.ts';
import { VERSION_PROBES } from '../../../src/platform/machine/version-questions.ts';
import { wordsIn } from '../../../src/util/index.ts';

/** The generators among the builds. They have no list of their own. */
const GENERATORS = wordsIn(
  'protoc buf flatc thrift swig cython relay-compiler lingui formatjs tsr',
);
const LINTERS = defaultClassTexts.linters.match(/^\S+/gm) ?? [];

const WHY_NOT_ASKED: Readonly<Record<string, string>> = {
  'it comes with a compiler whose version is compared': 'gofmt clippy-driver scan-build dialyzer',
  'it is a script of the project': 'manage.py console',
  "it comes from the project's node_modules": `standard xo rome stylelint tslint markdownlint-cli2
    cspell alex textlint commitlint elm-format elm-test lint-staged sherif syncpack manypkg depcheck
    secretlint ls-lint prisma relay-compiler lingui formatjs tsr`,
  "it comes from the project's gems, or its packages of Composer or Mix": `standardrb reek brakeman
    sorbet srb steep phpstan psalm php-cs-fixer phpcs phpcbf phpmd rector pint ecs parallel-lint
    twig-cs-fixer deptrac credo`,
  "it comes from pip, whose environments and user's packages are compared": `basedpyright pyre pytype
    pydocstyle bandit vulture pyupgrade autoflake radon refurb pyrefly deptry lint-imports djlint`,
  'it has no option that prints its version': 'goimports errcheck',
  '`go install` gives it no version of its own': 'gosec golines gci',
  'it takes seconds to start': `checkstyle pmd spotbugs ktlint detekt google-java-format scalafmt
    scalafix ansible-lint infer codeql`,
  'the question may use the network': 'pyright tflint semgrep checkov govulncheck',
  'its findings follow a service or a database, and not only its version': `tfsec trivy sonar
    sonar-scanner snyk trufflehog`,
  "it runs the tools that the project's settings name": 'pre-commit prek lefthook',
  'it only counts lines': 'cloc tokei scc',
  'it is made for one version of clang, and has other names': 'iwyu',
};
const EXCUSED = Object.values(WHY_NOT_ASKED).flatMap(wordsIn);

it('each listed generator, formatter and linter is asked for its version, or has a reason not to be', () => {
  const notAsked = [...GENERATORS, ...LINTERS].filter((tool) => !VERSION_PROBES.has(tool));
  expect(new Set(notAsked)).toEqual(new Set(EXCUSED));
});

it.each([
  ['golangci-lint', 'golangci-lint has version 2.5.0 built with go1.25.1 from ff63786c', '2.5.0'],
  [
    'golangci-lint',
    'golangci-lint has version (devel) built with go1.25.1 from (unknown)',
    '(devel)',
  ],
  ['golangci-lint', 'golangci-lint has version unknown built with go1.25.1 from ?', null],
  ['gofumpt', 'v0.9.1 (go1.25.1)', '0.9.1'],
  ['gofumpt', '(devel) (go1.25.1)', '(devel)'],
])('if %s prints %j, its version is %s', (tool, output, version) => {
  const probe = VERSION_PROBES.get(tool);
  expect(probe && parseVersion(output, probe)).toBe(version);
});
