/**
 * What happens to a project while a job runs is told at once, and can be dealt with while the job
 * goes on.
 */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, startProgram } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { type DrivenJob, LIVE, type PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh, type Stage } from '../fixtures/rounds-mesh.ts';
import { Tmux, VIM } from '../fixtures/tmux.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();
const CSS = 'src/my App.css';

async function withBranch(stage: Stage): Promise<PlayedProject> {
  const project = await stage.project({ 'a.txt': 'main\n', 'b.txt': 'b\n' });
  await project.here.only(
    'git checkout -qb next; echo next > a.txt; git commit -qam next; git checkout -q main',
  );
  return project;
}

/**
 * Changes a file on both sides. The job keeps it open meanwhile, so that no round carries either
 * version too early.
 */
async function conflict(
  project: PlayedProject,
  job: DrivenJob,
  path: string,
  mark: string,
): Promise<void> {
  await job.shell.inside(`exec 7<>'${path}'; echo 'there ${mark}' >&7`);
  await project.here.only(`echo 'here ${mark}' > '${path}'`);
  await job.shell.inside('exec 7>&-');
  await until('the version from here has won', () => job.text(path) === `here ${mark}\n`);
}

it('meshwork lets the tree of a server follow a change of branch, with the untracked file that it wrote', async () => {
  const project = await withBranch(inProcess);
  const server = await project.start('n1');
  await server.only('echo 1 > server.pid');
  await project.here.only('git checkout -q next; echo edit > b.txt');
  await until(
    'the branch and the edit are there',
    () => `${server.text('a.txt')}${server.text('b.txt')}` === 'next\nedit\n',
  );
  await until('git has followed', () => server.text('.git/HEAD') === 'ref: refs/heads/next\n');
  expect((await server.end()).changes).toMatchObject({ returned: ['server.pid'], held_back: [] });
});

it('meshwork says at once in logs -f and job_output why a tree does not follow, and when it does again', async () => {
  const project = await withBranch(mesh);
  const server = await project.start('n1');
  const logs = project.startCli(['logs', '-f', server.id]);
  let said = '';
  logs.child.stderr?.on('data', (bytes: Buffer) => (said += String(bytes)));
  await server.only('echo changed > b.txt');
  await project.here.only('git checkout -q next');
  const why = /no files go to or from n1 for now: .* different branches, and b\.txt changed there/;
  await until('logs -f says why', () => why.test(said));
  const mcp = await McpSession.start(mesh.node('here').home, project.root);
  onTestFinished(() => mcp.close());
  expect(JSON.stringify(await mcp.call('job_output', { job_id: server.id, wait_s: 0 }))).toMatch(
    why,
  );
  await project.here.only('git checkout -q main');
  await until('logs -f says that it is over', () => said.includes('files go to and from n1 again'));
  expect((await server.end()).changes.returned).toEqual(['b.txt']);
  expect(String((await logs.done).stderr).match(/for now/g)).toHaveLength(1);
});

it('a conflict of a running job can be applied as its notice advises, and undone, while that job and a server run', async () => {
  const project = await mesh.project({
    [CSS]: 'start\n',
    [`docs/${CSS}`]: 'start\n',
    'a.txt': 'start\n',
  });
  const server = await project.start('n1', LIVE);
  await server.only('echo server > a.txt');
  await until("the server's file is here", () => project.text('a.txt') === 'server\n');
  const shell = await project.start('n1', LIVE);
  for (const mark of ['1', '2']) await conflict(project, shell, CSS, mark);
  const [advice] = (await until('both conflicts are told', async () => {
    const { notices } = await mesh.node('here').ask((api) => api.call('job', { job: shell.id }));
    const told = notices.flatMap(
      (notice) => /`meshwork (apply .*?)(?: --home .*)?`/.exec(notice)?.[1] ?? [],
    );
    return told.length === 2 && told;
  })) as string[];
  expect(advice).toBe(`apply ${shell.id} '${CSS}'`);

  // Seen from docs, the same words name another file, which has no conflict.
  const namesake = await mesh
    .node('here')
    .run(['apply', shell.id, CSS], { cwd: join(project.root, 'docs') });
  expect(namesake.code).toBe(125);
  expect(project.text(CSS)).toBe('here 2\n');
  const applied = await mesh
    .node('here')
    .run(['apply', shell.id, CSS], { cwd: join(project.root, 'src') });
  expect(applied.code).toBe(0);
  expect(project.text(CSS)).toBe('there 2\n');
  await until('the applied version is there', () => shell.text(CSS) === 'there 2\n');
  await project.must('undo');
  await until('the undone version is there', () => shell.text(CSS) === 'here 2\n');
  expect(project.text(CSS)).toBe('here 2\n');
  expect(project.text('a.txt')).toBe('server\n');
  expect((await project.diffOf(shell.id)).map(({ patch }) => patch).join('')).toMatch(
    /\+there 1[^]*\+there 2/,
  );
});

it('meshwork keeps both versions if a job changes a file while it is undone here', async () => {
  const project = await inProcess.project({ 'a.txt': 'start\n' });
  const job = await project.start('n1', LIVE);
  await job.only('echo first > a.txt');
  await until('it is here', () => project.text('a.txt') === 'first\n');
  await job.shell.inside('exec 7<>a.txt; echo second >&7');
  await project.must('undo', job.id);
  await job.shell.inside('exec 7>&-');
  expect((await job.end()).changes.conflicts).toEqual(['a.txt']);
  expect(project.text('a.txt')).toBe('start\n');
  await project.must('apply', job.id, 'a.txt');
  expect(project.text('a.txt')).toBe('second\n');
});

it.skipIf(lacks('Linux', 'tmux', 'vi'))(
  'meshwork prints a notice in a shell at once, but not over vim',
  async () => {
    const project = await mesh.project({
      'a.txt': 'start\n',
      'b.txt': 'start\n',
      'note.txt': 'my note\n',
    });
    const other = await project.start('n1', LIVE);
    // The typed line names no path, since its length decides where the screen breaks it.
    const env = { MESHWORK_HOME: mesh.node('here').home, NODE: process.execPath, CLI };
    const tmux = await Tmux.open(
      (line) => startProgram('sh', ['-c', line], { cwd: project.root, env }).done,
      120,
    );
    tmux.enter(`"$NODE" "$CLI" run --on n1 -- env 'PS1=there$ ' HISTFILE=/dev/null bash --norc`);
    await tmux.shows(/\nthere\$$/);
    await conflict(project, other, 'a.txt', '1');
    await tmux.shows(
      /\nmeshwork: a\.txt changed both here and on n1.* `meshwork apply \w{14} a\.txt /,
    );

    tmux.enter(`${VIM} note.txt`);
    await tmux.shows(/^my note\n~/);
    await conflict(project, other, 'b.txt', '1');
    await other.round();
    tmux.enter(':set columns?');
    await tmux.shows(/^my note(?:\n~ *){22}\n *columns=120/);
    tmux.enter(':q');
    await tmux.shows(/\nmeshwork: b\.txt changed both here and on n1/);
    tmux.enter('clear; exit');
    await tmux.shows(/(?<!t)here\$$/);
    expect(tmux.screen).not.toContain('changed both');
  },
);
