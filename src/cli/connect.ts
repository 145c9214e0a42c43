// Connects a subcommand to the daemon, and starts the daemon if the subcommand needs that.
import { hasCode, nullOn, ownCommand } from '../util/index.ts';
import type { ApiClient } from '../client/api-client.ts';
import { ensureDaemon, type Home } from '../client/daemon-control.ts';
import type { PlainMethod } from '../client/connection.ts';
import type { ApiParams } from '../protocol/control-socket.ts';
import { bringDown, stopService } from './mesh/daemon-end.ts';

export interface CliContext {
  readonly home: Home;
  readonly cliPath: string;
  readonly json: boolean;
  readonly connect: Connect;
  /** The user's command, which follows the options of `run`, `map` and `explain`. */
  readonly words: readonly string[];
}

export type Connect = () => Promise<ApiClient>;

export async function withApi<T>(open: Connect, use: (api: ApiClient) => Promise<T>): Promise<T> {
  const api = await open();
  try {
    return await use(api);
  } finally {
    api.close();
  }
}

/** Makes one request on a connection of its own. */
export const askDaemon = <M extends PlainMethod>(open: Connect, method: M, params: ApiParams<M>) =>
  withApi(open, (api) => api.call(method, params));

/** Turns the error that no daemon runs into null, and throws all others. */
export const ifDown = nullOn('daemon_not_running');

export interface StartOptions {
  /** Flags of `up` for a daemon that this call starts. */
  readonly flags?: readonly string[];
  /** Whether a daemon that this call starts runs on even if `use` fails. */
  readonly staysUp?: boolean;
  /** Whether a daemon that this call starts is needed only until the command ends. */
  readonly isPassing?: boolean;
}

/** As `withApi`, but starts the daemon if none runs, and says so. */
export async function withDaemon<T>(
  context: CliContext,
  use: (api: ApiClient) => Promise<T>,
  { flags = [], staysUp = false, isPassing = false }: StartOptions = {},
): Promise<T> {
  const { api, started } = await ensureDaemon(context.home, 'cli', { cliPath: context.cliPath, flags });
  try {
    if (started) {
      const { name, listen, mdns } = await api.call('settings', {});
      const has = `name ${name}, listen ${listen}, mDNS ${mdns ? 'on' : 'off'}`;
      const change = `. To change that, give the flags of \`up\` to \`${ownCommand('restart')}\``;
      process.stderr.write(`started this node's daemon (${has})${isPassing ? ' for a moment' : change}\n`);
    }
    return await use(api);
  } catch (error) {
    // After a time-out, the daemon may still be at work, such as linking to the mesh that it joined.
    if (started && !staysUp && !api.closed && (isPassing || !hasCode(error, 'timeout'))) {
      await bringDown(api, false);
      await stopService(context.home);
      process.stderr.write('the daemon that was started for this has ended again\n');
    }
    throw error;
  } finally {
    api.close();
  }
}
