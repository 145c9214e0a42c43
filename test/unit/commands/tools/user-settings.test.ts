import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { readsOf } from '../../../../src/commands/rules/tools/tool-reads.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import {
  otherSettings,
  readSettings,
  settingsIn,
} from '../../../../src/commands/tools/user-settings.ts';
import { folderOfRun } from '../../../fixtures/run-folder.ts';
import { writeTree } from '../../../fixtures/temporary-folder.ts';

const settingsOf = (tool: string) => readsOf(tool).flatMap((reads) => reads.settings ?? []);
const accountAt = (HOME: string) =>
  ({ env: { HOME }, machine: { os: 'linux', arch: 'x64' }, words: [] }) as const;

function hashesOf(tool: string, text: string): Map<string, string> {
  const [settings] = settingsOf(tool);
  if (settings === undefined) throw new Error(`${tool} has no settings`);
  return settingsIn(settings, text, { env: {}, machine: { os: 'linux', arch: 'x64' }, words: [] });
}

/** What an origin with this home sends of a tool's settings. */
const sentFrom = (home: string, tool: string) =>
  Promise.all(
    settingsOf(tool).map((one) => readSettings(one, accountAt(home), new SmallFileReader())),
  );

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

describe('the properties of Maven', () => {
  const hashesOfProperties = (inner: string) => hashesOf('mvn', properties(inner));
  const WITH_SECRET = '<a>1</a> <b.c>2</b.c><sonar.token>hunter2</sonar.token>';

  it('each property of Maven is compared under its own name', () => {
    expect([...hashesOfProperties(WITH_SECRET).keys()]).toEqual(['a', 'b.c']);
  });

  it('properties of Maven are equal whatever their order and the secrets beside them', () => {
    expect(hashesOfProperties('<b.c>2</b.c>\n<a>1</a>')).toEqual(hashesOfProperties(WITH_SECRET));
  });

  it('properties of Maven differ if one has another value', () => {
    expect(hashesOfProperties('<b.c>3</b.c>\n<a>1</a>')).not.toEqual(
      hashesOfProperties(WITH_SECRET),
    );
  });
});

describe('settings that are too large to be read whole', () => {
  let base: string;
  beforeAll(() => {
    base = folderOfRun('settings-');
    writeTree(base, {
      'large/.npmrc': `${'# a remark\n'.repeat(100_000)}script-shell=zsh\n`,
      'small/other': '',
    });
  });

  async function differences(here: string, there: string): Promise<string> {
    const sent = await sentFrom(join(base, here), 'npm');
    return (await otherSettings(sent, accountAt(join(base, there)))).join();
  }

  it('two homes without settings do not differ', async () => {
    expect(await differences('small', 'small')).toBe('');
  });

  it.each([
    { here: 'large', there: 'small' },
    { here: 'small', there: 'large' },
    { here: 'large', there: 'large' },
  ])(
    'settings that are too large to read count as different: $here here, $there there',
    async ({ here, there }) => {
      expect(await differences(here, there)).toMatch(/~\/\.npmrc.*too large/);
    },
  );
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

it('settings beyond those that a message can name are compared, too', () => {
  const many = Array.from({ length: 100 }, (_, at) => `a${at}=1\n`).join('');
  expect(hashesOf('npm', `${many}z=1`)).not.toEqual(hashesOf('npm', `${many}z=2`));
});

it('a login in the address of a setting is not compared', () => {
  expect(hashesOf('pip', 'extra-index-url = https://me:hunter2@a/')).toEqual(
    hashesOf('pip', 'extra-index-url = https://a/'),
  );
});
