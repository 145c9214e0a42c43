// Starts jest with the arguments that the user gave it: node start.program.cjs JEST
// ARGUMENT... jest resolves its settings as always, and this program then changes the few that its
// task needs. The tasks are to list the test files, to run some and record their results, to replay
// recordings through jest's own reporters, and to observe a whole run. What it finds goes into the
// folder `out` beside it.
'use strict';
const { appendFileSync, existsSync, readFileSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const { join, relative, resolve } = require('node:path');
const { Recorder, replayRunnerOf } = require('./recording.program.cjs');

/** These options choose tests or reports, so a line that runs one test leaves them out. */
const NOT_FOR_ONE_TEST = new Set([
  'testNamePattern',
  'testPathPattern',
  'testPathPatterns',
  'runTestsByPath',
  'findRelatedTests',
  'onlyChanged',
  'onlyFailures',
  'lastCommit',
  'changedSince',
  'changedFilesWithAncestor',
  'shard',
  'coverage',
  'collectCoverage',
  'json',
  'outputFile',
  'reporters',
  'testResultsProcessor',
  'updateSnapshot',
  'watch',
  'watchAll',
  '$0',
]);

// jest and the project's settings get to see the command line as it was typed.
process.argv.splice(1, 1);
const orders = JSON.parse(readFileSync(join(__dirname, 'orders.json'), 'utf8'));
const outFile = (name) => join(__dirname, 'out', name);
const callFolder = process.cwd();
/**
 * jest loads reporters, runners and sequencers by their paths. These are the paths of this
 * program's classes.
 */
const ownModules = new Map();

function pathOfClass(ownClass) {
  const path = join(__dirname, ownClass.name);
  ownModules.set(path, ownClass);
  return path;
}

function list({ globalConfig, configs }, requireFromJest) {
  const settings = {
    version: requireFromJest('jest-config/package.json').version,
    seed: globalConfig.seed,
    watches: globalConfig.watch || globalConfig.watchAll,
    onlyCollects: globalConfig.collectTests === true,
    hasOwnSequencer: !globalConfig.testSequencer.includes('/@jest/test-sequencer/build/'),
    hasOwnRunner: configs.some(({ runner }) => !runner.includes('/jest-runner/build/')),
    hasGlobalHooks: [globalConfig, ...configs].some(
      (config) => config.globalSetup || config.globalTeardown,
    ),
    hasTeardown: [globalConfig, ...configs].some((config) => config.globalTeardown),
    coversByV8: globalConfig.collectCoverage && globalConfig.coverageProvider === 'v8',
    bail: globalConfig.bail,
    workers: globalConfig.maxWorkers,
    resolved: JSON.stringify([{ ...globalConfig, seed: undefined }, configs]),
  };
  writeFileSync(outFile('settings'), JSON.stringify(settings));
  if (settings.watches) process.exit(0);
  return { globalConfig: { ...globalConfig, json: true, outputFile: undefined }, configs };
}

/**
 * jest's own search finds the files, so that its settings mean what they always do. The sequencer
 * then picks some.
 */
function withOnlyUnits(globalConfig) {
  const wanted = new Set(orders.units.map((unit) => resolve(callFolder, unit)));
  class UnitSequencer extends require(globalConfig.testSequencer).default {
    sort(tests) {
      return super.sort(tests.filter(({ path }) => wanted.has(path)));
    }
  }
  // The listing has chosen the files that failed last time, which each node knows only of its own
  // runs.
  return {
    ...globalConfig,
    testSequencer: pathOfClass(UnitSequencer),
    onlyFailures: false,
    seed: orders.seed,
  };
}

function record({ globalConfig, configs }) {
  class PartRecorder extends Recorder {
    constructor() {
      super(outFile('recording'), configs, callFolder);
    }
  }
  const forPart = {
    reporters: [[pathOfClass(PartRecorder), {}]],
    coverageReporters: ['none'],
    coverageThreshold: undefined,
    testResultsProcessor: undefined,
    json: false,
    notify: false,
    maxWorkers: orders.workers ?? globalConfig.maxWorkers,
    // Otherwise a part of one file would be verbose, and print what the replay is to print.
    verbose: globalConfig.verbose ?? false,
  };
  return { globalConfig: { ...withOnlyUnits(globalConfig), ...forPart }, configs };
}

function replay({ globalConfig, configs }) {
  const withoutHooks = { globalSetup: undefined, globalTeardown: undefined };
  const replayed = configs.map((config) => ({ ...config, ...withoutHooks }));
  const onMatch = () => writeFileSync(outFile('replayed'), '');
  const runner = pathOfClass(replayRunnerOf({ ...orders, configs: replayed, callFolder, onMatch }));
  for (const config of replayed) config.runner = runner;
  return { globalConfig: { ...withOnlyUnits(globalConfig), ...withoutHooks }, configs: replayed };
}

const TASKS = { list, record, replay, observe: (settings) => settings };

/** The call's options as jest has parsed them, written anew for a line that runs one test. */
function optionsForOneTest(argv, { collectCoverage }) {
  // A name of one letter is an alias, or `_` for the filters.
  const kept = Object.entries(argv).filter(
    ([name]) => name.length > 1 && !NOT_FOR_ONE_TEST.has(name),
  );
  const wordOf = (name, value) => (value === true ? `--${name}` : `--${name}=${value}`);
  const words = kept.flatMap(([name, values]) =>
    [values ?? []].flat().map((value) => wordOf(name, value)),
  );
  return collectCoverage ? [...words, '--coverage=false'] : words;
}

/** What the report says of the whole call. It is known once jest has read its settings. */
let call = null;

function noteResult({ testFilePath, testResults, testExecError, failureMessage, perfStats }) {
  const tests = testResults.map(({ fullName, status, duration, failureMessages }) => ({
    name: fullName,
    status,
    ms: duration ?? 0,
    message: (failureMessages ?? []).join('\n'),
    isFilteredOut: call.namePattern?.test(fullName) === false,
  }));
  const fault = testExecError ? (failureMessage ?? '') : null;
  const file = relative(callFolder, testFilePath);
  const line = { file, ms: perfStats.end - perfStats.start, tests, fault, options: call.options };
  appendFileSync(outFile('report'), `${JSON.stringify(line)}\n`);
}

function withTask(jestConfig, parent) {
  async function readConfigs(argv, ...rest) {
    const typedOptions = { ...argv };
    const settings = await jestConfig.readConfigs(argv, ...rest);
    // A test or a reporter may read settings, too.
    if (call !== null) return settings;
    const { testNamePattern } = settings.globalConfig;
    const namePattern = testNamePattern ? new RegExp(testNamePattern, 'i') : null;
    call = { namePattern, options: optionsForOneTest(typedOptions, settings.globalConfig) };
    writeFileSync(outFile('report'), '');
    return { ...settings, ...TASKS[orders.task](settings, Module.createRequire(parent.filename)) };
  }
  return { ...jestConfig, readConfigs };
}

/** Every result passes `addResult`, whichever runner and reporters the project has. */
function withReport(testResult) {
  function addResult(total, result) {
    if (orders.task === 'replay') total.startTime = orders.beganMs;
    // A test may have removed the temporary folder, which must not change the outcome of a whole
    // run.
    else if (existsSync(outFile('report'))) noteResult(result);
    return testResult.addResult(total, result);
  }
  return { ...testResult, addResult };
}

/** The snapshots of test files that are gone belong to no part, so the replay removes them. */
function withoutCleanup(jestSnapshot) {
  return { ...jestSnapshot, cleanup: () => ({ filesRemoved: 0, filesRemovedList: [] }) };
}

const load = Module['_load'];
Module['_load'] = function (request, parent, ...rest) {
  if (ownModules.has(request)) return ownModules.get(request);
  const loaded = load.call(this, request, parent, ...rest);
  if (!parent?.filename?.includes('/@jest/core/')) return loaded;
  if (request === 'jest-config') return withTask(loaded, parent);
  if (request === 'jest-snapshot' && orders.task === 'record') return withoutCleanup(loaded);
  return request === '@jest/test-result' ? withReport(loaded) : loaded;
};

process.argv[1] = resolve(process.argv[1]);
Module.runMain();
