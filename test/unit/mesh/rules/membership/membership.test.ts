import { describe, expect, test } from 'vitest';
import { MeshError } from '../../../../../src/util/errors.ts';
import type { MeshId } from '../../../../../src/util/ids.ts';
import {
  MEMBERS_MAX,
  TOMBSTONE_MS,
  type DigestEntry,
} from '../../../../../src/protocol/mesh/membership.ts';
import { A, B, C, facts, item, load, nodeId, Rig } from './fixtures.ts';

const linkedRig = (): { rig: Rig; link: number } => {
  const rig = new Rig();
  const link = rig.link(B);
  rig.records(B, item(B, 1));
  rig.take();
  return { rig, link };
};

/** B has closed its link, and refuses a new one. */
function refusedRig(): Rig {
  const { rig, link } = linkedRig();
  rig.step({ kind: 'link_down', peer: B, link });
  rig.step({ kind: 'dial_refused', peer: B });
  return rig;
}

describe('a peer that goes', () => {
  test('a peer that closes its link is unreachable, but still alive', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'link_down', peer: B, link });
    expect(rig.core.member(B)).toMatchObject({ state: 'alive', reachable: false });
  });

  test('a peer that refuses a redial is suspect at once, and dead 4 s later', () => {
    const rig = refusedRig();
    expect(rig.state(B)).toBe('suspect');
    rig.pass(3999);
    expect(rig.state(B)).toBe('suspect');
    rig.pass(2);
    expect(rig.state(B)).toBe('dead');
  });

  test('a peer that has closed its link is dialled on, even when it is dead', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'link_down', peer: B, link });
    expect(rig.kinds('dial_wanted')).toHaveLength(1);
    rig.step({ kind: 'dial_refused', peer: B });
    rig.pass(4001);
    expect(rig.kinds('dial_unwanted')).toHaveLength(0);
  });

  test('a silent peer is suspect after 5 s and dead 4 s later', () => {
    const { rig } = linkedRig();
    rig.pass(4999);
    expect(rig.state(B)).toBe('alive');
    rig.pass(2);
    expect(rig.state(B)).toBe('suspect');
    rig.pass(4000);
    expect(rig.state(B)).toBe('dead');
  });

  test('a peer whose heartbeats are held up stays alive while other bytes come from it', () => {
    const { rig } = linkedRig();
    rig.lastByteAtMs = () => rig.nowMs;
    rig.pass(60_000);
    expect(rig.state(B)).toBe('alive');
    expect(rig.kinds('close_link')).toEqual([]);
  });

  test('bytes that came before a heartbeat was due do not delay the suspicion', () => {
    const { rig } = linkedRig();
    const frozenAtMs = rig.nowMs + 1900;
    rig.lastByteAtMs = () => Math.min(rig.nowMs, frozenAtMs);
    rig.pass(5001);
    expect(rig.state(B)).toBe('suspect');
  });

  test('the link of a peer that has died of silence is closed', () => {
    const { rig } = linkedRig();
    rig.pass(9001);
    expect(rig.kinds('close_link')).toHaveLength(1);
  });

  test('heartbeats keep a peer alive in spite of the late end of a replaced link', () => {
    const { rig, link } = linkedRig();
    const newer = rig.link(B);
    expect(newer).not.toBe(link);
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    for (let i = 0; i < 10; i++) {
      rig.pass(2000);
      rig.beat(B);
    }
    expect(rig.state(B)).toBe('alive');
    expect(rig.core.member(B)?.reachable).toBe(true);
  });

  test('the new record of a dead peer brings it back, and the old one does not', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    rig.pass(4001);
    rig.link(C);
    rig.records(C, item(B, 1, { version: 7 }));
    expect(rig.state(B)).toBe('dead');
    rig.link(B, 2);
    rig.records(B, item(B, 2));
    expect(rig.state(B)).toBe('alive');
  });

  test('a dead peer is forgotten after 24 h, and then no longer dialled', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    rig.pass(24 * 3600 * 1000 + 4001);
    expect(rig.state(B)).toBe('unknown');
    expect(rig.kinds('dial_unwanted')).toHaveLength(1);
  });
});

describe('load and facts', () => {
  test('the load in a heartbeat that comes out of order does not replace a newer one', () => {
    const { rig } = linkedRig();
    rig.beat(B, 1, { seq: 5, load: load({ cpu_percent: 50 }) });
    rig.beat(B, 1, { seq: 4, load: load({ cpu_percent: 90 }) });
    expect(rig.core.member(B)?.load?.cpu_percent).toBe(50);
  });

  /** Ten seconds with the same load have passed. */
  function calmRig(): Rig {
    const { rig } = linkedRig();
    rig.step({ kind: 'load', load: load() });
    rig.pass(10_000);
    return rig;
  }

  test('a heartbeat goes every 2 s', () => {
    const heartbeats = calmRig().sent('member.heartbeat').length;
    expect(heartbeats).toBeGreaterThanOrEqual(5);
    expect(heartbeats).toBeLessThanOrEqual(6);
  });

  test('a heartbeat goes every second while the load changes much', () => {
    const rig = calmRig();
    rig.take();
    for (let i = 0; i < 10; i++) {
      rig.pass(1000);
      rig.step({ kind: 'load', load: load({ cpu_percent: i % 2 === 0 ? 90 : 10 }) });
    }
    expect(rig.sent('member.heartbeat').length).toBeGreaterThanOrEqual(9);
    expect(rig.sent('member.heartbeat').length).toBeLessThanOrEqual(11);
  });

  test('others are told at once that this node was drained', () => {
    const { rig } = linkedRig();
    rig.step({ kind: 'load', load: load() });
    rig.pass(2000);
    rig.take();
    rig.step({ kind: 'load', load: load({ draining: true }) });
    expect(rig.sent('member.heartbeat')).toMatchObject([{ load: { draining: true } }]);
  });

  test('changed facts are signed in a higher version and sent to all', () => {
    const { rig } = linkedRig();
    rig.step({ kind: 'local_changed', facts: facts('renamed'), addresses: [] });
    const [msg] = rig.sent('member.records');
    expect(msg?.items[0]?.record).toMatchObject({ id: A, version: 2, facts: { name: 'renamed' } });
    expect(rig.core.member(A)?.version).toBe(2);
  });
});

const entry = (
  id: DigestEntry['id'],
  incarnation: number,
  changes: Partial<DigestEntry> = {},
): DigestEntry => ({
  id,
  incarnation,
  version: 1,
  state: 'alive',
  age_ms: 0,
  ...changes,
});

describe('this node accused', () => {
  test('an accused node refutes by a higher incarnation, which is stored before it is said', () => {
    const { rig } = linkedRig();
    rig.answers.persist = false;
    rig.from(B, { t: 'member.accuse', incarnation: 1, state: 'suspect' });
    expect(rig.kinds('persist_incarnation')).toEqual([
      { kind: 'persist_incarnation', incarnation: 2 },
    ]);
    rig.pass(4000);
    expect(rig.sent('member.records')).toEqual([]);
    expect(rig.sent('member.heartbeat').every(({ incarnation }) => incarnation === 1)).toBe(true);
    rig.step({ kind: 'persisted', incarnation: 2 });
    expect(rig.sent('member.records')[0]?.items[0]?.record).toMatchObject({
      id: A,
      incarnation: 2,
    });
  });

  test('an accused node refutes once for all accusers of one incarnation, and not for old ones', () => {
    const { rig } = linkedRig();
    rig.link(C);
    rig.take();
    rig.from(B, { t: 'member.accuse', incarnation: 1, state: 'dead' });
    rig.from(C, { t: 'member.accuse', incarnation: 1, state: 'dead' });
    rig.from(C, { t: 'member.accuse', incarnation: 0, state: 'dead' });
    rig.pass(3000);
    rig.from(C, { t: 'member.digest', reply: false, entries: [entry(A, 1, { state: 'suspect' })] });
    expect(rig.core.member(A)?.incarnation).toBe(2);
  });

  test('an incarnation that could not be stored is written again at the next accusation', () => {
    const { rig } = linkedRig();
    rig.answers.persist = false;
    rig.from(B, { t: 'member.accuse', incarnation: 1, state: 'suspect' });
    rig.step({ kind: 'persist_failed', incarnation: 2 });
    rig.pass(2000);
    rig.from(B, { t: 'member.accuse', incarnation: 1, state: 'suspect' });
    expect(rig.kinds('persist_incarnation')).toHaveLength(2);
  });

  test("a node overrides a double's record of the same incarnation and a higher version", () => {
    const { rig } = linkedRig();
    rig.records(B, item(A, 1, { version: 9 }));
    expect(rig.core.member(A)?.incarnation).toBe(2);
  });

  test('a claim about an incarnation that a node never had moves it only with its own signature', () => {
    const { rig } = linkedRig();
    rig.answers.verify = false;
    rig.from(B, { t: 'member.accuse', incarnation: 900, state: 'dead' });
    rig.from(B, { t: 'member.digest', reply: false, entries: [entry(A, 900, { state: 'dead' })] });
    expect(rig.core.member(A)?.incarnation).toBe(1);
    rig.records(B, item(A, 900, {}, { state: 'dead' }));

    expect(rig.core.member(A)?.incarnation).toBe(1);
    rig.answers.verify = true;
    rig.records(B, item(A, 40, {}, { state: 'dead' }));
    expect(rig.core.member(A)?.incarnation).toBe(41);
  });
});

describe('what others say', () => {
  test('what others say does not count against a member that is linked here and speaks', () => {
    const { rig } = linkedRig();
    rig.link(C);
    rig.from(C, { t: 'member.digest', reply: false, entries: [entry(B, 1, { state: 'dead' })] });
    expect(rig.state(B)).toBe('alive');
  });

  /** C has said that B is dead, and that it will forget B in 10 s. */
  function toldOfDeath(): Rig {
    const rig = new Rig();
    rig.link(C);
    rig.records(C, item(B, 1, {}, { state: 'dead', age_ms: TOMBSTONE_MS - 10_000 }));
    return rig;
  }

  test('what others say makes an unlinked member suspect at once, and dead 4 s later', () => {
    const rig = toldOfDeath();
    expect(rig.state(B)).toBe('suspect');
    rig.pass(4001);
    expect(rig.state(B)).toBe('dead');
  });

  test('a member that others call dead is forgotten when they forget it', () => {
    const rig = toldOfDeath();
    rig.pass(10_001);
    expect(rig.state(B)).toBe('unknown');
  });

  test('what others say brings no forgotten member back', () => {
    const rig = toldOfDeath();
    rig.pass(10_001);
    rig.records(C, item(B, 1, {}, { state: 'dead', age_ms: TOMBSTONE_MS }));
    expect(rig.state(B)).toBe('unknown');
  });

  test('what others say does not make a member leave', () => {
    const rig = new Rig();
    rig.link(C);
    rig.records(C, item(B, 1));
    rig.from(C, { t: 'member.digest', reply: false, entries: [entry(B, 1, { state: 'left' })] });
    expect(rig.state(B)).toBe('alive');
  });

  /** C has passed on the record with which B left 5 s ago. */
  function toldOfLeaving(): Rig {
    const rig = new Rig();
    rig.link(C);
    rig.records(C, item(B, 1));
    rig.records(
      C,
      item(B, 1, { version: 2, state_claim: 'left' }, { state: 'left', age_ms: 5000 }),
    );
    return rig;
  }

  test('a member leaves by its own record, at the time that others give', () => {
    const rig = toldOfLeaving();
    expect(rig.state(B)).toBe('left');
    rig.take();
    rig.from(C, { t: 'member.digest', reply: true, entries: [] });
    const [digest] = rig.sent('member.digest', C);
    expect(digest?.entries).toContainEqual(expect.objectContaining({ id: B, age_ms: 5000 }));
  });

  test('a member that has left comes back only with a higher incarnation', () => {
    const rig = toldOfLeaving();
    rig.records(C, item(B, 1, { version: 3 }));
    expect(rig.state(B)).toBe('left');
    rig.records(C, item(B, 2));
    expect(rig.state(B)).toBe('alive');
  });

  test('a suspect that speaks is told, at each heartbeat, until it refutes', () => {
    const { rig } = linkedRig();
    rig.pass(5001);
    expect(rig.state(B)).toBe('suspect');
    rig.take();
    for (let i = 0; i < 4; i++) {
      rig.beat(B, 1, { seq: i });
      rig.pass(2000);
    }
    expect(rig.sent('member.accuse', B)).toHaveLength(4);
    expect(rig.state(B)).toBe('suspect');
    rig.records(B, item(B, 2));
    expect(rig.state(B)).toBe('alive');
  });
});

describe('records', () => {
  const OF_STRANGER = item(nodeId('x'), 1);
  const OF_OTHER_MESH = item(C, 1, { mesh: 'n'.repeat(52) as MeshId });

  test('records of strangers and of other meshes are not even checked', () => {
    const { rig } = linkedRig();
    rig.records(B, OF_STRANGER, OF_OTHER_MESH);
    expect(rig.checked).toEqual([B]);
  });

  test('records of strangers and of other meshes make no members', () => {
    const { rig } = linkedRig();
    rig.records(B, OF_STRANGER, OF_OTHER_MESH);
    expect(rig.core.members().map(({ id }) => id)).toEqual([A, B]);
  });

  test('a record makes no row unless its own signature check has passed', () => {
    const { rig } = linkedRig();
    rig.answers.verify = false;
    rig.records(B, item(C, 1));
    expect(rig.checked).toEqual([B, C]);
    expect(rig.core.members().map(({ id }) => id)).toEqual([A, B]);
  });

  test('a record that comes twice is checked once', () => {
    const { rig } = linkedRig();
    rig.records(B, item(C, 1), item(C, 1));
    expect(rig.checked).toEqual([B, C]);
  });

  test('the table of members is bounded: the oldest tombstone makes room for the living, nothing for the dead', () => {
    const ids = Array.from(
      { length: MEMBERS_MAX + 1 },
      (_, i) => `${i.toString(4)}`.padStart(52, 'b') as typeof B,
    );
    const rig = new Rig([B, ...ids]);
    rig.link(B);
    for (const [i, id] of ids.slice(0, MEMBERS_MAX - 1).entries()) {
      const leaves = i === 5 ? { state_claim: 'left' as const } : {};
      rig.records(B, item(id, 1, leaves, i === 5 ? { state: 'left' } : {}));
    }
    expect(rig.core.members()).toHaveLength(MEMBERS_MAX);
    const [first, second] = ids.slice(MEMBERS_MAX - 1);
    rig.records(B, item(first ?? B, 1, {}, { state: 'dead' }));
    expect(rig.core.members()).toHaveLength(MEMBERS_MAX);
    expect(rig.state(first ?? B)).toBe('unknown');
    rig.records(B, item(second ?? B, 1));
    expect(rig.state(second ?? B)).toBe('alive');
    expect(rig.state(ids[5] ?? B)).toBe('unknown');
    expect(rig.core.members()).toHaveLength(MEMBERS_MAX);
  });

  test('facts too large for others to take are refused, and nothing is announced', () => {
    const { rig } = linkedRig();
    const gpus = Array.from({ length: 16 }, () => '\u0001'.repeat(128));
    const labels = Object.fromEntries(
      Array.from({ length: 64 }, (_, i) => [`l${i}`, '\u0001'.repeat(128)]),
    );
    const tools = Object.fromEntries(
      Array.from({ length: 256 }, (_, i) => [`t${i}`, '\u0001'.repeat(64)]),
    );
    const change = () =>
      rig.step({
        kind: 'local_changed',
        facts: { ...facts('x'), gpus, labels, tools },
        addresses: [],
      });
    expect(change).toThrow(MeshError);
    expect(rig.core.member(A)?.version).toBe(1);
  });
});

describe('anti-entropy', () => {
  test('newly linked nodes exchange digests, and then what the other lacks', () => {
    const { rig } = linkedRig();
    rig.link(C);
    expect(rig.sent('member.digest', C)[0]?.entries.map(({ id }) => id)).toEqual([A, B]);
    rig.take();
    rig.from(C, { t: 'member.digest', reply: false, entries: [entry(A, 1)] });
    expect(
      rig.sent('member.records', C).flatMap(({ items }) => items.map(({ record }) => record.id)),
    ).toEqual([B]);
  });

  test('a digest goes every 10 s to one linked peer', () => {
    const { rig } = linkedRig();
    for (let i = 0; i < 20; i++) {
      rig.pass(2000);
      rig.beat(B);
    }
    const asked = rig.sent('member.digest').filter(({ reply }) => reply).length;
    expect(asked).toBeGreaterThanOrEqual(3);
    expect(asked).toBeLessThanOrEqual(4);
  });

  test('a digest that asks for a reply gets a digest and the missing records', () => {
    const { rig } = linkedRig();
    rig.from(B, { t: 'member.digest', reply: true, entries: [] });
    expect(rig.sent('member.digest', B)).toHaveLength(1);
    expect(rig.sent('member.records', B)).toHaveLength(1);
  });

  test('a heartbeat that shows a newer record is followed by a question, at most once a second', () => {
    const { rig } = linkedRig();
    rig.beat(B, 1, { version: 2 });
    rig.beat(B, 1, { version: 3 });
    expect(rig.sent('member.digest', B).map(({ reply }) => reply)).toEqual([true]);
  });

  test('asking again and again is not answered with all records each time', () => {
    const { rig } = linkedRig();
    for (let i = 0; i < 50; i++) rig.from(B, { t: 'member.digest', reply: false, entries: [] });
    expect(rig.sent('member.records', B)).toHaveLength(1);
  });
});

describe('trust', () => {
  function afterLossOfTrust(): Rig {
    const { rig } = linkedRig();
    rig.step({ kind: 'trust_changed', trusted: new Set([C]) });
    return rig;
  }

  test('a member that loses trust loses its link and its row', () => {
    const rig = afterLossOfTrust();
    expect(rig.kinds('close_link')).toEqual([
      { kind: 'close_link', peer: B, reason: 'no longer trusted' },
    ]);
    expect(rig.kinds('dial_unwanted')).toHaveLength(1);
    expect(rig.state(B)).toBe('unknown');
  });

  test('a member that has lost trust is not read again', () => {
    const rig = afterLossOfTrust();
    rig.take();
    rig.records(B, item(B, 5));
    rig.from(B, { t: 'member.digest', reply: true, entries: [] });
    expect(rig.take()).toEqual([]);
  });

  test('a new link of a member that has lost trust is closed', () => {
    const rig = afterLossOfTrust();
    rig.take();
    rig.link(B);
    expect(rig.kinds('close_link')).toHaveLength(1);
  });
});

describe('a process that did not run', () => {
  test('nobody is accused for what was not heard during a freeze', () => {
    const { rig } = linkedRig();
    rig.nowMs += 60_000;
    rig.step({ kind: 'timer' });
    expect(rig.state(B)).toBe('alive');
    rig.pass(4900);
    expect(rig.state(B)).toBe('alive');
    rig.pass(200);
    expect(rig.state(B)).toBe('suspect');
  });

  test('a suspicion starts anew after a freeze', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    rig.pass(1000);
    rig.nowMs += 20_000;
    rig.step({ kind: 'timer' });
    expect(rig.state(B)).toBe('suspect');
    rig.pass(3900);
    expect(rig.state(B)).toBe('suspect');
    rig.pass(200);
    expect(rig.state(B)).toBe('dead');
  });

  test('a refused dial accuses nobody while a node catches up', () => {
    const { rig, link } = linkedRig();
    rig.nowMs += 10_000;
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    expect(rig.state(B)).toBe('alive');
    rig.pass(2001);
    rig.step({ kind: 'dial_refused', peer: B });
    expect(rig.state(B)).toBe('suspect');
  });

  test('after sleep, links are closed', () => {
    const { rig } = linkedRig();
    rig.step({ kind: 'woke' });
    expect(rig.kinds('close_link')).toHaveLength(1);
  });

  test('after sleep, the incarnation is raised', () => {
    const { rig } = linkedRig();
    rig.step({ kind: 'woke' });
    expect(rig.core.member(A)?.incarnation).toBe(2);
  });

  test('after sleep, nobody is accused for 10 s if no digest comes', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'woke' });
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    rig.pass(9999);
    expect(rig.state(B)).toBe('alive');
    rig.pass(5002);
    expect(rig.state(B)).toBe('suspect');
  });

  test('after sleep and a freeze longer than the wait, a node still catches up before a refused dial accuses', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'woke' });
    rig.step({ kind: 'link_down', peer: B, link });
    rig.pass(300);
    rig.nowMs += 12_000;
    rig.step({ kind: 'timer' });
    rig.pass(500);
    rig.step({ kind: 'dial_refused', peer: B });
    expect(rig.state(B)).toBe('alive');
    rig.pass(1501);
    rig.step({ kind: 'dial_refused', peer: B });
    expect(rig.state(B)).toBe('suspect');
  });

  test('after sleep a digest ends the wait', () => {
    const { rig, link } = linkedRig();
    rig.step({ kind: 'woke' });
    rig.step({ kind: 'link_down', peer: B, link });
    rig.link(C);
    rig.from(C, { t: 'member.digest', reply: false, entries: [] });
    rig.pass(5001);
    expect(rig.state(B)).toBe('suspect');
  });
});

describe('leaving', () => {
  test('leaving is announced in a signed record', () => {
    const { rig } = linkedRig();
    rig.step({ kind: 'leave' });
    expect(rig.sent('member.records')[0]?.items[0]).toMatchObject({
      state: 'left',
      record: { state_claim: 'left', incarnation: 1, version: 2 },
    });
  });

  test('leaving is final, so nothing announces it again or takes it back', () => {
    const { rig } = linkedRig();
    rig.step({ kind: 'leave' });
    rig.step({ kind: 'leave' });
    rig.from(B, { t: 'member.accuse', incarnation: 1, state: 'left' });
    rig.step({ kind: 'local_changed', facts: facts('again'), addresses: [] });
    // One record for the leaving, and one for the new facts.
    expect(rig.sent('member.records')).toHaveLength(2);
    expect(rig.sent('member.records').at(-1)?.items[0]?.record.state_claim).toBe('left');
    expect(rig.core.member(A)?.state).toBe('left');
  });

  test('a member that left is no longer dialled, nor accused of being silent', () => {
    const { rig, link } = linkedRig();
    rig.records(B, item(B, 1, { version: 2, state_claim: 'left' }));
    expect(rig.kinds('dial_unwanted')).toHaveLength(1);
    rig.take();
    rig.step({ kind: 'link_down', peer: B, link });
    rig.step({ kind: 'dial_refused', peer: B });
    rig.pass(60_000);
    expect(rig.state(B)).toBe('left');
    expect(rig.kinds('dial_wanted')).toEqual([]);
    expect(rig.sent('member.accuse')).toEqual([]);
  });
});
