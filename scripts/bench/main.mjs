// Measures meshwork over links with delay, beside ssh, rsync, GNU parallel and distcc, and prints
// Markdown tables.
//
//     npm run bench                                        everything
//     npm run bench -- --skip short-command --skip split   all but these parts
//     npm run bench -- --only streams --link far           one part, on one link
//     npm run bench -- --only first-sync --scale 0.02      a trial with small trees, short pauses and few repeats
//     npm run bench -- --beside ../old/dist/cli.js         in turns with another build
//
// With --beside, each part runs twice, on two testbeds, and the runs take turns after each round.
//
// It needs Linux and two cores. A missed target is only reported: it fails if it cannot measure, or
// a command did not do its work. The other parts are measured all the same. Its files take up to
// 7 GiB. They lie on a disk, as projects do: below /var/tmp, unless TMPDIR names another folder.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cpus, loadavg, release, tmpdir, totalmem } from 'node:os';
import { basename, isAbsolute, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { CLI_PATH, leaveCleanly } from '../loopback-mesh.mjs';
import { agents } from './agents.mjs';
import { builds } from './builds.mjs';
import { cluster } from './cluster.mjs';
import { dailyCommands } from './daily-commands.mjs';
import { estimates } from './estimates.mjs';
import { firstCommand, firstOnMacs, sessions } from './first-command.mjs';
import { idleMemory } from './idle-memory.mjs';
import { idleMesh } from './idle-mesh.mjs';
import { firstSync, insert, unchanged } from './large-projects.mjs';
import { liveJob } from './live-job.mjs';
import { LINKS, linkKind } from './network.mjs';
import { overhead } from './overhead.mjs';
import { CORES, SEARCH_PATH } from './programs.mjs';
import { rowsBeside, seconds, table } from './report.mjs';
import { roundTrips } from './round-trips.mjs';
import { shortCommand } from './short-command.mjs';
import { slowLink } from './slow-link.mjs';
import { smallProject } from './small-project.mjs';
import { split } from './split.mjs';
import { streams } from './streams.mjs';
import { testFirst } from './test-first.mjs';
import { abandonTestbeds } from './testbed.mjs';
import { pause, takingTurns, withEachBuild } from './turns.mjs';
import { unequal } from './unequal.mjs';
import { usualProject } from './usual-project.mjs';
import { pytestSuite, vitestSuite } from './whole-suite.mjs';

/**
 * Each part names its table, and the programs and folders that it needs. `measure(options)` returns
 * its rows.
 *
 * These run first, and alone: they depend on the machine's load, or read the PSS, and other daemons
 * would change both.
 */
const ALONE = {
  agents,
  'test-first': testFirst,
  'vitest-suite': vitestSuite,
  'pytest-suite': pytestSuite,
  sessions,
  'idle-memory': idleMemory,
  'idle-mesh': idleMesh,
  'usual-project': usualProject,
  overhead,
  unequal,
};
/** These spend most of their time in pauses, which they share. The first one has a long pause. */
const PAUSING = { 'short-command': shortCommand, 'live-job': liveJob, unchanged };
/** These fill the pauses, one after the other. The longest come first, so no pause is much overrun. */
const FILLING = {
  split,
  builds,
  'first-sync': firstSync,
  insert,
  'first-command': firstCommand,
  'first-on-macs': firstOnMacs,
  'daily-commands': dailyCommands,
  cluster,
  trips: roundTrips,
  streams,
  estimates,
  'slow-link': slowLink,
  'small-project': smallProject,
};
const PARTS = { ...ALONE, ...PAUSING, ...FILLING };

/** Debian's package of each program that is not named like it. */
const PACKAGES = {
  cc: 'gcc',
  distccd: 'distcc',
  ip: 'iproute2',
  munged: 'munge',
  ninja: 'ninja-build',
  srun: 'slurm-client',
  ssh: 'openssh-client',
  sshd: 'openssh-server',
};

function fail(message) {
  console.error(`npm run bench: ${message}`);
  process.exit(1);
}

function readOptions() {
  const list = (all) => ({ type: 'string', multiple: true, default: all });
  const options = {
    only: list(Object.keys(PARTS)),
    skip: list([]),
    link: list(Object.keys(LINKS)),
    scale: { type: 'string', default: '1' },
    beside: { type: 'string' },
  };
  const { only, skip, link, scale, beside } = parseArgs({ options }).values;
  const check = (what, names, known) => {
    const unknown = names.find((name) => !Object.hasOwn(known, name));
    if (unknown !== undefined)
      throw new Error(`there is no ${what} ${unknown}: give ${Object.keys(known).join(', ')}`);
  };
  check('part', [...only, ...skip], PARTS);
  check('link', link, LINKS);
  if (!(Number(scale) > 0 && Number(scale) <= 1))
    throw new Error(`--scale is above 0 and at most 1, not ${scale}`);
  if (beside !== undefined && !existsSync(beside))
    throw new Error(`there is no ${beside}: give --beside the dist/cli.js of another build`);
  return {
    names: Object.keys(PARTS).filter((name) => only.includes(name) && !skip.includes(name)),
    links: link.map((name) => LINKS[name]),
    scale: Number(scale),
    beside: beside === undefined ? null : resolve(beside),
  };
}

function checkMachine(names) {
  if (tmpdir().startsWith('/dev/'))
    fail('no view shows a project below /dev, so builds would stay there: set another TMPDIR');
  if (process.platform !== 'linux' || CORES.length < 2) fail('it needs Linux and two cores');
  const needed = [
    'ssh',
    'sshd',
    ...linkKind().needs,
    ...names.flatMap((name) => PARTS[name].needs),
  ];
  const isProgram = (name) =>
    spawnSync('/bin/sh', ['-c', `command -v ${name}`], { env: { PATH: SEARCH_PATH } }).status === 0;
  const isThere = (name) => (isAbsolute(name) ? existsSync(name) : isProgram(name));
  const missing = [...new Set(needed)].filter((name) => !isThere(name));
  if (missing.join() === 'micromamba')
    fail('micromamba not found. Install it from conda-forge, or give --skip pytest-suite');
  const packages = [
    ...new Set(
      missing
        .filter((name) => name !== 'micromamba')
        .map((name) => PACKAGES[name] ?? basename(name)),
    ),
  ];
  if (missing.length > 0)
    fail(`${missing.join(', ')} not found. On Debian: apt-get install ${packages.join(' ')}`);
}

const fileSystemOf = (folder) =>
  spawnSync('findmnt', ['-no', 'FSTYPE', '--target', folder], { encoding: 'utf8' }).stdout?.trim();

function introduction({ scale, beside }) {
  const machine = [
    new Date().toISOString().slice(0, 10),
    `${cpus().length} cores (${cpus()[0].model})`,
    `${Math.round(totalmem() / 2 ** 30)} GiB`,
    `Linux ${release()}`,
    `Node.js ${process.versions.node}`,
    `load ${loadavg()[0].toFixed(1)} before`,
    `files on ${fileSystemOf(tmpdir())}`,
  ];
  const trial = scale === 1 ? '' : `\n**A trial** at ${scale} of the real sizes.`;
  const brackets =
    beside === null
      ? ''
      : `\nIn brackets: the figure of ${beside}, and the change from it. A change of a peer's figure is noise. ` +
        'While two builds take turns, they share the pages of Node.js, which lowers the PSS of both.';
  return `${machine.join(', ')}.\nTwo nodes have a core each. The link between them is ${linkKind().description}.${trial}${brackets}`;
}

// On many systems /tmp is kept in memory.
process.env.TMPDIR ??= '/var/tmp';

let options;
try {
  options = readOptions();
} catch (error) {
  fail(error.message);
}
checkMachine(options.names);
const isLeaving = leaveCleanly(abandonTestbeds);
// An error that no part waits for, as in a timer, must not end the parts that are still to come.
process.on('uncaughtException', (error) => reportFailure(error.stack));
console.log(introduction(options));

function reportFailure(text) {
  if (isLeaving()) return;
  console.error(`npm run bench: ${text}`);
  process.exitCode = 1;
}

async function rowsOf(part) {
  if (options.beside === null) return part.measure({ ...options, fillPause });
  const work = () => part.measure({ ...options, fillPause: pause });
  return rowsBeside(...(await withEachBuild([CLI_PATH, options.beside], work)));
}

let shown = null;
/** Prints the part's table as soon as it has one, or else says why it has none. */
async function measure(name) {
  if (isLeaving()) return;
  const began = performance.now();
  try {
    const rows = await rowsOf(PARTS[name]);
    console.log(table(PARTS[name].table, rows, PARTS[name].table !== shown));
    shown = PARTS[name].table;
    console.error(`… ${name} took ${seconds(performance.now() - began)}`);
  } catch (error) {
    reportFailure(`${name} was not measured: ${error.message}`);
  }
}

const chosenOf = (parts) => options.names.filter((name) => Object.hasOwn(parts, name));
const filling = chosenOf(FILLING);

/** Lets at least `ms` pass, and measures other parts meanwhile. */
async function fillPause(ms) {
  const endMs = performance.now() + ms;
  while (filling.length > 0 && performance.now() < endMs) await measure(filling.shift());

  const leftMs = endMs - performance.now();
  if (leftMs <= 0 || isLeaving()) return;
  console.error(`… pausing for ${Math.round(leftMs / 1000)} s`);
  await delay(leftMs);
}

/** What the long pause has left over fills the short ones. */
async function measureTheRest() {
  while (filling.length > 0) {
    await takingTurns(async () => {
      const name = filling.shift();
      if (name !== undefined) await measure(name);
    });
  }
}

if (options.beside === null) {
  for (const name of chosenOf(ALONE)) await measure(name);
  const pausing = chosenOf(PAUSING).map((name) => takingTurns(() => measure(name)));
  await Promise.all([...pausing, measureTheRest()]);
} else {
  // The turns go to the two builds, so no part fills another's pause.
  for (const name of options.names) await measure(name);
}
