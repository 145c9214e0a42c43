// A large file that changes a little is read once at each endpoint, whatever became of the kept
// list of its chunks.
import { createCipheriv } from 'node:crypto';
import type * as Fs from 'node:fs';
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import type { Chunk } from '../../../src/protocol/sync/chunks.ts';
import { MIB } from '../../../src/util/units.ts';
import { RoundTrips } from '../../fixtures/round-trips.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const counted = vi.hoisted(() => ({ readBytes: 0 }));
vi.mock('node:fs', async (original) => {
  const fs = await original<typeof Fs>();
  const readSync = (...args: Parameters<typeof fs.readSync>): number => {
    const bytes = fs.readSync(...args);
    counted.readBytes += bytes;
    return bytes;
  };
  return { ...fs, readSync };
});

const temporaryFolder = temporaryFolders();
const OLD = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(
  Buffer.alloc(9 * MIB),
);
const NEW = Buffer.concat([OLD.subarray(0, 4 * MIB), Buffer.from('x'), OLD.subarray(4 * MIB)]);

/**
 * Sends OLD, restarts both nodes, and saves `edited`. `send` starts the next job, and checks the
 * file in its tree.
 */
async function afterEdit(edited: Buffer) {
  const folder = temporaryFolder();
  const root = join(folder, 'project');
  const home = join(folder, 'nodes');
  mkdirSync(root);
  writeFileSync(join(root, '.meshwork.toml'), '');
  writeFileSync(join(root, 'image'), OLD);
  const mesh = new RoundTrips(home);
  await mesh.run(root, 'true');
  mesh.restart();
  writeFileSync(join(root, 'new'), edited);
  renameSync(join(root, 'new'), join(root, 'image'));
  const [list = ''] = readdirSync(home, { recursive: true, encoding: 'utf8' }).filter((one) =>
    /chunks\/./.test(one),
  );
  const send = async () => {
    counted.readBytes = 0;
    const { tree, sentBytes } = await mesh.begin(root);
    const { readBytes } = counted;
    expect(readFileSync(join(tree, 'image')).equals(edited)).toBe(true);
    return { sentBytes, readBytes };
  };
  return { list: join(home, list), send };
}

it.runIf(thorough).each([
  ['a byte is inserted', NEW],
  ['its halves change places', Buffer.concat([NEW.subarray(5 * MIB), NEW.subarray(0, 5 * MIB)])],
  ['its end is cut off', OLD.subarray(0, 7 * MIB)],
  ['it grows', Buffer.concat([OLD, Buffer.from('more')])],
])(
  'a large file costs one read at each endpoint and under 2 MiB on the link if %s',
  async (_, edited) => {
    const { sentBytes, readBytes } = await (await afterEdit(edited)).send();
    expect(sentBytes).toBeLessThan(2 * MIB);
    expect(readBytes).toBeLessThan(2 * edited.length + MIB);
  },
);

const changed = (change: (chunks: Chunk[]) => unknown) => (text: string) =>
  JSON.stringify(change(JSON.parse(text) as Chunk[]));

it.each(
  firstOf(
    [
      ['is cut off', (text: string) => text.slice(0, 500)],
      ['has another order', changed((chunks) => chunks.toReversed())],
      [
        'has wrong sizes',
        changed((chunks) => chunks.map((one) => ({ ...one, size: one.size - 1 }))),
      ],
      ['leads beyond the file', changed((chunks) => [...chunks, ...chunks])],
    ],
    1,
  ),
)('a round sends the right content if the kept list of chunks %s', async (_, damage) => {
  const { list, send } = await afterEdit(NEW);
  writeFileSync(list, damage(readFileSync(list, 'utf8')));
  await send();
});
