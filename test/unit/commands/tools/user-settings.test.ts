import { expect, it } from 'vitest';
import { readsOf } from '../../../../src/commands/rules/tools/tool-reads.ts';
import { SmallFileReader } from '../../../../src/platform/small-file-reader.ts';
import {
  otherSettings,
  readSettings,
  settingsForOlder,
  settingsIn,
} from '../../../../src/commands/tools/user-settings.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

function hashesOf(tool: string, text: string): Map<string, string> {
  const [settings] = readsOf(tool).flatMap((reads) => reads.settings ?? []);
  if (settings === undefined) throw new Error(`${tool} has no settings`);
  return settingsIn(settings, text, { env: {}, machine: { os: 'linux', arch: 'x64' }, words: [] });
}

const properties = (inner: string): string =>
  `<profile><id>a</id><properties>${inner}</properties></profile>`;

it.each([
  ['mvn', properties('<gpg.passphrase>hunter2</gpg.passphrase><db.pass>hunter2</db.pass>')],
  ['mvn', `<!-- ${properties('<tomcatPath>/example</tomcatPath>')} -->`],
  ['mvn', '<server><username>me</username><password>hunter2</password></server>'],
  ['gradle', 'nexusPass=hunter2\ndb.pwd=hunter2\ngithub.pat=hunter2\ngpr.user=me\ngpr.key=hunter2'],
  ['cargo', '[env]\nKEY = "hunter2"\nAPI_TOKEN = { value = "hunter2" }'],
])('no hash is made of secrets or comments in the settings of %s: %s', (tool, text) => {
  expect([...hashesOf(tool, text).keys()]).toEqual([]);
});

it('the comparison of user settings names each property of Maven, whatever the order and the secrets beside it', () => {
  const one = hashesOf(
    'mvn',
    properties('<a>1</a> <b.c>2</b.c><sonar.token>hunter2</sonar.token>'),
  );
  expect([...one.keys()]).toEqual(['a', 'b.c']);
  expect(hashesOf('mvn', properties('<b.c>2</b.c>\n<a>1</a>'))).toEqual(one);
  expect(hashesOf('mvn', properties('<b.c>3</b.c>\n<a>1</a>'))).not.toEqual(one);
});

it('the comparison of user settings takes settings that are too large to be read whole for different, on either side', async () => {
  const large = temporary();
  const small = temporary();
  writeTree(large, { '.npmrc': `${'# a remark\n'.repeat(100_000)}script-shell=zsh\n` });
  const settings = readsOf('npm').flatMap((reads) => reads.settings ?? []);
  const of = (HOME: string) =>
    ({ env: { HOME }, machine: { os: 'linux', arch: 'x64' }, words: [] }) as const;
  const compared = async (here: string, there: string): Promise<string> => {
    const read = await Promise.all(
      settings.map((one) => readSettings(one, of(here), new SmallFileReader())),
    );
    return (await otherSettings(read, of(there))).join();
  };
  expect(await compared(small, small)).toBe('');
  for (const text of [
    await compared(large, small),
    await compared(small, large),
    await compared(large, large),
  ])
    expect(text).toMatch(/~\/\.npmrc.*too large/);
});

it.each([
  [
    'npm',
    'ignore-scripts\nomit[]=dev\napp:port = 1\naudit-level=low',
    'ignore-scripts omit[] app:port audit-level',
  ],
  [
    'npm',
    'registry=a\n@b:registry=a\n//a/:_authToken=x\ncache=/c\nprefix=/p\ninit-author-name=n\nsave-exact=true\n; a=1',
    '',
  ],
  ['npm', 'global-dir=/a\nglobal-bin-dir=/b\nunicode=false\ndisturl=a\nsass_binary_site=a', ''],
  [
    'pip',
    '[global]\nindex-url = a\ntimeout = 1\nfind_links =\n  a\n  b\n[install]\n  cert = c\n  user = yes',
    'global.find-links install.user',
  ],
  ['uv', 'resolution = "lowest"\ncache-dir = "/c"\nlink-mode = "copy"', 'resolution'],
  ['yarn', '# a\nlastUpdateCheck 1\nignore-scripts true', 'ignore-scripts'],
  ['cargo', '[build]\njobs = 2\n[net]\nretry = 1\n[host]\nlinker = "a"', 'host.linker'],
  [
    'gradle',
    'org.gradle.parallel=true\norg.gradle.jvmargs=-Xmx2g\norg.gradle.project.a=1',
    'org.gradle.project.a',
  ],
  ['gradle', 'org.gradle.jvmargs=-Duser.language=tr', 'org.gradle.jvmargs'],
  [
    'mvn',
    '<mirrors><url>a</url></mirrors><activeProfiles><activeProfile>a</activeProfile></activeProfiles>',
    'activeProfile',
  ],
])('of the settings of %s, %j, these count: %s', (tool, text, keys) => {
  expect([...hashesOf(tool, text).keys()].join(' ')).toBe(keys);
});

it('the comparison of user settings compares settings beyond those that a message can name, and no login in an address', () => {
  const many = Array.from({ length: 100 }, (_, at) => `a${at}=1\n`).join('');
  expect(hashesOf('npm', `${many}z=1`)).not.toEqual(hashesOf('npm', `${many}z=2`));
  expect(hashesOf('pip', 'extra-index-url = https://me:hunter2@a/')).toEqual(
    hashesOf('pip', 'extra-index-url = https://a/'),
  );
});

it.each([
  ['npm', '.npmrc', 'ignore-scripts=true\nscript-shell=zsh', 'script-shell'],
  [
    'cargo',
    '.cargo/config.toml',
    '[host]\nlinker = "a"\n[build]\nwarnings = "deny"\ntarget = "b"',
    'build.target',
  ],
  ['gradle', '.gradle/gradle.properties', 'org.gradle.jvmargs=-Da=1\nflavor=b', 'flavor'],
  [
    'mvn',
    '.m2/settings.xml',
    `<activeProfile>a</activeProfile>${properties('<flavor>b</flavor>')}`,
    'flavor',
  ],
])(
  'a node of protocol 3 is judged by the settings of %s that it compares',
  async (tool, file, text, known) => {
    const home = temporary();
    const empty = temporary();
    writeTree(home, { [file]: text });
    const settings = readsOf(tool).flatMap((reads) => reads.settings ?? []);
    const of = (HOME: string) =>
      ({ env: { HOME }, machine: { os: 'linux', arch: 'x64' }, words: [] }) as const;
    const sentFrom = async (HOME: string) =>
      (
        await Promise.all(settings.map((one) => readSettings(one, of(HOME), new SmallFileReader())))
      ).map(settingsForOlder);
    const asOlder = { ...of(home), isForOlder: true };
    const sent = await sentFrom(home);
    expect(sent.flatMap(({ hashes }) => Object.keys(hashes))).toEqual([known]);
    expect(await otherSettings(sent, asOlder)).toEqual([]);
    expect(await otherSettings(sent, of(home))).toHaveLength(1);
    expect(await otherSettings(await sentFrom(empty), asOlder)).toEqual([
      expect.stringContaining(`(${known})`),
    ]);
  },
);
