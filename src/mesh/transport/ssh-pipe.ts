import { spawn } from 'node:child_process';
import { Duplex } from 'node:stream';
import { escapeControls, messageOf, systemCodeOf } from '../../util/index.ts';
import {
  destinationWords,
  formatSshUrl,
  keyWords,
  REMOTE_LINK,
  SSH_FAILED,
  sshFaultOf,
  UNATTENDED,
} from '../../platform/ssh.ts';
import type { Address, DialFailure } from './link-interface.ts';
import { LINGER_MS } from './web-socket.ts';

const SAID_CHARS_MAX = 1000;

/**
 * Makes a tunnel to another node's port: the user's ssh, which runs `meshwork link` there and asks for nothing. It
 * neither uses nor makes a shared connection (ControlMaster), because links must outlive the user's sessions.
 * @param key offered besides the user's own @param onEnd gets why the process has ended
 * @returns the port's stream, and what to call once it has ended: ssh follows by itself, unless the network is gone
 */
export function openSshPipe(to: Address, key: string | undefined, onEnd: (failure: DialFailure) => void) {
  const at = formatSshUrl(to);
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MESHWORK_')));
  const words = [...UNATTENDED, ...keyWords(key), ...destinationWords(to), REMOTE_LINK];
  const child = spawn('ssh', words, { env, cwd: '/', stdio: ['pipe', 'pipe', 'pipe'] });
  let said = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (said = `${said}${text}`.slice(-SAID_CHARS_MAX)));
  const stream = Duplex.from({ readable: child.stdout, writable: child.stdin });
  child.once('error', (error) => onEnd(notStarted(error, at)));
  child.once('close', (code) => onEnd(failureOf(code, said, at)));
  const end = (): void => {
    const timer = setTimeout(() => child.kill(), LINGER_MS);
    child.once('close', () => clearTimeout(timer));
  };
  return { stream, end };
}

function notStarted(error: Error, at: string): DialFailure {
  const why = systemCodeOf(error) === 'ENOENT' ? 'this machine has no ssh' : `ssh did not start: ${messageOf(error)}`;
  return { kind: 'other', message: `${at} cannot be reached: ${why}` };
}

function failureOf(code: number | null, said: string, at: string): DialFailure {
  const why = escapeControls(said.trim().replaceAll(/\s+/g, ' '));
  const fault = code === SSH_FAILED ? sshFaultOf(said) : 'other';
  const message = `${at} cannot be reached: ${why === '' ? `ssh ended with ${code ?? 'a signal'}` : why}`;
  if (fault === 'refused_login' || fault === 'host_unknown') return { kind: 'refused_login', message };
  return { kind: fault === 'unreachable' ? 'unreachable' : 'other', message };
}
