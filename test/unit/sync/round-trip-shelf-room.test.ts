/** What a full shelf drops and keeps, and what a damaged one gives. */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { JobId } from '../../../src/util/ids.ts';
import { MIB } from '../../../src/util/units.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();

const fill = (path: string, bytes: number): string => `head -c ${bytes} /dev/urandom > ${path}`;

/** A project whose shelf has 1 MiB, and holds the checkpoint of a cancelled job. */
async function withHeldCheckpoint(bytes: number, setUp = ':') {
  const root = temporaryFolder();
  sh(root, `git init -q; echo 0 > a; ${setUp}`);
  const mesh = new RoundTrips(temporaryFolder());
  mesh.shelfBytesMax = MIB;

  const cancel = async (line: string): Promise<JobId> => {
    const begun = await mesh.begin(root);
    sh(begun.tree, line);
    await begun.end({ isInterrupted: true });
    return begun.job;
  };
  const cancelled = await cancel(fill('checkpoint', bytes));
  const sizeOf = (path: string) => statSync(join(root, path), { throwIfNoEntry: false })?.size;
  return { root, mesh, cancel, cancelled, sizeOf };
}

it('a held checkpoint that is larger than the shelf outlasts the next commands', async () => {
  const { root, mesh, cancelled, sizeOf } = await withHeldCheckpoint(3 * MIB);
  for (const line of ['true', 'echo 1 > a', 'echo 2 > a']) await mesh.run(root, line);
  await mesh.take(root, 'apply', cancelled);
  expect(sizeOf('checkpoint')).toBe(3 * MIB);
});

it.each([
  { size: 'small', bytes: 1000 },
  { size: 'large', bytes: 5 * MIB },
])('`undo` leaves a $size file alone if its saved copy is damaged', async ({ bytes }) => {
  const root = temporaryFolder();
  const homes = temporaryFolder();
  sh(root, `git init -q; ${fill('a', bytes)}`);
  const mesh = new RoundTrips(homes);
  const { job } = await mesh.run(root, 'echo new > a');
  const copies = `find origin/ -path '*/contents/*' -type f ! -name index`;
  sh(homes, `for copy in $(${copies}); do printf damage 1<> $copy; done`);

  const { notices } = await mesh.take(root, 'undo', job);
  expect(JSON.stringify(notices)).toContain('its saved copy is damaged');
  expect(readFileSync(join(root, 'a'), 'utf8')).toBe('new\n');
});

it('`undo` leaves the changes of a job that was not known when it asked', async () => {
  const root = temporaryFolder();
  sh(root, 'git init -q; echo old > a');
  const mesh = new RoundTrips(temporaryFolder());
  const { job } = await mesh.run(root, 'echo new > a');
  const knownJobs: string[] = [];
  await mesh.take(root, 'undo', job, undefined, knownJobs);
  expect(readFileSync(join(root, 'a'), 'utf8')).toBe('new\n');
});

it('held changes that only together exceed the shelf are all kept', async () => {
  const { root, mesh, cancel, cancelled, sizeOf } = await withHeldCheckpoint(700_000);
  const second = await cancel(fill('second', 700_000));
  await mesh.run(root, 'echo 1 > a');
  for (const job of [cancelled, second]) await mesh.take(root, 'apply', job);
  expect(['checkpoint', 'second'].map(sizeOf)).toEqual([700_000, 700_000]);
});

it('held changes take no room from what `undo` of recent jobs needs', async () => {
  const { root, mesh } = await withHeldCheckpoint(900_000, fill('a', 200_000));
  const original = readFileSync(join(root, 'a'));
  const first = await mesh.run(root, fill('a', 200_000));
  const second = await mesh.run(root, fill('a', 200_000));
  for (const { job } of [second, first]) await mesh.take(root, 'undo', job);
  expect(readFileSync(join(root, 'a')).equals(original)).toBe(true);
});

it('beside held changes, the shelf still drops what only `undo` of old jobs needs', async () => {
  const { root, mesh } = await withHeldCheckpoint(3 * MIB, fill('a', 400_000));
  const first = await mesh.run(root, fill('a', 400_000));
  for (let count = 0; count < 2; count++) await mesh.run(root, fill('a', 400_000));
  expect((await mesh.take(root, 'undo', first.job)).notices.join()).toContain('no longer keeps');
});

it('a late `apply` that replaces a file larger than the shelf can be undone', async () => {
  const { root, mesh, cancelled, sizeOf } = await withHeldCheckpoint(
    3 * MIB,
    fill('checkpoint', 2 * MIB),
  );
  await mesh.run(root, 'echo 1 > a');
  await mesh.take(root, 'apply', cancelled);
  const applied = sizeOf('checkpoint');
  await mesh.take(root, 'undo', cancelled);
  expect([applied, sizeOf('checkpoint')]).toEqual([3 * MIB, 2 * MIB]);
});
