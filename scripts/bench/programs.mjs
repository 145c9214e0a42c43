// Starts, times and ends the programs of the benchmark.
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { plainEnvironment, signal } from '../loopback-mesh.mjs';
import { median } from './report.mjs';
import { handOver } from './turns.mjs';

/** No program lives longer, also not one that holds a testbed through its pauses. */
export const RUN_MS_MAX = 60 * 60_000;
const READY_MS_MAX = 60_000;
const POLL_MS = 20;
const END_MS_MAX = 3000;

/** Only root has the folders of sshd and ip in the PATH. */
export const SEARCH_PATH = `${process.env.PATH}:/usr/sbin:/sbin`;

/** These variables slow each start of Node.js or Python, or change how it runs. */
export const ENVIRONMENT = {
  ...plainEnvironment(),
  PATH: SEARCH_PATH,
  NO_COLOR: '1',
  NODE_EXTRA_CA_CERTS: undefined,
  NODE_OPTIONS: undefined,
  PYTHONDONTWRITEBYTECODE: undefined,
};

/** The first cores that this process may use. */
export const CORES = (
  existsSync('/proc/self/status') ? readFileSync('/proc/self/status', 'utf8') : ''
)
  .replace(/^[^]*Cpus_allowed_list:\s*(\S+)[^]*$/, '$1')
  .split(',')
  .flatMap((range) => {
    const [from, to = from] = range.split('-').map(Number);
    return to > from ? [from, from + 1] : [from];
  });

export function check(holds, fault) {
  if (!holds) throw new Error(fault);
}

export async function until(what, isReady) {
  const deadline = performance.now() + READY_MS_MAX;
  while (!(await isReady())) {
    check(performance.now() < deadline, `waited in vain for ${what}`);
    await delay(POLL_MS);
  }
}

/**
 * Times the contenders in turns, so that whatever else the machine does meets all of them. Of a
 * contender `{ prepare, run, verify }` only `run` is timed; each gets the number of the round, and
 * `verify` also what `run` returned.
 *
 * @returns the median milliseconds of each
 */
export async function inTurns({ rounds, warmUps = 0 }, contenders) {
  const times = contenders.map(() => []);
  for (let round = 0; round < warmUps + rounds; round++) {
    for (const [index, { prepare, run, verify }] of contenders.entries()) {
      await prepare?.(round);
      const began = performance.now();
      const result = await run(round);
      if (round >= warmUps) times[index].push(performance.now() - began);
      await verify(round, result);
    }
    await handOver();
  }
  return times.map(median);
}

/**
 * Programs that end together. Each has a process group of its own, so Ctrl-C reaches only the
 * benchmark.
 */
export class Programs {
  #running = new Set();
  #sessions = [];
  #isEnding = false;

  /** @returns what the program has written so far, and `ended`, which gives its exit code */
  start([file, ...args], { cwd, env, input = '' } = {}) {
    check(!this.#isEnding, 'the benchmark is ending');
    const child = spawn(file, args, {
      cwd,
      env: { ...ENVIRONMENT, ...env },
      detached: true,
      timeout: RUN_MS_MAX,
    });
    const program = { pid: child.pid, home: env?.MESHWORK_HOME, stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'])
      child[name].setEncoding('utf8').on('data', (text) => (program[name] += text));
    // A program that does not read its input is judged by its exit code.
    child.stdin.on('error', () => undefined).end(input);
    child.once('error', (error) => (program.stderr += error.message));
    program.ended = new Promise((resolve) =>
      child.once('close', (code, name) => resolve(code ?? name)),
    );
    this.#running.add(program);
    void program.ended.finally(() => this.#running.delete(program));
    return program;
  }

  /**
   * Runs a program that must succeed.
   * @returns its stdout
   */
  async run(words, options) {
    const program = this.start(words, options);
    const code = await program.ended;
    check(
      code === 0,
      `${words.join(' ').slice(0, 500)} ended with ${code}: ${program.stderr || program.stdout}`,
    );
    return program.stdout;
  }

  /**
   * Starts a server, and waits until it writes something that matches `ready`.
   * @returns its pid and the match
   */
  async serve(words, ready, options) {
    const program = this.start(words, options);
    const match = () => ready.exec(program.stdout + program.stderr);
    await until(words.join(' '), () => match() !== null || !this.#running.has(program));
    check(match() !== null, `${words.join(' ')} did not start: ${program.stderr}`);
    return { pid: program.pid, match: match() };
  }

  /** For a program that a library starts: `end` begins with `session.close()`. */
  closeAtEnd(session) {
    check(!this.#isEnding, 'the benchmark is ending');
    this.#sessions.push(session);
  }

  /** The programs that run with this MESHWORK_HOME. */
  pidsAt(home) {
    return [...this.#running].filter((program) => program.home === home).map(({ pid }) => pid);
  }

  /** Ends the latest first, so that a client ends before its server. */
  async end() {
    this.#isEnding = true;
    for (const session of this.#sessions) await session.close();
    for (const program of [...this.#running].toReversed()) {
      for (const name of ['SIGTERM', 'SIGKILL']) {
        if (this.#running.has(program)) signal(-program.pid, name);
        await Promise.race([program.ended, delay(END_MS_MAX, null, { ref: false })]);
      }
    }
  }
}
