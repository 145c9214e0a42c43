import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { isLacking } from '../fixtures/needs.ts';
import {
  PATIENT,
  PATIENT_LIMIT_S,
  cleanEnv,
  TestMesh,
  TREE_GONE_MS_MAX,
  type StatusJson,
} from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

/**
 * Dependencies that are not sent are made there, by the project's package manager, as often as it
 * takes.
 */
let mesh: TestMesh;
/** Each test gets a copy of this project, which is cheaper than an install of its own. */
let installed: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer'], { env: { origin: PATIENT } });
  installed = installProject();
});

afterAll(() => mesh.stop());

function put(root: string, files: Readonly<Record<string, string | object>>): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(join(root, path, '..'), { recursive: true });
    writeFileSync(
      join(root, path),
      typeof content === 'string' ? content : `${JSON.stringify(content, null, 2)}\n`,
    );
  }
}

const here = (root: string, program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { cwd: root, env: cleanEnv(), encoding: 'utf8', stdio: 'pipe' });

/** A project with a dependency that needs no network, installed on this side. */
function installProject(): string {
  const root = mesh.folder('installed');
  put(root, {
    '.gitignore': 'node_modules\n',
    '.meshworkignore': 'node_modules\n',
    '.npmrc': 'offline=true\naudit=false\nfund=false\nupdate-notifier=false\n',
    'package.json': { name: 'whole', version: '1.0.0', dependencies: { 'word-a': 'file:./a' } },
    'a/package.json': { name: 'word-a', version: '1.0.0' },
    'a/index.js': 'module.exports = "a";\n',
    'b/package.json': { name: 'word-b', version: '1.0.0' },
    'b/index.js': 'module.exports = "b";\n',
  });
  here(root, 'npm', 'install');
  expect(existsSync(join(root, 'node_modules/.package-lock.json'))).toBe(true);
  return root;
}

function npmProject(name: string): string {
  const root = mesh.folder(name);
  here(root, 'cp', '-Rp', `${installed}/.`, '.');
  here(root, 'git', 'init', '-q');
  return root;
}

interface Answer {
  readonly notices: readonly string[];
  readonly return_code: number | null;
  readonly stdout: string;
  readonly executed_on: string | null;
  readonly route: string;
  readonly error?: { readonly code: string; readonly message: string };
}

async function onPeer(root: string, line: string, ...flags: readonly string[]): Promise<Answer> {
  const ran = await mesh
    .node('origin')
    .run(['run', '--json', '--on', 'peer', ...flags, '--', line], { cwd: root });
  return JSON.parse(ran.stdout.toString()) as Answer;
}

const prepared = (answer: Answer): readonly string[] =>
  answer.notices.filter((notice) => notice.includes('prepared'));

describe('node_modules', () => {
  /** A file `marker` in node_modules tells whether a later command finds the same install. */
  const fourCommands = sharedRun(async () => {
    const root = npmProject('npm');
    const words = 'node -p "require(\'word-a\')" && ls -a node_modules';
    const first = await onPeer(root, `${words} && touch node_modules/marker`);
    const second = await onPeer(root, words);

    here(root, 'npm', 'install', './b');
    const changed = await onPeer(
      root,
      `${words} && node -p "require('word-b')" && touch node_modules/marker`,
    );
    return { first, second, changed, clean: await onPeer(root, words, '--clean') };
  });

  it('node_modules is made by `npm ci` before the first command', async () => {
    const { first } = await fourCommands();
    expect(first).toMatchObject({
      return_code: 0,
      executed_on: 'peer',
      stdout: expect.stringMatching(/^a\n/),
    });
    expect(first.stdout).toContain('.package-lock.json');
    expect(prepared(first)).toEqual([expect.stringMatching(/`npm ci`/)]);
  });

  it('node_modules stays for the next command', async () => {
    const { second } = await fourCommands();
    expect(second.stdout).toContain('marker');
    expect(prepared(second)).toEqual([]);
  });

  it('node_modules is made again for another lockfile', async () => {
    const { changed } = await fourCommands();
    expect(changed.stdout).toMatch(/\nb\n$/);
    expect(changed.stdout).not.toContain('marker');
    expect(prepared(changed)).toHaveLength(1);
  });

  it('node_modules is made again for --clean', async () => {
    const { clean } = await fourCommands();
    expect(clean.return_code).toBe(0);
    expect(clean.stdout).not.toContain('marker');
    expect(prepared(clean)).toHaveLength(1);
  });

  it('node_modules is not made before a command that makes it', async () => {
    const root = npmProject('npm-itself');
    const itself = await onPeer(root, 'npm ci && ls node_modules');
    expect(itself).toMatchObject({ return_code: 0, stdout: expect.stringContaining('word-a') });
    expect(prepared(itself)).toEqual([]);
  });

  it('node_modules is not made where this side has none', async () => {
    const root = npmProject('npm-none');
    await onPeer(root, 'npm ci');
    rmSync(join(root, 'node_modules'), { recursive: true });
    const without = await onPeer(root, 'ls', '--clean');
    expect(without).toMatchObject({
      return_code: 0,
      stdout: expect.not.stringContaining('node_modules'),
    });
    expect(prepared(without)).toEqual([]);
  });
});

describe('a new work tree', () => {
  const addedAndRemoved = sharedRun(async () => {
    const root = npmProject('main-tree');
    const git = (...words: readonly string[]): string =>
      here(root, 'git', '-c', 'user.name=t', '-c', 'user.email=t@example.org', ...words);
    git('add', '-A');
    git('commit', '-q', '-m', 'first');
    const words = 'node -p "require(\'word-a\')"';
    expect(prepared(await onPeer(root, words))).toHaveLength(1);
    const linked = join(mesh.folder('linked'), 'feature');
    git('worktree', 'add', '-q', '-b', 'feature', linked);
    here(linked, 'npm', 'install');
    const first = await onPeer(linked, words);

    const kept = async (): Promise<readonly string[]> => {
      const { workspaces } = await mesh.node('peer').ask((api) => api.call('workspaces', {}));
      return workspaces.map((workspace) => workspace.root);
    };
    const keptBefore = await kept();
    git('worktree', 'remove', '--force', linked);
    await onPeer(root, words);
    return { root, linked, first, keptBefore, kept };
  });

  it('a new work tree gets the dependencies that another one has there', async () => {
    const { first } = await addedAndRemoved();
    expect(first).toMatchObject({ return_code: 0, stdout: 'a\n', executed_on: 'peer' });
    expect(first.notices).toEqual([
      expect.stringMatching(/^peer will first run `npm ci`/),
      expect.stringMatching(/^copied there from another work tree: node_modules \(/),
    ]);
  });

  it('the tree of a work tree goes, with its dependencies, when that is gone here', async () => {
    const { root, linked, keptBefore, kept } = await addedAndRemoved();
    expect(keptBefore).toEqual(expect.arrayContaining([root, linked]));
    await until('its tree is gone there', async () => !(await kept()).includes(linked));
    expect(await kept()).toContain(root);
  });
});

/** Not what rustup puts on the PATH: that looks for its toolchains in the user's home. */
const rust = spawnSync('rustc', ['--print', 'sysroot'], { encoding: 'utf8' }).stdout?.trim() ?? '';
describe.skipIf(isLacking('Rust', rust === '' ? 'install the package cargo' : null))(
  'a new work tree of a Rust project',
  () => {
    const git = (root: string, ...words: readonly string[]): string =>
      here(root, 'git', '-c', 'user.name=t', '-c', 'user.email=t@example.org', ...words);
    const build = (cwd: string): Promise<Answer> =>
      onPeer(cwd, `PATH='${rust}/bin':$PATH cargo run --offline 2>&1`);

    function rustProject(name: string): string {
      const root = mesh.folder(name);
      const crates = mesh.folder(`${name}-crates`);
      put(crates, {
        'word/Cargo.toml': '[package]\nname = "word"\nversion = "1.0.0"\nedition = "2021"\n',
        'word/src/lib.rs': 'pub fn word() -> u8 { 1 }\n',
        'word/.cargo-checksum.json': { files: {}, package: null },
      });
      put(root, {
        '.gitignore': 'target\n',
        '.cargo/config.toml': `[source.crates-io]\nreplace-with = "here"\n[source.here]\ndirectory = "${crates}"\n`,
        'Cargo.toml':
          '[package]\nname = "app"\nversion = "0.1.0"\nedition = "2021"\n[dependencies]\nword = "1"\n',
        'src/main.rs': 'fn main() { println!("{} main", word::word()); }\n',
      });
      git(root, 'init', '-q');
      execFileSync(`${rust}/bin/cargo`, ['generate-lockfile', '--offline', '-q'], { cwd: root });
      git(root, 'add', '-A');
      git(root, 'commit', '-q', '-m', 'first');
      return root;
    }

    function addWorkTree(root: string, name: string): string {
      const linked = `${root}-${name}`;
      git(root, 'worktree', 'add', '-q', '-b', name, linked);
      put(linked, { 'src/main.rs': `fn main() { println!("{} ${name}", word::word()); }\n` });
      return linked;
    }

    it('a new work tree of a Rust project gets what another one has built there, and builds from its own sources', async () => {
      const root = rustProject('rust');
      const first = await build(root);
      expect(first).toMatchObject({
        return_code: 0,
        stdout: expect.stringMatching(/Compiling word.*1 main/s),
      });
      const second = await build(addWorkTree(root, 'edit'));
      expect(second.notices).toContainEqual(
        expect.stringMatching(/^copied there from another work tree: target \(/),
      );
      expect(second.stdout).toMatch(/Compiling app.*1 edit/s);
      expect(second.stdout).not.toContain('Compiling word');
    });

    it("a new work tree of a Rust project does not get another one's programs", async () => {
      const root = rustProject('programs');
      const cargo = `PATH='${rust}/bin':$PATH cargo build --offline`;
      await onPeer(root, `${cargo} --release`);
      const next = await onPeer(addWorkTree(root, 'next'), `${cargo} && ls target/release`);
      expect(next.stdout.split('\n')).toContain('deps');
      expect(next.stdout.split('\n')).not.toContain('app');
    });
  },
);

describe('what cannot be prepared', () => {
  it('what cannot be prepared is refused, with the output of what failed; nothing of the command has run', async () => {
    const root = npmProject('broken');
    put(root, { 'package.json': { name: 'whole', dependencies: { 'word-b': 'file:./b' } } });
    const answer = await onPeer(root, 'node -e 0; touch ran');
    expect(answer.return_code).toBeNull();
    expect(answer.error?.message).toMatch(/`npm ci` failed with exit code 1 after/);
    expect(answer.error?.message).toMatch(/package-lock\.json/);
    expect(existsSync(join(root, 'ran'))).toBe(false);
  });

  it('a node that lacks the package manager gets no command whose dependencies it would have to install', async () => {
    const root = npmProject('no-npm');
    const peerTools = (status: StatusJson): string =>
      JSON.stringify(status.nodes.find(({ name }) => name === 'peer')?.['capabilities']);
    mesh.node('peer').setFacts({ tools: { make: '4', git: '2' } });
    try {
      await mesh
        .node('origin')
        .sees('the peer has no npm', (status) => !peerTools(status).includes('tool:npm'));
      const named = await onPeer(root, 'ls node_modules');
      expect(named.error).toMatchObject({
        code: 'needs_prepare',
        message: expect.stringContaining('needs npm'),
      });
      mesh.node('origin').setFacts({ cpu_percent: 99 });
      await mesh
        .node('origin')
        .sees('it is overloaded', (status) => JSON.stringify(status).includes('"overloaded"'));
      // One that is too busy to answer is passed over.
      const answer = await until('the peer has answered', async () => {
        const ran = await mesh
          .node('origin')
          .run(['run', '--json', '--', 'ls node_modules'], { cwd: root });
        const end = JSON.parse(ran.stdout.toString()) as Answer;
        return end.route.includes('for peer, ') ? end : null;
      });
      expect(answer).toMatchObject({
        executed_on: 'origin',
        stdout: 'word-a\n',
        route: expect.stringMatching(/for peer, `npm ci` needs npm, which this node has not$/),
      });
    } finally {
      mesh.node('peer').setFacts({});
      mesh.node('origin').setFacts({});
      await mesh
        .node('origin')
        .sees('the peer has npm again', (status) => peerTools(status).includes('tool:npm'));
    }
  });

  it('what cannot be prepared is refused where no lockfile tells how, until .meshwork.toml does', async () => {
    const root = npmProject('no-lock');
    rmSync(join(root, 'package-lock.json'));
    const answer = await onPeer(root, 'ls');
    expect(answer.error?.message).toMatch(/node_modules is ignored, so not sent.*\.meshwork\.toml/);

    put(root, { '.meshwork.toml': '[prepare]\nrun = "mkdir -p node_modules/made"\n' });
    expect(await onPeer(root, 'ls node_modules')).toMatchObject({
      return_code: 0,
      stdout: 'made\n',
    });

    put(root, { '.meshwork.toml': '[prepare]\nrun = false\n' });
    expect(await onPeer(root, 'ls', '--clean')).toMatchObject({
      return_code: 0,
      stdout: expect.not.stringContaining('node_modules'),
    });
  });

  it('a misspelt setting of [prepare] is refused, with a guess at the right one', async () => {
    const root = npmProject('misspelt');
    put(root, { '.meshwork.toml': '[prepare]\nrnu = false\n' });
    expect((await onPeer(root, 'ls')).error?.message).toMatch(
      /prepare\.rnu is not a setting.*did you mean/,
    );
  });
});

describe('a .venv that is not sent, and has no lockfile', () => {
  const noticesOfRuns = sharedRun(async () => {
    const root = mesh.folder('venv');
    put(root, {
      '.gitignore': '.venv\n',
      '.meshwork.toml': '[route]\nos = "any"\n',
      '.venv/pyvenv.cfg': 'home = /usr/bin\n',
      '.venv/bin/pytest': '#!/bin/sh\n',
    });
    here(root, 'chmod', '+x', '.venv/bin/pytest');
    here(root, 'git', 'init', '-q');

    const origin = mesh.node('origin');
    const noticesOf = async (session: string, line: string): Promise<readonly string[]> => {
      const env = { CLAUDE_CODE_SESSION_ID: session };
      const ran = await origin.run(['run', '--json', '--', line], { cwd: root, env });
      return (JSON.parse(ran.stdout.toString()) as Answer).notices;
    };
    const otherOs = process.platform === 'darwin' ? 'linux' : 'darwin';
    const hasOtherOs = (status: StatusJson): boolean =>
      status.nodes.some((node) => node['os'] === otherOs);

    mesh.node('peer').setFacts({ os: otherOs });
    try {
      await origin.sees('the peer has another system', hasOtherOs);
      return {
        first: await noticesOf('one', '.venv/bin/pytest'),
        second: await noticesOf('one', '.venv/bin/pytest tests/a'),
        ofOtherSession: await noticesOf('two', '.venv/bin/pytest tests/b'),
      };
    } finally {
      mesh.node('peer').setFacts({});
      await origin.sees('the peer has this system again', (status) => !hasOtherOs(status));
    }
  });
  const ADVICE = [expect.stringMatching(/\.venv .*`uv lock`.*\[prepare\] run/)];

  it('tests that stay for a .venv without a lockfile name `uv lock` and [prepare] run', async () => {
    expect((await noticesOfRuns()).first).toEqual(ADVICE);
  });

  it('each session is told once of a .venv without a lockfile', async () => {
    expect(await noticesOfRuns()).toMatchObject({ second: [], ofOtherSession: ADVICE });
  });
});

describe('while it is prepared', () => {
  const slow = (name: string, line: string): { readonly root: string; readonly trace: string } => {
    const root = npmProject(name);
    const trace = join(mesh.folder(`${name}-trace`), 'pids');
    put(root, {
      '.meshwork.toml': `[prepare]\nrun = ["echo $$ >> ${trace}", "${line}", "mkdir -p node_modules"]\n`,
    });
    return { root, trace };
  };
  /** Of whole lines: the file is there before its first one. */
  const pids = (trace: string): string[] =>
    existsSync(trace) ? readFileSync(trace, 'utf8').split('\n').slice(0, -1) : [];
  const isGone = (pid: string): boolean => !existsSync(`/proc/${pid}`);

  it('the time limit of the command does not run during a preparation', async () => {
    const { root } = slow('limit', `sleep ${PATIENT_LIMIT_S + 1}`);
    const answer = await onPeer(
      root,
      'test -d node_modules; echo done',
      '--timeout',
      `${PATIENT_LIMIT_S}s`,
    );
    expect(answer).toMatchObject({ return_code: 0, stdout: 'done\n' });
  });

  it('a preparation that Ctrl-C has ended, while `jobs` showed it, is done again for the next job', async () => {
    const { root, trace } = slow(
      'interrupted',
      'echo waiting for $HOLD; [ -z \\"$HOLD\\" ] || sleep 1000',
    );
    const args = ['run', '--on', 'peer', '--env', 'HOLD=it', '--', 'ls node_modules; echo never'];
    const running = mesh.node('origin').start(args, { cwd: root });
    const [pid = ''] = await until('it is being prepared', () =>
      pids(trace).length > 0 ? pids(trace) : null,
    );
    const jobs = async (): Promise<string> =>
      (await mesh.node('origin').run(['jobs', '--json'])).stdout.toString();
    await until('it is said', async () => /"state": ?"preparing"/.test(await jobs()));
    running.child.kill('SIGINT');
    expect(await running.done).toMatchObject({ code: 130 });
    await until('its tree is gone', () => isGone(pid), TREE_GONE_MS_MAX);
    expect((await onPeer(root, 'test -d node_modules; echo done')).stdout).toBe('done\n');
    expect(pids(trace)).toHaveLength(2);
  });

  it('the next daemon replaces a preparation that a crashed one has left running', async () => {
    const { root, trace } = slow('crash', 'x');
    // The first one hangs, and takes no notice of TERM.
    const line = `trap '' TERM; echo $$ >> ${trace}; [ $(wc -l < ${trace}) -gt 1 ] || while :; do sleep 1; done`;
    put(root, { '.meshwork.toml': `[prepare]\nrun = '''${line}'''\n` });
    const running = mesh
      .node('origin')
      .start(['run', '--on', 'peer', '--', 'test -d node_modules; echo done'], { cwd: root });
    const [pid = ''] = await until('it is being prepared', () =>
      pids(trace).length > 0 ? pids(trace) : null,
    );
    await mesh.node('peer').crash();
    await mesh.node('peer').up();
    expect(await running.done).toMatchObject({ code: 0, stdout: Buffer.from('done\n') });
    // A link that takes the place of another just then has it prepared once more.
    expect(pids(trace).length).toBeGreaterThanOrEqual(2);
    await until('the first one is gone', () => isGone(pid), TREE_GONE_MS_MAX);
  });
});
