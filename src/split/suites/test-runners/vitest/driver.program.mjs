// Starts vitest's own command line, and steps in at `Vitest.start`, when vitest has parsed its
// arguments and resolved its settings. It is called as `node driver.mjs ARGUMENT...`.
// `orders.json` (see `Order` in driver.ts) and the folder `out` for results lie beside it.
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

const [driver, ...args] = process.argv.slice(1);
const scratch = dirname(driver);
const order = JSON.parse(readFileSync(join(scratch, 'orders.json'), 'utf8'));
const script = resolve(order.script);
const dist = join(dirname(realpathSync(script)), 'dist');
// A config file may look at these, and vitest's parser keeps this very array.
process.argv.splice(1, Infinity, script, ...args);

const load = (file) => import(pathToFileURL(file).href);
const { version } = JSON.parse(readFileSync(join(dist, '..', 'package.json'), 'utf8'));
const isTooOld = /^(?:[01]|2\.0)\./.test(version);
const api = isTooOld ? null : await load(join(dist, 'node.js'));
const parse = (words) => api.parseCLI(['vitest', ...words]);
const unitOf = (file) => relative(process.cwd(), file);
const leave = (name, value) => writeFileSync(join(scratch, 'out', name), JSON.stringify(value));
const doNothing = async () => {};

/** With these options, vitest does something else than to run its tests once. */
const OTHER_MODES = ['watch', 'ui', 'standalone', 'mergeReports', 'clearCache', 'listTags'];
/** These options select tests or make reports, so the line that runs one test does without them. */
const NOT_FOR_ONE_TEST = [
  'changed',
  'coverage',
  'lastFailed',
  'outputFile',
  'project',
  'reporter',
  'run',
  'shard',
  'testNamePattern',
];
/** The method by which vitest 5 records results. Earlier versions do that in `cache.results`. */
const UPDATE_CACHE = '_update';
/** A part that is due, but has not begun any file, looks again after this time. */
const LOOK_AGAIN_MS = 200;

/** Whether this part has dropped the files that waited for a worker. */
let isHandingBack = false;

/** @returns {string | null} why vitest has to be left alone with this call */
function obstacleInCall() {
  if (isTooOld) return `vitest ${version} is older than 2.1`;
  const { filter, options } = parse(args);
  // Behind `run`, the call's own command is parsed as one more operand.
  const operands = parse(['run', ...args]).filter;
  const hasCommand = operands.length > filter.length;
  const command = hasCommand ? operands[0] : 'run';
  if (command !== 'run' && command !== 'related') return `\`${command}\` is no single run of tests`;
  const option = OTHER_MODES.find((name) => options[name]);
  return option === undefined ? null : `\`--${option}\` is no single run of tests`;
}

/** Vitest ignores all that follows `--`. */
function addOption(option) {
  const end = process.argv.indexOf('--');
  process.argv.splice(end < 0 ? process.argv.length : end, 0, option);
}

/**
 * The call's options that a run of one test needs, too. Vitest's parser tells which words are their
 * values.
 */
function optionsForOneTest({ coverage }) {
  const words = args.includes('--') ? args.slice(0, args.indexOf('--')) : args;
  const kept = words.flatMap((word, at) => {
    if (!word.startsWith('-')) return [];
    const next = words[at + 1] ?? '-';
    const takesNext = !next.startsWith('-') && parse(['run', word, next]).filter.length === 0;
    const option = takesNext ? [word, next] : [word];
    return Object.keys(parse(option).options).some((name) => NOT_FOR_ONE_TEST.includes(name))
      ? []
      : option;
  });
  return coverage.enabled ? [...kept, '--coverage.enabled=false'] : kept;
}

/**
 * Vitest does not export its class. From version 3 on, one of its chunks does; else an idle
 * instance shows it.
 */
async function vitestClass() {
  const chunks = join(dist, 'chunks');
  for (const chunk of readdirSync(chunks).filter((name) => /^cli-api\..*\.js$/.test(name))) {
    const found = Object.values(await load(join(chunks, chunk))).find(
      (one) => one?.name === 'Vitest',
    );
    if (found !== undefined) return found;
  }
  const envBefore = { ...process.env };
  const idle = await api.createVitest('test', { root: scratch, config: false, watch: false });
  await idle.close();
  for (const name of Object.keys(process.env)) if (!(name in envBefore)) delete process.env[name];
  Object.assign(process.env, envBefore);
  return idle.constructor;
}

const isBlobReporter = (reporter) => reporter.constructor?.name === 'BlobReporter';

/** @returns {string | null} why the resolved settings do not hold for parts */
function obstacleInSettings({ config, projects, reporters }) {
  const configs = projects.map((project) => project.config);
  const { sequencer } = config.sequence;
  if (config.shard) return 'it is a shard already';
  if (config.inspect || config.inspectBrk) return 'it waits for a debugger';
  if (parse(args).options.lastFailed) return 'only this machine knows which tests failed last';
  if (reporters.some(isBlobReporter)) return 'it writes a blob report of its own';
  if (configs.some(({ browser }) => browser?.enabled))
    return 'it needs a browser, which another node may lack';
  if (sequencer !== api.BaseSequencer && sequencer.name !== 'RandomSequencer')
    return 'a sequencer of its own orders its files';
  if (new Set(configs.map(({ sequence }) => sequence.groupOrder ?? 0)).size > 1)
    return '`sequence.groupOrder` orders its projects';
  if (config.coverage.enabled && config.coverage.provider === 'custom')
    return "its coverage provider can't merge parts";
  return null;
}

/**
 * Files that must not run at the same time stay together, and so do those that one run of the
 * compiler checks.
 */
function mustStayTogether(vitest, { project, pool }) {
  const { config } = project.workspaceProject ?? project;
  const isSerial = ({ fileParallelism, poolOptions }) =>
    fileParallelism === false ||
    poolOptions?.[pool]?.singleFork ||
    poolOptions?.[pool]?.singleThread;
  return pool === 'typescript' || Boolean(isSerial(config) || isSerial(vitest.config));
}

/** The resolved settings hold seeds and tokens, so the files that they come from stand for them. */
function digestOfSettings(vitest) {
  const configs = [vitest, ...vitest.projects].map((one) => (one.vite ?? one.server).config);
  const files = new Set(
    configs.flatMap((config) => config.configFileDependencies).map((file) => resolve(file)),
  );
  const digest = createHash('sha256').update(`${version} ${vitest.config.coverage.enabled}`);
  for (const file of [...files].filter((one) => existsSync(one)).toSorted())
    digest.update(readFileSync(file));
  return digest.digest('hex');
}

async function list(vitest, start) {
  const obstacle = obstacleInSettings(vitest);
  if (obstacle !== null) return leave('listing', { obstacle });
  const facts = {
    settings: digestOfSettings(vitest),
    hasCoverage: Boolean(vitest.config.coverage.enabled),
    workers: Number(vitest.config.maxWorkers) || null,
    roots: [vitest, ...vitest.projects].map(({ config }) => unitOf(config.root)),
  };
  const leaveListing = (specifications) => {
    const files = specifications.map((one) => ({
      id: unitOf(one.moduleId),
      isTied: mustStayTogether(vitest, one),
    }));
    leave('listing', { ...facts, files });
  };
  // Reporters and coverage would clear their files. If there is no test file, `runFiles` is not
  // called.
  vitest.reporters = [];
  vitest.initCoverageProvider = doNothing;
  vitest.runFiles = async (specifications) => leaveListing(specifications);
  leaveListing([]);
  return start();
}

/**
 * Returns the text of a test's error, with both its message and its stack. The stack alone is not
 * enough, since the stack of vitest's timeout error does not say that the test has timed out.
 */
function describeError(error) {
  const stack = String(error.stack || error.message || error);
  return stack.includes(error.message ?? '') ? stack : `${error.message}\n${stack}`;
}

function describeTask({ name, type, mode, result, tasks }) {
  const errors = (result?.errors ?? []).map(describeError);
  const state = result?.state ?? mode;
  const described = {
    name: String(name),
    state,
    isTodo: mode === 'todo',
    ms: result?.duration ?? 0,
    errors,
  };
  return type === 'suite' ? { ...described, tasks: tasks.map(describeTask) } : described;
}

/**
 * A later vitest may have other insides. That costs the counts, but must not change how the run
 * ends.
 */
function withoutHarm(watch) {
  try {
    watch();
  } catch (error) {
    console.error(`meshwork: the tests of vitest ${version} can't be counted: ${error.message}`);
  }
}

/** A globalSetup may also return its teardown. If vitest does not tell, there may be one. */
function hasTeardown(vitest) {
  const root = vitest.getRootProject?.() ?? vitest.getCoreWorkspaceProject?.();
  return [root ?? [], vitest.projects].flat().some((project) => {
    const hasSetup = [project.config.globalSetup ?? []].flat().length > 0;
    if (!('_globalSetups' in project)) return hasSetup;
    return project['_globalSetups']?.some(({ teardown }) => teardown !== undefined) === true;
  });
}

/** Leaves the report when the process ends, since a reporter of the user's may end it. */
function observe(vitest) {
  const { state, snapshot, config, projects } = vitest;
  const snapshots = [];
  const addSnapshots = snapshot.add.bind(snapshot);
  snapshot.add = (result) => {
    snapshots.push(result);
    addSnapshots(result);
  };
  const describeFile = (file) => {
    const projectConfig = projects.find(
      (project) => (project.name ?? project.getName()) === (file.projectName ?? ''),
    )?.config;
    const pattern = config.testNamePattern ?? projectConfig?.testNamePattern;
    return {
      id: unitOf(file.filepath),
      project: file.projectName ?? '',
      loadMs: (file.collectDuration ?? 0) + (file.setupDuration ?? 0),
      namePattern: pattern ? { source: pattern.source, flags: pattern.flags } : null,
      suite: describeTask(file),
    };
  };
  const leaveReport = () => {
    const failures = state.getCountOfFailedTests();
    leave('report', {
      version,
      cwd: process.cwd(),
      hasBailed:
        failures > 0 &&
        projects.some((project) => project.config.bail > 0 && failures >= project.config.bail),
      hasUnhandledErrors: state.getUnhandledErrors().length > 0,
      hasTeardown: hasTeardown(vitest),
      optionsForOneTest: process.exitCode ? optionsForOneTest(config) : [],
      files: state.getFiles().map(describeFile),
      handedBack: isHandingBack ? unitsNotBegun(vitest) : [],
      snapshots,
    });
  };
  process.on('exit', () => withoutHarm(leaveReport));
}

/**
 * Vitest 3 and 4 note no pool for the files that the compiler checks, and their replay would leave
 * those out.
 */
function namePoolOfTypeTests(modules) {
  for (const { task } of modules) if (task.meta?.typecheck) task.pool ??= 'typescript';
}

/** Before version 4, vitest refuses a maximum below its minimum, which goes by the cores. */
function limitWorkers(vitest, workers) {
  for (const { config } of [vitest, ...vitest.projects]) {
    config.maxWorkers = Math.min(config.maxWorkers || workers, workers);
    config.minWorkers = 1;
  }
}

function unitsNotBegun({ state }) {
  const begun = new Set(state.getFiles().map(({ filepath }) => unitOf(filepath)));
  return order.units.filter((unit) => !begun.has(unit));
}

/**
 * The pool takes a dropped file for an error, unless the run is being cancelled. But the file must
 * not be reported as skipped, nor the run as interrupted, as it would be from version 3 on.
 */
function seemCancelledToPool(vitest) {
  vitest.isCancelling = true;
  vitest.state.cancelFiles = () => {};
  const testRun = vitest['_testRun'];
  if (testRun === undefined) return;
  const end = testRun.end.bind(testRun);
  testRun.end = (...results) => {
    vitest.isCancelling = false;
    return end(...results);
  };
}

/**
 * Vitest's own way to cancel a run would also skip the remaining tests of the files that run. So
 * only the listener of its pool is called. That one is the first after globalSetup, which may add
 * listeners of the project. Unlike those of the workers, it takes no reason.
 * @returns {() => void} drops the files that wait for a worker
 */
function dropperOfWaitingFiles(vitest) {
  const listeners = [];
  const { initializeGlobalSetup, onCancel } = vitest;
  vitest.initializeGlobalSetup = async (...values) => {
    await initializeGlobalSetup.apply(vitest, values);
    vitest.onCancel = (listener) => {
      listeners.push(listener);
      return onCancel.call(vitest, listener);
    };
  };
  return () => {
    const [ofPool] = listeners;
    if (ofPool?.length !== 0) return;
    isHandingBack = true;
    seemCancelledToPool(vitest);
    ofPool();
  };
}

/** See `Schedule` in test-runner.ts. */
function handBackIfLate(vitest, { dueMs, costsMs, lateCostMs }) {
  const dropWaitingFiles = dropperOfWaitingFiles(vitest);
  const costs = new Map(order.units.map((unit, at) => [unit, costsMs[at]]));
  const look = () => {
    const rest = unitsNotBegun(vitest);
    if (rest.length === order.units.length) setTimeout(look, LOOK_AGAIN_MS).unref();
    else if (rest.reduce((sum, unit) => sum + costs.get(unit), 0) >= lateCostMs) dropWaitingFiles();
  };
  setTimeout(look, Math.max(0, dueMs - performance.now())).unref();
}

/**
 * A file of several projects could be dropped in only some of them. And `bail` cancels a run, too,
 * which must keep its effects.
 */
function canHandBack({ projects }, specifications) {
  const files = new Set(specifications.map(({ moduleId }) => moduleId));
  return files.size === specifications.length && projects.every(({ config }) => !config.bail);
}

/** A part prints nothing and writes no report of the user's. The replay does that for all parts. */
function runPart(vitest, start) {
  const blob = vitest.reporters.find(isBlobReporter);
  blob.options = { outputFile: join(scratch, 'out', 'blob') };
  vitest.reporters = [{ onTestRunEnd: namePoolOfTypeTests }, blob];
  vitest.logger.log = () => {};
  vitest.config.coverage.reportsDirectory = join(scratch, 'coverage');
  vitest.reportCoverage = doNothing;
  // Parts would overwrite each other's record of durations and failures.
  if (UPDATE_CACHE in vitest.cache) vitest.cache[UPDATE_CACHE] = doNothing;
  else vitest.cache.results.writeToCache = doNothing;
  if (order.workers !== undefined) limitWorkers(vitest, order.workers);
  const units = new Set(order.units);
  const isOwn = ({ moduleId }) => units.has(unitOf(moduleId));
  const runFiles = vitest.runFiles.bind(vitest);
  vitest.runFiles = (specifications, ...more) => {
    const own = specifications.filter(isOwn);
    if (order.schedule && canHandBack(vitest, own)) handBackIfLate(vitest, order.schedule);
    return runFiles(own, ...more);
  };
  observe(vitest);
  return start();
}

/**
 * A part reports each file that it has not loaded as uncovered. Before version 4, such a
 * placeholder has a function and a branch that the file lacks, so it is dropped if another part has
 * loaded the file.
 */
function withoutPlaceholders(maps) {
  const hasHits = ([, file]) => Object.values(file.s).some((hits) => hits > 0);
  const loaded = new Set(
    maps.flatMap((map) => Object.entries(map).filter(hasHits)).map(([path]) => path),
  );
  const isKept = (entry) => hasHits(entry) || !loaded.has(entry[0]);
  return maps.map((map) => Object.fromEntries(Object.entries(map).filter(isKept)));
}

/**
 * Vitest's replay would report coverage also after a failure, and would not hand it to the
 * reporters.
 */
function treatCoverageAsInOneRun(vitest, provider) {
  const mergeReports = provider.mergeReports.bind(provider);
  provider.mergeReports = async (maps) => {
    const isWanted =
      vitest.state.getCountOfFailedTests() === 0 || vitest.config.coverage.reportOnFailure;
    if (isWanted) await mergeReports(withoutPlaceholders(maps));
    await provider.cleanAfterRun?.();
  };
  if (!vitest.reporters.some((reporter) => reporter.onCoverage)) return;
  const report = vitest.report.bind(vitest);
  vitest.report = async (event, ...values) => {
    if (event === 'onTestRunEnd' && vitest.state.blobs !== undefined) {
      const merged = provider.createCoverageMap();
      for (const map of vitest.state.blobs.coverages) merged.merge(structuredClone(map));
      await report('onCoverage', merged);
    }
    return report(event, ...values);
  };
}

async function replay(vitest) {
  await vitest.initCoverageProvider();
  const provider = vitest.coverageProvider;
  if (provider) {
    await provider.clean(vitest.config.coverage.clean);
    treatCoverageAsInOneRun(vitest, provider);
  }
  for (const result of order.snapshots) vitest.snapshot.add(result);
  vitest.config.mergeReports = order.blobs;
  // A reporter that ends the process has given its verdict, too. Only an error means that the
  // replay has failed.
  leave('replayed', true);
  try {
    await vitest.mergeReports();
  } catch (error) {
    leave('replayed', String(error?.message ?? error));
    return;
  }
  await recordResults(vitest);
}

/** By this record, vitest orders the files of its next run. */
async function recordResults({ cache, state }) {
  if (UPDATE_CACHE in cache) {
    const specifications = state.getTestModules().map((module) => module.toTestSpecification());
    return cache[UPDATE_CACHE](specifications, Date.now());
  }
  cache.results.updateResults(state.getFiles());
  return cache.results.writeToCache();
}

function runWhole(vitest, start) {
  withoutHarm(() => observe(vitest));
  return start();
}

async function stepIn(step) {
  const { prototype } = await vitestClass();
  const { start } = prototype;
  prototype.start = function (...filters) {
    prototype.start = start;
    return step(this, () => start.apply(this, filters));
  };
}

async function main() {
  const obstacle = obstacleInCall();
  if (obstacle !== null && order.step === 'list') return leave('listing', { obstacle });
  if (obstacle === null) {
    // At a terminal, plain `vitest` would keep watching.
    if (parse(args).options.run === undefined) addOption('--run');
    if (order.step === 'part') addOption('--reporter=blob');
    await stepIn({ list, part: runPart, replay, whole: runWhole }[order.step]);
  }
  return load(script);
}

await main();
