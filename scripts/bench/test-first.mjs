// What agents that work test-first on a busy machine wait for, and how much of their work leaves it.
// Most of their lines are red, and name a test that no node has ever passed.
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { CHECK, makeAgents, testFilesAt } from './agents.mjs';
import { bySsh } from './checkout.mjs';
import { LINKS } from './network.mjs';
import { check } from './programs.mjs';
import { writeFiles } from './projects.mjs';
import { mean, scaled, seconds, sum, verdict } from './report.mjs';
import { meshwork, runThere, untilCalm, whileBusy, withTestbed } from './testbed.mjs';
import { chooseTests, passedIn, VERSIONS } from './zod.mjs';

const FEATURES = 2;
/** By agent. The times differ, so that the agents do not move in step. */
const THINKING_MS = [1500, 2500];
const LEFT_SHARE_MIN = 0.9;
const FOLDER = 'src/features';
/** The three versions of a feature's function. Only the last one passes its test. */
const BODIES = ['0', 'a - b', 'a + b'];

const CASES = [
  { title: '1, beside an endless loop', count: 1, loops: 1 },
  { title: '2, beside two', count: 2, loops: 2 },
];

async function outputHere({ here }, cwd, words) {
  const program = here.start(words, { cwd });
  await program.ended;
  return program.stdout + program.stderr;
}

/** The ways to run a line in `cwd`. Each returns the line's output, also if it is red. */
const WAYS = {
  plain: outputHere,
  auto: (bed, cwd, words) => outputHere(bed, cwd, meshwork('run', '--auto', '--', ...words)),
  ssh: (bed, cwd, words) => bySsh(bed, cwd, `NO_COLOR=1 ${words.join(' ')} 2>&1 || true`),
};

/**
 * Lines for vitest's config. With them, each run notes its node and its processor time in `ledger`,
 * so the count of runs does not rest on what meshwork says. In proc(5), the fields 14 to 17 of `stat`
 * have the ticks of a process and of its children. They are the 12th to 15th behind its name.
 */
const notingRunsIn = (ledger) => `import { appendFileSync, readFileSync } from 'node:fs';
process.on('exit', () => {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ');
  const run = { home: process.env.MESHWORK_HOME, ticks: fields.slice(11, 15).map(Number) };
  appendFileSync(${JSON.stringify(ledger)}, JSON.stringify(run) + '\\n');
});
`;

const testOf = (name) => `import { expect, test } from 'vitest';
import * as z from 'zod/mini';
import { add } from './${name}.js';
test('${name}', () => expect(z.number().parse(add(1, 2))).toBe(3));
`;

class TestFirstAgent {
  #features = 0;

  /** @param agent as `makeAgents` gives it */
  constructor({ bed, root, tests }, thinkingMs, scale) {
    this.bed = bed;
    this.root = root;
    this.tests = tests;
    this.thinkingMs = thinkingMs * scale;
    this.ledger = `${root}.runs`;
    chooseTests(root, [...testFilesAt(scale), `${FOLDER}/*.test.ts`]);
    appendFileSync(join(root, 'vitest.config.js'), notingRunsIn(this.ledger));
  }

  /**
   * Thinks, and runs a line whose output has to fit `isExpected`.
   * @returns the wait, whether the line ran twice, and the place and ticks of the run that counted
   */
  async #runLine(way, words, isExpected) {
    await delay(this.thinkingMs);
    writeFileSync(this.ledger, '');
    const began = performance.now();
    const printed = await way(this.bed, this.root, words);
    const waitedMs = performance.now() - began;
    check(isExpected(printed), `${words.join(' ')} has another result than it should: ${printed}`);

    const runs = readFileSync(this.ledger, 'utf8').trim().split('\n');
    const { home, ticks } = JSON.parse(runs.at(-1));
    const hasLeft = home === this.bed.path('there');
    return { waitedMs, ranTwice: runs.length > 1, hasLeft, ticks: sum(ticks) };
  }

  /**
   * Runs a new test until it is green, and then the suite. The feature is removed afterwards, so
   * that each way meets a suite of the same size.
   * @returns the four lines
   */
  async buildFeature(way) {
    const name = `feature-${++this.#features}`;
    const file = `${FOLDER}/${name}.test.ts`;
    writeFiles(this.root, [[file, testOf(name)]]);

    const lines = [];
    for (const body of BODIES) {
      writeFiles(this.root, [[`${FOLDER}/${name}.ts`, `export const add = (a, b) => ${body};\n`]]);
      const summary = body === BODIES.at(-1) ? /Tests +1 passed/ : /Tests +1 failed/;
      const words = [...CHECK, '--', file, '-t', name];
      lines.push(await this.#runLine(way, words, (printed) => summary.test(printed)));
    }
    lines.push(await this.#runLine(way, CHECK, (printed) => passedIn(printed) === this.tests + 1));

    rmSync(join(this.root, FOLDER), { recursive: true });
    return lines;
  }
}

/** @returns the lines of all agents, by the name of their way */
async function measureCase(bed, agents, loops, scale) {
  const lines = { plain: [], auto: [], ssh: [] };
  for (let feature = 0; feature < scaled(FEATURES, scale); feature++) {
    for (const [name, way] of Object.entries(WAYS)) {
      // Otherwise meshwork would place its first lines by the load of the way before. A trial may
      // run on a machine that is never calm.
      if (way === WAYS.auto && scale === 1) await untilCalm(bed.mesh);
      const built = await whileBusy(bed.here, loops, () =>
        Promise.all(agents.map((agent) => agent.buildFeature(way))),
      );
      lines[name].push(...built.flat());
    }
  }
  return lines;
}

function rowOf(title, { plain, auto, ssh }) {
  const waitOf = (lines) => mean(lines.map(({ waitedMs }) => waitedMs));
  const cellOf = (lines) =>
    `${seconds(waitOf(lines))}, ${(waitOf(lines) / waitOf(plain)).toFixed(2)} ×`;
  const ticksOf = (lines) => sum(lines.map(({ ticks }) => ticks));

  const twice = auto.filter(({ ranTwice }) => ranTwice).length;
  const leftShare = ticksOf(auto.filter(({ hasLeft }) => hasLeft)) / ticksOf(auto);
  return [
    title,
    seconds(waitOf(plain)),
    cellOf(auto),
    cellOf(ssh),
    `${twice} of ${auto.length}; ${verdict('none', twice === 0)}`,
    `${leftShare.toFixed(2)}; ${verdict(`≥ ${LEFT_SHARE_MIN}`, leftShare >= LEFT_SHARE_MIN)}`,
  ];
}

async function measure(bed, scale) {
  const agents = (await makeAgents(bed, THINKING_MS.length, scale)).map(
    (agent, at) => new TestFirstAgent(agent, THINKING_MS[at], scale),
  );
  for (const { root } of agents) await bed.here.run(runThere(...CHECK), { cwd: root });

  const rows = [];
  for (const { title, count, loops } of CASES)
    rows.push(rowOf(title, await measureCase(bed, agents.slice(0, count), loops, scale)));
  return rows;
}

export const testFirst = {
  needs: ['git', 'npm', 'rsync'],
  table: {
    title: 'Agents that work test-first',
    about:
      `Each agent builds ${FEATURES} features in its own work tree of zod ${VERSIONS.zod}. It runs a new test by \`${CHECK.join(' ')} -- FILE -t NAME\`, which is red twice and then green, ` +
      'and then the whole suite. The suite has passed on the other node before, and the link is Wi-Fi. With ssh and rsync, every line goes there. ' +
      "The mean wait for a line. A try that did not count is no part of the tests' processor time.",
    columns: [
      'agents',
      'without a mesh',
      '`run --auto`',
      'ssh and rsync',
      'lines that ran twice',
      'share of processor time that left',
    ],
  },
  measure: ({ scale }) => withTestbed(LINKS.wifi, (bed) => measure(bed, scale)),
};
