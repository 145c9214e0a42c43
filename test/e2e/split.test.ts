/** `run --split` with the real runners, on one mesh of two nodes. */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { readJunit } from '../../src/client/split/junit.ts';
import type { SplitReport } from '../../src/client/split/split-run.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { startProgram, TestMesh, until, type Ran } from '../fixtures/nodes.ts';
import { someOf, soak } from '../fixtures/soak.ts';
import { GO_FOLDER, NAMES, SUITES } from '../fixtures/split-suites.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

type Variables = Readonly<Record<string, string>>;

const PATH = [GO_FOLDER ?? [], barePath].flat().join(':');
/** It outlasts the test, since compiling Go's own library takes longer than all else here. */
const GOCACHE = join(process.env['TEST_TOOLS'] ?? tmpdir(), 'go-cache');
const RUN_MS_MAX = 240_000;
let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  const facts = { cores: 1, tools: { ...MACHINE_TOOLS, go: '1.26.0', ctest: '3.25.0' } };
  mesh = await TestMesh.start(['here', 'there'], {
    facts: { here: facts, there: facts },
    env: { here: { PATH }, there: { PATH } },
  });
});
afterAll(() => mesh.stop());

class Project {
  readonly root = mesh.folder(`p${++projects}`);
  /** Outside of the project, so that both nodes write to the same files. */
  readonly notes = mesh.folder(`notes${projects}`);

  constructor(files: Variables) {
    const hook = `#!/bin/sh\nnotes=$(cat "$(dirname "$0")/notes")\ncase $MESHWORK_HOME in */there) node=there ;; *) node=here ;; esac
echo "$1 $node" >>"$notes/ran"
if [ $node = there ]; then for i in $(seq 2400); do [ -e "$notes/hold" ] || break; sleep 0.1; done; fi\n`;
    this.write({
      '.gitignore': '__pycache__\n.pytest_cache\n.vite\n.coverage\ncoverage\n',
      hook,
      notes: this.notes,
      ...files,
    });
    execFileSync('git', ['init', '-q'], { cwd: this.root });
  }

  write(files: Variables): void {
    writeTree(this.root, files);
    for (const [path, text] of Object.entries(files))
      if (text.startsWith('#!')) chmodSync(join(this.root, path), 0o755);
  }

  text(path: string): string {
    return readFileSync(join(this.root, path), 'utf8');
  }

  /** What has called the hook, each with its node. */
  get ran(): string[] {
    const file = join(this.notes, 'ran');
    return existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n').toSorted() : [];
  }

  #options(env: Variables = {}) {
    return { cwd: this.root, env: { PATH, ...env }, timeoutMs: RUN_MS_MAX };
  }

  cli(...words: string[]): Promise<Ran> {
    return mesh.node('here').run(['run', '--env', `GOCACHE=${GOCACHE}`, ...words], this.#options());
  }

  async split(command: string, ...options: string[]): Promise<SplitReport & { readonly code: number | null }> {
    const ran = await this.cli('--split', '--json', ...options, '--', command);
    onTestFailed(() => console.error(`${ran.stdout}${ran.stderr}`));
    return { ...(JSON.parse(ran.stdout.toString()) as SplitReport), code: ran.code };
  }

  /** Runs a line without meshwork. */
  plain(line: string, env: Variables = {}): Promise<Ran> {
    return startProgram('bash', ['-c', line], this.#options({ GOCACHE, ...env })).done;
  }
}

const nodesOf = ({ parts }: SplitReport): string[] => [...new Set(parts.map(({ node }) => node))].toSorted();
const firstWords = (lines: readonly string[]): string[] => lines.map((line) => line.split(' ')[0] ?? '');
const UNITS = NAMES.map((_, at) => String(at));

describe.each(Object.entries(SUITES))('a suite of %s', { timeout: RUN_MS_MAX }, (name, suite) => {
  const steps = suite.command === 'npm test' ? ['build', 'pre'] : [];

  it.skipIf(suite.isLacking)('runs each unit once, and names a failure with its node and its line', async () => {
    const project = new Project(suite.files);
    const run = await project.split(suite.command, '--env', 'FAIL=1', '--junit', 'out/all.xml');
    expect(run).toMatchObject({ code: name === 'ctest' ? 8 : 1, success: false, notices: [] });
    expect(run.tests).toMatchObject({ passed: 5, failed: 1, skipped: 1 });
    expect(nodesOf(run)).toEqual(['here', 'there']);
    expect(firstWords(project.ran)).toEqual([...UNITS, ...steps]);
    const [failure] = run.tests.failures;
    expect(failure).toMatchObject({ name: suite.failing, message: expect.stringContaining('boom <&>') });
    expect(nodesOf(run)).toContain(failure?.node);
    const reported = readJunit(project.text('out/all.xml'));
    expect(reported).toHaveLength(7);
    expect(reported.filter(({ status }) => status === 'failed')).toMatchObject([{ name: suite.failing }]);

    const alone = await project.plain(failure?.rerun ?? '', { FAIL: '1' });
    expect(`${alone.stdout}${alone.stderr}`).toContain('boom <&>');
    expect(alone.code).toBe(run.code);
    expect(firstWords(project.ran)).toEqual([...UNITS, ...steps]);
  });

  it.skipIf(suite.isLacking || (!soak && name !== 'node' && name !== 'pytest'))(
    'fails with the name of a unit that crashes',
    async () => {
      const project = new Project({ ...suite.files, ...suite.crash });
      const run = await project.split(suite.command);
      expect(run.code).not.toBe(0);
      expect(run.code).toBe((await project.plain(suite.command)).code);
      expect(run.tests.failures.map(({ file }) => file).join()).toMatch(/crash|test_z/);
    },
  );
});

describe.each(someOf(Object.entries(SUITES), 1))(
  'a node that dies in a suite of %s',
  { timeout: RUN_MS_MAX },
  (_name, suite) => {
    it.skipIf(suite.isLacking)('has its units run elsewhere', async () => {
      const project = new Project(suite.files);
      writeFileSync(join(project.notes, 'hold'), '');
      const running = project.split(suite.command);
      await until('a test runs there', () => project.ran.some((line) => line.endsWith('there')), RUN_MS_MAX);
      await mesh.node('there').crash();
      const run = await running.finally(async () => {
        rmSync(join(project.notes, 'hold'));
        await mesh.node('there').up();
        await mesh.linked();
      });
      expect(run).toMatchObject({ code: 0, tests: { passed: 6, failed: 0, skipped: 1 } });
      expect(run.notices.join()).toMatch(/there dropped out, so its \d+ \w+ ran elsewhere/);
      expect(firstWords(project.ran.filter((line) => /^\d here/.test(line)))).toEqual(UNITS);
    });
  },
);
