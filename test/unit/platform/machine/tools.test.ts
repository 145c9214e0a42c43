import {
  chmodSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { KNOWN_TOOLS, VERSION_PROBES } from '../../../../src/platform/machine/version-questions.ts';
import {
  findExecutable,
  pathDirectories,
  pathStamp,
  scanTools,
} from '../../../../src/platform/machine/path-scan.ts';
import { ToolVersions, parseVersion } from '../../../../src/platform/machine/tool-versions.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { TOOLS_MAX } from '../../../../src/protocol/mesh/facts.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

const asking = (env: Record<string, string> = {}) =>
  new ToolVersions({
    env: { PATH: '/usr/bin:/bin', ...env },
    cwd: '/',
    user: null,
    log: silentLogger,
    timeoutMs: 60_000,
  });

describe('tools on PATH', () => {
  it('the search for tools finds the first executable of each known name, past plain files, folders and broken links', async () => {
    const root = folder();
    writeScript(join(root, 'a/git'));
    writeScript(join(root, 'b/git'));
    writeScript(join(root, 'b/unknown-tool'));
    writeTree(root, { 'a/make': 'not executable' });
    mkdirSync(join(root, 'a/gcc'));
    symlinkSync(join(root, 'nowhere'), join(root, 'a/cmake'));
    symlinkSync(join(root, 'b/git'), join(root, 'b/ninja'));
    symlinkSync(join(root, 'b'), join(root, 'c'));
    const tools = await scanTools(
      [`${root}/a`, `${root}/missing`, 'relative', `${root}/c`, `${root}/b`].join(':'),
    );
    expect([...tools].sort()).toEqual([
      ['git', `${root}/a/git`],
      ['ninja', `${root}/c/ninja`],
    ]);
  });

  it('the search for tools finds any executable by name, as a shell would', async () => {
    const root = folder();
    writeScript(join(root, 'bin/odd-tool'));
    expect(await findExecutable('odd-tool', `/nowhere:${root}/bin`)).toBe(`${root}/bin/odd-tool`);
    expect(await findExecutable(`${root}/bin/odd-tool`, '')).toBe(`${root}/bin/odd-tool`);
  });

  it('the search for tools finds nothing by an unknown or impossible name, or by a relative path', async () => {
    const root = folder();
    writeScript(join(root, 'bin/odd-tool'));
    for (const name of ['', 'other', '../bin/odd-tool', 'a\0b', 'x'.repeat(5000)]) {
      expect(await findExecutable(name, `${root}/bin`)).toBeNull();
    }
  });

  it('the search for tools reads at most 64 folders of a PATH', () => {
    const path = Array.from({ length: 200 }, (_, index) => `/d${index}`).join(':');
    expect(pathDirectories(path)).toHaveLength(64);
  });

  it("all known tools fit into a node's facts", () => {
    expect(KNOWN_TOOLS.size).toBeLessThanOrEqual(TOOLS_MAX);
  });

  it('each tool that is asked for its version is a known tool', () => {
    for (const name of VERSION_PROBES.keys()) expect(KNOWN_TOOLS).toContain(name);
  });

  it('the stamps of the folders in the PATH change when something is installed', async () => {
    const root = folder();
    writeScript(join(root, 'git'));
    utimesSync(root, 1, 1);
    const before = await pathStamp(root);
    expect(await pathStamp(root)).toBe(before);
    writeScript(join(root, 'make'));
    expect(await pathStamp(root)).not.toBe(before);
  });
});

describe('versions', () => {
  it.each([
    ['node', 'v20.20.2\n', '20.20.2'],
    ['git', 'git version 2.39.5 (Apple Git-154)', '2.39.5'],
    ['gcc', 'gcc (Debian 12.2.0-14+deb12u1) 12.2.0\nCopyright', '12.2.0'],
    ['gcc', 'Apple clang version 15.0.0 (clang-1500.3.9.4)', '15.0.0'],
    ['clang', 'Debian clang version 14.0.6', '14.0.6'],
    ['go', 'go version go1.21.5 linux/amd64', '1.21.5'],
    ['java', 'openjdk version "17.0.15" 2025-04-15', '17.0.15'],
    ['java', 'java version "1.8.0_392"', '8.0.392'],
    ['docker', 'Docker version 28.2.2, build e6534b4', '28.2.2'],
    ['make', 'GNU Make 4.3\nBuilt for', '4.3'],
    ['ninja', '1.11.1\n', '1.11.1'],
    ['tsc', 'Version 5.3.3', '5.3.3'],
    ['swift', 'swift-driver version: 1.90.11 Apple Swift version 5.10 (swiftlang)', '5.10'],
    ['protoc', 'libprotoc 3.21.12', '3.21.12'],
    ['clang-format', 'Debian clang-format version 14.0.6', '14.0.6'],
    ['shellcheck', 'ShellCheck - shell script analysis tool\nversion: 0.9.0', '0.9.0'],
    ['git', 'nonsense', null],
  ])('the version of %s is read from %j', (tool, output, version) => {
    const question = VERSION_PROBES.get(tool);
    expect(question && parseVersion(output, question)).toBe(version);
  });

  /** A git that takes its version from the environment of jobs, and notes each of its runs. */
  function countedGit() {
    const root = folder();
    const runs = join(root, 'count');
    const tool = writeScript(
      join(root, 'git'),
      `echo run >> ${runs}`,
      'echo "git version 1.$MINOR.0"',
    );
    const versions = asking({ MINOR: '7' });
    const seen: string[] = [];
    const ask = () =>
      versions.detectAll(new Map([['git', tool]]), (name, version) =>
        seen.push(`${name} ${version}`),
      );
    return { tool, runs, seen, ask };
  }

  it('the reader of versions asks a tool once, in the environment of jobs', async () => {
    const { runs, seen, ask } = countedGit();
    expect(await ask()).toBe(true);
    await ask();
    expect(seen).toEqual(['git 1.7.0', 'git 1.7.0']);
    expect(readFileSync(runs, 'utf8')).toBe('run\n');
  });

  it('the reader of versions asks a tool again when its file has changed', async () => {
    const { tool, seen, ask } = countedGit();
    await ask();

    writeFileSync(tool, '#!/bin/sh\necho git version 2.0.1\n');
    chmodSync(tool, 0o755);
    await ask();

    expect(seen).toEqual(['git 1.7.0', 'git 2.0.1']);
  });

  async function versionsOf(name: string, path: string): Promise<Record<string, string>> {
    const seen: Record<string, string> = {};
    await asking().detectAll(new Map([[name, path]]), (tool, version) => (seen[tool] = version));
    return seen;
  }

  it('the reader of versions runs no tool that it does not know how to ask', async () => {
    const root = folder();
    const trace = join(root, 'ran');
    const gradle = writeScript(join(root, 'gradle'), `touch ${trace}`, 'echo 8.0');
    expect(await versionsOf('gradle', gradle)).toEqual({});
    expect(() => readFileSync(trace)).toThrow('ENOENT');
  });

  it.each(['.venv/bin/pylint', 'node_modules/.bin/eslint'])(
    'the reader of versions does not start %s, which goes along with its project',
    async (path) => {
      const root = folder();
      writeTree(root, { '.venv/pyvenv.cfg': '' });
      const name = path.replace(/.*\//, '');
      const tool = writeScript(join(root, path), 'echo 9.9.9');
      expect(await versionsOf(name, tool)).toEqual({ [name]: '' });
    },
  );

  it('the reader of versions takes a failing tool for one without a version', async () => {
    const broken = writeScript(join(folder(), 'cmake'), 'echo 9.9.9; exit 1');
    expect(await versionsOf('cmake', broken)).toEqual({ cmake: '' });
  });

  it('the reader of versions knows npm and java by the files beside them, and its own Node.js', async () => {
    const root = folder();
    writeTree(root, {
      'lib/npm/package.json': JSON.stringify({ name: 'npm', version: '11.1.2' }),
      'jdk/release': 'IMPLEMENTOR="X"\nJAVA_VERSION="1.8.0_392"\n',
    });
    const npm = writeScript(join(root, 'lib/npm/bin/npm-cli.js'), 'exit 1');
    const java = writeScript(join(root, 'jdk/bin/java'), 'exit 1');
    mkdirSync(join(root, 'bin'));
    symlinkSync(npm, join(root, 'bin/npm'));
    const tools = new Map([
      ['npm', join(root, 'bin/npm')],
      ['java', java],
      ['node', process.execPath],
    ]);
    const seen = new Map<string, string>();
    await asking().detectAll(tools, (name, version) => seen.set(name, version));
    expect(Object.fromEntries(seen)).toEqual({
      npm: '11.1.2',
      java: '8.0.392',
      node: process.versions.node,
    });
  });

  function toolsOfCaller() {
    const root = folder();
    const log = join(root, 'log');
    mkdirSync(join(root, 'project'));
    return {
      versions: asking({ MAJOR: '7' }),
      plain: writeScript(join(root, 'node'), `echo plain >> ${log}`, 'echo "v$MAJOR.0.0"'),
      shim: writeScript(
        join(root, 'shims/ruby'),
        `echo "$PWD" >> ${log}`,
        'echo "ruby $RBENV_VERSION"',
      ),
      caller: {
        env: { PATH: '/usr/bin:/bin', MAJOR: '8', RBENV_VERSION: '3.1.2' },
        cwd: join(root, 'project'),
        pins: {},
      },
      runs: () => readFileSync(log, 'utf8'),
    };
  }

  it("a caller's plain tool is asked for its version once, without the caller's variables", async () => {
    const { versions, plain, caller, runs } = toolsOfCaller();
    for (let time = 0; time < 2; time++)
      expect(await versions.versionFor('node', plain, caller)).toBe('7.0.0');
    expect(runs()).toBe('plain\n');
  });

  it("a version manager's shim is asked in the caller's project, once for each set of pins", async () => {
    const { versions, shim, caller, runs } = toolsOfCaller();
    for (const pins of [{}, {}, { ruby: '3.2' }] as Record<string, string>[])
      expect(await versions.versionFor('ruby', shim, { ...caller, pins })).toBe('3.1.2');
    expect(runs()).toBe(`${caller.cwd}\n${caller.cwd}\n`);
  });

  it("a caller's tool has no version if it can't be asked for one, or is gone", async () => {
    const { versions, plain, caller } = toolsOfCaller();
    expect(await versions.versionFor('gradle', plain, caller)).toBe('');
    expect(await versions.versionFor('node', `${plain}-gone`, caller)).toBe('');
  });

  it.each([
    { bin: '.cargo/bin', variable: 'HOME', file: '.rustup/settings.toml' },
    { bin: '.cargo/bin', variable: 'RUSTUP_HOME', file: 'settings.toml' },
    { bin: 'homebrew/opt/rustup/bin', variable: 'HOME', file: '.rustup/settings.toml' },
  ])(
    'cargo in $bin is asked again once rustup has changed $file in $variable',
    async ({ bin, variable, file }) => {
      const root = folder();
      const shim = writeScript(join(root, bin, 'cargo'), `cat '${join(root, file)}'`);
      const versions = asking({ [variable]: root });
      const caller = { env: {}, cwd: root, pins: {} };
      writeTree(root, { [file]: '1.95.0' });
      await versions.versionFor('cargo', shim, caller);
      writeTree(root, { [file]: '1.97.0' });
      expect(await versions.versionFor('cargo', shim, caller)).toBe('1.97.0');
    },
  );

  it('versions are asked for again after `forget`, since the default of a version manager may have changed', async () => {
    const root = folder();
    const setting = join(root, 'version');
    const shim = writeScript(join(root, 'shims/ruby'), `echo "ruby $(cat ${setting})"`);
    const versions = asking();
    const asked = (): Promise<string> =>
      versions.versionFor('ruby', shim, { env: {}, cwd: root, pins: {} });
    writeFileSync(setting, '3.1.2');
    expect(await asked()).toBe('3.1.2');
    writeFileSync(setting, '3.3.0');
    expect(await asked()).toBe('3.1.2');
    versions.forget();
    expect(await asked()).toBe('3.3.0');
  });
});
