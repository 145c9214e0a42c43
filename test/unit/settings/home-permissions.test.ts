import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ensureHome } from '../../../src/settings/ensure-home.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { homeNotice } from '../../../src/settings/home-risk.ts';
import { isLacking, lacks } from '../../fixtures/needs.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
/** An account that no machine has, and a group that nobody here is in alone. */
const STRANGER = 54_321;

const fieldsOf = (file: string): string[][] =>
  existsSync(file)
    ? readFileSync(file, 'utf8')
        .split('\n')
        .map((line) => line.split(':'))
    : [];
const primaryGroups = new Set(fieldsOf('/etc/passwd').map(([, , , group]) => group));
/** The number of a group without members. */
const lonelyGroup =
  process.platform === 'linux'
    ? fieldsOf('/etc/group').find(
        ([, , id, members]) => members === '' && !primaryGroups.has(id),
      )?.[2]
    : undefined;

/** A folder with `mode` and `owner`, in which MESHWORK_HOME is to be. */
function above(mode: number, owner?: number): string {
  const path = join(folder(), 'above');
  mkdirSync(path);
  if (owner !== undefined) chownSync(path, owner, owner);
  chmodSync(path, mode);
  return path;
}

function expectRefused(path: string, who: RegExp): void {
  expect(() => ensureHome(homeAt(path))).toThrow(
    expect.objectContaining({
      code: 'home_not_writable',
      message: expect.stringMatching(who) as string,
    }),
  );
  expect(existsSync(path)).toBe(false);
}

describe('a new MESHWORK_HOME', () => {
  it.each([
    ['its own account alone writes', 0o700],
    ['others may read', 0o755],
    ['everybody writes, and renames only what is theirs', 0o1777],
  ])('a new MESHWORK_HOME is made where %s', (_where, mode) => {
    const path = join(above(mode), 'deep/home');
    ensureHome(homeAt(path));
    expect(homeNotice(path)).toBeNull();
  });

  it('a new MESHWORK_HOME is refused below a folder in which everybody may rename it', () => {
    const open = above(0o777);
    expectRefused(
      join(open, 'home'),
      /every account may write to .*above, and so could replace it \(`chmod o-w '.*above'` ends that\)/,
    );
  });

  it('a new MESHWORK_HOME is refused if a link leads below a folder in which everybody writes', () => {
    const open = above(0o777);
    const link = join(folder(), 'link');
    mkdirSync(join(open, 'real'));
    symlinkSync(join(open, 'real'), link);
    expectRefused(join(link, 'home'), /every account may write to .*above/);
  });

  it.skipIf(lacks('root')).each([
    { kind: 'plain', mode: 0o755 },
    { kind: 'sticky', mode: 0o1777 },
  ])('a new MESHWORK_HOME is refused below a $kind folder of another account', ({ mode }) => {
    expectRefused(join(above(mode, STRANGER), 'home'), /account 54321 owns .*above/);
  });

  it.skipIf(lacks('root'))(
    'a new MESHWORK_HOME is refused below a folder in which another group writes',
    () => {
      const path = above(0o775);
      chownSync(path, 0, STRANGER);
      expectRefused(join(path, 'home'), /group 54321 may write to .*above/);
    },
  );

  const lacksGroup = isLacking(
    'a group without members',
    lonelyGroup === undefined ? 'add one to /etc/group' : null,
  );
  it.skipIf(lacks('root') || lacksGroup)(
    'a new MESHWORK_HOME is made where only a group that nobody else is in writes',
    () => {
      const open = above(0o775);
      chownSync(open, 0, Number(lonelyGroup));
      ensureHome(homeAt(join(open, 'home')));
      expect(existsSync(join(open, 'home'))).toBe(true);
    },
  );
});

describe('a MESHWORK_HOME that exists', () => {
  function homeBelowOpenFolder() {
    const open = above(0o777);
    const path = join(open, 'home');
    mkdirSync(path, { mode: 0o700 });
    return { open, path };
  }

  it('a MESHWORK_HOME that exists is used even if others could replace it', () => {
    const { path } = homeBelowOpenFolder();
    expect(() => ensureHome(homeAt(path))).not.toThrow();
  });

  it('a MESHWORK_HOME that others could replace gets a notice with the remedy', () => {
    const { open, path } = homeBelowOpenFolder();
    expect(homeNotice(path)).toContain(`run \`chmod o-w '${open}'\``);
  });

  it('the remedy for a folder with an apostrophe in its name is quoted for a shell', () => {
    const open = join(folder(), "bob's");
    mkdirSync(join(open, 'home'), { recursive: true, mode: 0o700 });
    chmodSync(open, 0o777);
    expect(homeNotice(join(open, 'home'))).toContain(String.raw`/bob'\''s'`);
  });

  it('a MESHWORK_HOME gets no notice once others may no longer write in the folder above it', () => {
    const { open, path } = homeBelowOpenFolder();
    chmodSync(open, 0o755);
    expect(homeNotice(path)).toBeNull();
  });

  it.skipIf(lacks('root'))('a MESHWORK_HOME that another account owns gets a notice', () => {
    const path = above(0o700, STRANGER);
    expect(homeNotice(path)).toContain(`run \`sudo chown -R 0 '${path}'\``);
  });

  it.skipIf(lacks('root'))(
    "a MESHWORK_HOME in another account's folder gets the advice to move it",
    () => {
      const path = join(above(0o700, STRANGER), 'home');
      mkdirSync(path);
      expect(homeNotice(path)).toMatch(/account 54321 owns .*move it into a folder of your own/);
    },
  );
});
