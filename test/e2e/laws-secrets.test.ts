import { describe, expect, it } from 'vitest';
import { LIVE, type PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess } from '../fixtures/rounds-mesh.ts';

/** A secret that was sent, and may no longer be in a tree, is gone before a command starts in it. */
const inProcess = new RoundsInProcess();
const INCLUDED = { sync: { include: ['.env'] } };
const TOKEN = 'TOKEN=1\n';

async function decide(p: PlayedProject, decision: 'send' | 'skip', path = '.env'): Promise<void> {
  const params = { cwd: p.root, decision, files: [path] };
  await inProcess.node('here').ask((api) => api.call('secrets', params));
}

async function withSecret(): Promise<PlayedProject> {
  const p = await inProcess.project({ '.gitignore': '.env\n', a: 'a\n', 'api/main': 'main\n' });
  await p.here.only('echo TOKEN=1 > .env');
  return p;
}

async function withSentSecret(): Promise<PlayedProject> {
  const p = await withSecret();
  await decide(p, 'send');
  return p;
}

const grepForToken = (p: PlayedProject) => p.play('n1', 'grep -rl TOKEN . || :');

describe('a secret that is skipped after it was sent', () => {
  it.each([
    { what: 'a job has appended to it', there: 'echo B=2 >> .env', here: ':' },
    { what: 'a job has replaced it', there: 'sed s/1/2/ .env > new; mv new .env', here: ':' },
    { what: 'it has changed here', there: ':', here: 'echo B=2 >> .env' },
    { what: 'it is deleted here', there: 'echo B=2 >> .env', here: 'rm .env' },
    { what: 'it is left out now', there: 'echo B=2 >> .env', here: 'echo .env > .meshworkignore' },
  ])('a skipped secret is gone there although $what', async ({ there, here }) => {
    const p = await withSentSecret();
    await p.play('n1', there);
    await p.here.only(here);
    await decide(p, 'skip');
    expect(await grepForToken(p)).toMatchObject({
      stdout: '',
      code: 0,
      changes: { held_back: [] },
    });
  });

  it('a skipped secret is gone from a left-out folder that a decision had sent', async () => {
    const p = await inProcess.project({ '.gitignore': 'keys\n', '.meshworkignore': 'keys\n' });
    await p.here.only('mkdir keys; echo TOKEN=1 > keys/.env');
    await decide(p, 'send', 'keys');
    const job = await p.start('n1');
    await decide(p, 'skip', 'keys');
    await job.only('echo B=2 >> keys/.env');
    await job.end();
    expect(await grepForToken(p)).toMatchObject({ stdout: '', code: 0 });
  });

  it('a skipped secret is gone from a folder that a job has renamed', async () => {
    const p = await inProcess.project({ '.gitignore': '.env\n', 'api/main': 'main\n' });
    await p.here.only('echo TOKEN=1 > api/.env');
    await decide(p, 'send', 'api/.env');
    const job = await p.start('n1');
    await job.only('echo B=2 >> api/.env; mv api server');
    await decide(p, 'skip', 'api/.env');
    await job.end();
    expect(await grepForToken(p)).toMatchObject({ stdout: '', code: 0 });
  });

  it('what a running job wrote into a skipped secret is held until `apply`', async () => {
    const p = await withSentSecret();
    const job = await p.start('n1');
    await decide(p, 'skip');
    await job.only('echo B=2 >> .env');
    expect(await grepForToken(p)).toMatchObject({ stdout: '', code: 0 });
    expect((await job.end()).changes.held_back).toEqual(['.env']);
    expect(p.text('.env')).toEqual(TOKEN);
    await p.apply(job.id);
    expect(p.text('.env')).toBe(`${TOKEN}B=2\n`);
  });

  it('a job that wrote into a skipped secret is told at its end that this is held', async () => {
    const p = await withSentSecret();
    const job = await p.start('n1');
    await decide(p, 'skip');
    await job.only('echo B=2 >> .env');
    expect(await job.end()).toMatchObject({
      changes: { held_back: ['.env'], left_there: [] },
      notices: [expect.stringContaining(`apply ${job.id}`)],
    });
  });

  it('no command starts while a program there has a skipped secret open for writing', async () => {
    const p = await withSentSecret();
    const job = await p.start('n1');
    await job.appendAndKeepOpen('.env', 'B=2\n');
    await decide(p, 'skip');
    await expect(grepForToken(p)).rejects.toThrow(/\.env .*writing.*nothing was run/);
    await job.close('.env');
    expect(await grepForToken(p)).toMatchObject({ stdout: '', code: 0 });
  });

  it('a skipped secret is gone there although a bisect pauses the rounds', async () => {
    const p = await withSentSecret();
    await p.play('n1', 'git bisect start');
    await decide(p, 'skip');
    const search = 'git grep --no-index --no-exclude-standard -l TOKEN';
    expect(await p.play('n1', `git bisect reset >&2; ${search}`)).toMatchObject({
      code: 1,
      stdout: '',
    });
  });
});

describe('a secret that `--include` has sent', () => {
  it('an included secret is gone for the next command', async () => {
    const p = await withSecret();
    await p.play('n1', 'echo B=2 >> .env', INCLUDED);
    expect((await grepForToken(p)).stdout).toBe('');
  });

  it('what a job wrote into an included secret stays here after that is gone there', async () => {
    const p = await withSecret();
    await p.play('n1', 'echo B=2 >> .env', INCLUDED);
    await p.play('n1', 'true');
    expect(p.text('.env')).toBe(`${TOKEN}B=2\n`);
  });

  it('an included secret stays for its running job, with a notice to a command beside it', async () => {
    const p = await withSecret();
    const job = await p.start('n1', INCLUDED);
    const { notices } = await grepForToken(p);
    expect(job.text('.env')).toBe(TOKEN);
    expect(notices).toContainEqual(expect.stringMatching(/^\.env is on n1 .*--include/));
  });

  it('an included secret is gone for the next command while a live job runs on', async () => {
    const p = await withSecret();
    await p.start('n1', LIVE);
    await p.play('n1', 'echo B=2 >> .env', INCLUDED);
    expect((await grepForToken(p)).stdout).toBe('');
  });

  it('an included file that is no secret any more travels like any other', async () => {
    const p = await withSecret();
    await p.play('n1', 'true', INCLUDED);
    await p.here.only('git add -f .env');
    expect((await p.play('n1', 'cat .env')).stdout).toBe(TOKEN);
  });
});

it('`workspaces check` finds a fault in a skipped secret that lies there although no command has made it', async () => {
  const p = await withSecret();
  await decide(p, 'skip');
  await p.play('n1', 'true');
  await p.stranger('n1', 'echo TOKEN=1 > .env');

  const { trees } = await inProcess.node('here').call('workspaces_check', { cwd: p.root });
  expect(trees[0]?.differences).toMatchObject([{ path: '.env', disproved: 'secret' }]);
  await p.stranger('n1', 'rm .env');
});
