import { describe, expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { diskClockMovedOn } from '../../fixtures/disk-clock.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/**
 * Files that a command moves there, most of them with their folder, which leaves their own times as
 * they were.
 */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const IGNORED = { bytesMax: 1e8, filesMax: 1000 };
const SET_UP = [
  "git init -q; printf '*.log\\nbuild*/\\ndist*/\\n.turbo\\nnode_modules\\n' > .gitignore",
  'mkdir -p sub/deep build/empty dist; echo "my notes" > sub/notes.log; echo deep > sub/deep/only.log; echo t > sub/t',
  'echo o > build/x.o; ln -s x.o build/link; echo d > dist/d; git add .',
].join('\n');

/**
 * A project for each line, whose files have been at the node for a while: new ones would come back
 * anyway.
 */
async function projectsThere(
  lines: readonly string[],
): Promise<{ mesh: RoundTrips; roots: Map<string, string> }> {
  const homes = temporaryFolder();
  const mesh = new RoundTrips(homes);
  const roots = new Map(lines.map((line) => [line, temporaryFolder()]));
  for (const root of roots.values()) {
    sh(root, SET_UP);
    await mesh.run(root, 'true', { ignored: IGNORED });
  }
  await diskClockMovedOn(homes, ...roots.values());
  return { mesh, roots };
}

describe('a command that moves ignored files there', () => {
  it.runIf(thorough)(
    'a command that moves ignored files there leaves the same files as here',
    async () => {
      const { mesh, roots } = await projectsThere([
        'mv sub docs',
        'git mv sub docs',
        'mkdir new; mv sub new/',
        'mv build build-old',
        'mv dist dist.old && mkdir dist',
        'mv dist dist.old && cp -R dist.old dist',
        'mv sub build/',
        'mv sub docs; mv docs/notes.log docs/deep .; mv build dist',
      ]);
      for (const [line, root] of roots) {
        const here = temporaryFolder();
        sh(here, `${SET_UP}\n${line}`);
        const { applied } = await mesh.run(root, line, { ignored: IGNORED });
        expect({ line, conflicts: applied.changes.conflicts }).toEqual({ line, conflicts: [] });
        expect({ line, files: seenIn(root) }).toEqual({ line, files: seenIn(here) });
      }
    },
  );

  it.runIf(thorough)(
    'a command that moves ignored files there deletes nothing here that stays there at its new place, since that is over the budget',
    async () => {
      const { mesh, roots } = await projectsThere([
        'head -c 2000 /dev/zero > build/large; mv build build-old',
      ]);
      for (const [line, root] of roots) {
        await mesh.run(root, line, { ignored: { ...IGNORED, bytesMax: 1000 } });
        expect(sh(root, 'cat build/x.o build/link').stdout).toBe('o\no\n');
      }
    },
  );

  it.runIf(thorough)(
    'a command that moves ignored files there keeps what is over the budget there, also after this machine has forgotten the agreed state',
    async () => {
      const home = temporaryFolder();
      const root = temporaryFolder();
      const mesh = new RoundTrips(home);
      const ignored = { ...IGNORED, bytesMax: 1000 };
      sh(root, SET_UP);
      await mesh.run(root, 'head -c 2000 /dev/zero > dist/large', { ignored });
      await mesh.run(root, 'true', { ignored });
      expect(sh(home, 'find origin/ -name agreed -prune -print -exec rm -r {} +').stdout).toContain(
        'agreed',
      );
      mesh.restart();
      expect((await mesh.run(root, "wc -c < dist/large | tr -d ' '", { ignored })).stdout).toBe(
        '2000\n',
      );
    },
  );

  it.runIf(thorough)(
    'a command that moves ignored files there keeps a way back for what went into a folder that scans leave out',
    async () => {
      const { mesh, roots } = await projectsThere([
        'mv build .turbo',
        'mkdir node_modules; mv build/x.o build/link node_modules/',
      ]);
      for (const [line, root] of roots) {
        const { job } = await mesh.run(root, line, { ignored: IGNORED });
        await mesh.take(root, 'undo', job);
        expect({ line, read: sh(root, 'cat build/x.o build/link').stdout }).toEqual({
          line,
          read: 'o\no\n',
        });
      }
    },
  );

  it.runIf(thorough)(
    'a command that moves ignored files there deletes nothing here that is held back at its new place',
    async () => {
      const { mesh, roots } = await projectsThere([
        'mkdir .vscode; mv sub/t .vscode/',
        'mv sub/notes.log notes.txt',
      ]);
      const [[protect = '', one = ''] = [], [show = '', other = ''] = []] = [...roots];
      const { applied } = await mesh.run(one, protect, { ignored: IGNORED });
      expect(applied.changes).toMatchObject({ deleted: [], held_back: ['.vscode/t', 'sub/t'] });
      const begun = await mesh.begin(other, { ignored: IGNORED });
      sh(begun.tree, show);
      await begun.end({ isInterrupted: true });
      expect(sh(other, 'cat sub/notes.log').stdout).toBe('my notes\n');
      await mesh.take(other, 'apply', begun.job);
      expect(sh(other, 'cat notes.txt; ls sub/notes.log').stdout).toBe('my notes\n');
    },
  );

  it('a command that moves ignored files there deletes nothing here where ignored files do not travel', async () => {
    const { mesh, roots } = await projectsThere(['mv sub build-sub']);
    for (const [line, root] of roots) {
      await mesh.run(root, line);
      expect(sh(root, 'cat sub/t').stdout).toBe('t\n');
    }
  });
});
