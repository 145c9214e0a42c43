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

/** A project whose files have been at the node for a while: new ones would come back anyway. */
async function projectThere(): Promise<{ mesh: RoundTrips; root: string }> {
  const homes = temporaryFolder();
  const root = temporaryFolder();
  const mesh = new RoundTrips(homes);
  sh(root, SET_UP);
  await mesh.run(root, 'true', { ignored: IGNORED });
  await diskClockMovedOn(homes, root);
  return { mesh, root };
}

describe('a command that moves ignored files there', () => {
  it
    .runIf(thorough)
    .each([
      'mv sub docs',
      'git mv sub docs',
      'mkdir new; mv sub new/',
      'mv build build-old',
      'mv dist dist.old && mkdir dist',
      'mv dist dist.old && cp -R dist.old dist',
      'mv sub build/',
      'mv sub docs; mv docs/notes.log docs/deep .; mv build dist',
    ])(
    'a command that moves ignored files there leaves the same files as here: %s',
    async (line) => {
      const { mesh, root } = await projectThere();
      const here = temporaryFolder();
      sh(here, `${SET_UP}\n${line}`);

      const { applied } = await mesh.run(root, line, { ignored: IGNORED });
      expect(applied.changes.conflicts).toEqual([]);
      expect(seenIn(root)).toEqual(seenIn(here));
    },
  );

  it.runIf(thorough)(
    'ignored files stay here if a command moves them to a folder that is over the budget',
    async () => {
      const { mesh, root } = await projectThere();
      const line = 'head -c 2000 /dev/zero > build/large; mv build build-old';
      await mesh.run(root, line, { ignored: { ...IGNORED, bytesMax: 1000 } });
      expect(sh(root, 'cat build/x.o build/link').stdout).toBe('o\no\n');
    },
  );

  it.runIf(thorough)(
    'an ignored file that is over the budget stays in the tree after this machine has forgotten the agreed state',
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

  it
    .runIf(thorough)
    .each(['mv build .turbo', 'mkdir node_modules; mv build/x.o build/link node_modules/'])(
    'a command that moves ignored files there keeps a way back for what went into a folder that scans leave out: %s',
    async (line) => {
      const { mesh, root } = await projectThere();
      const { job } = await mesh.run(root, line, { ignored: IGNORED });
      await mesh.take(root, 'undo', job);
      expect(sh(root, 'cat build/x.o build/link').stdout).toBe('o\no\n');
    },
  );

  it.runIf(thorough)(
    'a file that a command moves into a protected folder is not deleted here',
    async () => {
      const { mesh, root } = await projectThere();
      const line = 'mkdir .vscode; mv sub/t .vscode/';
      const { applied } = await mesh.run(root, line, { ignored: IGNORED });
      expect(applied.changes).toMatchObject({ deleted: [], held_back: ['.vscode/t', 'sub/t'] });
    },
  );

  it.runIf(thorough)(
    'an ignored file that an interrupted command has moved stays here until the move is applied',
    async () => {
      const { mesh, root } = await projectThere();
      const begun = await mesh.begin(root, { ignored: IGNORED });
      sh(begun.tree, 'mv sub/notes.log notes.txt');
      await begun.end({ isInterrupted: true });
      expect(sh(root, 'cat sub/notes.log').stdout).toBe('my notes\n');

      await mesh.take(root, 'apply', begun.job);
      expect(sh(root, 'cat notes.txt; ls sub/notes.log').stdout).toBe('my notes\n');
    },
  );

  it('a source that a command moves into an ignored folder stays here if ignored files do not travel', async () => {
    const { mesh, root } = await projectThere();
    await mesh.run(root, 'mv sub build-sub');
    expect(sh(root, 'cat sub/t').stdout).toBe('t\n');
  });
});
