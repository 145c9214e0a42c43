import { existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { ExplainReport, SecretsReport } from '../../src/protocol/control-reports.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { LONG } from '../fixtures/split-mesh.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

/** `desk` is busy, so whatever may leave runs on `tower`. `builder` has another platform. */
let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  const arch = process.arch === 'x64' ? 'arm64' : 'x64';
  const facts = {
    desk: { cpu_percent: 99 },
    tower: { cpu_percent: 1 },
    builder: { cpu_percent: 1, arch },
  };
  mesh = await TestMesh.start(['desk', 'tower', 'builder'], { facts });
  await mesh.node('desk').must(['secrets', 'skip', '--variables']);
});
afterAll(() => mesh.stop());

const LIST = 'Enter compares the ticked ones';
const SAME_OS = '# ours\n[route]\nos = "same"\n';

/** Its `test` has a known tool, and its `lint` an unknown program. */
function shop(files: Readonly<Record<string, string>> = {}, desk = mesh.node('desk')) {
  projects += 1;
  const cwd = mesh.folder(`shop${projects}`);
  const scripts = { test: 'node --test', lint: 'node rules.js', deploy: 'node ship.js' };
  writeTree(cwd, {
    'package.json': JSON.stringify({ scripts }),
    'a.test.js': "require('node:test')('adds', (t, done) => void setTimeout(done, 1100));",
    'rules.js': 'setTimeout(() => {}, 1100);',
    ...files,
  });
  gitRunner(gitEnvironment(cwd))(cwd, 'init', '-q');

  const file = join(cwd, '.meshwork.toml');
  return {
    cwd,
    settings: (): string | null => (existsSync(file) ? readFileSync(file, 'utf8') : null),
    async init(...words: string[]) {
      const { code, stdout } = await desk.run(['init', ...words], { cwd });
      return { code, shown: stdout.toString() };
    },
    atTerminal: (...dialogue: NonNullable<Parameters<typeof atTerminal>[2]>) =>
      atTerminal(desk, ['init'], dialogue, { cwd }),
    async nodeOf(line: string): Promise<string | null> {
      const report = await desk.json(['explain', '--auto', line], { cwd });
      return (report as ExplainReport).would_run_on;
    },
    async decisions() {
      const { files: secrets } = (await desk.json(['secrets'], { cwd })) as SecretsReport;
      return Object.fromEntries(secrets.map(({ path, decision }) => [path, decision]));
    },
  };
}

async function jobsOfDesk(...options: string[]): Promise<readonly unknown[]> {
  const { jobs } = (await mesh.node('desk').json(['jobs', ...options])) as { jobs: unknown[] };
  return jobs;
}

it('without a terminal, `init` prints its plan, and runs and changes nothing', async () => {
  const project = shop();
  const before = await jobsOfDesk('--all');
  const { code, shown } = await project.init();

  expect(shown).toMatch(/\[x\] npm run test\n +runs node\n +2 \[ \] npm run lint/);
  expect(shown).toContain('This is only the plan');
  expect({ code, settings: project.settings() }).toEqual({ code: 0, settings: null });
  expect(await jobsOfDesk('--all')).toHaveLength(before.length);
});

it('`init` names the version that a node lacks, and the line that installs it there', async () => {
  const tools = { node: '18.20.0', npm: '10.0.0', fnm: '' };
  const pair = await TestMesh.start(['here', 'old'], { facts: { old: { tools } } });
  onTestFinished(() => pair.stop());
  const [major] = process.versions.node.split('.');

  const { shown } = await shop({ '.nvmrc': `${major}\n` }, pair.node('here')).init();
  expect(shown).toMatch(new RegExp(`^old has no Node.js ${major}.*\`fnm install ${major}\``, 'm'));
});

it('`init` compares builds before checks, which may need what those make', async () => {
  const project = shop({ 'package.json': '{}', 'app.c': 'int main(void) { return 0; }\n' });
  const { shown } = await project.init('--yes', 'node --test', 'cc -c app.c');

  expect(shown.match(/(?<=^Comparing `)[^`]*/gm)).toEqual(['cc -c app.c', 'node --test']);
});

it('`init --yes` compares only the known tools, and sets nothing', async () => {
  const project = shop();
  const { shown } = await project.init('--yes');

  expect(shown.match(/^Comparing .*/gm)).toEqual(['Comparing `npm run test` (1 of 1)']);
  expect(shown).toContain('npm run test\n    Is offloaded to tower');
  expect(project.settings()).toBeNull();
});

const red = sharedRun(async () => {
  const { cwd } = shop({ 'a.test.js': 'process.exit(1);' });
  const { stdout } = await mesh.node('desk').run(['init', '--yes', '--json'], { cwd });
  return { cwd, report: JSON.parse(stdout.toString()) as { commands: unknown[] } };
});

it('`init --json` prints one document, with each command and its comparison', async () => {
  const { cwd, report } = await red();
  expect(report).toMatchObject({
    root: realpathSync(cwd),
    only_planned: false,
    commands: [
      { command: 'npm run test', runs: ['node --test'], comparison: { outcome: 'all fail' } },
      { command: 'npm run lint', ticked: false, comparison: null },
    ],
  });
});

it('a check that fails on every node is not called offloaded, and has a step', async () => {
  expect((await red()).report.commands[0]).toMatchObject({
    offloaded_to: [],
    why_not: expect.stringContaining('it fails here'),
    step: expect.stringMatching(/^make it pass here .*`meshwork logs /),
  });
});

it('a check that has differed on a node is offloaded after the step that `init` names', async () => {
  // A file in `.git` does not travel.
  const project = shop({ 'a.test.js': "require('node:fs').readFileSync('.git/mark');" });
  writeTree(project.cwd, { '.git/mark': '' });
  const { shown } = await project.init('--yes');
  expect(shown).toContain("→ fix what differs on tower, and run `meshwork init 'npm run test'");

  writeTree(project.cwd, { 'a.test.js': 'setTimeout(() => {}, 1100);' });
  expect((await project.init('--yes', 'npm run test')).shown).toContain('Is offloaded to tower');
});

/** A project whose only line is `npm run test`, which runs this code as a test. */
const shopWithTest = (code: string, files: Readonly<Record<string, string>> = {}) =>
  shop({
    'package.json': '{"scripts":{"test":"node --test"}}',
    'a.test.js': `const fs = require('node:fs'); ${code}`,
    ...files,
  });
const textOf = (cwd: string, path: string): string => readFileSync(join(cwd, path), 'utf8');

const fixing = sharedRun(async () => {
  const project = shopWithTest("fs.writeFileSync('draft.js', 'fixed');", { 'draft.js': 'mine' });
  const { shown } = await project.init('--yes');
  return { project, shown, draft: textOf(project.cwd, 'draft.js') };
});

it('a found line that has rewritten an untracked source on a node does not run here', async () => {
  expect((await fixing()).draft).toBe('mine');
});

it('`init` says that such a line was not tried, and names the file', async () => {
  expect((await fixing()).shown).toMatch(
    /npm run test\n +Was not tried: on tower it has changed or deleted draft.js.\n +(?!Is off)\w/,
  );
});

it('a second `init` does not run such a line here either', async () => {
  const { project } = await fixing();
  await project.init('--yes');
  expect(textOf(project.cwd, 'draft.js')).toBe('mine');
});

it('such a line runs here once the user names it', async () => {
  const { project } = await fixing();
  await project.init('--yes', 'npm run test');
  expect(textOf(project.cwd, 'draft.js')).toBe('fixed');
});

it('a found line whose recipe would lose ignored files runs nowhere', async () => {
  const { init } = shop({
    'package.json': '{}',
    Makefile: 'ci:\n\tcp .env.testing .env\n\trm -rf data\n\tnode --test\n',
    '.gitignore': '.env\ndata\n',
    '.env': 'A=mine\n',
    '.env.testing': 'A=test\n',
    'data/orders.csv': '1\n',
  });
  const { shown } = await init('--yes');
  expect(shown).toMatch(
    /Comparing `make ci`.*\n +Not tried here: it may remove or overwrite .env, data\./,
  );
});

it('of the new files, `init` removes only those that both runs have made', async () => {
  // A file in `.git` does not travel.
  const { cwd, init } = shopWithTest(`fs.writeFileSync('report.xml', '');
    if (fs.existsSync('.git/mark')) fs.writeFileSync('notes.txt', '');`);
  writeTree(cwd, { '.git/mark': '' });
  await init('--yes');
  const left = ['report.xml', 'notes.txt'].filter((path) => existsSync(join(cwd, path)));
  expect(left).toEqual(['notes.txt']);
});

it('`init --yes` decides no secret', async () => {
  const project = shop({ '.gitignore': '.env\n', '.env': 'A=b\n', 'package.json': '{}' });
  await project.init('--yes');
  expect(await project.decisions()).toEqual({ '.env': null });
});

it('a given script that changes a source is not listed as heavy', async () => {
  const rules = "require('node:fs').writeFileSync('made.txt', 'x')";
  const project = shop({
    'package.json': '{"scripts":{"lint":"node rules.js"}}',
    'rules.js': rules,
  });
  const { shown } = await project.init('--yes', 'npm run lint');

  expect(shown).toContain('since it has changed made.txt');
  expect(project.settings()).toBeNull();
});

/** Its `lint` prints another line in each run. */
const talkative = () =>
  shop({
    'package.json': '{"scripts":{"lint":"node rules.js"}}',
    'rules.js': 'console.log(process.pid);',
    '.meshwork.toml': SAME_OS,
  });

it('`init --yes` does not list a script of which only the exit codes agree', async () => {
  const project = talkative();
  const { shown } = await project.init('--yes', 'npm run lint');

  expect(shown).toContain('the exit codes agree');
  expect(project.settings()).toBe(SAME_OS);
});

it('a yes at a terminal lists a script of which only the exit codes agree', async () => {
  const { cwd, settings } = talkative();
  const dialogue = [
    [LIST, '\r'],
    ['all the same?', 'y\r'],
  ] as const;
  await atTerminal(mesh.node('desk'), ['init', 'npm run lint'], dialogue, { cwd });
  expect(settings()).toContain('heavy = ["npm run lint"]');
});

const answered = sharedRun(async () => {
  const project = shop({
    '.gitignore': '.env\n*.key\n',
    '.env': 'A=b\n',
    'server.key': 'x',
    '.meshwork.toml': SAME_OS,
    'package.json': '{"scripts":{"lint":"node rules.js"}}',
  });
  await project.atTerminal(['Which may be sent', '1\r'], [LIST, '\r'], ['Compare it?', 'y\r']);
  return project;
});

it('one answer sends the chosen secrets, and skips the others', async () => {
  expect(await (await answered()).decisions()).toEqual({ '.env': 'send', 'server.key': 'skip' });
});

it('a ticked script that has agreed is listed as heavy, beside the comments', async () => {
  expect((await answered()).settings()).toBe(`${SAME_OS}\n[classes]\nheavy = ["npm run lint"]\n`);
});

it('such a script is offloaded from the next line on', async () => {
  expect(await (await answered()).nodeOf('npm run lint')).toBe('tower');
});

it('a second `init` leaves the settings as they are', async () => {
  const project = await answered();
  const before = project.settings();
  expect(await project.init('--yes', 'npm run lint')).toMatchObject({ code: 0 });
  expect(project.settings()).toBe(before);
});

it('another name for a script that has agreed is offloaded, too', async () => {
  const scripts = { lint: 'node rules.js', check: 'node rules.js' };
  const project = shop({ 'package.json': JSON.stringify({ scripts }), '.meshwork.toml': SAME_OS });
  await project.atTerminal([LIST, '\r']);
  expect(await project.nodeOf('npm run check')).toBe('tower');
});

it('`os = "any"` is offered once all checks have agreed on another platform', async () => {
  const project = shop();
  const { shown } = await project.atTerminal(
    [LIST, '2\r'],
    ['[ ] npm run lint', '\r'],
    ['Set it?', 'y\r'],
  );

  expect(shown).toContain('All checks have also passed on builder');
  expect(project.settings()).toBe('[route]\nos = "any"\n');
});

/**
 * The suite takes 12 s until its trial, which therefore gains on a loaded machine, too. The further
 * work tree lacks what `init` sets.
 */
const longSuite = sharedRun(async () => {
  const pair = await TestMesh.start(['here', 'there'], {
    facts: { here: { cpu_percent: 1 }, there: { cpu_percent: 1 } },
  });
  try {
    const here = pair.node('here');
    await here.must(['secrets', 'skip', '--variables']);
    const quick = join(pair.folder('marks'), 'quick');
    const waitMs = `require('node:fs').existsSync('${quick}') ? 0 : 12000`;
    const test = `require('node:test')('waits', (t, done) => void setTimeout(done, ${waitMs}));`;
    const manifest = JSON.stringify({ scripts: { test: 'node --test' } });
    const project = shop({ 'b.test.js': test, 'package.json': manifest }, here);
    const git = gitRunner(gitEnvironment(project.cwd));
    const cwd = `${project.cwd}-further`;
    git(project.cwd, 'add', '.');
    git(project.cwd, 'commit', '-qm', 'first');
    git(project.cwd, 'worktree', 'add', '-q', cwd);

    const { shown } = await project.atTerminal(
      [LIST, '\r'],
      ['Try one?', () => writeFileSync(quick, '')],
      ['Try one?', '\r'],
      ['Set it?', '\r'],
    );
    const { stderr } = await here.run(['run', '--auto', '--', 'npm test'], { cwd });
    return { shown, said: stderr.toString() };
  } finally {
    await pair.stop();
  }
});

it(
  '`init` says what a split run of a long suite may gain, and how long its trial takes',
  LONG,
  async () => {
    expect((await longSuite()).shown).toMatch(
      /takes [\d.]+ s\. Split among 2 nodes, it may take only [\d.]+ s\. A trial takes up to about [\d.]+ s\.[^]*Try one\? \[Y\/n\]/,
    );
  },
);

it(
  'after `init` with its defaults, a suite of 12 s is split in a further work tree',
  LONG,
  async () => {
    expect((await longSuite()).said).toMatch(/2 files on .*: 2 passed, 0 failed/);
  },
);

/** Leaves what Cargo leaves of a crate with a program. */
const CARGO = `mkdir -p target/debug; echo {} > target/.rustc_info.json; cp /bin/sh target/debug/app`;

it('between Macs, `[ship] exclude` is offered for the program that keeps `cargo test` here', async () => {
  const bin = mesh.folder('cargo-bin');
  writeScript(join(bin, 'cargo'), CARGO);
  const PATH = `${bin}:${process.env['PATH']}`;
  const facts = { os: 'darwin', tools: { cargo: '1.0.0', rustc: '1.0.0' } } as const;
  const envOfMac = () => ({ ...new ImitatedMac().env, PATH });
  const macs = await TestMesh.start(['mac', 'laptop'], {
    facts: { mac: { ...facts, cpu_percent: 99 }, laptop: { ...facts, cpu_percent: 1 } },
    env: { mac: envOfMac(), laptop: envOfMac() },
  });
  onTestFinished(() => macs.stop());
  await macs.node('mac').must(['secrets', 'skip', '--variables']);
  const { cwd, settings } = shop({
    'package.json': '{}',
    '.gitignore': 'target/\n',
    '.meshwork.toml': '[ship]\nexclude = ["big"]\n',
    'Cargo.toml': '[package]\nname = "app"\n',
    'src/main.rs': '',
    'tests/cli.rs': '',
  });

  const dialogue = [
    [LIST, '2 3\r'],
    ['[ ] cargo build', '\r'],
    ['Set it?', 'y\r'],
  ] as const;
  const { shown } = await atTerminal(macs.node('mac'), ['init'], dialogue, { cwd, env: { PATH } });

  expect(settings()).toBe('[ship]\nexclude = ["big", "target/debug/app"]\n');
  expect(shown).toMatch(/cargo test\s+Is offloaded to laptop/);
});

it('Ctrl-C during a comparison ends `init` with 130, and leaves no job', async () => {
  const project = shop({ 'a.test.js': 'setInterval(() => {}, 1000);', '.meshwork.toml': SAME_OS });
  const { code } = await project.atTerminal([LIST, '\r'], ['running on tower', '\x03']);

  expect(code).toBe(130);
  expect(await jobsOfDesk('--all')).not.toContainEqual(expect.objectContaining({ reason: null }));
});

it('in a mesh of one, `init` says how to add a machine', async () => {
  const alone = await TestMesh.start(['solo']);
  onTestFinished(() => alone.stop());
  expect(await shop({}, alone.node('solo')).init('--yes')).toEqual({
    code: 0,
    shown: expect.stringMatching(/Add a machine with `meshwork add USER@HOST/),
  });
});
