// How long coding agents wait for their checks if nobody names a node. Each agent thinks, edits and
// checks in a work tree of its own, and all sit at `here`.
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { bySsh } from './checkout.mjs';
import { LINKS } from './network.mjs';
import { check } from './programs.mjs';
import { git, GIT_ENVIRONMENT, makeRepository } from './projects.mjs';
import { figure, mean, median, scaled, seconds, sum, verdict } from './report.mjs';
import { meshwork, runThere, untilCalm, whileBusy, withTestbed } from './testbed.mjs';
import { handOver } from './turns.mjs';
import { chooseTests, installZod, passedIn, VERSIONS } from './zod.mjs';

/** A trial makes each of these samples shorter, but takes as many. */
const ROUNDS = 5;
const TURNS = 3;
/** The highest ratio of the wait with `--auto` to the wait with an assignment by hand. */
const OF_BY_HAND_MAX = 1.05;
export const CHECK = ['npm', 'test'];
const TEST_FILES = ['string', 'number', 'object', 'checks', 'codec'].map(
  (name) => `src/v4/mini/tests/${name}.test.ts`,
);
export const testFilesAt = (scale) => TEST_FILES.slice(0, scaled(TEST_FILES.length, scale));
/**
 * How long each agent thinks before each of its edits. The times differ, so that the agents do not
 * move in step, and they are the same for all three ways. Each round shifts their order by one.
 */
const THINKING_MS = [
  [2000, 4000, 3000],
  [3500, 2000, 3500],
  [2500, 3000, 3500],
  [4000, 3000, 2000],
];

/** By hand, the first `thereByHand` agents are sent to the other node, which evens the load. */
const CASES = [
  { title: '1, beside an endless loop', count: 1, loops: 1, thereByHand: 1 },
  { title: '2', count: 2, loops: 0, thereByHand: 1 },
  { title: '4', count: 4, loops: 0, thereByHand: 2 },
];

/** The ways to run a check in `cwd`. Each returns the check's output. */
export const WAYS = {
  plain: ({ here }, cwd) => here.run(CHECK, { cwd }),
  auto: ({ here }, cwd) => here.run(meshwork('run', '--auto', '--', ...CHECK), { cwd }),
  ssh: (bed, cwd) => bySsh(bed, cwd, CHECK.join(' ')),
};

/** A job has the MESHWORK_HOME of the node that runs it. */
const PRINTS_NODE = 'console.log(`at ${process.env.MESHWORK_HOME}.`);\n';

class Agent {
  /** How many of its checks meshwork has run on the other node. */
  checksThere = 0;

  /** @param tests how many tests the work tree has */
  constructor(bed, root, tests) {
    this.bed = bed;
    this.root = root;
    this.tests = tests;
  }

  /**
   * Each edit adds a test, so the number of passed tests proves that the check has seen it.
   * @returns how long the check took
   */
  async editAndCheck(way) {
    this.tests += 1;
    appendFileSync(join(this.root, TEST_FILES[0]), `test("edit ${this.tests}", () => {});\n`);

    const began = performance.now();
    const printed = await way(this.bed, this.root);
    const waitedMs = performance.now() - began;
    check(passedIn(printed) === this.tests, `${this.tests} tests should pass, but: ${printed}`);
    if (printed.includes(`at ${this.bed.path('there')}.`)) this.checksThere += 1;
    return waitedMs;
  }

  /** @returns how long each check took */
  async work(way, thinkingMs) {
    const waits = [];
    for (const ms of thinkingMs) {
      await delay(ms);
      waits.push(await this.editAndCheck(way));
    }
    return waits;
  }
}

/** Every work tree has been sent once by meshwork and by rsync: first commands have their own table. */
export async function makeAgents(bed, count, scale) {
  const { here, path, programs } = bed;
  const project = path('zod');
  await installZod(programs, project);
  chooseTests(project, testFilesAt(scale));
  appendFileSync(join(project, TEST_FILES[0]), PRINTS_NODE);
  await makeRepository(here, project, []);
  const tests = passedIn(await WAYS.plain(bed, project));

  const agents = [];
  for (let at = 0; at < count; at++) {
    const root = path(`agent-${at}`);
    await here.run(git('worktree', 'add', '--quiet', root), { cwd: project, env: GIT_ENVIRONMENT });
    await here.run(['cp', '-R', join(project, 'node_modules'), root]);
    await here.run(runThere('true'), { cwd: root });
    await bySsh(bed, root, 'true');
    agents.push(new Agent(bed, root, tests));
  }
  return agents;
}

function thinkingOf(agentAt, round, scale) {
  const times = THINKING_MS[agentAt];
  const timeOf = (_, turn) => times[(round + turn) % times.length] * scale;
  return Array.from({ length: scaled(TURNS, scale) }, timeOf);
}

/** @returns the median of the mean waits: without a mesh, with `--auto`, and by hand */
async function measureCase(bed, agents, { loops, thereByHand }, scale) {
  const contenders = [
    () => WAYS.plain,
    () => WAYS.auto,
    (at) => (at < thereByHand ? WAYS.ssh : WAYS.plain),
  ];
  const means = contenders.map(() => []);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [index, wayOf] of contenders.entries()) {
      // Otherwise meshwork would place its first checks by the load of the way before.
      if (wayOf() === WAYS.auto) await untilCalm(bed.mesh, scale);
      const waits = await whileBusy(bed.here, loops, () =>
        Promise.all(agents.map((agent, at) => agent.work(wayOf(at), thinkingOf(at, round, scale)))),
      );
      means[index].push(mean(waits.flat()));
    }
    await handOver();
  }
  return means.map(median);
}

async function measure(bed, scale) {
  const agents = await makeAgents(bed, THINKING_MS.length, scale);
  const rows = [];
  for (const oneCase of CASES) {
    for (const agent of agents) agent.checksThere = 0;
    const [plain, auto, byHand] = await measureCase(
      bed,
      agents.slice(0, oneCase.count),
      oneCase,
      scale,
    );
    const cellOf = (ms) => figure(ms, `${seconds(ms)}, ${(ms / plain).toFixed(2)} ×`);
    const ratio = auto / byHand;
    const checks = ROUNDS * scaled(TURNS, scale) * oneCase.count;
    const sent = `${sum(agents.map(({ checksThere }) => checksThere))} of ${checks}`;
    rows.push([
      oneCase.title,
      figure(plain, seconds(plain)),
      cellOf(auto),
      cellOf(byHand),
      figure(ratio, `${ratio.toFixed(2)} ×`),
      verdict(`≤ ${OF_BY_HAND_MAX} ×`, ratio <= OF_BY_HAND_MAX),
      sent,
    ]);
  }
  return rows;
}

export const agents = {
  needs: ['git', 'npm', 'rsync'],
  table: {
    title: 'Agents for whom nobody names a node',
    about:
      `Each agent thinks for 2 to 4 s, adds a test, and runs \`${CHECK.join(' ')}\`, ${TURNS} times, in its own work tree of zod ${VERSIONS.zod}. ` +
      `That runs ${TEST_FILES.length} test files with vitest ${VERSIONS.vitest}. The link is Wi-Fi. By hand, half of the agents, or the only one, ` +
      `use rsync, ssh and rsync back over an open connection. The mean wait for a check, as medians of ${ROUNDS}.`,
    columns: [
      'agents',
      'without a mesh',
      '`run --auto`',
      'ssh and rsync, by hand',
      '`--auto` of by hand',
      'target',
      'checks sent by `--auto`',
    ],
  },
  measure: ({ scale }) => withTestbed(LINKS.wifi, (bed) => measure(bed, scale)),
};
