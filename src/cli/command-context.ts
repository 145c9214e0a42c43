// How a command of the command line is declared, and what all of them share.
import { Command, type CommandOptions } from 'commander';
import { MeshError } from '../util/index.ts';
import type { Home } from '../client/daemon-control.ts';
import type { HookedAgent } from '../agents/hook-command.ts';
import type { CliContext } from './connect.ts';
import type { Check } from '../client/types.ts';
import type { UpOptions } from './mesh/up-flags.ts';

/** Starts the server of src/web. */
export type StartUi = (
  context: CliContext,
  port: number,
) => Promise<{ readonly address: string; open(onFailure: (why: string) => void): void; close(): void }>;

/** With `trial`, a tiny project is run on each node, unless that is aborted. */
export type Examine = (home: Home, trial: AbortSignal | null) => Promise<readonly Check[]>;

/** What src/main.ts gives to the command line, so that this folder needs no code of the daemon or the MCP server. */
export interface CliParts {
  /** dist/cli.js, started again for the daemon. */
  readonly cliPath: string;
  readonly runDaemon: (home: Home, flags: UpOptions) => Promise<number>;
  readonly examine: Examine;
  readonly startUi: StartUi;
  readonly runMcp: (home: Home, cliPath: string) => Promise<number>;
  readonly answerHook: (agent: HookedAgent) => Promise<number>;
}

/** One call of the program. All of its commands share this. */
export interface Invocation {
  /** @throws MeshError if no command can use this MESHWORK_HOME */
  readonly context: () => CliContext;
  exitCode: number;
}

/** Gets the command's arguments, then its options. The exit code is 0 unless it returns another or throws. */
type Action = (context: CliContext, ...args: never[]) => Promise<number | void>;

/** A command of commander that has examples, and whose action gets the context and decides the exit code. */
export class CliCommand extends Command {
  readonly invocation: Invocation;
  examples: readonly string[] = [];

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
    return this.addHelpText('after', `\n${title}:\n${lines.map((line) => `  $ ${line}`).join('\n')}`);
  }

  runs(action: Action): this {
    return this.action(async (...args: unknown[]) => {
      this.invocation.exitCode = (await action(this.invocation.context(), ...(args as never[]))) ?? 0;
    });
  }
}

export const repeat = (value: string, previous: readonly string[] | undefined): readonly string[] => [
  ...(previous ?? []),
  value,
];

/** Reads a job's id from the command line. It is empty where a script has not set its variable. */
export function givenJobId(text: string): string {
  if (text !== '') return text;
  throw new MeshError('bad_argument', 'the id of the job is empty, so nothing was done; `meshwork jobs` lists the ids');
}
