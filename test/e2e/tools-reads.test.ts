/** What real tools read besides the project, with a peer that has a home of its own. */
import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS, PROFILE_FOR_OWN_NODE } from '../fixtures/bare-machine.ts';
import { cleanEnv, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { temporaryFolders, writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

type Files = Readonly<Record<string, string>>;

const [cargo, go, mvn, lfs] = ['cargo', 'go', 'mvn', 'git-lfs'].map(toolFolder);
const PATH = [barePath, cargo, go, lfs].filter((one) => one !== null).join(':');
const tools = { ...MACHINE_TOOLS, cargo: '', go: '', python3: '3.11.2' };
const folder = temporaryFolders();
let mesh: TestMesh;
let homes: Readonly<Record<'here' | 'peer', string>>;

beforeAll(async () => {
  mesh = await TestMesh.start(['here', 'peer'], {
    launcherOf: (root) => {
      homes = { here: join(root, 'me'), peer: join(root, 'other') };
      for (const home of Object.values(homes)) writeTree(home, PROFILE_FOR_OWN_NODE);
      const launcher = (name: 'here' | 'peer'): string[] => [
        'env',
        `HOME=${homes[name]}`,
        `PATH=${PATH}`,
      ];
      return { here: launcher('here'), peer: launcher('peer') };
    },
    // Automatic routing takes the peer wherever it can.
    facts: { here: { tools, cpu_percent: 99 }, peer: { tools } },
  });
});
afterAll(() => mesh.stop());
afterEach(() => {
  for (const home of Object.values(homes)) {
    for (const name of ['.cargo', '.config', '.gitconfig', '.npmrc', '.pip'])
      rmSync(join(home, name), { recursive: true, force: true });
  }
});

/** Maven ends before the optimising compiler of Java would pay for itself. */
const QUICK_JAVA = '-XX:TieredStopAtLevel=1';
const envHere = (): Files => ({
  HOME: homes.here,
  PATH,
  MAVEN_OPTS: `-Duser.home=${homes.here} ${QUICK_JAVA}`,
});
const shell = (cwd: string, line: string): string =>
  execFileSync('sh', ['-ec', line], { cwd, env: cleanEnv(envHere()), stdio: 'pipe' }).toString();

/** Makes the repository `app` among these files. */
function project(files: Files): string {
  const base = folder();
  writeTree(base, { 'app/.gitignore': 'target\n', ...files });
  shell(
    join(base, 'app'),
    'git init -q; git config user.name a; git config user.email a@example.test',
  );
  return join(base, 'app');
}

async function run(
  cwd: string,
  line: string,
  flags: readonly string[] = [],
  env: Files = {},
): Promise<RunObject> {
  const ran = await mesh
    .node('here')
    .run(['run', '--json', ...flags, '--', line], { cwd, env: { ...envHere(), ...env } });
  return JSON.parse(ran.stdout.toString()) as RunObject;
}

const ON_PEER = ['--on', 'peer'];
const noticeWith = (text: string): unknown =>
  expect.arrayContaining([expect.stringContaining(text)]);
const ranOn = (node: string, stdout: string, route = ''): object => ({
  executed_on: node,
  stdout: expect.stringContaining(stdout),
  route: expect.stringContaining(route),
});

const CRATE = {
  'app/Cargo.toml': '[package]\nname = "a"\nversion = "0.1.0"\nedition = "2021"\n',
  'app/src/main.rs': 'fn main() { println!("flag {}", cfg!(flag)); }',
};
const FLAGS = { '.cargo/config.toml': '[build]\nrustflags = ["--cfg", "flag"]\n' };

describe.skipIf(cargo === null)('rustflags above the project', () => {
  const REASON = 'cargo reads ../.cargo/config.toml, outside the project';

  const withFlagsAbove = sharedRun(async () => {
    const cwd = project({
      ...CRATE,
      ...FLAGS,
      'app/Makefile': 'all:\n\tcargo run -q\nother:\n\techo other\n',
    });
    return {
      direct: await run(cwd, 'cargo run -q'),
      behindMake: await run(cwd, 'make'),
      otherGoal: await run(cwd, 'make other'),
      named: await run(cwd, 'cargo -V', ON_PEER),
    };
  });

  it('routing keeps cargo with the rustflags above its project, also behind make', async () => {
    const { direct, behindMake } = await withFlagsAbove();
    expect(direct).toMatchObject(ranOn('here', 'flag true', REASON));
    expect(behindMake).toMatchObject(ranOn('here', 'flag true', REASON));
  });

  it('rustflags above a project keep no goal of make that calls no cargo', async () => {
    const { otherGoal } = await withFlagsAbove();
    expect(otherGoal).toMatchObject(ranOn('peer', 'other'));
  });

  it('a named node says that it lacks the rustflags above the project', async () => {
    const { named } = await withFlagsAbove();
    expect(named.notices).toEqual(noticeWith(REASON));
  });
});

describe.skipIf(cargo === null)("rustflags in the user's home", () => {
  const REASON = 'has other settings than yours in ~/.cargo/config.toml (build.rustflags)';

  const withFlagsInHomes = sharedRun(async () => {
    const cwd = project(CRATE);
    writeTree(homes.here, { '.cargo/config.toml': '[net]\noffline = true\n' });
    const onNeither = await run(cwd, 'cargo run -q');

    writeTree(homes.peer, FLAGS);
    const onlyOnPeer = await run(cwd, 'cargo run -q');
    const named = {
      first: await run(cwd, 'cargo -V', ON_PEER),
      again: await run(cwd, 'cargo -V', ON_PEER),
      failed: await run(cwd, 'cargo -V && false', ON_PEER),
    };

    writeTree(homes.here, {
      '.cargo/config.toml': "build.rustflags = ['--cfg', 'flag'] # the same in other words",
    });
    return { onNeither, onlyOnPeer, named, onBoth: await run(cwd, 'cargo run -q') };
  });

  it("routing lets cargo go only to a node with the user's rustflags", async () => {
    const { onNeither, onlyOnPeer, onBoth } = await withFlagsInHomes();
    expect(onNeither).toMatchObject(ranOn('peer', 'flag false'));
    expect(onlyOnPeer).toMatchObject(ranOn('here', 'flag false', REASON));
    expect(onBoth).toMatchObject(ranOn('peer', 'flag true'));
  });

  it('a named node says once that it has other rustflags, and again when a command fails', async () => {
    const { first, again, failed } = (await withFlagsInHomes()).named;
    const told = noticeWith(`peer ${REASON}: make that alike`);
    expect(first.notices).toEqual(told);
    expect(again.notices).toEqual([]);
    expect(failed.notices).toEqual(told);
  });
});

describe.skipIf(cargo === null)("a crate whose dependency lies in each account's ~/.cargo", () => {
  const REASON = "has Cargo's packages at ";
  const compiledBy = (output: string): string[] => output.match(/(?<=Compiling )\w+/g) ?? [];

  const builtInTurns = sharedRun(async () => {
    const dependency = project({
      'app/Cargo.toml': '[package]\nname = "dep"\nversion = "0.1.0"\n',
      'app/src/lib.rs': '',
    });
    shell(dependency, 'git add .; git commit -qm first');
    const manifest = `${CRATE['app/Cargo.toml']}[dependencies]\ndep.git = "file://${dependency}"\n`;
    const cwd = project({ ...CRATE, 'app/Cargo.toml': manifest });
    shell(cwd, 'cargo generate-lockfile');

    const routed = await run(cwd, 'cargo build');
    const forLinux = [...ON_PEER, '--os', 'linux'];
    const named = await run(cwd, 'cargo build', forLinux);
    writeTree(cwd, { 'src/main.rs': 'fn main() {}' });
    const hereAgain = shell(cwd, 'cargo build 2>&1');
    const thereAgain = await run(cwd, 'cargo build 2>&1', forLinux);

    writeTree(cwd, { 'src/main.rs': 'fn main() { print!("new") }' });
    const { return_code: code, notices } = await run(cwd, 'cargo build', ON_PEER);
    const fetched = { code, notices, prints: shell(cwd, 'target/debug/a') };
    writeTree(cwd, { 'src/main.rs': 'fn main() { print!("newer") }' });
    const afterFetch = shell(cwd, 'cargo run -q');
    const again = { here: hereAgain, there: thereAgain.stdout };
    return { routed, named, again, fetched, afterFetch };
  });

  it("routing keeps a build from a node that has Cargo's packages at another path", async () => {
    expect((await builtInTurns()).routed).toMatchObject(ranOn('here', '', `peer ${REASON}`));
  });

  it("the build of a named node comes home although Cargo's packages lie elsewhere there", async () => {
    expect((await builtInTurns()).fetched).toEqual({ code: 0, notices: [], prints: 'new' });
  });

  it('cargo builds here after the build of such a node has come home', async () => {
    expect((await builtInTurns()).afterFetch).toBe('newer');
  });

  it('with `--os`, such a node says that it keeps its build', async () => {
    const { notices } = (await builtInTurns()).named;
    expect(notices).toEqual(noticeWith(`target stays on peer, which ${REASON}`));
  });

  it('neither machine compiles an unchanged dependency again after the other has built', async () => {
    const { here, there } = (await builtInTurns()).again;
    expect({ here: compiledBy(here), there: compiledBy(there) }).toEqual({
      here: ['a'],
      there: ['a'],
    });
  });
});

it.skipIf(go === null)(
  'routing keeps go with what `go env -w` has set, if that may change its result',
  async () => {
    const cwd = project({ 'app/go.mod': 'module a\n' });
    shell(cwd, 'go env -w GOPROXY=off');
    expect(await run(cwd, 'go list -m')).toMatchObject(ranOn('peer', 'a'));
    shell(cwd, 'go env -w GOFLAGS=-tags=mine');
    expect(await run(cwd, 'go env GOFLAGS')).toMatchObject(
      ranOn('here', '-tags=mine', '~/.config/go/env (GOFLAGS)'),
    );
    expect(
      await mesh.node('here').must(['explain', '--', 'go test'], { cwd, env: envHere() }),
    ).toContain('(GOFLAGS)');
  },
);

it.skipIf(go === null)('routing keeps go with a go.work above its project', async () => {
  const cwd = project({ 'app/go.mod': 'module a\n' });
  shell(cwd, 'cd ..; go work init app');
  expect(await run(cwd, 'go env GOWORK')).toMatchObject(
    ranOn('here', 'go.work', 'go reads ../go.work'),
  );
});

it('routing lets npm go only to a node with the settings that may change its result', async () => {
  const scripts = { pretest: 'echo pre > ran', test: 'cat ran || echo alone' };
  const cwd = project({ 'app/package.json': JSON.stringify({ scripts }) });
  writeTree(homes.here, { '.npmrc': 'ignore-scripts=true\nfund=false\n' });
  expect(await run(cwd, 'npm test')).toMatchObject(
    ranOn('here', '\nalone', '~/.npmrc (ignore-scripts)'),
  );
  writeTree(homes.peer, {
    '.npmrc': 'ignore-scripts = true\n//registry.invalid/:_authToken=a\n',
  });
  expect(await run(cwd, 'npm test')).toMatchObject(ranOn('peer', '\nalone'));
});

it.each([
  {
    line: 'npm test',
    file: '.npmrc',
    text: 'never-heard-of=1',
    reason: '~/.npmrc (never-heard-of)',
  },
  {
    line: 'make wheel',
    file: '.config/pip/pip.conf',
    text: '[wheel]\nno-deps = true',
    reason: 'pip/pip.conf (wheel.no-deps)',
  },
  {
    line: 'make wheel',
    file: '.pip/pip.conf',
    text: '[global]\npre: yes',
    reason: '~/.pip/pip.conf (global.pre)',
  },
  {
    line: 'cargo build',
    file: '.cargo/config.toml',
    text: '[build]\nwarnings = "deny"',
    reason: 'config.toml (build.warnings)',
  },
])(
  '`explain` names for $line a setting in $file that only the home here has',
  async ({ line, file, text, reason }) => {
    writeTree(homes.here, { [file]: text });
    const cwd = project({ 'app/Makefile': 'wheel:\n\tpython3 -m pip wheel .\n' });
    const explained = await mesh.node('here').run(['explain', '--', line], { cwd, env: envHere() });
    expect(explained.stdout.toString()).toContain(reason);
  },
);

it.skipIf(mvn === null)('routing keeps Maven with a snapshot that is installed here', async () => {
  const named = '<groupId>org.x</groupId><artifactId>up</artifactId><version>1-SNAPSHOT</version>';
  const pom = (inner: string): string =>
    `<project><modelVersion>4.0.0</modelVersion>${inner}</project>`;
  const installed = '.m2/repository/org/x/up/1-SNAPSHOT/up-1-SNAPSHOT.pom';
  writeTree(homes.here, { [installed]: pom(`${named}<packaging>pom</packaging>`) });
  const cwd = project({
    'app/pom.xml': pom(`<parent>${named}</parent><artifactId>a</artifactId>`),
  });
  const reason = 'mvn needs org.x:up:1-SNAPSHOT as it is installed in';
  expect(await run(cwd, 'mvn -o -B validate')).toMatchObject(
    ranOn('here', 'BUILD SUCCESS', reason),
  );
});

describe.skipIf(lfs === null)('files of git-lfs', () => {
  const checkouts = sharedRun(async () => {
    const old = 'git checkout HEAD~1 -- a.bin';
    const cwd = project({ 'app/Makefile': `old:\n\t${old}\n` });
    const commit = (text: string): string =>
      `echo ${text} | tee a.bin b.bin c.bin; git add .; git commit -qm ${text}`;
    shell(cwd, `git lfs install; git lfs track '*.bin'; ${commit('one')}; ${commit('two')}`);
    const content = (): string => readFileSync(join(cwd, 'a.bin'), 'utf8');

    const checkOutOnPeer = async (settings: string) => {
      writeTree(homes.peer, { '.gitconfig': settings });
      const ran = await run(cwd, 'make old', ON_PEER);
      const outcome = {
        content: content(),
        heldBack: ran.changes?.held_back,
        notices: ran.notices,
      };
      shell(cwd, 'git reset -q');
      return outcome;
    };
    // Without the filter git writes a pointer. With it, git removes the file and then fails.
    const withoutFilter = await checkOutOnPeer('');
    const withFilter = await checkOutOnPeer(readFileSync(join(homes.here, '.gitconfig'), 'utf8'));

    const meant = await run(cwd, 'rm b.bin; mv c.bin d.bin; seq 46 > a.bin', ON_PEER);
    const routed = await run(cwd, 'make old');
    return { withoutFilter, withFilter, meant, routed, contentAtEnd: content() };
  });

  it('no file of git-lfs is lost to a named node that tries a checkout', async () => {
    const { withoutFilter, withFilter } = await checkouts();
    const kept = { content: 'two\n', heldBack: ['a.bin'], notices: noticeWith('.git/lfs') };
    expect(withoutFilter).toEqual(kept);
    expect(withFilter).toEqual(kept);
  });

  it('no change is held that a command itself makes to files of git-lfs', async () => {
    const { meant } = await checkouts();
    expect(meant.changes).toMatchObject({ held_back: [], deleted: ['b.bin', 'c.bin'] });
  });

  it('routing keeps a checkout of git-lfs here', async () => {
    const { routed, contentAtEnd } = await checkouts();
    expect(routed).toMatchObject(ranOn('here', '', 'git-lfs'));
    expect(contentAtEnd).toBe('one\n');
  });
});

it('routing keeps a command with a git dependency by ssh where the agent is', async () => {
  const manifest = {
    scripts: { test: 'echo ok' },
    dependencies: { x: 'git+ssh://git@example.test/x.git' },
  };
  const cwd = project({ 'app/package.json': JSON.stringify(manifest) });
  const agent = { SSH_AUTH_SOCK: join(homes.here, 'agent') };
  expect(await run(cwd, 'npm test', [], agent)).toMatchObject(ranOn('here', 'ok', 'ssh agent'));
  expect((await run(cwd, 'npm test', ON_PEER, agent)).notices).toEqual(noticeWith('ssh agent'));
});

/**
 * Plays a version that a manager has installed: a program that tells its version and its home.
 * @returns its folder
 */
function install(node: 'here' | 'peer', path: string, version: string): string {
  writeTree(homes[node], { [path]: `#!/bin/sh\necho v${version} of ${node}\n` });
  chmodSync(join(homes[node], path), 0o755);
  return join(homes[node], path, '..');
}

/** An idle node looks only once a minute, so this keeps it busy. */
async function whenOffered(name: string): Promise<void> {
  const cwd = project({});
  await until(name, async () => {
    const { nodes } = await mesh.node('here').status();
    if (nodes.some(({ capabilities }) => capabilities.includes(`tool:${name}`))) return true;
    await run(cwd, 'true', ON_PEER);
    return false;
  });
}

describe('the Node.js of nvm', () => {
  const nvm = (node: 'here' | 'peer', version: string): string =>
    install(node, `.nvm/versions/node/v${version}/bin/node`, version);

  const beforeAndAfterInstall = sharedRun(async () => {
    const cwd = project({ 'app/.nvmrc': '98\n', 'app/Makefile': 'all:\n\t@node -v\n' });
    const env = { PATH: `${nvm('here', '98.1.0')}:${PATH}` };
    const lacking = {
      routed: await run(cwd, 'make', [], env),
      named: await run(cwd, 'node -v', ON_PEER, env),
    };

    for (const version of ['99.0.0', '98.9.0', '98.10.0']) nvm('peer', version);
    await whenOffered('node@98.10.0');
    const fitting = {
      direct: await run(cwd, 'node -v', [], env),
      behindMake: await run(cwd, 'make', [], env),
      computed: await run(cwd, 'N=$(echo node); $N -v', ON_PEER, env),
    };

    const switched = { PATH: `${nvm('here', '99.0.0')}:${PATH}` };
    const afterSwitch = await run(cwd, 'node -v', [], switched);

    const withPreparation = project({
      'app/.meshwork.toml': '[prepare]\nrun = "node -v > target"\n',
    });
    const line = 'node -v >&2; perl -e 0; cat target';
    const prepared = {
      first: await run(withPreparation, line, [], env),
      afterSwitch: await run(withPreparation, line, [], switched),
    };

    const withoutNvm = await run(project({}), 'node -v');
    return { lacking, fitting, afterSwitch, prepared, withoutNvm };
  });

  it('routing keeps a command from a node whose nvm has no Node.js that fits', async () => {
    const { routed } = (await beforeAndAfterInstall()).lacking;
    expect(routed).toMatchObject(ranOn('here', 'v98.1.0', 'has no Node.js 98'));
  });

  it('a named node says that it has no Node.js that fits', async () => {
    const { named } = (await beforeAndAfterInstall()).lacking;
    const told = `peer runs node ${process.versions.node}, but here is 98.1.0 and the project pins 98: no version manager`;
    expect(named.notices).toEqual(noticeWith(told));
  });

  it('a command gets the newest Node.js that fits from the nvm of its node, however it calls it', async () => {
    const { direct, behindMake, computed } = (await beforeAndAfterInstall()).fitting;
    const withFitting = { ...ranOn('peer', 'v98.10.0 of peer'), notices: [] };
    expect(direct).toMatchObject({ ...withFitting, tools: { node: { there: '98.10.0' } } });
    expect(behindMake).toMatchObject(withFitting);
    expect(computed).toMatchObject(withFitting);
  });

  it('a command gets the Node.js to which its caller has switched, whatever the project pins', async () => {
    const { afterSwitch } = await beforeAndAfterInstall();
    expect(afterSwitch).toMatchObject(ranOn('peer', 'v99.0.0 of peer'));
  });

  it('a project is prepared with the Node.js of its command, and again after a switch', async () => {
    const { first, afterSwitch } = (await beforeAndAfterInstall()).prepared;
    expect(first).toMatchObject(ranOn('peer', 'v98.10.0 of peer'));
    expect(afterSwitch).toMatchObject(ranOn('peer', 'v99.0.0 of peer'));
  });

  it('a caller who uses no nvm gets the usual Node.js of the node', async () => {
    const { withoutNvm } = await beforeAndAfterInstall();
    expect(withoutNvm).toMatchObject(ranOn('peer', process.version));
  });
});

it('routing lets a node run a command with the version that this machine has, although the project pins a third', async () => {
  const cwd = project({ 'app/.nvmrc': '95\n' });
  expect(await run(cwd, 'node -v')).toMatchObject({
    ...ranOn('peer', process.version),
    notices: [],
  });
});

interface ManagedTool {
  readonly tool: string;
  readonly path: string;
  readonly version: string;
  /** The name under which a node offers it. */
  readonly family: string;
  readonly files: Files;
}

const MANAGED: readonly ManagedTool[] = [
  {
    tool: 'python3',
    path: '.pyenv/versions/3.98.1/bin',
    version: '3.98.1',
    family: 'python',
    files: { 'app/.python-version': '3.98' },
  },
  {
    tool: 'node',
    path: '.local/share/mise/installs/node/97.0.1/bin',
    version: '97.0.1',
    family: 'node',
    files: { 'app/mise.toml': '[tools]\nnode = "97"' },
  },
  {
    tool: 'node',
    path: '.asdf/installs/nodejs/96.0.1/bin',
    version: '96.0.1',
    family: 'node',
    files: { 'app/.tool-versions': 'nodejs 96.0.1' },
  },
  {
    tool: 'rustc',
    path: '.rustup/toolchains/beta-x86_64-unknown-linux-gnu/bin',
    version: '1.998.0',
    family: 'rustc',
    files: {},
  },
];

it('the versions of pyenv, mise, asdf and rustup are chosen as those of nvm are', async () => {
  for (const { tool, path, version } of MANAGED) install('peer', `${path}/${tool}`, version);
  for (const { tool, version, family, files } of MANAGED) {
    await whenOffered(`${family}@${version}`);
    const env = { PATH: `${install('here', `${version}/${tool}`, version)}:${PATH}` };
    expect(await run(project(files), `${tool} -V`, [], env)).toMatchObject(
      ranOn('peer', `v${version} of peer`),
    );
  }
});

describe('a work tree that uses the packages of the checkout above it', () => {
  const runs = sharedRun(async () => {
    const checkout = project({
      'app/.gitignore': 'node_modules\n.claude\n',
      'app/package.json': '{"devDependencies": {"dep": "1"}}',
      'app/package-lock.json': '{"lockfileVersion": 3, "packages": {}}',
      'app/node_modules/dep/index.js': '',
      'app/a.test.js': 'require("dep")',
    });
    shell(checkout, 'git add .; git commit -qm first; git worktree add -q .claude/worktrees/fix');
    const cwd = join(checkout, '.claude/worktrees/fix');

    const withoutLink = await run(cwd, 'node --test a.test.js');
    symlinkSync('../../../node_modules', join(cwd, 'node_modules'));
    const explained = await mesh
      .node('here')
      .run(['explain', '--json', '--', 'node --test a.test.js'], { cwd, env: envHere() });
    return { withoutLink, withLink: JSON.parse(explained.stdout.toString()) as unknown };
  });

  it('a notice says that the packages above a work tree keep its commands here', async () => {
    expect((await runs()).withoutLink).toMatchObject({
      executed_on: 'here',
      notices: noticeWith('make its node_modules a link to ../../../node_modules'),
    });
  });

  it('the commands of a work tree leave with the link that the notice advises', async () => {
    expect((await runs()).withLink).toMatchObject({ would_run_on: 'peer' });
  });
});
