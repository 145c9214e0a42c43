import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { ScanHere } from '../../../../src/sync/scan/scan-types.ts';
import { lacksByteNames } from '../../../fixtures/needs.ts';
import { SAVED_FORMS, UNCLEAR_FORMS } from '../../../fixtures/saved-texts.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { type Asked, Bench, outOf, sourcesOf, topsOf } from './bench.ts';

const temporary = temporaryFolders();
const project = (
  files: Readonly<Record<string, string>>,
  tracked: readonly string[] | null = null,
): Bench => new Bench(temporary(), files, tracked);
const dependenciesOf = ({ facts }: ScanHere): string[] =>
  facts.dependencies.map(({ folder }) => folder);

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

test('without git, dependencies count as ignored, caches are out and products are sources', async () => {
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
  const scan = await scanBoth(made);
  expect(sourcesOf(scan)).toEqual([
    '.gitignore',
    'dist/b.js',
    'package-lock.json',
    'rust/Cargo.toml',
    'target/kept',
  ]);
  expect(outOf(scan)).toEqual({
    'rust/target': 'dependency',
    env3: 'dependency',
    'sub/__pycache__': 'cache',
    tag: 'cache',
    '.hg': 'ignore_file',
  });
  expect(topsOf(scan)).toMatchObject({ 'sub/node_modules/y': 'sub/node_modules' });
  expect(dependenciesOf(scan)).toEqual(['node_modules', 'rust/target', 'sub/node_modules']);
  expect(scan.facts.lockfiles).toEqual(['package-lock.json', 'rust/Cargo.toml']);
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
    expect([
      first.facts.withheld,
      first.facts.undecided,
      [...first.excluded.keys()].toSorted(),
    ]).toEqual([secret, secret, secret]);
    const second = await scanBoth(made, {
      secrets: { '.env': 'send', 'certs/a.key': 'skip', 'tracked.env': 'skip' },
    });
    expect([[...second.secrets], second.entries.get('.env')?.top]).toEqual([['.env'], undefined]);
    expect(second.facts).toMatchObject({
      undecided: ['.npmrc', 'id_rsa'],
      tracked: isGit ? ['tracked.env'] : [],
    });
    expect(second.facts.withheld).toContain('certs/a.key');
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
    expect([sourcesOf(committed), dependenciesOf(committed)]).toEqual([
      ['.gitignore', 'node_modules/x/i.js'],
      [],
    ]);
    expect(committed.facts).toMatchObject({
      undecided: ['.env', 'conf/a.key'],
      withheldInside: ['node_modules/x/b.key'],
    });
    const include = ['/.env', 'conf/*'];
    const typed = await scanBoth(made, { ship: { include }, typedInclude: include });
    expect([[...typed.secrets], typed.facts.undecided]).toEqual([['.env'], ['conf/a.key']]);
  });

  test('an ignore file that is a link or a FIFO says nothing, nor does a .git that is none', async () => {
    const made = project(
      { 'a.c': '', 'sub/b.c': '', rules: '*.c\n', 'large/.git': '' },
      isGit ? [] : null,
    );
    symlinkSync('rules', made.at('.meshworkignore'));
    execFileSync('mkfifo', [made.at('sub/.meshworkignore'), made.at('sub/.git')]);
    truncateSync(made.at('large/.git'), 2 ** 40);
    const scan = await scanBoth(made);
    expect([sourcesOf(scan), scan.repositories]).toEqual([
      ['.meshworkignore', 'a.c', 'rules', 'sub/b.c'],
      isGit ? [''] : [],
    ]);
  });

  test("the files of Yarn's Plug'n'Play are dependencies, unless they are sent as they are", async () => {
    const made = project(
      { 'yarn.lock': '', '.pnp.cjs': '', '.gitignore': '.pnp.*\n' },
      isGit ? [] : null,
    );
    const scan = await scanBoth(made);
    expect([dependenciesOf(scan), outOf(scan)]).toEqual([
      ['.pnp.cjs'],
      { '.pnp.cjs': 'dependency' },
    ]);
    const sent = await scanBoth(made, { ship: { ignored: ['.pnp.*'] } });
    expect([dependenciesOf(sent), outOf(sent)]).toEqual([[], {}]);
  });

  test('the scan of a tree lists outputs within dependencies, caches and what is left out, and leaves out what is prepared', async () => {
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
  expect([sourcesOf(sent), topsOf(sent)]).toEqual([
    ['.gitignore', 'build/.env'],
    { 'build/app': 'build' },
  ]);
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
  expect([[...scan.secrets], dependenciesOf(scan)]).toEqual([['certs/a.key'], ['node_modules']]);
});

test('what is included from within dependencies has to name them', async () => {
  const made = project(
    { '.gitignore': 'node_modules/\nout/\n', 'node_modules/x/gen/a.h': '', 'out/gen/b.h': '' },
    [],
  );
  expect(sourcesOf(await scanBoth(made, { ship: { include: ['**/gen/*.h'] } }))).toEqual([
    '.gitignore',
    'out/gen/b.h',
  ]);
  const exact = await scanBoth(made, { ship: { include: ['node_modules/x/'] } });
  expect([sourcesOf(exact), dependenciesOf(exact)]).toEqual([
    ['.gitignore', 'node_modules/x/gen/a.h'],
    ['node_modules'],
  ]);
});

test("`deps` holds dependencies beside Mix's lockfile alone, Cargo's `target` is listed, and a link to dependencies is out", async () => {
  const made = project(
    {
      'ex/mix.lock': '',
      'ex/deps/a': '',
      'c/deps/a.c': '',
      'target/x': '',
      '.gitignore': 'deps/\ntarget/\n',
    },
    [],
  );
  symlinkSync(made.home, made.at('node_modules'));
  const scan = await scanBoth(made);
  expect(dependenciesOf(scan)).toEqual(['ex/deps', 'node_modules', 'target']);
  expect([topsOf(scan), scan.facts.outward]).toEqual([
    { 'c/deps/a.c': 'c/deps', 'ex/deps/a': 'ex/deps', 'target/x': 'target' },
    [],
  ]);
});

test('links that lead out are out here and listed there; those into the project or to programs travel', async () => {
  const made = project({ a: '' });
  const links = { up: '../x', home: '/home/ann/x', own: made.at('a'), sh: '/bin/sh' };
  for (const [path, target] of Object.entries(links)) symlinkSync(target, made.at(path));
  const scan = await made.scan();
  expect(outOf(scan)).toEqual({ up: 'outward', home: 'outward' });
  expect(scan.facts).toMatchObject({ outward: ['home', 'up'], buildTree: 'own' });
  expect(scan.facts.notices).toContain(
    'The link up is not sent: it leads out of the project, to ../x.',
  );
  expect((await made.asThere(scan)).entries.get('up')).toEqual({ kind: 'link', target: '../x' });
});

test('names of any bytes are listed, but none that a disk could take for .git', async () => {
  const made = project({ 'git~1/x': '' });
  const folder = Buffer.concat([Buffer.from(`${made.root}/`), Buffer.from([0xc0])]);
  const hasByteNames = !lacksByteNames();
  if (hasByteNames) {
    mkdirSync(folder);
    writeFileSync(Buffer.concat([folder, Buffer.from([0x2f, 0xff])]), '');
  }
  const scan = await scanBoth(made);
  expect([sourcesOf(scan), outOf(scan)]).toEqual([
    hasByteNames ? ['\xc0/\xff'] : [],
    { 'git~1': 'special' },
  ]);
  expect(scan.facts.notices).toEqual([expect.stringContaining('left out: git~1 has')]);
});

test('the limits count sources only, and a refusal names the largest folders', async () => {
  const made = project({ '.gitignore': 'out/\n' }, []);
  for (let at = 0; at < 30; at++)
    made.write({ [`data/raw/${at}`]: 'x', [`out/${at}`]: 'x'.repeat(100) });
  const refusalOf = (asked: Asked) => made.scanner.scan(made.request(asked), 'thorough');
  const tooLarge = (message: RegExp) => ({
    error: { code: 'too_large', message: expect.stringMatching(message) },
  });
  expect(await refusalOf({ filesMax: 20 })).toMatchObject(
    tooLarge(/31 files, more than the 20 of.*data\/raw \(30\)/),
  );
  expect(await refusalOf({ filesMax: 2 })).toMatchObject(tooLarge(/more than the 2 of/));
  expect(await refusalOf({ bytesMax: 34 })).toMatchObject(tooLarge(/project_bytes_max/));
  expect((await made.scan({ filesMax: 31, bytesMax: 35 })).entries).toEqual(
    (await made.fresh()).entries,
  );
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
