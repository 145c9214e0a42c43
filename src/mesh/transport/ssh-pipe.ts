// Opens a connection to another node through ssh, and explains why one has failed.
import { spawn } from 'node:child_process';
import { Duplex } from 'node:stream';
import { escapeControls, messageOf, systemCodeOf } from '../../util/index.ts';
import type { Address, DialFailure } from './link-interface.ts';
import { LINGER_MS } from './web-socket.ts';
import {
  destinationWords,
  formatSshUrl,
  keyWords,
  REMOTE_LINK,
  SSH_FAILED,
  sshFaultOf,
  UNATTENDED_OPTIONS,
} from '../../platform/ssh.ts';

const STDERR_CHARS_MAX = 1000;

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
    .on('data', (text: string) => (stderrText = `${stderrText}${text}`.slice(-STDERR_CHARS_MAX)));
  const stream = Duplex.from({ readable: child.stdout, writable: child.stdin });
  child.once('error', (error) => onEnd(notStarted(error, at)));
  child.once('close', (code) => onEnd(failureOfSsh(code, stderrText, at)));

  const end = (): void => {
    const timer = setTimeout(() => child.kill(), LINGER_MS);
    child.once('close', () => clearTimeout(timer));
  };
  return { stream, end };
}

function notStarted(error: Error, at: string): DialFailure {
  const why =
    systemCodeOf(error) === 'ENOENT'
      ? 'this machine has no ssh'
      : `ssh did not start: ${messageOf(error)}`;
  return { kind: 'other', message: `${at} cannot be reached: ${why}` };
}

function failureOfSsh(code: number | null, stderrText: string, at: string): DialFailure {
  const why = escapeControls(stderrText.trim().replaceAll(/\s+/g, ' '));
  const fault = code === SSH_FAILED ? sshFaultOf(stderrText) : 'other';
  const message = `${at} cannot be reached: ${why === '' ? `ssh ended with ${code ?? 'a signal'}` : why}`;
  if (fault === 'refused_login' || fault === 'host_unknown')
    return { kind: 'refused_login', message };
  return { kind: fault, message };
}
