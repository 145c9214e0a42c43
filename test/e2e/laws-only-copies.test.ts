/**
 * A tree on another node goes only once a fresh walk has proved that it holds nothing but copies.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { WorkspacesReport } from '../../src/protocol/control-reports.ts';
import type { SyncSpec } from '../../src/protocol/jobs/job-spec.ts';
import { KIB } from '../../src/util/units.ts';
import { runInProject } from '../fixtures/handed-jobs.ts';
import { InProcessMesh } from '../fixtures/in-process-mesh.ts';
import { type MeshOptions, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { lacksOnlyWhatItNames } from '../fixtures/played-project.ts';
import { until } from '../fixtures/until.ts';
import { OTHER_ARCH, OTHER_OS } from '../fixtures/other-platform.ts';
import { sh } from '../fixtures/round-trips.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { treeAt } from '../fixtures/tree-places.ts';

const GIT = 'git -c user.name=u -c user.email=u@x';
const LEAVES_OUT_LOGS = 'echo logs > .meshworkignore';
const WRITES_LOG = 'mkdir -p logs; echo result > logs/run.txt';
const WRITES_HOOK = 'mkdir .husky; echo exit > .husky/pre-commit';
const CLEAN = { clean: true };

/** The nodes `here` and `there`, and projects that the first sends to the second. */
class TwoNodes<Mesh extends TestMesh | InProcessMesh = TestMesh> {
  readonly mesh: Mesh;
  readonly here: TestNode;
  readonly there: TestNode;
  #projects = 0;

  constructor(mesh: Mesh) {
    this.mesh = mesh;
    this.here = mesh.node('here');
    this.there = mesh.node('there');
  }

  static async forThisTest(options: MeshOptions = {}): Promise<TwoNodes> {
    const mesh = await TestMesh.start(['here', 'there'], options);
    onTestFinished(() => mesh.stop());
    return new TwoNodes(mesh);
  }

  static async inProcess(): Promise<TwoNodes<InProcessMesh>> {
    return new TwoNodes(await InProcessMesh.forThisTest(['here', 'there']));
  }

  project(setUp = 'true'): string {
    this.#projects += 1;
    const root = this.mesh.folder(`p${this.#projects}`);
    shell(root, `git init -q; echo one > source; ${setUp}; git add -A; ${GIT} commit -qm start`);
    return root;
  }

  /**
   * Runs a line that must succeed.
   * @returns its stdout
   */
  async run(root: string, line: string, sync: Partial<SyncSpec> = {}): Promise<string> {
    // Only its own command line speaks the protocol of an earlier release.
    if (!this.here.isOfThisBuild)
      return this.here.must(['run', '--on', 'there', '--', line], { cwd: root });
    const ran = await runInProject(this.here, line, { node: 'there', cwd: root, sync });
    expect(ran.return_code, `${line}: ${ran.stderr}`).toBe(0);
    if (!lacksOnlyWhatItNames(ran)) expect(ran.error, `${line}: ${ran.stderr}`).toBeUndefined();
    return ran.stdout;
  }

  /** The folder of a project's tree, or null. Tree 1 is the shared one; private ones follow. */
  treeOf(root: string, name = '1'): string | null {
    return treeAt(this.there, root, name);
  }

  async listed(root: string): Promise<WorkspacesReport['workspaces'][number] | undefined> {
    const { workspaces } = await this.there.call('workspaces', {});
    return workspaces.find((workspace) => workspace.root === root);
  }

  /**
   * Removes all spare trees.
   * @returns the only copies for which the project's tree stays, or `gone`
   */
  async cleanUp(root: string): Promise<readonly string[] | 'gone'> {
    await this.there.call('workspaces_rm', { names: [] });
    return (await this.listed(root))?.only_copies ?? 'gone';
  }
}

function shell(cwd: string | null, line: string): void {
  expect(sh(cwd ?? '/nonexistent', `set -e; ${line}`).status, line).toBe(0);
}

/**
 * Each test ends with `workspaces check`, for which an edit by hand is a difference without a
 * reason. The index is emptied first, since git trusts the size and the whole seconds noted there.
 */
function takeBackEdit(tree: string | null): void {
  const firstCommit = '"$(git rev-list --max-parents=0 HEAD)"';
  shell(tree, `git stash clear; git read-tree --empty; git reset -q --hard ${firstCommit}`);
}

async function refusalOf(node: TestNode, words: string): Promise<string> {
  const { code, stdout, stderr } = await node.run(words.split(' '));
  const text = stdout.toString() + stderr.toString();
  expect(code, text).not.toBe(0);
  return text;
}

describe('a tree on a node of the same kind', () => {
  let daemons: TwoNodes;
  beforeAll(async () => {
    daemons = new TwoNodes(await TestMesh.start(['here', 'there']));
  });
  afterAll(() => daemons.mesh.stop());

  it('a tree goes if it holds only what was sent, what came home, dependencies and caches', async () => {
    const ignores = 'printf "dist\\nnode_modules\\n__pycache__\\n" > .gitignore';
    const root = daemons.project(`${ignores}; ln -s source link; mkdir old; echo 1 > old/file`);
    shell(root, `echo stashed >> source; ${GIT} stash -q; echo staged > new; git add new`);
    await daemons.run(
      root,
      `echo two >> source; mv old moved; git add -A; ${GIT} commit -qm job; git tag made`,
    );
    await daemons.run(
      root,
      'for d in dist __pycache__ node_modules; do mkdir $d; echo x > $d/x; done; git gc -q',
    );
    shell(root, 'echo three >> source; git add source');
    await daemons.run(root, 'true');
    await daemons.there.must(['workspaces', 'rm']);
    expect(await daemons.listed(root)).toBeUndefined();
  });

  it('a tree stays for a file of its sent dependencies that was changed there, and for no other', async () => {
    // More than the 1024 paths beyond which a tree's first record waits for the end of its job.
    const manyFiles = 'for n in $(seq 1100); do echo $n > node_modules/lib/$n; done';
    const pnpmState = 'echo {} > node_modules/.pnpm-workspace-state-v1.json';
    const root = daemons.project(
      `echo node_modules > .gitignore; mkdir -p node_modules/lib; ${manyFiles}; ${pnpmState}`,
    );
    await daemons.run(root, 'true');

    shell(
      daemons.treeOf(root),
      `echo patched > node_modules/lib/1; ${pnpmState.replace('{}', '[]')}`,
    );
    expect(await daemons.cleanUp(root)).toEqual(['node_modules/lib/1']);

    shell(daemons.treeOf(root), 'echo 1 > node_modules/lib/1');
    expect(await daemons.cleanUp(root)).toBe('gone');
  });

  it('a tree goes with a left-out target/ beside a Cargo.toml', async () => {
    const nodes = await TwoNodes.inProcess();
    const root = nodes.project(
      'echo target | tee .gitignore > .meshworkignore; mkdir crate; touch crate/Cargo.toml',
    );
    await nodes.run(root, 'mkdir crate/target; echo 1 > crate/target/app.d');
    expect(await nodes.cleanUp(root)).toBe('gone');
  });

  it.each([
    {
      what: 'results in a left-out logs/',
      setUp: LEAVES_OUT_LOGS,
      line: WRITES_LOG,
      paths: ['logs'],
    },
    {
      what: 'results in a left-out .runs/',
      setUp: 'echo .runs > .meshworkignore',
      line: 'mkdir .runs; echo 1 > .runs/a',
      paths: ['.runs'],
    },
    {
      what: 'a left-out file named like scratch',
      setUp: 'echo "*.tmp" > .meshworkignore',
      line: 'echo 1 > a.tmp',
      paths: ['a.tmp'],
    },
    {
      what: 'results in folders that are only named like those of Cargo and Composer',
      setUp: 'printf "target\\nvendor\\n" | tee .gitignore > .meshworkignore',
      line: 'mkdir target vendor; echo 1 | tee target/labels.csv > vendor/prices.csv',
      paths: ['target', 'vendor'],
    },
    {
      what: 'results below a link that stays here',
      setUp: 'mkdir ../big; ln -s "$PWD/../big" results; echo results > .gitignore',
      line: 'mkdir -p results; echo 1 > results/a',
      paths: ['results'],
    },
    {
      what: 'a secret that a job made in the place of one that stays here',
      setUp: 'echo .env > .gitignore; echo A=1 > .env',
      line: 'echo B=2 > .env',
      paths: ['.env'],
    },
    {
      what: 'a commit under a ref that does not come home',
      setUp: 'true',
      line: `git update-ref refs/runs/1 $(${GIT} commit-tree -m run HEAD^{tree})`,
      paths: ['.git'],
    },
    {
      what: 'a hook',
      setUp: 'true',
      line: 'echo true > .git/hooks/pre-push',
      paths: ['.git/hooks'],
    },
  ])('a tree stays with $what, which it names', async ({ setUp, line, paths }) => {
    const nodes = await TwoNodes.inProcess();
    const root = nodes.project(setUp);
    await nodes.run(root, line);
    expect(await nodes.cleanUp(root)).toEqual(paths);
  });

  it.each([
    [
      'an edit of the same size and time',
      'cp -p source ../old; echo two > source; touch -r ../old source; rm ../old',
      'source',
    ],
    ['a file beside its root', 'echo 1 > ../beside', '../beside'],
    ['a stash', `echo two > source; ${GIT} stash -q`, '.git'],
    ['a staged version', 'echo two > source; git add source; echo one > source', '.git'],
  ])('a tree stays with %s that was made by hand', async (_what, line, path) => {
    const nodes = await TwoNodes.inProcess();
    const root = nodes.project();
    await nodes.run(root, 'true');
    shell(nodes.treeOf(root), line);
    expect(await nodes.cleanUp(root)).toEqual([path]);
    takeBackEdit(nodes.treeOf(root));
  });

  it('a tree stays with new results in a folder that once travelled, until --out has fetched them', async () => {
    const nodes = await TwoNodes.inProcess();
    const root = nodes.project('echo out > .gitignore');
    await nodes.run(root, 'mkdir out; echo 1 > out/first; echo 1 > out/second');
    shell(root, 'echo out > .meshworkignore');
    await nodes.run(root, 'echo 2 > out/second; echo 2 > out/third');
    expect(await nodes.cleanUp(root)).toEqual(['out/second', 'out/third']);
    await nodes.run(root, 'true', { outputs: ['out/**'] });
    expect(readFileSync(join(root, 'out/third'), 'utf8')).toBe('2\n');
    expect(await nodes.cleanUp(root)).toBe('gone');
  });

  it('the tree of a removed work tree stays for its results, with advice how to fetch them, until it is removed by name', async () => {
    const root = daemons.project(LEAVES_OUT_LOGS);
    const kept = `${root}-kept`;
    const spare = `${root}-spare`;
    shell(root, `git worktree add -q ${kept}; git worktree add -q ${spare}`);
    await daemons.run(kept, WRITES_LOG);
    await daemons.run(spare, 'echo two > source');
    shell(root, `git worktree remove --force ${kept}; git worktree remove --force ${spare}`);
    await daemons.run(root, 'true');
    await until('the spare tree is gone', async () => (await daemons.listed(spare)) === undefined);
    await until('the results are named', async () =>
      (await daemons.listed(kept))?.only_copies?.includes('logs'),
    );
    const advice = await daemons.there.must(['workspaces']);
    const source = new RegExp(`of ${kept}: .*? cp (\\S+) \\.`).exec(advice)?.[1] ?? advice;
    await daemons.here.must(['cp', source, '.'], { cwd: root });
    expect(readFileSync(join(root, 'logs/run.txt'), 'utf8')).toBe('result\n');
    const name = (await daemons.listed(kept))?.name ?? '';
    await daemons.there.must(['workspaces', 'rm', name, '--force']);
    expect(daemons.treeOf(kept)).toBeNull();
  });

  it.each([
    { what: 'a result in a tree', node: 'there', line: WRITES_LOG, named: /only copy of logs/ },
    { what: 'a held change', node: 'here', line: WRITES_HOOK, named: /are still held/ },
  ] as const)('a removal by name is refused for $what', async ({ node, line, named }) => {
    const nodes = await TwoNodes.inProcess();
    await nodes.run(nodes.project(LEAVES_OUT_LOGS), line);
    const { workspaces, projects } = await nodes[node].call('workspaces', {});
    const names = [...workspaces, ...projects].map(({ name }) => name);
    await expect(nodes[node].call('workspaces_rm', { names })).rejects.toThrow(named);
  });

  it('a tree with nothing but copies is removed by name without a question', async () => {
    const nodes = await TwoNodes.inProcess();
    await nodes.run(nodes.project(LEAVES_OUT_LOGS), WRITES_LOG);
    const root = nodes.project();
    await nodes.run(root, 'echo two > source');
    await nodes.there.call('workspaces_rm', { names: [(await nodes.listed(root))?.name ?? ''] });
    expect(nodes.treeOf(root)).toBeNull();
  });

  it('a tree is not overwritten for the next --clean while it has results', async () => {
    const nodes = await TwoNodes.inProcess();
    const wanted = nodes.project(LEAVES_OUT_LOGS);
    await nodes.run(wanted, WRITES_LOG, CLEAN);
    for (const line of ['echo two > source', 'true']) await nodes.run(wanted, line, CLEAN);
    expect(existsSync(`${nodes.treeOf(wanted, '2')}/logs/run.txt`)).toBe(true);
    expect(nodes.treeOf(wanted, '3')).toEqual(expect.any(String));
    expect(nodes.treeOf(wanted, '4')).toBeNull();
  });

  it('a tree of --no-return is overwritten for the next such command, although it has results', async () => {
    const nodes = await TwoNodes.inProcess();
    const unwanted = nodes.project(LEAVES_OUT_LOGS);
    for (const line of [WRITES_LOG, 'echo two > source'])
      await nodes.run(unwanted, line, { returns: false });
    expect(nodes.treeOf(unwanted, '3')).toBeNull();
    expect(await nodes.cleanUp(unwanted)).toBe('gone');
  });

  it('a tree is used again by the next --clean if only git-ignored products stayed in it', async () => {
    const nodes = await TwoNodes.inProcess();
    const root = nodes.project('printf "dist\\n*.o\\n" > .gitignore');
    for (const line of ['mkdir dist; echo 1 > dist/a; echo 1 > a.o', 'mkdir dist; echo 2 > dist/a'])
      await nodes.run(root, line, CLEAN);
    expect(nodes.treeOf(root, '3')).toBeNull();
    expect(await nodes.cleanUp(root)).toBe('gone');
  });

  it('a tree stays after --clean if a git-ignored folder holds left-out results', async () => {
    const nodes = await TwoNodes.inProcess();
    const root = nodes.project(`${LEAVES_OUT_LOGS}; echo dist > .gitignore`);
    await nodes.run(root, `mkdir dist; cd dist; echo 1 > a; ${WRITES_LOG}`, CLEAN);
    expect(await nodes.cleanUp(root)).toEqual(['dist']);
  });

  it('a tree is judged with its origin switched off, after a restart, and with a damaged record', async () => {
    const kept = daemons.project(LEAVES_OUT_LOGS);
    const spare = daemons.project();
    await daemons.run(kept, WRITES_LOG);
    await daemons.run(spare, 'echo two > source');
    await daemons.there.must(['workspaces']);
    await Promise.all([daemons.here.down(), daemons.there.down()]);
    for (const root of [kept, spare])
      writeFileSync(`${dirname(daemons.treeOf(root) ?? '')}.slot/slot.json`, '{');
    await daemons.there.up();
    expect(await daemons.cleanUp(kept)).toEqual(['logs']);
    expect(await daemons.cleanUp(spare)).toBe('gone');
    await daemons.here.up();
    await daemons.mesh.linked();
  });

  it('a tree keeps its results when the origin has lost the agreed state and lets their folder travel again', async () => {
    const root = daemons.project(`${LEAVES_OUT_LOGS}; echo logs > .gitignore`);
    await daemons.run(root, WRITES_LOG);
    await daemons.run(root, 'true');
    await daemons.here.down();
    rmSync(join(daemons.here.home, 'workspaces'), { recursive: true });
    await daemons.here.up();
    await daemons.mesh.linked();
    shell(root, 'rm .meshworkignore');
    await daemons.run(root, 'true');
    await daemons.run(root, 'true');
    expect(await daemons.run(root, 'cat logs/run.txt')).toBe('result\n');
  });
});

it('a full quota costs a tree with a build of another platform, but none with results, even if a command is then refused', async () => {
  const env = { there: { MESHWORK_WORKSPACES_QUOTA_BYTES: '1MiB' } };
  const nodes = await TwoNodes.forThisTest({
    env,
    facts: { there: { os: OTHER_OS, arch: OTHER_ARCH } },
  });
  const projectOf = (kib: number, setUp: string): string => {
    const root = nodes.project(setUp);
    writeFileSync(join(root, 'data'), drawBytes(kib * KIB));
    return root;
  };
  const kept = projectOf(350, LEAVES_OUT_LOGS);
  const spare = projectOf(350, 'echo build > .gitignore');
  await nodes.run(kept, WRITES_LOG);
  await nodes.run(
    spare,
    'mkdir build; printf "\\177ELF" > build/app; echo app: source > build/app.d',
  );
  const large = await nodes.here.run(['run', '--on', 'there', '--', 'true'], {
    cwd: projectOf(900, 'true'),
  });
  expect(large.stderr.toString()).toContain('quota_bytes');
  expect(nodes.treeOf(spare)).toBeNull();
  expect((await nodes.listed(kept))?.only_copies).toEqual(['logs']);
});

it('uninstall and leave --purge refuse on both nodes while results lie in a tree, unless --force gives them up', async () => {
  const nodes = await TwoNodes.forThisTest();
  const kept = nodes.project(LEAVES_OUT_LOGS);
  const spare = nodes.project();
  await nodes.run(kept, WRITES_LOG);
  await nodes.run(spare, 'echo two > source');
  for (const node of [nodes.here, nodes.there]) {
    for (const words of ['uninstall --yes', 'leave --purge'])
      expect(await refusalOf(node, words)).toContain(
        `there has the only copy of logs of ${kept}: `,
      );
  }
  const { removes } = (await nodes.there.json(['uninstall', '--dry-run'])) as { removes: string[] };
  expect(removes).toContain(`the copy of here:${kept}, with files that jobs left only here`);
  expect(removes).toContain(`the copy of here:${spare}`);
  await nodes.here.must(['uninstall', '--yes', '--force']);
  expect(nodes.treeOf(kept)).toBeNull();
  expect(nodes.treeOf(spare)).toBeNull();
});

it('leave --purge refuses while the shelf has the only copy of a held change', async () => {
  const nodes = await TwoNodes.forThisTest();
  const root = nodes.project();
  await nodes.run(root, 'echo "use nix" > .envrc');
  // The only admin of a mesh is refused for another reason.
  await nodes.here.must(['promote', 'there']);
  const refusal = await refusalOf(nodes.here, 'leave --purge');
  const job = new RegExp(`changes of job (\\w+) to ${root} are held`).exec(refusal)?.[1] ?? refusal;
  await nodes.here.must(['apply', job], { cwd: root });
  expect(readFileSync(join(root, '.envrc'), 'utf8')).toBe('use nix\n');
  await nodes.here.must(['leave', '--purge']);
});

it('uninstall and leave --purge keep the trees of a node whose identity was moved away, until --force', async () => {
  const nodes = await TwoNodes.forThisTest();
  const root = nodes.project(LEAVES_OUT_LOGS);
  await nodes.run(root, WRITES_LOG);
  await nodes.there.down();
  rmSync(join(nodes.there.home, 'identity'), { recursive: true });
  for (const words of ['uninstall --yes', 'leave --purge'])
    expect(await refusalOf(nodes.there, words)).toContain('has no key');
  expect(existsSync(`${nodes.treeOf(root)}/logs/run.txt`)).toBe(true);
  await nodes.there.must(['leave', '--purge', '--force']);
  expect(nodes.treeOf(root)).toBeNull();
});

it('of the trees of an origin that leaves by force, a node keeps only those with results', async () => {
  const nodes = await TwoNodes.forThisTest();
  const kept = nodes.project(LEAVES_OUT_LOGS);
  const spare = nodes.project();
  await nodes.run(kept, WRITES_LOG);
  await nodes.run(spare, 'echo two > source');
  expect(await nodes.here.must(['leave', '--purge', '--force'])).toContain(
    'it has the only copy of logs',
  );
  expect(nodes.treeOf(kept)).toEqual(expect.any(String));
  expect(nodes.treeOf(spare)).toBeNull();
});
