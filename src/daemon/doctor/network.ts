import { ownCommand } from '../../util/index.ts';
import { connect } from 'node:net';
import type { DoctorReport } from '../../protocol/doctor.ts';
import { DEFAULT_PORT } from '../../settings/config-schema.ts';
import { fault, type Finding, well } from './check.ts';

const ANSWER_MS_MAX = 2000;
const ANY_HOST = /^(0\.0\.0\.0|::|\*|)$/;
const LOOPBACK = /^(127\.|::1$|localhost$)/;

/** Whether the daemon's port answers, and is not only for this machine while peers are on others. */
export async function portFinding({ listen: { host, port }, peers }: DoctorReport): Promise<Finding> {
  const at = `${host}:${port}`;
  const target = ANY_HOST.test(host) ? '127.0.0.1' : host;
  if (!(await acceptsConnections(target, port))) {
    const found = `nobody answers at ${target}:${port}, where the daemon listens: a firewall of this machine may be in the way`;
    return fault('port', found, ownCommand('restart'));
  }
  const names = peers.flatMap(({ elsewhere, name }) => (elsewhere ? [name] : [])).join(', ');
  if (LOOPBACK.test(host) && names !== '') {
    const found = `the daemon listens at ${at}, which only this machine reaches: ${names} cannot link to it`;
    return fault('port', found, ownCommand(`restart --listen 0.0.0.0:${port === 0 ? DEFAULT_PORT : port}`));
  }
  return well('port', `listens at ${at}`);
}

function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port, timeout: ANSWER_MS_MAX });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    for (const failure of ['timeout', 'error']) socket.once(failure, () => resolve(false));
  }).finally(() => socket.destroy());
}

export function multicastFinding({ mdns: { state, message }, local_network: advice = null }: DoctorReport): Finding {
  if (state === 'off') return well('multicast', 'mDNS is off: nodes are found by known addresses and --peer');
  if (state !== 'failed') return well('multicast', 'mDNS runs');
  const permission = advice === null ? '' : `. ${advice}`;
  const found = `mDNS does not work (${message}): nodes are found by known addresses and --peer alone${permission}`;
  return fault('multicast', found, ownCommand('restart --no-mdns'));
}
