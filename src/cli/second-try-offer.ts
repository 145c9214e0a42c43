// After `setup`: offers to let a failing check count on the node where it ran. Agents work
// test-first, so most of their second tries only confirm a red test.
import { maySetSecondTry, saveIfLacking } from '../client/daemon-control.ts';
import { ensureHome, type Home } from '../client/home-paths.ts';
import { cliCommand, escapeControls, messageOf } from '../util/index.ts';
import type { CliContext } from './command-context.ts';
import { printError, printLine } from './output/print.ts';
import { canAsk, saysYes } from './output/questions.ts';

const say = (text: string): void => void printLine(escapeControls(text));

/**
 * Does nothing unless a person sits at the terminal, and has chosen no rule yet. The work of `setup`
 * is done by now, so a failure is only reported.
 */
export async function offerIfLacking({ home, json }: CliContext): Promise<void> {
  if (!canAsk(json)) return;
  await offer(home).catch((error: unknown) => printError(messageOf(error)));
}

async function offer(home: Home): Promise<void> {
  if (await maySetSecondTry(home.config)) return;

  printLine('');
  say(
    'With [jobs] second_try = "if_lacking", a test that fails on another machine does not run again here, unless something seems to be missing there. ' +
      'That spares this machine, but a library or browser that is missing there can look like a red test.',
  );
  if (!(await saysYes('Set it for the commands that are given on this machine?')))
    return say(
      `Nothing was set. \`${cliCommand('config set jobs.second_try if_lacking')}\` sets it later.`,
    );

  ensureHome(home);
  await saveIfLacking(home.config);
  say(`It is set in ${home.config}, and holds from now on.`);
}
