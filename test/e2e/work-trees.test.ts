/** Git work trees come and go, and neither a node nor their origin fills up with what they leave. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { KIB } from '../../src/util/units.ts';
import { handOver } from '../fixtures/handed-jobs.ts';
import { type MeshOptions, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { lineSpec, NOT_REQUIRED, SHIPPED } from '../fixtures/plain-spec.ts';
import { sh } from '../fixtures/round-trips.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { treeAt } from '../fixtures/tree-places.ts';
import { until } from '../fixtures/until.ts';

/** A tree has 500 kB of sources, and as much for each folder that a job fills. */
const LIMITS = {
  desk: { MESHWORK_SYNC_IGNORED_BYTES_MAX: '256KiB' },
  tower: { MESHWORK_WORKSPACES_QUOTA_BYTES: '5MiB' },
};
const LONG_MS = 600_000;
const fills = (folder: string, ...marks: string[]): string =>
  `mkdir -p ${folder}; head -c 500000 /dev/zero > ${folder}/large; touch ${folder} ${marks.map((mark) => `${folder}/${mark}`).join(' ')}`;
const BUILDS = fills('target', 'CACHEDIR.TAG');
const LEAVES_RESULTS = `${fills('out')}; printf '\\177ELF' > out/program; echo 42 > out/result`;

class Desk {
  readonly mesh: TestMesh;
  readonly here: TestNode;
  readonly tower: TestNode;
  readonly checkout: string;

  constructor(mesh: TestMesh) {
    this.mesh = mesh;
    this.here = mesh.node('desk');
    this.tower = mesh.node('tower');
    this.checkout = mesh.folder('app');
    // Git keeps a second copy of this file.
    writeFileSync(join(this.checkout, 'source'), drawBytes(240 * KIB));
    this.shell(`git init -q; printf '%s\\n' target out build .next .cache > .gitignore
      echo '*.csv' > .meshworkignore; printf 'test:\\n\\ttrue\\n' > Makefile
      git add -A; git -c user.name=u -c user.email=u@x commit -qm start`);
  }

  static async start(options: MeshOptions = {}): Promise<Desk> {
    const upFlags = { tower: ['--label', 'is=tower'] };
    const mesh = await TestMesh.start(['desk', 'tower'], { env: LIMITS, upFlags, ...options });
    onTestFinished(() => mesh.stop());
    return new Desk(mesh);
  }

  shell(line: string, cwd = this.checkout): void {
    expect(sh(cwd, `set -e; ${line}`).status, line).toBe(0);
  }

  add(name: string): string {
    const root = `${this.checkout}-${name}`;
    this.shell(`git worktree add -q --detach ${root}`);
    return root;
  }

  /** The folder goes in one step, so that no round sees only a part of it. */
  remove(root: string): void {
    this.shell(`mv ${root} ${root}.old; git worktree prune; rm -rf ${root}.old`);
  }

  /** A job that named its node, or no outputs, would bring its large products home. */
  async #submit(cwd: string, line: string) {
    const requires = { ...NOT_REQUIRED, capabilities: ['label:is=tower'] };
    const spec = lineSpec(line, { cwd, requires, sync: { ...SHIPPED, outputs: ['source'] } });
    return (await handOver(this.here, spec)).ended;
  }

  async run(cwd: string, line: string): Promise<void> {
    const ran = await this.#submit(cwd, line);
    expect(ran.return_code, JSON.stringify(ran)).toBe(0);
  }

  /** Starts a job that waits after this line. The returned function ends it. */
  async begin(cwd: string, line: string): Promise<() => Promise<unknown>> {
    const waits = `touch ${cwd}.begun; until [ -e ${cwd}.go ]; do sleep 0.05; done`;
    const ended = this.#submit(cwd, `${line}; ${waits}`);
    await until('the job runs', () => existsSync(`${cwd}.begun`));
    return () => {
      writeFileSync(`${cwd}.go`, '');
      return ended;
    };
  }

  async trees() {
    return (await this.tower.call('workspaces', {})).workspaces;
  }

  /** Waits until the node has judged a tree, and gives the only copies for which that stays. */
  async fateOf(root: string): Promise<readonly string[] | 'gone'> {
    const fate = async () =>
      (await this.trees()).find((tree) => tree.root === root)?.only_copies ?? 'gone';
    await until(`the tree of ${root} is judged`, async () => (await fate()).length > 0, 60_000);
    return fate();
  }
}

describe('40 work trees under a quota that holds five', { timeout: LONG_MS }, () => {
  const afterAll40 = sharedRun(async () => {
    const desk = await Desk.start();
    await desk.run(desk.checkout, 'true');
    const withResults = desk.add('results');
    const endResults = await desk.begin(withResults, LEAVES_RESULTS);
    desk.remove(withResults);
    await endResults();

    for (let number = 2; number <= 40; number++) {
      const root = desk.add(String(number));
      const end = number % 4 === 0 ? await desk.begin(root, BUILDS) : null;
      if (end === null) await desk.run(root, BUILDS);
      desk.remove(root);
      await end?.();
      // This has the node measure its trees, as it does every hour.
      await desk.trees();
    }

    await desk.fateOf(`${desk.checkout}-40`);
    return {
      desk,
      withResults,
      trees: (await desk.trees()).map(({ root }) => root).toSorted(),
      result: readFileSync(`${treeAt(desk.tower, withResults)}/out/result`, 'utf8'),
      listing: await desk.here.must(['workspaces']),
      removal: await desk.here.must(['workspaces', 'rm']),
      stores: (await desk.here.call('workspaces', {})).projects?.map(({ root }) => root),
    };
  });

  it("after 40 work trees, a node has only the checkout's tree and the one with results", async () => {
    const { desk, withResults, trees } = await afterAll40();
    expect(trees).toEqual([desk.checkout, withResults]);
  });

  it('a file that only the node has outlives 40 work trees', async () => {
    expect((await afterAll40()).result).toBe('42\n');
  });

  it('workspaces marks the stores of removed work trees, and sums them up', async () => {
    const { listing } = await afterAll40();
    expect(listing.match(/ \(removed\)$/gm)).toHaveLength(40);
    expect(listing).toMatch(/iB are stored for 40 removed work trees/);
  });

  it('workspaces rm drops the stores of removed work trees', async () => {
    const { desk, stores, removal } = await afterAll40();
    expect(stores, removal).toEqual([desk.checkout]);
  });
});

describe('what a job leaves in a work tree that is removed meanwhile', { timeout: LONG_MS }, () => {
  // With over 1024 files, a tree has no record of what was agreed before its first job has ended.
  const MANY_FILES = 'mkdir many; cd many; seq 1100 | xargs touch';
  const CASES = [
    { what: 'a large .next', line: fills('web/.next'), fate: 'gone' },
    { what: 'a large build of CMake', line: fills('build/debug', 'CMakeCache.txt'), fate: 'gone' },
    { what: 'a large .cache', line: fills('.cache'), fate: ['.cache'] },
    { what: 'a build within the budget', line: `${BUILDS}; rm target/large`, fate: ['target'] },
    { what: 'a build that git does not ignore', line: fills('b', 'CACHEDIR.TAG'), fate: ['b'] },
    { what: 'a changed source', line: `${BUILDS}; echo >> Makefile`, fate: ['Makefile'] },
    { what: 'left-out results in a build', line: `${BUILDS} target/a.csv`, fate: ['target'] },
    {
      what: 'results beside a cache',
      line: `${fills('out/cache', 'CACHEDIR.TAG')}; echo 1 > out/result`,
      fate: ['out'],
    },
    {
      what: 'a changed source in a build',
      setUp: 'mkdir target; touch target/notes; git add -f target',
      line: `${BUILDS}; echo 1 > target/notes`,
      fate: ['target'],
    },
    {
      what: 'a build of which only the contents are ignored',
      setUp: `echo 'b/*' >> .gitignore`,
      line: `${fills('b/debug')} b/CACHEDIR.TAG`,
      fate: 'gone',
    },
    {
      what: 'a build beside a .gitkeep',
      setUp: `printf 'b/*\\n!.gitkeep' >> .gitignore; mkdir b; touch b/.gitkeep`,
      line: fills('b', 'CMakeCache.txt'),
      fate: 'gone',
    },
    {
      what: 'results beside a build among the sources',
      setUp: 'echo CMakeCache.txt >> .gitignore; mkdir lib; touch lib/a.c lib/CMakeCache.txt',
      line: fills('lib/out'),
      fate: ['lib/out'],
    },
    { what: 'the first build of a large project', setUp: MANY_FILES, line: BUILDS, fate: 'gone' },
    {
      what: 'the first results of a large project',
      setUp: MANY_FILES,
      line: LEAVES_RESULTS,
      fate: ['out'],
    },
    {
      what: 'a staged version in a large project',
      setUp: MANY_FILES,
      line: 'echo 1 > new; git add new; rm new',
      fate: ['.git'],
    },
  ];
  const fates = sharedRun(async () => {
    const desk = await Desk.start({ env: { desk: LIMITS.desk } });
    const found = new Map<string, unknown>();
    for (const { what, line, setUp = 'true' } of CASES) {
      const root = desk.add(String(found.size));
      desk.shell(setUp, root);
      const end = await desk.begin(root, line);
      desk.remove(root);
      // Each start reports the removed work trees.
      await desk.run(desk.checkout, 'true');
      await end();
      found.set(what, await desk.fateOf(root));
    }
    return found;
  });

  it.each(CASES)(
    'of the tree of a removed work tree with $what, this is left: $fate',
    async ({ what, fate }) => {
      expect((await fates()).get(what)).toEqual(fate);
    },
  );
});

it('apply brings a deletion into a work tree that was moved during its job, also after workspaces rm', async () => {
  const desk = await Desk.start();
  const root = desk.add('first');
  const moved = `${root}-moved`;
  const end = await desk.begin(root, 'trap "rm Makefile" EXIT');
  desk.shell(`git worktree move ${root} ${moved}`);
  await desk.run(desk.checkout, 'true');
  const { job_id: job } = (await end()) as { job_id: string };
  await desk.here.call('workspaces_rm', { names: [] });

  await desk.here.must(['apply', job], { cwd: moved });
  expect(existsSync(join(moved, 'Makefile'))).toBe(false);
});

it('workspaces rm keeps the store of a removed work tree that has a held change or an open job, and of one that is out of reach', async () => {
  const desk = await Desk.start();
  const roots = [desk.add('busy'), desk.add('disk/work'), desk.add('held')] as const;
  const [busy, unmounted, held] = roots;
  await desk.run(held, 'echo "use nix" > .envrc');
  await desk.run(unmounted, 'true');
  const end = await desk.begin(busy, 'true');
  for (const root of [busy, held]) desk.remove(root);
  desk.shell('mv ../app-disk ../away; mkdir ../app-disk');

  const { removed } = await desk.here.call('workspaces_rm', { names: [] });
  const { projects = [] } = await desk.here.call('workspaces', {});
  await end();
  expect(removed).toEqual([]);
  expect(projects.map(({ root }) => root).toSorted()).toEqual(roots);
});

it('a node that needs room gives up the tree of a work tree that was just removed, and not an older live one', async () => {
  const desk = await Desk.start();
  await desk.run(desk.checkout, 'true');
  const removed = desk.add('removed');
  const next = desk.add('next');
  for (const root of [removed, next]) writeFileSync(join(root, 'data'), drawBytes(2500 * KIB));
  await desk.run(removed, 'true');
  desk.remove(removed);
  await desk.run(next, 'true');
  expect((await desk.trees()).map(({ root }) => root).toSorted()).toEqual([desk.checkout, next]);
});

describe('work trees that git still lists', { timeout: LONG_MS }, () => {
  const BENCHMARKS = `${BUILDS} target/baseline`;
  const story = sharedRun(async () => {
    const desk = await Desk.start({
      env: { ...LIMITS, tower: { MESHWORK_WORKSPACES_QUOTA_BYTES: '7MiB' } },
    });
    const roots = { back: desk.add('back'), away: desk.add('away'), moved: desk.add('moved') };
    const plain = desk.add('plain');
    const withBaseline = (): string[] =>
      Object.entries(roots)
        .filter(([, root]) => existsSync(`${treeAt(desk.tower, root)}/target/baseline`))
        .map(([name]) => name);
    const live = desk.add('live');
    await desk.run(live, 'true');
    for (const root of Object.values(roots)) await desk.run(root, BENCHMARKS);
    await desk.run(plain, 'true');
    // A node counts what jobs have written only now and then, but always after a restart.
    await desk.trees();
    await desk.tower.down();
    await desk.tower.up();
    await desk.mesh.linked();

    desk.shell(`git worktree move ${roots.moved} ${roots.moved}-new
      for root in ${roots.away} ${roots.back} ${plain}; do mv $root $root.away; done`);
    await desk.run(desk.checkout, 'true');
    for (const root of Object.values(roots)) await desk.fateOf(root);
    const fateOfPlain = await desk.fateOf(plain);
    const whileThereIsRoom = withBaseline();

    desk.shell(`mv ${roots.back}.away ${roots.back}`);
    await desk.run(desk.checkout, 'true');
    for (let number = 1; number <= 20; number++)
      writeFileSync(join(desk.checkout, `data${number}`), drawBytes(230 * KIB));
    await desk.run(desk.checkout, 'true');
    const hasLiveTree = treeAt(desk.tower, live) !== null;
    return { fateOfPlain, whileThereIsRoom, afterFullQuota: withBaseline(), hasLiveTree };
  });

  it('a work tree that is away or moved keeps its large build while there is room', async () => {
    expect((await story()).whileThereIsRoom).toEqual(['back', 'away', 'moved']);
  });

  it('the tree of a work tree that is away goes at once if it has no only copies', async () => {
    expect((await story()).fateOfPlain).toBe('gone');
  });

  it('a full quota costs a work tree its large build only while it is away or moved', async () => {
    expect((await story()).afterFullQuota).toEqual(['back']);
  });

  it('a full quota takes the trees of missing work trees before an older live one', async () => {
    expect((await story()).hasLiveTree).toBe(true);
  });
});

describe('a full quota', { timeout: LONG_MS }, () => {
  const NOTICE = /tower had no room .*`meshwork prune --yes` on tower/;
  const told = sharedRun(async () => {
    const desk = await Desk.start({ facts: { desk: { cpu_percent: 99, cores: 16, load_1m: 64 } } });
    const inCheckout = { cwd: desk.checkout };
    const quotaChecks = async (): Promise<Check[]> => {
      const { stdout } = await desk.here.run(['doctor', '--json']);
      const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
      return checks.filter(({ name }) => name === 'quota');
    };
    const live = desk.add('live');
    writeFileSync(join(live, 'data'), drawBytes(3500 * KIB));
    await desk.run(live, BUILDS);
    const [{ name = '' } = {}] = await desk.trees();
    writeFileSync(join(desk.checkout, 'data'), drawBytes(1500 * KIB));

    const routed = await desk.here.run(['run', '--auto', '--', 'make test'], inCheckout);
    const explained = await desk.here.must(['explain', '--auto', '--', 'make test'], inCheckout);
    const whileFull = await quotaChecks();
    const fateOfLive = await desk.fateOf(live);

    await desk.tower.must(['workspaces', 'rm', name, '--force']);
    await desk.run(desk.checkout, 'true');
    return { routed, explained, whileFull, fateOfLive, afterwards: await quotaChecks() };
  });

  it('a full quota does not cost a live work tree its large build', async () => {
    expect((await told()).fateOfLive).toEqual(['target']);
  });

  it('a command that stays for a full quota names the node and the remedy', async () => {
    expect((await told()).routed.stderr.toString()).toMatch(NOTICE);
  });

  it('explain tells of a full quota', async () => {
    expect((await told()).explained.replaceAll(/\s+/g, ' ')).toMatch(NOTICE);
  });

  it('doctor finds a full quota, until the node takes files again', async () => {
    expect(await told()).toMatchObject({
      whileFull: [{ node: 'tower', ok: false, remedy: 'on tower: meshwork prune --yes' }],
      afterwards: [],
    });
  });
});
