// Takes pictures of the page of `meshwork ui`, at 1,280 and 390 pixels, light and dark: `node scripts/pictures.mjs FOLDER`.
// It needs a build and Chromium. Three nodes on this machine run real jobs, but their load is made up.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { chromium } from 'playwright-core';
import { loadSources } from './load-sources.mjs';
import { CLI_PATH, leaveCleanly, LoopbackMesh, runProgram } from './loopback-mesh.mjs';

const MAKEFILE = `build:
\t@sleep 9
test:
\t@echo checked >> notes.txt; sleep 4; printf '\\033[32m✓\\033[0m 41 passed\\n\\033[31m✕ cart adds tax twice\\033[0m\\n'; exit 1
lint:
\t@sleep 5
docs:
\t@sleep 7
release bench e2e:
\t@sleep 300
%.o:
\t@sleep 0.1; test $* != part77
`;
const LOADS = { desk: [14, 38], laptop: [31, 52], tower: [96, 71] };

if (process.argv[2] === undefined) throw new Error('give the folder for the pictures');
const folder = resolve(process.argv[2]);
const mesh = new LoopbackMesh('meshwork-pictures-');
const project = join(mesh.folder, 'shop');
leaveCleanly(() => mesh.remove());

/** Without this shell's other variables, of which notices would tell. */
const env = { PATH: process.env.PATH, HOME: process.env.HOME, MESHWORK_HOME: join(mesh.folder, 'desk') };
const type = (line) => runProgram(process.execPath, [CLI_PATH, ...line.split(' ')], { cwd: project, env });

const { LoadHistory } = await loadSources('src/daemon/load-history.ts');

/** Gives a node an hour of load that leads up to its present one. */
function writeLoad(name, cpu, memory) {
  const jobs = join(mesh.folder, name, 'jobs');
  mkdirSync(jobs, { recursive: true, mode: 0o700 });
  const history = new LoadHistory(join(jobs, 'load'), console);
  for (let back = 360; back >= 0; back--) {
    const wave = Math.cos((back * cpu) / 3000) ** 4;
    const load = { cpu_percent: 3 + (cpu - 3) * wave, memory_percent: memory * (0.7 + 0.3 * wave) };
    history.note({ ...load, jobs_running: Math.round((wave * cpu) / 45) }, Date.now() - back * 10_000);
  }
  history.write();
}

async function work() {
  for (const [name, [cpu, memory]] of Object.entries(LOADS)) {
    const facts = { cpu_percent: cpu, memory_percent: memory, load_1m: 0.5, cores: 8 };
    writeLoad(name, cpu, memory);
    await mesh.start(name, { facts, config: `slots = ${name === 'tower' ? 2 : 4}\n` });
    if (name !== 'desk') await mesh.pair('desk', name);
  }
  await mesh.linked();
  mkdirSync(project);
  writeFileSync(join(project, 'Makefile'), MAKEFILE);
  writeFileSync(join(project, 'notes.txt'), 'The shop.\n');
  execFileSync('git', ['init', '-q'], { cwd: project });
  const parts = Array.from({ length: 300 }, (_, at) => `part${at}.o`).join(' ');
  await Promise.all(['--on tower -- make build', '--local -- make lint'].map((words) => type(`run ${words}`)));
  await Promise.all([type(`map -- make -s {} ::: ${parts}`), type('run --on tower -- make docs')]);
  await type('run --on laptop -- make -s test');
  for (const goal of ['release', 'bench', 'e2e']) await type(`run --background --on tower -- make ${goal}`);
  await type('run --on laptop -- make build');
}

async function takePictures(address) {
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  const browser = await chromium.launch({ executablePath });
  try {
    const page = await browser.newPage();
    await page.goto(address);
    await page.getByText('found nothing wrong').waitFor();
    for (const [width, height] of [
      [1280, 800],
      [390, 844],
    ]) {
      for (const colorScheme of ['light', 'dark']) {
        await page.setViewportSize({ width, height });
        await page.emulateMedia({ colorScheme });
        const take = (name, more) =>
          page.screenshot({ path: join(folder, `${name}-${width}-${colorScheme}.png`), ...more });
        await page.locator('.failures a', { hasText: 'make -s test' }).click();
        await page.getByText('+checked').waitFor();
        await take('job');
        await page.keyboard.press('Escape');
        await page.evaluate(() => document.activeElement.blur());
        await take('top');
        await take('page', { fullPage: true });
      }
    }
  } finally {
    await browser.close();
  }
}

try {
  await work();
  const ui = spawn(process.execPath, [CLI_PATH, 'ui', '--print'], { env });
  await takePictures(String(await once(ui.stdout, 'data')).trim()).finally(() => ui.kill());
  console.log(`The pictures are in ${folder}.`);
} finally {
  for (const problem of await mesh.remove()) console.error(problem);
}
