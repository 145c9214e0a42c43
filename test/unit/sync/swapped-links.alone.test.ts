import * as fs from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/**
 * What outlived its job, or runs beside it, puts a link in the place of a file just after somebody
 * looked at that.
 */
const swap = vi.hoisted(() => ({
  /** Ends of paths. */
  ends: null as string | null,
  calls: [] as readonly string[],
  put: (): void => undefined,
}));

vi.mock('node:fs', async (importOriginal) => {
  const real = await importOriginal<typeof fs>();
  const watched = (name: 'lstatSync' | 'copyFileSync' | 'mkdirSync') => [
    name,
    (...args: unknown[]): unknown => {
      const result: unknown = Reflect.apply(real[name], real, args);
      const path = String(args[name === 'copyFileSync' ? 1 : 0]);
      if (swap.ends !== null && swap.calls.includes(name) && path.endsWith(swap.ends)) swap.put();
      return result;
    },
  ];
  return {
    ...real,
    ...Object.fromEntries((['lstatSync', 'copyFileSync', 'mkdirSync'] as const).map(watched)),
  };
});

const temporaryFolder = temporaryFolders();
afterEach(() => {
  swap.ends = null;
});

it.each(['symbolic', 'hard'])(
  'a new mode and time of a file go to that file alone, not through a %s link',
  async (kind) => {
    const root = temporaryFolder();
    const home = temporaryFolder();
    const victim = join(home, 'victim');
    fs.writeFileSync(victim, 'v', { mode: 0o600 });
    fs.utimesSync(victim, 1, 1);
    sh(root, 'touch .meshwork.toml; printf 1 > a');
    const mesh = new RoundTrips(home);
    const file = join((await mesh.run(root, 'true')).tree, 'a');
    let swaps = 0;
    swap.put = () => {
      swaps += 1;
      fs.rmSync(file, { force: true });
      if (kind === 'symbolic') fs.symlinkSync(victim, file);
      else fs.linkSync(victim, file);
    };
    swap.calls = ['lstatSync'];
    mesh.link = async (call, serve) => {
      swap.ends = Buffer.from(call).includes('"op":"place"') && swaps === 0 ? '/a' : null;
      return serve(call).finally(() => (swap.ends = null));
    };
    sh(root, 'chmod 755 a; touch a');
    await mesh.begin(root);
    const { mode, mtimeMs } = fs.statSync(victim);
    expect({ mode: mode & 0o777, mtimeMs, wasSwapped: swaps > 0 }).toEqual({
      mode: 0o600,
      mtimeMs: 1000,
      wasSwapped: true,
    });
  },
);
