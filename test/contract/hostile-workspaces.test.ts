import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { STREAM_CREDIT_BYTES_MAX } from '../../src/protocol/streams/stream-mux.ts';
import { HostileMesh } from '../fixtures/hostile-mesh.ts';
import { HostileChannel, HostileSession } from '../fixtures/hostile-origin.ts';
import { type HostileLink, newJob, reserve, start, staysSmall } from '../fixtures/hostile-peer.ts';
import { jobSpec, runJob } from '../fixtures/job-rig.ts';
import type { TestNode } from '../fixtures/nodes.ts';
import { packOf, sentOf, sha256, type Sent } from '../fixtures/sent-project.ts';
import { sized } from '../fixtures/soak.ts';
import { projectFolderOf, projectFoldersOf, treesFolderOf } from '../fixtures/tree-places.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const MIB = 1024 * 1024;
const GROWTH_BYTES_MAX = 128 * MIB;
const FILES = { 'a.txt': 'one', 'sub/b.txt': 'two' };

const hostile = new HostileMesh();
let target: TestNode;
let friend: TestNode;
let link: HostileLink;

beforeAll(() => {
  ({ target, friend } = hostile);
  writeFileSync(join(hostile.root, 'canary'), 'untouched');
});
beforeEach(async () => {
  link = await hostile.open();
});

/** The executor is well, and has written nothing but what it may. */
async function unharmed(): Promise<void> {
  expect((await target.status()).daemon_pid).toBe(target.pid);
  expect((await runJob(friend, jobSpec('echo well', 'target'))).out).toBe('well\n');
  expect(readFileSync(join(hostile.root, 'canary'), 'utf8')).toBe('untouched');
}

async function leased(command?: object): Promise<HostileSession> {
  const session = await HostileSession.leased(link, join(hostile.root, 'app'), newJob(), command);
  if (session === null) throw new Error('no lease');
  return session;
}

const treesOf = (): string[] =>
  projectFoldersOf(target, hostile.id).flatMap((project) =>
    readdirSync(project)
      .filter((name) => /^\d+$/.test(name))
      .flatMap((slot) => readdirSync(join(project, slot)).map((name) => join(project, slot, name))),
  );

describe('sessions that nobody granted', () => {
  it('sessions without a lease, with one of another job, or of a job without files, are refused', async () => {
    const sent = sentOf(FILES);
    const session = await leased();
    const lease = String(session.lease);
    session.open(sent, { lease: `${lease.slice(0, -1)}${lease.endsWith('a') ? 'b' : 'a'}` });
    // As for a lease that has run out: an honest origin asks for another one.
    expect(await session.next('ws.failed')).toMatchObject({ code: 'expired' });
    const other = newJob();
    session.open(sent, { job: other });
    await until(
      'it is refused',
      () => link.messages.find((one) => one.t === 'ws.failed' && one['job'] === other),
      WAIT_MS_MAX,
    );
    const plain = newJob();
    link.send(reserve(plain, { kind: 'line', line: 'true' }));
    const granted = await until(
      'a lease',
      () => link.messages.find((one) => one['job'] === plain),
      WAIT_MS_MAX,
    );
    session.open(sent, { job: plain, lease: granted['lease'] });
    await until(
      'it is refused',
      () => link.messages.find((one) => one.t === 'ws.failed' && one['job'] === plain),
      WAIT_MS_MAX,
    );
    await unharmed();
  });

  it('a second session of an attempt is refused, and the first goes on', async () => {
    const session = await leased();
    const sent = sentOf(FILES);
    session.open(sent);
    session.open(sent, { up: session.up + 1001 });
    expect(await session.next('ws.failed')).toMatchObject({ code: 'busy' });
    await session.next('ws.base');
    await session.credit();
    session.manifest(sent);
    await session.next('ws.want');
    session.packs(sent);
    await session.next('ws.ready');
    await unharmed();
  });

  it('a member can neither fetch nor drop the changes that a node keeps for another origin', async () => {
    const key = { job: newJob(), attempt: 1 };
    const packs = join(target.home, 'workspaces/changes-for', friend.id);
    mkdirSync(packs, { recursive: true });
    const pack = join(packs, `${key.job}.1.pack`);
    writeFileSync(pack, 'of a friend');
    const from = link.messages.length;
    link.send({ t: 'ws.fetch', ...key, offset: 0, stream: 9001, window_bytes: MIB });
    link.send({
      t: 'ws.fetch',
      ...key,
      offset: Number.MAX_SAFE_INTEGER,
      stream: 9003,
      window_bytes: MIB,
    });
    link.send({ t: 'ws.drop', ...key });
    await until(
      'they are refused',
      () => link.messages.slice(from).filter((one) => one.t === 'ws.failed').length === 2,
      WAIT_MS_MAX,
    );
    expect(
      link.messages
        .slice(from)
        .filter((one) => one.t === 'ws.failed')
        .map((one) => one['code']),
    ).toEqual(['expired', 'expired']);
    await link.settled();
    expect(readFileSync(pack, 'utf8')).toBe('of a friend');
    await unharmed();
  });
});

describe('projects of any name', () => {
  it.each([
    '..',
    '.',
    'a/b',
    'a\0b',
    '\u{1b}[31m',
    'x'.repeat(255),
    '\u{e4}'.repeat(255),
    '.git',
    '../../../../canary',
  ])('projects labelled %j stay in their folder', async (label) => {
    const session = await leased();
    const project = sha256(label).slice(0, 32);
    expect(await session.whole(FILES, { label, project })).toMatchObject({ t: 'ws.ready' });
    const copy = join(projectFolderOf(target, hostile.id, project), '1');
    // The servers of a view have a folder beside its tree.
    const [tree = '', ...others] = readdirSync(copy).filter(
      (name) => !/^\..*\.servers$/s.test(name),
    );
    expect(others).toEqual([]);
    expect(readdirSync(join(copy, tree))).toEqual(['a.txt', 'sub']);
    await unharmed();
  });

  it.each([
    '..',
    '../..',
    '/no-such-folder',
    'a//b',
    'a.txt',
    'link',
    'link/x',
    'a\0b',
    '.GIT/hooks',
  ])(
    'a session whose command is to run in the folder %j of its project is refused',
    async (folder) => {
      const session = await leased();
      const failed = await session.whole({ ...FILES, link: { link: 'sub' } }, { folder });
      expect(failed).toMatchObject({ t: 'ws.failed', code: 'refused' });
      await unharmed();
    },
  );

  const STEP = { folder: '', run: 'true', tool: '', inputs: [], makes: [] };

  it('a preparation step whose paths lie in its project is accepted', async () => {
    const session = await leased();
    expect(await session.whole(FILES, { prepare: [STEP] })).toMatchObject({ t: 'ws.ready' });
  });

  it.each([{ folder: '../..' }, { inputs: ['/no-such-folder/file'] }, { makes: ['../../.venv'] }])(
    'a preparation step with a path outside of its project, as in %j, is refused',
    async (pathOutside) => {
      const session = await leased();
      const step = { ...STEP, ...pathOutside };
      expect(await session.whole(FILES, { prepare: [step] })).toMatchObject({
        t: 'ws.failed',
        code: 'refused',
      });
      await unharmed();
    },
  );
});

describe('manifests', () => {
  const outside = (): string => join(hostile.root, 'outside');
  beforeAll(() => void mkdirSync(outside(), { recursive: true }));

  it.each<Record<string, string | { link: string }>>([
    { '../escaped': 'x' },
    { '.git/hooks/pre-commit': 'x' },
    { '.git/config': '[core]\n\tfsmonitor = ./program\n' },
    { up: { link: '../..' } },
    { link: { link: 'sub' }, 'link/x': 'x' },
  ])('manifests with %j are refused', async (files) => {
    const project = sha256(JSON.stringify(files)).slice(0, 32);
    expect(await (await leased()).whole(files, { project })).toMatchObject({
      t: 'ws.failed',
      code: 'refused',
    });
    await unharmed();
  });

  it('manifests write nothing through a link that an earlier one placed', async () => {
    const project = 'b'.repeat(32);
    const first = await leased();
    expect(await first.whole({ way: { link: outside() } }, { project })).toMatchObject({
      t: 'ws.ready',
    });
    link.send({ t: 'job.release', job: first.job, attempt: 1, lease: first.lease });
    // A tree whose command never started holds nothing that its origin lacks.
    const mark = join(projectFolderOf(target, hostile.id, project), '1.slot/uncollected');
    await until('the tree is spare', () => !existsSync(mark), WAIT_MS_MAX);
    expect(await (await leased()).whole({ 'way/x': 'x' }, { project })).toMatchObject({
      t: 'ws.ready',
    });
    expect(readdirSync(outside())).toEqual([]);
  });

  it('manifests beyond the quota are refused, also if one small object makes all their files', async () => {
    const { manifest, objects } = sentOf({
      large: { text: Buffer.alloc(4 * MIB), chunkBytes: 2 * MIB },
    });
    const entries = manifest.entries.map((entry) =>
      entry.kind === 'file'
        ? {
            ...entry,
            size: 4 * MIB * 8000,
            chunks: Array.from({ length: 8000 }, () => entry.chunks ?? []).flat(),
          }
        : entry,
    );
    const failed = await (
      await leased()
    ).wholeOf({ manifest: { entries }, objects }, { project: 'd'.repeat(32) });
    expect(failed).toMatchObject({ t: 'ws.failed', code: 'quota' });
  });

  it('an ignored folder comes back if it fits the budget of the session, and otherwise stays whole', async () => {
    const command = {
      kind: 'line',
      line: 'mkdir small large; touch small/a large/a; seq 1000 > large/b',
    };
    const session = await leased(command);
    const ignored = { bytes_max: 100, files_max: 100, apart: [] };
    const ready = await session.whole(
      { '.gitignore': 'small\nlarge\n' },
      { project: '9'.repeat(32), ignored },
    );
    link.send(start(session.job, session.lease, command, { cwd: ready['cwd'] }));
    const changes = { named: ['small/a'], left_there: [{ path: 'large', files: 2 }] };
    expect(await session.next('job.ended')).toMatchObject({ changes });
  });
});

describe('calls of a round', () => {
  const file = (text: string) => ({
    kind: 'file',
    size: text.length,
    mode: 0o644,
    timeUs: 1,
    hash: sha256(text),
  });
  const place = (...placings: readonly object[]): object => ({
    op: 'place',
    placings,
    areClocksApart: false,
  });
  const read = (path: string, size = 9): object => ({
    op: 'read',
    pieces: [{ path, offset: 0, size }],
  });

  async function newTree(name: string) {
    const project = sha256(name).slice(0, 32);
    const address = { project, tree: await (await leased()).tree(project) };
    const channel = new HostileChannel(link);
    const root = join(projectFolderOf(target, hostile.id, project), address.tree, 'app');
    return {
      address,
      channel,
      root,
      call: (call: object, body?: string) => channel.call(address, call, body),
    };
  }

  it('calls of a round with paths that leave the tree or enter .git are refused', async () => {
    const { call, root } = await newTree('paths');
    const canary = join(hostile.root, 'canary');
    for (const path of [
      relative(root, canary),
      canary,
      'a/../../x',
      '.git/hooks/x',
      '.GIT/config',
      'a\0b',
      '',
    ]) {
      const calls = [
        place({ path, entry: file('x'), content: 1 }),
        place({ path: 'twin', entry: { ...file('untouched'), twin: path } }),
        place({ path: 'staged', entry: file('untouched'), content: `${path}/` }),
        read(path),
        { op: 'clear', paths: [path] },
        { op: 'chunks', path },
        { op: 'stage', name: 'a', offset: 0, parts: [{ path, offset: 0, size: 1 }] },
      ];
      for (const one of calls)
        expect((await call(one, 'x')).fault?.code, JSON.stringify(one)).toBe('refused');
    }
    expect(readdirSync(root)).toEqual([]);
    await unharmed();
  });

  it('calls of a round read, write and remove nothing through links', async () => {
    const { call } = await newTree('links');
    const canary = join(hostile.root, 'canary');
    const { mode } = statSync(canary);
    const links = Object.entries({ way: hostile.root, last: canary });
    const made = await call(
      place(...links.map(([path, to]) => ({ path, entry: { kind: 'link', target: to } }))),
    );
    expect(made.value, 'each link is placed').toEqual(links.map(() => true));
    const seen = { ...file('untouched'), timeUs: Math.floor(statSync(canary).mtimeMs * 1000) };
    for (const path of ['way/canary', 'last']) {
      expect(await call(read(path))).toEqual({ value: [false], body: '' });
      expect((await call({ op: 'chunks', path })).value).toEqual([]);
      const placings = [
        { path, seen, entry: file('x'), content: 1 },
        { path, seen, entry: file('untouchedx'), content: 1, appends: true },
        { path, seen, entry: { ...seen, mode: 0o777 } },
        { path: 'twin', entry: { ...seen, twin: path } },
      ];
      for (const placing of placings)
        expect((await call(place(placing), 'x')).value).toEqual([false]);
    }
    expect(
      (await call(place({ path: 'way/new', entry: file('x'), content: 1 }), 'x')).value,
    ).toEqual([false]);
    await call({ op: 'clear', paths: ['way/canary', 'way', 'last'] });
    expect(existsSync(join(hostile.root, 'new'))).toBe(false);
    expect(statSync(canary).mode).toBe(mode);
    await unharmed();
  });

  it('calls of a round reach no tree of another origin', async () => {
    const { channel } = await newTree('others');
    const project = 'f'.repeat(32);
    const theirs = projectFolderOf(target, friend.id, project);
    for (const folder of ['1/app', '1.slot']) mkdirSync(join(theirs, folder), { recursive: true });
    writeFileSync(
      join(theirs, '1.slot/slot.json'),
      '{"folder":"app","usedMs":9e12,"bytes":0,"measuredMs":0}',
    );
    writeFileSync(join(theirs, '1/app/own'), 'of friend');
    const addresses = [
      [{ project, tree: '1' }, 'gone'],
      [{ project: `../${friend.id}/${project}`, tree: '1' }, 'refused'],
      [{ project, tree: `../../${friend.id}/${project}/1` }, 'refused'],
    ] as const;
    for (const [address, code] of addresses) {
      expect(await channel.call(address, read('own'))).toMatchObject({ fault: { code }, body: '' });
      expect(await channel.call(address, { op: 'clear', paths: ['own'] })).toMatchObject({
        fault: { code },
      });
    }
    link.send({ t: 'ws.gone', projects: [project] });
    await link.settled();
    await unharmed();
    expect(readFileSync(join(theirs, '1/app/own'), 'utf8')).toBe('of friend');
  });

  it('calls of a round with sizes beyond the quota or a limit, or of no known form, are answered with a fault', async () => {
    const { call, channel, root } = await newTree('sizes');
    expect((await call(place({ path: 'a', entry: file('x'), content: 1 }), 'x')).value).toEqual([
      true,
    ]);
    const huge = 2 ** 40;
    const stage = (offset: number, part: unknown): object => ({
      op: 'stage',
      name: 'a',
      offset,
      parts: [part],
    });
    expect((await call(stage(0, { path: 'a', offset: 0, size: huge }))).fault?.code).toBe('quota');
    expect((await call(stage(0, huge), 'x')).fault?.code).toBe('quota');
    expect((await call(stage(huge, 1), 'x')).fault?.code).toBe('refused');
    expect((await call(read('a', huge))).fault).toBeDefined();
    expect((await call({ op: 'unknown' })).fault?.code).toBe('refused');
    expect((await channel.raw(Buffer.from('rubbish'))).fault).toBeDefined();
    expect(readdirSync(root)).toEqual(['a']);
    expect(link.closed).toBeNull();
    await unharmed();
  });
});

describe('streams of files', () => {
  it('a stream of files that is malformed, out of order or unasked for ends its session, but not the link', async () => {
    type Act = (session: HostileSession, sent: Sent) => void;
    const rubbish: readonly Act[] = [
      (session) => session.raw(Buffer.from([9, 0, 0, 0, 1, 0])),
      (session) => session.raw(Buffer.from([1, 0xff, 0xff, 0xff, 0xff])),
      (session) => session.frame('manifest', Buffer.from('rubbish')),
      (session, sent) => session.packs(sent),
      (session) => session.frame('end'),
      (session, sent) => (session.manifest(sent), session.manifest(sent)),
      (session, sent) => (
        session.manifest(sent),
        session.frame('end'),
        session.frame('pack', Buffer.alloc(9))
      ),
      (session, sent) => (session.manifest(sent), session.frame('pack', Buffer.from('rubbish'))),
      (session, sent) => (
        session.manifest(sent),
        session.packs(sentOf({ x: 'unasked'.repeat(1000) }))
      ),
      (session, sent) => (session.manifest(sent), session.frame('end')),
    ];
    for (const [index, act] of rubbish.entries()) {
      const sent = sentOf({ ...FILES, unique: `rubbish ${index}` });
      const session = await leased();
      session.open(sent, { project: sha256(`rubbish ${index}`).slice(0, 32) });
      await session.next('ws.base');
      await session.credit();
      act(session, sent);
      expect(await session.next('ws.failed', 'ws.ready'), `act ${index}`).toMatchObject({
        t: 'ws.failed',
      });
    }
    expect(link.closed).toBeNull();
    await unharmed();
  });

  it('a stream of files beyond its credit ends no more than its session or its link', async () => {
    const session = await leased();
    session.open(sentOf(FILES), { project: 'a'.repeat(32) });
    // The stream is open then: what comes for one that isn't is dropped.
    await session.next('ws.base');
    await session.credit();
    session.raw(Buffer.alloc(8 * STREAM_CREDIT_BYTES_MAX, 1));
    // Which comes first, more than the credit or the end of a manifest that is none, is up to how
    // it is read.
    const hasFailed = (): boolean => session.said().some(({ t }) => t === 'ws.failed');
    await until(
      'the link or the session has ended',
      () => link.closed !== null || hasFailed(),
      WAIT_MS_MAX,
    );
    await unharmed();
  });
});

describe('expressions without end', () => {
  it('patterns that invite endless backtracking in rules, ignore files and outputs hang no job', async () => {
    const evil = `${'*a'.repeat(40)}b`;
    const files: Record<string, string> = { '.gitignore': `${evil}\n`, ['a'.repeat(250)]: 'x' };
    const session = await leased();
    const rules = [{ folder: '', text: evil, source: 'project' }];
    const ready = await session.whole(files, {
      project: 'e'.repeat(32),
      rules,
      outputs: [evil, `${'**/a/'.repeat(100)}b`],
    });
    expect(ready).toMatchObject({ t: 'ws.ready' });
    const command = { kind: 'line', line: 'true' };
    link.send(start(session.job, session.lease, command, { cwd: ready['cwd'] }));
    expect(await session.next('job.ended')).toBeDefined();
    await unharmed();
  });
});

describe('very many', () => {
  it('very many sessions, projects and packs that are half sent leave the executor small and answering', async () => {
    let rounds = 0;
    await staysSmall(target, GROWTH_BYTES_MAX, async () => {
      for (let i = 0; i < sized(150, 50); i++) {
        const round = (rounds += 1);
        const session = await leased();
        const sent = sentOf({ a: `content ${round}` });
        session.open(sent, { project: sha256(`many ${round}`).slice(0, 32) });
        await session.next('ws.base');
        await session.credit();
        if (round % 3 === 0) session.raw(Buffer.from([1, 7, 0, 0, 0, 1, 2, 3]));
        else session.manifest(sent);
        if (round % 3 === 2) {
          await session.next('ws.want');
          session.frame('pack', packOf(new Map([[sha256('no'), Buffer.from('yes')]])));
          await session.next('ws.failed');
        } else link.send({ t: 'ws.close', job: session.job, attempt: 1 });
        link.send({ t: 'job.release', job: session.job, attempt: 1, lease: session.lease });
      }
    });
    await unharmed();
    for (const tree of treesOf()) expect(tree.startsWith(treesFolderOf(target))).toBe(true);
  });
});
