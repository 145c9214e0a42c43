import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { readInstall } from '../../../../src/sync/packages/read-install.ts';
import { base32, makeJobId, type NodeId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { err, ok, type Result } from '../../../../src/util/result.ts';
import { ProjectRegistry } from '../../../../src/sync/origin/project-registry.ts';
import { namedPaths } from '../../../../src/sync/origin/job-project.ts';
import { ProjectService } from '../../../../src/sync/origin/project-service.ts';
import { SecretDecisions } from '../../../../src/sync/origin/secret-decisions.ts';
import type { Survey } from '../../../../src/sync/thread/origin-interface.ts';
import type {
  Project,
  ScanRefusal,
  ScanRequest,
} from '../../../../src/sync/thread/executor-interface.ts';
import type { JobSpec, SyncSpec } from '../../../../src/protocol/job-spec.ts';
import { SHIPPED } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { specOf } from '../../jobs/origin/origin-rig.ts';
import { lacking, SURVEY } from './plain-survey.ts';
import { typed } from '../../../fixtures/typed.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const folder = temporaryFolders();
const nodeId = (number: number): NodeId =>
  base32(new Uint8Array(33).fill(number)).slice(0, 52) as NodeId;
const SELF = nodeId(1);
const WARM = nodeId(2);
const COLD = nodeId(3);
const JOB = makeJobId(1, new Uint8Array(16));

afterEach(() => vi.useRealTimers());

class Rig {
  readonly root = realpathSync(folder());
  readonly project: Project = { root: this.root, key: '1'.repeat(32), kind: 'git' };
  readonly home = folder();
  readonly registry = new ProjectRegistry(join(this.home, 'projects.json'), silentLogger);
  readonly secrets = new SecretDecisions(join(this.home, 'secrets.json'));
  readonly scans: ScanRequest[] = [];
  readonly service: ProjectService;
  found: Result<Project | null, ScanRefusal> = ok(this.project);
  scan: Result<Survey, ScanRefusal> = ok(SURVEY);
  scanMs = 0;
  isAlone = false;
  isAlike = true;

  constructor() {
    this.service = new ProjectService({
      files: {
        readInstall,
        findProject: async () => this.found,
        survey: async ({ scan }) => {
          this.scans.push(scan);
          if (this.scanMs > 0) vi.advanceTimersByTime(this.scanMs);
          return this.scan;
        },
      },
      registry: this.registry,
      secrets: this.secrets,
      ...fakeNode({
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
        link: () => null,
        mesh: () => ({
          trust: { members: new Map((this.isAlone ? [SELF] : [SELF, WARM]).map((id) => [id, {}])) },
        }),
        hasThisPlatform: () => this.isAlike,
      }),
      receiverOf: () => null,
    });
  }

  terms(
    more: Partial<JobSpec> = {},
    jobClass: 'bound' | 'heavy' | 'light' = 'heavy',
    sync: Partial<SyncSpec> = {},
  ) {
    const target = { kind: 'any' } as const;
    return this.service.scanForPlacement(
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
      },
    );
  }
}

test('a project is scanned only where its files may be sent', async () => {
  const rig = new Rig();
  expect(await rig.terms({ sync: null })).toBeNull();
  expect(await rig.terms({ target: { kind: 'local' } })).toBeNull();
  expect(await rig.terms({ target: { kind: 'node', node: 'here' } })).toBeNull();
  expect(await rig.terms({}, 'bound')).toBeNull();
  expect(await rig.terms({ target: { kind: 'bash' } }, 'light')).toBeNull();
  rig.isAlone = true;
  expect(await rig.terms()).toBeNull();
  rig.isAlone = false;
  rig.found = ok(null);
  expect(await rig.terms()).toBeNull();
  expect(rig.scans).toEqual([]);
  rig.found = ok(rig.project);
  const requires = {
    os: 'linux',
    arch: null,
    capabilities: [],
    cpus: null,
    memory_bytes: null,
  } as const;
  expect(
    await rig.terms(
      { target: { kind: 'bash' }, requires: { ...requires, capabilities: [] } },
      'light',
    ),
  ).not.toBeNull();
  expect(await rig.terms({ target: { kind: 'node', node: 'there' } }, 'bound')).not.toBeNull();
  // The name of another node may be how this one's id begins; from four characters on that means
  // this one.
  expect(await rig.terms({ target: { kind: 'node', node: SELF.slice(0, 1) } })).not.toBeNull();
  expect(await rig.terms({ target: { kind: 'node', node: SELF.slice(0, 4) } })).toBeNull();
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

test('automatic routing stays with ignored files that are too large to be sent unasked', async () => {
  const rig = new Rig();
  const data = { path: 'data', files: 2, bytes: 3 * 2 ** 30 };
  rig.scan = ok({ ...SURVEY, costsWithoutTree: lacking(3000, [data]) });
  const terms = await rig.terms();
  expect(terms?.staysHere).toMatchObject({
    code: 'products',
    text: expect.stringMatching(/^data \(3\.0 GiB\) is /),
  });
  expect(terms?.whyAvoided(COLD)).toBe(terms?.staysHere?.text);
  // Newer ones are elsewhere, so these keep nothing here.
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'data', paths: ['data'] });
  expect((await rig.terms())?.staysHere).toBeNull();
});

test('a large build folder counts only for nodes to which it passes, and a paused tree says why', async () => {
  const rig = new Rig();
  rig.registry.noteSent(rig.project, WARM);
  const withBuilds = { bytes: 5000, missed: [{ path: 'target', files: 2, bytes: 3 * 2 ** 30 }] };
  rig.scan = ok({
    ...SURVEY,
    costsWithoutTree: { ...SURVEY.costsWithoutTree, withBuilds },
    costsWithTree: [{ ...lacking(7), pauseReason: 'a rebase is under way' }],
  });
  const terms = await rig.terms();
  expect(terms?.staysHere).toBeNull();
  expect(terms?.whyAvoided(WARM)).toBe('a rebase is under way');
  expect([terms?.bytesTo(COLD), terms?.whyAvoided(COLD)]).toEqual([
    5000,
    expect.stringMatching(/^target /),
  ]);
  rig.isAlike = false;
  expect([terms?.bytesTo(COLD), terms?.whyAvoided(COLD)]).toEqual([3000, null]);
});

test.each([
  { whose: 'has no tree', node: COLD, lackedBytes: 7, lacksCopy: true },
  { whose: 'has a tree that lacks changes', node: WARM, lackedBytes: 7, lacksCopy: false },
  { whose: 'had a tree that has expired', node: WARM, lackedBytes: 3000, lacksCopy: true },
])('a node that $whose lacks a copy: $lacksCopy', async ({ node, lackedBytes, lacksCopy }) => {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, costsWithTree: [lacking(lackedBytes)] });
  rig.registry.noteSent(rig.project, WARM);
  expect((await rig.terms())?.lacksCopy(node)).toBe(lacksCopy);
});

test('the bytes to send are those that a node lacks, and the node with the products is reported', async () => {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, costsWithTree: [lacking(7)] });
  rig.registry.noteSent(rig.project, WARM);
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'dist', paths: ['dist'] });
  const terms = await rig.terms();
  expect([terms?.bytesTo(WARM), terms?.bytesTo(COLD)]).toEqual([7, 3000]);
  expect(terms?.productsAt).toEqual({ node: WARM, what: 'dist', paths: ['dist'] });
  const again = new ProjectRegistry(join(rig.home, 'projects.json'), silentLogger);
  expect(again.nodesWithTree(rig.project)).toEqual(rig.registry.nodesWithTree(rig.project));
  // What ended here did not make them here.
  await rig.service.forget(JOB, true);
  expect(rig.registry.productsAt(rig.project)).not.toBeNull();
  await rig.terms();
  mkdirSync(join(rig.root, 'dist'));
  await rig.service.forget(JOB, true);
  expect(rig.registry.productsAt(rig.project)).toBeNull();
});

test('a command that stays here is told that what it names was made elsewhere', () => {
  const rig = new Rig();
  const told = (
    line: string,
    target: JobSpec['target'],
    jobClass: 'bound' | 'light' | 'other' = 'other',
    tools = ['x'],
  ) =>
    rig.service.staleNotice(
      specOf({ cwd: rig.root, command: { kind: 'line', line }, target, sync: SHIPPED }),
      {
        class: jobClass,
        typed: typed(line),
        tools,
      },
    );
  const [local, bash] = [{ kind: 'local' }, { kind: 'bash' }] as const;
  expect(told('cat dist/x', local)).toBeNull();
  rig.registry.setProductsAt(rig.project, { node: WARM, what: 'dist on b', paths: ['dist'] });
  expect(told('cd . && ./dist/x', local)).toMatch(
    /^stays here.*newest products \(dist on b\) are not/,
  );
  expect(told('ls dist', bash, 'light')).toContain('dist on b');
  expect(told('npm publish', bash, 'bound', ['npm'])).toContain('dist on b');
  expect(told('git push', bash, 'bound', ['git'])).toBeNull();
  expect(told('ls', bash, 'light')).toBeNull();
  // It may leave: where to is placement's, which knows of them.
  expect(told('./dist/x', { kind: 'any' })).toBeNull();
  expect(told('./dist/x', { kind: 'node', node: 'there' })).toBeNull();
});

test('what a job needs outside of its project keeps it here before any file is scanned, unless a node is named', async () => {
  const rig = new Rig();
  const outside = { code: 'files', text: 'it names ../x, outside the project' } as const;
  const termsFor = (target: JobSpec['target']) => {
    const spec = specOf({ cwd: rig.root, target, sync: SHIPPED });
    return rig.service.scanForPlacement(
      JOB,
      spec,
      {
        class: 'heavy',
        typed: typed('make'),
        invocations: [],
        files: [],
        servesOrWatches: false,
        purpose: 'other',
        containers: null,
      },
      async ([root]) => (root === rig.root ? outside : null),
    );
  };
  expect(await termsFor({ kind: 'any' })).toMatchObject({ staysHere: outside, refused: null });
  expect(rig.scans).toEqual([]);
  expect(await termsFor({ kind: 'node', node: 'there' })).toMatchObject({
    staysHere: outside,
    refused: null,
  });
  expect(rig.scans).toHaveLength(1);
});

test('a scan that is a moment old is sent, and one that lacks applied changes is made again', async () => {
  const rig = new Rig();
  await rig.terms();
  const spec = specOf({ cwd: rig.root, target: { kind: 'any' }, sync: SHIPPED });
  expect(await rig.service.rescanIfOld(JOB, spec)).toMatchObject({ ok: true });
  expect(rig.scans).toHaveLength(1);
  const looked = await rig.service.rescanIfOld(JOB, spec);
  if (looked?.ok === true) rig.service.noteApplied(looked.value.project);
  await rig.service.rescanIfOld(JOB, spec);
  await rig.service.rescanIfOld(JOB, spec);
  expect(rig.scans).toHaveLength(2);
});

test('a scan that took long is sent, since each later one would outlast the lease of a slot as well', async () => {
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

test('undecided secrets keep a command here and say how to decide; what cannot be sent refuses every other node', async () => {
  const rig = new Rig();
  rig.scan = ok({ ...SURVEY, undecided: ['.env'] });
  const undecided = await rig.terms();
  expect(undecided).toMatchObject({ staysHere: { code: 'secrets' }, refused: null });
  expect(undecided?.staysHere?.text).toContain('meshwork secrets send .env');
  rig.scan = ok({ ...SURVEY, undecided: ['sp dir/.env', '-x.key'] });
  expect((await rig.terms())?.staysHere?.text).toContain("secrets send 'sp dir/.env' ./-x.key`");
  rig.scan = ok({ ...SURVEY, outward: ['data'] });
  const outward = await rig.terms();
  expect(outward).toMatchObject({ staysHere: { code: 'sync' }, refused: null });
  expect(outward?.staysHere?.text).toMatch(/^data leads out of the project.*\.meshworkignore/);
  rig.scan = err({ code: 'too_large', message: 'too large: big (3 GiB)' });
  const reason = { code: 'too_large', text: 'too large: big (3 GiB)' };
  expect(await rig.terms()).toMatchObject({ staysHere: reason, refused: reason });
  rig.scan = err({ code: 'unstable', message: 'a changes' });
  expect(await rig.terms()).toMatchObject({ refused: { code: 'sync', text: 'a changes' } });
  rig.scan = ok({ ...SURVEY, dependencies: [{ folder: 'vendor' }] });
  expect(await rig.terms()).toMatchObject({ refused: { code: 'needs_prepare' } });
});

test('globs that lead out of the root are refused: what somebody meant from a folder on would be sent', async () => {
  const rig = new Rig();
  for (const options of [
    { exclude: ['a', '../docs'] },
    { include: ['x/../../y'] },
    { exclude: ['!..'] },
  ]) {
    await expect(rig.terms({}, 'heavy', options)).rejects.toMatchObject({ code: 'bad_argument' });
  }
  expect(rig.scans).toEqual([]);
  await rig.terms({}, 'heavy', { exclude: ['..a', 'b..'] });
  expect(rig.scans).toHaveLength(1);
});

test('settings, options and decisions reach the scan; outputs are relative to the directory', async () => {
  const rig = new Rig();
  mkdirSync(join(rig.root, 'sub/ü'), { recursive: true });
  symlinkSync(join(rig.root, 'sub/ü'), join(rig.root, 'link'));
  writeFileSync(
    join(rig.root, '.meshwork.toml'),
    'outputs = ["dist/**"]\n[ship]\nexclude = ["big"]\n',
  );
  rig.secrets.decide(rig.root, ['.env', 'x.pem'], 'send');
  rig.secrets.decide(rig.root, ['x.pem'], null);
  const options = { exclude: ['more'], outputs: ['out/*', '!out/y'] };
  await rig.terms({ cwd: join(rig.root, 'link') }, 'heavy', options);
  expect(rig.scans[0]).toMatchObject({
    ship: { exclude: ['big', 'more'], git: true },
    secrets: { '.env': 'send' },
    filesMax: 100,
    bytesMax: 1000,
  });
  expect(rig.scans[0]?.secrets).toEqual({ '.env': 'send' });
  const fresh = await rig.service.rescanIfOld(JOB, specOf());
  if (fresh?.ok !== true) throw new Error('it is not known');
  expect(Buffer.from(fresh.value.folder, 'latin1').toString()).toBe('sub/ü');
  expect(fresh.value.outputs).toEqual(['dist/**', 'sub/ü/out/*', '!sub/ü/out/y']);
  await rig.service.forget(JOB);
  expect(await rig.service.rescanIfOld(JOB, specOf())).toBeNull();
});

test('a glob of outputs means the directory that it is given in by its very name, or an absolute path', async () => {
  const rig = new Rig();
  const cwd = join(rig.root, '!app/[slug]{a,b}*');
  mkdirSync(cwd, { recursive: true });
  const outputs = [
    'dist/**',
    '!dist/x',
    '../../o',
    '../..',
    `${rig.root}/abs/*.o`,
    rig.root,
    `${cwd}/*.o`,
  ];
  await rig.terms({ cwd }, 'heavy', { outputs });
  const fresh = await rig.service.rescanIfOld(JOB, specOf());
  if (fresh?.ok !== true) throw new Error('it is not known');
  const below = String.raw`\!app/\[slug]?a,b?\*`;
  expect(fresh.value.outputs).toEqual([
    `${below}/dist/**`,
    `!${below}/dist/x`,
    'o',
    '**',
    'abs/*.o',
    '**',
    `${below}/*.o`,
  ]);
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

test('a glob of outputs that is too long below the directory is refused: no node would take it', async () => {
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

test('names of products that are too long to be kept cost nothing else that is known', () => {
  const rig = new Rig();
  rig.registry.noteSent(rig.project, WARM);
  rig.registry.setProductsAt(rig.project, {
    node: WARM,
    what: 'dist',
    paths: ['x'.repeat(8000), 'dist'],
  });
  const again = new ProjectRegistry(join(rig.home, 'projects.json'), silentLogger);
  expect(again.nodesWithTree(rig.project)).toHaveLength(1);
  expect(again.productsAt(rig.project)?.paths).toEqual(['dist']);
});

test('a directory outside of the named project, and settings that are not understood, are refused', async () => {
  const rig = new Rig();
  await expect(rig.terms({ cwd: folder() })).rejects.toMatchObject({ code: 'no_project' });
  await expect(rig.terms({ cwd: join(rig.root, 'gone') })).rejects.toMatchObject({
    code: 'cwd_missing',
  });
  await expect(rig.terms({ cwd: join(rig.root, 'caf\uFFFD') })).rejects.toThrow(
    'its name is not UTF-8',
  );
  rig.found = err({ code: 'no_project', message: 'it is a home' });
  await expect(rig.terms()).rejects.toMatchObject({ code: 'no_project', message: 'it is a home' });
  writeFileSync(join(rig.home, 'secrets.json'), '{"x": 1}');
  rig.found = ok(rig.project);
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
