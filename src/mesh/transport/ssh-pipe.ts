import { spawn } from 'node:child_process';
import { Duplex, Transform } from 'node:stream';
import { escapeControls, messageOf, systemCodeOf } from '../../util/index.ts';
import type { Address, DialFailure } from './link-interface.ts';
import { LINGER_MS } from './web-socket.ts';
import {
  destinationWords,
  formatSshUrl,
  keyWords,
  PRINTED_CHARS_MAX,
  REMOTE_LINK,
  shownOutput,
  SSH_FAILED,
  sshFaultOf,
  UNATTENDED_OPTIONS,
} from '../../platform/ssh.ts';

/** A server's first record is a handshake or an alert, whose version begins with 3 (RFC 8446 §5.1). */
const TLS_BEGINNINGS = [Buffer.of(22, 3), Buffer.of(21, 3)];

/**
 * Opens a tunnel to another node's port by running `meshwork link` there through the user's ssh,
 * without prompts. It neither uses nor makes a shared connection (ControlMaster), because links
 * must outlive the user's sessions.
 * @param key an ssh key to offer besides the user's own
 * @param onEnd called with the reason when ssh has exited
 * @returns the stream, and `end` to call once it has closed: ssh then exits by itself, or is killed
 *   if it hangs
 */
export function openSshPipe(
  to: Address,
  key: string | undefined,
  onEnd: (failure: DialFailure) => void,
) {
  const at = formatSshUrl(to);
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith('MESHWORK_')),
  );
  const words = [...UNATTENDED_OPTIONS, ...keyWords(key), ...destinationWords(to), REMOTE_LINK];
  const child = spawn('ssh', words, { env, cwd: '/', stdio: ['pipe', 'pipe', 'pipe'] });

  let stderrText = '';
  child.stderr
    .setEncoding('utf8')
    .on('data', (text: string) => (stderrText = `${stderrText}${text}`.slice(-PRINTED_CHARS_MAX)));
  const { tls, greeting } = skipGreeting();
  child.stdout.on('error', (error) => tls.destroy(error)).pipe(tls);
  tls.once('close', () => child.stdout.destroy());

  // The types of Node.js know such a pair only of web streams, although both kinds are documented.
  const stream = Duplex.from({ readable: tls, writable: child.stdin } as unknown as Duplex);
  child.once('error', (error) => onEnd(notStarted(error, at)));
  child.once('close', (code) => onEnd(failureOfSsh(code, greeting(), stderrText, at)));

  const end = (): void => {
    const timer = setTimeout(() => child.kill(), LINGER_MS);
    child.once('close', () => clearTimeout(timer));
  };
  return { stream, end };
}

/**
 * The start files of the other machine's shell may print before `meshwork link` runs.
 * @returns a stream that passes on all from the first record of TLS, and the end of what came before
 */
function skipGreeting(): { readonly tls: Transform; readonly greeting: () => string } {
  let skipped: Buffer = Buffer.alloc(0);
  let hasBegun = false;
  const tls = new Transform({
    transform(chunk: Buffer, _encoding, passOn) {
      if (hasBegun) return passOn(null, chunk);

      const bytes = Buffer.concat([skipped, chunk]);
      const found = TLS_BEGINNINGS.map((first) => bytes.indexOf(first)).filter((at) => at >= 0);
      const start = Math.min(bytes.length, ...found);
      skipped = bytes.subarray(0, start).subarray(-PRINTED_CHARS_MAX);
      hasBegun = found.length > 0;
      passOn(null, hasBegun ? bytes.subarray(start) : undefined);
    },
  });
  return { tls, greeting: () => skipped.toString() };
}

function notStarted(error: Error, at: string): DialFailure {
  const why =
    systemCodeOf(error) === 'ENOENT'
      ? 'this machine has no ssh'
      : `ssh did not start: ${messageOf(error)}`;
  return { kind: 'other', message: `${at} cannot be reached: ${why}` };
}

function failureOfSsh(
  code: number | null,
  greeting: string,
  stderrText: string,
  at: string,
): DialFailure {
  const why = escapeControls(shownOutput(`${greeting} ${stderrText}`).replaceAll(/\s+/g, ' '));
  const fault = code === SSH_FAILED ? sshFaultOf(stderrText) : 'other';
  const message = `${at} cannot be reached: ${why === '' ? `ssh ended with ${code ?? 'a signal'}` : why}`;
  if (fault === 'refused_login' || fault === 'host_unknown')
    return { kind: 'refused_login', message };
  return { kind: fault, message };
}
