/** The room that trees leave to commands on a large disk, and what a copy that is sent ahead leaves. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { ExecutorOperations } from '../../../src/sync/thread/executor-operations.ts';
import { OriginOperations } from '../../../src/sync/thread/origin-operations.ts';
import { latestFirst } from '../../../src/sync/thread/projects-in-use.ts';
import { GIB, KIB, MIB } from '../../../src/util/units.ts';
import { RoundTrips } from '../../fixtures/round-trips.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const disk = vi.hoisted(() => ({ bsize: 1, blocks: 0, bfree: 0, bavail: 0 }));
vi.mock('node:fs', async (real) => ({ ...(await real<object>()), statfsSync: () => disk }));

const temporary = temporaryFolders();

function sendWith(freeBytes: number): Promise<unknown> {
  Object.assign(disk, { blocks: 100 * GIB, bavail: freeBytes });
  const root = temporary();
  writeTree(root, { 'a.c': 'a\n' });
  return new RoundTrips(temporary(), null).begin(root);
}

it('a tree takes no files if only the reserve and little more would be left to its command', async () => {
  await expect(sendWith(30 * MIB)).rejects.toThrow('the disk there is full');
});

it('a tree takes files if they leave 64 MiB', async () => {
  await expect(sendWith(65 * MIB)).resolves.toBeDefined();
});

describe('a copy that is sent ahead', () => {
  const QUOTA_KIB = 1000;
  const NODES = ['origin', 'executor'];

  function newNode(freeBytes = 50 * GIB) {
    Object.assign(disk, { blocks: 100 * GIB, bfree: freeBytes, bavail: freeBytes });
    const started = new Map<string, ExecutorOperations | OriginOperations>();
    const trips = new RoundTrips(temporary(), null, (node, make) => {
      const made = make();
      if (made instanceof ExecutorOperations || made instanceof OriginOperations)
        started.set(node, made);
      return made;
    });
    trips.quotaBytes = QUOTA_KIB * KIB;
    return { trips, loaded: (node: string) => started.get(node)?.loaded() ?? [] };
  }

  function projectOf(kib: number): string {
    const root = temporary();
    writeTree(root, { data: 'x'.repeat(kib * KIB) });
    return root;
  }

  /** A command has used the older tree. `needRoom` needs the room of one of the two. */
  async function usedAndAhead() {
    const { trips, loaded } = newNode();
    const used = await trips.run(projectOf(200), 'true');
    const root = projectOf(200);
    const ahead = await trips.sendAhead(root);
    const staying = () => ({ used: existsSync(used.tree), ahead: existsSync(ahead.tree) });
    const needRoom = () => trips.run(projectOf(700), 'true');
    return { trips, root, ahead, loaded, staying, needRoom };
  }

  it.each([
    { kib: 490, freeGib: 21, fault: null },
    { kib: 510, freeGib: 21, fault: { code: 'refused', message: /half of the quota/ } },
    { kib: 1, freeGib: 19, fault: { code: 'refused', message: /a fifth of the disk/ } },
  ])('of $kib KiB, with $freeGib % of the disk free, ends with $fault', async (row) => {
    const { trips } = newNode(row.freeGib * GIB);
    const { fault } = await trips.sendAhead(projectOf(row.kib));
    expect(fault).toEqual(
      row.fault && { ...row.fault, message: expect.stringMatching(row.fault.message) },
    );
  });

  it('counts no blocks that are kept for root as part of the disk', async () => {
    const { trips } = newNode(19 * GIB);
    disk.bfree += 10 * GIB;
    expect((await trips.sendAhead(projectOf(1))).fault).toBeNull();
  });

  it('removes no tree', async () => {
    const { trips } = newNode();
    const used = await trips.run(projectOf(800), 'true');
    await trips.sendAhead(projectOf(400));
    expect(existsSync(used.tree)).toBe(true);
  });

  it('does not keep a command from sending what was declined', async () => {
    const { trips } = newNode(19 * GIB);
    const root = projectOf(800);
    await trips.sendAhead(root);
    expect(await trips.run(root, 'test -s data')).toMatchObject({ status: 0 });
  });

  it('is the first to go, also after a restart', async () => {
    const { trips, staying, needRoom } = await usedAndAhead();
    trips.restart();
    await needRoom();
    expect(staying()).toEqual({ used: true, ahead: false });
  });

  it('goes in its turn once a command has used it', async () => {
    const { trips, root, staying, needRoom } = await usedAndAhead();
    await trips.run(root, 'true');
    trips.restart();
    await needRoom();
    expect(staying()).toEqual({ used: false, ahead: true });
  });

  it('stays for what somebody has written into it', async () => {
    const { ahead, staying, needRoom } = await usedAndAhead();
    writeFileSync(join(ahead.tree, 'notes'), 'by hand\n');
    await needRoom();
    expect(staying()).toEqual({ used: false, ahead: true });
  });

  it('does not make a tree that commands have used the first to go', async () => {
    const { trips, root, staying, needRoom } = await usedAndAhead();
    await trips.run(root, 'true');
    await trips.sendAhead(root);
    await needRoom();
    expect(staying()).toEqual({ used: false, ahead: true });
  });

  it('goes alone if that makes enough room on a full disk', async () => {
    const { trips, ahead, staying } = await usedAndAhead();
    const freeBytes = () => (existsSync(ahead.tree) ? 30 * MIB : 65 * MIB);
    const spy = vi.spyOn(disk, 'bavail', 'get').mockImplementation(freeBytes);
    await trips.run(projectOf(1), 'true').finally(() => spy.mockRestore());
    expect(staying()).toEqual({ used: true, ahead: false });
  });

  it.each(NODES)('is the first to leave the memory of the %s', async (node) => {
    const { loaded } = await usedAndAhead();
    expect(latestFirst(loaded(node)).map(({ isAhead }) => isAhead)).toEqual([false, true]);
  });

  it.each(NODES)('takes the place of no other project in the memory of the %s', async (node) => {
    const { trips, loaded } = newNode();
    const usedTrees = 8;
    for (let made = 0; made < usedTrees; made++) await trips.run(projectOf(1), 'true');
    for (let made = 0; made < 2; made++) await trips.sendAhead(projectOf(1));
    expect(loaded(node).filter(({ isAhead }) => !isAhead)).toHaveLength(usedTrees);
  });
});
