// `meshwork hook AGENT`: the command that a coding agent calls before each of its shell commands.
import { Argument, type Command } from 'commander';
import type { HookedAgent } from '../agents/hook-command.ts';
import { example, type Wiring } from './command-context.ts';

export function addHookCommand(
  program: Command,
  { act }: Wiring,
  answer: (agent: HookedAgent) => Promise<number>,
): void {
  example(
    program
      .command('hook')
      .addArgument(new Argument('<client>', 'whose hook it is').choices(['claude', 'codex']))
      .description(
        'answer a hook of a coding agent, so that its heavy commands wait for a slot; the agent runs this by itself',
      ),
    'meshwork hook claude < call.json',
  ).action(act(answer));
}
