// A view that all commands of a tree share. A sleeping process, its "holder", keeps the mount
// namespace alive, and each command enters it by nsenter(1).
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { messageOf } from '../../util/index.ts';
import {
  type ServerPlaces,
  VIEW_VARIABLE,
  withPlaces,
} from '../../commands/rules/environment/server-tools.ts';
import { deadline } from '../../platform/pause.ts';
import { runProgram } from '../../platform/run-program.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { lookUpCommand } from '../program-search.ts';
import { ViewKeeper } from './view-keeper.ts';
import {
  holderArguments,
  serverVariables,
  systemPath,
  type ViewPlan,
  wordsInView,
} from './view-making.ts';

/** A view is ready after some 20 ms if the machine is not busy. */
const READY_MS_MAX = 30_000;
const ERROR_CHARS_MAX = 300;
/**
 * The script that makes a view prints this before each topmost folder or link that it makes on the
 * disk.
 */
const MADE = 'made ';
const KEEPER_DESCRIPTOR = 3;

/** The account that commands run as; null if that is this process's own. */
export type ViewUser = { readonly uid: number; readonly gid: number } | null;

export interface PathView {
  readonly isAlive: boolean;
  /** The path by which this process reaches the view's `/`. Absent if each command makes its own. */
  readonly viewRoot?: string;
  /**
   * Wraps a command so that it runs in this view. The resulting process becomes the command itself,
   * with its pid.
   * @param cwd as the user typed it, which becomes PWD. The process enters it by the project's own
   *   path
   * @param namedVariables those that the submitter has set for this command, which the view must
   *   not replace
   */
  enter(command: Command, cwd: string, namedVariables?: readonly string[]): Command;
  /**
   * @param lingers keeps the view a little longer, since the runner may still begin items of a
   *   group in it
   */
  close(lingers?: boolean): void;
}

export class HeldView implements PathView {
  readonly keeper: ViewKeeper;
  readonly #holder: ChildProcess;
  readonly #nsenter: string;
  readonly #plan: ViewPlan;
  readonly #places: ServerPlaces;

  /**
   * Starts the process that makes a view and keeps it alive. Rejects with its error output.
   * @param onMade gets each topmost folder or link that is made on the disk for the view
   */
  static async start(
    plan: ViewPlan,
    user: ViewUser,
    onMade: (path: string) => void,
  ): Promise<HeldView> {
    const port = String(await freePort());
    const nsenter = await lookUpCommand('nsenter', systemPath(), '/');
    if (nsenter.kind !== 'found') throw new Error('nsenter is not installed');

    const holder = spawn('unshare', holderArguments(plan), {
      cwd: '/',
      env: { PATH: systemPath(), LC_ALL: 'C' },
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
      detached: true,
      uid: user?.uid,
      gid: user?.gid,
    });
    // The keeper would outlive a holder that fails, and keep its pipes from closing.
    holder.once('exit', () => holder.stdio[KEEPER_DESCRIPTOR]?.destroy());
    await whenReady(holder, onMade);

    return new HeldView(holder, nsenter.file, plan, port);
  }

  private constructor(holder: ChildProcess, nsenter: string, plan: ViewPlan, port: string) {
    this.keeper = new ViewKeeper(holder.stdio[KEEPER_DESCRIPTOR] as Duplex);
    this.#holder = holder;
    this.#nsenter = nsenter;
    this.#plan = plan;
    // The holder's working directory is the view's private folder. Its path via /proc is short
    // enough for sockets.
    this.#places = { own: `/proc/${holder.pid}/cwd`, kept: plan.serverFolder ?? '', port };
  }

  get isAlive(): boolean {
    return this.#holder.exitCode === null && this.#holder.signalCode === null;
  }

  get viewRoot(): string {
    return `/proc/${this.#holder.pid}/root`;
  }

  enter(command: Command, cwd: string, namedVariables: readonly string[] = []): Command {
    const userNamespace = this.#plan.isRoot ? [] : ['-U', '--preserve-credentials'];
    const intoView = [this.#nsenter, '-t', String(this.#holder.pid), ...userNamespace, '-m'];

    const forServers = serverVariables(namedVariables).map(
      ([name, value]) => `${name}=${withPlaces(value, this.#places)}`,
    );
    const variables = [`${VIEW_VARIABLE}=${this.#places.own}`, ...forServers];
    const inView = wordsInView(command, cwd, this.#plan.shown, variables);
    return { kind: 'argv', argv: [...intoView, ...inView] };
  }

  close(lingers = false): void {
    this.keeper.close();
    // `end.sh` waits a little longer if its stdin closes without a line.
    this.#holder.stdin?.end(lingers ? '' : '\n');
  }
}

/**
 * Tests entering a view, which needs other programs than making one. Rejects with their error
 * output.
 */
export async function tryToEnter(view: PathView, user: ViewUser): Promise<void> {
  const trial = view.enter({ kind: 'argv', argv: ['true'] }, '/');
  const [file = '', ...args] = trial.kind === 'argv' ? trial.argv : [];
  const env = { PATH: systemPath(), LC_ALL: 'C' };
  const end = await runProgram({ file, args, env, user, timeoutMs: READY_MS_MAX, isUrgent: true });
  if (end.kind === 'exited' && end.code === 0) return;

  const why =
    end.kind === 'exited' ? end.stderr.toString().trim().slice(0, ERROR_CHARS_MAX) : end.kind;
  throw new Error(`no command can enter one: ${why}`);
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  return port;
}

/** Waits for the holder's line `ready`. Rejects with its error output. */
function whenReady(holder: ChildProcess, onMade: (path: string) => void): Promise<void> {
  const { stdin, stdout, stderr } = holder;
  let errorText = '';
  stderr?.on('data', (bytes: Buffer) => {
    errorText = `${errorText}${bytes.toString()}`.slice(0, ERROR_CHARS_MAX);
  });
  // The pipe breaks when the holder ends. The next command that needs the view will notice.
  stdin?.on('error', () => undefined);

  return new Promise((resolve, reject) => {
    const fail = (why: string): void => {
      clearTimeout(readyTimer);
      stdin?.destroy();
      reject(new Error(why));
    };
    const readyTimer = deadline(
      () => fail(`it was not made within ${READY_MS_MAX / 1000} s`),
      READY_MS_MAX,
    );
    holder.once('error', (error) => fail(messageOf(error)));
    holder.once('close', (code) => fail(errorText.trim() || `unshare ended with ${code}`));

    if (stdout === null) return;
    createInterface(stdout).on('line', (line) => {
      if (line.startsWith(MADE)) onMade(line.slice(MADE.length));
      if (line !== 'ready') return;
      clearTimeout(readyTimer);
      holder.unref();
      resolve();
    });
  });
}
