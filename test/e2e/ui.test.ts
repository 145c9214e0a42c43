/** The page of `meshwork ui`, in Chromium, for a mesh of three nodes with real jobs. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { dirname, join, relative } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Browser, Locator, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { encodeEntry } from '../../src/platform/storage/journal-lines.ts';
import { nullOn } from '../../src/util/errors.ts';
import { makeJobId } from '../../src/util/ids.ts';
import type { JobRecord } from '../../src/protocol/jobs/job-record.ts';
import { startBrowser } from '../fixtures/browser.ts';
import { firefoxTab, lacksFirefox } from '../fixtures/firefox.ts';
import { jobRecord } from '../fixtures/job-record.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, type Running, type RunOptions, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { endOf, logOf } from '../fixtures/side-steps.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

/**
 * A server lasts through all tests of this file, which a busy machine makes longer than the usual
 * limit of a command.
 */
const SERVER_MS_MAX = 3_600_000;
/** In so many steps the long list is scrolled to its end. */
const FRAMES = 5;
/** The page asks its server every 400 ms, and each look at it makes the browser work. */
const LOOK = { interval: 200 };
const MARKUP = '<img src=x onerror=alert(1)>';

let mesh: TestMesh;
let desk: TestNode;
let cwd: string;
const servers: Running[] = [];

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'laptop', 'tower'], {
    upFlags: { tower: ['--slots', '1'] },
  });
  desk = mesh.node('desk');
  cwd = mesh.folder('shop');
  writeTree(cwd, { 'a.txt': 'first\n' });
  execFileSync('git', ['init', '-q'], { cwd });
});
afterAll(async () => {
  for (const { child } of servers) child.kill('SIGINT');
  expect((await Promise.all(servers.map(({ done }) => done))).map(({ code }) => code)).toEqual(
    servers.map(() => 0),
  );
  await mesh.stop();
});

async function serve(
  node: TestNode,
  flags = ['--print'],
  options: RunOptions = {},
): Promise<string> {
  const server = node.start(['ui', ...flags], { timeoutMs: SERVER_MS_MAX, ...options });
  servers.push(server);
  return until('the address', () => /^http:\S+(?=\n$)/.exec(server.stdoutSoFar().toString())?.[0]);
}

const run = (on: string, line: string, ...flags: string[]) =>
  desk.run(['run', '--on', on, ...flags, '--', line], { cwd });
/** Ends a job, unless it has ended. */
async function cancel(job: string): Promise<void> {
  await desk.ask((api) => api.call('cancel', { job })).catch(nullOn('job_finished'));
  await endOf(desk, job);
}
async function begin(on: string, line: string, ...flags: string[]): Promise<string> {
  const job = (await run(on, line, '--background', ...flags)).stdout.toString().trim();
  onTestFinished(() => cancel(job));
  return job;
}

describe('the server', () => {
  const get = (address: string, headers: Record<string, string> = {}, body?: string) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const method = body === undefined ? 'GET' : 'POST';
      request(address, { headers, method, agent: false }, (answer) => resolve(answer.resume()))
        .on('error', reject)
        .end(body);
    });

  it('the server of the page lets the address in once, and needs cookie and key from then on', async () => {
    const address = await serve(desk);
    const { origin, port, hostname } = new URL(address);
    expect(hostname).toBe('127.0.0.1');
    for (const foreign of [{ host: `evil.example:${port}` }, { origin: 'http://evil.example' }])
      expect((await get(address, foreign)).statusCode).toBe(403);
    const first = await fetch(address);
    expect(first.headers.get('content-security-policy')).toContain("default-src 'none'");
    const [cookie = '', ...attributes] = first.headers.get('set-cookie')?.split('; ') ?? [];
    expect(attributes).toEqual(['HttpOnly', 'SameSite=Lax', 'Path=/']);
    const key = /name="key" content="([^"]+)"/.exec(await first.text())?.[1] ?? '';
    for (const path of [address, origin, `${origin}/page.js`])
      expect((await get(path)).statusCode).toBe(403);
    expect(await (await fetch(origin, { headers: { cookie } })).text()).not.toContain(key);
    const asked = async (headers: Record<string, string>, body = '{"version":0}') =>
      (await get(`${origin}/api/changes`, headers, body)).statusCode;
    const both = { cookie, 'x-key': key };
    expect(await asked({ cookie })).toBe(403);
    expect(await asked({ 'x-key': key })).toBe(403);
    expect(await asked({ ...both, origin: 'http://127.0.0.1:1' })).toBe(403);
    expect(await asked(both, '{')).toBe(400);
    expect(await asked(both, '[]')).toBe(400);
    expect(await asked(both, ' '.repeat(5000))).toBe(413);
    expect(await asked(both)).toBe(200);
    const taken = await desk.run(['ui', '--print', '--port', port]);
    expect(taken.code, taken.stderr.toString()).toBe(125);
    expect(taken.stderr.toString()).toContain('leave --port out');
  });

  it('the server of the page gives the browser the address in a file that no other account reads, and removes that after its use', async () => {
    const told = join(mesh.root, 'browser.args');
    const BROWSER = writeScript(
      join(mesh.root, 'browser'),
      `printf %s "$*" > ${told}.new; mv ${told}.new ${told}`,
    );
    const HOME = mesh.folder('user');
    const address = await serve(desk, [], { env: { BROWSER, HOME } });
    const file = (await until(
      'the browser',
      () => existsSync(told) && readFileSync(told, 'utf8'),
    )) as string;
    expect(readFileSync(file, 'utf8')).toContain(address);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    // A snap sees only what lies in the home, and is not hidden.
    expect(relative(HOME, file)).toMatch(/^\w/);
    await get(address);
    await expect.poll(() => existsSync(dirname(file))).toBe(false);
  });

  it.skipIf(lacksFirefox())(
    'the server of the page lets Firefox reload the page to which that file has led it',
    async () => {
      const told = join(mesh.root, 'firefox.args');
      const BROWSER = writeScript(
        join(mesh.root, 'opener'),
        `printf %s "$*" > ${told}.new; mv ${told}.new ${told}`,
      );
      await serve(desk, [], { env: { BROWSER } });
      await until('the browser', () => existsSync(told));
      const tab = await firefoxTab(mesh.folder('firefox'));
      await tab.open(`file://${readFileSync(told, 'utf8')}`);
      await expect.poll(tab.text, LOOK).toContain('tower');
      await tab.reload();
      await expect.poll(tab.text, LOOK).toMatch(/tower|lets one browser in/);
      expect(await tab.text()).toContain('tower');
    },
  );

  it('the server of the page has a page of less than 150 KB, compressed', () => {
    const files = ['page.js', 'page.css', 'icon.svg'].map((name) =>
      readFileSync(join(dirname(CLI), 'web', name)),
    );
    expect(gzipSync(Buffer.concat(files)).length).toBeLessThan(150_000);
  });
});

describe.skipIf(lacks('chromium'))('the page', () => {
  let browser: Browser;
  let page: Page;
  const faults: string[] = [];

  async function open(node: TestNode): Promise<Page> {
    const address = await serve(node);
    const context = await browser.newContext({
      permissions: ['clipboard-read', 'clipboard-write'],
    });
    context.setDefaultTimeout(60_000);
    const opened = await context.newPage();
    opened.on('pageerror', (error) => faults.push(error.message));
    opened.on('dialog', (dialog) => faults.push(`alert ${dialog.message()}`));
    opened.on(
      'console',
      (line) => /Content Security|Trusted/.test(line.text()) && faults.push(line.text()),
    );
    opened.on(
      'request',
      (asked) => new URL(asked.url()).host === new URL(address).host || faults.push(asked.url()),
    );
    await opened.goto(address);
    return opened;
  }
  beforeAll(async () => {
    browser = await startBrowser();
    page = await open(desk);
  });
  afterAll(async () => {
    await browser.close();
    expect(faults).toEqual([]);
  });

  const region = (name: string): Locator => page.getByRole('region', { name, exact: true });
  const card = (name: string): Locator => page.getByRole('article', { name, exact: true });
  const job = (): Locator => page.getByRole('dialog');
  const reads = (where: Locator) =>
    expect.poll(async () => (await where.innerText()).replaceAll(/\s+/g, ' '), LOOK);
  const press = (name: string) => job().getByRole('button', { name, exact: true }).click();
  async function show(command: string): Promise<void> {
    await region('Jobs').getByRole('link').filter({ hasText: command }).first().click();
    onTestFinished(() => page.keyboard.press('Escape'));
  }

  it('the page shows each machine with its load and jobs, and what waits behind what', async () => {
    await reads(card('desk')).toMatch(
      /^desk idle this machine · .* Processor 1 % Memory 10 % Slots 0 of 4$/,
    );
    await begin('tower', 'sleep 601');
    await begin('tower', 'sleep 602');
    await reads(card('tower')).toMatch(
      /^tower busy: all slots taken .* Slots 1 of 1 ▸ sleep 601 \d+ s$/,
    );
    await expect
      .poll(() => card('tower').locator('path').first().getAttribute('d'))
      .toMatch(/^M\d+ 100V98H/);
    await reads(region('Queue')).toMatch(
      /sleep 602 has waited .*tower has no free slot.* behind ▸ sleep 601 on tower/,
    );
    await reads(page.locator('.summary')).toBe('3 machines · 1 running · 1 waiting · busy: tower');
    await show('sleep 601');
    await press('Cancel');
    await reads(job()).toMatch(/^– sleep 601 Close cancelled/);
    await reads(region('Queue')).toBe('Queue Nothing waits.');
  });

  it('the page shows output as it comes, in its colours, and runs a job again', async () => {
    const gate = join(mesh.root, 'gate');
    const first = await begin(
      'laptop',
      `printf '\\033[32mgreen\\033[0m 1%%\\rat 100%% \\033[31mred\\n'; until [ -e ${gate} ]; do sleep 0.1; done; echo last; exit 3`,
    );
    await show('printf');
    const output = job().getByLabel('Output');
    await reads(output).toBe('at 100% red ');
    expect(await output.getByText('red').getAttribute('style')).toContain('187, 0, 0');
    writeFileSync(gate, '');
    await reads(output).toBe('at 100% red last ');
    await reads(job()).toMatch(
      /failed: exit 3.* Project \S+shop Asked by a terminal.* at desk.* Machine laptop Why there .*named.* Where its time went .*running/,
    );
    await press('Run again…');
    await reads(job().locator('.question')).toMatch(
      /exit 3 This runs in the background, in \S+shop .* on laptop\./,
    );
    const seenOther = (route: Route) =>
      route.continue({ postData: { ...route.request().postDataJSON(), seen: '' } });
    await page.route('**/api/act', seenOther, { times: 1 });
    await press('Run it');
    await reads(job()).toContain('is not what this page shows');
    await press('Run again…');
    await press('Run it');
    await reads(job()).toMatch(
      new RegExp(`failed: exit 3.* Asked by this page.* Machine laptop .* Job (?!${first})`),
    );
    await reads(page.locator('.failures')).toMatch(
      /^1 job failed in the last hour Dismiss ✕ printf.* exit 3 on laptop/,
    );
  });

  it('the page does not offer to run a job again whose options or input it does not know', async () => {
    await run('laptop', 'echo plain');
    await run('laptop', 'echo own variable', '--env', 'DRY=1');
    await desk.run(['run', '--on', 'laptop', '--', 'cat # fed'], { cwd, input: 'x' });
    const { jobs } = await desk.ask((api) => api.call('jobs', { all: false }));
    const [withInput, withVariable, plain] = jobs.map(({ again }) => again?.node);
    expect({ withInput, withVariable, plain }).toEqual({
      withInput: undefined,
      withVariable: undefined,
      plain: 'laptop',
    });
  });

  it('the page still knows that a job had input after its daemon and its client were killed', async () => {
    const line = 'cat; sleep 603';
    const fed = desk.start(['run', '--on', 'laptop', '--', line], { cwd, input: 'fed' });
    await until('it has read', () => fed.stdoutSoFar().includes('fed'));
    await desk.crash();
    fed.child.kill('SIGKILL');
    await desk.up();
    await mesh.linked();
    const { jobs: left } = await desk.ask((api) => api.call('jobs', { all: false }));
    await desk.run(['cancel', left.find(({ command }) => command === line)?.job ?? '']);
    const record = await until('its end', async () => {
      const { jobs } = await desk.ask((api) => api.call('jobs', { all: false }));
      return jobs.find(({ command, state }) => command === line && state === 'finished');
    });
    expect(record.again).toBeUndefined();
  });

  it('the page shows what a job changed and what is held back, and applies and undoes that', async () => {
    const read = (name: string) =>
      existsSync(join(cwd, name)) && readFileSync(join(cwd, name), 'utf8');
    await run('laptop', 'echo second >> a.txt; echo A=1 > .envrc');
    await show('echo second');
    await reads(job()).toContain('a.txt came home @@ -1 +1,2 @@ first +second');
    await reads(job()).toContain('.envrc held back @@ -0,0 +1 @@ +A=1');
    await press('Apply');
    await reads(job()).toContain('Applied: .envrc');
    expect(read('.envrc')).toBe('A=1\n');
    // The second click of a double click on Apply may land on Undo.
    await job()
      .getByRole('button', { name: 'Undo' })
      .evaluate((button) => {
        const { MouseEvent } = button.ownerDocument.defaultView;
        button.dispatchEvent(new MouseEvent('click', { detail: 2 }));
      });
    await reads(job()).toContain('Applied: .envrc');
    await press('Undo');
    await reads(job()).toContain('a.txt taken back');
    expect(read('a.txt')).toBe('first\n');
    expect(read('.envrc')).toBe(false);
  });

  it('the page keeps a light command of an agent here when it is run again', async () => {
    const mcp = await McpSession.start(desk.home, cwd);
    await mcp.call('cluster_bash', { command: 'echo light' }).finally(() => mcp.close());
    await show('echo light');
    const why = () => job().locator('dt:text("Why there") + dd').innerText();
    const first = await why();
    await press('Run again…');
    await press('Run it');
    await reads(job()).toMatch(/succeeded.* Asked by this page/);
    expect(await why()).toBe(first);
  });

  it('the page gives the focus back after a job, goes back and forward, and says what is wrong with an id', async () => {
    const focused = () => reads(page.locator(':focus'));
    await page.getByRole('group', { name: /^List of jobs/ }).press('ArrowDown');
    for (const close of [() => page.keyboard.press('Escape'), () => page.goBack()]) {
      await page.keyboard.press('Enter');
      await reads(job()).toMatch(/^✓ echo light/);
      await close();
      await expect.poll(() => job().count()).toBe(0);
      await focused().toMatch(/^✓ echo light/);
    }
    await page.goForward();
    await reads(job()).toMatch(/^✓ echo light/);
    await page.evaluate(`location.hash = '#job=ab'`);
    await reads(job()).toMatch(/^Job ab Close "ab" is no job id/);
    await page.keyboard.press('Escape');
    await page.getByRole('group', { name: /^Time line/ }).press('ArrowDown');
    expect(await page.locator('.bar:focus').count()).toBe(1);
    await page.keyboard.press('Tab');
    expect(await page.locator('.time-line :focus').count()).toBe(0);
  });

  it('the page shows a conflict with its difference', async () => {
    const gate = join(mesh.root, 'gate-conflict');
    const line = 'echo theirs > a.txt';
    const id = await begin(
      'laptop',
      `${line}; echo begun; until [ -e ${gate} ]; do sleep 0.1; done`,
    );
    await until('it has written', async () => (await logOf(desk, id)).includes('begun'));
    writeFileSync(join(cwd, 'a.txt'), 'mine\n');
    writeFileSync(gate, '');
    await show(line);
    await reads(job()).toMatch(/a\.txt conflict: this version lost .* -mine \+theirs/);
  });

  it('the page shows the conflict of a job that still runs, and takes the version that lost', async () => {
    const gate = join(mesh.root, 'gate-live');
    const line = `exec 7>a.txt; echo lost >&7; echo begun; until [ -e ${gate} ]; do sleep 0.1; done; exec 7>&-; sleep 604`;
    const id = await begin('laptop', line, '--live');
    await until('it has written', async () => (await logOf(desk, id)).includes('begun'));
    await show('sleep 604');
    writeFileSync(join(cwd, 'a.txt'), 'won\n');
    writeFileSync(gate, '');
    await reads(job()).toMatch(/running.* a\.txt changed both here and on laptop/);
    await press('Take the version that lost');
    await reads(job()).toContain('Applied: a.txt');
    expect(readFileSync(join(cwd, 'a.txt'), 'utf8')).toBe('lost\n');
  });

  /** Dismisses the failures of other tests. One more makes sure that there is a banner at all. */
  async function emptyBanner(banner: Locator): Promise<void> {
    await run('laptop', 'exit 8');
    await reads(banner).toContain('exit 8');
    await banner.getByRole('button', { name: 'Dismiss' }).click();
  }

  it('the page has only real failures in its banner, until they succeed or are dismissed', async () => {
    const banner = page.locator('.failures');
    const failsUntilMended = 'test -e mended';
    await emptyBanner(banner);

    await run('laptop', failsUntilMended);
    const mistypedNode = run('laptp', 'true');
    const mistypedProgram = run('laptop', 'mkae');
    const interrupted = run('laptop', 'kill -INT $$');
    await Promise.all([mistypedNode, mistypedProgram, interrupted]);
    await run('laptop', 'exit 9');
    await reads(banner).toMatch(/^2 jobs failed .* ✕ exit 9 .* ✕ test -e mended [^✕]*$/);
    writeFileSync(join(cwd, 'mended'), '');
    await run('laptop', failsUntilMended);
    await reads(banner).toMatch(/^1 job failed .* ✕ exit 9 [^✕]*$/);
    await banner.getByRole('button', { name: 'Dismiss' }).click();
    await page.reload();
    await reads(region('Jobs')).toContain('exit 9');
    expect(await banner.count()).toBe(0);
  });

  it('the page lists no job of doctor, and takes no shell for work', async () => {
    await desk.run(['doctor', '--try']);
    const shell = desk.start(['shell', 'laptop'], { cwd, input: 'pipe' });
    onTestFinished(async () => void (shell.child.stdin?.end(), await shell.done));
    await reads(card('laptop')).toMatch(/^laptop idle .* ▸ shell/);
    await reads(page.locator('.summary')).toBe('3 machines · 0 running · 0 waiting · 1 shell');
    await reads(region('Jobs')).not.toContain('doctor');
    for (const node of mesh.nodes)
      expect(String((await node.run(['jobs', '--all', '--json'])).stdout)).not.toContain('doctor');
  });

  it('the page runs a job again in its virtual environment', async () => {
    const venv = join(cwd, 'env');
    writeTree(venv, { 'bin/.keep': '' });
    writeScript(join(venv, 'bin/only-in-venv'), 'echo "active: $VIRTUAL_ENV"');
    const env = { VIRTUAL_ENV: venv, PATH: `${venv}/bin:${process.env['PATH']}` };
    const first = await desk.run(['run', '--on', 'desk', '--', 'only-in-venv'], { cwd, env });
    expect(first.code, String(first.stderr)).toBe(0);
    await show('only-in-venv');
    await press('Run again…');
    await press('Run it');
    await reads(job()).toMatch(/succeeded.* active: \S+shop\/env .* Asked by this page/);
  });

  it('the page has a lane for each machine, on which a batch is a few bars and its failure stands out', async () => {
    const items = Array.from({ length: 100 }, (_, at) => String(at));
    await desk.run(['map', '--on', 'laptop', '--', 'test {} != 77', ':::', ...items], { cwd });
    const lane = page.getByRole('group', { name: 'Jobs of laptop' });
    for (let times = 0; times < 4; times++)
      await page.getByRole('button', { name: 'Zoom out' }).click();
    await expect
      .poll(() =>
        lane
          .getByRole('link', { name: 'test 77 != 77: exit 1' })
          .or(lane.getByRole('button', { name: /\d\d jobs.* failed/ }))
          .count(),
      )
      .toBeGreaterThan(0);
    expect(await lane.locator('.bar').count()).toBeLessThan(40);
    const line = page.getByRole('group', { name: /^Time line/ });
    const ticks = () => line.locator('.tick:not(:empty)').allInnerTexts();
    const before = await ticks();
    await line.hover({ position: { x: 300, y: 10 } });
    await page.mouse.down();
    await page.mouse.move(900, ((await line.boundingBox())?.y ?? 0) + 10, { steps: 3 });
    await page.mouse.up();
    await expect.poll(async () => (await ticks()).includes(before.at(-1) ?? '')).toBe(false);
    await page.getByRole('button', { name: 'Back to now' }).click();
    await lane.getByRole('link', { name: 'test 77 != 77: exit 1' }).press('Enter');
    await reads(job()).toContain('Asked by a batch (map)');
    await page.keyboard.press('Escape');
  });

  it("the page finds an agent's job on another node, and adds up the work done elsewhere", async () => {
    const mcp = await McpSession.start(mesh.node('laptop').home, cwd);
    await mcp
      .call('offload_to', { command: 'echo from an agent', node_id: 'tower' })
      .finally(() => mcp.close());
    await page.getByRole('searchbox').fill('AGENT tower');
    await reads(region('Jobs')).toMatch(/^Jobs 1 job ✓ echo from an agent exit 0 tower shop/);
    await show('from an agent');
    await reads(job()).toContain('Asked by an agent (an MCP client) at laptop');
    await page.keyboard.press('Escape');
    await page.getByRole('searchbox').fill('');
    await reads(region('What it brings')).toMatch(
      /\d (?:s|min) of work were done on other machines.* shop .* 1\d\d jobs/,
    );
  });

  it('the page shows a drained machine, an unreachable one, and what doctor advises', async () => {
    await desk.must(['drain', 'laptop']);
    await reads(card('laptop')).toContain('drained');
    await desk.must(['undrain', 'laptop']);
    await mesh.node('tower').crash();
    await reads(card('tower')).toMatch(/^tower unreachable since \d\d:\d\d/);
    await reads(region('Health')).toMatch(/✕ tower, .* Copy/);
    await region('Health').getByRole('button', { name: 'Copy' }).first().click();
    await expect.poll(() => page.evaluate('navigator.clipboard.readText()')).toContain('meshwork');
    await mesh.node('tower').up();
    await mesh.linked();
  });

  it('the page shows markup and escape sequences in commands, output and names of files as text', async () => {
    await run(
      'laptop',
      `printf '${MARKUP}\\033]0;title\\007\\033[2J\\033[1m<b>\\b'; echo '${MARKUP}' > '${MARKUP}\x1b[31m' # \u202e`,
    );
    await show(MARKUP);
    await reads(job().getByLabel('Output')).toBe(`${MARKUP}<b>\\u0008`);
    await reads(job().locator('h2')).toContain("\\u001b[31m' # \\u202e");
    await reads(job().locator('details')).toMatch(
      new RegExp(`^<img src=x .*31m came home .*\\+<img src=x`),
    );
    expect(await page.locator('img').count()).toBe(0);
  });

  it('the page says that the daemon is gone, comes back by itself, and has only the rows in sight of 5,000 jobs', async () => {
    const { local_node: self, mesh_id: id } = await desk.status();
    await desk.down();
    await reads(page.getByRole('alert')).toContain('The daemon does not answer');
    const lines = Array.from({ length: 5000 }, (_, at) => {
      const atMs = Date.now() - 3_600_000 - at * 2000;
      const ended = {
        state: 'finished',
        reason: 'exited',
        return_code: 0,
        finished_ms: atMs + 900,
        duration_ms: 900,
      };
      const names = {
        origin_id: self,
        executed_on_id: self,
        executed_on: at === 4999 ? `${MARKUP}\x1b[2J` : 'desk',
        mesh: id,
      };
      const record = {
        ...ended,
        ...names,
        job: makeJobId(atMs, randomBytes(16)),
        command: `make old${at}`,
        submitted_ms: atMs,
      };
      return encodeEntry({ e: 'finished', record: jobRecord(record as Partial<JobRecord>) });
    });
    appendFileSync(join(desk.home, 'jobs/origin.journal'), Buffer.concat(lines));
    await desk.up();
    await reads(page.getByRole('alert')).toBe('');
    await page.context().close();
    await mesh.linked();
    page = await open(mesh.node('laptop'));
    await reads(region('Jobs').getByRole('status')).toMatch(/^5,1\d\d jobs$/);
    await page.evaluate(`(async () => {
      const list = document.querySelector('.job-list');
      list.scrollIntoView();
      for (let frame = 1; frame <= ${FRAMES}; frame++) {
        list.scrollTop = (list.scrollHeight * frame) / ${FRAMES};
        await new Promise(requestAnimationFrame);
      }
    })()`);
    await reads(region('Jobs').getByRole('link').last()).toContain(
      `make old4999 exit 0 ${MARKUP}\\u001b[2J`,
    );
    expect(await region('Jobs').getByRole('link').count()).toBe(18);
    expect(await page.locator('img').count()).toBe(0);
    await page.getByRole('group', { name: /^List of jobs/ }).press('Home');
    await page.keyboard.press('End');
    await reads(page.locator(':focus')).toContain('make old4999');
    await page.keyboard.press('PageUp');
    await reads(page.locator(':focus')).toContain('make old4989');
  });

  it('the page fits a phone, lives through a reload, and gives another browser nothing', async () => {
    const project = mesh.folder('customer-portal-frontend-v2');
    writeTree(project, { '.meshwork.toml': '' });
    await desk.run(['run', '--on', 'laptop', '--', 'true'], { cwd: project });
    await page.setViewportSize({ width: 390, height: 844 });
    await page.reload();
    await reads(card('laptop')).toContain('this machine');
    await reads(region('What it brings')).toContain('customer-portal');
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
    const other = await browser.newPage();
    expect((await other.goto(page.url()))?.status()).toBe(403);
    await reads(other.locator('body')).toMatch(/^An address of `meshwork ui` lets one browser in/);
  });

  it('the page shows a mesh of one how to add a machine, with a token that works', async () => {
    const tower = mesh.node('tower');
    await page.context().close();
    await mesh.node('laptop').must(['leave']);
    await tower.must(['leave']);
    page = await open(tower);
    await reads(card('Add a machine')).toContain('meshwork add user@host');
    await page.getByRole('button', { name: 'Invite' }).click();
    await mesh.node('laptop').must(['join', await page.getByText(/^mw1/).innerText()]);
    await reads(card('laptop')).toMatch(/^laptop idle/);
  });
});
