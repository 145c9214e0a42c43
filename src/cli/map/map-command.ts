import { parseHalt, type Halt } from '../../client/batch/halt.ts';
import { onSignal } from '../run/exit-code.ts';
import { namedOpenFiles, openFilesRefusal } from '../run/open-files.ts';
import { addChanges, NOTHING_SEEN, printChanges } from '../run/changes-view.ts';
import { jobCommandOf, jobSpecOf, wholeNumber, type JobOptions, badArgument } from '../job-options.ts';
import { CommandTemplate } from './command-template.ts';
import { Joblog } from './joblog.ts';
import { argumentsIn } from './map-arguments.ts';
import { MapBatch, WIDTH_MAX, type MapPlan } from './map-batch.ts';
import { printError } from '../output.ts';
import { ProgressBar } from '../progress-bar.ts';
import type { CliContext } from '../connect.ts';
import { Spool } from './spool.ts';

export interface MapOptions extends JobOptions {
  readonly jobs?: string;
  readonly tag?: boolean;
  readonly null?: boolean;
  readonly bar?: boolean;
  readonly halt?: string;
  readonly joblog?: string;
  readonly resumeFailed?: boolean;
}

/** How many jobs are submitted at once without `-j`. That is more than a small mesh has slots; the rest are queued. */
const WIDTH_DEFAULT = 64;

/** Runs `map`. The words are the command, `:::` and its arguments; without `:::`, each line of stdin is an argument */
export async function mapCommand({ connect, words, json }: CliContext, options: MapOptions): Promise<number> {
  const separator = words.indexOf(':::');
  const command = separator < 0 ? words : words.slice(0, separator);
  const width = options.jobs === undefined ? WIDTH_DEFAULT : wholeNumber('-j', options.jobs, 1, WIDTH_MAX);
  const halt = haltOf(options.halt);
  if (options.resumeFailed === true && options.joblog === undefined)
    throw badArgument('--resume-failed needs the --joblog of the earlier run');
  // Reports a wrong option or an empty command before anything is read or run.
  const template = jobSpecOf(command, options, false);
  const { cwd, sync } = template;
  if (words.slice(separator + 1).some((word) => /^:::+\+?$/.test(word)))
    throw badArgument('arguments are given once, behind `:::`, or on stdin');
  if (separator < 0 && process.stdin.isTTY)
    throw badArgument('no arguments: give them after `:::` or as lines on stdin');
  const open = namedOpenFiles(words);
  if (open.length > 0) throw openFilesRefusal(open, 'the jobs of `map`');
  const given = separator < 0 ? null : words.slice(separator + 1);
  const checked = checkedCommand(command, given ?? []);
  const api = await connect();
  let joblog: Joblog | null = null;
  let seen = NOTHING_SEEN;
  try {
    joblog = options.joblog === undefined ? null : Joblog.open(options.joblog, options.resumeFailed === true);
    const plan: MapPlan = {
      command: checked,
      specOf: (filled) => ({ ...template, command: jobCommandOf(filled, options) }),
      arguments: given ?? argumentsIn(process.stdin, options.null === true ? '\0' : '\n'),
      width,
      groups: true,
      halt,
      joblog,
      tag: options.tag === true,
      json,
      bar: options.bar === true ? new ProgressBar(process.stderr) : null,
      onResult: ({ changes, executed_on: node }) => void (seen = addChanges(seen, changes, node)),
      cwd,
    };
    const batch = new MapBatch(api, plan, new Spool());
    onSignal((signal) => batch.end(signal));
    // The reader of the output has gone, as in `map … | head`.
    for (const stream of [process.stdout, process.stderr]) stream.on('error', () => batch.end('SIGPIPE'));
    const exitCode = await batch.run();
    if (!json) printChanges(seen, cwd, sync?.root ?? null);
    return exitCode;
  } finally {
    joblog?.close();
    api.close();
    // An open stdin would keep this process alive.
    if (separator < 0) process.stdin.destroy();
  }
}

/** Reads the command. @throws MeshError if it can't take one of the arguments that are known already */
function checkedCommand(words: readonly string[], given: readonly string[]): CommandTemplate {
  const command = new CommandTemplate(words);
  for (const [at, arg] of given.entries()) {
    const fault = command.faultOf({ arg, seq: at + 1, slot: 1 });
    if (fault !== null) throw badArgument(`argument ${at + 1}: ${fault}`);
  }
  for (const word of command.unserved) printError(`${word} stays as it is: map replaces {} {.} {/} {//} {/.} {#} {%}`);
  return command;
}

function haltOf(text: string | undefined): Halt | null {
  const halt = parseHalt(text ?? 'never');
  if (!halt.ok) throw badArgument(`--halt ${halt.error}`);
  return halt.value;
}
