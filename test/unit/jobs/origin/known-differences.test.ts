/** What a prepared job knows of the ways in which another node would give another result. */
import { chmodSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { otherSettings } from '../../../../src/commands/index.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { NEUTRAL_TERMS } from '../../../../src/commands/rules/placement-request.ts';
import {
  compatible,
  pinSatisfied,
} from '../../../../src/commands/rules/tools/compatible-versions.ts';
import type { PreparationContext } from '../../../../src/jobs/origin/preparation/examine-command.ts';
import { prepareJob } from '../../../../src/jobs/origin/preparation/job-preparation.ts';
import { namesInProject } from '../../../../src/jobs/origin/watchers/variable-mentions.ts';
import { assessNode } from '../../../../src/jobs/rules/scheduling/node-objections.ts';
import type { LocalDirectories } from '../../../../src/platform/machine/directory-proofs.ts';
import type { NodeProbe } from '../../../../src/platform/machine/system-probe.ts';
import type { Facts } from '../../../../src/protocol/mesh/facts.ts';
import { type JobId, seededRandom } from '../../../../src/util/index.ts';
import { lineSpec, SHIPPED } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { candidate, FACTS, NO_REQUIREMENTS } from '../rules/scheduling/nodes.ts';
import { NEW_NODE } from './new-node.ts';

const folder = temporaryFolders();
const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const RULES = { compatible, pinSatisfied, isCatalogued: () => false };

type Files = Readonly<Record<string, string>>;

interface Desk {
  readonly project?: Files;
  readonly home?: Files;
  readonly env?: Readonly<Record<string, string>>;
  readonly here?: Partial<Facts>;
  readonly tower?: Partial<Facts>;
  /** A program that this machine does not have. */
  readonly lacks?: string;
  readonly needs?: string[];
}

function folderWith(files: Files = {}): string {
  const root = realpathSync(folder());
  writeTree(root, files);
  for (const path of Object.keys(files))
    if (path.includes('/bin/')) chmodSync(join(root, path), 0o755);
  return root;
}

/** Prepares a line for automatic routing, and says what speaks against tower. */
async function prepared(line: string, desk: Desk) {
  const root = folderWith(desk.project);
  const self = { ...candidate('here', { facts: desk.here ?? {} }), isSelf: true };
  const tower = candidate('tower', { facts: desk.tower ?? {} });
  const probe: Partial<NodeProbe> = {
    facts: () => self.facts,
    hasTool: async (name) => name !== desk.lacks,
    bareClientsAmong: async () => [],
    toolsOf: async (names) =>
      new Map(
        names
          .filter((name) => name !== desk.lacks)
          .map((name) => [name, { path: null, version: self.facts.tools[name] ?? '' }]),
      ),
  };
  const context: PreparationContext = {
    ...NEW_NODE,
    machineLists: defaultClassLists,
    probe: probe as NodeProbe,
    directories: { evidence: async () => ({}) } as unknown as LocalDirectories,
    origin: { ...NEW_NODE.origin, canRunHere: () => true, candidates: () => [self, tower] },
    projects: {
      ...NEW_NODE.projects,
      mayLeave: () => true,
      scanForPlacement: async (_job, _spec, _needs, needsScan) => {
        await needsScan?.([root]);
        return { terms: NEUTRAL_TERMS, reasonToStay: null };
      },
    },
    environments: {
      ...NEW_NODE.environments,
      unnamedIn: async (_roots, names) => {
        const found = await namesInProject(root, names, process.env['PATH']);
        return names.filter((name) => found?.some((one) => one.name === name) === false);
      },
    },
  };
  const env = { HOME: folderWith(desk.home), PATH: join(root, 'bin'), ...desk.env };
  const requires = { ...NO_REQUIREMENTS, capabilities: desk.needs ?? [] };
  const spec = lineSpec(line, { cwd: root, target: { kind: 'any' }, sync: SHIPPED, requires });

  const job = await prepareJob(JOB, spec, context, env);
  const placing = { nodes: [self, tower], rules: RULES, random: seededRandom(1) };
  const { exclusions, platformMismatches } = assessNode(tower, self, job.placement, placing);
  return { job, againstTower: [...exclusions, ...platformMismatches].map(({ text }) => text) };
}

describe('generators, formatters and linters', () => {
  const desk: Desk = {
    here: { tools: { protoc: '29.3', 'clang-format': '19.1.7', shellcheck: '0.10.0' } },
    tower: { tools: { protoc: '3.21.12', 'clang-format': '14.0.6', shellcheck: '0.9.0' } },
    project: {
      Makefile:
        'all:\n\tprotoc --cpp_out=. a.proto\nfmt:\n\tclang-format -i a.c\ntest:\n\tpytest\n',
      'package.json': '{"scripts": {"lint": "shellcheck a.sh"}}',
      'dev.sh': '#!/bin/sh\ncase $1 in\nlint) shellcheck a.sh;;\ntest) pytest;;\nesac\n',
    },
  };

  it.each([
    { line: 'make', text: 'has protoc 3.21.12 instead of 29.3' },
    { line: 'make fmt', text: 'has clang-format 14.0.6 instead of 19.1.7' },
    { line: 'npm run lint', text: 'has shellcheck 0.9.0 instead of 0.10.0' },
    { line: 'sh dev.sh lint', text: 'has shellcheck 0.9.0 instead of 0.10.0' },
  ])('`$line` avoids a node that $text', async ({ line, text }) => {
    expect((await prepared(line, desk)).againstTower).toEqual([text]);
  });

  it.each(['make test', 'sh dev.sh test', 'uv run shellcheck a.sh'])(
    '`%s` calls no linter of the PATH, and goes to a node whose linters differ',
    async (line) => {
      expect((await prepared(line, desk)).againstTower).toEqual([]);
    },
  );

  it('a package script that finds its linter in node_modules goes to a node with another one', async () => {
    const project = { ...desk.project, 'node_modules/.bin/shellcheck': '' };
    expect((await prepared('npm run lint', { ...desk, project })).againstTower).toEqual([]);
  });
});

describe('a GPU', () => {
  const desk: Desk = {
    here: { gpus: ['NVIDIA GeForce RTX 4090'] },
    tower: { gpus: ['Intel UHD Graphics 630'] },
    project: { 'pyproject.toml': '[project]\ndependencies = ["torch>=2"]\n', 'train.py': '' },
  };

  it.each([
    { line: 'pytest', dependency: 'torch>=2' },
    { line: 'python train.py', dependency: 'jax[cuda12]' },
    { line: 'uv run python -m train', dependency: 'tensorflow' },
    { line: 'python3 -m unittest', dependency: 'cupy-cuda12x==13.0' },
  ])('`$line` with $dependency avoids a node without an NVIDIA GPU', async (row) => {
    const project = { 'requirements.txt': `${row.dependency}\n` };
    expect((await prepared(row.line, { ...desk, project })).againstTower).toEqual([
      expect.stringContaining('has no NVIDIA GPU'),
    ]);
  });

  it.each<{ why: string; line: string; change?: Desk }>([
    { why: 'it is a linter', line: 'ruff check . && python -m mypy .' },
    { why: 'it is of another language', line: 'cargo test' },
    { why: 'the line hides the GPU', line: 'CUDA_VISIBLE_DEVICES= pytest' },
    { why: 'the shell hides it', line: 'pytest', change: { env: { CUDA_VISIBLE_DEVICES: '-1' } } },
    { why: 'this machine has none', line: 'pytest', change: { here: { gpus: ['Apple M3'] } } },
    { why: 'tower has one', line: 'pytest', change: { tower: { gpus: ['Tesla T4'] } } },
    { why: 'no dependency uses one', line: 'pytest', change: { project: {} } },
  ])('`$line` goes to tower whatever the GPU here, if $why', async ({ line, change }) => {
    expect((await prepared(line, { ...desk, ...change })).againstTower).toEqual([]);
  });

  it('a job that needs a GPU has to leave a machine with integrated graphics', async () => {
    const swapped = { here: desk.tower ?? {}, tower: desk.here ?? {}, needs: ['gpu'] };
    expect((await prepared('python train.py', swapped)).job.placement.mustLeave).toBe(
      'requirement',
    );
  });

  const virtualenv = (path: string, record: string): Files => ({
    'requirements.txt': 'lightning\n',
    [`${path}/pyvenv.cfg`]: '',
    [`${path}/bin/python`]: '',
    [`${path}/lib/python3.13/site-packages/${record}.dist-info/RECORD`]: '',
  });
  const CUDA_12 = 'nvidia_cuda_runtime_cu12-12.8.90';
  const condaWith = (record: string): Desk => {
    const environment = folderWith({ 'ml/bin/pytest': '', [`ml/conda-meta/${record}.json`]: '' });
    return { ...desk, project: {}, env: { PATH: join(environment, 'ml/bin') } };
  };

  it.each([
    { line: 'uv run pytest', path: '.venv', record: CUDA_12 },
    { line: 'uv run pytest', path: '.venv', record: 'nvidia_cuda_runtime-13.0.96' },
    { line: 'cd api && poetry run pytest', path: 'api/.venv', record: CUDA_12 },
    { line: 'env/bin/python -m pytest', path: 'env', record: CUDA_12 },
    { line: '. env/bin/activate && pytest', path: 'env', record: CUDA_12 },
  ])('`$line` with $record in $path avoids a node without an NVIDIA GPU', async (row) => {
    const project = virtualenv(row.path, row.record);
    expect((await prepared(row.line, { ...desk, project })).againstTower).toEqual([
      expect.stringContaining('has no NVIDIA GPU'),
    ]);
  });

  it.each(['cuda-cudart-12.9.79-h5888daf_0', 'cudatoolkit-11.8.0-h4ba93d1_13'])(
    'tests in a conda environment with %s avoid a node without an NVIDIA GPU',
    async (record) => {
      expect((await prepared('pytest', condaWith(record))).againstTower).toEqual([
        expect.stringContaining('has no NVIDIA GPU'),
      ]);
    },
  );

  it.each<{ why: string; line: string; record?: string; change?: Desk }>([
    { why: 'has no runtime of CUDA', line: 'uv run pytest', record: 'nvidia_ml_py-12.575.51' },
    { why: 'is only used by a linter', line: 'uv run ruff check .' },
    { why: 'is not used', line: 'cargo test' },
    { why: 'sees no GPU', line: 'CUDA_VISIBLE_DEVICES=-1 uv run pytest' },
    { why: 'is on a Mac', line: 'uv run pytest', change: { here: { gpus: ['Apple M3'] } } },
  ])('`$line` goes to a node without a GPU if the environment $why', async (row) => {
    const project = virtualenv('.venv', row.record ?? CUDA_12);
    const { againstTower } = await prepared(row.line, { ...desk, project, ...row.change });
    expect(againstTower).toEqual([]);
  });

  it('an active environment with CUDA does not count for tests in that of the project', async () => {
    const active = condaWith('cudatoolkit-11.8.0-h4ba93d1_13');
    const project = virtualenv('.venv', 'six-1.17.0');
    expect((await prepared('uv run pytest', { ...active, project })).againstTower).toEqual([]);
  });
});

describe("Gradle's init scripts and RSpec's options in the home", () => {
  const SKIPS = 'allprojects {\n  tasks.withType(Test) { enabled = false }\n}\n';
  const INIT = '.gradle/init.gradle';
  const SLOW = { '.rspec': '--color --tag ~slow\n' };
  const withPassword = (password: string): Files => ({
    [INIT]: `credentials {\n  password = '${password}'\n}\n`,
  });

  async function differences(line: string, home: Files, homeOfTower: Files): Promise<string> {
    const { job } = await prepared(line, { home });
    const tower = { env: { HOME: folderWith(homeOfTower) }, machine: FACTS };
    return (await otherSettings(job.settings ?? [], tower)).join();
  }

  it.each<{ here: Files; there: Files }>([
    { here: { [INIT]: SKIPS }, there: {} },
    { here: {}, there: { [`${INIT}.kts`]: SKIPS } },
    { here: { '.gradle/init.d/secrets.gradle': SKIPS }, there: {} },
    {
      here: { '.gradle/init.d/a.gradle.kts': SKIPS },
      there: { '.gradle/init.d/a.gradle.kts': 'a()' },
    },
  ])(
    'a node differs for Gradle with $there, if this machine has $here',
    async ({ here, there }) => {
      expect(await differences('gradle test', here, there)).toBe(
        'has other settings than yours in ~/.gradle (init scripts)',
      );
    },
  );

  it.each<{ why: string; here: Files; there: Files }>([
    { why: 'both have one script', here: { [INIT]: SKIPS }, there: { [INIT]: SKIPS } },
    { why: 'a file is no script', here: { '.gradle/init.d/a.gradle.off': SKIPS }, there: {} },
    { why: 'only a password differs', here: withPassword('hunter2'), there: withPassword('other') },
  ])('a node does not differ for Gradle if $why', async ({ here, there }) => {
    expect(await differences('gradle test', here, there)).toBe('');
  });

  it.each<{ line: string; here: Files; there: Files }>([
    { line: 'bundle exec rspec', here: SLOW, there: {} },
    { line: 'bundle exec rake', here: {}, there: SLOW },
    { line: 'rake spec', here: SLOW, there: { '.rspec': '--color --tag ~fast\n' } },
    { line: 'rspec', here: { '.config/rspec/options': '--tag focus' }, there: {} },
  ])('a node differs for `$line` with $there, if this machine has $here', async (row) => {
    expect(await differences(row.line, row.here, row.there)).toMatch(/rspec\S* \(--tag\)$/);
  });

  it.each<{ why: string; line: string; there: Files }>([
    {
      why: 'its other options only shape the output',
      line: 'bundle exec rspec',
      there: { '.rspec': '# --dry-run\n--format documentation\n--tag=~slow -fp --profile 5\n' },
    },
    { why: 'RSpec does not run', line: 'bundle exec rake test && rubocop', there: {} },
  ])("RSpec's options don't speak against a node if $why", async ({ line, there }) => {
    expect(await differences(line, SLOW, there)).toBe('');
  });
});

describe('the packages of `pip install --user`', () => {
  const SITE = '.local/lib/python3.12/site-packages';
  const machine = { ...FACTS, tools: { python3: '3.12.3' } };
  const homeWith = (version: string): Files => ({
    [`${SITE}/PyYAML-${version}.dist-info/RECORD`]: 'yaml/__init__.py,,\nyaml/nodes.py,,\n',
  });
  const IMPORTS = { 'test_a.py': 'import yaml\n' };
  const DECLARES = { 'requirements.txt': 'pyyaml\n' };

  async function differences(line: string, desk: Desk, homeOfTower: Files): Promise<string[]> {
    const { job } = await prepared(line, { here: machine, home: homeWith('6.0.2'), ...desk });
    return otherSettings(job.settings ?? [], { env: { HOME: folderWith(homeOfTower) }, machine });
  }

  it.each<{ what: string; desk: Desk; there: Files }>([
    { what: 'an older one that is imported', desk: { project: IMPORTS }, there: homeWith('5.4') },
    { what: 'an older one that is declared', desk: { project: DECLARES }, there: homeWith('5.4') },
    { what: 'none of one that is imported', desk: { project: IMPORTS }, there: {} },
    {
      what: 'its own copy of one that is declared',
      desk: { project: DECLARES, home: {} },
      there: homeWith('5.4'),
    },
  ])('a node differs in the packages of its user if it has $what', async ({ desk, there }) => {
    expect(await differences('python3 -m pytest', desk, there)).toEqual([
      expect.stringMatching(/pip install --user.*pyyaml/),
    ]);
  });

  it.each([
    { why: 'the versions are equal', line: 'pytest', project: IMPORTS, version: '6.0.2' },
    { why: 'the package is only mentioned', line: 'pytest', project: { 'a.py': '# yaml, PyYAML' } },
    { why: 'uv makes the environment', line: 'uv run pytest', project: IMPORTS },
    { why: 'no Python runs', line: 'cargo test', project: IMPORTS },
  ])("the user's packages speak against no node if $why", async (row) => {
    const there = homeWith(row.version ?? '5.4');
    expect(await differences(row.line, { project: row.project }, there)).toEqual([]);
  });

  it.each<{ why: string; desk: Desk }>([
    { why: 'has no pytest', desk: { lacks: 'pytest', tower: { tools: { pytest: '8.3.4' } } } },
    { why: 'runs no jobs', desk: { here: { ...machine, slots: 0 } } },
  ])("a node's own packages don't speak against it if this machine $why", async ({ desk }) => {
    const bare = { ...desk, project: DECLARES, home: {} };
    expect(await differences('pytest', bare, homeWith('5.4'))).toEqual([]);
  });
});

describe('the kernel of a notebook', () => {
  const notebook = (name: string, source = ''): string =>
    JSON.stringify({ cells: [{ source }], metadata: { kernelspec: { display_name: 'K', name } } });
  const desk: Desk = {
    home: { '.local/share/jupyter/kernels/thesis/kernel.json': '{}' },
    project: {
      'own.ipynb': notebook('thesis'),
      'large.ipynb': notebook('thesis', 'x'.repeat(2 ** 20)),
      'plain.ipynb': notebook('python3'),
    },
  };

  it.each([
    'jupyter nbconvert --to html --execute own.ipynb',
    'papermill plain.ipynb a.ipynb && papermill own.ipynb b.ipynb',
    'jupyter nbconvert --execute large.ipynb',
    'jupyter nbconvert --execute --ExecutePreprocessor.kernel_name=thesis plain.ipynb',
    'papermill own.ipynb out.ipynb',
    'pytest --nbmake',
  ])('`%s` stays, since it may use a kernel that is registered in the home', async (line) => {
    expect((await prepared(line, desk)).againstTower).toEqual([
      expect.stringContaining('the kernel thesis'),
    ]);
  });

  it.each([
    'jupyter nbconvert --to html own.ipynb',
    'jupyter nbconvert --execute plain.ipynb',
    'papermill plain.ipynb out.ipynb',
    'pytest',
  ])('`%s` uses no kernel of the home, and may leave', async (line) => {
    expect((await prepared(line, desk)).againstTower).toEqual([]);
  });
});
