// `meshwork shims`: prints the shell code that routes heavy commands, such as `make`, through meshwork.
import { Argument } from 'commander';
import { MeshError } from '../util/index.ts';
import { makeShims, SHELL_CODE } from '../agents/shims/folder.ts';
import type { CliCommand, CliContext } from './command-context.ts';
import { printJson, printText } from './output.ts';

type Shell = keyof typeof SHELL_CODE;

export function addShimsCommand(program: CliCommand): void {
  program
    .subcommand(
      'shims',
      'print lines that have make, npm and other heavy commands of a shell share slots and find the best node',
    )
    .addArgument(new Argument('<shell>', 'the shell that reads the lines').choices(Object.keys(SHELL_CODE)))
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
  // A shell within a job reads its start file, too, but needs no shims: it has its slot already.
  const shims = process.env['MESHWORK_JOB_ID'] ? null : makeShims(home, cliPath, process.env);
  const code = shims === null ? '' : SHELL_CODE[shell](shims);
  if (json) printJson({ folder: shims?.folder ?? null, code });
  else printText(code);
}
