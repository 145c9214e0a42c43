import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, isAlive, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { logOf } from '../fixtures/side-steps.ts';
import { until } from '../fixtures/until.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * What a coding agent reads of its commands. `desk` is busy, so whatever may leave runs on `tower`.
 */
let mesh: TestMesh;
let shims: string;

beforeAll(async () => {
  const ofTower = { zig: '0.13.0', dotnet: '8.0.100', gradle: '8.5', java: '21.0.1' };
  const ofBoth = Object.entries(MACHINE_TOOLS).filter(([name]) => !(name in ofTower));
  const facts = {
    desk: { cpu_percent: 99, tools: Object.fromEntries(ofBoth) },
    tower: { cpu_percent: 1, tools: { ...MACHINE_TOOLS, ...ofTower } },
  };
  mesh = await TestMesh.start(['desk', 'tower'], { facts, upFlags: { desk: ['--slots', '1'] } });
  shims = await mesh.node('desk').must(['shims', 'bash']);
});
afterAll(() => mesh.stop());

function project(
  name: string,
  recipe: string,
  files: Readonly<Record<string, string>> = {},
): string {
  writeTree(mesh.folder(name), {
    '.meshwork.toml': '',
    Makefile: `check:\n\t@${recipe}\n`,
    ...files,
  });
  return mesh.folder(name);
}

function start(cwd: string, line: string, env: Readonly<Record<string, string>> = {}) {
  const code = `meshwork() { '${process.execPath}' '${CLI}' "$@"; }\n${shims}\nexec 2>&1\n${line}`;
  return startProgram('bash', ['-c', code], {
    cwd,
    env: { MESHWORK_HOME: mesh.node('desk').home, ...env },
  });
}

const typed = async (...words: Parameters<typeof start>): Promise<string> =>
  (await start(...words).done).stdout.toString().replaceAll(/^make: .*\n| --home [^`]*/gm, '');

const FAILED =
  'it failed on tower; if you suspect that machine, rerun it unchanged: it runs locally if a slot is free';

const failedOnTowerOnly = sharedRun(async () => {
  const cwd = project(
    'needs-desk',
    'echo "on $${MESHWORK_HOME##*/}"; test ! -e strict -o $${MESHWORK_HOME##*/} = desk',
  );
  await typed(cwd, 'meshwork run --on tower -- make check; echo >strict');
  const withEdit = await typed(cwd, 'make check; echo >edited; MESHWORK=off make check');
  const withoutEdit = await typed(cwd, 'make check; MESHWORK=off make check; make check');

  const { route } = (await mesh.node('desk').json(['explain', '--', 'make', 'check'], { cwd })) as {
    route: string;
  };
  const [id] = /(?<=unmark )\w+/.exec(route) ?? [];
  const unmarked = await typed(cwd, `meshwork unmark ${id}; meshwork explain -- make check`);
  return { withEdit, withoutEdit, route, unmarked };
});

const FAILED_THEN_PASSED = `on tower\nmeshwork: ${FAILED}\non desk\n`;

it('a failure on a node that has passed the command only says where it ran, if it passes here after an edit', async () => {
  // The edit may have mended the command.
  expect((await failedOnTowerOnly()).withEdit).toBe(FAILED_THEN_PASSED);
});

it('a node is left out once a command that it has failed has passed here on the same files', async () => {
  const { withoutEdit, route } = await failedOnTowerOnly();
  const leftOut =
    "it failed on tower and passed here on the same files, so tower does not get this command until its tools or the project's lockfiles change";
  expect(withoutEdit).toBe(`${FAILED_THEN_PASSED}meshwork: ${leftOut}\non desk\n`);
  expect(route).toContain('tower did not give this command the result that it has here');
});

it('`unmark` lets a command go again to the node that was left out', async () => {
  expect((await failedOnTowerOnly()).unmarked).toMatch(
    /^the command may run on other nodes again\n[^]*Runs on tower/,
  );
});

const withWithheldVariables = sharedRun(async () => {
  const files = {
    'app.js': 'process.env.DB_PASSWORD + process.env.ANTHROPIC_API_KEY + NO_OTHER_TOKEN',
  };
  const cwd = project('secrets', 'printf "no API_%s\\n" TOKEN; false', files);
  const names = ['ANTHROPIC_API_KEY', 'API_TOKEN', 'DB_PASSWORD', 'OTHER_TOKEN'];
  const env = {
    ...Object.fromEntries(names.map((name) => [name, 'hush'])),
    ELSEWHERE: '/tmp/elsewhere',
  };
  return {
    passedTwice: await typed(
      cwd,
      'meshwork run --on tower -- true; meshwork run --on tower -- true',
      env,
    ),
    failed: await typed(cwd, 'meshwork run --on tower -- make check', env),
    sentAll: await typed(cwd, 'meshwork secrets send --all', env),
    skippedAll: await typed(cwd, 'meshwork secrets skip --all', env),
  };
});

it('only the first command that passes names the withheld variables', async () => {
  expect((await withWithheldVariables()).passedTwice).toMatch(
    /^meshwork: variables not sent, since they look like secrets: API_TOKEN, DB_PASSWORD, OTHER_TOKEN; .*\n$/,
  );
});

it("a failed check names the withheld variables, except an agent's key", async () => {
  expect((await withWithheldVariables()).failed).toBe(
    'no API_TOKEN\nmeshwork: variables not sent, since they look like secrets: API_TOKEN, DB_PASSWORD, OTHER_TOKEN; `meshwork secrets send API_TOKEN DB_PASSWORD OTHER_TOKEN` sends them with this project, `--env NAME` with one command, and `meshwork secrets send --variables --to tower` with all projects. `meshwork secrets skip --variables --to tower` ends this notice\n',
  );
});

it("`secrets send --all` leaves an agent's key undecided", async () => {
  const { sentAll } = await withWithheldVariables();
  expect(sentAll).toMatch(
    /not decided +\$ANTHROPIC_API_KEY \(an agent's key.*\n +sent +\$API_TOKEN/,
  );
});

it("`secrets skip --all` skips an agent's key, too", async () => {
  expect((await withWithheldVariables()).skippedAll).toMatch(/not sent +\$ANTHROPIC_API_KEY/);
});

const withUndecidedFile = sharedRun(async () => {
  const cwd = project('undecided', 'true', { '.env': 'TOKEN=hush\n' });
  const session = await McpSession.start(mesh.node('desk').home, cwd);
  onTestFinished(() => session.close());
  const call = async (name: string, args = {}) => (await session.call(name, args)).document;
  const skip = `'${process.execPath}' '${CLI}' secrets skip .env`;
  return {
    cluster_bash: await call('cluster_bash', { command: 'make check' }),
    offload_to: await call('offload_to', { node_id: 'tower', command: 'ls' }),
    decidedByModel: await call('cluster_bash', { command: skip }),
  };
});

it.each(['cluster_bash', 'offload_to'] as const)(
  '%s tells the model to ask its user about an undecided file, with what each command does',
  async (tool) => {
    expect((await withUndecidedFile())[tool]['notices']).toEqual([
      expect.stringMatching(
        /send \.env[^`]*` copies it.*skip \.env[^`]*` .*without it.*ask your user/,
      ),
    ]);
  },
);

it('a model that decides about a secret through cluster_bash is told to ask its user', async () => {
  expect((await withUndecidedFile()).decidedByModel['stderr']).toContain('ask your user');
});

const VALUE = 'https://hush.example.test';

/** A project with the real vite, whose `.env` sets this variable and is skipped. */
async function bundledWithout(variable: string) {
  const vite = resolve('node_modules/vite/bin/vite.js');
  const cwd = project(`bundle-${variable}`, 'true', {
    '.gitignore': 'dist\n.env\n',
    '.env': `${variable}=${VALUE}\n`,
    'package.json': '{"scripts":{"build":"vite build"}}',
    'node_modules/.bin/vite': `#!/usr/bin/env node\nimport(${JSON.stringify(vite)});\n`,
    'index.html': '<script type="module" src="/main.js"></script>',
    'main.js': 'console.log(`API=${import.meta.env.VITE_API}`);',
  });
  await typed(cwd, 'git init -q; chmod +x node_modules/.bin/vite; meshwork secrets skip .env');
  const run = async (words: string): Promise<RunObject> =>
    JSON.parse(await typed(cwd, `meshwork run --json ${words}`)) as RunObject;
  return {
    built: await run('-- npm run build'),
    bundle: await typed(cwd, 'cat dist/assets/*.js'),
    checked: await run('-- make check'),
    builtAgain: await run('--on tower -- npm run build'),
    idle: await run('--on tower -- make -o check'),
  };
}

const forBundle = sharedRun(() => bundledWithout('VITE_API'));
const forServer = sharedRun(() => bundledWithout('DATABASE_URL'));
const NAMES_SKIPPED = expect.stringMatching(/^it was built without \.env, which is skipped/);

it('a build stays here if a skipped file sets a variable for its bundle', async () => {
  expect(await forBundle()).toMatchObject({
    built: { executed_on: 'desk', notices: [expect.stringMatching(/^ran here: \.env is skipped/)] },
    bundle: expect.stringContaining(`API=${VALUE}`),
  });
});

it('a check leaves without a notice, although a skipped file sets a variable for a bundle', async () => {
  expect((await forBundle()).checked).toMatchObject({ executed_on: 'tower', notices: [] });
});

it.each([
  { line: 'npx tsc -b', where: 'on tower' },
  { line: 'npm run ci', where: 'on tower' },
  { line: 'npx tsc -b && npx vite build', where: 'locally' },
  { line: 'make ci', where: 'on tower' },
  { line: 'make all', where: 'locally' },
])('`$line` runs $where if a skipped file sets a variable for a bundle', async (row) => {
  const cwd = project(`types-${row.line.length}`, 'true', {
    '.env': `VITE_API=${VALUE}\n`,
    'package.json': '{"scripts":{"ci":"tsc && make check"}}',
    Makefile: 'check:\n\t@true\nci:\n\tnpx tsc\nall: ci\n\tnpx vite build\n',
    'node_modules/.bin/tsc': '',
    'node_modules/.bin/vite': '',
  });
  await typed(cwd, 'git init -q; chmod +x node_modules/.bin/*; meshwork secrets skip .env');
  expect(await mesh.node('desk').json(['explain', '--', row.line], { cwd })).toMatchObject({
    route: expect.stringMatching(`^Runs ${row.where}:`),
  });
});

it.each(['zig build', 'gradle assemble', 'dotnet build && dotnet test --no-build', 'make test'])(
  'neither a skipped file nor a restore keeps `%s` on a machine that lacks its tool',
  async (line) => {
    const cwd = project(`backend-${line.replaceAll(/\W/g, '')}`, 'true', {
      '.env': `VITE_API=${VALUE}\n`,
      Makefile: 'test:\n\tdotnet build\n\tdotnet test --no-build\n',
    });
    await typed(cwd, 'git init -q; meshwork secrets skip .env');
    const withoutTools = { cwd, env: { PATH: cwd } };
    expect(await mesh.node('desk').json(['explain', '--', line], withoutTools)).toMatchObject({
      would_run_on: 'tower',
    });
  },
);

it("a compiler's own call leaves, and names the skipped file of a front end", async () => {
  const cwd = project('front-and-back', 'true', {
    'web/.env': `VITE_API=${VALUE}\n`,
    'server/main.c': 'int main(void) { return 0; }\n',
  });
  await typed(cwd, 'git init -q; meshwork secrets skip web/.env');
  const built = await typed(cwd, 'cd server; meshwork run --json -- gcc -o app main.c');
  expect(JSON.parse(built)).toMatchObject({
    executed_on: 'tower',
    notices: [expect.stringMatching(/^it was built without \S*web\/\.env, which is skipped/)],
  });
});

it('a build on a named node names the skipped file that sets a variable for its bundle', async () => {
  expect((await forBundle()).builtAgain.notices).toContainEqual(NAMES_SKIPPED);
});

it('a build that makes nothing does not name a skipped file', async () => {
  expect((await forServer()).idle).toMatchObject({ return_code: 0, notices: [] });
});

it('no result of a build shows a value of a skipped file', async () => {
  const { built, builtAgain } = await forBundle();
  expect(JSON.stringify([built, builtAgain])).not.toContain('hush');
});

it.each(['built', 'builtAgain'] as const)(
  'a build leaves without a skipped file that has nothing for a bundle, and names it (%s)',
  async (run) => {
    expect((await forServer())[run]).toMatchObject({
      executed_on: 'tower',
      notices: expect.arrayContaining([NAMES_SKIPPED]),
    });
  },
);

it('a command whose server was ended on another node runs here the next time, where the server lives on', async () => {
  // It writes to the command's output all the time, so a closed pipe would end it.
  const server =
    'echo $$ >pid; while [ ! -e stop ]; do [ "$1" = tower ] || echo serves; [ -e ask ] && : >answer; sleep 0.05; done';
  const cwd = project(
    'mock',
    'rm -f pid; nohup sh mock $${MESHWORK_HOME##*/} & until [ -s pid ]; do sleep 0.05; done',
    { mock: server },
  );
  onTestFinished(() => writeFileSync(join(cwd, 'stop'), ''));
  expect(await typed(cwd, 'make check')).toMatch(
    /^meshwork: ran on tower; \d process(?:es)? that the command left running (?:was|were) ended; it starts background processes, which end on tower, so it runs locally from now on\n$/,
  );
  expect(await typed(cwd, 'make check')).toMatch(/^(?:serves\n)*$/);
  writeFileSync(join(cwd, 'ask'), '');
  await until('the server answers', () => existsSync(join(cwd, 'answer')));
  const pid = Number(readFileSync(join(cwd, 'pid'), 'utf8'));
  writeFileSync(join(cwd, 'stop'), '');
  await until('the server has ended', () => !isAlive(pid));
});

it('a command that waits for a slot says so in one line', async () => {
  // An undecided secret keeps the commands here, where there is one slot.
  const cwd = project('queue', 'touch began; until [ -e go ]; do sleep 0.05; done', {
    '.env': 'A=1',
  });
  const first = start(cwd, 'make check');
  await until('the slot is taken', () => existsSync(join(cwd, 'began')));
  const second = start(cwd, 'make check');
  await until('it has said something', () => second.stdoutSoFar().includes('\n'));
  const said = second.stdoutSoFar().toString();
  writeFileSync(join(cwd, 'go'), '');
  await Promise.all([first.done, second.done]);
  expect(said).toMatch(
    /^meshwork: waits for a slot: 1st of 1(?:; desk has no free slot: 1 of 1 taken)?\n$/,
  );
});

const sessionOfAgent = sharedRun(async () => {
  const cwd = project('mcp', 'echo made | tee made.txt');
  const session = await McpSession.start(mesh.node('desk').home, cwd);
  onTestFinished(() => session.close());
  const call = async (name: string, args = {}) => (await session.call(name, args)).document;

  const lastJob = {
    ran: await call('offload_to', { node_id: 'tower', command: 'make check' }),
    diff: await call('job_diff'),
    undo: await call('job_undo'),
  };

  await call('parallel_execute', { commands: ['make check >a.txt', 'make check >b.txt'] });
  const outputOfBatch = await call('job_output', { job_id: (await call('job_diff'))['job_id'] });

  writeFileSync(join(cwd, 'Makefile'), 'check:\n\t@false\n');
  const failed = await call('cluster_bash', { command: 'make check' });

  const listed = await call('job_list', { limit: 1 });
  const { tools } = await session.client.listTools();
  return { lastJob, outputOfBatch, failed, listed, tools };
});

it('job_diff and job_undo name the job that they take by default', async () => {
  const { ran, diff, undo } = (await sessionOfAgent()).lastJob;
  expect(diff).toMatchObject({ job_id: ran['job_id'] });
  expect(undo).toMatchObject({ job_id: ran['job_id'] });
});

async function agentIn(cwd: string) {
  const session = await McpSession.start(mesh.node('desk').home, cwd);
  onTestFinished(() => session.close());
  return async (name: string, args = {}) => (await session.call(name, args)).document;
}

const OF_OTHER_SESSION = { CLAUDE_CODE_SESSION_ID: 'other' };
const madeIn = (cwd: string): string[] => ['a', 'b'].filter((name) => existsSync(join(cwd, name)));

it("job_undo without an id takes the caller's own last job, and not a later one of another session", async () => {
  const cwd = project('two-sessions', 'true');
  const call = await agentIn(cwd);
  await call('offload_to', { node_id: 'tower', command: 'echo a > a' });
  await typed(cwd, "meshwork run --on tower -- 'echo b > b'", OF_OTHER_SESSION);

  await call('job_undo');
  expect(madeIn(cwd)).toEqual(['b']);
});

it('job_undo without an id takes nothing if only another session has changed files', async () => {
  const cwd = project('foreign-job', 'true');
  await typed(cwd, "meshwork run --on tower -- 'echo b > b'", OF_OTHER_SESSION);

  const call = await agentIn(cwd);
  expect(await call('job_undo')).toMatchObject({ error: { code: 'job_unknown' } });
  expect(madeIn(cwd)).toEqual(['b']);
});

/** Runs a line on tower in the background, and returns its job's id. */
async function begin(cwd: string, line: string): Promise<string> {
  const words = ['run', '--on', 'tower', '--background', '-n', '--', line];
  return (await mesh.node('desk').must(words, { cwd })).trim();
}

/** Two jobs make the files `a` and `b` in one tree, and each waits for the file of the other. */
async function overlappingJobs(name: string) {
  const cwd = project(name, 'true');
  const submit = (own: string, other: string): Promise<string> =>
    begin(cwd, `echo > ${own}; until [ -e ${other} ]; do sleep 0.1; done`);
  const job = await submit('a', 'b');
  const other = await submit('b', 'a');
  for (const one of [job, other]) await mesh.node('desk').must(['wait', one]);
  return { cwd, job, other };
}

it('`undo JOB` names the jobs that shared its tree, and takes their work back only with --yes', async () => {
  const { cwd, job, other } = await overlappingJobs('shared-by-cli');
  const refusal = await typed(cwd, `meshwork undo ${job}`);
  expect(madeIn(cwd)).toEqual(['a', 'b']);
  expect(refusal).toMatch(new RegExp(`${other}.*--yes`));

  await typed(cwd, `meshwork undo --yes ${job}`);
  expect(madeIn(cwd)).toEqual([]);
});

it('job_undo names the jobs that shared its tree, and takes their work back only with with_others', async () => {
  const { cwd, job, other } = await overlappingJobs('shared-by-mcp');
  const call = await agentIn(cwd);
  const refusal = await call('job_undo', { job_id: job });
  expect(madeIn(cwd)).toEqual(['a', 'b']);
  expect(refusal).toMatchObject({
    error: { message: expect.stringMatching(new RegExp(`${other}.*with_others`)) },
  });

  await call('job_undo', { job_id: job, with_others: true });
  expect(madeIn(cwd)).toEqual([]);
});

/** A short job has made `a` beside a long one, which makes `b` when it is told to end. */
async function shortBesideLong(name: string) {
  const cwd = project(name, 'true');
  const desk = mesh.node('desk');
  const gate = join(mesh.root, `${name}-gate`);
  const long = await begin(cwd, `echo begun; until [ -e '${gate}' ]; do sleep 0.1; done; echo > b`);
  await until('it has begun', async () => (await logOf(desk, long)).includes('begun'));
  const endLong = async (): Promise<void> => {
    writeFileSync(gate, '');
    await desk.must(['wait', long]);
  };
  onTestFinished(endLong);

  const short = await begin(cwd, 'echo > a');
  await desk.must(['wait', short]);
  return { cwd, short, long, endLong };
}

it('job_undo asks again if a job that its question has not named has ended since', async () => {
  const { cwd, long } = await shortBesideLong('ended-since');
  const call = await agentIn(cwd);
  await call('job_undo', { job_id: long });
  const third = await begin(cwd, 'echo > b');
  await mesh.node('desk').must(['wait', third]);

  const answer = await call('job_undo', { job_id: long, with_others: true });
  expect(madeIn(cwd)).toEqual(['a', 'b']);
  expect(answer).toMatchObject({ error: { message: expect.stringContaining(third) } });
});

it('`undo` of a short job beside a long one names only the files that it would take back', async () => {
  const { cwd, short, endLong } = await shortBesideLong('short-beside-long');
  await endLong();
  expect(await typed(cwd, `meshwork undo ${short}`)).toContain('would take back a. ');

  await typed(cwd, `meshwork undo --yes ${short}`);
  expect(madeIn(cwd)).toEqual(['b']);
});

it('job_output knows the id that job_diff gives for a batch', async () => {
  expect((await sessionOfAgent()).outputOfBatch).toMatchObject({
    notices: ['this is a batch of 2 commands: call job_output with a job_id from `jobs`'],
    jobs: [{ return_code: 0 }, { return_code: 0 }],
  });
});

it('cluster_bash says how a command that failed elsewhere runs here', async () => {
  expect((await sessionOfAgent()).failed).toMatchObject({
    notices: [FAILED],
  });
});

it('job_list counts the jobs that its limit leaves out', async () => {
  const { listed } = await sessionOfAgent();
  expect(listed['jobs']).toHaveLength(1);
  expect(listed['jobs_left_out']).toBeGreaterThanOrEqual(2);
});

it('the descriptions of all MCP tools and their arguments have fewer than 7,500 characters', async () => {
  const { tools } = await sessionOfAgent();
  const offered = tools.map(({ description, inputSchema }) => ({ description, inputSchema }));
  const descriptions = JSON.stringify(offered).match(/"description":"(?:[^"\\]|\\.)*"/g) ?? [];
  expect(descriptions.join('').length).toBeLessThan(7500);
});
