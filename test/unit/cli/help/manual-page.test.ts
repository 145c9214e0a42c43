import { expect, it } from 'vitest';
import { manualPage } from '../../../../src/cli/help/completion.ts';
import { CliCommand, type Invocation } from '../../../../src/cli/command-context.ts';

it('the manual page shows the texts of --help, and none of them can give roff an order', () => {
  const program = new CliCommand('meshwork', {} as Invocation)
    .description('run it')
    .option('--home <dir>', '.meshwork or a\\b');
  program.example('meshwork up');
  program
    .subcommand('add', 'add a host')
    .argument('<host>', "'s name")
    .example('meshwork add -- "x"');
  program.command('complete', { hidden: true });
  const lines = manualPage(program, '1.2.3').split('\n');
  expect(lines).toEqual(
    expect.arrayContaining([
      '.TH MESHWORK 1 "" "meshwork 1.2.3"',
      '.B \\-\\-home <dir>',
      '\\&.meshwork or a\\eb',
      '.SS "add [options] <host>"',
      "\\&'s name",
      '    $ meshwork add \\-\\- \\(dqx\\(dq',
    ]),
  );
  expect(lines.join()).not.toContain('complete');
  // Below the options it would pass for an example of the last one.
  expect(lines.slice(lines.indexOf('.SH EXAMPLE')).slice(0, 4)).toEqual([
    '.SH EXAMPLE',
    '.PP',
    '.nf',
    '    $ meshwork up',
  ]);
});
