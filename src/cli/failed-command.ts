import { type Command, CommanderError } from 'commander';
import { MeshError, messageOf, withSequel } from '../util/index.ts';
import { type SeparatedWords, wantsJson } from './command-words.ts';
import { shownFolder } from '../platform/files/current-folder.ts';
import { fileFault } from '../platform/files/file-fault.ts';
import { CliCommand, type CliContext } from './command-context.ts';
import { EXIT_MESHWORK } from './run/exit-code.ts';
import { DAILY_HELP, usageErrorText } from './help/help-texts.ts';
import { reportFailure, reportRefusal } from './run/own-failures.ts';

/** @returns the exit code */
export async function reportFailedCommand(
  thrown: unknown,
  program: Command,
  typed: SeparatedWords,
  context: () => CliContext,
): Promise<number> {
  const error = fileFault(thrown, "MESHWORK_HOME's disk") ?? thrown;
  const sequel = await afterFailure(error, typed, context);
  if (!(error instanceof CommanderError)) return reportError(error, typed, sequel);

  // Commander also throws after it has printed the help or the version.
  if (hasPrintedWhatWasAsked(error, program)) return 0;
  if (error.code === 'commander.help') return reportMissingCommand(program, typed);
  return reportError(usageRefusal(error, program, typed.command), typed, sequel);
}

/** Lets a command note what must outlast its failure. Returns what it has to say, or null. */
async function afterFailure(
  error: unknown,
  { command, own }: SeparatedWords,
  context: () => CliContext,
): Promise<string | null> {
  const wasHelpAsked = error instanceof CommanderError && error.exitCode === 0;
  if (wasHelpAsked || !(command instanceof CliCommand)) return null;
  try {
    return (await command.afterFailure?.(context().home, own)) ?? null;
  } catch (secondError) {
    // A MESHWORK_HOME that can't be used is mostly the reason of the first error, too.
    return messageOf(secondError) === messageOf(error) ? null : messageOf(secondError);
  }
}

/** @param sequel a sentence to add to the error */
function reportError(error: unknown, typed: SeparatedWords, sequel: string | null): number {
  const json = wantsJson(typed);
  if (sequel !== null) return reportFailure(withSequel(error, sequel), json);
  if (typed.command?.name() === 'run') return reportRefusal(error, json, shownFolder());
  return reportFailure(error, json);
}

function hasPrintedWhatWasAsked({ code, exitCode }: CommanderError, program: Command): boolean {
  if (exitCode === 0) return true;

  // After `help`, commander ends with whatever process.exitCode was before.
  const [first, topic] = program.args;
  const isKnownTopic = topic === undefined || program.commands.some((one) => one.name() === topic);
  return code === 'commander.help' && first === 'help' && isKnownTopic;
}

function reportMissingCommand(program: Command, typed: SeparatedWords): number {
  if (wantsJson(typed)) {
    const refusal = new MeshError('bad_argument', 'no command was given; see `meshwork --help`');
    return reportFailure(refusal, true);
  }

  const help =
    program.args.length === 0 ? DAILY_HELP : (typed.command ?? program).helpInformation();
  process.stderr.write(help);
  return EXIT_MESHWORK;
}

function usageRefusal(
  error: CommanderError,
  program: Command,
  command: Command | undefined,
): MeshError {
  const help = command === undefined ? 'meshwork --help' : `meshwork ${command.name()} --help`;

  // `ls` and `ps` are aliases of meshwork commands, but the user may have meant the programs of
  // these names.
  const mayBeProgram =
    error.code === 'commander.unknownCommand' || ['ls', 'ps'].includes(program.args[0] ?? '');
  const howToRun = mayBeProgram ? '. To run a program: `meshwork run -- COMMAND`' : '';

  const text = `${usageErrorText(error, command)}; see \`${help}\`${howToRun}`;
  return new MeshError('bad_argument', text);
}
