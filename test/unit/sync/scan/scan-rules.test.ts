import { execFileSync } from 'node:child_process';
import { mkdirSync, statSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { ScanHere } from '../../../../src/sync/scan/scan-types.ts';
import { lacksByteNames } from '../../../fixtures/needs.ts';
import { SAVED_FORMS, UNCLEAR_FORMS } from '../../../fixtures/saved-texts.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { until } from '../../../fixtures/until.ts';
import { isSettled } from '../../../../src/platform/files/disk-clock.ts';
import { type Asked, Bench, outOf, sourcesOf, topsOf } from './bench.ts';

const temporary = temporaryFolders();
const project = (
  files: Readonly<Record<string, string>>,
  tracked: readonly string[] | null = null,
): Bench => new Bench(temporary(), files, tracked);
const dependenciesOf = ({ facts }: ScanHere): readonly string[] => facts.dependencies;

/** Scans here, and checks that an executor would class every entry alike. */
async function scanBoth(made: Bench, asked: Asked = {}): Promise<ScanHere> {
  const scan = await made.scan(asked);
  const there = await made.asThere(scan);
  const isKeptHere = (path: string): boolean =>
    scan.excluded.get(path) === 'secret' || scan.excluded.get(path) === 'outward';
  expect(sourcesOf(there).filter((path) => !isKeptHere(path))).toEqual(sourcesOf(scan));
  expect(
    Object.entries(topsOf(there))
      .filter(([path]) => !isKeptHere(path))
      .toSorted(),
  ).toEqual(Object.entries(topsOf(scan)).toSorted());
  return scan;
}

/** A project without git, with products, dependencies and caches of several tools. */
function projectWithoutGit(): Bench {
  const made = project({
    'dist/b.js': '',
    'node_modules/x': '',
    'sub/node_modules/y': '',
    'sub/__pycache__/a.pyc': '',
  });
  made.write({
    'env3/pyvenv.cfg': '',
    'tag/CACHEDIR.TAG': '',
    'rust/Cargo.toml': '',
    'rust/target/x': '',
  });
  made.write({ 'target/kept': '', 'package-lock.json': '{}', '.gitignore': 'dist\n', '.hg/x': '' });
  return made;
}

test('without git, products are sources', async () => {
  const scan = await scanBoth(projectWithoutGit());
  expect(sourcesOf(scan)).toEqual([
    '.gitignore',
    'dist/b.js',
    'package-lock.json',
    'rust/Cargo.toml',
    'target/kept',
  ]);
});

test('without git, caches and what belongs to one machine are left out', async () => {
  const scan = await scanBoth(projectWithoutGit());
  expect(outOf(scan)).toEqual({
    'rust/target': 'dependency',
    env3: 'dependency',
    'sub/__pycache__': 'cache',
    tag: 'cache',
    '.hg': 'ignore_file',
  });
});

test('without git, dependencies count as ignored', async () => {
  const scan = await scanBoth(projectWithoutGit());
  expect(topsOf(scan)).toMatchObject({ 'sub/node_modules/y': 'sub/node_modules' });
  expect(dependenciesOf(scan)).toEqual(['node_modules', 'rust/target', 'sub/node_modules']);
  expect(scan.facts.lockfiles).toEqual(['package-lock.json', 'rust/Cargo.toml']);
});

test('without git, .meshworkignore can make sources of dependencies', async () => {
  const made = projectWithoutGit();
  await made.scan();
  made.write({ '.meshworkignore': '!node_modules/\n' });
  expect(sourcesOf(await scanBoth(made))).toContain('node_modules/x');
});

describe.each([true, false])('with git: %s', (isGit) => {
  test('.meshworkignore holds at any depth, for tracked files too', async () => {
    const files = {
      '.meshworkignore': '*.big\n/data/\n!keep.big\n',
      'x.big': '',
      'keep.big': '',
      'data/y': '',
      only: '',
    };
    const inner = { 'sub/.meshworkignore': 'only\n!*.big\n', 'sub/only': '', 'sub/z.big': '' };
    const scan = await scanBoth(
      project({ ...files, ...inner }, isGit ? ['x.big', 'data/y'] : null),
    );
    expect(sourcesOf(scan)).toEqual([
      '.meshworkignore',
      'keep.big',
      'only',
      'sub/.meshworkignore',
      'sub/z.big',
    ]);
    expect(outOf(scan)).toEqual({
      'x.big': 'ignore_file',
      data: 'ignore_file',
      'sub/only': 'ignore_file',
    });
  });

  test('exclude wins over include, which wins over ignore files', async () => {
    const made = project(
      {
        '.gitignore': 'build/\n*.log\ncache/\n',
        '.meshworkignore': 'notes/\nbuild/\n*.log\ncache/\n.env\n',
      },
      isGit ? [] : null,
    );
    for (const path of [
      'b.c',
      'notes/n',
      'build/gen.h',
      'build/deep/other.h',
      'build/x.o',
      'keep.log',
      'o.log',
      'cache/c1/f',
      'cache/c2/f',
      '.env',
    ])
      made.write({ [path]: '' });
    const ship = {
      include: ['build/**/*.h', 'keep.log', 'notes/'],
      exclude: ['b.c', 'other.h'],
      ignored: ['cache/c1'],
    };
    const scan = await scanBoth(made, { ship, typedExclude: ['b.c'] });
    expect(sourcesOf(scan)).toEqual([
      '.gitignore',
      '.meshworkignore',
      'build/gen.h',
      'cache/c1/f',
      'keep.log',
      'notes/n',
    ]);
    expect(outOf(scan)).toEqual({
      'b.c': 'option',
      '.env': 'secret',
      'build/deep': 'ignore_file',
      'build/x.o': 'ignore_file',
      'o.log': 'ignore_file',
      'cache/c2': 'ignore_file',
    });
    expect(scan.facts.withheld).toEqual([]);
  });

  test('untracked secrets are withheld until the user decides', async () => {
    const files = {
      '.gitignore': '.env\n',
      '.env': 'A=1',
      '.env.example': '',
      'certs/a.key': '',
      'tracked.env': '',
      id_rsa: '',
    };
    const read = {
      '.npmrc': '//r/:_authToken=abc\n',
      'sub/.npmrc': 'save-exact=true\n',
      'public.pem': '-----BEGIN CERTIFICATE-----',
    };
    const made = project({ ...files, ...read }, isGit ? ['tracked.env'] : null);
    const first = await scanBoth(made);
    const secret = ['.env', '.npmrc', 'certs/a.key', 'id_rsa', ...(isGit ? [] : ['tracked.env'])];
    expect(first.facts.withheld).toEqual(secret);
    expect(first.facts.undecided).toEqual(secret);
    expect([...first.excluded.keys()].toSorted()).toEqual(secret);
    const second = await scanBoth(made, {
      secrets: { '.env': 'send', 'certs/a.key': 'skip', 'tracked.env': 'skip' },
    });
    expect([...second.secrets]).toEqual(['.env']);
    expect(second.entries.get('.env')?.top).toBeUndefined();
    expect(second.facts).toMatchObject({
      undecided: ['.npmrc', 'id_rsa'],
      tracked: isGit ? ['tracked.env'] : [],
    });
    expect(second.facts.withheld).toContain('certs/a.key');
  });

  test('an .npmrc is a secret only while it holds a token', async () => {
    const made = project(
      { '.npmrc': '//r/:_authToken=abc\n', 'sub/.npmrc': 'save-exact=true\n' },
      isGit ? [] : null,
    );
    await made.scan();
    made.write({ '.npmrc': 'save-exact=true\n', 'sub/.npmrc': '//r/:_authToken=abc\n' });
    expect((await made.scan()).facts.undecided.filter((path) => path.endsWith('.npmrc'))).toEqual([
      'sub/.npmrc',
    ]);
  });

  test('a decision about a folder holds for the secrets in it', async () => {
    const made = project(
      { '.gitignore': '*.env\n', 'conf/t.env': '', 'other/x.env': '' },
      isGit ? ['conf/t.env'] : null,
    );
    made.write({ 'conf/deep/db.env': '', 'conf/local/own.env': '', 'conf/local/kept.env': '' });
    const sent = await scanBoth(made, {
      secrets: { 'conf/': 'send', 'conf/local/': 'skip', 'conf/local/own.env': 'send' },
    });
    expect([...sent.secrets]).toEqual([
      'conf/deep/db.env',
      'conf/local/own.env',
      ...(isGit ? [] : ['conf/t.env']),
    ]);
    expect(sent.facts).toMatchObject({
      withheld: ['conf/local/kept.env', 'other/x.env'],
      undecided: ['other/x.env'],
    });
    expect((await made.scan({ secrets: { 'conf/': 'skip' } })).facts.tracked).toEqual(
      isGit ? ['conf/t.env'] : [],
    );
  });

  test('only a typed option that names a secret exactly is consent', async () => {
    const made = project(
      { '.gitignore': '.env\nconf/\nnode_modules/\n', '.env': '', 'conf/a.key': '' },
      isGit ? [] : null,
    );
    made.write({ 'node_modules/x/b.key': '', 'node_modules/x/i.js': '' });
    const committed = await scanBoth(made, {
      ship: { include: ['.env'], ignored: ['conf', 'conf/a.key', 'node_modules'] },
    });
    expect(sourcesOf(committed)).toEqual(['.gitignore', 'node_modules/x/i.js']);
    expect(dependenciesOf(committed)).toEqual([]);
    expect(committed.facts).toMatchObject({
      undecided: ['.env', 'conf/a.key'],
      withheldInside: ['node_modules/x/b.key'],
    });

    const include = ['/.env', 'conf/*'];
    const typed = await scanBoth(made, { ship: { include }, typedInclude: include });
    expect([...typed.secrets]).toEqual(['.env']);
    expect(typed.facts.undecided).toEqual(['conf/a.key']);
  });

  test('a link, a FIFO or a huge file in the place of an ignore file or of .git is not read as one', async () => {
    const made = project(
      { 'a.c': '', 'sub/b.c': '', rules: '*.c\n', 'large/.git': '' },
      isGit ? [] : null,
    );
    symlinkSync('rules', made.at('.meshworkignore'));
    execFileSync('mkfifo', [made.at('sub/.meshworkignore'), made.at('sub/.git')]);
    truncateSync(made.at('large/.git'), 2 ** 40);
    const scan = await scanBoth(made);
    expect(sourcesOf(scan)).toEqual(['.meshworkignore', 'a.c', 'rules', 'sub/b.c']);
    expect(scan.repositories).toEqual(isGit ? [''] : []);
  });

  test("the files of Yarn's Plug'n'Play are dependencies, unless they are sent as they are", async () => {
    const made = project(
      { 'yarn.lock': '', '.pnp.cjs': '', '.gitignore': '.pnp.*\n' },
      isGit ? [] : null,
    );
    const scan = await scanBoth(made);
    expect(dependenciesOf(scan)).toEqual(['.pnp.cjs']);
    expect(outOf(scan)).toEqual({ '.pnp.cjs': 'dependency' });
    const sent = await scanBoth(made, { ship: { ignored: ['.pnp.*'] } });
    expect(dependenciesOf(sent)).toEqual([]);
    expect(outOf(sent)).toEqual({});
  });

  test('of dependencies, caches and what is prepared or left out, the scan of a tree lists only the outputs', async () => {
    const made = project(
      { '.gitignore': 'node_modules\n.turbo\n', '.meshworkignore': 'left\n' },
      isGit ? [] : null,
    );
    for (const path of [
      'node_modules/a/r.xml',
      'node_modules/a/i.js',
      'node_modules/b/i.js',
      '.turbo/r.xml',
      'left/r.xml',
      'made/x',
    ])
      made.write({ [path]: '' });
    const there = await made.asThere(await made.scan(), {
      outputs: ['**/*.xml'],
      prepared: ['made'],
      installed: [],
    });
    expect(topsOf(there)).toEqual({
      'node_modules/a/r.xml': 'node_modules',
      '.turbo/r.xml': '.turbo',
      'left/r.xml': 'left/r.xml',
    });
    expect(there.entries.get('node_modules/a')).toEqual({
      kind: 'folder',
      mode: expect.any(Number),
      top: 'node_modules',
    });
    expect(outOf(there)).toEqual({
      'node_modules/a/i.js': 'dependency',
      'node_modules/b': 'dependency',
      made: 'dependency',
    });
  });
});

test('a secret in an ignored folder stays here without a question, unless the user decided', async () => {
  const made = project({ '.gitignore': 'build/\n', 'build/.env': '', 'build/app': '' }, []);
  expect((await scanBoth(made)).facts).toMatchObject({
    withheld: [],
    withheldInside: ['build/.env'],
  });
  const sent = await scanBoth(made, { secrets: { 'build/.env': 'send', '../x': 'send' } });
  expect(sourcesOf(sent)).toEqual(['.gitignore', 'build/.env']);
  expect(topsOf(sent)).toEqual({ 'build/app': 'build' });
});

test('a secret that is excluded stays here although the user decided to send it', async () => {
  const made = project({ '.gitignore': 'build/\n', 'build/.env': '', 'build/app': '' }, []);
  await made.scan({ secrets: { 'build/.env': 'send' } });
  const excluded = await scanBoth(made, {
    secrets: { 'build/.env': 'send' },
    ship: { exclude: ['.env'] },
  });
  expect(sourcesOf(excluded)).toEqual(['.gitignore']);
});

test('an ignored folder that the user decided to send travels like sources, but for its dependencies', async () => {
  const made = project(
    { '.gitignore': 'certs/\nnode_modules/\n', '.meshworkignore': '*.bak\n' },
    [],
  );
  for (const path of [
    'a.crt',
    'a.key',
    'old.bak',
    'in/no.txt',
    'node_modules/x',
    '../node_modules/y',
  ])
    made.write({ [`certs/${path}`]: '' });
  const scan = await scanBoth(made, {
    secrets: { 'certs/': 'send', 'certs/in/no.txt': 'skip', 'node_modules/': 'send' },
  });
  expect(sourcesOf(scan)).toEqual(['.gitignore', '.meshworkignore', 'certs/a.crt', 'certs/a.key']);
  expect([...scan.secrets]).toEqual(['certs/a.key']);
  expect(dependenciesOf(scan)).toEqual(['node_modules']);
});

test('a pattern includes files of dependencies only if it names their folder', async () => {
  const made = project(
    { '.gitignore': 'node_modules/\nout/\n', 'node_modules/x/gen/a.h': '', 'out/gen/b.h': '' },
    [],
  );
  expect(sourcesOf(await scanBoth(made, { ship: { include: ['**/gen/*.h'] } }))).toEqual([
    '.gitignore',
    'out/gen/b.h',
  ]);
  const exact = await scanBoth(made, { ship: { include: ['node_modules/x/'] } });
  expect(sourcesOf(exact)).toEqual(['.gitignore', 'node_modules/x/gen/a.h']);
  expect(dependenciesOf(exact)).toEqual(['node_modules']);
});

test("`deps` holds dependencies only beside Mix's lockfile", async () => {
  const files = { 'ex/mix.lock': '', 'ex/deps/a': '', 'c/deps/a.c': '', '.gitignore': 'deps/\n' };
  const scan = await scanBoth(project(files, []));
  expect(dependenciesOf(scan)).toEqual(['ex/deps']);
  expect(topsOf(scan)).toEqual({ 'c/deps/a.c': 'c/deps', 'ex/deps/a': 'ex/deps' });
});

test('an ignored `target` counts among the dependencies, with its files listed', async () => {
  const scan = await scanBoth(project({ 'target/x': '', '.gitignore': 'target/\n' }, []));
  expect(dependenciesOf(scan)).toEqual(['target']);
  expect(topsOf(scan)).toEqual({ 'target/x': 'target' });
});

test('a link with the name node_modules counts as dependencies, not as one that leads out', async () => {
  const made = project({}, []);
  symlinkSync(made.home, made.at('node_modules'));
  const scan = await scanBoth(made);
  expect(dependenciesOf(scan)).toEqual(['node_modules']);
  expect(topsOf(scan)).toEqual({});
  expect(scan.facts.outward).toEqual([]);
});

/** `up` and `home` lead out, `own` leads into the project by its full path, and `sh` to a program. */
function projectWithLinks(): Bench {
  const made = project({ a: '' });
  const links = { up: '../x', home: '/home/ann/x', own: made.at('a'), sh: '/bin/sh' };
  for (const [path, target] of Object.entries(links)) symlinkSync(target, made.at(path));
  return made;
}

test('links that lead out of the project are not sent, unless they lead to programs', async () => {
  const scan = await projectWithLinks().scan();
  expect(outOf(scan)).toEqual({ up: 'outward', home: 'outward' });
  expect(scan.facts.outward).toEqual(['home', 'up']);
  expect(scan.facts.notices).toContain(
    'The link up is not sent: it leads out of the project, to ../x.',
  );
});

test('a link that names the full path of the project binds it to that path', async () => {
  expect((await projectWithLinks().scan()).facts.buildTree).toBe('own');
});

test('the scan of a tree lists a link that leads out', async () => {
  const made = projectWithLinks();
  const there = await made.asThere(await made.scan());
  expect(there.entries.get('up')).toEqual({ kind: 'link', target: '../x' });
});

test.skipIf(lacksByteNames())('a scan lists names of any bytes', async () => {
  const made = project({});
  const folder = Buffer.concat([Buffer.from(`${made.root}/`), Buffer.from([0xc0])]);
  mkdirSync(folder);
  writeFileSync(Buffer.concat([folder, Buffer.from([0x2f, 0xff])]), '');

  const scan = await scanBoth(made);
  expect(sourcesOf(scan)).toEqual(['\xc0/\xff']);
  expect(outOf(scan)).toEqual({});
  expect(scan.facts.notices).toEqual([]);
});

test('a scan leaves out a name that a disk could take for .git', async () => {
  const scan = await scanBoth(project({ 'git~1/x': '' }));
  expect(sourcesOf(scan)).toEqual([]);
  expect(outOf(scan)).toEqual({ 'git~1': 'special' });
  expect(scan.facts.notices).toEqual([expect.stringContaining('left out: git~1 has')]);
});

/** 31 sources with 35 bytes in all, and 30 far larger files that git ignores. */
function projectOf31Sources(): Bench {
  const made = project({ '.gitignore': 'out/\n' }, []);
  for (let at = 0; at < 30; at++)
    made.write({ [`data/raw/${at}`]: 'x', [`out/${at}`]: 'x'.repeat(100) });
  return made;
}

test.each([
  { limit: { filesMax: 20 }, message: /31 files, more than the 20 of.*data\/raw \(30\)/ },
  { limit: { filesMax: 2 }, message: /more than the 2 of/ },
  { limit: { bytesMax: 34 }, message: /project_bytes_max/ },
])('a project is refused as too large under the limit $limit', async ({ limit, message }) => {
  const made = projectOf31Sources();
  expect(await made.scanner.scan(made.request(limit), 'thorough')).toMatchObject({
    error: { code: 'too_large', message: expect.stringMatching(message) },
  });
});

test('a project whose sources alone fit the limits is scanned whole, also after refusals', async () => {
  const made = projectOf31Sources();
  for (const limit of [{ filesMax: 20 }, { filesMax: 2 }, { bytesMax: 34 }])
    await made.scanner.scan(made.request(limit), 'thorough');

  const scan = await made.scan({ filesMax: 31, bytesMax: 35 });
  expect(scan.entries).toEqual((await made.fresh()).entries);
});

test('a scan gets through patterns that a regular expression would try for years', async () => {
  const evil = `${'*a'.repeat(60)}b`;
  const name = 'a'.repeat(250);
  const made = project({ [name]: '', [`${name}b`]: '', '.meshworkignore': evil });
  expect(
    sourcesOf(await scanBoth(made, { ship: { exclude: [`x${evil}`], ignored: [`${evil}x`] } })),
  ).toEqual(['.meshworkignore', name]);
});

const RULES = '# Entwürfe\nEntwürfe/\n*.tmp\n!kept.tmp\n';

test.each(SAVED_FORMS)('a .meshworkignore is read that was saved as %s', async (_, saved) => {
  const made = project({ 'Entwürfe/a': '', 'b.tmp': '', 'kept.tmp': '' });
  writeFileSync(made.at('.meshworkignore'), saved(RULES));
  expect(sourcesOf(await scanBoth(made))).toEqual(['.meshworkignore', 'kept.tmp']);
});

test.each(UNCLEAR_FORMS)(
  'a .meshworkignore in %s is refused by its name and line',
  async (_, saved) => {
    const made = project({ 'sub/a': '' });
    writeFileSync(made.at('sub/.meshworkignore'), saved(`a\n${RULES}`));
    const message = expect.stringMatching(
      /^sub\/\.meshworkignore, line [13], is not saved as UTF-8.*nothing was sent/,
    );
    expect(await made.scanner.scan(made.request(), 'thorough')).toMatchObject({
      error: { code: 'unreadable_file', message },
    });
  },
);

test.each(SAVED_FORMS)('a token in an .npmrc is found in %s', async (_, saved) => {
  const made = project({ a: '' });
  writeFileSync(made.at('.npmrc'), saved('//registry.example/:_authToken=k3J9xQ27mZp4Lw8v\n'));
  expect((await made.scan()).facts.undecided).toEqual(['.npmrc']);
});

describe('a file that is named like a secret, and may be a copy of a tracked one', () => {
  const EXAMPLE = 'KEY=fill-me-in\n';
  const withCopy = (): Bench =>
    project({ 'docs/settings.txt': EXAMPLE, 'app/.env': EXAMPLE }, ['docs/settings.txt']);

  test('a copy of a tracked file is no secret, whatever their names', async () => {
    expect(sourcesOf(await scanBoth(withCopy()))).toContain('app/.env');
  });

  test.each<{ when: string; asked: Asked }>([
    { when: 'the user has skipped it', asked: { secrets: { 'app/.env': 'skip' } } },
    { when: 'the user has skipped its folder', asked: { secrets: { 'app/': 'skip' } } },
    { when: 'the repository stays here', asked: { ship: { git: false } } },
  ])('a copy of a tracked file is withheld if $when', async ({ asked }) => {
    expect((await withCopy().scan(asked)).facts.withheld).toEqual(['app/.env']);
  });

  test('a copy of a tracked file stays no secret while that file has edits that are not staged', async () => {
    const made = withCopy();
    made.write({ 'docs/settings.txt': 'KEY=other\n' });
    expect((await made.scan()).facts.undecided).toEqual([]);
  });

  test('a copy of an edited file is a secret until that edit is staged', async () => {
    const made = withCopy();
    made.write({ 'docs/settings.txt': 'KEY=real\n', 'app/.env': 'KEY=real\n' });
    // A file of this clock tick would be classified again in any case.
    await until('the copy is settled', () => isSettled(statSync(made.at('app/.env')), Date.now()));
    expect((await made.scan()).facts.undecided).toEqual(['app/.env']);

    made.git('add', 'docs');
    expect((await made.scan()).facts.undecided).toEqual([]);
  });
});
