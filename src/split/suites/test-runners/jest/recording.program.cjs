// Records the results of jest's test files on one node, and plays them back to jest on another. A
// recording has one line of JSON for each result. What many results share, such as the map of a
// covered file, has a line of its own.
'use strict';
const { appendFileSync, existsSync, readFileSync, writeFileSync } = require('node:fs');
const { isAbsolute, relative, resolve } = require('node:path');

const NEWLINE = 0x0a;

/**
 * Errors keep their message, and a value that contains itself is cut off. Both are usual in
 * `failureDetails`.
 */
function toJson(root) {
  const ancestors = [];
  return JSON.stringify(root, function (_key, value) {
    if (typeof value === 'bigint') return String(value);
    if (typeof value !== 'object' || value === null) return value;
    while (ancestors.length > 0 && ancestors.at(-1).written !== this) ancestors.pop();
    if (ancestors.some(({ original }) => original === value)) return '[Circular]';
    const written =
      typeof value.stack === 'string'
        ? { ...value, message: value.message, stack: value.stack }
        : value;
    ancestors.push({ original: value, written });
    return written;
  });
}

/** A reporter. */
class Recorder {
  #file;
  #configs;
  #folder;
  #sharedIndexes = new Map();

  constructor(file, configs, folder) {
    this.#file = file;
    this.#configs = configs;
    this.#folder = folder;
    writeFileSync(file, '');
  }

  onTestFileResult({ path, context }, { coverage, v8Coverage, ...result }) {
    this.#write({
      unit: relative(this.#folder, path),
      project: this.#configs.indexOf(context.config),
      folder: this.#folder,
      result: toJson(result),
      coverage: coverage && Object.values(coverage).map((file) => this.#packCoverage(file)),
      v8Coverage: v8Coverage?.map((script) => this.#packV8Coverage(script)),
    });
  }

  /**
   * jest would now instrument each file of these projects that no test has loaded. The replay does
   * that once.
   */
  onRunComplete(contexts) {
    contexts.clear();
  }

  #packCoverage(file) {
    const { s, f, b, ...maps } = file.data ?? file;
    return { counts: { s, f, b }, maps: this.#share(maps) };
  }

  /** The source map lies in this node's cache, so it has to travel. */
  #packV8Coverage({ result, codeTransformResult }) {
    if (!codeTransformResult) return { result };
    const { sourceMapPath, ...code } = codeTransformResult;
    const sourceMap =
      sourceMapPath && existsSync(sourceMapPath) ? readFileSync(sourceMapPath, 'utf8') : null;
    return { result, transformed: this.#share({ code, sourceMap }) };
  }

  #share(value) {
    const shared = JSON.stringify(value);
    if (!this.#sharedIndexes.has(shared)) {
      this.#sharedIndexes.set(shared, this.#sharedIndexes.size);
      this.#write({ shared });
    }
    return this.#sharedIndexes.get(shared);
  }

  #write(line) {
    appendFileSync(this.#file, `${JSON.stringify(line)}\n`);
  }
}

/** The recording of one part, whose paths are moved to the call's folder on this node. */
class Recording {
  entries = [];
  #file;
  #folder;
  #shared = [];

  constructor(file, folder) {
    this.#file = file;
    this.#folder = folder;
    const bytes = readFileSync(file);
    for (let start = 0, end; (end = bytes.indexOf(NEWLINE, start)) >= 0; start = end + 1) {
      const line = JSON.parse(bytes.toString('utf8', start, end));
      if (line.shared === undefined) this.entries.push(line);
      else this.#shared.push(line.shared);
    }
  }

  resultOf({ unit, folder, result, coverage, v8Coverage }) {
    const moveInText = (_key, value) =>
      typeof value === 'string' ? value.replaceAll(`${folder}/`, () => `${this.#folder}/`) : value;
    return {
      ...JSON.parse(result, moveInText),
      testFilePath: resolve(this.#folder, unit),
      coverage:
        coverage && Object.fromEntries(coverage.map((file) => this.#unpackCoverage(file, folder))),
      v8Coverage: v8Coverage?.map((script) => this.#unpackV8Coverage(script)),
    };
  }

  #unpackCoverage({ counts, maps }, folder) {
    const move = (path) =>
      path && isAbsolute(path) ? resolve(this.#folder, relative(folder, path)) : path;
    const file = { ...JSON.parse(this.#shared[maps]), ...counts };
    file.path = move(file.path);
    const map = file.inputSourceMap;
    if (map)
      file.inputSourceMap = {
        ...map,
        sourceRoot: move(map.sourceRoot),
        sources: map.sources.map(move),
      };
    return [file.path, file];
  }

  #unpackV8Coverage({ result, transformed }) {
    if (transformed === undefined) return { result };
    const { code, sourceMap } = JSON.parse(this.#shared[transformed]);
    const sourceMapPath = sourceMap === null ? null : `${this.#file}-${transformed}.map`;
    if (sourceMapPath !== null && !existsSync(sourceMapPath))
      writeFileSync(sourceMapPath, sourceMap);
    return { result, codeTransformResult: { ...code, sourceMapPath } };
  }
}

/** The recorded results that count, each by its project and unit. */
function countedResults(parts, callFolder) {
  const results = new Map();
  for (const { file, counted } of parts) {
    const recording = new Recording(file, callFolder);
    const units = new Set(counted);
    for (const entry of recording.entries)
      if (units.has(entry.unit))
        results.set(`${entry.project} ${entry.unit}`, () => recording.resultOf(entry));
  }
  return results;
}

/**
 * Makes a runner for jest that runs no test, and reports the recorded results instead. `onMatch` is
 * called if these are the results of exactly the tests that jest has found, but for those that
 * `--bail` spared.
 */
function replayRunnerOf({ parts, mayLackResults, configs, callFolder, onMatch }) {
  return class ReplayRunner {
    supportsEventEmitters = true;
    #listeners = new Map();

    on(event, listener) {
      this.#listeners.set(event, listener);
      return () => this.#listeners.delete(event);
    }

    async runTests(tests) {
      const results = countedResults(parts, callFolder);
      const keyOf = ({ context, path }) =>
        `${configs.indexOf(context.config)} ${relative(callFolder, path)}`;
      const recorded = tests.filter((test) => results.has(keyOf(test)));
      const hasStrayResults = recorded.length < results.size;
      const lacksResults = recorded.length < tests.length;
      // A thrown error would reach the user's reporters, and they are to see only the whole run
      // that follows.
      if (hasStrayResults || (lacksResults && !mayLackResults)) process.exit(1);
      onMatch();
      for (const test of recorded) await this.#replay(test, results.get(keyOf(test))());
    }

    async #replay(test, result) {
      await this.#emit('test-file-start', test);
      if (result.testResults.length === 0)
        return this.#emit('test-file-failure', test, result.testExecError);
      for (const one of result.testResults.filter(({ status }) => status !== 'pending')) {
        const { ancestorTitles, fullName, title, startAt } = one;
        await this.#emit('test-case-start', test.path, {
          ancestorTitles,
          fullName,
          title,
          startedAt: startAt,
        });
        await this.#emit('test-case-result', test.path, one);
      }
      return this.#emit('test-file-success', test, result);
    }

    #emit(event, ...values) {
      return this.#listeners.get(event)?.(values);
    }
  };
}

module.exports = { Recorder, replayRunnerOf };
