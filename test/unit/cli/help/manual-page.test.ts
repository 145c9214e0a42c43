import { expect, it } from 'vitest';
import { CliCommand, type Invocation } from '../../../../src/cli/command-context.ts';
import { manualPage } from '../../../../src/cli/help/manual-page.ts';

function manualLines(): string[] {
  const program = new CliCommand('meshwork', {} as Invocation)
    .description('run it')
    .option('--home <dir>', '.meshwork or a\\b');
  program.example('meshwork up');
  program
    .subcommand('add', 'add a host')
    .argument('<host>', "'s name")
    .example('meshwork add -- "x"');
  program.command('complete', { hidden: true });
  return manualPage(program, '1.2.3').split('\n');
}

it('the manual page shows the texts of --help so that none can give roff an order', () => {
  expect(manualLines()).toEqual(
    expect.arrayContaining([
      '.TH MESHWORK 1 "" "meshwork 1.2.3"',
      '.B \\-\\-home <dir>',
      '\\&.meshwork or a\\eb',
      '.SS "add [options] <host>"',
      "\\&'s name",
      '    $ meshwork add \\-\\- \\(dqx\\(dq',
    ]),
  );
});

it('the manual page leaves out hidden commands', () => {
  expect(manualLines().join()).not.toContain('complete');
});

it('the manual page gives the example of the program a section of its own', () => {
  const lines = manualLines();
  // Below the options it would pass for an example of the last one.
  expect(lines.slice(lines.indexOf('.SH EXAMPLE')).slice(0, 4)).toEqual([
    '.SH EXAMPLE',
    '.PP',
    '.nf',
    '    $ meshwork up',
  ]);
});
