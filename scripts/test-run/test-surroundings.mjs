// The surroundings in which all tests run, whether scripts/test starts vitest or a person does.
import { randomInt } from 'node:crypto';
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { callersHome, PlainSurroundings, replaceEnvironment } from '../plain-surroundings.mjs';

const SEED_MAX = 1_000_000_000;

/** The variables by which a person steers the tests. CONTRIBUTING.md describes the main ones. */
const OF_TESTS =
  /^(TEST_\w+|RUNS|MESHWORK_(TEST_\w+|SEEDS?|FIRST_SEED|SOAK|CUT|CLAUDE|CODEX|GEMINI|OPENCODE)|VITEST\w*)$/;
/** In a home, these tell package managers where their registries, caches and toolchains are. */
const OF_PACKAGE_MANAGERS = ['.npmrc', '.npm', '.config/pip', '.cargo', '.rustup', '.m2'];

function linkPackageManagers(home) {
  for (const path of OF_PACKAGE_MANAGERS) {
    if (!existsSync(join(callersHome(), path))) continue;
    mkdirSync(dirname(join(home, path)), { recursive: true });
    symlinkSync(join(callersHome(), path), join(home, path));
  }
}

/** @param mayReachRegistries whether tests get the settings of the caller's package managers */
export function makeTestSurroundings({ mayReachRegistries }) {
  const surroundings = new PlainSurroundings();
  if (mayReachRegistries) linkPackageManagers(surroundings.home);

  const { env } = process;
  const ofTests = Object.entries(env).filter(([name]) => OF_TESTS.test(name));
  Object.assign(surroundings.environment, Object.fromEntries(ofTests), {
    NODE_ENV: 'test',
    TEST_SEED: env.TEST_SEED || String(randomInt(SEED_MAX)),
    TEST_CALLERS_HOME: callersHome(),
    // Extra certificates triple the start of each Node.js process. Only npm gets them: see
    // test/fixtures/npm-settings.ts.
    TEST_EXTRA_CA_CERTS: env.NODE_EXTRA_CA_CERTS ?? '',
  });
  return surroundings;
}

/** Vitest global setup: moves this process into those surroundings, unless it was started in them. */
export function setup() {
  if (process.env.TEST_CALLERS_HOME !== undefined) return undefined;
  const surroundings = makeTestSurroundings({ mayReachRegistries: true });
  const callers = { ...process.env };
  replaceEnvironment(surroundings.environment);
  console.log(`TEST_SEED=${process.env.TEST_SEED} repeats the random choices of this run.`);

  // After Ctrl-C, vitest exits without a teardown. In watch mode, it may set up again after one.
  const tearDown = () => {
    process.off('exit', tearDown);
    replaceEnvironment(callers);
    surroundings.remove();
  };
  process.on('exit', tearDown);
  return tearDown;
}
