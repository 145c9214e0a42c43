// Finds out whether the client of docker or podman has an engine that answers. A request would wake
// Docker Desktop from its resource saver, and a mere connection an engine behind a socket of
// systemd. So the client only tells its address, and an engine counts if something listens there.
import { basename } from 'node:path';
import { RecentMap, type Variables } from '../../util/index.ts';
import type { EngineAccount } from '../container-engines.ts';
import { realPathOrNull } from '../files/user-files.ts';
import { outputOnSuccess, type ProgramEnd, runProgram, whyFailed } from '../run-program.ts';
import { readProcAsync } from '../system/proc-files.ts';
import { system } from '../system/this-system.ts';
import { tryConnect } from '../try-connect.ts';

const ANSWER_MS_MAX = 3000;
const CLIENTS_KEPT_MAX = 64;
const CHOOSES_ENGINE = /^(?:DOCKER|CONTAINER)_/;
/** A client that can't tell its address is tried only if it misses its context or its engine. */
const FINDS_NONE = /context.*(?:not found|does not exist)|(?:cannot|failed to) connect/i;
/** Podman reaches its machine on a Mac by such an address. */
const PORT_OF_LOCALHOST = /^\w+:\/\/(?:\w+@)?(?:localhost|127\.0\.0\.1):(\d+)/;
/** A listening socket in /proc/net/unix has the flag __SO_ACCEPTCON: see proc(5). */
const LISTENING_PATH = /(?<= 00010000 \w+ \w+ +\d+ )\/.*/g;

const ADDRESS_QUESTIONS = {
  docker: ['context', 'inspect', '--format', '{{.Endpoints.docker.Host}}'],
  podman: ['system', 'connection', 'list', '--format', '{{.URI}}'],
};
export type Client = keyof typeof ADDRESS_QUESTIONS;

/** The client whose engine a tool uses; null if it uses none. On Linux, podman is its own engine. */
export function clientBehind(tool: string): Client | null {
  const name = tool.replace(/-compose$/, '');
  return name === 'docker' || (name === 'podman' && !system.hasProc) ? name : null;
}

export class EngineCheck {
  /** Where each client has last found an engine, so that it need not run before every command. */
  readonly #addresses = new RecentMap<string, string>(CLIENTS_KEPT_MAX);

  forget(): void {
    this.#addresses.clear();
  }

  /** True also if that can't be told: the command then runs, and says what is wrong. */
  async answers(client: Client, path: string, account: EngineAccount): Promise<boolean> {
    const key = JSON.stringify([path, choiceIn(account.env as Variables)]);
    const known = this.#addresses.get(key);
    if (known !== undefined && (await mayListen(known))) return true;

    const ask = (args: readonly string[]): Promise<ProgramEnd> =>
      runProgram({ file: path, args, ...account, timeoutMs: ANSWER_MS_MAX, isUrgent: true });
    const asked = await ask(ADDRESS_QUESTIONS[client]);
    const hasNoAddress = FINDS_NONE.test(whyFailed(client, asked));
    const told = outputOnSuccess(asked) ?? (hasNoAddress ? '' : 'unknown');
    for (const address of told.match(/.+/g) ?? []) {
      if (!(await mayListen(address))) continue;
      this.#addresses.set(key, address);
      return true;
    }

    // Nothing is there to be woken. But a script may run the client in a virtual machine, and the
    // address is then one of that machine.
    const end = await ask(['version']);
    return end.kind !== 'exited' || end.code === 0;
  }
}

const choiceIn = (env: Variables): [string, string][] =>
  Object.entries(env).filter(([name]) => CHOOSES_ENGINE.test(name));

/** False only for an address of this machine at which nothing listens. */
async function mayListen(address: string): Promise<boolean> {
  const port = PORT_OF_LOCALHOST.exec(address)?.[1];
  if (port !== undefined) return (await system.listeningPorts([Number(port)])).size > 0;
  if (!address.startsWith('unix://')) return true;

  const socket = await realPathOrNull(address.slice('unix://'.length));
  return socket !== null && ((await isListedByLinux(socket)) || (await mayConnect(socket)));
}

/** Linux lists the sockets of systemd, but not those of other namespaces, as of rootless docker. */
async function isListedByLinux(socket: string): Promise<boolean> {
  const table = system.hasProc ? await readProcAsync('/proc/net/unix') : '';
  const alike = table.match(LISTENING_PATH)?.filter((path) => basename(path) === basename(socket));
  return (await Promise.all((alike ?? []).map(realPathOrNull))).includes(socket);
}

/** The file of a socket often outlasts its engine. */
async function mayConnect(socket: string): Promise<boolean> {
  return (await tryConnect({ path: socket }, ANSWER_MS_MAX)) !== 'ECONNREFUSED';
}
