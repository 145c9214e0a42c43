import { MeshError } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { parseHalt, type Halt } from '../../client/batch/halt.ts';
import { onSignal } from '../run/exit-code.ts';
import { namedOpenFiles, openFilesRefusal } from '../run/open-files.ts';
import { addChanges, NOTHING_SEEN, printChanges } from '../run/changes-view.ts';
import { jobCommandOf, jobSpecOf, wholeNumber, type JobOptions } from '../job-options.ts';
import { CommandTemplate } from './command-template.ts';
import { Joblog } from './joblog.ts';
import { argumentsIn } from './map-arguments.ts';
import { MapBatch, WIDTH_MAX } from './map-batch.ts';
import { printError } from '../output.ts';
import { ProgressBar } from '../progress-bar.ts';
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

/** Runs `map`. @param words the command, `:::` and its arguments; without `:::`, each line of stdin is an argument */
export async function mapCommand(
  connect: () => Promise<ApiClient>,
  words: readonly string[],
  options: MapOptions,
  json: boolean,
): Promise<number> {
  const separator = words.indexOf(':::');
  const command = separator < 0 ? words : words.slice(0, separator);
  const width = options.jobs === undefined ? WIDTH_DEFAULT : wholeNumber('-j', options.jobs, 1, WIDTH_MAX);
  const halt = haltOf(options.halt);
  if (options.resumeFailed === true && options.joblog === undefined)
    throw new MeshError('bad_argument', '--resume-failed needs the --joblog of the earlier run; nothing was run');
  // Reports a wrong option or an empty command before anything is read or run.
  const template = jobSpecOf(command, options, false);
  const { cwd, sync } = template;
  if (words.slice(separator + 1).some((word) => /^:::+\+?$/.test(word)))
    throw new MeshError('bad_argument', 'arguments are given once, behind `:::`, or on stdin; nothing was run');
  if (separator < 0 && process.stdin.isTTY)
    throw new MeshError('bad_argument', 'no arguments: give them after `:::` or as lines on stdin; nothing was run');
  const open = namedOpenFiles(words);
  if (open.length > 0) throw openFilesRefusal(open, 'the jobs of `map`');
  const given = separator < 0 ? null : words.slice(separator + 1);
  const checked = checkedCommand(command, given ?? []);
  const api = await connect();
  let joblog: Joblog | null = null;
  let seen = NOTHING_SEEN;
  try {
    joblog = options.joblog === undefined ? null : Joblog.open(options.joblog, options.resumeFailed === true);
    const batch = new MapBatch(
      api,
      {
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
        onResult: ({ changes, executed_on: node }) => {
          seen = addChanges(seen, changes, node);
        },
        cwd,
      },
      new Spool(),
    );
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
    if (fault !== null) throw new MeshError('bad_argument', `argument ${at + 1}: ${fault}; nothing was run`);
  }
  for (const word of command.unserved) printError(`${word} stays as it is: map replaces {} {.} {/} {//} {/.} {#} {%}`);
  return command;
}

function haltOf(text: string | undefined): Halt | null {
  const halt = parseHalt(text ?? 'never');
  if (!halt.ok) throw new MeshError('bad_argument', `--halt ${halt.error}; nothing was run`);
  return halt.value;
}
