import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { fillScript, type Logger, messageOf } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import MAKE_PIPES from './make-pipes.sh' with { type: 'text' };

/**
 * A real pipe for the stdio of commands. Node.js uses socket pairs, which `> /dev/stderr` can't
 * open on Linux. Node.js can't call pipe(2), so a shell makes pipes as here-documents, and this
 * process opens them at `/proc/PID/fd/N`.
 */
export interface Pipe {
  readonly readFd: number;
  readonly writeFd: number;
}

const POOL_LOW_COUNT = 16;
const BATCH_TIMEOUT_MS = 15_000;
/** After this many failures in a row, the next recipe is tried. */
const FAILURES_MAX = 3;

interface Recipe {
  readonly shell: string;
  /** By here-documents, or by process substitution: see `make-pipes.sh`. */
  readonly way: 'document' | 'process';
  /** The descriptors at which the shell opens the pipes. */
  readonly fds: readonly number[];
}

const fdsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => first + index);

/**
 * A short here-document is a pipe in bash since 5.1 (earlier ones use files), and in dash and
 * BusyBox.
 */
const RECIPES: readonly Recipe[] = [
  { shell: 'bash', way: 'document', fds: fdsFrom(10, 32) },
  { shell: 'sh', way: 'document', fds: fdsFrom(3, 7) },
  { shell: 'bash', way: 'process', fds: fdsFrom(10, 16) },
];

export function closeQuietly(fd: number, log: Logger): void {
  try {
    closeSync(fd);
  } catch (error) {
    log.error('cannot close a descriptor', { fd, error: messageOf(error) });
  }
}

/** Keeps pipes ready, because making them takes another process (see `Pipe`). */
export class PipePool {
  readonly #log: Logger;
  readonly #pipes: Pipe[] = [];
  /**
   * Index of the entry of RECIPES in use. It is past the end once all have failed, and on systems
   * without /proc.
   */
  #recipeIndex = system.hasProc ? 0 : RECIPES.length;
  #failures = 0;
  #making: Promise<void> | null = null;

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Call this once at the start, so that the first command need not wait. */
  async fill(): Promise<void> {
    while (this.#needsMore(POOL_LOW_COUNT)) await this.#makeMore();
  }

  /** @returns pipes that the caller now owns; null if this system can't make any */
  async take(count: number): Promise<Pipe[] | null> {
    while (this.#needsMore(count)) await this.#makeMore();
    const pipes = this.#pipes.length < count ? null : this.#pipes.splice(0, count);
    void this.fill();
    return pipes;
  }

  #needsMore(count: number): boolean {
    return this.#pipes.length < count && this.#recipeIndex < RECIPES.length;
  }

  /** All callers wait for one batch. Never rejects. */
  #makeMore(): Promise<void> {
    return (this.#making ??= this.#tryRecipe().finally(() => (this.#making = null)));
  }

  async #tryRecipe(): Promise<void> {
    const recipe = RECIPES[this.#recipeIndex];
    if (recipe === undefined) return;
    try {
      this.#pipes.push(...(await makeBatch(recipe)));
      this.#failures = 0;
    } catch (error) {
      this.#log.warn('cannot make pipes', { shell: recipe.shell, error: messageOf(error) });
      this.#failures += 1;
      if (this.#failures % FAILURES_MAX === 0) this.#recipeIndex += 1;
    }
  }
}

async function makeBatch(recipe: Recipe): Promise<Pipe[]> {
  const options = recipe.shell === 'bash' ? ['--norc'] : [];
  const scriptArgs = [recipe.way, ...recipe.fds.map(String)];
  const shell = spawn(
    recipe.shell,
    [...options, '-c', fillScript(MAKE_PIPES), 'sh', ...scriptArgs],
    {
      stdio: ['pipe', 'pipe', 'ignore'],
      timeout: BATCH_TIMEOUT_MS,
    },
  );
  try {
    await whenPipesMade(shell);
    const pipes = openEnds(recipe.fds.map((fd) => `/proc/${shell.pid}/fd/${fd}`));
    // Removes the texts of the here-documents.
    for (const { readFd } of pipes) readSync(readFd, Buffer.alloc(16));
    return pipes;
  } finally {
    shell.stdin.destroy();
    shell.stdout.destroy();
  }
}

function whenPipesMade(shell: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    shell.once('error', reject);
    shell.once('exit', (code) => reject(new Error(`it exited with ${code}`)));
    shell.stdout?.once('data', () => resolve());
    // The shell may end first. Nothing more is needed from it then.
    shell.stdin?.on('error', reject);
  });
}

/**
 * Opens each path for reading and for writing.
 * @throws if one is not a pipe, after closing all that it has opened
 */
function openEnds(paths: readonly string[]): Pipe[] {
  const opened: number[] = [];
  const open = (path: string, flags: number): number => {
    const fd = openSync(path, flags);
    opened.push(fd);
    return fd;
  };
  try {
    return paths.map((path) => {
      const readFd = open(path, constants.O_RDONLY);
      if (!fstatSync(readFd).isFIFO()) throw new Error('its here-documents are files');
      return { readFd, writeFd: open(path, constants.O_WRONLY) };
    });
  } catch (error) {
    for (const fd of opened) closeSync(fd);
    throw error;
  }
}
