/** The page of `meshwork ui`, in Chromium, for a mesh of three nodes with real jobs. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { dirname, join, relative } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Browser, Locator, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { encodeEntry } from '../../src/platform/storage/journal-lines.ts';
import { nullOn } from '../../src/util/errors.ts';
import { makeJobId } from '../../src/util/ids.ts';
import type { JobRecord } from '../../src/protocol/jobs/job-record.ts';
import type { MeshUpdate } from '../../src/web/api-types.ts';
import { startBrowser } from '../fixtures/browser.ts';
import { contrastOf } from '../fixtures/contrast.ts';
import { firefoxTab, lacksFirefox } from '../fixtures/firefox.ts';
import { jobRecord } from '../fixtures/job-record.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import {
  CLI,
  type Running,
  type RunOptions,
  type StatusJson,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { sharedRun, stepsInOrder } from '../fixtures/shared-run.ts';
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
const PHONE = { width: 390, height: 844 };
const MARKUP = '<img src=x onerror=alert(1)>';

let mesh: TestMesh;
let desk: TestNode;
let cwd: string;
const servers: Running[] = [];
/** Whether tests have left the mesh unfit for the others. */
let isSpoiled = false;

async function startMesh(): Promise<void> {
  mesh = await TestMesh.start(['desk', 'laptop', 'tower'], {
    upFlags: { tower: ['--slots', '1'] },
  });
  desk = mesh.node('desk');
  cwd = mesh.folder('shop');
  writeTree(cwd, { 'a.txt': 'first\n' });
  execFileSync('git', ['init', '-q'], { cwd });
}

async function stopMesh(): Promise<void> {
  const ending = servers.splice(0);
  for (const { child } of ending) child.kill('SIGINT');
  const ended = await Promise.all(ending.map(({ done }) => done));
  expect(ended.map(({ code }) => code)).toEqual(ending.map(() => 0));
  await mesh.stop();
}

beforeAll(startMesh);
beforeEach(async () => {
  if (!isSpoiled) return;
  isSpoiled = false;
  await stopMesh();
  await startMesh();
});
afterAll(stopMesh);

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
const submit = async (on: string, line: string, ...flags: string[]): Promise<string> =>
  (await run(on, line, '--background', ...flags)).stdout.toString().trim();
/** Submits a job that ends with the test at the latest. */
async function begin(on: string, line: string, ...flags: string[]): Promise<string> {
  const job = await submit(on, line, ...flags);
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

  const visited = sharedRun(async () => {
    const address = await serve(desk);
    const { origin, port } = new URL(address);
    const foreign = {
      host: (await get(address, { host: `evil.example:${port}` })).statusCode,
      origin: (await get(address, { origin: 'http://evil.example' })).statusCode,
    };

    const first = await fetch(address);
    const [cookie = '', ...attributes] = first.headers.get('set-cookie')?.split('; ') ?? [];
    const key = /name="key" content="([^"]+)"/.exec(await first.text())?.[1] ?? '';
    const policy = first.headers.get('content-security-policy');
    return { address, origin, port, foreign, policy, cookie, attributes, key };
  });

  async function statusOfCall(headers: Record<string, string>, body = '{"version":0}') {
    const { origin } = await visited();
    return (await get(`${origin}/api/changes`, headers, body)).statusCode;
  }

  it('the server of the page has an address on loopback', async () => {
    expect(new URL((await visited()).address).hostname).toBe('127.0.0.1');
  });

  it('the server of the page refuses its address under a foreign host or origin', async () => {
    expect((await visited()).foreign).toEqual({ host: 403, origin: 403 });
  });

  it('the server of the page forbids the browser all sources that it does not name', async () => {
    expect((await visited()).policy).toContain("default-src 'none'");
  });

  it('the server of the page sets a cookie that scripts cannot read', async () => {
    expect((await visited()).attributes).toEqual(['HttpOnly', 'SameSite=Lax', 'Path=/']);
  });

  it('the server of the page lets the address in only once', async () => {
    const { address, origin } = await visited();
    for (const path of [address, origin, `${origin}/page.js`])
      expect((await get(path)).statusCode).toBe(403);
  });

  it('the server of the page does not tell the key for the cookie alone', async () => {
    const { origin, cookie, key } = await visited();
    expect(await (await fetch(origin, { headers: { cookie } })).text()).not.toContain(key);
  });

  it('the server of the page answers only calls with cookie and key that have no foreign origin', async () => {
    const { cookie, key } = await visited();
    const both = { cookie, 'x-key': key };
    expect(await statusOfCall({ cookie })).toBe(403);
    expect(await statusOfCall({ 'x-key': key })).toBe(403);
    expect(await statusOfCall({ ...both, origin: 'http://127.0.0.1:1' })).toBe(403);
    expect(await statusOfCall(both)).toBe(200);
  });

  it.each([
    { what: 'no JSON', body: '{', status: 400 },
    { what: 'no object', body: '[]', status: 400 },
    { what: 'longer than 4 KiB', body: ' '.repeat(5000), status: 413 },
  ])(
    'the server of the page refuses a call that is $what, and goes on',
    async ({ body, status }) => {
      const { cookie, key } = await visited();
      const both = { cookie, 'x-key': key };
      expect(await statusOfCall(both, body)).toBe(status);
      expect(await statusOfCall(both)).toBe(200);
    },
  );

  it('the server of the page says what to do if its port is taken', async () => {
    const { port } = await visited();
    const taken = await desk.run(['ui', '--print', '--port', port]);
    expect(taken.code, taken.stderr.toString()).toBe(125);
    expect(taken.stderr.toString()).toContain('leave --port out');
  });

  const openedByFile = sharedRun(async () => {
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
    const text = readFileSync(file, 'utf8');
    const mode = statSync(file).mode & 0o777;
    await get(address);
    return { address, file, text, mode, pathInHome: relative(HOME, file) };
  });

  it('the server of the page gives the browser the address in a file that no other account reads', async () => {
    const { address, text, mode } = await openedByFile();
    expect(text).toContain(address);
    expect(mode).toBe(0o600);
  });

  it('the server of the page puts the file with the address where a snap sees it', async () => {
    // A snap sees only what lies in the home, and is not hidden.
    expect((await openedByFile()).pathInHome).toMatch(/^\w/);
  });

  it('the server of the page removes the file with the address after its use', async () => {
    const { file } = await openedByFile();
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

// Where several tests follow one visit of the page, each of them is a step of `stepsInOrder`.
// They have a `describe` of their own, so that no other test uses the page in between.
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
  beforeEach(async () => {
    if (page.isClosed()) page = await open(desk);
  });
  afterAll(async () => {
    await browser.close();
    expect(faults).toEqual([]);
  });

  const region = (name: string): Locator => page.getByRole('region', { name, exact: true });
  const card = (name: string): Locator => page.getByRole('article', { name, exact: true });
  const job = (): Locator => page.getByRole('dialog');
  const textOf = async (where: Locator) => (await where.innerText()).replaceAll(/\s+/g, ' ');
  const reads = (where: Locator) => expect.poll(() => textOf(where), LOOK);
  async function textOnceItHas(where: Locator, words: string): Promise<string> {
    await reads(where).toContain(words);
    return textOf(where);
  }
  const press = (name: string) => job().getByRole('button', { name, exact: true }).click();
  const openJob = (command: string) =>
    region('Jobs').getByRole('link').filter({ hasText: command }).first().click();
  const closeJob = () => page.keyboard.press('Escape');
  /** Opens a job until the end of the test. */
  async function show(command: string): Promise<void> {
    await openJob(command);
    onTestFinished(closeJob);
  }

  /** The colours that the browser gives a piece of output and its ground, as red, green and blue. */
  const coloursOf = (piece: Locator): Promise<{ text: number[]; ground: number[] }> =>
    piece.evaluate((element) => {
      const { ownerDocument: document, parentElement: box } = element;
      const styleOf = document.defaultView.getComputedStyle;
      const canvas = document.createElement('canvas').getContext('2d');
      const paint = (colour: string): number[] => {
        canvas.fillStyle = colour;
        canvas.fillRect(0, 0, 1, 1);
        const [red, green, blue] = canvas.getImageData(0, 0, 1, 1).data;
        return [red, green, blue];
      };
      paint(styleOf(box).backgroundColor);
      const ground = paint(styleOf(element).backgroundColor);
      return { ground, text: paint(styleOf(element).color) };
    });

  it('the page shows a machine with its load', async () => {
    await reads(card('desk')).toMatch(
      /^desk idle this machine · .* Processor 1 % Memory 10 % Slots 0 of 4$/,
    );
  });

  describe('while one job waits for another', () => {
    const step = stepsInOrder();
    const submitted: string[] = [];
    afterAll(async () => {
      await closeJob();
      for (const id of submitted.toReversed()) await cancel(id);
    });

    it(
      'the page shows a busy machine with its jobs',
      step(async () => {
        submitted.push(await submit('tower', 'sleep 601'));
        submitted.push(await submit('tower', 'sleep 602'));
        await reads(card('tower')).toMatch(
          /^tower busy: all slots taken .* Slots 1 of 1 ▸ sleep 601 \d+ s$/,
        );
      }),
    );

    it(
      'the page draws the load of a machine as a curve',
      step(async () => {
        const curveOfProcessor = card('tower').locator('path').first();
        // The machine is quiet, so its curve rises from the base at 100 by the least height, 2.
        const outlineOfQuietMachine = /^M\d+ 100V98H/;
        await expect.poll(() => curveOfProcessor.getAttribute('d')).toMatch(outlineOfQuietMachine);
      }),
    );

    it(
      'the page shows what waits behind what',
      step(async () => {
        await reads(region('Queue')).toMatch(
          /sleep 602 has waited .*tower has no free slot.* behind ▸ sleep 601 on tower/,
        );
      }),
    );

    it(
      'the page sums up what runs and what waits',
      step(async () => {
        await reads(page.locator('.summary')).toBe(
          '3 machines · 1 running · 1 waiting · busy: tower',
        );
      }),
    );

    it(
      'the page cancels a job, so that the next one no longer waits',
      step(async () => {
        await openJob('sleep 601');
        await press('Cancel');
        await reads(job()).toMatch(/^– sleep 601 Close cancelled/);
        await reads(region('Queue')).toBe('Queue Nothing waits.');
      }),
    );
  });

  describe('with a job that fails', () => {
    const step = stepsInOrder();
    let first = '';
    afterAll(closeJob);

    /** A page that lists this command knows the failures of all tests before it, too. */
    async function dismissFailuresBefore(command: string): Promise<void> {
      await reads(region('Jobs')).toContain(command);
      const dismiss = page.locator('.failures').getByRole('button', { name: 'Dismiss' });
      if (await dismiss.isVisible()) await dismiss.click();
    }

    it(
      'the page shows output as it comes, in its colours',
      step(async () => {
        const gate = join(mesh.root, 'gate');
        first = await begin(
          'laptop',
          `printf '\\033[32mgreen\\033[0m 1%%\\rat 100%% \\033[31mred\\n'; until [ -e ${gate} ]; do sleep 0.1; done; echo last; exit 3`,
        );
        await dismissFailuresBefore('green');
        await openJob('green');
        const output = job().getByLabel('Output');
        await reads(output).toBe('at 100% red ');
        const [red = 0, green = 0, blue = 0] = (await coloursOf(output.getByText('red'))).text;
        expect(red).toBeGreaterThan(2 * Math.max(green, blue));
        writeFileSync(gate, '');
        await reads(output).toBe('at 100% red last ');
        await endOf(desk, first);
      }),
    );

    it(
      'the page tells how a job ended, who asked for it, and why it ran where it did',
      step(async () => {
        await reads(job()).toMatch(
          /failed: exit 3.* Project \S+shop Asked by a terminal.* at desk.* Machine laptop Why there .*named.* Where its time went .*running/,
        );
      }),
    );

    it(
      'the page says what would run where before it runs a job again',
      step(async () => {
        await press('Run again…');
        await reads(job().locator('.question')).toMatch(
          /exit 3 This runs in the background, in \S+shop .* on laptop\./,
        );
      }),
    );

    it(
      'the page does not run a job again that is not the one it shows',
      step(async () => {
        const seenOther = (route: Route) =>
          route.continue({ postData: { ...route.request().postDataJSON(), seen: '' } });
        await page.route('**/api/act', seenOther, { times: 1 });
        await press('Run it');
        await reads(job()).toContain('is not what this page shows');
      }),
    );

    it(
      'the page runs a job again',
      step(async () => {
        await press('Run again…');
        await press('Run it');
        await reads(job()).toMatch(
          new RegExp(`failed: exit 3.* Asked by this page.* Machine laptop .* Job (?!${first})`),
        );
      }),
    );

    it(
      'the page counts a command that has failed twice as one failure',
      step(async () => {
        await reads(page.locator('.failures')).toMatch(
          /^1 job failed in the last hour Dismiss ✕ printf.* exit 3 on laptop/,
        );
      }),
    );
  });

  it('the page shows a line whose colour ends after its carriage return', async () => {
    await run('laptop', String.raw`printf '\033[31merror\r\033[0m\n' # CRLF`);
    await show('# CRLF');
    await reads(job().getByLabel('Output')).not.toContain('Nothing so far');
    expect(await textOf(job().getByLabel('Output'))).toBe('error ');
  });

  it.each(['light', 'dark'] as const)(
    'the page shows badges and dark text with a contrast of 4.5 in the %s theme',
    async (colorScheme) => {
      const codes = ['7', '7;1;31', '30;42', '41', '30', '2', '38;5;16;48;5;208', '48;2;200;200;0'];
      await page.emulateMedia({ colorScheme });
      onTestFinished(() => page.emulateMedia({ colorScheme: 'light' }));
      const words = codes.map((code) => `'${code}'`).join(' ');
      await run('laptop', String.raw`printf '\033[%smbadge\033[0m\n' ${words} # ${colorScheme}`);
      await show(`# ${colorScheme}`);

      const badges = job().getByLabel('Output').getByText('badge');
      await expect.poll(() => badges.count(), LOOK).toBe(codes.length);
      for (const [at, code] of codes.entries()) {
        const { text, ground } = await coloursOf(badges.nth(at));
        expect(contrastOf(text, ground), code).toBeGreaterThanOrEqual(4.5);
      }
    },
  );

  it.each([
    { button: 'Cancel', line: 'sleep 605', outcome: 'cancelled' },
    { button: 'Undo', line: 'echo 1 > by-keys.txt', outcome: 'taken back' },
  ])(
    'the page keeps the focus at the buttons of a job after $button by keyboard',
    async ({ button, line, outcome }) => {
      await begin('laptop', line);
      await show(line);
      await job().getByRole('button', { name: button }).press('Enter');
      await reads(job()).toContain(outcome);

      expect(await job().locator(':focus').count()).toBe(1);
      await page.keyboard.press('Tab');
      await reads(page.locator(':focus')).toBe('Run again…');
    },
  );

  it('the daemon lets the page run no job again that had input or a variable of its own', async () => {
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

  it('the daemon lets the page run no job with input again, also after daemon and client were killed', async () => {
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

  const appliedAndUndone = sharedRun(async () => {
    const read = (name: string) =>
      existsSync(join(cwd, name)) && readFileSync(join(cwd, name), 'utf8');
    // Other tests change this file.
    writeTree(cwd, { 'a.txt': 'first\n', 'old.txt': 'old\n' });
    await run('laptop', 'echo second >> a.txt; echo A=1 > .envrc; rm old.txt');
    await openJob('echo second');
    try {
      const changes = await textOnceItHas(job(), '+A=1');

      await press('Apply');
      const applied = { said: await textOnceItHas(job(), 'Applied'), envrc: read('.envrc') };

      // The second click of a double click on Apply may land on Undo.
      await job()
        .getByRole('button', { name: 'Undo' })
        .evaluate((button) => {
          const { MouseEvent } = button.ownerDocument.defaultView;
          button.dispatchEvent(new MouseEvent('click', { detail: 2 }));
        });
      const afterSecondClick = await textOnceItHas(job(), 'Applied');

      await press('Undo');
      const said = await textOnceItHas(job(), 'a.txt taken back');
      const undone = { said, text: read('a.txt'), envrc: read('.envrc') };
      return { changes, applied, afterSecondClick, undone };
    } finally {
      await closeJob();
    }
  });

  it('the page shows what a job changed', async () => {
    const { changes } = await appliedAndUndone();
    expect(changes).toContain('a.txt copied back @@ -1 +1,2 @@ first +second');
  });

  it('the page says that a job has deleted a file', async () => {
    expect((await appliedAndUndone()).changes).toContain('old.txt deleted');
  });

  it('the page shows the changes of a job that are held back', async () => {
    expect((await appliedAndUndone()).changes).toContain('.envrc held back @@ -0,0 +1 @@ +A=1');
  });

  it('the page applies the changes that are held back', async () => {
    expect((await appliedAndUndone()).applied).toEqual({
      said: expect.stringContaining('Applied: .envrc'),
      envrc: 'A=1\n',
    });
  });

  it('the page does not take the second click of a double click on Apply for Undo', async () => {
    expect((await appliedAndUndone()).afterSecondClick).toContain('Applied: .envrc');
  });

  it('the page undoes the changes of a job', async () => {
    expect((await appliedAndUndone()).undone).toMatchObject({ text: 'first\n', envrc: false });
  });

  /** Two jobs make a file each in one tree. Presses Undo for the first, and waits for the question. */
  async function askedToUndo(one: string, two: string) {
    const made = (): string[] => [one, two].filter((name) => existsSync(join(cwd, name)));
    const lineOf = (own: string, other: string): string =>
      `echo > ${own}; until [ -e ${other} ]; do sleep 0.1; done`;
    const first = await begin('laptop', lineOf(one, two));
    const second = await begin('laptop', lineOf(two, one));
    await Promise.all([endOf(desk, first), endOf(desk, second)]);
    await show(`echo > ${one}`);
    await reads(job()).toMatch(/their changes may be among these.* Undo/);

    await press('Undo');
    await textOnceItHas(job(), `Take back these changes? ${one}, ${two}`);
    return { made, second };
  }

  it('the page links to the jobs that shared a tree, and undoes their changes only after a yes', async () => {
    const { made, second } = await askedToUndo('one', 'two');
    await reads(job().locator(`.question [href="#job=${second}"]`)).toContain('echo > two');
    expect(made()).toEqual(['one', 'two']);

    await press('Take the changes back');
    await textOnceItHas(job(), 'one taken back');
    expect(made()).toEqual([]);
  });

  it('the page closes the question of Undo after a no, and keeps the changes', async () => {
    const { made } = await askedToUndo('left', 'right');
    await press('Keep the changes');
    await reads(job()).not.toContain('Take back these changes?');
    expect(made()).toEqual(['left', 'right']);
  });

  it('the page asks again if a job that its question has not named has ended since', async () => {
    const long = await begin('laptop', 'echo serving; sleep 613');
    await until('it has begun', async () => (await logOf(desk, long)).includes('serving'));
    await run('laptop', 'echo > named');
    await show('sleep 613');
    await press('Undo');
    await textOnceItHas(job(), 'echo > named');

    await run('laptop', 'echo > unnamed');
    await press('Take the changes back');

    await reads(job()).toMatch(/echo > unnamed|unnamed taken back/);
    expect(['named', 'unnamed'].filter((name) => !existsSync(join(cwd, name)))).toEqual([]);
  });

  describe('with a light command as the latest job', () => {
    const step = stepsInOrder();
    afterAll(closeJob);

    it(
      'the page keeps a light command of an agent here when it is run again',
      step(async () => {
        const mcp = await McpSession.start(desk.home, cwd);
        await mcp.call('cluster_bash', { command: 'echo light' }).finally(() => mcp.close());
        await openJob('echo light');
        const why = () => job().locator('dt:text("Why there") + dd').innerText();
        const first = await why();
        await press('Run again…');
        await press('Run it');
        await reads(job()).toMatch(/succeeded.* Asked by this page/);
        expect(await why()).toBe(first);
        await closeJob();
      }),
    );

    it(
      'the page gives the focus back after a job that is closed by Escape or by going back',
      step(async () => {
        const focused = () => reads(page.locator(':focus'));
        await page.getByRole('group', { name: /^List of jobs/ }).press('ArrowDown');
        for (const close of [closeJob, () => page.goBack()]) {
          await page.keyboard.press('Enter');
          await reads(job()).toMatch(/^✓ echo light/);
          await close();
          await expect.poll(() => job().count()).toBe(0);
          await focused().toMatch(/^✓ echo light/);
        }
      }),
    );

    it(
      'the page goes forward to a job again',
      step(async () => {
        await page.goForward();
        await reads(job()).toMatch(/^✓ echo light/);
      }),
    );

    it(
      'the page says what is wrong with an id',
      step(async () => {
        await page.evaluate(`location.hash = '#job=ab'`);
        await reads(job()).toMatch(/^Job ab Close "ab" is no job id/);
        await closeJob();
      }),
    );

    it(
      'the page lets arrow keys choose a bar of the time line, and Tab pass over the others',
      step(async () => {
        await page.getByRole('group', { name: /^Time line/ }).press('ArrowDown');
        expect(await page.locator('.bar:focus').count()).toBe(1);
        await page.keyboard.press('Tab');
        expect(await page.locator('.time-line :focus').count()).toBe(0);
      }),
    );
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

  it('the page takes the version that lost in a conflict of a job that still runs', async () => {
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

  it('the page lists as failed no job that only has that word in its command', async () => {
    const failing = ['exit 11', 'exit 12', 'exit 13', 'exit 14'];
    await Promise.all(failing.map((line) => run('laptop', line)));
    await run('laptop', 'echo 0 failed');
    await reads(region('Jobs')).toContain('echo 0 failed');

    await page.getByRole('button', { name: 'List all that failed' }).click();
    onTestFinished(async () => void (await page.reload()));

    const listed = await textOf(region('Jobs'));
    expect(listed).not.toContain('echo 0 failed');
    for (const line of failing) expect(listed).toContain(`✕ ${line}`);
  });

  describe('while the daemon hangs', () => {
    /** Stops the desk's daemon, at most until the end of the test. Returns what lets it go on. */
    async function stopDaemon(): Promise<() => void> {
      const { daemon_pid: pid } = await desk.status();
      const resume = (): void => void process.kill(pid, 'SIGCONT');
      process.kill(pid, 'SIGSTOP');
      onTestFinished(async () => {
        resume();
        await mesh.linked();
      });
      return resume;
    }

    it('the page has an alert until a daemon that hangs answers again', async () => {
      await reads(card('desk')).toContain('this machine');
      const resume = await stopDaemon();
      await reads(page.getByRole('alert')).toContain('The daemon does not answer');
      resume();
      await reads(page.getByRole('alert')).toBe('');
    });

    it('the page has the alert of a daemon that hangs in the job that covers it', async () => {
      await run('laptop', 'echo covers');
      await show('echo covers');
      await stopDaemon();
      await reads(job()).toContain('The daemon does not answer');
    });
  });

  describe('with machines nearby', () => {
    // These nodes have no mDNS, so the machines are added to the answers of the page's server.
    let nearby: MeshUpdate['nearby'] = [];
    async function addNearby(route: Route): Promise<void> {
      const response = await route.fetch();
      await route.fulfill({ response, json: { ...(await response.json()), nearby } });
    }
    beforeEach(async () => {
      nearby = [
        { name: 'attic', address: '192.0.2.7:47470' },
        { name: MARKUP, address: '192.0.2.8:47470' },
      ];
      await page.route('**/api/changes', addNearby);
      return () => page.unrouteAll({ behavior: 'wait' });
    });

    it('the page has a card for a machine nearby, until that is gone', async () => {
      await reads(card('attic')).toBe('attic nearby, has not joined 192.0.2.7:47470 Invite');
      nearby = [];
      await expect.poll(() => card('attic').count(), LOOK).toBe(0);
    });

    it('the page shows markup in the name of a machine nearby as text', async () => {
      await reads(card(MARKUP)).toContain(`${MARKUP} nearby`);
    });

    it('the page invites a machine nearby by a token in its card alone', async () => {
      await card('attic').getByRole('button', { name: 'Invite' }).click();
      await reads(card('attic')).toMatch(/run meshwork join on attic and paste .* mw1\S+ Copy/);
      await reads(card(MARKUP)).toMatch(/ Invite$/);
      await page.reload();
    });
  });

  describe('after a trial of doctor and a shell', () => {
    const step = stepsInOrder();

    it(
      'the page does not count an open shell as a running job',
      step(async () => {
        await desk.run(['doctor', '--try']);
        const shell = desk.start(['shell', 'laptop'], { cwd, input: 'pipe' });
        onTestFinished(async () => void (shell.child.stdin?.end(), await shell.done));
        await reads(card('laptop')).toMatch(/^laptop idle .* ▸ shell/);
        await reads(page.locator('.summary')).toBe('3 machines · 0 running · 0 waiting · 1 shell');
      }),
    );

    it(
      'the page lists no job of doctor, and neither does any node',
      step(async () => {
        await reads(region('Jobs')).not.toContain('doctor');
        for (const node of mesh.nodes)
          expect(String((await node.run(['jobs', '--all', '--json'])).stdout)).not.toContain(
            'doctor',
          );
      }),
    );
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

  it('the page shows a drained machine', async () => {
    await desk.must(['drain', 'laptop']);
    await reads(card('laptop')).toContain('drained');
    await desk.must(['undrain', 'laptop']);
    await reads(card('laptop')).not.toContain('drained');
  });

  describe('after a machine has crashed', () => {
    const step = stepsInOrder();
    afterAll(async () => {
      await mesh.node('tower').up();
      await mesh.linked();
    });

    it(
      'the page shows an unreachable machine',
      step(async () => {
        await mesh.node('tower').crash();
        await reads(card('tower')).toMatch(/^tower unreachable since \d\d:\d\d/);
      }),
    );

    it(
      'the page shows what doctor advises, ready to be copied',
      step(async () => {
        await reads(region('Health')).toMatch(/✕ tower, .* Copy/);
        await region('Health').getByRole('button', { name: 'Copy' }).first().click();
        await expect
          .poll(() => page.evaluate('navigator.clipboard.readText()'))
          .toContain('meshwork');
      }),
    );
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
      new RegExp(`^<img src=x .*31m copied back .*\\+<img src=x`),
    );
    expect(await page.locator('img').count()).toBe(0);
  });

  describe('with many jobs', () => {
    // These steps leave 5,000 jobs behind, and the last one dissolves the mesh.
    const step = stepsInOrder();
    afterAll(async () => {
      isSpoiled = true;
      await page.context().close();
    });

    const lane = (): Locator => page.getByRole('group', { name: 'Jobs of laptop' });

    it(
      'the page lets the failure in a batch stand out on the lane of its machine',
      step(async () => {
        const items = Array.from({ length: 100 }, (_, at) => String(at));
        await Promise.all([
          desk.run(['map', '--on', 'laptop', '--', 'test {} != 77', ':::', ...items], { cwd }),
          // A later step expects seconds of work, which the batch may not take on a fast machine.
          run('tower', 'sleep 1'),
        ]);
        for (let times = 0; times < 4; times++)
          await page.getByRole('button', { name: 'Zoom out' }).click();
        await expect
          .poll(() =>
            lane()
              .getByRole('link', { name: 'test 77 != 77: exit 1' })
              .or(lane().getByRole('button', { name: /\d\d jobs.* failed/ }))
              .count(),
          )
          .toBeGreaterThan(0);
      }),
    );

    it(
      'the page draws a batch as a few bars',
      step(async () => {
        expect(await lane().locator('.bar').count()).toBeLessThan(40);
      }),
    );

    it(
      'the page moves its time line when that is dragged',
      step(async () => {
        const line = page.getByRole('group', { name: /^Time line/ });
        const ticks = () => line.locator('.tick:not(:empty)').allInnerTexts();
        const before = await ticks();
        await line.hover({ position: { x: 300, y: 10 } });
        await page.mouse.down();
        await page.mouse.move(900, ((await line.boundingBox())?.y ?? 0) + 10, { steps: 3 });
        await page.mouse.up();
        await expect.poll(async () => (await ticks()).includes(before.at(-1) ?? '')).toBe(false);
      }),
    );

    it(
      'the page opens a job of a batch from its bar',
      step(async () => {
        await page.getByRole('button', { name: 'Back to now' }).click();
        await lane().getByRole('link', { name: 'test 77 != 77: exit 1' }).press('Enter');
        await reads(job()).toContain('Asked by a batch (map)');
        await closeJob();
      }),
    );

    it(
      "the page finds an agent's job on another node",
      step(async () => {
        const mcp = await McpSession.start(mesh.node('laptop').home, cwd);
        await mcp
          .call('offload_to', { command: 'echo from an agent', node_id: 'tower' })
          .finally(() => mcp.close());
        await page.getByRole('searchbox').fill('AGENT tower');
        await reads(region('Jobs')).toMatch(/^Jobs 1 job ✓ echo from an agent exit 0 tower shop/);
        await openJob('from an agent');
        await reads(job()).toContain('Asked by an agent (an MCP client) at laptop');
        await closeJob();
        await page.getByRole('searchbox').fill('');
      }),
    );

    it(
      'the page adds up the work done elsewhere',
      step(async () => {
        // Only heavy commands count, and a build is heavy however short it is.
        writeTree(cwd, { Makefile: 'all:\n\ttrue\n' });
        await desk.must(['run', '--on', 'tower', '--', 'make'], { cwd });
        await reads(region('What it brings')).toMatch(
          /heavy commands? in all projects .* Offloaded: [1-9].* tower .* commands?/,
        );
      }),
    );

    /** Adds 5,000 finished jobs to the journal of the desk, which must be down. */
    function addOldJobs({ local_node: self, mesh_id: id }: StatusJson): void {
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
    }

    it(
      'the page says that the daemon is gone until it is back',
      step(async () => {
        const status = await desk.status();
        await desk.down();
        await reads(page.getByRole('alert')).toContain('The daemon does not answer');
        addOldJobs(status);
        await desk.up();
        await reads(page.getByRole('alert')).toBe('');
      }),
    );

    it(
      'the page of another node counts the 5,000 old jobs of the desk, besides the batch',
      step(async () => {
        await page.context().close();
        await mesh.linked();
        page = await open(mesh.node('laptop'));
        await reads(region('Jobs').getByRole('status')).toMatch(/^5,1\d\d jobs$/);
      }),
    );

    it(
      'the page has only the rows in sight of 5,000 jobs',
      step(async () => {
        await page.evaluate(`(async () => {
          const list = document.querySelector('.job-list');
          list.scrollIntoView();
          for (let frame = 1; frame <= ${FRAMES}; frame++) {
            list.scrollTop = (list.scrollHeight * frame) / ${FRAMES};
            await new Promise(requestAnimationFrame);
          }
        })()`);
        await reads(region('Jobs').getByRole('link').last()).toContain('make old4999');
        // Ten rows are in sight, and eight more wait above them.
        expect(await region('Jobs').getByRole('link').count()).toBe(18);
      }),
    );

    it(
      'the page shows markup and escape sequences in the name of a machine as text',
      step(async () => {
        await reads(region('Jobs').getByRole('link').last()).toContain(
          `make old4999 exit 0 ${MARKUP}\\u001b[2J`,
        );
        expect(await page.locator('img').count()).toBe(0);
      }),
    );

    it(
      'the page lets keys move the focus to rows that are not in sight',
      step(async () => {
        await page.getByRole('group', { name: /^List of jobs/ }).press('Home');
        await page.keyboard.press('End');
        await reads(page.locator(':focus')).toContain('make old4999');
        // A page has ten rows.
        await page.keyboard.press('PageUp');
        await reads(page.locator(':focus')).toContain('make old4989');
      }),
    );

    it(
      'the page lives through a reload',
      step(async () => {
        const project = mesh.folder('customer-portal-frontend-v2');
        writeTree(project, { '.meshwork.toml': '' });
        await desk.run(['run', '--on', 'laptop', '--', 'true'], { cwd: project });
        await page.setViewportSize(PHONE);
        await page.reload();
        await reads(card('laptop')).toContain('this machine');
        await reads(region('What it brings')).toContain('heavy command');
      }),
    );

    it(
      'the page fits a phone',
      step(async () => {
        expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width);
      }),
    );

    it(
      'the page gives another browser nothing',
      step(async () => {
        const other = await browser.newPage();
        expect((await other.goto(page.url()))?.status()).toBe(403);
        await reads(other.locator('body')).toMatch(
          /^An address of `meshwork ui` lets one browser in/,
        );
      }),
    );

    it(
      'the page shows a mesh of one how to add a machine, with a token that works',
      step(async () => {
        const tower = mesh.node('tower');
        await page.context().close();
        await mesh.node('laptop').must(['leave']);
        await tower.must(['leave']);
        page = await open(tower);
        await reads(card('Add a machine')).toContain('meshwork add user@host');
        await page.getByRole('button', { name: 'Invite' }).click();
        await mesh.node('laptop').must(['join', await page.getByText(/^mw1/).innerText()]);
        await reads(card('laptop')).toMatch(/^laptop idle/);
      }),
    );
  });
});
