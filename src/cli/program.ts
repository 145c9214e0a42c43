// The command line.
//
// `quick-commands.ts` declares the commands that people type most, and `other-commands.ts` the rest,
// which is loaded only when it is needed. A command parses its words, asks the daemon through
// `src/client`, and prints the answer as text or as JSON through `output/`. Commands lie in files
// named `…-command(s).ts`, in a folder for each subject: `mesh/` has those for the daemon and its
// mesh, and `add/` installs meshwork through ssh. `help/` makes the help, the manual page and the
// completions from the same declarations. docs/reference/commands.md is the contract.

import { COMMIT, MeshError, setCommandHome, VERSION } from '../util/index.ts';
import { PROTOCOL } from '../protocol/version.ts';
import { NO_HOME } from '../protocol/jobs/launch-files.ts';
import { connectNextDaemon, type ApiClient } from '../client/api-client.ts';
import { isDefaultHome, resolveHome } from '../client/daemon-control.ts';
import { quote, wordsAsTyped } from './argument-bytes.ts';
import { misplacedOption, separateWords, type SeparatedWords, wantsJson } from './command-words.ts';
import {
  CliCommand,
  type CliContext,
  type EntryPoints,
  type Invocation,
} from './command-context.ts';
import { firstWord, QUICK } from './first-word.ts';
import { HELP } from './help/help-texts.ts';
import { misplacedNode } from './misplaced-node.ts';
import { printError, printText } from './output/print.ts';
import { reportOutputError } from './run/own-failures.ts';
import { addQuickCommands } from './quick-commands.ts';
import { reportFailedCommand } from './failed-command.ts';

const INSIDE_CLUSTER_JOB =
  'a command on a cluster cannot call meshwork, since the daemon is on the login machine; nothing was done. Run the program directly, or call meshwork on your own machine';

/**
 * Parses the command line, runs the subcommand and prints the result.
 * @param argv without node and the script
 */
export async function runCli(argv: readonly string[], entryPoints: EntryPoints): Promise<number> {
  // If the words can't be separated, all of them count as meshwork's own.
  let typed: SeparatedWords = { command: undefined, own: argv, words: [] };
  const context = (): CliContext => contextOf(program, typed, entryPoints.cliPath);
  const invocation = { context, exitCode: 0 };

  const program: CliCommand = bareProgram(invocation);
  addQuickCommands(program);
  if (!QUICK.includes(firstWord(argv))) {
    const { addOtherCommands } = await import('./other-commands.ts');
    addOtherCommands(program, entryPoints);
  }

  try {
    typed = separateWords(program, wordsAsTyped(argv));
    refuseVersionWithCommand(typed);
    await program.parseAsync([...typed.own], { from: 'user' });
  } catch (thrown) {
    invocation.exitCode = await reportFailedCommand(thrown, program, typed, context);
  }

  const hint = invocation.exitCode === 0 ? null : await misplacedWordHint(typed, context);
  if (hint !== null) printError(hint);
  return reportOutputError() ?? invocation.exitCode;
}

function bareProgram(invocation: Invocation): CliCommand {
  // The first line is the version alone, as scripts expect it.
  const version = `${VERSION}\ncommit ${COMMIT}, protocol ${PROTOCOL}`;
  return new CliCommand('meshwork', invocation)
    .example('meshwork up && meshwork run -- make -j8')
    .description(
      'Run a command on whichever of your machines should finish it first, with no server in the middle.',
    )
    .option('--home <dir>', 'folder with all files of this node, instead of MESHWORK_HOME')
    .option('--json', 'print one JSON document on stdout and nothing else there')
    .version(version, '-v, --version')
    .exitOverride()
    .configureOutput({ writeOut: printText, writeErr: () => undefined })
    .configureHelp(HELP)
    .showSuggestionAfterError(true);
}

/** From now on, the commands that messages suggest name this context's MESHWORK_HOME, too. */
function contextOf(program: CliCommand, typed: SeparatedWords, cliPath: string): CliContext {
  const home = resolveHome(program.opts<{ home?: string }>().home, process.env);
  if (home.path === NO_HOME) throw new MeshError('refused', INSIDE_CLUSTER_JOB);
  setCommandHome(isDefaultHome(home) ? null : quote(home.path));

  const connect = (): Promise<ApiClient> => connectNextDaemon(home);
  return { home, cliPath, json: wantsJson(typed), connect, words: typed.words };
}

/** The parser would print the version and end with 0, as if the user's command had passed. */
function refuseVersionWithCommand({ own, words }: SeparatedWords): void {
  const flag = own.find((word) => word === '-v' || word === '--version');
  if (flag === undefined || words.length === 0) return;
  const text = `${flag} prints meshwork's version, so nothing ran: leave it out`;
  throw new MeshError('bad_argument', text);
}

/** A hint for a failed command with a word that was probably meant for meshwork; else null. */
async function misplacedWordHint(
  typed: SeparatedWords,
  context: () => CliContext,
): Promise<string | null> {
  if (typed.words.length === 0 || typed.isMarked === true) return null;
  return misplacedOption(typed) ?? misplacedNode(typed, async () => context().connect());
}
