// The types and small helpers that all subcommands of the command line share.
import type { Command } from 'commander';
import { MeshError } from '../util/index.ts';
import type { Home } from '../client/daemon-control.ts';
import type { HookedAgent } from '../agents/hook-command.ts';
import type { CliContext, Connect } from './connect.ts';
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

/** What `program.ts` gives to the functions that add commands to the command line. */
export interface Wiring {
  readonly context: () => CliContext;
  readonly open: Connect;
  /** The words of the user's command, as `run` and `map` take them. */
  readonly words: () => readonly string[];
  /** Makes an action for commander of a function that returns the exit code. */
  readonly act: (action: (...args: never[]) => Promise<number>) => (...args: unknown[]) => Promise<void>;
}

const EXAMPLES = new WeakMap<Command, readonly string[]>();

/** Shows command lines in the help of a command, and on the manual page. */
export function example(command: Command, ...lines: readonly string[]): Command {
  EXAMPLES.set(command, lines);
  const title = lines.length === 1 ? 'Example' : 'Examples';
  return command.addHelpText('after', `\n${title}:\n${lines.map((line) => `  $ ${line}`).join('\n')}`);
}

export const examplesOf = (command: Command): readonly string[] => EXAMPLES.get(command) ?? [];

export const repeat = (value: string, previous: readonly string[] | undefined): readonly string[] => [
  ...(previous ?? []),
  value,
];

/** Reads a job's id from the command line. It is empty where a script has not set its variable. */
export function givenJobId(text: string): string {
  if (text !== '') return text;
  throw new MeshError('bad_argument', 'the id of the job is empty, so nothing was done; `meshwork jobs` lists the ids');
}
