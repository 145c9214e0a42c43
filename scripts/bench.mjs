// Measures the product on this machine, beside ssh, rsync, GNU parallel and make, and writes docs/measurements.md.
//
//     npm run bench                                     everything
//     npm run bench -- --only targets                   the four figures that are judged, in about a minute
//     npm run bench -- --only build --only growth       these parts; prints their rows and leaves the page alone
//     npm run bench -- --only sync --scale 0.02         the same with small trees, for a trial
//
// Linux only: memory and CPU time are read from /proc. Figures, not tests: it fails only where it cannot measure.
import { readFileSync, writeFileSync } from 'node:fs';
import { cpus, loadavg, release, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { setTimeout as delay } from 'node:timers/promises';
import { connectDaemon, onPeer, PEER, runJob, spawned } from './bench-api.mjs';
import { BATCH_ROUNDS, batchRows } from './bench-batch.mjs';
import { buildRows } from './bench-build.mjs';
import { growthSection, measureGrowth } from './bench-growth.mjs';
import { installedRows } from './bench-installed.mjs';
import { both, ms, table } from './bench-report.mjs';
import { splitSection } from './bench-split.mjs';
import { LocalSsh } from './bench-ssh.mjs';
import { cpuPercent, inTurns, MIB, treeOf } from './bench-stats.mjs';
import { measureSync, sizesOf, syncSection } from './bench-sync.mjs';
import { targetsSection } from './bench-targets.mjs';
import { measureView } from './bench-view.mjs';
import { CHECKOUT, CLI_PATH, leaveCleanly, LoopbackMesh } from './loopback-mesh.mjs';

// Such variables slow every start of Node.js, which would flatter all that is compared with `node -e 0`.
const UNSET = ['NODE_EXTRA_CA_CERTS', 'NODE_OPTIONS'];

const DISPATCHES = 200;
const PROGRAM_STARTS = 20;
/** In its first minute V8 compiles what a daemon uses, and collects garbage. */
const SETTLE_MS = 40_000;
const IDLE_MS = 30_000;
const PAGE = join(CHECKOUT, 'docs/measurements.md');
/** The bench keeps the text of the page from this line on. */
const BY_HAND = '<!-- The rest of this page is written by hand: `npm run bench` keeps it. -->';

/**
 * The parts in the order in which they are measured: idle daemons before they have worked. Each returns
 * rows of the first table, or a section of its own.
 */
const PARTS = {
  targets,
  idle: idleRows,
  sync: filesSection,
  installed: async () => ({ rows: await installedRows((await threeNodes()).mesh, step) }),
  dispatch: dispatchRows,
  batch: mapRows,
  view: viewRows,
  build: async () => ({ rows: await buildRows((await threeNodes()).mesh, step, sizes.scale) }),
  split: () => splitSection({ mesh: newMesh(), environmentOf: programEnvironment, step, scale: sizes.scale }),
  growth: async () => growthSection(await measureGrowth(newMesh(), step, sizes.scale < 1 ? 2 : undefined)),
};

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: Object.keys(PARTS) },
    /** Shrinks trees and builds, for a trial. */
    scale: { type: 'string', default: '1' },
  },
});
const unknown = flags.only.find((name) => !Object.hasOwn(PARTS, name));
if (process.platform !== 'linux' || unknown !== undefined) {
  const parts = Object.keys(PARTS).join(', ');
  console.error(
    `scripts/bench.mjs: ${unknown === undefined ? 'reads /proc and so needs Linux' : `there is no part ${unknown}: give ${parts}`}`,
  );
  process.exit(1);
}
const sizes = sizesOf(Number(flags.scale));
const isWhole = sizes.scale === 1 && Object.keys(PARTS).every((name) => flags.only.includes(name));

/** The machine's load before the bench. On a busy machine, all figures are worse. */
const [loadAtStart = 0] = loadavg();
const step = (text) => console.error(`… ${text}`);

const programEnvironment = (mesh) =>
  Object.fromEntries(Object.entries(mesh.environmentOf('desk')).filter(([name]) => !UNSET.includes(name)));

/** Has nodes of its own, since the next part needs daemons that have not worked. */
async function targets() {
  const { mesh, groups, api } = await startNodes(newMesh(), true);
  api.close();
  const [env, ssh] = [programEnvironment(mesh), await localSsh(mesh)];
  const section = await targetsSection({ folder: mesh.folder, env, groups, ssh, step, scale: sizes.scale });
  for (const name of mesh.homes.keys()) await mesh.cliOrFail(name, 'down');
  return section;
}

async function idleRows() {
  const { groups } = await threeNodes();
  const busiest = async () => Math.max(...(await cpuPercent(groups, IDLE_MS)));
  step(`idling for ${(SETTLE_MS + 2 * IDLE_MS) / 1000} s`);
  const first = await busiest();
  await delay(SETTLE_MS);
  const cpu = await busiest();
  return {
    rows: [
      ['idle daemon and runner, busiest of 3 nodes', `${cpu.toFixed(2)} % of a core`],
      ['… in the first half minute after their start', `${first.toFixed(2)} % of a core`],
    ],
  };
}

async function filesSection() {
  const { mesh, api, groups } = await threeNodes();
  const submit = async (cwd, line = 'true') => (await runJob(api, line, onPeer, cwd, {})).ranAt;
  const daemons = [groups[0], groups[2]];
  return syncSection(
    await measureSync({ folder: mesh.folder, submit, groups: daemons, ssh: await localSsh(mesh), sizes, step }),
  );
}

async function dispatchRows() {
  const { mesh, api } = await threeNodes();
  const ssh = await localSsh(mesh);
  step('dispatch and status');
  const overSsh = ssh === null ? [] : [() => spawned('ssh', ssh.mastered('true'))];
  const [local, peer, status, mastered] = await inTurns(DISPATCHES, 20, [
    () => spawned('bash', ['-c', 'true']),
    () => runJob(api, 'true', onPeer, mesh.folder),
    () => api.call('status', {}),
    ...overSsh,
  ]);
  step('whole programs');
  const env = programEnvironment(mesh);
  const program = (...args) => spawned.bind(null, process.execPath, args, env, mesh.folder);
  const [node, cliStatus, version] = await inTurns(PROGRAM_STARTS, 2, [
    program('-e', '0'),
    program(CLI_PATH, 'status'),
    program(CLI_PATH, '--version'),
  ]);
  const sshRow = (title, value) => (value === undefined ? [] : [[title, ...both(value)]]);
  return {
    rows: [
      ['local spawn of `bash -c true`', ...both(local)],
      ['`true` on a peer, one client connection', ...both(peer)],
      ...sshRow('`ssh HOST true`, ControlMaster', mastered),
      ['status of 3 nodes through the socket', ...both(status)],
      ['`node -e 0`', ...both(node)],
      ['`meshwork status`, the whole program', ...both(cliStatus)],
      ['`meshwork --version`', ...both(version)],
    ],
  };
}

async function mapRows() {
  const { mesh } = await threeNodes();
  return { rows: await batchRows({ folder: mesh.folder, env: programEnvironment(mesh), step, scale: sizes.scale }) };
}

async function viewRows() {
  const { mesh } = await threeNodes();
  step('a view of the project');
  const view = await measureView(mesh.folder);
  if (typeof view === 'string') return { rows: [[`a view of the project at its own path: ${view}`]] };
  return { rows: [['to see the project at its own path, added to a spawn', ms(view)]] };
}

function pageOf(results, sshReason) {
  const processor = cpus()[0]?.model ?? 'unknown processor';
  const machine = `${cpus().length} cores (${processor}), ${Math.round(totalmem() / MIB / 1024)} GiB, Linux ${release()}, Node.js ${process.versions.node}, load ${loadAtStart.toFixed(1)} before`;
  return [
    '# Measurements',
    '',
    `${new Date().toISOString().slice(0, 10)}, ${machine}. Written by`,
    '',
    '```',
    'npm run bench',
    '```',
    '',
    'Three nodes and all clients on one machine, over loopback, so that they share its cores. Times are from the request to',
    'the complete result, one after the other unless said otherwise, and in turns with what they are compared with',
    `(${DISPATCHES} dispatches, ${PROGRAM_STARTS} program starts, ${BATCH_ROUNDS} batches, ${IDLE_MS / 1000} s of idling with mDNS on). Idle memory is the`,
    'PSS, in which processes share the pages that they have in common. The local spawn is measured in the small',
    'process of the bench itself. The shell that sshd starts reads no start files here, which flatters ssh where they are',
    `slow. ${UNSET.join(' and ')} are unset wherever whole programs are timed.`,
    '',
    ...reportOf(results, sshReason),
  ].join('\n');
}

/** The rows of these parts, in a table for all that have no section of their own. */
function reportOf(results, sshReason) {
  const plain = results.filter(({ lines }) => lines === undefined).flatMap(({ rows }) => rows);
  return [
    ...(plain.length === 0 ? [] : [...table(['what', 'p50', 'p95'], plain), '']),
    ...(sshReason === null ? [] : [`Not compared with ssh: ${sshReason}.`, '']),
    ...results.flatMap(({ lines = [] }) => lines),
  ];
}

const meshes = [];
function newMesh() {
  const mesh = new LoopbackMesh('mw-bench-');
  meshes.push(mesh);
  return mesh;
}

let nodes = null;
/** Starts what most parts share when the first of them needs it. */
const threeNodes = () => (nodes ??= startNodes(newMesh(), flags.only.includes('idle')));

async function startNodes(mesh, mdns) {
  step('starting three nodes');
  for (const name of ['desk', 'laptop', PEER]) await mesh.start(name, { mdns });
  for (const name of ['laptop', PEER]) await mesh.pair('desk', name);
  await mesh.linked();
  const groups = [];
  for (const name of mesh.homes.keys()) groups.push(treeOf((await mesh.status(name)).daemon_pid));
  return { mesh, groups, api: await connectDaemon(join(mesh.homes.get('desk'), 'control.sock')) };
}

const ssh = new LocalSsh();
let sshStart = null;
/** @returns {Promise<LocalSsh | null>} null if there is no ssh to compare with */
async function localSsh(mesh) {
  sshStart ??= ssh.start(mesh.folder);
  return (await sshStart) === null ? ssh : null;
}

async function measure() {
  const results = [];
  for (const [name, part] of Object.entries(PARTS)) if (flags.only.includes(name)) results.push(await part());
  return { results, sshReason: await sshStart };
}

let cleaning = null;
const cleanUp = async () => {
  await ssh.stop();
  if (nodes !== null)
    await nodes.then(
      ({ api }) => api.close(),
      () => undefined,
    );
  return (await Promise.all(meshes.map((mesh) => mesh.remove()))).flat();
};
const cleanOnce = () => (cleaning ??= cleanUp());
const leaving = leaveCleanly(cleanOnce);
try {
  const { results, sshReason } = await measure();
  if (isWhole) {
    const page = pageOf(results, sshReason);
    const [, byHand = ''] = readFileSync(PAGE, 'utf8').split(BY_HAND);
    writeFileSync(PAGE, `${page}\n${BY_HAND}${byHand}`);
    console.log(page);
  } else console.log(reportOf(results, sshReason).join('\n'));
} catch (error) {
  if (!leaving()) console.error(error);
  process.exitCode = 1;
}
for (const problem of await cleanOnce()) {
  console.error(`scripts/bench.mjs: ${problem}`);
  process.exitCode = 1;
}
