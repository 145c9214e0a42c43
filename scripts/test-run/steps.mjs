// Runs the steps of a test run as processes, and counts what has passed and failed.
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, relative } from 'node:path';
import { signal } from '../loopback-mesh.mjs';

/** How many of the test files that took longest are listed after a long run. */
const SLOWEST_SHOWN = 20;
/** How many failed tests are named again at the end of a run, and how much of each one's error. */
const FAILED_SHOWN = 12;
const ERROR_CHARS_MAX = 160;
/** With more files at once, the ports and the process table of one machine get crowded. */
const WORKERS_MAX = 8;
const NAMING_SKIPPED = ['--includeTaskLocation', '--reporter=./scripts/test-run/skip-reasons.mjs'];

/**
 * How many test files run at once.
 * @param perCore above 1 for tests that often wait, as those of real daemons do
 */
export const workersFor = (perCore) =>
  Math.min(WORKERS_MAX, Math.ceil(availableParallelism() * perCore));

/** @param {Map<string, number>} secondsOfFiles */
function printSlowest(secondsOfFiles) {
  const slowest = [...secondsOfFiles].toSorted(([, a], [, b]) => b - a).slice(0, SLOWEST_SHOWN);
  console.log('The test files that took longest:');
  for (const [name, seconds] of slowest)
    console.log(`${seconds.toFixed(0).padStart(5)} s  ${name}`);
}

/** The end of a log is often all that is kept of it, so the failed tests are named there, too. */
function printFailed(files) {
  const failed = files.flatMap(({ name, assertionResults }) =>
    assertionResults
      .filter(({ status }) => status === 'failed')
      .map((test) => ({ ...test, file: relative('.', name) })),
  );
  for (const { file, title, failureMessages } of failed.slice(0, FAILED_SHOWN)) {
    const [firstLine] = (failureMessages[0] ?? '').split('\n');
    console.log(`! ${file}: ${title}\n  ${firstLine.slice(0, ERROR_CHARS_MAX)}`);
  }
}

export class Steps {
  passed = 0;
  failed = 0;
  /** The titles of the steps that have failed. */
  failures = [];
  /** How long each test file took when it first ran, by its path. */
  secondsOfFiles = new Map();
  #folder;
  #environment;
  /** For each step that runs: the function that ends it, and resolves once it has ended. */
  #stoppers = new Set();
  #isStopped = false;

  /**
   * @param folder takes the reports of vitest
   * @param environment what each step has, unless it names another one
   */
  constructor(folder, environment) {
    this.#folder = folder;
    this.#environment = environment;
  }

  /**
   * Runs a program that counts as one test. Its output is shown at its end, so that several can run
   * at once.
   * @param options.isLive shows the output as it comes
   * @param options.mustFinish lets the program end by itself if the run is interrupted
   * @returns whether it ended well
   */
  async check(title, words, options = {}) {
    const isGood = await this.#run(title, words, options);
    if (isGood) this.passed += 1;
    else this.#noteFailure(title, 1);
    return isGood;
  }

  /**
   * Runs vitest.
   * @param words what it is to run; all suites if there are none
   * @param options.importing a file of the source. Only tests whose imports lead to it are run
   */
  async test(title, words, options) {
    const { env = {}, workers, importing } = options;
    const { showsSlowest = false, namesSkipped = true } = options;
    const report = join(this.#folder, `${title.replaceAll(' ', '-')}.json`);
    const timesFile = `${report}.times`;
    const vitest = [
      process.execPath,
      'node_modules/vitest/vitest.mjs',
      ...(importing === undefined ? ['run'] : ['related', importing, '--run']),
      '--reporter=dot',
      '--reporter=./scripts/test-run/early-failures.mjs',
      '--reporter=./scripts/test-run/file-times.mjs',
      ...(namesSkipped ? NAMING_SKIPPED : []),
      '--reporter=json',
      `--outputFile.json=${report}`,
      `--maxWorkers=${workers}`,
    ];
    const environment = { ...this.#environment, MESHWORK_TEST_BUILT: '1', NO_COLOR: '1', ...env };
    const isGood = await this.#run(title, [...vitest, ...words], {
      env: { ...environment, TEST_TIMES_FILE: timesFile },
      isLive: true,
      // meshwork carries the limits that were set within a session to other nodes. In a session of
      // their own, the tests do not depend on the caller's `ulimit`.
      hasOwnSession: true,
    });
    if (!existsSync(report)) {
      this.#noteFailure(`${title} left no report`, 1);
      return;
    }

    const { numPassedTests, numFailedTests, testResults } = JSON.parse(
      readFileSync(report, 'utf8'),
    );
    const times = Object.entries(JSON.parse(readFileSync(timesFile, 'utf8')));
    this.secondsOfFiles = new Map([...times, ...this.secondsOfFiles]);
    if (showsSlowest) printSlowest(this.secondsOfFiles);
    printFailed(testResults);
    this.passed += numPassedTests;
    // Vitest can fail outside of any test: in a setup, or by an error that nobody handled.
    if (!isGood) this.#noteFailure(title, Math.max(numFailedTests, 1));
  }

  /** Ends the steps that run, and starts no more. */
  async stop() {
    this.#isStopped = true;
    await Promise.all([...this.#stoppers].map((stop) => stop()));
  }

  #noteFailure(title, count) {
    this.failed += count;
    this.failures.push(title);
  }

  async #run(title, [program, ...words], options) {
    const { env = this.#environment, isLive = false, mustFinish = false } = options;
    const { hasOwnSession: detached = false } = options;
    if (this.#isStopped) return false;
    const heading = `\n== ${title}`;
    if (isLive) console.log(heading);
    const startedMs = performance.now();

    const child = spawn(program, words, { env, detached, stdio: ['ignore', 'pipe', 'pipe'] });
    const closed = new Promise((resolve) => child.on('close', resolve));
    const stop = () => {
      // A terminal's Ctrl-C does not reach another session, so its whole group is told.
      if (!mustFinish) signal(detached ? -child.pid : child.pid, 'SIGTERM');
      return closed;
    };
    this.#stoppers.add(stop);

    const output = [];
    const take = (chunk) => (isLive ? process.stdout.write(chunk) : output.push(chunk));
    child.stdout.on('data', take);
    child.stderr.on('data', take);
    child.on('error', (error) => take(Buffer.from(`${error.message}\n`)));
    const code = await closed;
    this.#stoppers.delete(stop);

    const said = Buffer.concat(output).toString().trimEnd();
    if (said !== '') console.log(`${heading}\n${said}`);
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    console.log(`== ${title}: ${code === 0 ? 'ok' : 'FAILED'} (${seconds} s)`);
    return code === 0;
  }
}
