import { Argument } from 'commander';
import { MeshError } from '../util/index.ts';
import type { CliCommand, CliContext } from './command-context.ts';
import { printJson, printText } from './output/print.ts';
import { makeShims } from '../agents/shims/folder.ts';
import { SHELL_CODE } from '../agents/shims/shell-code.ts';

type Shell = keyof typeof SHELL_CODE;

export function addShimsCommand(program: CliCommand): void {
  program
    .subcommand(
      'shims',
      'print shell code that routes make, npm and other heavy commands through meshwork, to the best node',
    )
    .addArgument(
      new Argument('<shell>', 'the shell that reads the lines').choices(Object.keys(SHELL_CODE)),
    )
    .example(
      `echo 'eval "$(meshwork shims bash)"' >> ~/.bashrc`,
      `echo 'meshwork shims fish | source' >> ~/.config/fish/config.fish`,
    )
    .runs(shimsCommand);
}

async function shimsCommand({ home, cliPath, json }: CliContext, shell: Shell): Promise<void> {
  if (home.path.includes(':'))
    throw new MeshError(
      'bad_argument',
      `no PATH can hold ${home.path}, which has a colon: choose another MESHWORK_HOME`,
    );

  // A shell inside a job also runs its startup file, but needs no shims, since the job has a slot
  // already.
  const shims = process.env['MESHWORK_JOB_ID'] ? null : makeShims(home, cliPath, process.env);
  const code = shims === null ? '' : SHELL_CODE[shell](shims);
  if (json) printJson({ folder: shims?.folder ?? null, code });
  else printText(code);
}
