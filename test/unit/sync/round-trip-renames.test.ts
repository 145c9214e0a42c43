import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { caselessDisk, lacksCaselessDisk } from '../../fixtures/caseless-disk.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };
const SET_UP = [
  'git init -q; echo runs > .meshworkignore; mkdir -p app/lib other',
  'seq 5 > app/a.txt; echo b > app/b; echo c > app/lib/c; echo o > other/o; git add .',
].join('\n');

function newProject(more = ''): string {
  const root = temporaryFolder();
  sh(root, `${SET_UP}\n${more}`);
  return root;
}

const edit = (change: string, path: string): string =>
  `f=$(ls ${path}); t=$(sed s/${change}/ $f); echo "$t" > $f`;
const unseenIn = (root: string): string => sh(root, 'find . -name kept').stdout;
/** Makes a file that no round sees, since .meshworkignore names `runs`. */
const UNSEEN = 'mkdir app/runs; echo k > app/runs/kept';

it.runIf(thorough).each([
  ['mv app web', 'web'],
  ['mkdir -m 700 new; mv app new/web', 'new/web'],
  ['mv app web; rm web/b; echo 6 >> web/a.txt; echo n > web/n', 'web'],
  ['mv app web; mv web/lib web/src; mv other web/other', 'web'],
  ['mv app App; touch App/a.txt App/b App/lib/c', 'App'],
  ['mkdir web; mv app/b web; rm app/a.txt app/lib/c; rmdir app/lib; rmdir app', 'app'],
])('after `%s` on either side, what only the other one has is in %s', async (line, folder) => {
  const alone = newProject();
  const renamedThere = newProject(UNSEEN);
  const renamedHere = newProject();
  sh(alone, line);
  const mesh = new RoundTrips(temporaryFolder());
  const withoutUnseen = (root: string) => (
    sh(root, 'rm -r */runs */*/runs; rmdir app'),
    seenIn(root)
  );
  await mesh.run(renamedThere, line, { ignored });
  await mesh.run(renamedHere, UNSEEN, { ignored });
  sh(renamedHere, line);
  const { tree } = await mesh.run(renamedHere, 'true', { ignored });
  for (const root of [renamedThere, tree]) {
    expect(unseenIn(root)).toBe(`./${folder}/runs/kept\n`);
    expect(withoutUnseen(root)).toEqual(seenIn(alone));
  }
});

describe('a folder that is renamed there while it is edited here', () => {
  async function renameBesideEdits() {
    const root = newProject();
    const meanwhile = (): void =>
      void sh(root, `${edit('1/one', 'app/a.txt')}; echo mine > app/mine`);
    const line = `mv app web; ${edit('5/five', 'web/a.txt')}; rm web/b`;
    const mesh = new RoundTrips(temporaryFolder());
    const { applied } = await mesh.run(root, line, { ignored, meanwhile });
    return { changes: applied.changes, seenHere: sh(root, 'ls; cat web/a.txt web/mine').stdout };
  }
  let played: ReturnType<typeof renameBesideEdits> | undefined;
  const outcome = () => (played ??= renameBesideEdits());

  it('a round merges an edit here with one in the folder that was renamed there', async () => {
    expect((await outcome()).seenHere).toBe('other\nweb\none\n2\n3\n4\nfive\nmine\n');
  });

  it('the changes of a job that renames a folder do not list what was made in it here', async () => {
    expect(JSON.stringify((await outcome()).changes)).not.toContain('mine');
  });

  it('a renamed folder is listed as deleted at its old paths, and as returned at its new ones', async () => {
    expect((await outcome()).changes).toMatchObject({
      returned: ['web/a.txt', 'web/lib/c'],
      deleted: ['app/a.txt', 'app/b', 'app/lib/c'],
    });
  });
});

it.each(
  firstOf(
    [
      ['gives it a protected name', '', 'mv app .vscode', 'app/b'],
      [
        'would give a file here a protected name',
        'echo x > app/config.toml',
        'mv app mise; rm mise/config.toml',
        'app/runs/kept',
      ],
      [
        'makes a link lead out',
        'ln -s ../../other app/lib/l',
        'mv app/lib lib; rm lib/l',
        'app/lib/runs/kept',
      ],
      [
        'takes it from under its ignore rule',
        'echo /app/p >> .meshworkignore; echo p > app/p',
        'mv app web',
        'app/p',
      ],
      [
        'makes a secret look plain',
        'mkdir .aws; echo c > .aws/x; echo s > .aws/credentials',
        'mv .aws web',
        '.aws/credentials',
      ],
    ],
    1,
  ),
)('a round does not move what is here if a rename there %s', async (_, setUp, line, staying) => {
  const root = newProject(`${setUp}\n${UNSEEN}; mkdir app/lib/runs; echo k > app/lib/runs/kept`);
  await new RoundTrips(temporaryFolder()).run(root, line, { ignored });
  expect(sh(root, 'ls -d .vscode mise/config.toml lib/l web/p web/credentials').stdout).toBe('');
  expect(sh(root, `ls -d ${staying}`).stdout).toBe(`${staying}\n`);
});

it.runIf(thorough)(
  '`undo` and `apply` move a renamed folder back and forth, with the files that no round sees',
  async () => {
    const root = newProject(UNSEEN);
    const mesh = new RoundTrips(temporaryFolder());
    const before = seenIn(root);
    const { job } = await mesh.run(root, 'mv app web; rm web/b; echo n > web/n', { ignored });
    const after = seenIn(root);
    await mesh.take(root, 'undo', job);
    expect(seenIn(root)).toEqual(before);
    await mesh.take(root, 'apply', job);
    expect(seenIn(root)).toEqual(after);
  },
);

it.runIf(thorough)('a round holds back the rename of a command that was cut off', async () => {
  const root = newProject();
  const job = await new RoundTrips(temporaryFolder()).begin(root, { ignored });
  sh(job.tree, 'mv app web; mv other/o other/p');
  await job.end({ isInterrupted: true });
  expect(sh(root, 'ls . other').stdout).toBe('.:\napp\nother\n\nother:\no\n');
  expect(seenIn(job.tree)).toEqual(seenIn(root));
});

it.runIf(thorough).each([
  ['before', 'mv app web', 'web/a.txt'],
  ['after', 'mv app web', 'web/a.txt'],
  ['after', 'mv app/a.txt app/z.txt', 'app/z.txt'],
])(
  'a round knows the base of a merge if the origin dies %s the node has done `%s`',
  async (when, line, path) => {
    const root = newProject();
    const mesh = new RoundTrips(temporaryFolder());
    const job = await mesh.begin(root, { ignored });
    sh(root, line);
    mesh.link = async (call, serve) => {
      if (!JSON.stringify(decodeCallFrame(call).value).includes('"op":"rename"'))
        return serve(call);
      if (when === 'after') await serve(call);
      throw new Error('the link is cut');
    };
    expect((await job.tick()).fault?.code).toBe('away');
    mesh.link = (call, serve) => serve(call);
    mesh.restart('origin');
    sh(root, edit('1/one', path));
    sh(job.tree, edit('5/five', '*/*.txt'));
    await job.end();
    expect(sh(root, 'cat */*.txt').stdout).toBe('one\n2\n3\n4\nfive\n');
    expect(seenIn(job.tree)).toEqual(seenIn(root));
  },
);

it.skipIf(!thorough || lacksCaselessDisk()).each(['origin', 'node'])(
  'a round keeps new spellings of files and nested folders, in case and Unicode form, if the disk of the %s ignores case',
  async (folding) => {
    const disk = await caselessDisk();
    const homes = temporaryFolder();
    if (folding === 'node') symlinkSync(disk, join(homes, 'executor'));
    const root = folding === 'origin' ? join(disk, 'project') : temporaryFolder();
    mkdirSync(root, { recursive: true });
    sh(root, `${SET_UP}; mkdir app/caf\u00e9; echo e > app/caf\u00e9/e`);
    const mesh = new RoundTrips(homes);
    const { tree } = await mesh.run(root, 'true', { ignored });
    const caseless = folding === 'origin' ? root : tree;
    sh(caseless, UNSEEN);
    const line = 'mv app App; cd App; mv lib Lib; mv b B; mv caf\u00e9 cafe\u0301';
    if (folding === 'node') sh(root, line);
    await mesh.run(root, folding === 'origin' ? line : 'true', { ignored });
    await mesh.run(root, 'true', { ignored });
    const listed = (folder: string): string =>
      Buffer.from(
        sh(folder, 'find [aA]pp -type f ! -name kept | sort | xargs').stdout,
        'latin1',
      ).toString();
    const expected = 'App/B App/Lib/c App/a.txt App/cafe\u0301/e\n';
    expect(listed(root)).toBe(expected);
    expect(listed(tree)).toBe(expected);
    expect(unseenIn(caseless)).toBe('./App/runs/kept\n');
  },
);
