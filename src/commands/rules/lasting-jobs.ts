// Recognises long-running jobs, such as servers and shells: they may need no slot, and sync files
// while they run.
import { isItemOfBatch, type JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { Classification } from './classify.ts';
import type { Invocation } from './shell/command-walk.ts';
import { SHELLS } from './shell/inner-commands.ts';

/** Light commands whose purpose is to wait or to go on for long. */
const LASTING: ReadonlySet<string> = new Set(['sleep', 'wait', 'read', 'yes', 'suspend']);
/**
 * These patterns look only at the text. A false match makes the line take a slot, which does no
 * harm.
 */
const LOOP = /\b(?:while|until|for|select)\b[^]*[;)\n]\s*do\s/;
const BACKGROUND = /(?<![&|<>])&(?![&>])/;

/**
 * Whether a job runs without taking a slot of its node: a light command that soon ends, a shell at
 * a terminal, a known server or watcher, or a job of `meshwork cp` or `meshwork ports open`. Items
 * of a batch take slots, and so do jobs that reserve cpus or memory.
 */
export function isSlotless(
  spec: Pick<JobSpec, 'serves' | 'command' | 'terminal' | 'batch' | 'sole' | 'requires'>,
  classified: Pick<Classification, 'class' | 'invocations' | 'servesOrWatches' | 'containers'>,
): boolean {
  const { command, terminal, requires, serves } = spec;
  const isJobOfCpOrPorts = serves !== undefined;
  if (isJobOfCpOrPorts) return true;
  // Even in a batch, `compose up` must leave a slot for its `down`.
  const servesContainers = classified.servesOrWatches && classified.containers !== null;
  if (isItemOfBatch(spec) && !servesContainers) return false;
  if (requires.cpus !== null || requires.memory_bytes !== null) return false;

  const { invocations } = classified;
  const hasTerminal = terminal !== null;
  if (hasTerminal && invocations.some((one) => isInteractiveShell(one, hasTerminal))) return true;

  const text = command.kind === 'line' ? command.line : command.argv.join(' ');
  // A line that starts a server in the background also does foreground work, such as tests, which
  // needs a slot.
  if (classified.servesOrWatches) return !BACKGROUND.test(text) && !invocations.some(tailsDevNull);

  const mayLast = invocations.some(({ name }) => LASTING.has(name)) || LOOP.test(text);
  return classified.class === 'light' && !mayLast;
}

/** `tail -f /dev/null` is a way to sleep for ever. */
const tailsDevNull = ({ name, args }: Invocation): boolean =>
  name === 'tail' && args.at(-1)?.text === '/dev/null';

/**
 * Whether files move both ways while a job runs: with `--live`, for a known server or watcher, and
 * for an interactive shell. Such a job runs until somebody ends it, so its end is too late for its
 * changes.
 */
export function isLive(
  { terminal, sync }: Pick<JobSpec, 'terminal' | 'sync'>,
  classified: Pick<Classification, 'servesOrWatches' | 'typed'>,
): boolean {
  const changesComeBack = sync !== null && sync.returns;
  if (!changesComeBack) return false;
  if (sync.live === true || classified.servesOrWatches) return true;
  return classified.typed.invocations.some((invocation) =>
    isInteractiveShell(invocation, terminal !== null),
  );
}

const ENDS_WITHOUT_PROMPT = /^-[A-Za-z]*c|^--(?:version|help)$/;
const INTERACTIVE_OPTION = /^-[A-Za-z]*i/;

/**
 * A shell that gets a line, a script or a here-document only runs others; one that reads a pipe
 * has a `classByArguments`.
 */
export function isInteractiveShell(
  { program, args, onlyRunsOthers, classByArguments }: Invocation,
  hasTerminal: boolean,
): boolean {
  if (!SHELLS.has(program) || onlyRunsOthers || classByArguments !== null) return false;
  if (args.some(({ text }) => ENDS_WITHOUT_PROMPT.test(text))) return false;
  return hasTerminal || args.some(({ text }) => INTERACTIVE_OPTION.test(text));
}
