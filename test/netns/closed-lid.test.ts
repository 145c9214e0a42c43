/**
 * Work with Vite on another machine, also if the origin is frozen and cut off, as a laptop with a
 * closed lid.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { ifThere } from '../../src/platform/files/if-there.ts';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { lasted } from '../fixtures/lan-pair.ts';
import { until } from '../fixtures/until.ts';
import { sized } from '../fixtures/soak.ts';
import { writeTree, writeScript } from '../fixtures/temporary-folder.ts';
import { Tmux, VIM } from '../fixtures/tmux.ts';
import { CHROMIUM, startBrowser } from '../fixtures/browser.ts';
import { npmSettings } from '../fixtures/npm-settings.ts';
import { lacks } from '../fixtures/needs.ts';

/** A shorter sleep is noticed only if the test resets the link and lowers `jobs.reconnect_s`. */
const NOTICED_MS_MIN = 120_000;
const CLOSED_MS = sized(NOTICED_MS_MIN, 1000);
const IS_BRIEF = CLOSED_MS < NOTICED_MS_MIN;
const POLL = { timeout: 90_000, interval: 200 };
const source = (word: string): string => `document.body.textContent = '${word}';\n`;

const peer = new ForeignPeer({ hasLan: true });
const ports = async () => (await peer.node('desk').ask((api) => api.call('ports', {}))).ports;

// The tests share these, since it takes seconds to start a browser, and to install and send Vite.
let browser: Browser | undefined;
let project: string | undefined;
afterAll(() => browser?.close());

/** Short-lived processes may be gone by now. */
function signal(name: 'SIGSTOP' | 'SIGCONT', pids: readonly number[]): void {
  for (const pid of pids) ifThere(() => process.kill(pid, name), ['ESRCH']);
}

/** Whether the process has stopped or ended. */
function standsStill(pid: number): boolean {
  const status = ifThere(() => readFileSync(`/proc/${pid}/status`, 'utf8'), ['ENOENT', 'ESRCH']);
  return status === null || /^State:\s+[TZ]/m.test(status);
}

/**
 * Stops all processes of the desk. A bash that sees its child stop takes the terminal, and with it
 * the keys. It may see that until it stands still itself, which is some time after the signal. So
 * tmux and then bash stop first, and go on last.
 * @returns a function that lets them go on
 */
async function freezeDesk(): Promise<() => void> {
  const listed = execFileSync('ip', ['netns', 'pids', peer.lan.host(0).namespace], {
    encoding: 'utf8',
  });
  const pids = listed.trim().split('\n').map(Number);
  const nameOf = (pid: number): string | null =>
    ifThere(() => readFileSync(`/proc/${pid}/comm`, 'utf8'), ['ENOENT', 'ESRCH']);
  const terminals = pids.filter((pid) => nameOf(pid)?.startsWith('tmux'));
  const shells = pids.filter((pid) => nameOf(pid)?.startsWith('bash'));
  const others = pids.filter((pid) => !terminals.includes(pid) && !shells.includes(pid));

  for (const parents of [terminals, shells]) {
    signal('SIGSTOP', parents);
    await until('they stand still', () => parents.every(standsStill));
  }
  signal('SIGSTOP', others);
  return () => signal('SIGCONT', [...others, ...shells, ...terminals]);
}

function startBrowserAtDesk(): Promise<Browser> {
  const executablePath = join(peer.homes.desk, 'browser');
  writeScript(executablePath, `exec nsenter -t ${peer.node('desk').pid} --net ${CHROMIUM} "$@"`);
  return startBrowser(executablePath);
}

/** Opens the server's page, and waits until Vite can tell it of edits. */
async function openPage(): Promise<Page> {
  browser ??= await startBrowserAtDesk();
  const page = await browser.newPage();
  onTestFinished(() => page.close());
  const logged: string[] = [];
  page.on('console', (message) => logged.push(message.text()));
  await page.goto('http://localhost:5173', { timeout: 0 });
  await expect.poll(() => logged, POLL).toContain('[vite] connected.');
  await expect.poll(() => page.textContent('body'), POLL).toContain('first');
  return page;
}

function newProject(): string {
  const { version } = JSON.parse(readFileSync('node_modules/vite/package.json', 'utf8'));
  const root = peer.project({
    '.gitignore': 'node_modules\n',
    'package.json': JSON.stringify({
      name: 'app',
      type: 'module',
      devDependencies: { vite: version },
    }),
    'index.html': '<body></body><script type="module" src="/main.js"></script>',
    'note.txt': 'before\n',
  });
  const install = ['install', '--prefer-offline', '--no-audit', '--no-fund', '--ignore-scripts'];
  execFileSync('npm', install, { cwd: root, env: { ...process.env, ...npmSettings } });
  return root;
}

function projectWith(script: string): string {
  project ??= newProject();
  writeFileSync(join(project, 'main.js'), script);
  return project;
}

it.skipIf(lacks('chromium'))(
  'a page of `npx vite` there changes in the browser here when its source does',
  async () => {
    const hotSource = (word: string): string => `${source(word)}import.meta.hot.accept();\n`;
    const root = projectWith(hotSource('first'));
    const server = peer.start('desk', root, 'exec meshwork run --on tower -- npx vite 2>&1');
    onTestFinished(async () => {
      server.child.kill('SIGINT');
      await server.done;
      await until('the port is closed', async () => (await ports()).length === 0);
    });
    await until('the port has come here', () =>
      server.stdoutSoFar().includes('localhost:5173 leads to tower'),
    );
    const page = await openPage();
    expect(await page.textContent('body')).toBe('first');
    writeFileSync(join(root, 'main.js'), hotSource('second'));
    await expect.poll(() => page.textContent('body')).toBe('second');
  },
);

it.skipIf(lacks('chromium'))(
  "vim, Vite, its page in a browser and files go on after sleep, while a script's command ends and says why",
  async () => {
    const tower = peer.node('tower');
    if (IS_BRIEF) {
      await tower.down();
      writeFileSync(join(tower.home, 'config.toml'), '[jobs]\nreconnect_s = 1\n');
      await tower.up();
      await peer.linked();
    }
    const allJobs = async () => (await tower.ask((api) => api.call('jobs', { all: true }))).jobs;
    const earlier = (await allJobs()).map(({ job }) => job);
    writeTree(peer.homes.tower, { '.bashrc': "PS1='there$ '\n" });
    const root = projectWith(source('first'));
    const open = () => Tmux.open((line) => peer.type('desk', root, line));
    const editor = await open();
    const server = await open();
    server.enter('meshwork run --on tower --live -- npx vite');
    await expect.poll(ports, POLL).toMatchObject([{ port: 5173 }]);
    editor.enter('meshwork shell tower');
    await editor.shows(/there\$$/);
    editor.enter(`${VIM} note.txt`);
    await editor.shows(/^before\n~/);
    editor.enter(':s/before/unsaved/');
    await editor.shows(/^unsaved\n~/);
    const sleepingPage = await openPage();
    const requests: string[] = [];
    sleepingPage.on('request', (request) => requests.push(request.resourceType()));
    const line = "exec meshwork run --on tower --no-sync -- 'echo begun; exec sleep 900'";
    const script = peer.start('desk', peer.homes.desk, line, { timeoutMs: CLOSED_MS + 240_000 });
    await until('the script has begun', () => script.stdoutSoFar().includes('begun'));

    const closedAtMs = performance.now();
    const thaw = await freezeDesk();
    try {
      peer.lan.partition([peer.lan.host(0)]);
      // The tower would otherwise take 20 s to notice the silence.
      if (IS_BRIEF) peer.lan.resetConnections(peer.lan.host(1));
      const listed = async () => (await allJobs()).filter(({ job }) => !earlier.includes(job));
      await expect
        .poll(
          async () =>
            (await listed()).map(({ command, state }) => `${state} ${command}`).toSorted(),
          POLL,
        )
        .toEqual(['finished echo begun; exec sleep 900', 'running npx vite', 'running shell']);
      await lasted(closedAtMs, CLOSED_MS);
    } finally {
      peer.lan.heal();
      if (IS_BRIEF) peer.lan.resetConnections(peer.lan.host(0));
      thaw();
    }

    editor.enter(':s/$/ and after/ | w');
    await editor.shows(/^unsaved and after\n~/);
    await expect
      .poll(() => readFileSync(join(root, 'note.txt'), 'utf8'), POLL)
      .toBe('unsaved and after\n');
    expect(editor.screen).not.toContain('meshwork:');
    // The page reloads by itself once it reaches Vite again. An edit during that reload would go
    // unnoticed, so another page waits for the edit.
    await expect.poll(() => requests, POLL).toContain('document');
    const page = await openPage();
    writeFileSync(join(root, 'main.js'), source('second'));
    await expect.poll(() => page.textContent('body'), POLL).toContain('second');
    const ended = await script.done;
    expect(ended.code).toBe(125);
    expect(ended.stderr.toString()).toMatch(
      /desk was away for more than \d+ s, so tower ended the command.* jobs\.reconnect_s .*--background/,
    );
  },
  CLOSED_MS + 300_000,
);
