/** The page of `meshwork ui`, in Chromium, while jobs wait, lose their node or get their changes. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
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
const COMMIT = 'git -c user.name=A -c user.email=a@example.com commit -q --allow-empty -m';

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
    writeTree(cwd, { 'a.txt': 'first\n', '.gitignore': '*.out\n' });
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

  it('the page drops the notice of a conflict once its loser is taken', async () => {
    await takeLoser(await beginConflict('settled', 'true'));
    await reads(page.getByRole('dialog')).not.toContain('changed both');
  });

  it('the page says that the conflict of a job that still runs is settled', async () => {
    await takeLoser(await beginConflict('running', 'sleep 608', '--live'));
    await reads(page.getByRole('dialog')).toContain('have been applied since');
  });

  it('the page has no "changes wait" for a job whose loser was taken while it ran', async () => {
    const job = await beginConflict('live', 'sleep 606', '--live');
    await takeLoser(job);

    await desk.must(['cancel', job]);
    await reads(rowOf(job)).toContain(' cancelled tower ');
  });

  const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
  const offers = (dialog: Locator) => reads(dialog.locator('.buttons .tools'));

  it('the page undoes a job that has only overwritten an ignored file', async () => {
    writeTree(cwd, { 'result.out': 'old\n' });
    const dialog = await open(await begin(desk, 'tower', 'echo new > result.out'));
    await offers(dialog).toContain('Undo');

    await button('Undo').click();

    await offers(dialog).toBe('Run again… Apply');
    expect(readFileSync(join(cwd, 'result.out'), 'utf8')).toBe('old\n');
    await reads(dialog).not.toMatch(/puts back|Copied back/);
  });

  it('the page offers Apply in the place of Undo once a commit is undone', async () => {
    execFileSync('sh', ['-c', `${COMMIT} first`], { cwd });
    const dialog = await open(await begin(desk, 'tower', `${COMMIT} second`));

    await button('Undo').click();

    await offers(dialog).toBe('Run again… Apply');
  });

  it('the page shows an `undo` from a shell in a dialog that is open', async () => {
    const job = await begin(desk, 'tower', 'echo b > b.txt');
    const dialog = await open(job);
    await reads(dialog).toMatch(/succeeded.* Undo/);

    await desk.must(['undo', job], { cwd });

    await reads(dialog).toContain('b.txt taken back');
  });

  it('the page does not say of a cancelled job that it is being ended', async () => {
    const dialog = await open(await begin(desk, 'tower', 'sleep 609'));
    await button('Cancel').click();
    await reads(dialog).toMatch(/cancelled.* The job was asked to end/);
  });

  it('the page lists all waiting jobs under their origins', async () => {
    await begin(desk, 'tower', 'sleep 610');
    await begin(tower, 'tower', 'sleep 611');
    for (let count = 0; count < 7; count++) await begin(desk, 'tower', `sleep 62${count}`);

    await reads(region('Queue')).toMatch(/7 jobs from desk .* 1 job from tower … sleep 611/);
    await button('Show 1 more job').click();
    await reads(region('Queue')).toContain('sleep 626');
  });

  describe('with a list of failed jobs that is longer than its box', () => {
    const list = (): Locator => page.locator('.job-list');
    const focused = () => expect.poll(() => page.locator(':focus').ariaSnapshot({ timeout: 1000 }));

    beforeAll(async () => {
      const items = Array.from({ length: 30 }, (_, at) => String(at));
      await desk.run(['map', '--on', 'desk', '--', 'test {} = no', ':::', ...items], { cwd });
      await list().getByText('test 29 = no').waitFor();
    });

    it('the page scrolls to the newest matches of a search', async () => {
      await list().evaluate((box) => box.scrollTo(0, box.scrollHeight));
      onTestFinished(() => page.getByRole('searchbox').fill(''));

      await page.getByRole('searchbox').fill('test');

      await expect.poll(() => list().evaluate((box) => box.scrollTop), LOOK).toBe(0);
    });

    it('the page gives a command half of a window of 820 px', async () => {
      await page.setViewportSize({ width: 820, height: 720 });
      onTestFinished(() => page.setViewportSize({ width: 1280, height: 720 }));
      const box = await list().locator('code').first().boundingBox();
      expect(box?.width).toBeGreaterThan(410);
    });

    it('the page keeps the focus on the time line when the chosen bar leaves it', async () => {
      await page.getByRole('group', { name: /^Time line/ }).press('ArrowDown');
      onTestFinished(() => button('Back to now').click());

      for (let step = 0; step < 5; step++) await page.keyboard.press('ArrowLeft');

      await focused().toMatch(/^- '?group "Time line/);
    });

    it('the page keeps the focus in the section of jobs after "Show all"', async () => {
      await button('List all that failed').press('Enter');
      await button('Show all').press('Enter');
      await focused().toMatch(/^- region "Jobs"/);
    });

    it('the page keeps the focus on its summary after "Dismiss"', async () => {
      await button('Dismiss').press('Enter');
      await focused().toContain('2 machines');
    });
  });

  async function restartTower(): Promise<void> {
    await tower.up();
    await mesh.linked();
  }

  it('the page shows a job as unknown while its executor is down, and then its result', async () => {
    const gate = join(mesh.root, 'late');
    const line = `echo begun; until [ -e '${gate}' ]; do sleep 0.1; done; echo c > c.txt; echo last`;
    const dialog = await open(await begin(desk, 'tower', line));
    await reads(dialog.getByLabel('Output')).toContain('begun');

    await tower.crash();
    try {
      await reads(dialog).toMatch(/Close unknown.* What it changed That is not known yet/);
    } finally {
      writeFileSync(gate, '');
      await restartTower();
    }

    await reads(dialog).toMatch(/succeeded.* begun last .* c\.txt copied back/);
  });

  it('the page names the node that is away if it cannot show a job of its list', async () => {
    const job = await begin(tower, 'tower', 'true');
    await reads(rowOf(job)).toContain('exit 0');
    onTestFinished(restartTower);
    await tower.down();

    await reads(await open(job)).toMatch(/submitted at tower, which is unreachable.* succeeded/);
  });

  it('the page says where the output of an ended job is while its node is away', async () => {
    const job = await begin(desk, 'tower', 'echo kept there');
    await reads(rowOf(job)).toContain('exit 0');
    await tower.down();

    const output = (await open(job)).getByLabel('Output');
    try {
      await reads(output).toBe('Its output is on tower, which is away.');
    } finally {
      await restartTower();
    }

    await reads(output).toContain('kept there');
  });

  it('the page has the words of `jobs` for a job that `down` has ended', async () => {
    const job = await begin(desk, 'tower', 'sleep 614');
    await reads(rowOf(job)).toContain('running');
    onTestFinished(restartTower);

    await tower.down();

    await reads(rowOf(job)).toContain('node went down');
  });

  it('the page stops its timers and its time line while it has lost its daemon', async () => {
    const job = await begin(tower, 'tower', 'sleep 615');
    const dialog = await open(job);
    await reads(dialog.locator('.verdict')).toContain('running');
    const times = async () => ({
      texts: await page.locator('.verdict, .took, .card .job-link').allInnerTexts(),
      timeLine: await region('Time line').innerHTML(),
    });
    onTestFinished(async () => {
      await desk.up();
      await mesh.linked();
    });

    await desk.crash();
    await reads(dialog).toContain('The daemon does not answer');
    const before = await times();
    // So many polls take longer than a second, which is the step of a timer.
    for (let polls = 0; polls < 5; polls++) await page.waitForResponse('**/api/changes');

    expect(await times()).toEqual(before);
  });

  it('the page names the node whose daemon went down during its own job', async () => {
    const job = await begin(tower, 'tower', 'sleep 612');
    await reads(rowOf(job)).toContain('running');
    await tower.down();
    await restartTower();

    await reads(await open(job)).toContain('the daemon of tower went down');
  });

  it.each([
    { how: 'is stopped', stop: () => tower.down() },
    { how: 'is killed', stop: () => tower.crash() },
  ])('the page shows no job as running whose only node $how', async ({ stop }) => {
    const job = await begin(tower, 'tower', 'sleep 607');
    await reads(rowOf(job)).toContain('running');
    const dialog = await open(job);
    await reads(dialog.locator('.verdict')).toContain('running');

    onTestFinished(restartTower);
    await stop();
    await reads(dialog.locator('.verdict')).not.toContain('running');

    await page.reload();
    await reads(rowOf(job)).not.toContain('running');
    await reads(page.locator('.summary')).toContain('0 running · 0 waiting');
  });
});
