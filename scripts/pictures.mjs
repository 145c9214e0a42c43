// Makes the pictures of the manual, ui.png and terminal.svg:
// `node scripts/pictures.mjs docs [MINUTES]`. It needs Linux with two cores, a build, a C compiler,
// tmux and Chromium. Two nodes get a core each and run real builds and tests. Their curves show the
// last hour, so that is how long they work, unless MINUTES says otherwise.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import Anser from 'anser';
import { chromium } from 'playwright-core';
import { buildJob, testsProject } from './demo-project.mjs';
import { CLI_PATH, leaveCleanly, LoopbackMesh, runProgram } from './loopback-mesh.mjs';

const COLUMNS = 104;
const CELL_WIDTH_PX = 8.43;
const LINE_PX = 19;
const MARGIN_PX = 14;
const LINE_MS_MAX = 180_000;
const PAUSE_MS = 25_000;
const COLOURS = {
  red: '#f47067',
  green: '#57ab5a',
  yellow: '#c69026',
  blue: '#539bf5',
  cyan: '#39c5cf',
};

const [, , given, minutes = '60'] = process.argv;
if (given === undefined || !/^\d+$/.test(minutes))
  throw new Error('usage: node scripts/pictures.mjs FOLDER [MINUTES]');
const folder = resolve(given);
const mesh = new LoopbackMesh('meshwork-pictures-');
leaveCleanly(() => mesh.remove());

const home = join(mesh.folder, 'home');
const bin = join(mesh.folder, 'bin');
/** Without this shell's other variables, of which notices would tell. */
const env = {
  PATH: `${bin}:${process.env.PATH}`,
  HOME: home,
  LANG: 'C.UTF-8',
  MESHWORK_HOME: join(mesh.folder, 'desk'),
};

async function startMesh() {
  for (const path of [folder, home, bin]) mkdirSync(path, { recursive: true });
  writeFileSync(
    join(bin, 'meshwork'),
    `#!/bin/sh\nexec '${process.execPath}' '${CLI_PATH}' "$@"\n`,
    { mode: 0o755 },
  );
  for (const [core, name] of ['desk', 'tower'].entries())
    await mesh.start(name, {
      prefix: ['taskset', '-c', String(core)],
      config: 'slots = 2\n',
      environment: { HOME: home },
    });
  await mesh.pair('desk', 'tower');
  await mesh.linked();
}

/**
 * Types lines into a shell in tmux, each once the one before has ended.
 * @returns the screen, with its colour codes
 */
async function screenAfter(lines) {
  const tmux = (...words) =>
    execFileSync('tmux', ['-S', join(mesh.folder, 'tmux'), '-f', '/dev/null', ...words], {
      env,
      encoding: 'utf8',
    });
  const screen = () => tmux('capture-pane', '-p', '-e').trimEnd();
  const prompted = async (count) => {
    for (
      const untilMs = Date.now() + LINE_MS_MAX;
      (screen().match(/^\S*~\S*\$/gm) ?? []).length < count;
    ) {
      if (Date.now() > untilMs) throw new Error(`no prompt came:\n${screen()}`);
      await delay(500);
    }
  };
  tmux(
    'new-session',
    '-d',
    '-x',
    `${COLUMNS}`,
    '-y',
    '200',
    '-c',
    home,
    String.raw`PS1='\w$ ' exec bash --norc`,
  );
  try {
    for (const [at, line] of lines.entries()) {
      await prompted(at + 1);
      tmux('send-keys', line, 'Enter');
    }
    await prompted(lines.length + 1);
    return screen().split('\n').slice(0, -1).join('\n');
  } finally {
    tmux('kill-server');
  }
}

function svgOf(screen) {
  if (screen.includes(mesh.folder))
    throw new Error(`the terminal shows a path of this machine:\n${screen}`);
  const rows = [''];
  for (const { content, fg, decorations } of Anser.ansiToJson(screen, {
    use_classes: true,
    remove_empty: true,
  })) {
    const fill = decorations.includes('dim') ? '#909dab' : COLOURS[fg?.split('-').at(-1)];
    const style = `${fill ? ` fill="${fill}"` : ''}${decorations.includes('bold') ? ' font-weight="bold"' : ''}`;
    const [first, ...more] = content
      .split('\n')
      .map((text) => `<tspan${style}>${Anser.escapeForHtml(text)}</tspan>`);
    rows.push(rows.pop() + first, ...more);
  }
  const width = Math.ceil(COLUMNS * CELL_WIDTH_PX) + 2 * MARGIN_PX;
  const height = rows.length * LINE_PX + 2 * MARGIN_PX;
  const texts = rows.map(
    (row, at) =>
      `<text x="${MARGIN_PX}" y="${MARGIN_PX + 14 + at * LINE_PX}" xml:space="preserve">${row}</text>`,
  );
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">
<rect width="100%" height="100%" rx="8" fill="#1c2128"/>
<g font-family="Menlo, 'DejaVu Sans Mono', monospace" font-size="14" fill="#e6edf3">
${texts.join('\n')}
</g>
</svg>
`;
}

async function takePage() {
  const ui = spawn(process.execPath, [CLI_PATH, 'ui', '--print'], { env });
  const address = String(await once(ui.stdout, 'data')).trim();
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], {
    encoding: 'utf8',
  }).trim();
  const browser = await chromium.launch({ executablePath });
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    await page.goto(address);
    await page.getByRole('img', { name: 'Processor, last hour' }).nth(1).waitFor();
    // The curves of other nodes come a moment after the page.
    await delay(10_000);
    await page.screenshot({ path: join(folder, 'ui.png') });
  } finally {
    ui.kill();
    await browser.close();
  }
}

try {
  const untilMs = Date.now() + Number(minutes) * 60_000;
  await startMesh();
  const tests = await testsProject(home);
  // The demo's suite is over before a second node could help.
  writeFileSync(join(tests.cwd, 'settings.toml'), 'part_size = 600_000\n');
  const build = await buildJob(home, tests);
  // In a git work tree, products come home without `--out`.
  renameSync(join(build.cwd, '.meshworkignore'), join(build.cwd, '.gitignore'));
  writeFileSync(join(tests.cwd, '.gitignore'), 'node_modules\n');
  for (const { cwd } of [tests, build]) execFileSync('git', ['init', '-q'], { cwd });
  const typed = [
    'meshwork status',
    'cd primes && meshwork run --on tower -- make && ./primes',
    'cd ../goldbach && meshwork run --split -- npm test > test.log',
  ];
  // The nodes still report the load of their own start.
  await delay(PAUSE_MS);
  writeFileSync(join(folder, 'terminal.svg'), svgOf(await screenAfter(typed)));
  const work = [
    [build, 'run --on tower -- make -B'],
    [tests, 'run --local -- node --test test/part-11.test.js'],
    [tests, 'run --on tower -- npm test'],
    [build, 'run -- make -B'],
    [tests, 'run --split -- npm test'],
  ];
  for (let turn = 0; Date.now() < untilMs; turn++) {
    await delay(PAUSE_MS);
    const [{ cwd }, line] = work[turn % work.length];
    const { code, stderr } = await runProgram('meshwork', line.split(' '), {
      cwd,
      env,
      timeout: LINE_MS_MAX,
    });
    if (code !== 0) console.error(`\`${line}\` ended with ${code}: ${stderr}`);
  }
  await takePage();
  console.log(`The pictures are in ${folder}.`);
} finally {
  for (const problem of await mesh.remove()) console.error(problem);
}
