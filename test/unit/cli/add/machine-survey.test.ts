import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { type } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { surveyCommand } from '../../../../src/cli/add/survey/survey-command.ts';
import { buildOf } from '../../../../src/client/program-folder.ts';
import { messageOf } from '../../../../src/util/errors.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { filesBelow, temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { readSurvey } from '../../../../src/cli/add/survey/machine-survey.ts';

const folder = temporaryFolders();

const PACKAGE = {
  'package.json': '{"name":"meshwork","version":"0.3.1","files":["dist"]}',
  'dist/cli.js': 'x',
};

const look = (home: string, shell = '/bin/sh'): string =>
  spawnSync('sh', ['-c', surveyCommand()], {
    env: { HOME: home, SHELL: shell, PATH: process.env['PATH'] ?? '' },
  }).stdout.toString();

describe('the look at a machine', () => {
  it('the survey of a machine without a node describes its system', () => {
    const home = realpathSync(folder());
    expect(readSurvey(look(home), 'box')).toMatchObject({
      // The survey asks `uname`, which says Linux on an imitated Mac.
      platform: type().toLowerCase(),
      arch: process.arch,
      home,
      node: expect.stringMatching(/^\/.*node$/) as string,
      nodeVersion: expect.stringMatching(/^\d+\.\d+\.\d+$/) as string,
      hasHome: false,
      installed: null,
      meshId: '',
      members: 0,
      findsLocalBin: false,
    });
  });

  it.each(['meshwork', 'meshwork.old'])(
    'the survey of a machine refuses to replace a ~/.local/lib/%s that has more than a package',
    (name) => {
      const home = folder();
      writeTree(join(home, '.local/lib', name), { ...PACKAGE, '.git/HEAD': '' });
      expect(() => readSurvey(look(home), 'box')).toThrow(
        `/.local/lib/${name}, which \`add\` would replace`,
      );
    },
  );

  it.runIf(thorough)(
    'the survey of a machine tells packages apart that differ in any file, also in one that is missing',
    () => {
      const whole = {
        ...PACKAGE,
        'package.json': '{"name":"meshwork","version":"0.3.1","files":["dist","docs"]}',
      };
      const hashes = [
        {},
        { 'dist/web/page.js': '1' },
        { 'dist/web/page.js': '2' },
        { 'docs/a.md': '' },
      ].map((more) => {
        const home = folder();
        writeTree(join(home, '.local/lib/meshwork'), { ...whole, ...more });
        const { installed } = readSurvey(look(home), 'box');
        expect(installed).toEqual(buildOf(join(home, '.local/lib/meshwork/dist/cli.js')));
        return installed?.hash;
      });
      expect(new Set(hashes).size).toBe(hashes.length);
    },
  );

  /** A home whose profile prints a greeting, and names a node with these statements of trust. */
  function homeWithNode(statements: readonly object[]): string {
    const home = folder();
    mkdirSync(join(home, "a node's"));
    writeFileSync(
      join(home, "a node's", 'trust.json'),
      JSON.stringify({ mesh_id: 'abc234', statements }),
    );
    writeFileSync(
      join(home, '.profile'),
      'echo Welcome; export MESHWORK_HOME="$HOME/a node\'s" PATH="$HOME/.local/bin:$PATH"\n',
    );
    writeTree(join(home, '.local/lib/meshwork'), PACKAGE);
    return home;
  }

  it('the survey of a machine finds the node that a profile names, although that profile prints', () => {
    const home = homeWithNode([{ kind: 'grant', node: 'a' }]);
    expect(readSurvey(look(home), 'box')).toMatchObject({
      hasHome: true,
      installed: buildOf(join(home, '.local/lib/meshwork/dist/cli.js')),
      meshId: 'abc234',
      meshworkHome: join(home, "a node's"),
      findsLocalBin: true,
    });
  });

  it('the survey of a machine counts each member once, and none that has expired or was revoked', () => {
    const home = homeWithNode([
      ...['twice', 'once', 'twice', 'revoked'].map((node) => ({ kind: 'grant', node })),
      { kind: 'grant', node: 'expired', expires: 1 },
      { kind: 'grant', node: 'unexpired', expires: Date.UTC(2200, 0) },
      { kind: 'revoke', node: 'revoked' },
    ]);
    expect(readSurvey(look(home), 'box').members).toBe(3);
  });
});

const SAID = {
  system: 'Linux',
  machine: 'aarch64',
  home: '/home/ada',
  free: '9000000',
  version: 'v22.1.0',
  node: '/n',
};

describe('a machine that can be no node', () => {
  it.each([
    [{ node: '', version: '' }, /has no Node\.js.*nodejs\.org\/dist\/.*linux-arm64\.tar\.gz/],
    [
      { node: '', version: 'v18.19.1' },
      /has Node\.js 18\.19\.1, which is too old.*nodejs\.org\/dist\//,
    ],
    [{ free: '1024' }, /has 1 MiB free in \/home\/ada/],
    [{ system: 'FreeBSD' }, /runs freebsd/],
  ])('a machine that can be no node is refused: %j', (other, says) => {
    const output = Object.entries({ ...SAID, ...other }).map(
      ([name, value]) => `meshwork:${name}=${value}\n`,
    );
    expect(() => readSurvey(output.join(''), 'box')).toThrow(says);
    expect(() => readSurvey(output.join(''), 'box')).toThrow(/nothing was changed there/);
  });
});

const NO_LIBATOMIC =
  'node: error while loading shared libraries: libatomic.so.1: cannot open shared object file';

/** A stand-in for a Node.js that the system's loader refuses with this message. */
const failingNode = (message: string): string => `#!/bin/sh\necho "${message}" >&2; exit 127\n`;

/** Why `add` refuses the machine with this home. The Node.js that runs the tests does not count. */
function refusalOf(home: string): string {
  try {
    readSurvey(`${look(home)}meshwork:node=\nmeshwork:version=\n`, 'box');
  } catch (error) {
    return messageOf(error);
  }
  throw new Error('the machine was not refused');
}

describe('a Node.js that does not start', () => {
  function homeWithFailingNode(message: string): string {
    const home = folder();
    writeTree(home, { '.local/bin/node': failingNode(message) });
    chmodSync(join(home, '.local/bin/node'), 0o755);
    return home;
  }

  it("a Node.js that lacks libatomic is refused with the loader's message and the package", () => {
    const refusal = refusalOf(homeWithFailingNode(NO_LIBATOMIC));
    expect(refusal).toContain(NO_LIBATOMIC);
    expect(refusal).toContain('libatomic1');
    expect(refusal).not.toContain('curl');
  });

  it('a Node.js that fails for another reason is refused with its message and the install line', () => {
    const refusal = refusalOf(homeWithFailingNode('No version is set for command node'));
    expect(refusal).toMatch(/No version is set for command node.*curl/);
  });

  it('a Node.js that does not start is no obstacle beside one that does', () => {
    expect(readSurvey(look(homeWithFailingNode(NO_LIBATOMIC)), 'box').node).not.toBeNull();
  });
});

describe('the line that installs Node.js', () => {
  const OLD_FILES = {
    'bin/node': 'old',
    'lib/node_modules/npm/node_modules/old/index.js': '',
    'lib/node_modules/typescript/index.js': '',
  };
  const WORKING_NODE = '#!/bin/sh\n';

  /**
   * Runs the line in a home that has OLD_FILES in ~/.local, with a stand-in for curl.
   * @param node the program in the archive; null if the download fails
   * @returns the home
   */
  function homeAfterLine(node: string | null): string {
    const home = folder();
    writeTree(join(home, '.local'), OLD_FILES);
    const [, line = '', name = ''] =
      /: (sh -c .*\/(node-v[^/]+)\.tar\.gz.*)$/.exec(refusalOf(home)) ?? [];

    const server = folder();
    writeTree(server, {
      [`${name}/bin/node`]: node ?? '',
      [`${name}/lib/node_modules/npm/index.js`]: '',
      curl: `#!/bin/sh\n${node === null ? 'exit 22' : `tar -czf - -C '${server}' ${name}`}\n`,
    });
    execFileSync('chmod', ['+x', 'curl', `${name}/bin/node`], { cwd: server });
    spawnSync('sh', ['-c', line], {
      env: { HOME: home, PATH: `${server}:${process.env['PATH']}` },
    });
    return home;
  }

  it('the line that installs Node.js leaves no file of the old npm, and keeps global packages', () => {
    expect(filesBelow(join(homeAfterLine(WORKING_NODE), '.local'))).toEqual([
      'bin/node',
      'lib/node_modules/npm/index.js',
      'lib/node_modules/typescript/index.js',
    ]);
  });

  it.each([
    { cause: 'the download fails', node: null },
    { cause: 'the new one does not start', node: failingNode(NO_LIBATOMIC) },
  ])('the line that installs Node.js keeps the old one if $cause', ({ node }) => {
    const home = homeAfterLine(node);
    for (const [path, text] of Object.entries(OLD_FILES))
      expect(readFileSync(join(home, '.local', path), 'utf8')).toBe(text);
  });

  it('`add` names the package that the Node.js of its install line has lacked', () => {
    expect(refusalOf(homeAfterLine(failingNode(NO_LIBATOMIC)))).toContain('libatomic1');
  });
});
