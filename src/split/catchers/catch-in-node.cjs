// NODE_OPTIONS loads this file into every Node.js process of a split run. It acts only in the main
// process of a test runner, whose call it hands to meshwork. It finds the run by the PATH, since
// tools such as turbo drop other variables.
'use strict';
const { existsSync, readFileSync, realpathSync, statSync } = require('node:fs');
const { basename, delimiter, dirname, isAbsolute, join } = require('node:path');

const TEST_RUNNER_SCRIPTS = {
  vitest: /\/vitest\/vitest\.mjs$/,
  jest: /\/jest(?:-cli)?\/bin\/jest\.js$/,
  mocha: /\/mocha\/bin\/(?:_?mocha|mocha\.js)$/,
  playwright: /\/(?:@playwright\/test|playwright)\/cli\.js$/,
};
const SIGNAL_BASE = 128;

/** @returns {string | undefined} the name of the test runner that this process is */
function testRunnerOf(script = '') {
  if (process.execArgv.includes('--test')) return 'node';
  // Node.js makes the path of a script absolute, though not an argument of `node -e`. The path may
  // lack its ending.
  const file = isAbsolute(script)
    ? [script, `${script}.js`].find((path) => existsSync(path))
    : undefined;
  if (file === undefined || !statSync(file).isFile()) return undefined;
  const real = realpathSync(file);
  return Object.keys(TEST_RUNNER_SCRIPTS).find((name) => TEST_RUNNER_SCRIPTS[name].test(real));
}

/**
 * Whether the lines of the project's [split] stand for this process. Package managers put
 * node_modules/.bin first in the PATH, so catch-custom.sh never sees a test runner from there.
 */
function isCustomTestRunner(session, [script = '', ...args]) {
  const file = join(session, 'own-calls.json');
  if (basename(dirname(script)) !== '.bin' || !existsSync(file)) return false;
  const { root, calls } = JSON.parse(readFileSync(file, 'utf8'));
  const words = [basename(script), ...args].join('\0');
  return process.cwd() === root && calls.some((call) => call.join('\0') === words);
}

/** The descriptors beyond stderr that the catcher `node` has seen in this very process. */
function takeOpenDescriptors() {
  const [pid, open = ''] = (process.env.MW_OPEN_DESCRIPTORS ?? '').split(':');
  delete process.env.MW_OPEN_DESCRIPTORS;
  return pid === String(process.pid) ? open.trim().split(' ').map(Number) : [];
}

/** macOS removes these when it starts a shell script, which restores them from this copy. */
function copyOfLoaderVariables() {
  return Object.entries(process.env)
    .filter(([name]) => /^DYLD_\w+$/.test(name))
    .map(([name, value]) => `${name}='${value.replaceAll("'", String.raw`'\''`)}'`)
    .join(' ');
}

function handOver(call, testRunner, descriptors) {
  const { execPath, execArgv, argv } = process;
  const program =
    testRunner === 'node' ? [execPath, ...execArgv] : [execPath, ...execArgv, argv[1]];
  const args = argv.slice(testRunner === 'node' ? 1 : 2);
  const { spawnSync } = require('node:child_process');
  const words = [testRunner, String(program.length), ...program, ...args];
  const stdio = Array.from({ length: Math.max(2, ...descriptors) + 1 }, (_, fd) =>
    fd <= 2 || descriptors.includes(fd) ? fd : 'ignore',
  );
  const env = { ...process.env, MW_LOADER_VARIABLES: copyOfLoaderVariables() };
  const { status, signal, error } = spawnSync(call, words, { stdio, env });
  if (error !== undefined) throw error;
  process.exit(status ?? SIGNAL_BASE + require('node:os').constants.signals[signal]);
}

/**
 * The catcher `node` has left the PATH. Children need it again if they replace
 * NODE_OPTIONS.
 */
function restoreNodeCatcher(session, folders) {
  const note = join(session, 'node-catcher');
  if (!existsSync(note)) return;
  const catcher = readFileSync(note, 'utf8');
  if (!folders.includes(catcher)) process.env.PATH = [catcher, ...folders].join(delimiter);
}

/** Whether a test runner has to go on in this very process. */
function isBoundToProcess() {
  // A parent that has opened a channel to this process wants to talk to the test runner itself.
  if (process.send !== undefined) return true;
  // Without isolation, `node --test` loads this file only after its global setup has run and its
  // reports have begun.
  return process.execArgv.includes('--test') && process.listenerCount('beforeExit') > 0;
}

function main() {
  // Under the permission model, even a look at a file may throw.
  if (process.permission !== undefined) return;
  const folders = (process.env.PATH ?? '').split(delimiter);
  const session = folders.find((folder) => basename(folder).startsWith('meshwork-split-'));
  if (session === undefined || !existsSync(join(session, 'call'))) return;
  if (!require('node:worker_threads').isMainThread) return;
  const descriptors = takeOpenDescriptors();
  const testRunner =
    testRunnerOf(process.argv[1]) ??
    (isCustomTestRunner(session, process.argv.slice(1)) ? 'custom' : undefined);
  if (testRunner === undefined) restoreNodeCatcher(session, folders);
  // Without the run in the PATH, the test runners that this one's tests start are left alone.
  else if (isBoundToProcess())
    process.env.PATH = folders.filter((folder) => folder !== session).join(delimiter);
  else handOver(join(session, 'call'), testRunner, descriptors);
}

main();
