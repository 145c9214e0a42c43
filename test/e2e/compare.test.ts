/** `meshwork compare` on `desk`, with differences that are planted on `tower`. */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Comparison } from '../../src/client/compare/comparison.ts';
import type { RunObject } from '../../src/client/types.ts';
import type { ExplainReport, JobsReport } from '../../src/protocol/control-reports.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { isAlive, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const IGNORED_FILES_MAX = 20;

let mesh: TestMesh;
let desk: TestNode;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower', 'laptop'], {
    env: {
      desk: {
        MESHWORK_CLASSES_HEAVY: 'node check.cjs',
        MESHWORK_SYNC_IGNORED_FILES_MAX: String(IGNORED_FILES_MAX),
      },
    },
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
  });
  desk = mesh.node('desk');
  await mesh.node('laptop').must(['drain']);
});

afterAll(() => mesh.stop());

const prelude = (notes: string): string => `
const fs = require('node:fs');
const { execSync } = require('node:child_process');
const node = /(tower|laptop)$/.exec(process.env.MESHWORK_HOME ?? '')?.[0] ?? 'desk';
const notes = ${JSON.stringify(notes)};
const summary = (passed, skipped) => console.log(passed + ' passed, ' + skipped + ' skipped in 1s');
const waitFor = (name) => { while (!fs.existsSync(notes + '/' + name)) execSync('sleep 0.05'); };
fs.appendFileSync(notes + '/ran', node + '\\n');
`;

/** A project whose `make check` runs this program. */
function project(program: string, env: Readonly<Record<string, string>> = {}) {
  const cwd = mesh.folder(`projects/${++projects}`);
  const notes = mesh.folder(`notes/${projects}`);
  const git = (...words: string[]): string => execFileSync('git', words, { cwd }).toString();
  writeTree(cwd, {
    Makefile: `check build:\n\t@node check.cjs\n`,
    'check.cjs': prelude(notes) + program,
    'kept.txt': 'as it was',
    '.gitignore': '*.log\nout/\n',
  });
  git('init', '-q');
  git('add', '.');
  git('-c', 'user.name=a', '-c', 'user.email=a@example.org', 'commit', '-qm', 'first');

  const options = { cwd, env };
  const note = (name: string): string =>
    existsSync(join(notes, name)) ? readFileSync(join(notes, name), 'utf8').trim() : '';
  const run = (...words: string[]) => desk.run(['compare', ...words], options);
  return {
    cwd,
    git,
    note,
    options,
    run,
    signal: (name: string): void => writeFileSync(join(notes, name), ''),
    ran: (): string[] => note('ran').split('\n').filter(Boolean),
    compare: async (line = 'make check', ...flags: string[]) => {
      const { code, stdout } = await run('--json', ...flags, '--', line);
      const comparison = JSON.parse(stdout.toString()) as Comparison;
      return { code, ...comparison, tower: comparison.runs?.[1] };
    },
    explain: async (line: string): Promise<ExplainReport> =>
      JSON.parse(await desk.must(['explain', '--json', '--', line], options)) as ExplainReport,
    placeOfNextRun: async (): Promise<string | null> => {
      const report = await desk.must(['explain', '--json', '--', 'make check'], options);
      return (JSON.parse(report) as ExplainReport).would_run_on;
    },
  };
}

function pathWith(name: string, script: string): { readonly PATH: string } {
  const bin = mesh.folder(`bin-${name}`);
  writeFileSync(join(bin, name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(bin, name), 0o755);
  return { PATH: `${bin}:${barePath}` };
}

it('runs on the node and then here, and exits with 0 if both pass alike', async () => {
  const { run, ran } = project('summary(412, 3);');
  const { code, stdout } = await run('--', 'make', 'check');

  expect(stdout.toString()).toMatch(/^tower +0 +412 passed, 3 skipped +– .* the same$/m);
  expect({ code, ran: ran() }).toEqual({ code: 0, ran: ['tower', 'desk'] });
});

it('teaches the pass and the skips, so that the next run needs no second try', async () => {
  const { compare, options, ran } = project('summary(412, 3);');
  await compare();
  await desk.must(['run', '--', 'make check'], options);

  expect(ran()).toEqual(['tower', 'desk', 'tower']);
});

it('says in the routes of its jobs what they are', async () => {
  const { runs } = await project('').compare();
  const { jobs } = (await desk.json(['jobs'])) as { jobs: RunObject[] };
  const routes = runs.map(({ job_id: id }) => jobs.find((job) => job.job_id === id)?.route);

  expect(routes).toEqual([
    'Runs locally: it is a run of a comparison',
    'Runs on tower: it is a run of a comparison',
  ]);
});

it('is not counted by `stats`', async () => {
  const { compare, options } = project('');
  await compare();

  expect(await desk.json(['stats'], options)).toMatchObject({ commands: 0 });
});

it('exits with 2 if all fail', async () => {
  const { code, outcome } = await project('process.exit(1);').compare();
  expect({ code, outcome }).toEqual({ code: 2, outcome: 'all fail' });
});

it('finds tests that skip for a missing tool, and avoids the node after a second run', async () => {
  const program = `try { execSync('own-encoder 2>&1'); summary(17, 0); }
    catch (error) { console.log(error.stdout.toString()); summary(3, 14); }`;
  const { run, ran, placeOfNextRun } = project(program, pathWith('own-encoder', 'true'));
  const { code, stdout } = await run('--', 'make check');

  expect(code).toBe(1);
  expect(stdout.toString()).toContain('differs: 14 more skipped');
  expect(stdout.toString()).toContain('tower lacks own-encoder');
  expect(ran()).toEqual(['tower', 'desk', 'tower']);
  expect(await placeOfNextRun()).toBe('desk');
});

it('names a missing tool that only the makefile calls', async () => {
  const { compare, cwd } = project('', pathWith('own-linter', 'true'));
  writeTree(cwd, { Makefile: 'check:\n\t@own-linter 2>/dev/null || echo unlinted > kept.txt\n' });

  expect((await compare('make check', '--yes')).tower?.causes).toContain('tower lacks own-linter');
});

it.each(['tail -1', 'grep broken'])('compares the exit code that `| %s` hides', async (filter) => {
  const { runs } = await project("if (node === 'tower') process.exit(1);").compare(
    `make check 2>&1 | ${filter}`,
  );
  expect(runs.map(({ return_code: code }) => code)).toEqual([0, 2]);
});

it('runs in the tree that later jobs use', async () => {
  const { compare, note, options } = project(`const { ino, ctimeMs } = fs.statSync('kept.txt');
    if (node === 'tower') fs.appendFileSync(notes + '/files', ino + ' ' + ctimeMs + '\\n');`);
  await compare();
  await desk.must(['run', '--on', 'tower', '--', 'make check'], options);

  const [inComparison, inLaterJob] = note('files').split('\n');
  expect(inLaterJob).toBe(inComparison);
});

it('runs in a snapshot while the usual tree is in use, and learns nothing from that', async () => {
  const { compare, git, note, options, ran, signal } = project(
    `if (process.argv[2]) { fs.writeFileSync(notes + '/began', 'yes'); waitFor('go'); fs.writeFileSync('own.txt', ''); }
    else if (node === 'tower') { fs.writeFileSync('new.txt', 'new'); process.exit(1); }`,
  );
  const other = desk.must(['run', '--on', 'tower', '--', 'node check.cjs other'], options);
  await until('the other job runs', () => note('began') !== '');
  const { tower } = await compare();
  signal('go');
  await other;

  expect(tower).toMatchObject({ verdict: 'differs', changed: ['new.txt'] });
  expect(tower?.avoided).toBeUndefined();
  expect(ran()).toEqual(['tower', 'tower', 'desk']);
  expect(git('status', '--porcelain')).toBe('?? own.txt\n');
});

// Only the node passes, so the time is that of its run. An edit meanwhile keeps it from being avoided.
it.each([
  { what: 'a check', line: 'make check', isRepeated: false, source: 'history' },
  { what: 'a first build', line: 'make build', isRepeated: false, source: 'class' },
  { what: 'a second build', line: 'make build', isRepeated: true, source: 'history' },
])('after $what, the expected time is from the $source', async ({ line, isRepeated, source }) => {
  const { compare, cwd, explain, ran, signal } = project(`
    if (node === 'desk') process.exit(1);
    waitFor('go');
    fs.mkdirSync('out', { recursive: true }); fs.writeFileSync('out/app', node);`);
  const comparing = compare(line, '--yes');
  await until('tower has begun', () => ran().length > 0);
  writeFileSync(join(cwd, 'kept.txt'), 'edited');
  signal('go');
  await comparing;
  if (isRepeated) await compare(line, '--yes');

  expect((await explain(line)).expected?.source).toBe(source);
});

it.each(['make check', 'make build'])(
  'leaves the large cache of `%s` on the node, and brings none of it home',
  async (line) => {
    const { compare, git, note, options } = project(`if (node === 'tower') {
    fs.appendFileSync(notes + '/cache', fs.existsSync('out/0') ? 'warm ' : 'cold ');
    fs.mkdirSync('out', { recursive: true });
    for (let name = 0; name <= ${IGNORED_FILES_MAX}; name++) fs.writeFileSync('out/' + name, node);
  }`);
    expect((await compare(line, '--yes')).tower?.verdict).toBe('same');
    await compare(line, '--yes');
    await desk.must(['run', '--on', 'tower', '--', 'true'], options);

    expect(note('cache')).toBe('cold warm');
    expect(git('status', '--porcelain', '--ignored')).toBe('');
  },
);

it('lets no later build bring home the large folder that it has left on the node', async () => {
  const { compare, cwd, options } = project(`fs.mkdirSync('out', { recursive: true });
    const isFirst = fs.readFileSync(notes + '/ran', 'utf8') === 'tower\\n';
    if (isFirst) for (let name = 0; name <= ${IGNORED_FILES_MAX}; name++) fs.writeFileSync('out/' + name, node);
    else fs.writeFileSync('out/by-' + node, '');`);
  await compare('make build', '--yes');
  writeTree(cwd, { 'out/0': 'mine' });
  await desk.must(['run', '--', 'make build'], options);

  expect(readdirSync(join(cwd, 'out')).toSorted()).toEqual(['0', 'by-desk', 'by-tower']);
});

describe('with two other nodes', () => {
  beforeAll(() => mesh.node('laptop').must(['undrain']));
  afterAll(() => mesh.node('laptop').must(['drain']));

  it('runs on both at once', async () => {
    const program = `fs.writeFileSync('made.txt', 'same'); fs.writeFileSync(notes + '/' + node, '');
      waitFor('tower'); waitFor('laptop');`;
    const { runs } = await project(program).compare();
    expect(runs.map(({ verdict }) => verdict)).toEqual(['local', 'same', 'same']);
  });

  it('ends both jobs at Ctrl-C', async () => {
    const program = "fs.writeFileSync(notes + '/' + node, String(process.pid)); waitFor('never');";
    const { note, options } = project(program);
    const started = desk.start(['compare', '--', 'make check'], options);
    await until('both run', () => note('tower') !== '' && note('laptop') !== '');
    started.child.kill('SIGINT');
    await started.done;

    const { jobs } = JSON.parse(await desk.must(['jobs', '--json'])) as JobsReport;
    expect(jobs.filter(({ state }) => state !== 'finished')).toEqual([]);
    expect(['tower', 'laptop'].filter((name) => isAlive(Number(note(name))))).toEqual([]);
  });

  it('takes turns if the command has a lock', async () => {
    const program = `fs.mkdirSync(notes + '/taken'); execSync('sleep 1'); fs.rmdirSync(notes + '/taken');`;
    const { compare, cwd } = project(program);
    writeTree(cwd, { '.meshwork.toml': '[locks]\ndb = ["make check"]\n' });

    const { runs } = await compare();
    expect(runs.map(({ verdict }) => verdict)).toEqual(['local', 'same', 'same']);
  });
});

it('names a file in the home that the node lacks', async () => {
  const home = mesh.folder('own-home');
  writeFileSync(join(home, '.fixture-data'), '');
  const program = "fs.readFileSync(process.env.HOME + '/.fixture-data');";
  const { code, tower } = await project(program, { HOME: home }).compare('make check', '--yes');

  expect(code).toBe(1);
  expect(tower?.causes.join('\n')).toMatch(/missing on tower: .*\.fixture-data/);
});

it('names no withheld variable if a missing file explains the difference', async () => {
  const program = "if (node === 'tower') fs.readFileSync('absent.txt');";
  const { compare } = project(program, { MAIL_API_TOKEN: 'made-up-for-this-test' });
  const { tower } = await compare('make check', '--yes');

  expect(tower?.causes[0]).toContain('absent.txt');
  expect(tower?.causes.join('\n')).not.toMatch(/MAIL_API_TOKEN|secrets send/);
});

it('names a withheld variable', async () => {
  const program = 'process.env.SHOP_API_TOKEN ? summary(2, 0) : summary(1, 1);';
  const { compare, options } = project(program, { SHOP_API_TOKEN: 'made-up-for-this-test' });
  await desk.must(['secrets', 'skip', 'SHOP_API_TOKEN'], options);
  const { code, tower } = await compare('make check', '--yes');

  expect(code).toBe(1);
  expect(tower?.causes.join('\n')).toContain('tower did not get SHOP_API_TOKEN');
});

it('names the source that another version of a generator writes otherwise', async () => {
  const generator = `[ "$1" = --version ] && echo v20.1.0 && exit; OLD=1 exec '${process.execPath}' "$@"`;
  const program = "fs.writeFileSync('kept.txt', process.env.OLD ? 'old' : 'new');";
  const { compare } = project(program, pathWith('node', generator));
  const { code, tower } = await compare('node check.cjs', '--yes');

  expect(code).toBe(1);
  expect(tower?.differences).toMatchObject([{ kind: 'source', path: 'kept.txt' }]);
  expect(tower?.causes.join('\n')).toMatch(/tower has node \d.*, and this machine 20\.1\.0/);
});

it('finds no difference in sources that both change alike', async () => {
  const program = `fs.writeFileSync('made.txt', 'same'); fs.rmSync('kept.txt');
    fs.symlinkSync('made.txt', 'link'); fs.writeFileSync('run.log', node);`;
  const { code, tower } = await project(program).compare();

  expect(tower?.changed).toEqual(['kept.txt', 'link', 'made.txt']);
  expect(code).toBe(0);
});

it('does not avoid a node that agrees in its second run', async () => {
  const program = "if (fs.readFileSync(notes + '/ran', 'utf8') === 'tower\\n') process.exit(1);";
  const { compare, placeOfNextRun } = project(program);

  expect((await compare()).tower?.verdict).toBe('flaky');
  expect(await placeOfNextRun()).toBe('tower');
});

it('avoids a node where a build fails, though the products of the local run would let it pass', async () => {
  const { compare, cwd } = project(
    "if (node === 'tower') process.exit(1); fs.mkdirSync('out'); fs.writeFileSync('out/app', '');",
  );
  writeTree(cwd, { Makefile: 'build: out/app\nout/app: kept.txt\n\t@node check.cjs\n' });

  expect((await compare('make build')).tower).toMatchObject({ verdict: 'differs', avoided: true });
});

it('avoids a node that passes what fails here', async () => {
  const { compare, placeOfNextRun } = project("if (node === 'desk') process.exit(1);");

  expect((await compare()).code).toBe(1);
  expect(await placeOfNextRun()).toBe('desk');
});

it('uses an avoided node again once it compares as the same', async () => {
  const program = "if (node === 'tower' && !fs.existsSync(notes + '/mended')) process.exit(1);";
  const { compare, placeOfNextRun, signal } = project(program);
  expect((await compare()).tower?.avoided).toBe(true);

  signal('mended');
  expect((await compare()).code).toBe(0);
  expect(await placeOfNextRun()).toBe('tower');
});

it("lets none of a node's changes reach the project, though another job comes there meanwhile", async () => {
  const program = `if (node === 'tower') {
    fs.writeFileSync('kept.txt', 'changed'); fs.writeFileSync('new.txt', 'new');
    fs.writeFileSync('run.log', 'a line'); fs.mkdirSync('out'); fs.writeFileSync('out/app', 'built');
    execSync('git -c user.name=a -c user.email=a@example.org commit -qam second');
    fs.writeFileSync(notes + '/written', 'yes'); waitFor('go');
  }`;
  const { compare, git, note, options, signal } = project(program);
  const comparing = compare('make check', '--yes');
  await until('tower has written its files', () => note('written') !== '');
  await desk.must(['run', '--local', '--', 'true'], options);
  const other = desk.must(['run', '--on', 'tower', '--', 'cat kept.txt'], options);
  await until('the other job waits', async () =>
    (await desk.must(['jobs', '--json'])).includes('waits until a comparison has ended'),
  );
  signal('go');
  const { tower } = await comparing;
  expect(await other).toContain('as it was');
  await desk.must(['run', '--on', 'tower', '--', 'true'], options);

  expect(tower?.changed).toEqual(['kept.txt', 'new.txt']);
  expect(git('status', '--porcelain', '--ignored')).toBe('');
  expect(git('log', '--all', '--format=%s')).toBe('first\n');
});

it('has an automatically routed command run here while the node compares', async () => {
  const { compare, options, ran, signal } = project("if (node === 'tower') waitFor('go');");
  const comparing = compare();
  await until('tower has begun', () => ran().length > 0);
  await desk.must(['run', '--', 'make check'], options);
  signal('go');

  expect((await comparing).code).toBe(0);
  expect(ran()).toEqual(['tower', 'desk', 'desk']);
});

it('ends the job at Ctrl-C, starts no other, and leaves the project as it was', async () => {
  const program = `fs.writeFileSync('new.txt', 'new');
    fs.writeFileSync(notes + '/pid', String(process.pid)); waitFor('never');`;
  const { git, note, options, ran } = project(program);
  const started = desk.start(['compare', '--', 'make check'], options);
  await until('the command runs', () => note('pid') !== '');
  started.child.kill('SIGINT');
  await started.done;

  const { jobs } = JSON.parse(await desk.must(['jobs', '--json'])) as JobsReport;
  expect(jobs.filter(({ state }) => state !== 'finished')).toEqual([]);
  expect(isAlive(Number(note('pid')))).toBe(false);
  expect(ran()).toEqual(['tower']);
  await desk.must(['run', '--on', 'tower', '--', 'true'], options);
  expect(git('status', '--porcelain', '--ignored')).toBe('');
});

it('does not compare runs between which a source was edited', async () => {
  const { compare, cwd, ran, signal } = project("waitFor('go');");
  const comparing = compare();
  await until('tower has begun', () => ran().length > 0);
  writeFileSync(join(cwd, 'kept.txt'), 'edited');
  signal('go');

  const { code, tower } = await comparing;
  expect(tower?.causes).toEqual(['kept.txt changed between the runs']);
  expect(code).toBe(125);
});

describe('work in the project meanwhile', () => {
  const COMMIT = 'git -c user.name=a -c user.email=a@example.org commit -qam second';

  it.each([
    { what: 'a save', line: 'echo edited > kept.txt', run: 2 },
    { what: 'a new file', line: 'echo new > new.txt', run: 2 },
    { what: 'a staged edit', line: 'echo edited > kept.txt && git add kept.txt', run: 1 },
    { what: 'a commit', line: `${COMMIT} --allow-empty`, run: 1 },
    { what: 'a switch and back', line: 'git switch -qc other && git switch -q -', run: 2 },
    { what: 'a commit', line: `echo edited > kept.txt && ${COMMIT}`, run: 3 },
  ])('$what during run $run gives "not compared", and avoids no node', async ({ line, run }) => {
    const { compare, cwd, placeOfNextRun, ran, signal } = project(`
      if (fs.readFileSync(notes + '/ran', 'utf8').split('\\n').length > ${run}) waitFor('go');
      summary(node === 'desk' ? 3 : 2, 0);`);
    const comparing = compare();
    await until('the run has begun', () => ran().length === run);
    execFileSync('sh', ['-c', line], { cwd });
    signal('go');

    expect(await comparing).toMatchObject({ code: 125, tower: { verdict: 'not compared' } });
    expect(await placeOfNextRun()).toBe('tower');
  });
});

it.each(["'junit.xml'", "node + '.xml'"])(
  'shows the untracked report %s, which does not count',
  async (name) => {
    const { compare, ran } = project(`fs.writeFileSync(${name}, node); summary(3, 0);`);
    const { code, tower } = await compare();

    expect(tower).toMatchObject({ verdict: 'same', causes: [expect.stringContaining('.xml')] });
    expect({ code, ran: ran() }).toEqual({ code: 0, ran: ['tower', 'desk'] });
  },
);

it('avoids a node that fails before it writes an untracked report', async () => {
  const program = "if (node === 'tower') process.exit(1); fs.writeFileSync('junit.xml', '');";
  expect((await project(program).compare()).tower?.avoided).toBe(true);
});

it('avoids a node on which unittest runs fewer tests', async () => {
  const program = "console.log(node === 'desk' ? 'Ran 3 tests in 0.1s' : 'Ran 1 test in 0.1s');";
  const { stdout } = await project(program).run('--', 'make check');
  expect(stdout.toString()).toMatch(/differs: 2 fewer ran.*now avoids tower/s);
});

it('says only that the exit codes agree if outputs without counts differ', async () => {
  const { run, placeOfNextRun } = project("console.log(Number(node === 'desk'), 'files checked');");
  const { code, stdout } = await run('--', 'make check');

  expect(stdout.toString()).toMatch(/the exit codes agree.*only on tower: 0 files checked/s);
  expect({ code, next: await placeOfNextRun() }).toEqual({ code: 0, next: 'tower' });
});

it.each([
  { what: 'had nothing to do', program: '', verdict: 'not compared' },
  {
    what: 'has made a product',
    program: "fs.mkdirSync('out'); fs.writeFileSync('out/app', node);",
    verdict: 'same',
  },
])('calls a build that $what "$verdict"', async ({ program, verdict }) => {
  const { tower } = await project(program).compare('make build', '--yes');
  expect(tower?.verdict).toBe(verdict);
});

it.each([
  { words: ['--yes', '--', 'node check.cjs && git push'], says: 'bound to this machine' },
  { words: ['--yes', '--', "bash -c 'make check | tail'"], says: 'hides the exit code' },
  { words: ['--', 'node ./check.cjs --migrate && ./other'], says: 'run the command 2 times' },
])('runs nothing for $words, and says why', async ({ words, says }) => {
  const { run, ran } = project('');
  const { code, stderr } = await run(...words);

  expect(stderr.toString()).toContain(says);
  expect({ code, ran: ran() }).toEqual({ code: 125, ran: [] });
});

it('needs a yes for a command that stays here since it starts background processes', async () => {
  const { options, placeOfNextRun, run } = project(`if (node === 'tower')
    require('node:child_process').spawn('sleep', ['5'], { stdio: 'ignore' }).unref();`);
  await desk.must(['run', '--auto', '--', 'make check'], options);
  expect(await placeOfNextRun()).toBe('desk');

  const { stderr } = await run('--', 'make check');
  expect(stderr.toString()).toContain('needs your consent, since it starts background processes');
});

it('needs a yes for a command that gets a secret', async () => {
  const { options, run } = project('', { SHOP_API_TOKEN: 'made-up-for-this-test' });
  await desk.must(['secrets', 'send', 'SHOP_API_TOKEN'], options);

  const { stderr } = await run('--', 'make check');
  expect(stderr.toString()).toContain('each run gets the secret SHOP_API_TOKEN');
});

it('gives the reasons of a node that cannot take the command, and runs nothing', async () => {
  const { compare, ran } = project('');
  const { code, left_out: leftOut } = await compare(
    'make check',
    '--os',
    process.platform === 'linux' ? 'darwin' : 'linux',
  );

  const { reasons } = leftOut.find(({ node }) => node === 'tower') ?? {};
  expect(reasons).toEqual([expect.stringMatching(/linux/i)]);
  expect({ code, ran: ran() }).toEqual({ code: 125, ran: [] });
});
