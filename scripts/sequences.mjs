// Runs a range of the random sequences of test/e2e/rounds-random.test.ts, or with --installs those of
// rounds-random-installs.test.ts, and prints those that fail with their steps:
//   node scripts/sequences.mjs [--installs] FIRST COUNT [MESHES]
// A sequence mostly waits for rounds, so several meshes run at once. They can't share one: a
// sequence kills its daemons.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const MESHES_PER_CORE = 1.5;
/** The line in which vitest says how a sequence has ended. */
const OUTCOME = /^ *([✓×]) .*MESHWORK_SEED=(\d+)/;
const PROGRESS_EVERY = 25;

const words = process.argv.slice(2);
const file = `test/e2e/rounds-random${words.includes('--installs') ? '-installs' : ''}.test.ts`;
const vitest = ['node_modules/vitest/vitest.mjs', 'run', file, '--project=e2e'];
const [first, count, meshes = Math.ceil(availableParallelism() * MESHES_PER_CORE)] = words
  .filter((word) => word !== '--installs')
  .map(Number);
if (![first, count, meshes].every((number) => Number.isSafeInteger(number) && number > 0)) {
  console.error(
    'usage: node scripts/sequences.mjs [--installs] FIRST COUNT [MESHES], with whole numbers above 0',
  );
  process.exit(2);
}
process.chdir(fileURLToPath(new URL('..', import.meta.url)));
if (process.env.MESHWORK_TEST_BUILT !== '1')
  execFileSync(process.execPath, ['scripts/build.mjs'], { stdio: 'inherit' });

const beganMs = performance.now();
const failed = [];
let passed = 0;

function printProgress() {
  const seconds = ((performance.now() - beganMs) / 1000).toFixed(0);
  const seeds = failed.length === 0 ? '' : ` (${failed.toSorted((a, b) => a - b).join(' ')})`;
  console.log(`${passed} passed, ${failed.length} failed${seeds} of ${count}, in ${seconds} s`);
}

/** Passes on all that vitest says, except the lines of sequences that have passed. */
function onLine(line) {
  const [, mark, seed] = OUTCOME.exec(line) ?? [];
  if (mark === '✓') passed += 1;
  else if (line.trim() !== '') console.log(line);
  if (mark === '×') failed.push(Number(seed));
  if (mark !== undefined && (passed + failed.length) % PROGRESS_EVERY === 0) printProgress();
}

/**
 * Runs the seeds from `from` up to, but without, `to` on one mesh.
 * @returns whether vitest found all well
 */
async function runSeeds(from, to) {
  if (from === to) return true;
  const seeds = {
    MESHWORK_SEED: '',
    MESHWORK_FIRST_SEED: String(from),
    MESHWORK_SEEDS: String(to - from),
  };
  const env = { ...process.env, ...seeds, MESHWORK_TEST_BUILT: '1', NO_COLOR: '1', TEST_SHORT: '' };
  const child = spawn(process.execPath, [...vitest, '--reporter=verbose'], {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', onLine);
  const [code] = await once(child, 'close');
  return code === 0;
}

const firstSeedOf = (mesh) => first + Math.floor((mesh * count) / meshes);
const runs = Array.from({ length: meshes }, (_, mesh) =>
  runSeeds(firstSeedOf(mesh), firstSeedOf(mesh + 1)),
);
const isAllWell = (await Promise.all(runs)).every(Boolean);
printProgress();
process.exitCode = isAllWell && passed === count ? 0 : 1;
