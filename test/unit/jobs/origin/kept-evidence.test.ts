// Which other lines may leave unasked once a command has computed here, or its project lists it.
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { HistoryStore } from '../../../../src/jobs/origin/history/history-store.ts';
import { examineCommand } from '../../../../src/jobs/origin/preparation/examine-command.ts';
import {
  hasEarnedSlot,
  recordWorkWithoutJob,
} from '../../../../src/jobs/origin/preparation/job-class.ts';
import type { LocalDirectories } from '../../../../src/platform/machine/directory-proofs.ts';
import type { NodeProbe } from '../../../../src/platform/machine/system-probe.ts';
import { silentLogger } from '../../../../src/util/index.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { folderOfRun } from '../../../fixtures/run-folder.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { FACTS } from '../rules/scheduling/nodes.ts';
import { NEW_NODE } from './new-node.ts';

const folder = temporaryFolders();
const { job, origin_id: self } = jobRecord();
const MISSING_HERE = new Set(['simulate', 'jq', 'ffmpeg', 'poetry', 'cargo', 'yarn', 'timeout']);
const probe = {
  lookFor: async () => undefined,
  hasTool: async (tool: string) => !MISSING_HERE.has(tool),
  facts: () => ({ ...FACTS, tools: {} }),
} as unknown as NodeProbe;

let root: string;
beforeAll(() => {
  root = folderOfRun('kept-evidence-');
  const scripts = {
    test: 'node run.js',
    'test:unit': 'node run.js unit',
    lint: 'eslint .',
    build: 'cargo build && node pack.js',
    'build:site': 'node site.js',
    gen: 'node gen.js',
    suite: 'node gen.js && vitest run',
    'db:reset': 'node db.js',
    'test:nested': 'pnpm suite',
    'test:generated': 'npm run gen && vitest run',
    'test:then-gen': 'vitest run && npm run gen',
    'test:fresh': 'npm run db:reset && vitest run',
    'build:generated': 'npm run gen && vitest run && tsc',
    fill: 'node fill.js | ffmpeg -i - a.mp4',
  };
  writeTree(root, {
    '.meshwork.toml': '',
    'package.json': JSON.stringify({ scripts }),
    Makefile: '.PHONY: test lint build\ntest lint build:\n\t./runner $@ $(ARGS)\n',
    'scripts/test.sh': './runner "$@"\n',
    'sub/Makefile': '.PHONY: test\ntest:\n\t./runner\n',
    'api/Makefile': '.PHONY: test unit cloud\ntest: unit cloud\nunit cloud:\n\tpytest -m $@\n',
    'tox.ini': '[tox]\nenvlist = py,cloud\n[testenv]\ncommands = pytest\n',
    'sub/scripts/test.sh': './runner "$@"\n',
  });
});

/** An overloaded node that has run nothing yet. */
function newNode() {
  const history = new HistoryStore(join(folder(), 'history.json'), self, silentLogger);
  onTestFinished(() => history.close());
  const context = {
    ...NEW_NODE,
    directories: {} as LocalDirectories,
    machineLists: defaultClassLists,
    ownLoad: () => ({ slots_free: 1, overloaded: true }),
    probe,
    history,
  };
  const examine = (line: string, cwd = root) => {
    const spec = lineSpec(line, { cwd, target: { kind: 'bash' } });
    return examineCommand({ job, spec, environment: null }, context);
  };

  return {
    history,
    examine,
    async pass(line: string, { seconds = 60, busyShare = 1 } = {}): Promise<void> {
      const { spec, checks, workForm } = await examine(line);
      history.recordWork(root, checks?.command ?? spec.command, seconds, busyShare, workForm);
    },
    async mayLeave(line: string, cwd = root): Promise<boolean> {
      const { routing, lackOfEvidence } = await examine(line, cwd);
      return routing.mayLeaveAutomatically && lackOfEvidence === null;
    },
  };
}

const outerFormsOf = (line: string): string[] => [
  `${line} 2>&1`,
  `${line} > log`,
  `${line} 2>&1 | tail -20`,
  `CI=1 ${line}`,
  `timeout 60 ${line}`,
  `cd . && ${line}`,
];

const FORMS = [
  {
    computed: './scripts/test.sh a',
    leaving: [
      ...outerFormsOf('./scripts/test.sh b'),
      'scripts/test.sh -t name tests/test_migrate.py',
      'DEBUG=db bash scripts/test.sh',
      'cd sub && ../scripts/test.sh b',
    ],
    staying: [
      './scripts/test.sh deploy',
      './scripts/test.sh db:seed',
      './scripts/test.sh --watch',
      './scripts/test.sh --then=publish',
      'STEP=deploy ./scripts/test.sh a',
      'cd sub && ./scripts/test.sh a',
      'cd "$THERE" && ./scripts/test.sh a',
      './scripts/test.sh a && node scripts/check-db.js',
    ],
  },
  {
    computed: 'pnpm test:unit x | tail',
    leaving: ['pnpm test:unit y -t name', 'pnpm run test:unit', 'npm run test:unit -- y'],
    staying: ['pnpm test x', 'pnpm test:unit deploy', 'pnpm --filter a test:unit x'],
  },
  {
    computed: 'pnpm --filter a test x',
    leaving: ['pnpm --filter a test y'],
    staying: ['pnpm --filter b test x', 'pnpm -r test x', 'pnpm --filter a test deploy'],
  },
  { computed: 'npm test -w a', leaving: ['npm test -w a -- x'], staying: ['npm test -w b'] },
  { computed: 'npx nx test a', leaving: ['npx nx test a --bail'], staying: ['npx nx test b'] },
  {
    computed: 'make test ARGS=a',
    leaving: ['make test ARGS="-k b"', 'make -j8 test'],
    staying: ['make lint ARGS=a', 'make test lint', 'make -C sub test', 'make test ARGS=--watch'],
  },
  {
    computed: 'python scripts/check.py x',
    leaving: ['python3 -u ./scripts/check.py y'],
    staying: ['python scripts/check_db.py x', 'python sub/check.py x'],
  },
  {
    computed: 'uv run python scripts/check.py x',
    leaving: ['uv run python scripts/check.py y'],
    staying: ['uv run --env-file live python scripts/check.py x'],
  },
  {
    computed: './build.py',
    leaving: [...outerFormsOf('./build.py'), 'python3 build.py', 'cd sub && ../build.py'],
    staying: [
      './build.py uninstall',
      './build.py flash',
      './build.py run',
      './build.py --reset-db',
      './build.py <<< flash',
      'python3 build.py flash',
      'ACTION=flash ./build.py',
    ],
  },
  {
    computed: './build.py --target app',
    leaving: outerFormsOf('./build.py --target app'),
    staying: ['./build.py', './build.py --target flash', 'cd sub && ../build.py --target app'],
  },
  {
    computed: 'npm run build:site',
    leaving: ['pnpm build:site', 'npm run -s build:site'],
    staying: ['npm run build:site -- flash', 'pnpm build:site --reset-db'],
  },
  {
    computed: 'make build',
    leaving: ['make -j8 build', 'make -j 8 build'],
    staying: ['make build ARGS=flash', 'ARGS=flash make build'],
  },
  { computed: './tool build', leaving: ['CI=1 ./tool build'], staying: ['./tool build --flash'] },
  { computed: 'bin/ci a', leaving: ['bin/ci b'], staying: ['bin/ci deploy'] },
  { computed: './tool test a', leaving: ['./tool test b'], staying: ['./tool lint a', './tool'] },
  {
    computed: 'pytest && node scripts/check-db.js',
    leaving: ['pytest && node scripts/check-db.js x'],
    staying: ['node scripts/check-db.js'],
  },
  {
    computed: 'python sim.py a',
    leaving: outerFormsOf('python sim.py a'),
    staying: [
      'python sim.py b',
      'python sim.py a --reset',
      'MODE=reset python sim.py a',
      'python sim.py a < steps',
      'python sim.py a <<< reset',
      'echo reset | python sim.py a',
      'dotenv -e live -- python sim.py a',
      'cd sub && python ../sim.py a',
    ],
  },
  { computed: './solve', leaving: ['cd sub && ../solve'], staying: ['cd sub && ./solve'] },
  { computed: 'npm run gen a', leaving: ['CI=1 npm run gen a'], staying: ['npm run gen b'] },
];

describe.each(FORMS)('once `$computed` has computed here', ({ computed, leaving, staying }) => {
  it.each(leaving)('`%s` may leave', async (line) => {
    const node = newNode();
    await node.pass(computed);
    expect(await node.mayLeave(line)).toBe(true);
  });

  it.each(staying)('`%s` stays', async (line) => {
    const node = newNode();
    await node.pass(computed);
    expect(await node.mayLeave(line)).toBe(false);
  });
});

/** Gives the project these `[classes]` until the test ends. */
function setClasses({ heavy = [], bound = [] }: { heavy?: string[]; bound?: string[] }): void {
  const lists = `heavy = ${JSON.stringify(heavy)}\nbound = ${JSON.stringify(bound)}\n`;
  writeTree(root, { '.meshwork.toml': `[classes]\n${lists}` });
  onTestFinished(() => writeTree(root, { '.meshwork.toml': '' }));
}

describe.each(FORMS)(
  'if the project lists `$computed` as heavy',
  ({ computed, leaving, staying }) => {
    it.each([computed, ...leaving])('`%s` may leave at once', async (line) => {
      setClasses({ heavy: [computed] });
      expect(await newNode().mayLeave(line)).toBe(true);
    });

    it.each(staying)('`%s` still stays', async (line) => {
      setClasses({ heavy: [computed] });
      expect(await newNode().mayLeave(line)).toBe(false);
    });
  },
);

it.each(['./deploy.sh', './tool migrate', 'git push', 'pnpm test:then-gen', 'pytest && ./tool'])(
  'the `heavy` of a project does not let `%s` go, since no run here would',
  async (line) => {
    setClasses({ heavy: [line] });
    expect(await newNode().mayLeave(line)).toBe(false);
  },
);

it('the `heavy` of a project holds in its folders below', async () => {
  setClasses({ heavy: ['scripts/test.sh'] });
  expect(await newNode().mayLeave('../scripts/test.sh b', join(root, 'sub'))).toBe(true);
});

it.each([
  { bound: 'npm run lint', line: 'npm run lint' },
  { bound: 'npm run lint', line: 'pnpm lint --fix' },
  { bound: 'npm run lint', line: 'npm run-script lint' },
  { bound: 'npm run lint', line: 'node --run lint' },
  { bound: 'eslint', line: 'npm run lint' },
  { bound: 'pytest tests/cloud*', line: 'uv run pytest -x tests/cloud/test_a.py' },
  { bound: 'make test', line: 'make lint test' },
  { bound: 'scripts/test.sh', line: 'bash scripts/test.sh a' },
  { bound: './check.py', line: 'python check.py' },
  { bound: 'make -C api test', line: 'make -C api test -j4' },
  { bound: 'pnpm --filter api test', line: 'pnpm --filter api test a.test.ts' },
  { bound: 'npm test -w api', line: 'npm run test -w api' },
])(
  '`$line` is bound if its project binds "$bound", even if it is also heavy',
  async ({ bound, line }) => {
    setClasses({ bound: [bound], heavy: [line] });
    expect((await newNode().examine(line)).classified.class).toBe('bound');
  },
);

it.each([
  { bound: 'runner', line: 'make test' },
  { bound: 'npm run lint', line: 'pnpm -r lint' },
  { bound: 'make cloud', line: 'make -C api test' },
  { bound: 'tox -e cloud', line: 'tox' },
  { bound: 'tox -e cloud', line: 'tox -e py,cloud' },
])('`$line` stays for what it runs if its project binds "$bound"', async ({ bound, line }) => {
  setClasses({ bound: [bound] });
  const { classified, tasks } = await newNode().examine(line);
  expect(tasks?.bound?.reason ?? classified.reason).toContain(
    'is listed under [classes] bound in .meshwork.toml',
  );
});

it.each([
  { bound: 'pytest tests/cloud*', line: 'pytest tests/unit' },
  { bound: 'scripts/test', line: 'test -d out && pytest' },
  { bound: 'make cloud', line: 'make -C api unit' },
  { bound: 'make api', line: 'make -C api unit' },
  { bound: 'make -C web unit', line: 'make -C api unit' },
  { bound: 'tox -e cloud', line: 'tox -e py' },
])('`$line` may leave although its project binds "$bound"', async ({ bound, line }) => {
  setClasses({ bound: [bound] });
  expect(await newNode().mayLeave(line)).toBe(true);
});

describe.each(['pnpm test:nested', 'pnpm test:generated'])(
  '`%s`, whose helper is in another script,',
  (line) => {
    it('stays until it has computed here', async () => {
      expect(await newNode().mayLeave(line)).toBe(false);
    });

    it('may leave once it has computed here', async () => {
      const node = newNode();
      await node.pass(line);
      expect(await node.mayLeave(`${line} a.test.ts`)).toBe(true);
    });

    it('may get a second try', async () => {
      expect((await newNode().examine(line)).rerun).toBe('harmless');
    });
  },
);

it.each([
  'pnpm suite',
  'pnpm gen && pnpm lint',
  'pnpm test:then-gen',
  'pnpm test:fresh',
  'pnpm build:generated',
])('the unknown program of `%s` earns nothing by the computing of a known tool', async (line) => {
  const node = newNode();
  await node.pass(line);
  expect(await node.mayLeave(line)).toBe(false);
});

it('a script keeps its evidence when it is called from another folder of the project', async () => {
  const node = newNode();
  await node.pass('./scripts/test.sh a');
  expect(await node.mayLeave('../scripts/test.sh b', join(root, 'sub'))).toBe(true);
});

it('short runs of single test files take no evidence from their script', async () => {
  const node = newNode();
  await node.pass('./scripts/test.sh');
  for (let run = 0; run < 10; run++) await node.pass('./scripts/test.sh a', { seconds: 1 });
  expect(await node.mayLeave('./scripts/test.sh b')).toBe(true);
});

it('a script loses its evidence if most of its long runs only wait', async () => {
  const node = newNode();
  await node.pass('./scripts/test.sh');
  for (const file of ['a', 'b']) await node.pass(`./scripts/test.sh ${file}`, { busyShare: 0 });
  expect(await node.mayLeave('./scripts/test.sh c')).toBe(false);
});

it.each([
  { computed: './scripts/test.sh', short: './scripts/test.sh' },
  { computed: 'python sim.py', short: 'CI=1 python sim.py' },
])('`$short` stays again once `$computed` has become short', async ({ computed, short }) => {
  const node = newNode();
  await node.pass(computed);
  for (let run = 0; run < 2; run++) await node.pass(short, { seconds: 1 });
  expect(await node.mayLeave(short)).toBe(false);
});

it('evidence that 1.4.0 has stored for an exact line still counts', async () => {
  const node = newNode();
  await node.history.loadProject(root);
  node.history.recordWork(root, { kind: 'line', line: './scripts/test.sh a' }, 60, 1);
  expect(await node.mayLeave('./scripts/test.sh a')).toBe(true);
});

it.each([
  { line: 'python sim.py > log', counts: true },
  { line: 'python sim.py | tail', counts: false },
])('a run of `$line` without a job counts for its program: $counts', async ({ line, counts }) => {
  const node = newNode();
  const { spec } = await node.examine(line);
  const sources = { machineLists: defaultClassLists, history: node.history };
  await recordWorkWithoutJob({ spec, seconds: 60, busy_share: 1 }, sources, null);
  expect(await node.mayLeave('python sim.py')).toBe(counts);
});

it('an unknown program keeps its slot in another outer form', async () => {
  const node = newNode();
  await node.pass('python sim.py a');
  const command = await node.examine('timeout 60 python sim.py a > log');
  expect(await hasEarnedSlot(command, node.history)).toBe(true);
});

it.each([
  'python3 backfill.py | jq .',
  'python3 backfill.py | simulate',
  'python3 backfill.py && ffmpeg -i a b',
  'bash -c "python3 backfill.py && jq . a"',
  'node scripts/check-db.js | jq .',
  'npm run fill',
  'timeout 60 python3 backfill.py',
])('`%s` needs evidence, although this machine lacks another of its programs', async (line) => {
  expect(await newNode().mayLeave(line)).toBe(false);
});

it.each([
  'simulate --all',
  'timeout 60 simulate | tail',
  'npm run lint && simulate',
  'poetry run python backfill.py',
  'yarn test',
  'npm run build',
])('`%s` needs no evidence, since this machine lacks its own program', async (line) => {
  expect(await newNode().mayLeave(line)).toBe(true);
});
