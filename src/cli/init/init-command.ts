// Declares `meshwork init`. Its work is loaded only when it runs, since that reads whole projects.
import type { CliCommand } from '../command-context.ts';

export function addInitCommand(program: CliCommand): void {
  program
    .subcommand(
      'init',
      'make this project ready for offloading: decide its secrets, and compare its checks and builds on each node',
    )
    .argument(
      '[command...]',
      'further commands to compare; put each in quotes if there are several',
    )
    .option('--yes', 'ask nothing: compare only known tools and the given commands')
    .example('meshwork init', "meshwork init --yes 'bin/ci --quick'")
    .runs(async (context, words: string[], { yes }: { yes?: true }) => {
      const { makeReady } = await import('./make-ready.ts');
      return makeReady(context, words, yes === true);
    });
}
