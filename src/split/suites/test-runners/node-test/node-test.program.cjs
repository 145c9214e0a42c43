// Preloaded into the main process of `node --test`, which starts one process for each test file and
// reports what those send. This program stands between the two. Its orders have one of these modes:
//   list    starts no process, and reports the files and the resolved settings
//   record  runs the given files, and reports their tests and all that their processes sent
//   replay  starts no process, and gives the runner the recordings, so that reporters see the whole suite
//   observe changes nothing, and reports the tests
// Node.js has no public way to its resolved settings, so the process is started with
// --expose-internals.
'use strict';
const { ChildProcess } = require('node:child_process');
const { readFileSync, writeFileSync } = require('node:fs');
const { join, relative, resolve } = require('node:path');
const { Readable } = require('node:stream');
const { finished } = require('node:stream/promises');
const { isMainThread } = require('node:worker_threads');

/**
 * `--expose-internals` and the `--require` of this file come first among the options of Node.js.
 */
const OWN_OPTIONS = 2;
const FIRST_VERSION_WITH_GLOBS = 21;
const STDERR_CHARS_MAX = 4000;
/** Node.js 20 reports the tests that a filter leaves out as skipped, for these reasons. */
const FILTERED = new Set(['test name does not match pattern', "'only' option not set"]);
const NOTHING_SENT = { stdout: '', stderr: '', code: 0, signal: null };

const cwd = process.cwd();
const unitOf = (file) => relative(cwd, resolve(cwd, file));

function reportAtExit(makeReport) {
  process.on('exit', () =>
    writeFileSync(join(__dirname, 'out', 'report'), JSON.stringify(makeReport())),
  );
}

/**
 * Has `handle(child, unit, start)` decide about each process that the runner starts for a test
 * file. `start()` starts it as it would be without this program.
 */
function onTestProcess(handle) {
  const { spawn } = ChildProcess.prototype;
  const [exposing, preloading] = process.execArgv.splice(0, OWN_OPTIONS);
  const isOwn = (word) =>
    word === preloading || (word === exposing && !process.execArgv.includes(exposing));
  ChildProcess.prototype.spawn = function (options) {
    if (!options.envPairs.includes('NODE_TEST_CONTEXT=child-v8')) return spawn.call(this, options);
    const args = options.args.filter((word) => !isOwn(word));
    const start = () => spawn.call(this, { ...options, args });
    return handle(this, unitOf(args.at(-1)), start);
  };
}

/** Makes a process that was never started send what a recording holds. */
function pretend(child, { stdout, stderr, code, signal }) {
  child.stdout = Readable.from(stdout === '' ? [] : [Buffer.from(stdout, 'base64')]);
  child.stderr = Readable.from(stderr === '' ? [] : [Buffer.from(stderr, 'base64')]);
  void Promise.all([finished(child.stdout), finished(child.stderr)]).then(() =>
    child.emit('exit', code, signal),
  );
}

/** The user's reporters are for the whole suite, so only the replay has them. */
function withholdReports(settings) {
  settings.reporters.splice(0, Infinity, 'dot');
  settings.destinations.splice(0, Infinity, join(__dirname, 'dots'));
}

function messageOf(error) {
  const cause = error?.cause ?? error ?? '';
  return String(cause.stack ?? cause.message ?? cause);
}

/** Collects the tests of one file from its events, which come in the order of their definition. */
class FileResults {
  cases = [];
  /** For each level of nesting, where the cases of the test or suite that is open there begin. */
  #starts = [];
  #stderr = '';

  constructor(unit) {
    this.unit = unit;
  }

  take({ type, data }) {
    if (type === 'test:start') this.#starts[data.nesting] = this.cases.length;
    if (type === 'test:stderr')
      this.#stderr = (this.#stderr + data.message).slice(-STDERR_CHARS_MAX);
    if (type === 'test:pass' || type === 'test:fail') this.#takeEnd(data, type === 'test:fail');
  }

  /**
   * As for Node.js, a file is a test itself if it has none, or if it fails for a reason of its own.
   */
  end(hasPassed, error) {
    const message = this.#stderr || messageOf(error);
    const whole = { unit: this.unit, name: '', ms: 0 };
    if (hasPassed && this.cases.length === 0)
      this.cases.push({ ...whole, status: 'passed', message: '' });
    if (!hasPassed && error?.failureType !== 'subtestsFailed')
      this.cases.push({ ...whole, status: 'failed', message });
  }

  #takeEnd({ name, file, nesting, skip, todo, details }, hasFailed) {
    const error = details.error && require('internal/error_serdes').deserializeError(details.error);
    const isTodo = todo !== undefined && todo !== false;
    let status = skip || isTodo ? 'skipped' : 'passed';
    if (hasFailed && !isTodo) status = 'failed';
    const test = {
      unit: this.unit,
      // A hook outside of all suites fails under the name of its file.
      name: name === file ? '' : name,
      status,
      ms: details.duration_ms ?? 0,
      message: status === 'failed' ? messageOf(error) : '',
      isSkippedEverywhere: isTodo || FILTERED.has(skip),
      isCancelled: error?.failureType === 'cancelledByParent',
      selector: name === file ? [] : [name],
    };
    const inner = this.cases.slice(this.#starts[nesting] ?? this.cases.length);
    this.#starts.length = nesting;
    if (details.type === 'suite') return this.#takeSuite(test, inner);
    // A subtest exists only while the test around it runs, so a filter has to select that one.
    for (const subtest of inner) subtest.selector = test.selector;
    this.cases.push(test);
  }

  /**
   * A suite counts only for what none of its tests shows: that it was skipped, or that a hook of
   * its own failed.
   */
  #takeSuite(suite, inner) {
    const failed = inner.filter(({ status }) => status === 'failed');
    if (suite.status === 'failed' && !suite.isCancelled) {
      for (const test of failed.filter(({ isCancelled }) => isCancelled)) {
        test.message = suite.message;
        test.isCancelled = false;
      }
    }
    const hidesTests = suite.status === 'skipped' && !suite.isSkippedEverywhere;
    if (hidesTests || (suite.status === 'failed' && failed.length === 0)) this.cases.push(suite);
  }
}

/** @returns a function that gives the files that have ended, and their tests */
function observeTests() {
  const { prototype } = require('internal/test_runner/runner').FileTest;
  const { addToReport, report } = prototype;
  const byFile = new Map();
  const ran = new Map();
  const resultsOf = ({ name }) =>
    byFile.get(name) ?? byFile.set(name, new FileResults(unitOf(name))).get(name);
  prototype.addToReport = function (event) {
    resultsOf(this).take(event);
    return addToReport.call(this, event);
  };
  prototype.report = function () {
    report.call(this);
    resultsOf(this).end(this.passed, this.error);
    ran.set(unitOf(this.name), this.duration());
  };
  return () => ({ ran: [...ran], cases: [...byFile.values()].flatMap(({ cases }) => cases) });
}

/** @returns a function that gives what the process has sent until then */
function startRecorded(child, start) {
  start();
  const stdout = [];
  const stderr = [];
  child.stdout.on('data', (chunk) => stdout.push(chunk));
  child.stderr.on('data', (chunk) => stderr.push(chunk));
  return () => ({
    stdout: Buffer.concat(stdout).toString('base64'),
    stderr: Buffer.concat(stderr).toString('base64'),
    code: child.exitCode,
    signal: child.signalCode,
  });
}

function operandOf(unit) {
  const takesGlobs = Number.parseInt(process.versions.node, 10) >= FIRST_VERSION_WITH_GLOBS;
  const path = unit.startsWith('-') ? resolve(unit) : unit;
  return takesGlobs ? path.replaceAll(/[[*?(]/g, '[$&]') : path;
}

function list(settings) {
  const { getOptionValue } = require('internal/options');
  const optionsForWholeSuite = [
    '--watch',
    '--experimental-test-coverage',
    '--test-shard',
    '--test-rerun-failures',
    '--test-randomize',
    '--test-random-seed',
  ];
  const unsplittable = optionsForWholeSuite.find((option) => getOptionValue(option)) ?? null;
  const files = [];
  const resolved = {
    unsplittable,
    workers: getOptionValue('--test-concurrency') || null,
    hasGlobalSetup: Boolean(settings.globalSetupPath),
    settings: JSON.stringify([process.version, process.execArgv.slice(OWN_OPTIONS), settings]),
  };
  reportAtExit(() => ({ ...resolved, files }));
  if (unsplittable !== null) process.exit(0);
  withholdReports(settings);
  settings.globalSetupPath = undefined;
  onTestProcess((child, unit) => {
    files.push(unit);
    pretend(child, NOTHING_SENT);
  });
}

function record(settings, { files }) {
  withholdReports(settings);
  process.argv.splice(1, Infinity, ...files.map(operandOf));
  const recordings = new Map();
  onTestProcess((child, unit, start) => recordings.set(unit, startRecorded(child, start)));
  reportAtExit(observeTests());
  process.on('exit', () => {
    const sent = [...recordings].map(([unit, sentSoFar]) => [unit, sentSoFar()]);
    writeFileSync(join(__dirname, 'out', 'recordings'), JSON.stringify(sent));
  });
}

/** The runner then tells the duration of the split run, and not that of the replay. */
function lengthenRun(byMs) {
  const { prototype } = require('internal/test_runner/test').Test;
  const { duration } = prototype;
  prototype.duration = function () {
    return duration.call(this) + (this.parent === null ? byMs : 0);
  };
}

/** Tests may have added files since the listing, so the runner is given those that were listed. */
function replay(settings, { recordings, beganMs }) {
  lengthenRun(Date.now() - beganMs);
  const byUnit = new Map(recordings);
  settings.globalSetupPath = undefined;
  process.argv.splice(1, Infinity, ...[...byUnit.keys()].map(operandOf));
  onTestProcess((child, unit) => pretend(child, byUnit.get(unit)));
  reportAtExit(observeTests());
}

function observe() {
  onTestProcess((_child, _unit, start) => start());
  reportAtExit(observeTests());
}

if (isMainThread && process.env.NODE_TEST_CONTEXT === undefined) {
  const orders = JSON.parse(readFileSync(join(__dirname, 'orders.json'), 'utf8'));
  const modes = { list, record, replay, observe };
  modes[orders.mode](require('internal/test_runner/utils').parseCommandLine(), orders);
}
