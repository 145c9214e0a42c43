// How people and agents work: an edit and a short command in a project with node_modules, and
// minutes of thought between two commands. The project is a copy of this checkout.
import { setTimeout as delay } from 'node:timers/promises';
import { checkDependenciesArrived, copyCheckout, editAndRun } from './checkout.mjs';
import { daemonPids, memoryMib, processorMs } from './daemon-costs.mjs';
import { LINKS } from './network.mjs';
import { check, inTurns } from './programs.mjs';
import {
  comparison,
  duration,
  mebibytes,
  median,
  milliseconds,
  scaled,
  verdict,
} from './report.mjs';
import { meshwork, withTestbed } from './testbed.mjs';
import { pause } from './turns.mjs';

const ROUNDS = 3;
const ROUNDS_IN_A_LOOP = 7;
const WARM_UPS = 9;
const SHORT_PAUSE_MS = 130_000;
const LONG_PAUSE_MS = 20 * 60_000;
const AFTER_RESTART_MS = 5000;
/** The highest ratios to ssh and rsync. */
const TARGETS = { loop: 0.5, pause: 0.6, restart: 1.5 };
const MAC_TARGETS = { loop: 1, pause: 1 };
const IDLE_BUILD_EXTRA_MS_MAX = 150;
const IN_USE_MIB_MAX = 200;

/**
 * The two contenders for a build that has nothing to do: through automatic routing, and plainly.
 */
function idleBuild({ here }, cwd) {
  return [meshwork('run', '--auto', '--', 'make'), ['make']].map((words) => ({
    run: () => here.run(words, { cwd }),
    verify: (_, printed) => check(printed.includes('is up to date'), `make printed ${printed}`),
  }));
}

/** One project on one testbed, with the times that were taken in it so far. */
class Desk {
  times = { loop: [], shortPause: [], longPause: [], restart: [], afterRestart: [], idleBuild: [] };

  constructor(bed, root) {
    this.bed = bed;
    this.root = root;
  }

  static async open(bed) {
    const desk = new Desk(bed, await copyCheckout(bed, 'project'));
    await inTurns({ rounds: WARM_UPS }, desk.#editAndRun);
    await checkDependenciesArrived(bed, desk.root);
    return desk;
  }

  async timeLoop(scale) {
    const rounds = scaled(ROUNDS_IN_A_LOOP, scale);
    this.times.loop.push(await inTurns({ rounds }, this.#editAndRun));
    // By these runs meshwork learns how long the build takes.
    await inTurns({ rounds: ROUNDS }, idleBuild(this.bed, this.root));
  }

  get #editAndRun() {
    return editAndRun(this.bed, () => this.root);
  }

  async timeCommand(row) {
    this.times[row].push(await inTurns({ rounds: 1 }, this.#editAndRun));
  }

  async timeIdleBuild() {
    this.times.idleBuild.push(await inTurns({ rounds: 1 }, idleBuild(this.bed, this.root)));
  }

  /** The medians of both contenders. */
  mediansOf(row) {
    return [0, 1].map((contender) => median(this.times[row].map((pair) => pair[contender])));
  }
}

/** @returns how long the pause took, and the share of a core that the busiest daemon had in it */
async function costsOfPause(pids, pausing) {
  const beganMs = performance.now();
  const msBefore = pids.map(processorMs);
  await pausing();
  const usedMs = Math.max(...pids.map((pid, at) => processorMs(pid) - msBefore[at]));
  const pausedMs = performance.now() - beganMs;
  return { minutes: Math.round(pausedMs / 60_000), idleShare: usedMs / pausedMs };
}

/**
 * Both desks share each pause.
 * @returns what a daemon on Linux took of the machine during the long one
 */
async function workWithPauses(linux, mac, { scale, fillPause }) {
  const pids = await daemonPids(linux.bed.mesh);
  const costs = await costsOfPause(pids, () => fillPause(LONG_PAUSE_MS * scale));
  const idleMib = Math.max(...pids.map(memoryMib));
  for (const desk of [linux, mac]) await desk.timeCommand('longPause');
  for (const desk of [linux, mac]) await desk.timeLoop(scale);
  // From the next pause on, the daemons of other parts would lower the PSS.
  const mib = Math.max(idleMib, ...pids.map(memoryMib));

  const rounds = scaled(ROUNDS, scale);
  for (let round = 0; round < rounds; round++) {
    await pause(SHORT_PAUSE_MS * scale);
    await linux.timeIdleBuild();
    for (const desk of [linux, mac]) await desk.timeCommand('shortPause');
  }

  for (let round = 0; round < rounds; round++) {
    for (const desk of [linux, mac]) {
      await desk.bed.restartDaemons();
      await desk.timeCommand('restart');
      await desk.bed.restartDaemons();
      await delay(AFTER_RESTART_MS);
      await desk.timeCommand('afterRestart');
    }
  }
  return { ...costs, mib };
}

function rowsOf(system, desk, targets, { minutes }) {
  return [
    [
      system,
      'straight after the last command',
      ...comparison(...desk.mediansOf('loop'), targets.loop),
    ],
    ['', 'after 130 s', ...comparison(...desk.mediansOf('shortPause'), targets.pause)],
    ['', `after ${minutes} minutes`, ...comparison(...desk.mediansOf('longPause'), targets.pause)],
    [
      '',
      'straight after a restart of both daemons',
      ...comparison(...desk.mediansOf('restart'), targets.restart),
    ],
    [
      '',
      '5 s after such a restart',
      ...comparison(...desk.mediansOf('afterRestart'), targets.restart),
    ],
  ];
}

function costRowsOf(linux, { mib, minutes, idleShare }) {
  const [routedMs, plainMs] = linux.mediansOf('idleBuild');
  const extra = verdict(
    `≤ ${IDLE_BUILD_EXTRA_MS_MAX} ms more`,
    routedMs - plainMs <= IDLE_BUILD_EXTRA_MS_MAX,
  );
  const memory = verdict(`≤ ${IN_USE_MIB_MAX} MiB`, mib <= IN_USE_MIB_MAX);
  return [
    [
      'Linux',
      '`run --auto -- make` with nothing to do, after 130 s',
      duration(routedMs),
      `make: ${milliseconds(plainMs)}`,
      '',
      extra,
    ],
    ['', 'memory of a daemon and its runner (PSS)', mebibytes(mib), '', '', memory],
    [
      '',
      `their processor time during the ${minutes} minutes`,
      `${(100 * idleShare).toFixed(2)} % of a core`,
    ],
  ];
}

async function measure(options) {
  return withTestbed(LINKS.wifi, (linuxBed) =>
    withTestbed({ ...LINKS.wifi, isMac: true }, async (macBed) => {
      const linux = await Desk.open(linuxBed);
      const mac = await Desk.open(macBed);
      const costs = await workWithPauses(linux, mac, options);
      return [
        ...rowsOf('Linux', linux, TARGETS, costs),
        ...rowsOf('imitated Macs', mac, MAC_TARGETS, costs),
        ...costRowsOf(linux, costs),
      ];
    }),
  );
}

export const shortCommand = {
  needs: ['git', 'make', 'perl', 'rsync'],
  table: {
    title: 'An edit and a short command',
    about:
      "In a copy of meshwork's checkout with its node_modules, over Wi-Fi. Beside it: rsync, ssh and rsync back, over an " +
      `open connection. Medians of ${ROUNDS_IN_A_LOOP} in the loop and of ${ROUNDS} elsewhere; the long pause is made once, ` +
      'while other parts of the bench keep the machine busy.',
    columns: ['nodes', 'when', 'meshwork', 'ssh and rsync', 'ratio', 'target'],
  },
  measure,
};
