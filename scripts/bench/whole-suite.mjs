// One agent's whole suite by `cluster_bash` on two idle machines, in a project whose user has run
// `meshwork init` and pressed Enter at each question.
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { bySsh } from './checkout.mjs';
import { LINKS } from './network.mjs';
import * as networkx from './networkx.mjs';
import { check, inTurns } from './programs.mjs';
import { makeRepository } from './projects.mjs';
import { comparison, duration, everyNth, figure, scaled } from './report.mjs';
import { runWithDefaults } from './terminal.mjs';
import { meshwork, openSession, untilCalm, withMesh, withTestbed } from './testbed.mjs';
import { handOver, measuredBuild } from './turns.mjs';
import * as zod from './zod.mjs';

const ROUNDS = 3;
/** The highest ratio to ssh and rsync, for a suite that takes so long by them. */
const TARGET = { ratio: 0.6, fromMs: 15_000, toMs: 60_000 };
/** Without this, `cluster_bash` would return before a long suite has ended. */
const WAIT_S = 240;
/** So many of zod's test files, of which every third is taken, need about 20 s. */
const ZOD_FILES = 42;

/**
 * Each round adds a test, so the number of passed tests proves that a run has seen the edit.
 * @param suite has the test files, the `line` that runs them, `testOf(name)` and `passedIn(output)`
 */
async function measureSuite(bed, cwd, { title, files, line, testOf, passedIn }, scale) {
  await makeRepository(bed.here, cwd, []);
  await untilCalm(bed.mesh, scale);
  const screen = await runWithDefaults(bed, meshwork('init'), cwd);
  console.error(`… init has shown:\n${screen}`);
  // `init` has run the suite here, so the count needs no further run.
  let tests = Number(/(\d+) passed/.exec(screen)?.[1]);
  check(tests > 0, `init has not run \`${line}\``);
  await bySsh(bed, cwd, 'true');
  const session = await openSession(bed, cwd);
  await handOver();

  const checkCount = (printed) =>
    check(passedIn(printed) === tests, `${tests} tests should pass, but: ${printed}`);
  const places = [];
  const byClusterBash = {
    async prepare(round) {
      tests += 1;
      appendFileSync(join(cwd, files[0]), testOf(`edit_${round}`));
      await untilCalm(bed.mesh, scale);
    },
    run: () => session.call('cluster_bash', { command: line, cwd, wait_s: WAIT_S }),
    verify(_, run) {
      check(run.return_code === 0, `\`${line}\` by MCP gave ${JSON.stringify(run)}`);
      checkCount(run.stdout);
      // Only the result of a split run has `tests`.
      places.push(run.tests === undefined ? run.executed_on : 'split');
    },
  };
  const bySshAndRsync = {
    run: () => bySsh(bed, cwd, `PATH='${bed.there.env.PATH}' NO_COLOR=1 ${line}`),
    verify: (_, printed) => checkCount(printed),
  };

  // ssh takes long, and no build changes it, so one series of it serves both builds.
  const contenders = measuredBuild().isOther ? [byClusterBash] : [byClusterBash, bySshAndRsync];
  const [ours, theirs] = await inTurns({ rounds: scaled(ROUNDS, scale) }, contenders);
  if (theirs === undefined)
    return [[title, figure(ours, `${duration(ours)}: ${places.join(', ')}`)]];

  const hasTarget = theirs >= TARGET.fromMs && theirs <= TARGET.toMs;
  const cells = comparison(ours, theirs, hasTarget ? TARGET.ratio : undefined);
  return [[`${tests} tests in ${files.length} files of ${title}`, ...cells, places.join(', ')]];
}

async function measureZod(bed, scale) {
  const cwd = bed.path('zod');
  await zod.installZod(bed.programs, cwd);
  const files = everyNth(zod.testFilesIn(cwd), 3).slice(0, scaled(ZOD_FILES, scale));
  zod.chooseTests(cwd, files);
  const suite = {
    title: `zod ${zod.VERSIONS.zod}, with vitest ${zod.VERSIONS.vitest}`,
    files,
    line: 'npm test',
    testOf: (name) => `test("${name}", () => {});\n`,
    passedIn: zod.passedIn,
  };
  return measureSuite(bed, cwd, suite, scale);
}

function measureNetworkx(bed, prefix, scale) {
  const cwd = bed.path('networkx');
  const files = everyNth(networkx.copyNetworkx(prefix, cwd), 1 / scale);
  networkx.chooseTests(cwd, files);
  const suite = {
    title: `networkx ${networkx.VERSIONS.networkx}, with pytest ${networkx.VERSIONS.pytest}`,
    files,
    line: 'pytest',
    testOf: (name) => `\n\ndef test_${name}():\n    pass\n`,
    passedIn: networkx.passedIn,
  };
  return measureSuite(bed, cwd, suite, scale);
}

const table = {
  title: 'A whole suite',
  about:
    'On Wi-Fi, between idle nodes. `init` has run at a terminal, with Enter for each answer. Then an agent adds a test, and runs the suite ' +
    `by \`cluster_bash\`. Beside it: rsync, ssh and rsync back, over an open connection. Medians of ${ROUNDS}. ` +
    `The target holds for suites of ${TARGET.fromMs / 1000} to ${TARGET.toMs / 1000} s.`,
  columns: ['suite', 'meshwork', 'ssh and rsync', 'ratio', 'target', 'how each run went'],
};

export const vitestSuite = {
  needs: ['git', 'npm', 'rsync'],
  table,
  measure: ({ scale }) => withTestbed(LINKS.wifi, (bed) => measureZod(bed, scale)),
};

export const pytestSuite = {
  needs: ['git', 'micromamba', 'rsync'],
  table,
  // The nodes of the testbed need pytest in their PATH from the start.
  measure: ({ scale }) =>
    withMesh(async ({ folder }, programs) => {
      const { prefix, env } = await networkx.fetchNetworkx(programs, folder);
      return withTestbed({ ...LINKS.wifi, env }, (bed) => measureNetworkx(bed, prefix, scale));
    }),
};
