// Installs the checkout's packages and builds, as far as that is not done yet. So a second run can
// begin beside one that uses dist. With --users-cache, npm keeps its downloads where it usually
// does; otherwise nothing outside of the checkout is changed.
import { spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathWithoutShims, temporaryBase } from './plain-surroundings.mjs';

/** The build follows as a step of its own, and no package needs its install script. */
const NPM_CI = ['ci', '--include=dev', '--include=optional', '--ignore-scripts'];
const QUIET = ['--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error'];
/** Holds the id of the process that installs or builds just now. */
const LOCK = '.ready-checkout.lock';
const LOCK_POLL_MS = 200;
const LOCK_WAIT_MS_MAX = 600_000;
/** Holds the `buildState` after the last build. In dist, it would become a part of the package. */
const BUILD_STAMP = 'node_modules/.meshwork-built';

const modifiedMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;

function textOf(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return null;
    throw error;
  }
}

function isAlive(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === 'EPERM';
  }
}

function tryLock() {
  const holder = Number(textOf(LOCK));
  if (holder > 0 && (holder === process.pid || !isAlive(holder))) rmSync(LOCK, { force: true });
  try {
    writeFileSync(LOCK, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code === 'EEXIST') return false;
    throw error;
  }
}

/** Holds the lock until this process ends. */
async function lock() {
  const deadlineMs = performance.now() + LOCK_WAIT_MS_MAX;
  for (let tries = 0; !tryLock(); tries += 1) {
    if (tries === 0) console.log(`== Waiting for the run that holds ${LOCK}`);
    if (performance.now() > deadlineMs) fail(`If no other run is building, remove ${LOCK}.`);
    await delay(LOCK_POLL_MS);
  }
  process.on('exit', () => rmSync(LOCK, { force: true }));
}

function fail(text) {
  console.error(`${text} Nothing was built or run.`);
  process.exit(1);
}

/**
 * npm writes its hidden lockfile last. esbuild is tried, since it works only if that install had
 * the packages for development, and the binaries for this platform.
 */
function isInstalled() {
  if (modifiedMs('node_modules/.package-lock.json') <= modifiedMs('package-lock.json'))
    return false;
  return spawnSync(process.execPath, ['-e', 'require("esbuild").transformSync("")']).status === 0;
}

async function install() {
  console.log('== Installing the packages of package-lock.json into node_modules (npm ci)');
  const ownCache = mkdtempSync(join(temporaryBase(), 'mw-npm-'));
  const cache = process.argv.includes('--users-cache') ? {} : { npm_config_cache: ownCache };
  // A cache that the caller names in the environment is used in any case.
  const env = { ...cache, ...process.env, PATH: pathWithoutShims() };
  const npm = spawn('npm', [...NPM_CI, ...QUIET], { env, stdio: 'inherit' });
  stopStep = (signal) => npm.kill(signal);
  const [code] = await once(npm, 'exit');
  stopStep = () => process.exit(1);
  rmSync(ownCache, { recursive: true, force: true });
  if (code !== 0)
    fail('`npm ci` failed. Without a network, name a full cache of npm in npm_config_cache.');
}

/** Changes with all that the build reads, and when somebody else builds. */
function buildState() {
  const sources = readdirSync('src', { recursive: true }).map((name) => join('src', name));
  const files = [...sources.toSorted(), 'package.json', 'scripts/build.mjs', 'dist/files.json'];
  const commit = spawnSync('git', ['--git-dir=.git', 'rev-parse', 'HEAD']).stdout;
  const times = files.map((file) => `${file} ${modifiedMs(file)}\n`);
  return createHash('sha256')
    .update(`${commit} ${times.join('')}`)
    .digest('hex');
}

/** What a signal does. While npm runs, this process outlives it, to remove npm's cache. */
let stopStep = () => process.exit(1);
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopStep(signal));
// Some tests run the built program as other accounts.
process.umask(0o022);

await lock();
if (!isInstalled()) await install();
if (textOf(BUILD_STAMP) !== buildState()) {
  console.log('== Building');
  await import('./build.mjs');
  writeFileSync(BUILD_STAMP, buildState());
}
