import { existsSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DAY_MS } from '../util/index.ts';
import { ifThere, namesIn, NO_ACCESS, UNWRITABLE } from '../platform/files/if-there.ts';
import type { Home } from './home-paths.ts';

/**
 * Marker files are deleted after this time, so a job that ended longer ago must not be reported as
 * new.
 */
export const SEEN_KEPT_MS = 7 * DAY_MS;
/** Stands in place of a job's id in the marker for `isReading`. */
const READING = 'reading';
const CREATE_ERRORS = [...UNWRITABLE, 'EEXIST'];

/**
 * Records which job endings an agent's session has seen, as empty marker files shared by MCP server
 * and hooks.
 */
export class SeenEnds {
  readonly #folder: string;
  readonly #session: string;
  #readers = 0;

  constructor(home: Pick<Home, 'jobs'>, session: string) {
    this.#folder = join(home.jobs, 'seen');
    this.#session = encodeURIComponent(session);
  }

  /**
   * Marks a job's end as seen.
   * @returns false if it was marked before or can't be marked: a report of it could then repeat
   */
  mark(job: string): boolean {
    ifThere(() => mkdirSync(this.#folder, { mode: 0o700 }), CREATE_ERRORS);
    const createMarker = (): void => writeFileSync(this.#fileOf(job), '', { flag: 'wx' });
    return ifThere(createMarker, CREATE_ERRORS) !== null;
  }

  has(job: string): boolean {
    return existsSync(this.#fileOf(job));
  }

  /**
   * Whether an MCP tool call is in progress that may be about to tell the agent that a job has
   * ended.
   */
  get isReading(): boolean {
    return this.has(READING);
  }

  async whileReading<T>(read: () => Promise<T>): Promise<T> {
    this.mark(READING);
    this.#readers += 1;
    try {
      return await read();
    } finally {
      if (--this.#readers === 0) rmSync(this.#fileOf(READING), { force: true });
    }
  }

  sweep(): void {
    for (const name of namesIn(this.#folder, NO_ACCESS)) {
      const madeMs = statSync(join(this.#folder, name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
      if (Date.now() - madeMs > SEEN_KEPT_MS) rmSync(join(this.#folder, name), { force: true });
    }
  }

  #fileOf(job: string): string {
    return join(this.#folder, `${this.#session}.${job}`);
  }
}
