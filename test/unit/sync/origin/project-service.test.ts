import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { readInstall } from '../../../../src/sync/packages/read-install.ts';
import { base32, makeJobId, type NodeId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { err, ok, type Result } from '../../../../src/util/result.ts';
import { ProjectRegistry } from '../../../../src/sync/origin/project-registry.ts';
import { type JobProject, namedPaths } from '../../../../src/sync/origin/job-project.ts';
import { ProjectService } from '../../../../src/sync/origin/project-service.ts';
import { SecretDecisions, variableKey } from '../../../../src/sync/origin/secret-decisions.ts';
import { whyBundleStays } from '../../../../src/sync/origin/skipped-files.ts';
import type { CommandFacts } from '../../../../src/sync/origin/unscanned-project.ts';
import { UNMEASURED_BYTES_PER_S } from '../../../../src/sync/origin/sibling-copies.ts';
import { BEST_RECEIVER, type Receiver } from '../../../../src/sync/rules/sent-dependencies.ts';
import { DAY_MS } from '../../../../src/util/units.ts';
import { WorkTrees } from '../../../../src/sync/origin/work-trees.ts';
import type {
  RoundOutcome,
  RoundRequest,
  Survey,
  TreeTerms,
} from '../../../../src/sync/thread/origin-interface.ts';
import type {
  Project,
  ScanRefusal,
  ScanRequest,
} from '../../../../src/sync/thread/executor-interface.ts';
import {
  type JobSpec,
  PATH_CHARS_MAX,
  type SyncSpec,
} from '../../../../src/protocol/jobs/job-spec.ts';
import type { Homes } from '../../../../src/protocol/mesh/hello.ts';
import { SHIPPED } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { specOf } from '../../jobs/origin/origin-rig.ts';
import { lacking, PROJECT_BYTES, SURVEY, FACTS } from './plain-survey.ts';
import { typed } from '../../../fixtures/typed.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const folder = temporaryFolders();
const nodeId = (number: number): NodeId =>
  base32(new Uint8Array(33).fill(number)).slice(0, 52) as NodeId;
const SELF = nodeId(1);
/** Tests give the warm node a tree of the project. The cold one never has any. */
const WARM = nodeId(2);
const COLD = nodeId(3);
const JOB = makeJobId(1, new Uint8Array(16));
const HAS_RUN_HERE = true;

afterEach(() => vi.useRealTimers());

class Rig {
  readonly root = realpathSync(folder());
  readonly project: Project = { root: this.root, key: '1'.repeat(32), kind: 'git' };
  readonly home = folder();
  readonly registry = new ProjectRegistry(join(this.home, 'projects.json'), silentLogger);
  readonly secrets = new SecretDecisions(
    join(this.home, 'secrets.json'),
    new WorkTrees(join(this.home, 'work-trees.json'), silentLogger),
  );
  readonly scans: ScanRequest[] = [];
  readonly scansAhead: (boolean | undefined)[] = [];
  readonly service: ProjectService;
  found: Result<Project | null, ScanRefusal> = ok(this.project);
  scan: Result<Survey, ScanRefusal> = ok(SURVEY);
  scanMs = 0;
  isAlone = false;
  isAlike = true;
  receiver: Receiver | null = null;
  slots = 1;
  /** What was found out about the command, beyond its class. */
  command: Partial<CommandFacts> = {};
  /** What the other nodes have told of themselves. */
  link: { readonly homes: Homes } | null = null;

  constructor() {
    this.service = new ProjectService({
      files: {
        readInstall,
        findProject: async () => this.found,
        survey: async ({ scan, isAhead }) => {
          this.scansAhead.push(isAhead);
          this.scans.push(scan);
          if (this.scanMs > 0) vi.advanceTimersByTime(this.scanMs);
          return this.scan;
        },
      },
      registry: this.registry,
      secrets: this.secrets,
      ...fakeNode({
        home: { config: join(this.home, 'config.toml') },
        config: {
          sync: { ignored_bytes_max: 1e9, ignored_files_max: 1e5 },
          workspaces: {
            files_max: 100,
            project_bytes_max: 1000,
            quota_bytes: 1,
            shelf_bytes_max: 1,
            keep_days: 1,
          },
        },
        self: () => SELF,
        name: 'here',
        link: () => this.link,
        mesh: () => ({
          trust: { members: new Map((this.isAlone ? [SELF] : [SELF, WARM]).map((id) => [id, {}])) },
        }),
        probe: { facts: () => FACTS },
        factsOfNode: () => ({ ...FACTS, slots: this.slots }),
        hasThisPlatform: () => this.isAlike,
      }),
      receiverOf: () => this.receiver,
    });
  }

  /** What placement is told about the project of a job; null if no project was scanned. */
  async terms(
    more: Partial<JobSpec> = {},
    jobClass: 'bound' | 'heavy' | 'light' = 'heavy',
    sync: Partial<SyncSpec> = {},
  ) {
    const target = { kind: 'any' } as const;
    const scan = await this.service.scanForPlacement(
      JOB,
      specOf({ cwd: this.root, target, sync: { ...SHIPPED, ...sync }, ...more }),
      {
        class: jobClass,
        typed: typed(more.command ?? 'make'),
        purpose: 'other',
        containers: null,
        invocations: [],
        files: [],
        servesOrWatches: false,
        ...this.command,
      },
    );
    return scan && { ...scan.terms, reasonToStay: scan.reasonToStay };
  }
}

const ON_LINUX: JobSpec['requires'] = {
  os: 'linux',
  arch: null,
  capabilities: [],
  cpus: null,
  memory_bytes: null,
};

interface JobRow {
  readonly job: string;
  readonly spec: Partial<JobSpec>;
  readonly jobClass?: 'bound' | 'light';
}

test.each<JobRow>([
  { job: 'a job that takes no files along', spec: { sync: null } },
  { job: 'a local job', spec: { target: { kind: 'local' } } },
  { job: 'a job that names this node', spec: { target: { kind: 'node', node: 'here' } } },
  // From four characters on, the beginning of this node's id means this node.
  {
    job: 'a job that names this node by its id',
    spec: { target: { kind: 'node', node: SELF.slice(0, 4) } },
  },
  { job: 'a bound command', spec: {}, jobClass: 'bound' },
  { job: 'a light command of an agent', spec: { target: { kind: 'bash' } }, jobClass: 'light' },
])('no project is scanned for $job', async ({ spec, jobClass }) => {
  const rig = new Rig();
  expect(await rig.terms(spec, jobClass)).toBeNull();
  expect(rig.scans).toEqual([]);
});

test('no project is scanned on a node that is alone in its mesh', async () => {
  const rig = new Rig();
  rig.isAlone = true;
  expect(await rig.terms()).toBeNull();
  expect(rig.scans).toEqual([]);
});

test('nothing is scanned for a job whose directory belongs to no project', async () => {
  const rig = new Rig();
  rig.found = ok(null);
  expect(await rig.terms()).toBeNull();
  expect(rig.scans).toEqual([]);
});

test.each<JobRow>([
  {
    job: 'a light command with requirements',
    spec: { target: { kind: 'bash' }, requires: ON_LINUX },
    jobClass: 'light',
  },
  {
    job: 'a bound command for another node',
    spec: { target: { kind: 'node', node: 'there' } },
    jobClass: 'bound',
  },
  // The name of another node may be how the id of this one begins.
  {
    job: 'a job for a node named by one letter',
    spec: { target: { kind: 'node', node: SELF.slice(0, 1) } },
  },
])('the project is scanned for $job', async ({ spec, jobClass }) => {
  expect(await new Rig().terms(spec, jobClass)).not.toBeNull();
});

test.each([
  'make -C $ROOT',
  'make > $ROOT/log',
  'OUT=$ROOT/out make',
  'for f in $ROOT/*.c; do cc $f; done',
])('a command needs the project at its own path if it names that anywhere: %s', async (line) => {
  const rig = new Rig();
  const named = await rig.terms({
    command: { kind: 'line', line: line.replace('$ROOT', rig.root) },
  });
  expect(named?.needsOwnPath).toBe(`the command names ${rig.root}`);
});

test.each(['cd ~/NAME && make', 'cc "$HOME/NAME/a.c"'])(
  'a command needs the project at its own path if it names it by the home: %s',
  async (line) => {
    const rig = new Rig();
    rig.scan = ok({ ...SURVEY, home: dirname(rig.root) });
    const named = await rig.terms({
      command: { kind: 'line', line: line.replace('NAME', basename(rig.root)) },
    });
    expect(named?.needsOwnPath).toBe(`the command names ${rig.root}`);
  },
);

const LARGE_DATA = { path: 'data', files: 2, bytes: 3 * 2 ** 30 };

test('automatic routing stays with ignored files that are too large to be sent unasked', async () => {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, costsWithoutTree: lacking(PROJECT_BYTES, [LARGE_DATA]) });
  const terms = await rig.terms();
  expect(terms?.reasonToStay).toMatchObject({
    kind: 'large ignored files',
    text: expect.stringMatching(/^data \(3\.0 GiB\) is /),
  });
  expect(terms?.whyAvoided(COLD)?.text).toBe(terms?.reasonToStay?.text);
});

test('large ignored files keep no command here if newer ones are on another node', async () => {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, costsWithoutTree: lacking(PROJECT_BYTES, [LARGE_DATA]) });
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'data', paths: ['data'] });
  expect((await rig.terms())?.reasonToStay).toBeNull();
});

/** A project with a build folder of 3 GiB, whose tree on the warm node is paused. */
function rigWithLargeBuild(): Rig {
  const rig = new Rig();
  rig.registry.noteSent(rig.project, WARM);
  const withBuilds = { bytes: 5000, missed: [{ path: 'target', files: 2, bytes: 3 * 2 ** 30 }] };
  rig.scan = ok({
    ...SURVEY,
    costsWithoutTree: { ...SURVEY.costsWithoutTree, withBuilds },
    costsWithTree: [{ ...lacking(7), pauseReason: 'a rebase is under way' }],
  });
  return rig;
}

test('a large build folder keeps no command here', async () => {
  const terms = await rigWithLargeBuild().terms();
  expect(terms?.reasonToStay).toBeNull();
});

test('a large build folder counts against a node to which it would pass', async () => {
  const terms = await rigWithLargeBuild().terms();
  expect(terms?.bytesTo(COLD)).toBe(5000);
  expect(terms?.whyAvoided(COLD)?.text).toMatch(/^target /);
});

test('a large build folder does not count against a node of another platform', async () => {
  const rig = rigWithLargeBuild();
  const terms = await rig.terms();
  rig.isAlike = false;
  expect(terms?.bytesTo(COLD)).toBe(PROJECT_BYTES);
  expect(terms?.whyAvoided(COLD)).toBeNull();
});

test('a node whose tree is paused is avoided for the reason of the pause', async () => {
  const terms = await rigWithLargeBuild().terms();
  expect(terms?.whyAvoided(WARM)?.text).toBe('a rebase is under way');
});

test.each([
  { whose: 'has no tree', node: COLD, lackedBytes: 7, lacksCopy: true },
  { whose: 'has a tree that lacks changes', node: WARM, lackedBytes: 7, lacksCopy: false },
  { whose: 'had a tree that has expired', node: WARM, lackedBytes: PROJECT_BYTES, lacksCopy: true },
])('a node that $whose lacks a copy: $lacksCopy', async ({ node, lackedBytes, lacksCopy }) => {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, costsWithTree: [lacking(lackedBytes)] });
  rig.registry.noteSent(rig.project, WARM);
  expect((await rig.terms())?.lacksCopy(node)).toBe(lacksCopy);
});

test.each([
  { lackedBytes: 5000, lacksCopy: true },
  { lackedBytes: 0, lacksCopy: false },
])(
  'a tree that lacks $lackedBytes bytes of dependencies counts as a missing copy: $lacksCopy',
  async ({ lackedBytes, lacksCopy }) => {
    const rig = new Rig();
    rig.receiver = BEST_RECEIVER;
    const installedBytes = new Map([['node_modules', lackedBytes]]);
    rig.scan = ok({ ...SURVEY, costsWithTree: [{ ...lacking(0), installedBytes }] });
    rig.registry.noteSent(rig.project, WARM);
    expect((await rig.terms())?.lacksCopy(WARM)).toBe(lacksCopy);
  },
);

test.each([true, false])(
  'a survey says whether it only serves a copy ahead: %s',
  async (isAhead) => {
    const rig = new Rig();
    if (isAhead) rig.service.noteOnlyAhead(JOB);
    await rig.terms();
    expect(rig.scansAhead).toEqual([isAhead]);
  },
);

describe('the dependencies of a new work tree', () => {
  const BYTES = 400e6;
  const SIBLING: Project = { root: '/main', key: '2'.repeat(32), kind: 'git' };
  const lackingModules = (bytes: number) => ({
    ...lacking(PROJECT_BYTES),
    installedBytes: new Map([['node_modules', bytes]]),
  });
  const WITH_MODULES: Survey = {
    ...SURVEY,
    sharedGit: { folder: '/main/.git', isLinked: true },
    dependencies: ['node_modules'],
    installed: [
      { folder: 'node_modules', hasMachineCode: false, needsOwnPath: false, interpreter: null },
    ],
    lockfiles: ['package-lock.json'],
    hashesByLockfile: new Map([['package-lock.json', 'one']]),
    costsWithoutTree: lackingModules(BYTES),
  };

  /** The warm node has the tree of another work tree. */
  function rigWithSibling(survey: Partial<Survey> = {}, terms: Partial<TreeTerms> = {}): Rig {
    const rig = new Rig();
    rig.receiver = BEST_RECEIVER;
    rig.scan = ok(WITH_MODULES);
    const sent = { node: WARM, tree: '1', installed: ['node_modules'], prepared: [], ...terms };
    const sibling = { project: SIBLING, survey: { ...WITH_MODULES, ...survey } };
    rig.service.siblingCopies.noteFilled(sibling, sent as TreeTerms);
    rig.registry.noteSent(rig.project, SELF);
    rig.registry.noteSent(SIBLING, WARM);
    return rig;
  }
  const copyOn = async (rig: Rig, node = WARM) => (await rig.terms())?.siblingCopyOn?.(node);

  test('count as a local copy if a sibling there has the same lockfile', async () => {
    const copy = await copyOn(rigWithSibling());
    expect(copy).toEqual({ bytes: BYTES, bytesPerS: UNMEASURED_BYTES_PER_S });
  });

  test('are still known to be there after a restart', () => {
    const rig = rigWithSibling();
    const restarted = new ProjectRegistry(join(rig.home, 'projects.json'), silentLogger);
    expect(restarted.installsOfOthers(rig.project, WARM)).toMatchObject([
      { prints: [expect.any(String)] },
    ]);
  });

  test.each<{ sibling: string; survey?: Partial<Survey>; terms?: Partial<TreeTerms> }>([
    {
      sibling: 'has another lockfile',
      survey: { hashesByLockfile: new Map([['package-lock.json', 'two']]) },
    },
    {
      sibling: 'is of another repository',
      survey: { sharedGit: { folder: '/other/.git', isLinked: false } },
    },
    { sibling: 'lies on another node', terms: { node: COLD } },
    { sibling: 'has installed its own', terms: { prepared: ['node_modules'] } },
    { sibling: 'is a private tree', terms: { tree: '2' } },
  ])('cross the link if the sibling $sibling', async ({ survey, terms }) => {
    expect(await copyOn(rigWithSibling(survey, terms))).toMatchObject({ bytes: 0 });
  });

  test.each<{ when: string; arrange: (rig: Rig) => unknown }>([
    { when: 'the node has another platform', arrange: (rig) => (rig.receiver = null) },
    {
      when: 'the sibling is removed',
      arrange: (rig) => rig.registry.noteTreeRemoved(SIBLING, WARM),
    },
    { when: 'the sibling has expired', arrange: () => vi.setSystemTime(Date.now() + 2 * DAY_MS) },
    {
      when: 'they replace an older install',
      arrange: (rig) => {
        rig.registry.noteSent(rig.project, WARM);
        rig.scan = ok({ ...WITH_MODULES, costsWithTree: [lacking(0), lackingModules(BYTES / 2)] });
      },
    },
  ])('count as no local copy when $when', async ({ arrange }) => {
    const rig = rigWithSibling();
    arrange(rig);
    expect(await copyOn(rig)).toMatchObject({ bytes: 0 });
  });

  test.each([
    { round: 'a slow round', isAhead: false, ms: 40_000, bytesPerS: 10e6 },
    { round: 'a quick copy ahead', isAhead: true, ms: 2000, bytesPerS: 200e6 },
    {
      round: 'a copy ahead that may have rested',
      isAhead: true,
      ms: 40_000,
      bytesPerS: UNMEASURED_BYTES_PER_S,
    },
  ])('are copied at $bytesPerS bytes a second after $round', async ({ isAhead, ms, bytesPerS }) => {
    const rig = rigWithSibling();
    const outcome = { copiedThere: { bytes: BYTES, ms } } as RoundOutcome;
    rig.service.siblingCopies.noteRound({ node: WARM, isAhead } as RoundRequest, outcome);
    expect(await copyOn(rig)).toMatchObject({ bytesPerS });
  });
});

/** A project whose newest `dist` is on the warm node, which lacks 7 bytes. */
function rigWithProductsElsewhere(): Rig {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, costsWithTree: [lacking(7)] });
  rig.registry.noteSent(rig.project, WARM);
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'dist', paths: ['dist'] });
  return rig;
}

test('the bytes to send to a node are those that it lacks', async () => {
  const terms = await rigWithProductsElsewhere().terms();
  expect(terms?.bytesTo(WARM)).toBe(7);
  expect(terms?.bytesTo(COLD)).toBe(PROJECT_BYTES);
});

test('placement is told which node has the newest products', async () => {
  const terms = await rigWithProductsElsewhere().terms();
  expect(terms?.productsAt).toMatchObject({ node: WARM, what: 'dist', areOfChecks: false });
});

test('the nodes that have a tree of a project are still known after a restart', async () => {
  const rig = rigWithProductsElsewhere();
  await rig.terms();
  const again = new ProjectRegistry(join(rig.home, 'projects.json'), silentLogger);
  expect(rig.registry.nodesWithTree(rig.project)).toEqual([WARM]);
  expect(again.nodesWithTree(rig.project)).toEqual([WARM]);
});

test('the newest products stay elsewhere after a job here that has not made them', async () => {
  const rig = rigWithProductsElsewhere();
  await rig.terms();
  await rig.service.forget(JOB, HAS_RUN_HERE);
  expect(rig.registry.productsAt(rig.project)).not.toBeNull();
});

test('the newest products are no longer elsewhere once a job has made them here', async () => {
  const rig = rigWithProductsElsewhere();
  await rig.terms();
  mkdirSync(join(rig.root, 'dist'));
  await rig.service.forget(JOB, HAS_RUN_HERE);
  expect(rig.registry.productsAt(rig.project)).toBeNull();
});

interface CommandRow {
  readonly line: string;
  readonly target: JobSpec['target'];
  readonly jobClass?: 'bound' | 'light';
  readonly tools?: string[];
}

function staleNoticeFor(rig: Rig, { line, target, jobClass, tools = ['x'] }: CommandRow) {
  const spec = specOf({ cwd: rig.root, command: { kind: 'line', line }, target, sync: SHIPPED });
  return rig.service.staleNotice(spec, { class: jobClass ?? 'other', typed: typed(line), tools });
}

function rigWithDistOnB(): Rig {
  const rig = new Rig();
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'dist on b', paths: ['dist'] });
  return rig;
}

test('a command is told of no stale products while none were made elsewhere', () => {
  expect(staleNoticeFor(new Rig(), { line: 'cat dist/x', target: { kind: 'local' } })).toBeNull();
});

test.each<CommandRow>([
  { line: 'cd . && ./dist/x', target: { kind: 'local' } },
  { line: 'ls dist', target: { kind: 'bash' }, jobClass: 'light' },
  { line: 'npm publish', target: { kind: 'bash' }, jobClass: 'bound', tools: ['npm'] },
])('$line, which stays here, is told that the newest products are elsewhere', (command) => {
  expect(staleNoticeFor(rigWithDistOnB(), command)).toMatch(
    /^it runs locally, without .*newest generated files \(dist on b\)/,
  );
});

test.each<CommandRow>([
  { line: 'git push', target: { kind: 'bash' }, jobClass: 'bound', tools: ['git'] },
  { line: 'ls', target: { kind: 'bash' }, jobClass: 'light' },
])('$line, which uses no products, is not told that the newest are elsewhere', (command) => {
  expect(staleNoticeFor(rigWithDistOnB(), command)).toBeNull();
});

// Placement decides where such a command goes, and it knows of the products.
test.each<JobSpec['target']>([{ kind: 'any' }, { kind: 'node', node: 'there' }])(
  'a command that may leave is not told that the newest products are elsewhere: %j',
  (target) => {
    expect(staleNoticeFor(rigWithDistOnB(), { line: './dist/x', target })).toBeNull();
  },
);

test.each([
  { needsScan: false, scans: 0 },
  { needsScan: true, scans: 1 },
])(
  'the project is scanned $scans times if the need of a scan is $needsScan',
  async ({ needsScan, scans }) => {
    const rig = new Rig();
    const target = { kind: 'any' } as const;

    await rig.service.scanForPlacement(
      JOB,
      specOf({ cwd: rig.root, target, sync: SHIPPED }),
      {
        class: 'heavy',
        typed: typed('make'),
        invocations: [],
        files: [],
        servesOrWatches: false,
        purpose: 'other',
        containers: null,
      },
      async ([root]) => root === rig.root && needsScan,
    );

    expect(rig.scans).toHaveLength(scans);
  },
);

test.each([
  { line: 'make fmt', objection: null },
  { line: 'make', objection: 'has its home folder at /Users/bob instead of /Users/ann' },
])(
  'the objection to `$line` on a Mac with another home is $objection',
  async ({ line, objection }) => {
    const rig = new Rig();
    rig.scan = ok({ ...SURVEY, compiles: true, builds: ['build'], recordedHomes: ['account'] });
    rig.link = { homes: { account: '/Users/bob', cargo: '/Users/bob/.cargo' } };
    const command = { kind: 'line', line } as const;
    const classified = classify(command, { lists: defaultClassLists, scripts: () => null });

    const spec = specOf({ cwd: rig.root, target: { kind: 'bash' }, sync: SHIPPED, command });
    const env = { HOME: '/Users/ann' };
    const scan = await rig.service.scanForPlacement(JOB, spec, { ...classified, env });

    expect(scan?.terms.whyBuildsInVain(WARM)).toBe(objection);
  },
);

test.each([
  { line: 'dotnet build', objection: 'has its home folder at /Users/bob instead of /Users/ann' },
  { line: 'dotnet test', objection: null },
  { line: 'dotnet publish', toolsOfOthers: ['dotnet'], objection: null },
  { line: 'make', objection: null },
])(
  'the objection to `$line` in a project with parts of .NET, on a Mac with another home, is $objection',
  async ({ line, toolsOfOthers, objection }) => {
    const rig = new Rig();
    rig.scan = ok({ ...SURVEY, compiles: true, hasDotnetProjects: true });
    rig.link = { homes: { account: '/Users/bob', cargo: '/Users/bob/.cargo' } };
    const command = { kind: 'line', line } as const;
    const classified = classify(command, { lists: defaultClassLists, scripts: () => null });

    const spec = specOf({ cwd: rig.root, target: { kind: 'bash' }, sync: SHIPPED, command });
    const calls = classified.invocations.map(({ name }) => ({
      program: name,
      operands: [],
      folder: rig.root,
    }));
    const env = { HOME: '/Users/ann' };
    const facts = { ...classified, calls, env, toolsOfOthers };
    const scan = await rig.service.scanForPlacement(JOB, spec, facts);

    expect(scan?.terms.whyBuildsInVain(WARM)).toBe(objection);
  },
);

test('a scan that is a moment old is not made again before the files are sent', async () => {
  const rig = new Rig();
  await rig.terms();
  const spec = specOf({ cwd: rig.root, target: { kind: 'any' }, sync: SHIPPED });
  expect(await rig.service.rescanIfOld(JOB, spec)).toMatchObject({ ok: true });
  expect(rig.scans).toHaveLength(1);
});

test('a scan that lacks applied changes is made again, once', async () => {
  const rig = new Rig();
  await rig.terms();
  const spec = specOf({ cwd: rig.root, target: { kind: 'any' }, sync: SHIPPED });
  const looked = await rig.service.rescanIfOld(JOB, spec);
  if (looked?.ok === true) rig.service.noteApplied(looked.value.project);

  await rig.service.rescanIfOld(JOB, spec);
  await rig.service.rescanIfOld(JOB, spec);
  expect(rig.scans).toHaveLength(2);
});

// Each further scan would outlast the lease of a slot as well.
test('a slow scan is made again only once its age is twice its duration', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const rig = new Rig();
  rig.scanMs = 12_000;
  await rig.terms();
  const spec = specOf({ cwd: rig.root, target: { kind: 'any' }, sync: SHIPPED });
  vi.advanceTimersByTime(2000);
  expect(await rig.service.rescanIfOld(JOB, spec)).toMatchObject({ ok: true });
  expect(rig.scans).toHaveLength(1);
  vi.advanceTimersByTime(12_000);
  await rig.service.rescanIfOld(JOB, spec);
  expect(rig.scans).toHaveLength(2);
});

function termsAfter(scan: Rig['scan']) {
  const rig = new Rig();
  rig.scan = scan;
  return rig.terms();
}

test.each([
  { text: 'A=1\r\nexport NEXT_PUBLIC_API = x\r\n', env: {}, stays: true },
  { text: '\uFEFFREACT_APP_API=x', env: {}, stays: true },
  { text: '# VITE_API=x\nMY_VITE_API=x', env: {}, stays: false },
  { text: 'export VITE_API=x', env: { VITE_API: 'x' }, stays: false },
])('a skipped file with $text keeps a build with $env here: $stays', async (row) => {
  const root = folder();
  writeFileSync(join(root, '.env'), row.text);
  const survey = { ...SURVEY, withheld: ['.env'] };
  const build = { project: { root }, purpose: 'build', survey } as unknown as JobProject;
  expect((await whyBundleStays(build, row.env)) !== null).toBe(row.stays);
});

test('a link that leads out of the project keeps a command here', async () => {
  const terms = await termsAfter(ok({ ...SURVEY, outward: ['data'] }));
  expect(terms).toMatchObject({ reasonToStay: { kind: 'unsent path' } });
  expect(terms?.reasonToStay?.text).toMatch(/^data leads out of the project.*\.meshworkignore/);
});

interface LinkRow {
  readonly what: string;
  readonly link?: string;
  /** The files of the disk to whose `data` the link leads. */
  readonly disk?: Readonly<Record<string, string>>;
  readonly command?: Partial<CommandFacts>;
  readonly spec?: Partial<JobSpec>;
}

async function reasonForLink(row: LinkRow) {
  const { link = 'data', disk = { 'data/rows.csv': '1' }, command, spec } = row;
  const rig = new Rig();
  const otherDisk = folder();
  writeTree(otherDisk, disk);
  symlinkSync(join(otherDisk, 'data'), join(rig.root, link));
  rig.scan = ok({ ...SURVEY, outward: [link] });
  rig.command = { mustLeave: 'requirement', ...command };
  return (await rig.terms(spec))?.reasonToStay;
}

test.each<LinkRow>([
  { what: 'a script that `--need` sends away' },
  { what: 'a test that `--need` sends away', command: { purpose: 'check', programUse: 'tests' } },
  {
    what: 'a script for a named node',
    command: { mustLeave: undefined },
    spec: { target: { kind: 'node', node: 'tower' } },
  },
  { what: 'a script whose data lies among logs', disk: { 'data/a.log': '', 'data/b/c.csv': '' } },
])('$what is refused if a link leads to a folder on another disk', async (row) => {
  expect(await reasonForLink(row)).toMatchObject({
    kind: 'linked folder',
    text: expect.stringMatching(/^data leads out of the project.*--sync \S+\/data.*--exclude data/),
  });
});

test.each<LinkRow>([
  { what: 'a build', command: { purpose: 'build' } },
  { what: 'a linter', command: { purpose: 'check' } },
  { what: 'a shell', spec: { shell: true } },
  { what: "a script beside Bazel's link", link: 'bazel-out' },
  { what: "a script beside an editor's link", link: '.vscode' },
  { what: "a script beside Cargo's folder", link: 'target', disk: { 'data/CACHEDIR.TAG': '' } },
  { what: 'a script beside a link to a file', disk: { data: '' } },
  {
    what: 'a test beside a link to logs and caches',
    command: { purpose: 'check', programUse: 'tests' },
    disk: { 'data/a.log': '', 'data/may/b.log': '', 'data/.mypy_cache/c.json': '' },
  },
])('$what may be sent away although a link leads out of the project', async (row) => {
  expect(await reasonForLink(row)).toMatchObject({ kind: 'unsent path' });
});

test('a project that is too large is refused for every other node', async () => {
  const terms = await termsAfter(err({ code: 'too_large', message: 'too large: big (3 GiB)' }));
  const reason = { kind: 'project too large', text: 'too large: big (3 GiB)' };
  expect(terms).toMatchObject({ reasonToStay: reason });
});

test('a project with a file that keeps changing is refused for every other node', async () => {
  const terms = await termsAfter(err({ code: 'unstable', message: 'a changes' }));
  expect(terms).toMatchObject({ reasonToStay: { kind: 'failed scan', text: 'a changes' } });
});

test('a project with dependencies that no step installs is refused for every other node', async () => {
  const terms = await termsAfter(ok({ ...SURVEY, dependencies: ['vendor'] }));
  expect(terms).toMatchObject({ reasonToStay: { kind: 'no way to install' } });
});

// Such a glob would match nothing, so that what somebody meant to exclude would be sent.
test.each([{ exclude: ['a', '../docs'] }, { include: ['x/../../y'] }, { exclude: ['!..'] }])(
  'a glob that leads out of the root is refused before any scan: %j',
  async (options) => {
    const rig = new Rig();
    await expect(rig.terms({}, 'heavy', options)).rejects.toMatchObject({ code: 'bad_argument' });
    expect(rig.scans).toEqual([]);
  },
);

test('a glob with two dots inside a name is accepted', async () => {
  const rig = new Rig();
  await rig.terms({}, 'heavy', { exclude: ['..a', 'b..'] });
  expect(rig.scans).toHaveLength(1);
});

test('the settings of project and node reach the scan, together with the options of the job', async () => {
  const rig = new Rig();
  writeFileSync(join(rig.root, '.meshwork.toml'), '[ship]\nexclude = ["big"]\n');
  await rig.terms({}, 'heavy', { exclude: ['more'] });
  expect(rig.scans[0]).toMatchObject({
    ship: { exclude: ['big', 'more'], git: true },
    filesMax: 100,
    bytesMax: 1000,
  });
});

test('the decisions on secrets reach the scan, without those that were taken back', async () => {
  const rig = new Rig();
  await rig.secrets.decide(rig.root, ['.env', 'x.pem'], 'send');
  await rig.secrets.decide(rig.root, ['x.pem'], null);
  await rig.terms();
  expect(rig.scans[0]?.secrets).toEqual({ '.env': 'send' });
});

test("a job's outputs are relative to the real place of its directory, unlike those of the project", async () => {
  const rig = new Rig();
  mkdirSync(join(rig.root, 'sub/ü'), { recursive: true });
  symlinkSync(join(rig.root, 'sub/ü'), join(rig.root, 'link'));
  writeFileSync(join(rig.root, '.meshwork.toml'), 'outputs = ["dist/**"]\n');

  await rig.terms({ cwd: join(rig.root, 'link') }, 'heavy', { outputs: ['out/*', '!out/y'] });

  const fresh = await rig.service.rescanIfOld(JOB, specOf());
  if (fresh?.ok !== true) throw new Error('it is not known');
  expect(Buffer.from(fresh.value.folder, 'latin1').toString()).toBe('sub/ü');
  expect(fresh.value.outputs).toEqual(['dist/**', 'sub/ü/out/*', '!sub/ü/out/y']);
});

test('the project of a job that is forgotten is not scanned again', async () => {
  const rig = new Rig();
  await rig.terms();
  await rig.service.forget(JOB);
  expect(await rig.service.rescanIfOld(JOB, specOf())).toBeNull();
});

test("a job's globs of outputs begin at the root, with the name of its directory as no pattern", async () => {
  const rig = new Rig();
  const cwd = join(rig.root, '!app/[slug]{a,b}*');
  const escapedCwd = String.raw`\!app/\[slug]?a,b?\*`;
  mkdirSync(cwd, { recursive: true });
  const globs = [
    { given: 'dist/**', fromRoot: `${escapedCwd}/dist/**` },
    { given: '!dist/x', fromRoot: `!${escapedCwd}/dist/x` },
    { given: '../../o', fromRoot: 'o' },
    { given: '../..', fromRoot: '**' },
    { given: `${rig.root}/abs/*.o`, fromRoot: 'abs/*.o' },
    { given: rig.root, fromRoot: '**' },
    { given: `${cwd}/*.o`, fromRoot: `${escapedCwd}/*.o` },
  ];

  await rig.terms({ cwd }, 'heavy', { outputs: globs.map(({ given }) => given) });

  const fresh = await rig.service.rescanIfOld(JOB, specOf());
  if (fresh?.ok !== true) throw new Error('it is not known');
  expect(fresh.value.outputs).toEqual(globs.map(({ fromRoot }) => fromRoot));
});

test('an absolute glob may begin as the directory was given, though that leads through a link', async () => {
  const rig = new Rig();
  mkdirSync(join(rig.root, 'sub'));
  const cwd = `${rig.root}-link`;
  symlinkSync(join(rig.root, 'sub'), cwd);
  await rig.terms({ cwd }, 'heavy', { outputs: [`${cwd}/dist/*.o`, `!${cwd}/dist/x`, cwd] });
  const fresh = await rig.service.rescanIfOld(JOB, specOf());
  if (fresh?.ok !== true) throw new Error('it is not known');
  expect(fresh.value.outputs).toEqual(['sub/dist/*.o', '!sub/dist/x', 'sub']);
});

test('a glob of outputs is refused if it has over 1,024 characters together with the directory of its job', async () => {
  const rig = new Rig();
  // A path of macOS has at most 1024 bytes.
  const cwd = join(rig.root, ...Array<string>(4).fill('d'.repeat(200)));
  mkdirSync(cwd, { recursive: true });
  expect(await rig.terms({ cwd }, 'heavy', { outputs: ['o'] })).not.toBeNull();
  const long = rig.terms({ cwd }, 'heavy', { outputs: ['o'.repeat(300)] });
  await expect(long).rejects.toMatchObject({
    code: 'bad_argument',
    message: expect.stringContaining('nothing was run'),
  });
});

test('a product whose path is too long to be stored is all that the registry lacks after a restart', () => {
  const rig = new Rig();
  rig.registry.noteSent(rig.project, WARM);
  rig.registry.setProductsAt(rig.project, {
    node: WARM,
    what: 'dist',
    paths: ['x'.repeat(PATH_CHARS_MAX + 1), 'dist'],
  });
  const again = new ProjectRegistry(join(rig.home, 'projects.json'), silentLogger);
  expect(again.nodesWithTree(rig.project)).toHaveLength(1);
  expect(again.productsAt(rig.project)?.paths).toEqual(['dist']);
});

test('the registry knows after a restart that only checks have left the products', () => {
  const rig = new Rig();
  const areOfChecks = true;
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'out', paths: ['out'] }, areOfChecks);
  const again = new ProjectRegistry(join(rig.home, 'projects.json'), silentLogger);
  expect(again.areProductsOfChecks(rig.project)).toBe(true);
});

test('a job whose directory lies outside the named project is refused', async () => {
  await expect(new Rig().terms({ cwd: folder() })).rejects.toMatchObject({ code: 'no_project' });
});

test('a job whose directory is missing is refused', async () => {
  const rig = new Rig();
  await expect(rig.terms({ cwd: join(rig.root, 'gone') })).rejects.toMatchObject({
    code: 'cwd_missing',
  });
});

test('a job whose directory has a name that is not UTF-8 is refused', async () => {
  const rig = new Rig();
  await expect(rig.terms({ cwd: join(rig.root, 'caf\uFFFD') })).rejects.toThrow(
    'its name is not UTF-8',
  );
});

test('a job in a folder that cannot be a project is refused with the reason', async () => {
  const rig = new Rig();
  rig.found = err({ code: 'no_project', message: 'it is a home' });
  await expect(rig.terms()).rejects.toMatchObject({ code: 'no_project', message: 'it is a home' });
});

test('a job is refused while the decisions on secrets cannot be understood', async () => {
  const rig = new Rig();
  writeFileSync(join(rig.home, 'secrets.json'), '{"x": 1}');
  await expect(rig.terms()).rejects.toMatchObject({ code: 'bad_config' });
});

test.each([
  ['./build/app', 'src', '/p/src/build/app'],
  ['../build/x', 'src', '/p/build/x'],
  ['/p/build/app', 'src', '/p/build/app'],
  ['--input=build/app', '', '/p/build/app'],
  ['../../q', 'src', '/q'],
  ['-v', 'build', '/p/build'],
])('the word %s of a command in /p/%s may name the path %s', (word, below, path) => {
  expect(namedPaths(typed({ kind: 'argv', argv: ['cat', word] }), '/', `/p/${below}`)).toContain(
    path.slice(1),
  );
});

test.each([
  { mustLeave: undefined, needsOwnPath: true },
  { mustLeave: 'containers', needsOwnPath: false },
] as const)(
  'whether `coverage` that must leave for $mustLeave needs the own path: $needsOwnPath',
  async ({ mustLeave, needsOwnPath }) => {
    const rig = new Rig();
    const command = { kind: 'line', line: 'coverage run -m pytest' } as const;
    const classified = classify(command, { lists: defaultClassLists, scripts: () => null });
    const spec = specOf({ cwd: rig.root, target: { kind: 'bash' }, sync: SHIPPED, command });

    const facts = { ...classified, mustLeave, coverage: 'coverage' } as const;
    const scan = await rig.service.scanForPlacement(JOB, spec, facts);

    expect(typeof scan?.terms.needsOwnPath === 'string').toBe(needsOwnPath);
  },
);

describe('failed installs', () => {
  const FAILURE = '`npm ci` failed';
  const setPrepare = ({ root }: Rig, line: string): void =>
    writeFileSync(join(root, '.meshwork.toml'), `[prepare]\nrun = "${line}"\n`);
  const setVariable = (rig: Rig, value: string): void => {
    rig.command = { sentVariables: () => ({ REGISTRY: value }) };
  };
  const whyAvoided = async (rig: Rig, node = WARM) => (await rig.terms())?.whyAvoided(node)?.text;

  /** Begins a job's install on the warm node. */
  async function install(rig: Rig, sync: Partial<SyncSpec> = {}) {
    await rig.terms({}, 'heavy', sync);
    const job = rig.service.scannedFor(JOB);
    if (job?.installPlan.ok !== true) throw new Error('no install was planned');
    return rig.service.installs.compare(job, job.installPlan.value, WARM, {});
  }

  function npmProject(): Rig {
    vi.useFakeTimers({ toFake: ['performance'] });
    const rig = new Rig();
    rig.scan = ok({
      ...SURVEY,
      dependencies: ['node_modules'],
      lockfiles: ['.npmrc', 'package-lock.json'],
    });
    return rig;
  }

  async function afterFailure(): Promise<Rig> {
    const rig = npmProject();
    (await install(rig)).noteFailure(FAILURE);
    return rig;
  }

  test.each([
    { tookS: 1, minutes: 2 },
    { tookS: 20, minutes: 10 },
  ])(
    'a node whose install has failed after $tookS s is avoided for $minutes minutes',
    async ({ tookS, minutes }) => {
      const rig = npmProject();
      const { noteFailure } = await install(rig);
      vi.advanceTimersByTime(tookS * 1000);
      noteFailure(FAILURE);
      vi.advanceTimersByTime(minutes * 60_000);
      const atEnd = await whyAvoided(rig);
      vi.advanceTimersByTime(1);
      expect([atEnd, await whyAvoided(rig)]).toEqual([FAILURE, undefined]);
    },
  );

  test('a failed install says nothing against another node', async () => {
    expect(await whyAvoided(await afterFailure(), COLD)).toBeUndefined();
  });

  test('a node is avoided if the command of `[prepare] run` has failed there', async () => {
    const rig = npmProject();
    setPrepare(rig, 'make deps');
    (await install(rig)).noteFailure(FAILURE);
    expect(await whyAvoided(rig)).toBe(FAILURE);
  });

  test.each<[string, (rig: Rig) => unknown]>([
    ['with a new lockfile', ({ root }) => writeFileSync(join(root, 'package-lock.json'), '{}')],
    ['with other settings in .npmrc', ({ root }) => writeFileSync(join(root, '.npmrc'), '')],
    ['with another install command', (rig) => setPrepare(rig, 'npm install')],
    ['with other variables', (rig) => setVariable(rig, 'other')],
    ['after a decision on a file', ({ secrets, root }) => secrets.decide(root, ['.npmrc'], 'send')],
    [
      'after a decision on a variable',
      ({ secrets, root }) => secrets.decide(root, [variableKey('NPM_TOKEN')], 'send'),
    ],
    ['once another job has installed there', async (rig) => (await install(rig)).noteAccepted()],
    ['for a job that needs its engine', (rig) => (rig.command = { mustLeave: 'containers' })],
    ['for a job whose tool is not here', (rig) => (rig.command = { toolsOfOthers: ['go'] })],
    ['if this machine has no slots', (rig) => (rig.slots = 0)],
  ])('a node whose install has failed is tried again %s', async (_, change) => {
    const rig = await afterFailure();
    await change(rig);
    expect(await whyAvoided(rig)).toBeUndefined();
  });

  test.each([
    { prepare: null, edited: 'setup.js', why: undefined },
    { prepare: null, edited: 'index.js', why: FAILURE },
    { prepare: 'sh ./deps.sh; true', edited: 'deps.sh', why: undefined },
    { prepare: 'pip install .', edited: 'new.py', why: FAILURE },
  ])(
    'only a script of the install ends the avoidance: $edited',
    async ({ prepare, edited, why }) => {
      const rig = npmProject();
      const scripts = { postinstall: 'node "setup.js"', start: 'node index.js' };
      writeFileSync(join(rig.root, 'package.json'), JSON.stringify({ scripts }));
      for (const name of ['setup.js', 'index.js', 'deps.sh'])
        writeFileSync(join(rig.root, name), '');
      if (prepare !== null) setPrepare(rig, prepare);
      (await install(rig)).noteFailure(FAILURE);

      writeFileSync(join(rig.root, edited), 'corrected');
      expect(await whyAvoided(rig)).toBe(why);
    },
  );

  test.each([
    { what: 'other variables', change: (rig: Rig) => setVariable(rig, 'other'), why: FAILURE },
    {
      what: 'a decision on a variable',
      change: ({ secrets, root }: Rig) => secrets.decide(root, [variableKey('NPM_TOKEN')], 'send'),
      why: undefined,
    },
  ])('after a slow failure and $what, the node is avoided for: $why', async ({ change, why }) => {
    const rig = npmProject();
    const { noteFailure } = await install(rig);
    vi.advanceTimersByTime(21_000);
    noteFailure(FAILURE);
    await change(rig);
    expect(await whyAvoided(rig)).toBe(why);
  });

  test('two shells with different variables do not try a failed install in turns', async () => {
    const rig = npmProject();
    for (const value of ['first', 'second']) {
      setVariable(rig, value);
      (await install(rig)).noteFailure(FAILURE);
    }
    setVariable(rig, 'first');
    expect(await whyAvoided(rig)).toBe(FAILURE);
  });

  test('a failed install under --clean keeps no job away that may be sent its dependencies', async () => {
    const rig = npmProject();
    (await install(rig, { clean: true })).noteFailure(FAILURE);
    expect(await whyAvoided(rig)).toBeUndefined();
  });
});
