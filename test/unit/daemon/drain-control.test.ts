import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/util/ids.ts';
import { DrainControl, type DrainControlOptions } from '../../../src/daemon/drain-control.ts';
import type { AuditEntry } from '../../../src/mesh/audit/audit-log.ts';
import type { DrainQuestion, JobAnswer } from '../../../src/protocol/jobs/job-query.ts';
import type { Role } from '../../../src/protocol/mesh/trust.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const idOf = (letter: string): NodeId => letter.repeat(52) as NodeId;
const SELF = idOf('a');
const DESK = idOf('d');
const OLD = idOf('o');
const AWAY = idOf('w');
const NAMES = new Map([
  [SELF, 'here'],
  [DESK, 'desk'],
  [OLD, 'old'],
  [AWAY, 'away'],
]);

/** A node that is linked to `desk`, and to `old`, which has another protocol. */
function rig(
  roles: readonly Role[] = ['submit', 'run', 'admin'],
  answer: (node: NodeId, question: DrainQuestion) => JobAnswer = (_, { kind }) =>
    kind === 'drain' ? { kind, changed: true } : { kind, jobs: 0 },
) {
  const home = { drained: join(folder(), 'drained') };
  const audit: AuditEntry[] = [];
  const asked: string[] = [];
  let loadReports = 0;
  const members = [...NAMES].map(([node, name]) => [
    node,
    { node, name, roles: node === SELF ? roles : ['submit'] },
  ]);
  const links = [{ id: DESK }];
  const options = {
    home,
    audit: { append: (entry: AuditEntry) => void audit.push(entry) },
    self: () => SELF,
    name: 'here',
    mesh: () => ({
      trust: { members: new Map(members as never) },
      members: [...NAMES].map(([id, name]) => ({ id, facts: { name }, state: 'alive' })),
      links: { peers: links, get: (node: NodeId) => links.find(({ id }) => id === node) ?? null },
      protocols: {
        adviceOn: (node: NodeId) => (node === OLD ? { text: 'needs an upgrade' } : null),
      },
    }),
    ask: (node: NodeId, question: DrainQuestion) => {
      asked.push(`${question.kind} ${NAMES.get(node)}`);
      return Promise.resolve(answer(node, question));
    },
    origin: { countStrandedBy: () => 1 },
    loadReporter: { reportLoad: () => (loadReports += 1) },
  } as unknown as DrainControlOptions;
  return {
    options,
    control: new DrainControl(options),
    home,
    audit,
    asked,
    loadReports: () => loadReports,
  };
}

describe('this node', () => {
  /** A node that is no admin, after `drain`. */
  async function drained() {
    const node = rig(['submit', 'run']);
    return { ...node, report: await node.control.change({ drain: true }) };
  }

  test('a node that is no admin may drain itself', async () => {
    const { report } = await drained();
    expect(report).toMatchObject({ name: 'here', draining: true, changed: true });
  });

  test('a second `drain` changes nothing', async () => {
    const { control, audit, loadReports } = await drained();
    expect(await control.change({ drain: true })).toMatchObject({ draining: true, changed: false });
    expect(control.isDrained).toBe(true);
    expect(loadReports()).toBe(1);
    expect(audit).toHaveLength(1);
  });

  test('a node stays drained when its daemon starts again', async () => {
    const { options } = await drained();
    expect(new DrainControl(options).isDrained).toBe(true);
  });

  test('`undrain` ends what an earlier daemon has drained', async () => {
    const { options, home } = await drained();
    const next = new DrainControl(options);
    const report = await next.change({ node: 'here', drain: false });
    expect(report).toMatchObject({ changed: true, notices: [] });
    expect(next.isDrained).toBe(false);
    expect(existsSync(home.drained)).toBe(false);
  });

  test('a second `undrain` changes nothing, so the audit log has one of each', async () => {
    const { control, audit } = await drained();
    await control.change({ drain: false });
    expect(await control.change({ drain: false })).toMatchObject({ changed: false });
    expect(audit).toMatchObject([
      { by: SELF, outcome: 'drained this node' },
      { by: SELF, outcome: 'undrained this node' },
    ]);
  });

  test('a node is not drained by a member that is no admin', () => {
    const { control, audit } = rig();
    const answer = control.answer(DESK, { kind: 'drain', drain: true });
    expect(answer).toMatchObject({ code: 'not_permitted' });
    expect(control.isDrained).toBe(false);
    expect(audit).toEqual([]);
  });

  test('a node is drained by an admin of its own trust set', () => {
    const { options, audit } = rig();
    const members = new Map([[DESK, { roles: ['admin'] }]]);
    const control = new DrainControl({ ...options, mesh: () => ({ trust: { members } }) as never });
    const answer = control.answer(DESK, { kind: 'drain', drain: true });
    expect(answer).toEqual({ kind: 'drain', changed: true });
    expect(control.isDrained).toBe(true);
    expect(audit[0]?.by).toBe(DESK);
  });
});

describe('another node', () => {
  test('`drain` of another node says which jobs wait for it', async () => {
    const report = await rig().control.change({ node: 'desk', drain: true });
    expect(report.notices).toEqual([
      expect.stringMatching(/^1 queued job waits.*`meshwork undrain desk`.*cancel/),
    ]);
  });

  test('`drain` of another node asks that node alone', async () => {
    const { control, asked } = rig();
    const report = await control.change({ node: 'desk', drain: true });
    expect(report).toMatchObject({ node: DESK, name: 'desk', draining: true, changed: true });
    expect(asked).toEqual(['drain desk']);
    expect(control.isDrained).toBe(false);
  });

  test('`drain` asks the other nodes which of their jobs wait for the drained one', async () => {
    const { control, asked } = rig();
    expect((await control.change({ drain: true })).notices).toEqual([
      expect.stringContaining('1 queued job'),
    ]);
    expect(asked).toEqual(['stranded desk']);
  });

  test('the advice to undrain a node names it as it was typed, since others may have its name', async () => {
    const [notice] = (await rig().control.change({ node: 'dddd', drain: true })).notices;
    expect(notice).toContain('`meshwork undrain dddd`');
  });

  test.each([
    ['nobody', 'unknown_node', /no node "nobody".*nothing was changed/],
    ['away', 'node_unreachable', /away is not linked.*nothing was changed.*`meshwork drain` there/],
    ['old', 'protocol_mismatch', /old needs an upgrade/],
  ])('draining another node fails with a reason (%s): %s', async (node, code, message) => {
    const { control, asked } = rig();
    await expect(control.change({ node, drain: true })).rejects.toMatchObject({
      code,
      message: expect.stringMatching(message),
    });
    expect(asked).toEqual([]);
  });

  test('another node is drained by admins alone', async () => {
    const { control, asked } = rig(['submit', 'run']);
    await expect(control.change({ node: 'desk', drain: true })).rejects.toMatchObject({
      code: 'not_permitted',
      message: expect.stringMatching(
        /only an admin.*none is left.*`meshwork leave`.*nothing was changed/,
      ),
    });
    expect(asked).toEqual([]);
  });

  test('a refusal to drain is reported although this release does not know its code', async () => {
    const { control } = rig(undefined, () => ({ kind: 'error', code: 'of_later', message: 'no' }));
    await expect(control.change({ node: 'desk', drain: true })).rejects.toMatchObject({
      code: 'refused',
    });
  });

  test.each<[string, JobAnswer, RegExp]>([
    [
      'refuses',
      { kind: 'error', code: 'not_permitted', message: 'no' },
      /desk refused: no; nothing was changed/,
    ],
    [
      'is silent',
      { kind: 'error', code: 'job_unreachable', message: 'gone' },
      /gone, so it may be drained or not/,
    ],
  ])('`drain` says so if the other node %s', async (_, answer, message) => {
    const { control } = rig(undefined, () => answer);
    await expect(control.change({ node: 'desk', drain: true })).rejects.toThrow(message);
  });
});
