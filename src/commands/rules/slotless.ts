import type { JobSpec } from '../../protocol/job-spec.ts';
import type { Classification } from './classify.ts';
import type { Invocation } from './command-walk.ts';
import { isInteractiveShell } from './live-sync.ts';

/** Light commands whose purpose is to wait or to go on for long. */
const LASTING: ReadonlySet<string> = new Set(['sleep', 'wait', 'read', 'yes', 'suspend']);
/** These patterns look only at the text. A false match makes the line take a slot, which does no harm. */
const LOOP = /\b(?:while|until|for|select)\b[^]*[;)\n]\s*do\s/;
const BACKGROUND = /(?<![&|<>])&(?![&>])/;

/**
 * Whether a job runs beside the slots of its node: a light command that soon ends, a shell at a terminal, a known
 * server or watcher, or a job of `cp` or `ports open`. Items of a batch take slots, and so do jobs that reserve
 * cpus or memory.
 */
export function isSlotless(
  spec: Pick<JobSpec, 'serves' | 'command' | 'terminal' | 'batch' | 'requires'>,
  classified: Pick<Classification, 'class' | 'invocations' | 'servesOrWatches'>,
): boolean {
  const { command, terminal, batch, requires, serves } = spec;
  if (serves !== undefined) return true;
  if (batch !== undefined || requires.cpus !== null || requires.memory_bytes !== null) return false;
  const { invocations } = classified;
  const text = command.kind === 'line' ? command.line : command.argv.join(' ');
  if (terminal !== null && invocations.some((one) => isInteractiveShell(one, true))) return true;
  // A server that is started in the background serves work in the foreground, such as tests, which needs a slot.
  if (classified.servesOrWatches) return !BACKGROUND.test(text) && !invocations.some(followsNothing);
  return classified.class === 'light' && !invocations.some(({ name }) => LASTING.has(name)) && !LOOP.test(text);
}

/** `tail -f /dev/null` is a way to sleep for ever. */
const followsNothing = ({ name, args }: Invocation): boolean => name === 'tail' && args.at(-1)?.text === '/dev/null';
