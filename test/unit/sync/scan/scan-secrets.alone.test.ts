import { statSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { isSettled } from '../../../../src/platform/files/disk-clock.ts';
import { readBytes } from '../../../../src/sync/files/byte-files.ts';
import { KIB } from '../../../../src/util/index.ts';
import { randomKey } from '../../../fixtures/random-key.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { until } from '../../../fixtures/until.ts';
import { Bench, outOf } from './bench.ts';

vi.mock('../../../../src/sync/files/byte-files.ts', { spy: true });

const temporary = temporaryFolders();
const SETTING = `api_token = "${randomKey()}"\n`;

const project = (gitignore: string, files: Readonly<Record<string, string>>): Bench =>
  new Bench(temporary(), { '.gitignore': gitignore, ...files }, ['.gitignore']);

test.each(['.dev.vars', 'secrets.auto.tfvars', 'token.json', 'app/local_settings.py'])(
  'an ignored %s with a token needs a decision, and the scan says why',
  async (path) => {
    const { facts } = await project(path, { [path]: SETTING }).scan();
    expect(facts).toMatchObject({ undecided: [path], whySecret: { [path]: 'named value' } });
  },
);

test.each([
  { what: 'a file that git does not ignore', path: 'a.py', gitignore: '' },
  { what: 'a log', path: 'server.log', gitignore: '*.log' },
  { what: 'a test report', path: 'junit.xml', gitignore: '*.xml' },
  { what: 'an ignored folder', path: 'dist/a.js', gitignore: 'dist/' },
  { what: 'a folder that is ignored by a star', path: 'dist/a.js', gitignore: 'dist/*' },
  { what: 'a hidden build folder', path: '.next/manifest.json', gitignore: '.next' },
  { what: 'the depth of a hidden folder', path: '.state/deep/a.json', gitignore: '.state' },
  { what: 'a binary file', path: 'a.db', gitignore: '*.db', more: '\0' },
  { what: 'a large file', path: 'a.sql', gitignore: '*.sql', more: ' '.repeat(64 * KIB) },
])('$what is not searched', async ({ path, gitignore, more = '' }) => {
  expect(outOf(await project(gitignore, { [path]: SETTING + more }).scan())).toEqual({});
});

test('a secret at the top of a hidden folder is withheld like a named one there', async () => {
  const { facts } = await project('.state', { '.state/a.json': SETTING }).scan();
  expect(facts).toMatchObject({ undecided: [], withheldInside: ['.state/a.json'] });
});

test('a decision holds when the file no longer has a secret', async () => {
  const scan = await project('a.cfg', { 'a.cfg': 'plain' }).scan({ secrets: { 'a.cfg': 'skip' } });
  expect(outOf(scan)).toEqual({ 'a.cfg': 'secret' });
});

test('a version of a file is read once, even if the rules change', async () => {
  const made = project('a.cfg', { 'a.cfg': 'plain' });
  await until('the file has settled', () => isSettled(statSync(made.at('a.cfg')), Date.now()));
  await made.scan();
  await made.scan({ ship: { exclude: ['other'] } });
  const reads = vi.mocked(readBytes).mock.calls.filter(([file]) => file === made.at('a.cfg'));
  expect(reads).toHaveLength(1);
});

test('a file that gains a token becomes a secret', async () => {
  const made = project('a.cfg', { 'a.cfg': 'plain' });
  await made.scan();
  made.write({ 'a.cfg': SETTING });
  expect((await made.scan()).facts.undecided).toEqual(['a.cfg']);
});

test.each([
  { path: '.mcp.json', gitignore: '.mcp.json' },
  { path: '.mcp.json', gitignore: '' },
  { path: '.claude/settings.local.json', gitignore: '*.local.json' },
  { path: '.idea/workspace.xml', gitignore: '.idea/' },
])('$path with a token stays here without a decision (ignored: $gitignore)', async (row) => {
  const scan = await project(row.gitignore, { [row.path]: SETTING }).scan();
  expect(outOf(scan)).toEqual({ [row.path]: 'secret' });
  expect(scan.facts).toMatchObject({ withheld: [], withheldInside: [] });
});

test("an agent's file without a secret travels", async () => {
  expect(outOf(await project('.mcp.json', { '.mcp.json': '{}' }).scan())).toEqual({});
});

test.each(['.env~', '#.env#', '.env.swp', '.credentials.json.swp', '.dev.vars.swp', 'app/.env~'])(
  '%s is not sent and needs no decision, although the secrets are sent',
  async (copy) => {
    const made = project('.dev.vars', { '.env': 'A=1', '.dev.vars': SETTING, [copy]: 'b0VIM\0' });
    const scan = await made.scan({
      secrets: { '.env': 'send', '.dev.vars': 'send', 'app/': 'send' },
    });
    expect(outOf(scan)).toEqual({ [copy]: 'secret' });
    expect(scan.facts.withheld).toEqual([]);
  },
);

test('a swap file with a token that has not been saved yet is not sent', async () => {
  const made = project('a.cfg', { 'a.cfg': 'plain', '.a.cfg.swp': `b0VIM\0${SETTING}` });
  expect(outOf(await made.scan())).toEqual({ '.a.cfg.swp': 'secret' });
});

test("an editor's copy of an ordinary file travels", async () => {
  expect(outOf(await project('*~', { 'a.c': 'int a;', 'a.c~': 'int b;' }).scan())).toEqual({});
});

test.each([
  { path: 'private/made-later.h', isKept: true },
  { path: 'keys.h', isKept: true },
  { path: 'build/config.h', isKept: false },
  { path: 'main.h', isKept: false },
])('whether a spread build keeps $path here is $isKept', async ({ path, isKept }) => {
  const made = project('keys.h\nbuild', { '.meshworkignore': 'private/', 'keys.h': SETTING });
  expect((await made.scan()).keepsHere(path)).toBe(isKept);
});
