// Given to mocha by `--require`, so mocha itself has read its settings and collected its files when
// this program acts. Its orders have one of these modes:
//   list     loads the files, runs nothing, and reports the tests and the resolved settings
//   part     runs the tests of the given files, and reports them
//   observe  changes nothing, and reports the tests
// A part loads all files, as the plain run does. So `.only`, and the hooks and globals that one
// file sets up for the others, hold in every part.
'use strict';
const { openSync, readFileSync, writeFileSync } = require('node:fs');
const { join, relative } = require('node:path');

const orders = JSON.parse(readFileSync(join(__dirname, 'orders.json'), 'utf8'));
// Tests may change the folder, or replace the clock.
const cwd = process.cwd();
const now = performance.now.bind(performance);

const Mocha = Object.values(require.cache)
  .map((loaded) => loaded.exports)
  .find(
    (exported) =>
      typeof exported === 'function' && exported.prototype?.loadFilesAsync !== undefined,
  );

const openReport = () => openSync(join(__dirname, 'out', 'report'), 'w');

/** @returns the file that has defined a test or a hook, or '' if there is none */
function unitOf(runnable) {
  if (!runnable) return '';
  return runnable.file ? relative(cwd, runnable.file) : unitOf(runnable.parent);
}

function SilentReporter() {}

/**
 * Calls `prepare(runner)` when a runner is made, and `begin(runner)` once `.only` and `--delay`
 * have had their effect.
 */
function extendRunner(mocha, { prepare, begin }) {
  mocha['_runnerClass'] = class extends mocha['_runnerClass'] {
    constructor(...args) {
      super(...args);
      prepare?.(this);
    }

    runSuite(suite, done) {
      if (suite.root) begin?.(this);
      return super.runSuite(suite, done);
    }
  };
}

/** The tests that the filters let through, by file. */
function testsOf(runner) {
  const byUnit = new Map();
  runner.suite.eachTest((test) => {
    const isFilteredOut = runner.grepTotal({ eachTest: (visit) => visit(test) }) === 0;
    if (isFilteredOut) return;
    const id = unitOf(test);
    if (!byUnit.has(id)) byUnit.set(id, { id, tests: 0, skips: [] });
    const unit = byUnit.get(id);
    unit.tests += 1;
    if (test.isPending()) unit.skips.push(test.fullTitle());
  });
  return [...byUnit.values()];
}

function settingsOf(mocha) {
  const { options } = mocha;
  const isChosen = ([, reporter]) => reporter === mocha['_reporter'];
  // Mocha's own reporters are listed under two names each. It adds any other under the name that
  // the user gave.
  const names = Object.entries(Mocha.reporters)
    .filter(isChosen)
    .map(([name]) => name);
  const required = (options.require ?? []).filter((name) => !name.startsWith(__dirname));
  return {
    reporter: names.find((name) => name === name.toLowerCase()) ?? String(options.reporter),
    output: options.reporterOption?.output ?? null,
    isParallel: Boolean(options.parallel),
    isWatching: Boolean(options.watch),
    bails: Boolean(options.bail),
    exitCodeIsOne: process.argv.includes('--posix-exit-codes'),
    settings: JSON.stringify(
      [mocha.version, process.version, { ...options, require: required }],
      (_, value) => (value instanceof RegExp ? String(value) : value),
    ),
  };
}

const EXIT_EVENTS = ['exit', 'beforeExit'];
const exitHandlersOfProject = new Set();

/** Compilers and other libraries have such handlers, too, but only to save or remove their files. */
function noteExitHandler(event, handler) {
  if (!EXIT_EVENTS.includes(event)) return;
  const frames = String(new Error().stack).split('\n').slice(1);
  // Libraries such as nyc wrap `process.emit`, so their frames lie above that of Node.js.
  const callers = frames.slice(frames.findIndex((frame) => frame.includes('_addListener')) + 1);
  const caller = callers.find((frame) => !frame.includes(__filename) && !/[( ]node:/.test(frame));
  if (caller === undefined || !caller.includes('/node_modules/'))
    exitHandlersOfProject.add(handler);
}

/** @returns {string | null} null unless an exit handler of the project is still set */
function exitHandlerName() {
  const handlers = EXIT_EVENTS.flatMap((event) => process.listeners(event));
  const isAnySet = handlers.some((handler) => exitHandlersOfProject.has(handler));
  return isAnySet ? "a handler of the process's exit" : null;
}

/** @returns {string | null} the name of what runs after all tests, in their process */
function hookAfterAll(mocha, { suite }) {
  if (suite['_afterAll'].length > 0) return 'a root `after` hook';
  if ((mocha.options.globalTeardown ?? []).length > 0) return 'mochaGlobalTeardown';
  return exitHandlerName();
}

function list(mocha) {
  const settings = settingsOf(mocha);
  const answer = (units, hook = null) => {
    writeFileSync(openReport(), JSON.stringify({ ...settings, units, hookAfterAll: hook }));
    // A handler of `exit` belongs to a run of the tests, and may write files.
    process.removeAllListeners('exit');
    process.exit(0);
  };
  if (settings.isParallel || settings.isWatching) answer([]);
  mocha.reporter(SilentReporter).enableGlobalSetup(false);
  extendRunner(mocha, { begin: (runner) => answer(testsOf(runner), hookAfterAll(mocha, runner)) });
}

function caseOf(runnable, status, error) {
  const stack = String(error?.stack ?? '');
  const message = String(error?.message ?? error ?? '');
  return {
    unit: unitOf(runnable),
    name: runnable.fullTitle(),
    status,
    ms: runnable.duration ?? 0,
    message: stack.includes(message) ? stack : `${message}\n${stack}`,
    selector: runnable.type === 'hook' ? [runnable.parent.fullTitle()] : [],
  };
}

/** Reports a runner's tests when the process ends. */
function reportTests(runner) {
  const report = openReport();
  const cases = [];
  const ran = new Map();
  let hasEnded = false;
  let failureOfAll = null;
  let exitHandler = null;
  let lastMs = now();
  const note = (test) => {
    cases.push(test);
    // Hooks take time, too, which a test's own duration leaves out.
    ran.set(test.unit, (ran.get(test.unit) ?? 0) + now() - lastMs);
    lastMs = now();
  };
  runner.on('pass', (test) => note(caseOf(test, 'passed')));
  runner.on('pending', (test) => note(caseOf(test, 'skipped')));
  runner.on('fail', (runnable, error) => {
    const test = caseOf(runnable, 'failed', error);
    note(test);
    const belongsToAllFiles =
      test.unit === '' || (runnable.type !== 'test' && runnable.parent?.root);
    if (belongsToAllFiles) failureOfAll ??= test.name;
  });
  runner.on('end', () => {
    hasEnded = true;
    exitHandler = exitHandlerName();
  });
  process.on('exit', () => {
    const isCutShort = !hasEnded || Boolean(runner['_abort']);
    const found = { ran: [...ran], cases, isCutShort, failureOfAll };
    writeFileSync(report, JSON.stringify({ ...found, hookAfterAll: exitHandler }));
  });
}

/** Mocha passes over a suite without tests, and over its hooks. */
function keepTests(suite, units) {
  suite.tests = suite.tests.filter((test) => units.has(unitOf(test)));
  for (const inner of suite.suites) keepTests(inner, units);
}

/** A part still lists its failures. The counts of all parts follow once, after the last. */
function withoutCounts(Reporter) {
  return class extends Reporter {
    epilogue() {
      const { Base } = Mocha.reporters;
      Base.consoleLog();
      if (this.failures.length > 0) Base.list(this.failures);
    }
  };
}

function part(mocha) {
  const units = new Set(orders.files);
  if (orders.isSilent) mocha.reporter(SilentReporter);
  else mocha['_reporter'] = withoutCounts(mocha['_reporter']);
  extendRunner(mocha, {
    prepare: (runner) => {
      reportTests(runner);
      // The listing runs no hook or test, so it misses the exit handlers that these set.
      process.on('newListener', noteExitHandler);
    },
    begin: (runner) => keepTests(runner.suite, units),
  });
}

function observe(mocha) {
  extendRunner(mocha, { prepare: reportTests });
}

// A mocha that this program does not know runs unchanged. It must not run for a listing, though.
if (Mocha === undefined && orders.mode !== 'observe') process.exit(1);
if (orders.mode === 'list') process.on('newListener', noteExitHandler);
if (Mocha !== undefined) {
  const { run } = Mocha.prototype;
  Mocha.prototype.run = function (...args) {
    // Tests may run a mocha of their own.
    Mocha.prototype.run = run;
    const modes = { list, part, observe };
    if (!this.isWorker) modes[orders.mode](this);
    return run.apply(this, args);
  };
}
