/** The page of `meshwork ui`, in Chromium, while jobs wait, lose their node or get their changes. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { nullOn } from '../../src/util/errors.ts';
import { startBrowser } from '../fixtures/browser.ts';
import { lacks } from '../fixtures/needs.ts';
import { type Running, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { endOf, logOf } from '../fixtures/side-steps.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** The server lasts through all tests, which may be longer than the usual limit of a command. */
const SERVER_MS_MAX = 3_600_000;
/** The page asks its server every 400 ms, and each look at it makes the browser work. */
const LOOK = { interval: 200 };

describe.skipIf(lacks('chromium'))('the page', () => {
  let mesh: TestMesh;
  let desk: TestNode;
  let tower: TestNode;
  let cwd: string;
  let server: Running;
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'tower'], { upFlags: { tower: ['--slots', '1'] } });
    desk = mesh.node('desk');
    tower = mesh.node('tower');
    cwd = mesh.folder('shop');
    writeTree(cwd, { 'a.txt': 'first\n' });
    execFileSync('git', ['init', '-q'], { cwd });

    server = desk.start(['ui', '--print'], { timeoutMs: SERVER_MS_MAX });
    browser = await startBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const printed = (): string | undefined =>
      /^http:\S+(?=\n$)/.exec(server.stdoutSoFar().toString())?.[0];
    await page.goto(await until('the address', printed));
  });
  afterAll(async () => {
    await browser.close();
    server.child.kill('SIGINT');
    await server.done;
    await mesh.stop();
  });

  const region = (name: string): Locator => page.getByRole('region', { name, exact: true });
  const rowOf = (job: string): Locator => region('Jobs').locator(`[href="#job=${job}"]`);
  const reads = (where: Locator) =>
    expect.poll(async () => (await where.innerText()).replaceAll(/\s+/g, ' '), LOOK);

  async function open(job: string): Promise<Locator> {
    await rowOf(job).click();
    onTestFinished(() => page.keyboard.press('Escape'));
    return page.getByRole('dialog');
  }

  /** Submits a job that ends with the test at the latest. */
  async function begin(at: TestNode, on: string, line: string, ...flags: string[]) {
    const words = ['run', '--background', '--on', on, ...flags, '--', line];
    const job = (await at.must(words, { cwd })).trim();
    onTestFinished(async () => {
      await at.ask((api) => api.call('cancel', { job })).catch(nullOn('job_finished'));
      await endOf(at, job);
    });
    return job;
  }

  it('the page links each waiting job to the job that holds its slot or its lock', async () => {
    const withSlot = await begin(desk, 'tower', 'sleep 601');
    const withLock = await begin(desk, 'desk', 'sleep 602', '--lock', 'db');
    await begin(desk, 'desk', 'sleep 603');
    const forSlot = await begin(desk, 'tower', 'sleep 604');
    const forLock = await begin(desk, 'desk', 'sleep 605', '--lock', 'db');

    const behind = async (job: string) => {
      const waiter = page.locator('.waiter', { has: page.locator(`> [href="#job=${job}"]`) });
      const links = await waiter.locator('.behind a').all();
      return Promise.all(links.map((link) => link.getAttribute('href')));
    };
    await expect.poll(() => behind(forSlot), LOOK).toEqual([`#job=${withSlot}`]);
    await expect.poll(() => behind(forLock), LOOK).toEqual([`#job=${withLock}`]);
  });

  it('the page drops "changes wait" once `apply` has brought the held changes', async () => {
    const job = await begin(desk, 'tower', 'echo A=1 > .envrc');
    await reads(rowOf(job)).toContain('changes wait');
    // The page has then asked the nodes again since that job's end.
    await reads(rowOf(await begin(desk, 'desk', 'sleep 3'))).toContain('exit 0');

    await desk.must(['apply', job], { cwd });
    await reads(rowOf(job)).not.toContain('changes wait');
  });

  /** Begins a job on tower whose a.txt will lose against a later edit here. */
  async function beginConflict(name: string, rest: string, ...flags: string[]): Promise<string> {
    const gate = join(mesh.root, name);
    // A file that is open there stays out of the rounds of a live job.
    const line = `exec 7>a.txt; echo ${name} >&7; echo begun; until [ -e '${gate}' ]; do sleep 0.1; done; exec 7>&-; ${rest}`;
    const job = await begin(desk, 'tower', line, ...flags);
    await until('it has written', async () => (await logOf(desk, job)).includes('begun'));
    writeFileSync(join(cwd, 'a.txt'), `not ${name}\n`);
    writeFileSync(gate, '');
    return job;
  }

  async function takeLoser(job: string): Promise<void> {
    const dialog = await open(job);
    await dialog.getByRole('button', { name: 'Take the version that lost' }).click();
    await reads(dialog).toContain('Applied: a.txt');
  }

  it('the page drops "changes wait" once the loser of a conflict is taken', async () => {
    const job = await beginConflict('ended', 'true');
    await reads(rowOf(job)).toContain('changes wait');

    await takeLoser(job);
    await reads(rowOf(job)).not.toContain('changes wait');
  });

  it('the page has no "changes wait" for a job whose loser was taken while it ran', async () => {
    const job = await beginConflict('live', 'sleep 606', '--live');
    await takeLoser(job);

    await desk.must(['cancel', job]);
    await reads(rowOf(job)).toContain(' cancelled tower ');
  });

  it.each([
    { how: 'is stopped', stop: () => tower.down() },
    { how: 'is killed', stop: () => tower.crash() },
  ])('the page shows no job as running whose only node $how', async ({ stop }) => {
    const job = await begin(tower, 'tower', 'sleep 607');
    await reads(rowOf(job)).toContain('running');
    const dialog = await open(job);
    await reads(dialog.locator('.verdict')).toContain('running');

    onTestFinished(async () => {
      await tower.up();
      await mesh.linked();
    });
    await stop();
    await reads(dialog.locator('.verdict')).not.toContain('running');

    await page.reload();
    await reads(rowOf(job)).not.toContain('running');
    await reads(page.locator('.summary')).toContain('0 running · 0 waiting');
  });
});
