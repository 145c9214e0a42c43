import { escapeControls, formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import { askDaemon, type Connect } from '../command-context.ts';
import { commandText } from '../argument-bytes.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/** Shorter commands get no notification, since the user has most likely stayed at the terminal. */
const LONG_MS = 60 * MS_PER_SECOND;
const COMMAND_CHARS_MAX = 80;

const ESC = '\u001B';
const BELL = '\u0007';

interface NotifyOptions {
  readonly connect: Connect;
  readonly words: readonly string[];
  /** `--notify`, `--no-notify`, or undefined: as the settings say. */
  readonly notify?: boolean | undefined;
}

/**
 * Runs `action`, and rings the terminal if that took long and the user wants it. The terminal
 * decides what a bell means while it has the focus. It is not asked to report its focus: it would
 * do so on stdin, among the keys for the command or for the next line of the shell.
 */
export async function notifyAfter(
  { connect, words, notify }: NotifyOptions,
  action: () => Promise<number>,
  terminal?: Pick<NodeJS.WriteStream, 'isTTY' | 'write'>,
  // `process.uptime` is used because `performance` takes milliseconds to load.
  nowMs = (): number => process.uptime() * MS_PER_SECOND,
): Promise<number> {
  const startedMs = nowMs();
  const code = await action();
  const tookMs = nowMs() - startedMs;

  // After Ctrl-C, the user is at the terminal.
  if (tookMs < LONG_MS || code === signalExitCode('SIGINT')) return code;

  const stderr = terminal ?? process.stderr;
  const isWanted = stderr.isTTY && (notify ?? (await isWantedBySettings(connect)));
  if (isWanted) stderr.write(notificationFor(process.env, endText(words, code, tookMs)) + BELL);
  return code;
}

/** Such as `exit 1 after 3 min: npm test`. */
function endText(words: readonly string[], code: number, tookMs: number): string {
  const command = escapeControls(commandText(words)).slice(0, COMMAND_CHARS_MAX);
  const how = code === 0 ? 'done' : `exit ${code}`;
  return `${how} after ${formatDuration(tookMs)}: ${command}`;
}

/**
 * Reads the setting `notify`. Errors count as false: the finished command's result must not depend
 * on the daemon.
 */
const isWantedBySettings = (connect: Connect): Promise<boolean> =>
  askDaemon(connect, 'settings', {})
    .then(({ notify }) => notify === true)
    .catch(() => false);

/**
 * The escape sequence by which the terminal shows a text as a desktop notification; '' if it is not
 * known to do so.
 */
export function notificationFor(
  env: Readonly<Record<string, string | undefined>>,
  text: string,
): string {
  const { TERM = '', TERM_PROGRAM: program = '', TMUX: tmux } = env;
  if (tmux !== undefined) return '';
  // Only kitty's protocol can ask that the notification is left out while the terminal has the
  // focus.
  if (TERM === 'xterm-kitty') return `${ESC}]99;o=unfocused;meshwork: ${text}${ESC}\\`;
  if (/^(?:iTerm\.app|WezTerm|ghostty)$/.test(program)) return `${ESC}]9;meshwork: ${text}${ESC}\\`;
  return /^(?:foot|rxvt)/.test(TERM) ? `${ESC}]777;notify;meshwork;${text}${ESC}\\` : '';
}
