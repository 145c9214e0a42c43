// How a command of the command line is declared, what all of them share, and how they reach or
// start the daemon.
import { Command, type CommandOptions } from 'commander';
import { hasCode, MeshError, nullOn, cliCommand } from '../util/index.ts';
import { bringDown, ensureDaemon, type Home, stopService } from '../client/daemon-control.ts';
import type { HookedAgent } from '../agents/hook-command.ts';
import type { ApiClient, ApiParams, Check, PlainMethod } from '../client/types.ts';
import type { UpOptions } from './mesh/up-flags.ts';

/** Starts the server of src/web. */
export type StartUi = (
  context: CliContext,
  port: number,
) => Promise<{
  readonly address: string;
  open(onFailure: (why: string) => void): void;
  close(): void;
}>;

/**
 * Runs the checks of `doctor`. If `trial` is given, also runs a tiny project on each node until it
 * is aborted.
 */
export type Examine = (home: Home, trial: AbortSignal | null) => Promise<readonly Check[]>;

/**
 * The ways into other subjects. src/main.ts gives them to the command line, so that this folder needs
 * no code of the daemon or the MCP server.
 */
export interface EntryPoints {
  /** The path of dist/cli.js, which is run again to start the daemon. */
  readonly cliPath: string;
  readonly runDaemon: (home: Home, flags: UpOptions) => Promise<number>;
  readonly examine: Examine;
  readonly startUi: StartUi;
  readonly runMcp: (home: Home) => Promise<number>;
  readonly answerHook: (agent: HookedAgent) => Promise<number>;
}

/** The state of one run of the program, which all `CliCommand` objects share. */
export interface Invocation {
  /** @throws MeshError if no command can use this MESHWORK_HOME */
  readonly context: () => CliContext;
  exitCode: number;
}

/**
 * Gets the command's arguments, then its options. The exit code is 0 unless it returns another or
 * throws.
 */
type Action = (context: CliContext, ...args: never[]) => Promise<number | void>;

/**
 * Runs if the command has failed, even because its words could not be parsed.
 * @returns a sentence that is added to the error, or null
 */
type AfterFailure = (home: Home, words: readonly string[]) => Promise<string | null>;

/**
 * A command of commander that has examples, and whose action gets the context and decides the exit
 * code.
 */
export class CliCommand extends Command {
  readonly invocation: Invocation;
  examples: readonly string[] = [];
  afterFailure: AfterFailure | null = null;

  constructor(name: string, invocation: Invocation) {
    super(name);
    this.invocation = invocation;
  }

  override createCommand(name: string): CliCommand {
    return new CliCommand(name, this.invocation);
  }

  subcommand(name: string, description: string, options?: CommandOptions): CliCommand {
    return this.command(name, options).description(description);
  }

  /** Shows command lines in the help of this command, and on the manual page. */
  example(...lines: readonly string[]): this {
    this.examples = lines;
    const title = lines.length === 1 ? 'Example' : 'Examples';
    const shown = lines.map((line) => `  $ ${line}`).join('\n');
    return this.addHelpText('after', `\n${title}:\n${shown}`);
  }

  ifItFails(afterFailure: AfterFailure): this {
    this.afterFailure = afterFailure;
    return this;
  }

  runs(action: Action): this {
    return this.action(async (...args: unknown[]) => {
      const exitCode = await action(this.invocation.context(), ...(args as never[]));
      this.invocation.exitCode = exitCode ?? 0;
    });
  }
}

/** Lets commander gather the values of an option that may be repeated. */
export const collect = (
  value: string,
  previous: readonly string[] | undefined,
): readonly string[] => [...(previous ?? []), value];

/**
 * Checks a job id from the command line. An empty one, as from an unset variable in a script, is
 * refused.
 */
export function givenJobId(text: string): string {
  if (text !== '') return text;
  throw new MeshError(
    'bad_argument',
    'the id of the job is empty, so nothing was done; `meshwork jobs` lists the ids',
  );
}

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

export const askDaemon = <M extends PlainMethod>(open: Connect, method: M, params: ApiParams<M>) =>
  withApi(open, (api) => api.call(method, params));

export const nullIfDown = nullOn('daemon_not_running');

interface StartOptions {
  /** Flags of `up` for a daemon that this call starts. */
  readonly flags?: readonly string[];
  /** Whether a daemon that this call starts runs on even if `use` fails. */
  readonly staysUp?: boolean;
  /** Whether the caller itself ends a daemon that this call starts, once `use` has succeeded. */
  readonly isTemporary?: boolean;
}

/**
 * Like `withApi`, but starts the daemon if none runs, and reports that on stderr. That daemon is
 * ended here only if `use` fails.
 */
export async function withDaemon<T>(
  { home, cliPath }: CliContext,
  use: (api: ApiClient) => Promise<T>,
  { flags = [], staysUp = false, isTemporary = false }: StartOptions = {},
): Promise<T> {
  const { api, started } = await ensureDaemon(home, { cliPath, flags });
  try {
    if (started) await reportStart(api, isTemporary);
    return await use(api);
  } catch (error) {
    // After a time-out, the daemon may still be at work, such as linking to the mesh that it
    // joined.
    const isStillNeeded = staysUp || (!isTemporary && hasCode(error, 'timeout'));
    if (started && !isStillNeeded && !api.closed) await endStartedDaemon(api, home);
    throw error;
  } finally {
    api.close();
  }
}

async function reportStart(api: ApiClient, isTemporary: boolean): Promise<void> {
  const { name, listen, mdns } = await api.call('settings', {});
  const settings = `name ${name}, listen ${listen}, mDNS ${mdns ? 'on' : 'off'}`;
  const howToChange = `. To change that, give the flags of \`up\` to \`${cliCommand('restart')}\``;
  const end = isTemporary ? ' for a moment' : howToChange;
  process.stderr.write(`started this node's daemon (${settings})${end}\n`);
}

async function endStartedDaemon(api: ApiClient, home: Home): Promise<void> {
  await bringDown(api);
  await stopService(home);
  process.stderr.write('the daemon that was started for this has ended again\n');
}
