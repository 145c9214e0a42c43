// Installs the checkout's packages if they are missing or out of date, and builds. It changes
// nothing outside of the checkout.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pathWithoutShims, temporaryBase } from './plain-surroundings.mjs';

/** The build follows as a step of its own, and no package needs its install script. */
const NPM_CI = ['ci', '--include=dev', '--include=optional', '--ignore-scripts'];
const QUIET = ['--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error'];

/** npm writes its hidden lockfile last, so that is the newer one only after a whole install. */
function isInstalled() {
  const installed = statSync('node_modules/.package-lock.json', { throwIfNoEntry: false });
  return installed !== undefined && installed.mtimeMs > statSync('package-lock.json').mtimeMs;
}

/** @returns whether it went well */
function install() {
  console.log('== Installing the packages of package-lock.json into node_modules (npm ci)');
  const cache = mkdtempSync(join(temporaryBase(), 'mw-npm-'));
  // Ctrl-C ends npm, and this process goes on to remove the cache.
  process.once('SIGINT', () => undefined);
  try {
    // A cache that the caller names in the environment is used instead.
    const env = { npm_config_cache: cache, ...process.env, PATH: pathWithoutShims() };
    return spawnSync('npm', [...NPM_CI, ...QUIET], { env, stdio: 'inherit' }).status === 0;
  } finally {
    rmSync(cache, { recursive: true, force: true });
  }
}

if (!isInstalled() && !install()) {
  console.error('The packages could not be installed, so nothing was built or run.');
  process.exit(1);
}
console.log('== Building');
// The built program has to be readable by the other accounts that some tests use.
process.umask(0o022);
await import('./build.mjs');
