// The private folder through which the processes of one split run find each other. The job's first
// process makes it and puts it into the command's PATH. Each caught call reads its orders there,
// and leaves its result.
import { hash } from 'node:crypto';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { JobSpec } from '../client/types.ts';
import { ifThere, UNREADABLE } from '../platform/files/if-there.ts';
import { writeJsonFile } from '../platform/files/json-file.ts';
import { pause } from '../platform/pause.ts';
import { system } from '../platform/system/this-system.ts';
import { isPlainPath, MS_PER_SECOND } from '../util/index.ts';
import { callScriptOf, SESSION_PREFIX } from './catcher-scripts.ts';
import PYTEST_CATCHER from './catchers/catch_in_pytest.py' with { type: 'text' };
import type { SplitSettings } from './project-split.ts';
import type { CallResult } from './suites/call-result.ts';
import type { Variables } from './variables.ts';

const PYTEST_MODULE = 'meshwork_catcher';
/**
 * After Ctrl-C, a package manager may end before the parts of its test runner have. A job has 5 s
 * before it is killed.
 */
const CALLS_END_MS_MAX = 4 * MS_PER_SECOND;
const POLL_MS = 50;

/**
 * What every caught call has to know of the run. It holds no value of a variable, since those may
 * be secret.
 */
export interface SessionOrders {
  readonly home: string;
  /**
   * The job that runs the user's command. Parts are nested in it, so that they may borrow its slot
   * and its locks.
   */
  readonly job: string | null;
  /** The job as the user described it, without its variables. */
  readonly spec: JobSpec;
  /** The project's root, or the command's folder if it lies in no project. */
  readonly root: string;
  /** The section `[split]` of the project's settings. */
  readonly split: SplitSettings;
  /** The variables that `--env` named. */
  readonly namedVariables: readonly string[];
  /** A `variableDigest` for each variable that the command began with. */
  readonly variableDigests: readonly string[];
}

/** A call is noted when it begins, so that one which never ends is not overlooked. */
export interface NotedCall {
  readonly pid: number;
  readonly cwd: string;
  /** The call as a user would type it in the command's folder. */
  readonly line: string;
  readonly result: CallResult | null;
}

export const pythonFolderOf = (session: string): string => join(session, 'python');

export const variableDigest = (name: string, value: string): string =>
  hash('sha256', `${name}=${value}`, 'base64');

export const digestsOf = (env: Variables): string[] =>
  Object.entries(env).map(([name, value = '']) => variableDigest(name, value));

export class Session {
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** @param meshwork the words that start this program */
  static create(orders: SessionOrders, meshwork: readonly string[]): Session {
    const session = new Session(makeSessionFolder());
    mkdirSync(session.#callsFolder);
    writeJsonFile(session.#ordersFile, orders);
    writeFileSync(session.callScript, callScriptOf([...meshwork, 'split-call']), { mode: 0o700 });
    installPytestPlugin(pythonFolderOf(session.folder));
    return session;
  }

  get callScript(): string {
    return join(this.folder, 'call');
  }

  get #ordersFile(): string {
    return join(this.folder, 'orders.json');
  }

  get #callsFolder(): string {
    return join(this.folder, 'calls');
  }

  readOrders(): SessionOrders {
    return JSON.parse(readFileSync(this.#ordersFile, 'utf8')) as SessionOrders;
  }

  /**
   * Notes this process's call, or replaces that note. Calls are named so that they sort by their
   * beginning.
   */
  noteCall(call: Omit<NotedCall, 'pid'>): void {
    const name = `${Math.round(performance.timeOrigin)}-${process.pid}.json`;
    writeJsonFile(join(this.#callsFolder, name), { ...call, pid: process.pid } satisfies NotedCall);
  }

  readCalls(): NotedCall[] {
    const names = readdirSync(this.#callsFolder).filter((name) => name.endsWith('.json'));
    return names
      .toSorted()
      .map((name) => JSON.parse(readFileSync(join(this.#callsFolder, name), 'utf8')) as NotedCall);
  }

  /** Waits a little for calls that still run. Those that don't end in time have no result. */
  async endedCalls(): Promise<NotedCall[]> {
    const isRunning = ({ pid, result }: NotedCall): boolean =>
      result === null && system.process(pid) !== null;
    const untilMs = performance.now() + CALLS_END_MS_MAX;

    for (;;) {
      const calls = this.readCalls();
      if (calls.every(({ result }) => result !== null)) return calls;
      // A call may have noted its result just before its process ended.
      if (!calls.some(isRunning) || performance.now() > untilMs) return this.readCalls();
      await pause(POLL_MS);
    }
  }

  makeScratchFolder(): string {
    return mkdtempSync(join(this.folder, 'scratch-'));
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 2 });
  }
}

/** The folder enters the PATH, so it lies in TMPDIR only if that has a plain path. */
function makeSessionFolder(): string {
  const makeIn = (parent: string): string =>
    realpathSync(mkdtempSync(join(parent, SESSION_PREFIX)));
  if (isPlainPath(realpathSync(tmpdir()))) return makeIn(tmpdir());
  return ifThere(() => makeIn('/tmp'), [...UNREADABLE, 'EROFS']) ?? makeIn(tmpdir());
}

function installPytestPlugin(folder: string): void {
  const metadata = join(folder, `${PYTEST_MODULE}-1.dist-info`);
  mkdirSync(metadata, { recursive: true });
  writeFileSync(join(folder, `${PYTEST_MODULE}.py`), PYTEST_CATCHER);
  writeFileSync(
    join(metadata, 'METADATA'),
    `Metadata-Version: 2.1\nName: ${PYTEST_MODULE}\nVersion: 1\n`,
  );
  writeFileSync(
    join(metadata, 'entry_points.txt'),
    `[pytest11]\n${PYTEST_MODULE} = ${PYTEST_MODULE}\n`,
  );
}
