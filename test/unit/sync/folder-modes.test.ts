import { execFileSync } from 'node:child_process';
import { mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { isUnlockedForNow } from '../../../src/sync/files/folder-modes.ts';
import { TreeFolders } from '../../../src/sync/files/tree-folders.ts';
import type { RoundOutcome } from '../../../src/sync/thread/origin-interface.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { COMMAND_ENV, RoundTrips } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
assumeFilesClosed();
const NOBODY = 65_534;
const ALL = { ignored: { bytesMax: 1e9, filesMax: 1000 } };
const START = `umask 022; git init -q; mkdir -p full/in empty logs; echo 1 > full/a; echo 1 > full/in/b
  echo logs > .gitignore; echo 1 > logs/l; git add -A; git commit -qm 1`;

/** @param expected octal modes, by path below `top` */
function expectModes(top: string, expected: Readonly<Record<string, string>>): void {
  const modeOf = (path: string): string => (statSync(join(top, path)).mode & 0o7777).toString(8);
  const found = Object.fromEntries(Object.keys(expected).map((path) => [path, modeOf(path)]));
  expect(found).toEqual(expected);
}

describe.each(process.geteuid?.() === 0 ? ['root', 'an ordinary user'] : ['this user'])(
  'modes of folders for %s',
  (who) => {
    let root = '';
    let mesh: RoundTrips;
    /** With two ids, a shell would go back to the real one. */
    const typed = (cwd: string, line: string): void => {
      const start = who === 'an ordinary user' ? ['setpriv', '--reuid', String(NOBODY)] : [];
      execFileSync('env', [...start, 'sh', '-ec', line], { cwd, env: COMMAND_ENV, stdio: 'pipe' });
    };
    const run = async (line: string) => {
      const begun = await mesh.begin(root, ALL);
      typed(begun.tree, line);
      const ended = await begun.end({ line });
      const troubles = ({ fault, missing, notices }: RoundOutcome) => [fault, missing, ...notices];
      expect([begun.filled, ended].flatMap(troubles).filter(Boolean), line).toEqual([]);
      return { ...begun, returned: ended.changes.returned };
    };

    beforeEach(() => {
      const top = temporary();
      // On macOS a new folder gets the group of the one above, and only members may set its bit 2000.
      execFileSync('chgrp', [String(process.getegid?.()), top]);
      root = join(top, 'project');
      mkdirSync(root);
      if (who === 'an ordinary user') {
        execFileSync('chown', ['-R', String(NOBODY), top]);
        vi.spyOn(process, 'getuid').mockReturnValue(NOBODY);
        process.seteuid?.(NOBODY);
      }
      typed(root, START);
      mesh = new RoundTrips(join(top, 'mesh'));
    });
    afterEach(() => {
      if (who === 'an ordinary user') process.seteuid?.(0);
      vi.restoreAllMocks();
    });

    it.runIf(thorough)(
      'modes of folders come home as changes of their job, which undo and apply take like any other',
      async () => {
        const { job, returned } = await run(
          'chmod 700 full empty logs; echo 2 > full/a; mkdir -m 1777 new; mkdir -m 2750 shared',
        );
        expect(returned).toEqual(['empty', 'full', 'full/a', 'logs', 'new', 'shared']);
        expectModes(root, { full: '700', empty: '700', logs: '700', new: '1777', shared: '2750' });

        await mesh.take(root, 'undo', job);
        expectModes(root, { full: '755', empty: '755', logs: '755' });
        expectModes((await run(':')).tree, { full: '755', empty: '755', logs: '755' });

        await mesh.take(root, 'apply', job);
        expectModes(root, { full: '700', new: '1777' });
      },
    );

    it.runIf(thorough)(
      'modes of folders here hold in the tree, even where a job has set others meanwhile',
      async () => {
        typed(root, 'chmod 775 full; mkdir -m 700 own');
        const begun = await mesh.begin(root, ALL);
        expectModes(begun.tree, { full: '775', own: '700' });

        typed(begun.tree, 'chmod 711 full; mkdir -m 711 both');
        typed(root, 'chmod 750 full; mkdir -m 750 both');
        await begun.end();
        expectModes(root, { full: '750', both: '750' });
        expectModes(begun.tree, { full: '750', both: '750' });
      },
    );

    it.runIf(thorough)('modes of folders do not depend on the umask of the daemons', async () => {
      const before = process.umask(0o077);
      try {
        const { tree, returned } = await run('umask 002; mkdir new');
        expect(returned).toEqual(['new']);
        expectModes(tree, { 'full/in': '755' });
        expectModes(root, { 'full/in': '755', new: '775' });
      } finally {
        process.umask(before);
      }
    });

    it.runIf(thorough).each(['a-w', '644', '0'])(
      'commits still travel both ways after the undo of a chmod -R %s of the whole project',
      async (mode) => {
        const { job } = await run(`top=$PWD; cd /; find "$top" -depth -exec chmod ${mode} {} +`);
        await mesh.take(root, 'undo', job);
        typed(root, 'echo 2 > full/a; git commit -qam 2');
        await run('git log --format=%s | grep -qx 2; touch new; git add new; git commit -qm 3');
        typed(root, 'git log --format=%s | grep -qx 3');
      },
    );

    it.runIf(thorough)(
      'a locked folder keeps its mode although it was scanned while a round worked in it',
      async () => {
        await run('chmod 0 full');
        const round = new TreeFolders(root, null, 'theirs');
        round.enter('full');
        await mesh.begin(root, { ...ALL, node: 'other' });
        round.close();
        expectModes((await run(':')).tree, { full: '0' });
      },
    );

    it('a locked folder that a round gives a new mode does not count as unlocked for a moment', () => {
      typed(root, 'chmod 0 full');
      const folders = new TreeFolders(root, null, 'theirs');
      folders.setMode('full', 0o755);
      folders.close();
      expectModes(root, { full: '755' });
      expect(isUnlockedForNow(statSync(join(root, 'full')))).toBe(false);
    });

    it.runIf(thorough).each(['555', '500', '600', '300', '0'])(
      'modes of folders such as %s break no later round',
      async (mode) => {
        const lock = `chmod ${mode} full/in full`;
        const open = 'chmod 755 full; chmod 755 full/in';
        await run(
          `echo 2 > full/in/b; echo new > full/c; mkdir made; echo 1 > made/m; ln full/c made/twin; ln full/in/b made/b; chmod ${mode} made; ${lock}`,
        );
        expectModes(root, { full: mode, made: mode });
        mesh.restart();
        const fresh = await mesh.begin(root, { ...ALL, node: 'other' });
        await fresh.end();
        expectModes(fresh.tree, { full: mode, made: mode });

        const idle = await run(':');
        expect(idle.returned).toEqual([]);
        expectModes(idle.tree, { full: mode });
        const { job } = await run(
          `${open}; rm full/a; echo 3 >> full/in/b; mkdir full/sub; ${lock}`,
        );
        expectModes(root, { full: mode });
        typed(
          root,
          `${open}; test ! -e full/a; test -d full/sub; grep -q 3 full/in/b; echo 4 > full/in/d; rm full/c; ${lock}`,
        );
        await run(`${open}; grep -q 4 full/in/d; test ! -e full/c; ${lock}`);

        expect((await mesh.take(root, 'undo', job)).changes.conflicts).toEqual([]);
        await run(`${open}; test -e full/a; chmod 755 made; rm -r made`);
        expectModes(root, { full: '755', 'full/in': '755' });
        typed(root, 'test ! -e made');
      },
    );
  },
);
