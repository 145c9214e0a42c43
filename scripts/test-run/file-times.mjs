// A reporter for vitest that notes how long each file has held a worker. The report in JSON counts
// only from the first test to the last, and so misses hooks and the build of the last release.
import { writeFileSync } from 'node:fs';

export default class FileTimes {
  #startedMs = new Map();
  #seconds = {};

  onTestModuleQueued({ relativeModuleId: path }) {
    this.#startedMs.set(path, performance.now());
  }

  onTestModuleEnd({ relativeModuleId: path }) {
    this.#seconds[path] = (performance.now() - this.#startedMs.get(path)) / 1000;
  }

  onTestRunEnd() {
    writeFileSync(process.env.TEST_TIMES_FILE, JSON.stringify(this.#seconds));
  }
}
