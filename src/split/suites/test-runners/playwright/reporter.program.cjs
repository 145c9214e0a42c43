// A reporter for Playwright Test that prints nothing. It writes the settings, tests and results of
// a listing, a part, a merge or a whole run into the folder `out` beside it. `orders.json` beside it
// says what else it is to do.
'use strict';
const { writeFileSync } = require('node:fs');
const { join, relative } = require('node:path');
const { pathToFileURL } = require('node:url');

const { task } = require('./orders.json');
/** Playwright begins each error with the call that has failed. */
const NO_BROWSER = /^(?:Error: )?browserType\.launch\w*: (.*)/;

const writeOut = (name, text) => writeFileSync(join(__dirname, 'out', name), text);
const textOf = (error) => error.stack ?? error.message ?? error.value ?? '';

function fileSuiteOf(test) {
  let suite = test.parent;
  while (suite.type !== 'file') suite = suite.parent;
  return suite;
}

function describeTest(test) {
  const [, project, , ...titles] = test.titlePath();
  const { file } = fileSuiteOf(test).location;
  const failedResult = test.results.findLast(({ status }) => status !== test.expectedStatus);
  return {
    id: test.id,
    file: relative(process.cwd(), file),
    isDeclaredElsewhere: test.location.file !== file,
    line: test.location.line,
    project,
    titles,
    hasLocks: (test.locks ?? []).length > 0,
    isMeantToSkip: test.expectedStatus === 'skipped',
    hasEnded: test.results.some(({ status }) => status !== 'interrupted'),
    outcome: test.outcome(),
    ms: test.results.reduce((sum, { duration }) => sum + Math.max(0, duration), 0),
    message: failedResult?.errors.map(textOf).join('\n') ?? '',
    attachments: test.results.flatMap(({ attachments }) =>
      attachments.flatMap(({ path }) => path ?? []),
    ),
  };
}

/**
 * Reporters are not told the user's reporters if the command names others, nor a list of web
 * servers.
 */
async function loadedConfigOf(file) {
  if (!file) return {};
  const loaded = require.cache[file]?.exports ?? (await import(pathToFileURL(file).href));
  return loaded.default ?? loaded;
}

async function settingsOf(config, suite) {
  const asWritten = await loadedConfigOf(config.configFile);
  const projects = suite.suites.map((one) => one.project());
  const servers = [asWritten, ...projects].flatMap(({ webServer }) => webServer ?? []);
  const reporters =
    typeof asWritten.reporter === 'string' ? [[asWritten.reporter]] : (asWritten.reporter ?? []);
  return {
    version: config.version,
    configFile: config.configFile || null,
    rootDir: config.rootDir,
    outputDirs: [...new Set(projects.map(({ outputDir }) => outputDir))],
    reporters: reporters.map(([name, options]) => ({
      name,
      hasFile: options?.outputFile !== undefined,
    })),
    servers: servers.map(
      ({ url, port }) => url ?? (port === undefined ? null : `http://localhost:${port}`),
    ),
    hasDependencies: projects.some(
      ({ dependencies, teardown }) => dependencies.length > 0 || teardown,
    ),
    hasGlobalHooks: Boolean(config.globalSetup || config.globalTeardown),
    asksForOneWorker: [asWritten, ...(asWritten.projects ?? [])].some(
      ({ workers }) => workers === 1,
    ),
    isSharded: Boolean(config.shard),
    updatesSnapshots: ['all', 'changed'].includes(config.updateSnapshots),
    workers: config.workers,
  };
}

module.exports = class SplitReporter {
  #config;
  #suite;
  #errors = [];
  #lacksBrowser = false;

  constructor() {
    // A test may start Playwright, too.
    delete process.env.PW_TEST_REPORTER;
  }

  /** A merge in which no reporter prints would tell of each of its steps. */
  printsToStdio() {
    return task !== 'observe';
  }

  onBegin(config, suite) {
    this.#config = config;
    this.#suite = suite;
  }

  onError(error) {
    this.#errors.push(textOf(error));
  }

  onTestEnd(_test, { error }) {
    if (task !== 'run elsewhere' || this.#lacksBrowser) return;
    const why = NO_BROWSER.exec(error?.message ?? '')?.[1];
    if (why === undefined) return;
    this.#lacksBrowser = true;
    writeOut('unfit', `it can't start the browser (${why})`);
    // Playwright then stops its workers and web servers, as after Ctrl-C.
    process.kill(process.pid, 'SIGINT');
  }

  async onEnd({ status }) {
    if (task === 'merge') return writeOut('status', status);
    if (task === 'list')
      writeOut('settings', JSON.stringify(await settingsOf(this.#config, this.#suite)));
    const report = {
      tests: this.#suite.allTests().map(describeTest),
      errors: this.#errors,
      maxFailures: this.#config.maxFailures,
      failsOnFlaky: this.#config.failOnFlakyTests === true,
      outputDir: this.#config.projects[0]?.outputDir ?? '',
    };
    return writeOut('report', JSON.stringify(report));
  }
};
