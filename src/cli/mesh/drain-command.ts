import type { Command } from 'commander';
import { ownCommand } from '../../util/index.ts';
import { quote } from '../argument-bytes.ts';
import { type CliContext, withApi } from '../connect.ts';
import { printAnswer } from '../output.ts';
import { example, type Wiring } from '../command-context.ts';

export function addDrainCommands(program: Command, { context, act }: Wiring): void {
  const which = 'its name, or the start of its id; without it: this node';
  example(
    program
      .command('drain')
      .argument('[node]', which)
      .description('run no new jobs of other nodes until `undrain`, even after restarts; jobs that run there continue'),
    'meshwork drain && meshwork status --watch',
  ).action(act((node?: string) => drainCommand(context(), node, true)));
  example(
    program.command('undrain').argument('[node]', which).description('run jobs of other nodes again'),
    'meshwork undrain laptop',
  ).action(act((node?: string) => drainCommand(context(), node, false)));
}

/** `drain` and `undrain`. @param typed the node as the user names it; undefined: this one */
async function drainCommand(context: CliContext, typed: string | undefined, drain: boolean): Promise<number> {
  const params = { drain, ...(typed === undefined ? {} : { node: typed }) };
  const report = await withApi(context.connect, (api) => api.call('drain', params));
  const { node, name, changed, notices } = report;
  const who = `${name} (${node.slice(0, 8)})`;
  // Names the node as it was typed, because other nodes may have the same name.
  const undrain = ownCommand(typed === undefined ? 'undrain' : `undrain ${quote(typed)}`);
  const done = drain
    ? `drained ${who}: it takes no new jobs of others until \`${undrain}\`; jobs that run there continue`
    : `undrained ${who}: it takes jobs of others again`;
  const already = `${who} ${drain ? 'was drained already' : 'was not drained'}: nothing was changed`;
  printAnswer(context, report, [changed ? done : already, ...notices]);
  return 0;
}
