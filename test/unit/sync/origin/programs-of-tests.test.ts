import { realpathSync } from 'node:fs';
import { expect, it } from 'vitest';
import { callsOf } from '../../../../src/commands/index.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { isTestRunner } from '../../../../src/commands/rules/test-runners.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { JobProject } from '../../../../src/sync/origin/job-project.ts';
import { refusalsForOldPrograms } from '../../../../src/sync/origin/programs-of-tests.ts';
import { lineSpec, SHIPPED } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { idOf } from '../../jobs/rules/scheduling/nodes.ts';
import { SURVEY } from './plain-survey.ts';

const folder = temporaryFolders();
const LAPTOP = idOf('laptop');
const STARTS_APP = 'run(["target/debug/app"])';

interface Case {
  readonly line?: string;
  readonly files?: Readonly<Record<string, string>>;
  readonly program?: string;
  readonly options?: Partial<JobSpec>;
}

async function refusalOf({
  line = 'pytest',
  files = { 'tests/test_cli.py': STARTS_APP, 'tests/test_sum.py': '', 'Cargo.toml': '' },
  program = 'target/debug/app',
  options,
}: Case): Promise<string | undefined> {
  const root = realpathSync(folder());
  writeTree(root, { ...files, '.git/HEAD': '' });
  const target = { kind: 'node', node: 'laptop' } as const;
  const spec = lineSpec(line, { cwd: root, target, sync: SHIPPED, ...options });
  const classified = classify(spec.command, { lists: defaultClassLists, scripts: () => null });
  const calls = await callsOf(classified.invocations, root, new SmallFileReader(), {}, null);
  const testFiles = Object.keys(files).filter((path) => path.endsWith('.py'));

  const scanned: Partial<JobProject> = {
    project: { root, key: '1'.repeat(32), kind: 'git' },
    folder: '',
    programUse: 'tests',
    nodesWithTree: [LAPTOP],
    survey: { ...SURVEY, outdatedPrograms: [[program]], testFiles },
  };
  const refusals = await refusalsForOldPrograms(scanned as JobProject, {
    spec,
    sync: spec.sync ?? SHIPPED,
    classified: { ...classified, testRunners: calls.filter((one) => isTestRunner(one.invocation)) },
    submittedMs: 0,
    isPlacedByUser: true,
  });
  return refusals.get(LAPTOP);
}

it.each([
  'pytest',
  'python -m pytest -q',
  'uv run pytest tests',
  'pytest tests/test_cli.py::test_help | tail',
])('`%s` is refused on a Mac whose program a test names', async (line) => {
  expect(await refusalOf({ line })).toContain(`run --on laptop -- 'cargo build && ${line}'`);
});

it.each([
  { line: 'pytest tests/test_sum.py' },
  { line: 'node --test' },
  { line: 'mypy tests' },
  { program: 'target/release/app' },
  { options: { sync: { ...SHIPPED, clean: true } } },
  { options: { target: { kind: 'bash' } } },
] satisfies Case[])('a line that meets no old program by name is not refused: %j', async (one) => {
  expect(await refusalOf(one)).toBeUndefined();
});

it.each([
  { text: 'APP = ROOT / "target" / "debug" / "app"', isNamed: true },
  { text: "os.path.join('target', 'debug', 'app')", isNamed: true },
  { text: 'from app import main', isNamed: false },
  { text: 'client.get("/app")', isNamed: false },
  { text: 'open("target/debug/app.log")', isNamed: false },
])(
  'whether a conftest.py with `$text` names the program is $isNamed',
  async ({ text, isNamed }) => {
    const files = { 'conftest.py': text, 'tests/test_sum.py': '' };
    const refusal = await refusalOf({ line: 'pytest tests/test_sum.py', files });
    expect(refusal !== undefined).toBe(isNamed);
  },
);

it.each([
  { program: 'build/app', file: 'build/CMakeCache.txt', build: 'cmake --build build' },
  { program: 'build/app', file: 'Makefile', build: 'make' },
  { program: 'target/release/app', file: 'Cargo.toml', build: 'cargo build --profile release' },
  { program: 'cli/target/debug/app', file: 'cli/Cargo.toml', build: '(cd cli && cargo build)' },
])('the advice for $program beside $file is `$build`', async ({ program, file, build }) => {
  const files = { 'test_cli.py': `run("${program}")`, [file]: '' };
  expect(await refusalOf({ program, files })).toContain(`'${build} && pytest'`);
});
