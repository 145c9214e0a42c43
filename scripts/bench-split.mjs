// Measures `run --split` with the tests that the zod package ships, on two nodes that have one core each.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { connectDaemon } from './bench-api.mjs';
import { table } from './bench-report.mjs';
import { CHECKOUT, CLI_PATH, runProgram } from './loopback-mesh.mjs';

/** In each direction, about as over Wi-Fi. */
const DELAY_MS = 3;
const RUN_MS_MAX = 20 * 60_000;
/** The targets hold for suites of this length. On a fast machine, the files are copied until it is reached. */
const SUITE_MS_MIN = 60_000;
const COPIES_MAX = 4;
const TARGETS = { first: 0.65, later: 0.56, halfSpeed: 0.74 };
/** The package ships neither what these tests import nor the files of its repository. */
const NEEDS_MORE = /from "(?:@|recheck|ts-morph|esbuild|node:(?:fs|path|url|v8|vm)|path)/;
const CONFIG = `import { resolve } from 'node:path';
const entry = (find, replacement) => ({ find, replacement: resolve('src', replacement) });
export default { resolve: { alias: [entry(/^zod$/, 'index.ts'), entry(/^zod\\/(.*)$/, '$1/index.ts')] }, test: { include: FILES } };
`;

/** The first two cores that this process may use. */
function twoCores() {
  const [, list] = /Cpus_allowed_list:\s*(\S+)/.exec(readFileSync('/proc/self/status', 'utf8'));
  return list.split(',').flatMap((range) => {
    const [from, to = from] = range.split('-').map(Number);
    return to > from ? [from, from + 1] : [from];
  });
}

async function installSuite(cwd, env, scale) {
  const { zod, vitest } = JSON.parse(readFileSync(join(CHECKOUT, 'package.json'), 'utf8')).devDependencies;
  const manifest = { type: 'module', scripts: { test: 'vitest run' }, devDependencies: { zod, vitest } };
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(manifest));
  writeFileSync(join(cwd, '.gitignore'), 'node_modules\n');
  await runProgram('git', ['init', '--quiet'], { cwd });
  const installed = await runProgram('npm', ['install', '--no-audit', '--no-fund'], { cwd, env, timeout: RUN_MS_MAX });
  if (installed.code !== 0) throw new Error(`npm install ended with ${installed.code}: ${installed.stderr}`);
  cpSync(join(cwd, 'node_modules/zod/src'), join(cwd, 'src'), { recursive: true });
  const all = readdirSync(join(cwd, 'src'), { recursive: true })
    .map((path) => `src/${path}`)
    .filter((path) => path.endsWith('.test.ts') && !NEEDS_MORE.test(readFileSync(join(cwd, path), 'utf8')));
  const files = all.toSorted().filter((_, at) => at % Math.round(1 / scale) === 0);
  const chosen = [];
  /** Adds the files to the suite, from the second call on as copies. @returns what the suite is then */
  return () => {
    const copy = chosen.length / files.length;
    for (const file of files) {
      chosen.push(copy === 0 ? file : file.replace(/\.test\.ts$/, `.${copy}.test.ts`));
      if (copy > 0) cpSync(join(cwd, file), join(cwd, chosen.at(-1)));
    }
    writeFileSync(join(cwd, 'vitest.config.js'), CONFIG.replace('FILES', JSON.stringify(chosen)));
    return `${files.length} test files of zod ${zod}${copy === 0 ? '' : `, each ${copy + 1} times`}, with vitest ${vitest}`;
  };
}

/** Leads connections to a port of this machine, and holds all bytes back for DELAY_MS. */
async function startRelay(port) {
  const relay = { bytes: 0, sockets: new Set() };
  const forward = (from, to) => {
    relay.sockets.add(from.setNoDelay());
    from.on('data', (bytes) => {
      relay.bytes += bytes.length;
      setTimeout(() => to.write(bytes), DELAY_MS);
    });
    // An error closes the socket, too.
    from.on('error', () => undefined).on('close', () => setTimeout(() => to.destroy(), DELAY_MS));
  };
  const server = createServer((near) => {
    const far = connect(port, '127.0.0.1');
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = () => {
    for (const socket of relay.sockets) socket.destroy();
    server.close();
  };
  return Object.assign(relay, { address: `127.0.0.1:${server.address().port}`, close });
}

async function startPair(mesh, cores) {
  await mesh.start('desk', { core: cores[0] });
  await mesh.start('tower', { core: cores[1] });
  await mesh.pair('desk', 'tower');
  await mesh.linked();
  const tower = (await mesh.status('desk')).nodes.find(({ name }) => name === 'tower');
  const relay = await startRelay(Number(tower.addresses[0].split(':').at(-1)));
  const api = await connectDaemon(join(mesh.homes.get('desk'), 'control.sock'));
  await api.call('reach', { node: tower.id, peers: [relay.address] }).finally(() => api.close());
  await mesh.linked();
  return relay;
}

/** Runs `use` while a loop takes half of a core. */
async function atHalfSpeed(core, use) {
  const loop = `for (const end = Date.now() + ${RUN_MS_MAX}; Date.now() < end && process.ppid === ${process.pid}; );`;
  const child = spawn('taskset', ['-c', String(core), process.execPath, '-e', loop], { stdio: 'ignore' });
  try {
    return await use();
  } finally {
    child.kill();
  }
}

/** @param options.environmentOf gives the environment of programs, once the nodes run */
export async function splitSection({ mesh, environmentOf, step, scale }) {
  const cores = twoCores();
  if (cores.length < 2) return { rows: [['a split suite: not measured, since that takes two cores']] };
  const cwd = join(mesh.folder, 'suite');
  step('installing a public suite');
  const addFiles = await installSuite(cwd, process.env, scale);
  const relay = await startPair(mesh, cores);
  const timed = async (core, ...words) => {
    const began = performance.now();
    const options = { cwd, env: { ...environmentOf(mesh), NO_COLOR: '1' }, timeout: RUN_MS_MAX };
    const ran = await runProgram('taskset', ['-c', String(core), ...words], options);
    return { ...ran, ms: performance.now() - began };
  };
  const meshwork = (...words) => timed(cores[0], process.execPath, CLI_PATH, 'run', ...words);
  try {
    let suite, whole;
    for (let copies = 0; copies < COPIES_MAX && (whole?.ms ?? 0) < SUITE_MS_MIN * scale; copies++) {
      suite = addFiles();
      step(`whole: ${suite}`);
      whole = await timed(cores[0], 'npm', 'test');
    }
    step('sending the suite to the other node');
    const sent = await meshwork('--on', 'tower', '--', 'npx', 'vitest', '--version');
    if (sent.code !== 0 || relay.bytes < 1e6)
      throw new Error(`the files did not take the delayed link: ${sent.stderr}`);
    const passed = Number(/Tests .*?(\d+) passed/.exec(whole.stdout)?.[1]);
    const split = async (title) => {
      step(title);
      const { stdout, code, ms } = await meshwork('--split', '--json', '--', 'npm', 'test');
      const { tests, parts, notices } = JSON.parse(stdout);
      if (code !== whole.code || tests?.passed !== passed)
        throw new Error(
          `exit ${whole.code} with ${passed} passed, but split exit ${code}: ${JSON.stringify({ notices, tests })}`,
        );
      const sizes = parts.map(
        ({ node, units, duration_ms: took }) => `${node} ${units} in ${(took / 1000).toFixed(1)} s`,
      );
      return { title, ms, parts: sizes.join(', ') };
    };
    const shards = async (title) => {
      step(title);
      const both = await Promise.all([1, 2].map((n) => timed(cores[n - 1], 'npm', 'test', '--', `--shard=${n}/2`)));
      return { title, ms: Math.max(...both.map(({ ms }) => ms)) };
    };
    const rows = [
      { title: 'whole, here', ms: whole.ms },
      { ...(await split('`--split`, first run')), target: TARGETS.first },
      { ...(await split('`--split`, later run')), target: TARGETS.later },
      await shards('two of `--shard`, started by hand'),
      ...(await atHalfSpeed(cores[1], async () => [
        await split('one node at half speed: `--split`, which does not know that yet'),
        { ...(await split('one node at half speed: `--split`, later run')), target: TARGETS.halfSpeed },
        await shards('one node at half speed: `--shard`'),
      ])),
    ];
    const cellsOf = ({ title, ms, target, parts }) => {
      const share = ms / whole.ms;
      const verdict = target === undefined ? '' : `≤ ${target} ×: ${share <= target ? 'met' : '**missed**'}`;
      return [title, `${(ms / 1000).toFixed(1)} s`, `${share.toFixed(2)} ×`, verdict, parts];
    };
    const about = `${suite}. Each of two nodes has one core, and the files. Their link takes ${2 * DELAY_MS} ms there and back.`;
    const figures = table(['run', 'time', 'of whole', 'target', 'files in each part'], rows.map(cellsOf));
    return { lines: ['## A split suite', '', about, '', ...figures, ''] };
  } finally {
    relay.close();
    for (const name of mesh.homes.keys()) await mesh.cliOrFail(name, 'down');
  }
}
