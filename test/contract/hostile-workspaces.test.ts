import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { STREAM_CREDIT_BYTES_MAX } from '../../src/protocol/streams/stream-mux.ts';
import { SHARED_TREE } from '../../src/protocol/sync/tree-session.ts';
import { HostileMesh } from '../fixtures/hostile-mesh.ts';
import {
  fileEntry as file,
  FOLDER,
  HostileChannel,
  HostileSession,
  lookCall,
  placeCall as place,
  sha256,
} from '../fixtures/hostile-origin.ts';
import { type HostileLink, newJob, reserve, staysSmall } from '../fixtures/hostile-peer.ts';
import { jobSpec, runJob } from '../fixtures/job-rig.ts';
import type { TestNode } from '../fixtures/nodes.ts';
import { sized } from '../fixtures/soak.ts';
import { projectFolderOf, projectFoldersOf, treesFolderOf } from '../fixtures/tree-places.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const MIB = 1024 * 1024;
const GROWTH_BYTES_MAX = 128 * MIB;
const FILES = { 'a.txt': 'one', sub: FOLDER, 'sub/b.txt': 'two' };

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

async function leased(): Promise<HostileSession> {
  const session = await HostileSession.leased(link, join(hostile.root, 'app'), newJob());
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
    const session = await leased();
    const lease = String(session.lease);
    session.open({ lease: `${lease.slice(0, -1)}${lease.endsWith('a') ? 'b' : 'a'}` });
    // As for a lease that has run out: an honest origin asks for another one.
    expect(await session.next('ws.failed')).toMatchObject({ code: 'expired' });
    const other = newJob();
    session.open({ job: other });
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
    session.open({ job: plain, lease: granted['lease'] });
    await until(
      'it is refused',
      () => link.messages.find((one) => one.t === 'ws.failed' && one['job'] === plain),
      WAIT_MS_MAX,
    );
    await unharmed();
  });

  it('a second session of an attempt is refused, and the first goes on', async () => {
    const session = await leased();
    session.open();
    session.open();
    expect(await session.next('ws.failed')).toMatchObject({ code: 'busy' });
    await session.fillTree(FILES);
    await session.next('ws.ready');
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
    '.git/hooks',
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

  it.each([{ builds: ['../target'] }, { pnpm_folders: ['/no-such-folder'] }])(
    'a request for a tree with a path outside of its project, as in %j, is refused',
    async (pathOutside) => {
      const failed = await (await leased()).whole(FILES, pathOutside);
      expect(failed).toMatchObject({ t: 'ws.failed', code: 'refused' });
    },
  );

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

describe('calls of a round', () => {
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
    const budget = { bytes_max: 0, files_max: 0 };
    link.send({ t: 'ws.gone', projects: [project], budget, is_certain: true });
    link.send({ t: 'ws.discard', projects: [project] });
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

describe('streams of calls', () => {
  it('a stream of calls that is malformed ends neither the link nor later sessions', async () => {
    const headOfEndlessCall = Buffer.from([0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff]);
    await new HostileChannel(link).send(headOfEndlessCall);
    expect(await (await leased()).whole(FILES)).toMatchObject({ t: 'ws.ready' });
    await unharmed();
  });

  it('a stream of calls beyond its credit harms no other link', async () => {
    await new HostileChannel(link).send(Buffer.alloc(8 * STREAM_CREDIT_BYTES_MAX, 1));
    await until('all is sent', () => link.closed !== null || link.bulk.bufferedAmount === 0);
    await unharmed();
  });
});

describe('expressions without end', () => {
  it('patterns that invite endless backtracking in rules, ignore files and outputs hang no scan', async () => {
    const evil = `${'*a'.repeat(40)}b`;
    const project = 'e'.repeat(32);
    const files = { '.gitignore': `${evil}\n`, ['a'.repeat(250)]: 'x' };
    await (await leased()).whole(files, { project });

    const rules = {
      parts: [{ folder: '', kind: 'git' }],
      exclude: [evil],
      repositories: [{ folder: '', excludes: evil, foldsCase: false }],
    };
    const look = lookCall(rules, [evil, `${'**/a/'.repeat(100)}b`]);
    const answer = await new HostileChannel(link).call({ project, tree: SHARED_TREE }, look);
    expect(answer.value).toHaveProperty('entries.length', 2);
    await unharmed();
  });
});

describe('very many', () => {
  it('very many sessions, projects and calls that are half sent leave the executor small and answering', async () => {
    let rounds = 0;
    await staysSmall(target, GROWTH_BYTES_MAX, async () => {
      for (let i = 0; i < sized(150, 50); i++) {
        const round = (rounds += 1);
        const session = await leased();
        const project = sha256(`many ${round}`).slice(0, 32);
        const address = { project, tree: await session.tree(project) };
        const channel = new HostileChannel(link);
        const headOfLargeCall = Buffer.from([0, 0, 0, 1, 7, 0, 0, 0]);
        if (round % 2 === 0) await channel.send(headOfLargeCall);
        else await channel.call(address, { op: 'stage', name: 'a', offset: 0, parts: [1] }, 'x');
        link.send({ t: 'ws.close', job: session.job, attempt: 1 });
        link.send({ t: 'job.release', job: session.job, attempt: 1, lease: session.lease });
      }
    });
    await unharmed();
    for (const tree of treesOf()) expect(tree.startsWith(treesFolderOf(target))).toBe(true);
  });
});
