// Measures `run --split` with the tests that the zod package ships.
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { halveSpeed } from './half-speed.mjs';
import { LINKS } from './network.mjs';
import { check } from './programs.mjs';
import { everyNth, seconds, verdict } from './report.mjs';
import { meshwork, runThere, untilCalm, withTestbed } from './testbed.mjs';
import { chooseTests, installZod, passedIn, testFilesIn, VERSIONS } from './zod.mjs';

/**
 * The targets hold for suites of this length. On a fast machine, the files are copied until it is
 * reached.
 */
const SUITE_MS_MIN = 60_000;
const COPIES_MAX = 4;
const TARGETS = { first: 0.65, later: 0.56, surprise: 0.85, halfSpeed: 0.74 };

async function installSuite(programs, cwd, scale) {
  await installZod(programs, cwd);
  await programs.run(['git', 'init', '--quiet'], { cwd });
  const files = everyNth(testFilesIn(cwd), 1 / scale);
  const chosen = [];
  /**
   * Adds the files to the suite, from the second call on as copies.
   * @returns what the suite is then
   */
  return () => {
    const copy = chosen.length / files.length;
    for (const file of files) {
      chosen.push(copy === 0 ? file : file.replace(/\.test\.ts$/, `.${copy}.test.ts`));
      if (copy > 0) cpSync(join(cwd, file), join(cwd, chosen.at(-1)));
    }
    chooseTests(cwd, chosen);
    return `${files.length} test files of zod ${VERSIONS.zod}${copy === 0 ? '' : `, each ${copy + 1} times`}, with vitest ${VERSIONS.vitest}`;
  };
}

const passedOf = ({ stdout }) => passedIn(stdout);

async function measure({ here, there, path, programs, mesh }, scale) {
  const cwd = path('suite');
  const addFiles = await installSuite(programs, cwd, scale);
  const timed = async (host, ...words) => {
    const began = performance.now();
    const program = host.start(words, { cwd });
    const code = await program.ended;
    return { code, stdout: program.stdout, ms: performance.now() - began };
  };
  let suite, whole;
  for (let copies = 0; copies < COPIES_MAX && (whole?.ms ?? 0) < SUITE_MS_MIN * scale; copies++) {
    suite = addFiles();
    whole = await timed(here, 'npm', 'test');
  }
  await here.run(runThere('npx', 'vitest', '--version'), { cwd });
  const row = (title, ms, target, parts) => {
    const share = ms / whole.ms;
    return [
      title,
      seconds(ms),
      `${share.toFixed(2)} ×`,
      target && verdict(`≤ ${target} ×`, share <= target),
      parts,
    ];
  };
  const bySplit = async (title, target) => {
    // A split run plans differently for a node that still reports the load of the run before.
    await untilCalm(mesh, scale);
    const { stdout, code, ms } = await timed(
      here,
      ...meshwork('run', '--split', '--json', '--', 'npm', 'test'),
    );
    const { tests, parts, notices } = JSON.parse(stdout);
    const fault = `exit ${whole.code} with ${passedOf(whole)} passed, but split exit ${code}: ${JSON.stringify({ notices, tests })}`;
    check(code === whole.code && tests?.passed === passedOf(whole), fault);
    const sizes = parts.map(
      ({ node, units, duration_ms: took }) => `${node} ${units} in ${seconds(took)}`,
    );
    return row(title, ms, target, sizes.join(', '));
  };
  const byShards = async (title) => {
    const both = await Promise.all(
      [here, there].map((host, at) => timed(host, 'npm', 'test', '--', `--shard=${at + 1}/2`)),
    );
    check(
      passedOf(both[0]) + passedOf(both[1]) === passedOf(whole),
      'the shards passed other tests than the whole',
    );
    return row(title, Math.max(...both.map(({ ms }) => ms)));
  };
  const rows = [
    row('whole, here', whole.ms, undefined, suite),
    await bySplit('`--split`, first run', TARGETS.first),
    await bySplit('`--split`, later run', TARGETS.later),
    await byShards('two of `--shard`, started by hand'),
  ];
  const restoreSpeed = halveSpeed(there);
  try {
    return [
      ...rows,
      await bySplit(
        'one node at half speed: `--split`, which does not know that yet',
        TARGETS.surprise,
      ),
      await bySplit('one node at half speed: `--split`, later run', TARGETS.halfSpeed),
    ];
  } finally {
    restoreSpeed();
  }
}

export const split = {
  needs: ['git', 'npm'],
  table: {
    title: 'A split suite',
    about: 'On Wi-Fi, one run each. Both nodes have the files already.',
    columns: ['run', 'time', 'of whole', 'target', 'files in each part'],
  },
  measure: ({ scale }) => withTestbed(LINKS.wifi, (bed) => measure(bed, scale)),
};
