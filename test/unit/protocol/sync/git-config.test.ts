import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  allowedValues,
  parseGitConfig,
  parseGitConfigList,
  refusedKeys,
  writeGitConfig,
} from '../../../../src/protocol/sync/git-config.ts';
import { fewer } from '../../../fixtures/short-run.ts';

const sanitiseGitConfig = (text: string): string => writeGitConfig(parseGitConfig(text));
const MINIMAL = '[core]\n\tbare = "false"\n\trepositoryformatversion = "0"\n';

test("of git's settings, data is kept, and what names a program or a file is dropped", () => {
  const text = `; comment
[core]
	repositoryformatversion = 0
	filemode = true # here
	hooksPath = /tmp/h
	fsmonitor = "/tmp/x"
	sshCommand = ssh
	pager = less
	worktree = /elsewhere
	attributesFile = /x
[include] path = /etc/passwd
[alias]
	st = !sh
[filter "lfs"]
	clean = git-lfs clean
[remote "or\\"igin"]
	url = https://user:pw@example.org/a.git?private_token=1
	fetch = +refs/heads/*:refs/remotes/origin/*
	fetch = +refs/tags/*:refs/tags/*
	uploadpack = /tmp/evil
[branch "a.b"]
	merge = refs/heads/a.b
	remote = origin
[submodule "x"]
	url = ext::sh -c evil
	update = !evil
	active = true
[user]
	name = "A  \\"B\\" # no comment"
	email = a@b.c
`;
  expect(sanitiseGitConfig(text)).toBe(`[core]
	bare = "false"
	filemode = "true"
	repositoryformatversion = "0"
[branch "a.b"]
	merge = "refs/heads/a.b"
	remote = "origin"
[remote "or\\"igin"]
	fetch = "+refs/heads/*:refs/remotes/origin/*"
	fetch = "+refs/tags/*:refs/tags/*"
	url = "https://example.org/a.git"
[submodule "x"]
	active = "true"
[user]
	email = "a@b.c"
	name = "A  \\"B\\" # no comment"
`);
});

test.each([
  ['ssh://git:pw@example.org:22/x', 'ssh://git@example.org:22/x'],
  ['git@example.org:x/y.git', 'git@example.org:x/y.git'],
  ['https://ghp_token@github.com/x', 'https://github.com/x'],
  ['https://a:b@c@example.org/x', 'https://example.org/x'],
  ['/srv/x.git', '/srv/x.git'],
  ['../x.git', '../x.git'],
  ['file:///srv/x.git', 'file:///srv/x.git'],
  ['ext::sh -c x', null],
  ['fd::17', null],
  ['transport-helper::https://a/b', null],
  ['-oProxyCommand=x', null],
  ['foo://host/x', null],
])('of the address %s of a remote, %s is kept', (url, kept) => {
  const written = writeGitConfig([{ key: 'remote.o.url', value: url }]);
  expect(written).toBe(kept === null ? MINIMAL : `${MINIMAL}[remote "o"]\n\turl = "${kept}"\n`);
});

test('of a setting of git that has one value, the last one counts', () => {
  const list = 'core.abbrev\n7\0core.abbrev\n12\0core.editor\nvi\0';
  expect(writeGitConfig(parseGitConfigList(list))).toBe(
    '[core]\n\tabbrev = "12"\n\tbare = "false"\n\trepositoryformatversion = "0"\n',
  );
});

test('a setting of git without a value is true', () => {
  expect(writeGitConfig(parseGitConfigList('core.quotepath\0'))).toBe(
    '[core]\n\tbare = "false"\n\tquotepath = "true"\n\trepositoryformatversion = "0"\n',
  );
});

test.each(['[core', 'a = b', '[core]\n\tname = "open', '[core] x = \\q', '\0', '[a "b\n"]'])(
  'settings that git refuses are not taken: %j',
  (text) => {
    expect(sanitiseGitConfig(text)).toBe(MINIMAL);
  },
);

test('sanitising any settings a second time changes nothing', async () => {
  const word = fc.constantFrom(
    'core',
    'remote',
    'branch',
    'user',
    'url',
    'fetch',
    'name',
    'filemode',
    'true',
    '"',
    '\\',
    '\n',
    '\t',
    ' ',
    '=',
    '[',
    ']',
    '#',
    '.',
    'x',
    '\r',
    'é',
  );
  const text = fc.array(word, { maxLength: 60 }).map((words) => words.join(''));
  await fc.assert(
    fc.property(text, (source) => {
      const once = sanitiseGitConfig(source);
      expect(sanitiseGitConfig(once)).toBe(once);
    }),
    { numRuns: fewer(2000) },
  );
});

test('any value that is written into the settings of git is read back as it was', async () => {
  const value = fc
    .array(fc.constantFrom('"', '\\', '\n', '\t', ' ', '#', ';', 'a', 'é'), { maxLength: 8 })
    .map((chars) => chars.join(''));
  await fc.assert(
    fc.property(value, value, (name, section) => {
      const written = writeGitConfig([
        { key: 'user.name', value: name },
        { key: `branch.${section.replaceAll(/[\n\t]/g, '')}.merge`, value: name },
      ]);
      expect(sanitiseGitConfig(written)).toBe(written);
      expect(parseGitConfig(written)).toContainEqual({ key: 'user.name', value: name });
    }),
    { numRuns: fewer(1000) },
  );
});

test.each([
  ['[user]\nname = ann\nname = bob', { 'user.name': ['bob'] }, []],
  ['[remote "o"]\nfetch = a\nfetch = b', { 'remote.o.fetch': ['a', 'b'] }, []],
  ['[remote "o"]\nurl = https://me:secret@host/a', { 'remote.o.url': ['https://host/a'] }, []],
  [
    '[remote "o"]\nurl = "ext::sh -c x"\nuploadpack = x',
    {},
    ['remote.o.url', 'remote.o.uploadpack'],
  ],
  ['[core]\nhooksPath = x\n[include]\npath = x', {}, ['core.hookspath', 'include.path']],
  ['[alias]\nx = "!x"\n[submodule "s"]\nupdate = !x', {}, ['alias.x', 'submodule.s.update']],
  ['[constructor "a"]\nb = c', {}, ['constructor.a.b']],
])('of %j only what is allowed travels', (text, allowed, refused) => {
  const settings = parseGitConfig(text);
  expect(Object.fromEntries(allowedValues(settings))).toEqual(allowed);
  expect(refusedKeys(settings)).toEqual(refused);
});

test.each([
  '[user',
  '[user]\nname = "b\n',
  '[user]\nname = \\',
  '= x',
  '[core]\nx = \\y\n[user]\nname = b',
])('settings are read only up to the place at which git would refuse them: %j', (more) => {
  expect(parseGitConfig(MINIMAL + more)).toEqual(parseGitConfig(MINIMAL));
});

test.each([
  ['\xef\xbb\xbf[user]\r\nname = a\r\n', 'a'],
  ['[user] name =  a  b\t; c', 'a  b'],
  ['[user]\nname = " a;" \\\n b\\t\\\\', ' a;  b\t\\'],
  ['[user]\nname = l\xc3\xa0', 'l\xc3\xa0'],
  ['[user]\nname =', ''],
])('the value in %j is read as git reads it', (text, value) => {
  expect(parseGitConfig(text)).toEqual([{ key: 'user.name', value }]);
});
