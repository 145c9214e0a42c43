/** What a failed try or a run of `compare` leaves in a tree, since it exceeds the budget. */
import { expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { diskClockMovedOn } from '../../fixtures/disk-clock.ts';
import { RoundTrips, sh, type TripOptions } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();

const TRY = { isFailedTry: true };
const COMPARED = { ...TRY, isCompared: true };
const BUILD = { isBuild: true };
const large = (name: string): string => `mkdir -p out; head -c 2000 /dev/zero > out/${name}`;

function project(setUp = 'true') {
  const homes = temporaryFolder();
  const root = temporaryFolder();
  const mesh = new RoundTrips(homes);
  sh(root, `git init -q; echo out > .gitignore; git add .; ${setUp}`);

  const ignored = { bytesMax: 1000, filesMax: 100 };
  const there = async (line: string, more: TripOptions = {}) => {
    const begun = await mesh.begin(root, { ignored, ...more });
    await diskClockMovedOn(homes, root);
    const { stdout } = sh(begun.tree, line);
    await diskClockMovedOn(homes, root);
    await begun.end();
    return stdout;
  };
  return { mesh, there, here: (line: string): string => sh(root, line).stdout };
}

it.each([
  { what: 'a failed try', how: TRY },
  { what: 'a compared run', how: COMPARED },
])('a later build brings home nothing of $what', async ({ how }) => {
  const { mesh, here, there } = project('mkdir out; echo old > out/app; echo old > out/lib');
  await there(`${large('cache')}; echo try > out/app; rm out/lib`, how);
  here('echo mine > out/app');
  mesh.restart();
  await there('echo built > out/new', BUILD);

  expect(here('ls out; cat out/app')).toBe('app\nlib\nnew\nmine\n');
});

it('a later build makes again what a failed try had made, so that it arrives', async () => {
  const { here, there } = project();
  await there(`${large('cache')}; echo try > out/app`, TRY);
  await there('mkdir -p out; test -e out/app || echo built > out/app', BUILD);

  expect(here('cat out/app')).toBe('built\n');
});

it('a compared run finds the cache of the one before it', async () => {
  const { there } = project();
  await there(large('cache'), COMPARED);

  expect(await there('ls out', COMPARED)).toBe('cache\n');
});

it.each([
  { does: 'leaves alone', line: 'true', left: 'out/data' },
  { does: 'appends to', line: 'echo more >> out/data', left: 'out/data' },
  { does: 'moves', line: 'mv out/data out/moved', left: 'out/moved' },
])("an earlier job's only copy stays if a failed try $does it", async ({ line, left }) => {
  const { there } = project();
  await there(large('data'));
  await there(`${large('cache')}; ${line}`, TRY);

  expect(await there('echo out/*')).toBe(`${left}\n`);
});
