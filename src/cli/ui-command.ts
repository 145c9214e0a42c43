// `meshwork ui`: serves the mesh's web page on localhost, and opens it in the browser.
import { PORT_MAX } from '../util/index.ts';
import type { CliContext } from './connect.ts';
import { wholeNumber } from './job-options.ts';
import { printError, printJson, printLine } from './output.ts';
import { onSignal } from './run/exit-code.ts';
import type { CliCommand, StartUi } from './command-context.ts';

interface UiFlags {
  readonly print?: boolean;
  readonly port?: string;
}

export function addUiCommand(program: CliCommand, start: StartUi): void {
  program
    .subcommand('ui', 'show all machines and jobs on a page in the browser, until you press Ctrl-C')
    .option('--print', 'open no browser: only print the address, which lets one browser in, once')
    .option('--port <n>', 'serve it on this port of localhost, such as for `ssh -L`; default: a free one')
    .example('meshwork ui')
    .runs((context, flags: UiFlags) => uiCommand(context, flags, start));
}

async function uiCommand(context: CliContext, { print, port }: UiFlags, start: StartUi): Promise<void> {
  const ui = await start(context, wholeNumber('--port', port, 1, PORT_MAX));
  const ended = new Promise((resolve) => onSignal(resolve));
  if (context.json) printJson({ address: ui.address }, 0);
  else printLine(ui.address);
  if (print !== true && !context.json) {
    printError('the page opens in your browser; if not, open the address above. It is served until you press Ctrl-C');
    ui.open((why) => printError(`no browser was opened, since ${why}: open the address above yourself`));
  }
  await ended;
  ui.close();
}
