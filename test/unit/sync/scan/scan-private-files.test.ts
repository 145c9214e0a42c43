import { chmodSync } from 'node:fs';
import { expect, test } from 'vitest';
import { scannerHere } from '../../../../src/sync/scan/scanners.ts';
import { KIB } from '../../../../src/util/index.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Bench, outOf, valueOf } from './bench.ts';

const temporary = temporaryFolders();
const HEADER = ['-----BEGIN', 'OPENSSH', 'PRIVATE', 'KEY-----'].join(' ');
const KEY = `${HEADER}\n${'madeUp'.repeat(11)}\n`;
const SETTING = JSON.stringify({ api_key: ['m4De', 'uP7x', 'Q2zK', '9wLb'].join('') });

const project = (gitignore: string, files: Readonly<Record<string, string>>): Bench =>
  new Bench(temporary(), { '.gitignore': gitignore, ...files }, ['.gitignore']);

test.each([
  { path: 'keys/deploy', text: KEY },
  { path: 'keys/stripe.json', text: SETTING },
  { path: 'keys/github.txt', text: `${['ghp', 'madeUp'.repeat(6)].join('_')}\n` },
  { path: 'local/keys/stripe.json', text: SETTING },
  { path: 'local/ssh/deploy', text: KEY },
  { path: 'local/robot.json', text: JSON.stringify({ pem: KEY }) },
  { path: 'local/server.key', text: 'a word' },
  { path: 'local/id_rsa', text: 'a word' },
  { path: 'secrets/mail', text: 'a word', asked: 'secrets/' },
  { path: 'secrets/deploy', text: KEY, asked: 'secrets/' },
  { path: 'secrets/staging/mail.py', text: 'a word', asked: 'secrets/' },
  { path: 'local/.secrets/mail', text: 'a word', asked: 'local/.secrets/' },
])('$path in an ignored folder awaits a decision', async ({ path, text, asked = path }) => {
  const scan = await project('/keys\n/local\n/secrets', { [path]: text }).scan();
  expect(outOf(scan)).toEqual({ [path]: 'secret' });
  expect(scan.facts).toMatchObject({ undecided: [asked], undecidedInside: [asked] });
});

test('a folder of secrets awaits one decision, however many files it has', async () => {
  const made = project('secrets', { 'secrets/mail': 'a word', 'secrets/.env': 'A=1' });
  expect((await made.scan()).facts.undecided).toEqual(['secrets/']);
});

test('a folder of secrets counts although git tracks a placeholder in it', async () => {
  const made = project('secrets/*', { 'secrets/.gitkeep': '', 'secrets/mail': 'a word' });
  made.git('add', '-f', 'secrets/.gitkeep');
  expect((await made.scan()).facts.undecided).toEqual(['secrets/']);
});

test.each([
  'node_modules/a/server.key',
  '.venv/lib/python3.14/site-packages/a/server.key',
  'env/lib/python3.14/site-packages/a/server.key',
  'vendor/a/server.key',
  'vendor/a/secrets/mail',
  'target/debug/server.key',
  'local/fixtures/server.key',
  'local/.env',
  '.idea/server.key',
  '.claude/secrets/mail',
])('nobody is asked about the ignored %s', async (path) => {
  const made = project('/*/', { [path]: KEY });
  expect((await made.scan()).facts.undecided).toEqual([]);
});

test.each([
  { path: 'secrets/mail', decided: 'secrets/' },
  { path: 'secrets/mail', decided: 'secrets/mail' },
  { path: 'local/server.key', decided: 'local/' },
  { path: 'keys/mail', decided: 'keys/' },
  { path: 'local/database.yml', decided: 'local/' },
])('a skip of $decided withholds $path, and nobody is asked again', async ({ path, decided }) => {
  const scan = await withPrivateFile(path).scan({ secrets: { [decided]: 'skip' } });
  expect(outOf(scan)).toEqual({ [path]: 'secret' });
  expect(scan.facts.undecided).toEqual([]);
});

test('a folder of secrets travels once the user has decided to send it', async () => {
  const made = project('secrets', { 'secrets/mail': 'a word' });
  expect(outOf(await made.scan({ secrets: { 'secrets/': 'send' } }))).toEqual({});
});

test.each([
  { what: 'a public key in `keys`', path: 'keys/ada.pub', text: 'ssh-ed25519 madeUp ada' },
  { what: 'a sample in `keys`', path: 'local/keys/1.csv', text: 'a,440' },
  { what: 'a key in a build', path: 'local/build/deploy', text: KEY },
  { what: 'a key in a cache', path: 'local/.cache/deploy', text: KEY },
  { what: 'a key in a package', path: 'node_modules/a/deploy', text: KEY },
  { what: 'a key among test data', path: 'local/testdata/deploy', text: KEY },
  { what: 'a key below the searched depth', path: 'local/a/b/c/deploy', text: KEY },
  { what: 'a key in a large file', path: 'local/a', text: KEY + ' '.repeat(16 * KIB) },
  { what: 'code that knows the header of keys', path: 'local/a.js', text: `is('${HEADER}')` },
  { what: 'a folder `keys` in a build', path: 'dist/keys/a.json', text: '{}' },
  { what: 'a generated package `secrets`', path: 'local/secrets/api.go', text: 'package a' },
  { what: 'an object beside the sources of `keys`', path: 'src/keys/a.o', text: 'code' },
])('$what travels', async ({ path, text }) => {
  const made = project('/keys\n/local\nnode_modules\n/dist\n*.o', { [path]: text });
  expect(outOf(await made.scan())).toEqual({});
});

test('an ignored folder with more than 256 names is not searched', async () => {
  const rows = Array.from({ length: 256 }, (_, at) => [`data/${at}`, '']);
  const made = project('data', { ...Object.fromEntries(rows), 'data/deploy': KEY });
  expect(outOf(await made.scan())).toEqual({});
});

function withPrivateFile(path: string, text = 'a word'): Bench {
  const made = project('*\n!.gitignore\n!config', { [path]: text });
  chmodSync(made.at(path), 0o600);
  return made;
}

test.each(['prod.sql', 'prod.sql.gz', 'latest.dump'])(
  'an ignored %s with the mode 600 needs a decision',
  async (path) => {
    const { facts } = await withPrivateFile(path).scan();
    expect(facts).toMatchObject({ undecided: [path], whySecret: { [path]: 'private mode' } });
  },
);

test('a dump with the mode 600 in an ignored folder stays here without a decision', async () => {
  const { facts } = await withPrivateFile('backups/prod.sql').scan();
  expect(facts).toMatchObject({ undecided: [], withheldInside: ['backups/prod.sql'] });
});

test.each(['model.bin', 'results.json', 'build/a.yml', 'database.yml', 'runs/1/metrics.yaml'])(
  'an ignored %s with the mode 600 travels',
  async (path) => {
    expect(outOf(await withPrivateFile(path).scan())).toEqual({});
  },
);

test.each(['config.json', 'runs/1/config.json'])(
  'an ignored %s with the mode 600 and a token stays here',
  async (path) => {
    expect(outOf(await withPrivateFile(path, SETTING).scan())).toEqual({ [path]: 'secret' });
  },
);

test.each(['password: Summer2026!', 'DB_PASSWD = "hunter2"', 'url: postgres://ada:summer@db/app'])(
  'ignored settings with the mode 600 and `%s` need a decision',
  async (text) => {
    const { facts } = await withPrivateFile('database.yml', text).scan();
    expect(facts).toMatchObject({ undecided: ['database.yml'] });
  },
);

test('ignored settings with the mode 600 travel if they only count passes and tokens', async () => {
  const made = withPrivateFile('runs/1/metrics.yaml', 'passed: 12\nnum_tokens: 512');
  expect(outOf(await made.scan())).toEqual({});
});

test('the mode 600 says nothing if the tracked files have it, too', async () => {
  const made = withPrivateFile('prod.sql');
  chmodSync(made.at('.gitignore'), 0o600);
  expect(outOf(await made.scan())).toEqual({});
});

test('a dump becomes a secret when it is given the mode 600', async () => {
  const made = project('*.sql', { 'prod.sql': 'rows' });
  const before = await made.scan();
  chmodSync(made.at('prod.sql'), 0o600);
  expect([outOf(before), outOf(await made.scan())]).toEqual([{}, { 'prod.sql': 'secret' }]);
});

test('a key or a private dump that a job has written are no secrets', async () => {
  const made = withPrivateFile('state.sql');
  made.write({ 'local/host': KEY });
  const { root, env } = made;
  const hashFile = `${made.home}/hashes`;
  const scanner = scannerHere({ root, env, hashFile, isOutputOfJob: () => true });
  expect(outOf(valueOf(await scanner.scan(made.request(), 'thorough')))).toEqual({});
});
