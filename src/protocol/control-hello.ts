// A program and its daemon work together only if their protocol is the same. Each names its own in
// its hello. Across protocols they exchange only what an upgrade needs, and no release may change that.
import { cliCommand, MeshError } from '../util/index.ts';
import type { ApiMethod } from './control-requests.ts';
import { PROTOCOL } from './version.ts';

/** The field of both hellos. A side that leaves it out is the older one. */
export interface NamesProtocol {
  readonly mesh_protocol?: number | undefined;
}

const FROZEN_METHODS: ReadonlySet<unknown> = new Set<ApiMethod>([
  'status',
  'jobs',
  'restart',
  'down',
  'upgrade',
  'upgrade_ended',
]);

export const protocolIn = (hello: NamesProtocol): number => hello.mesh_protocol ?? 0;

export const mayPass = (method: unknown, hello: NamesProtocol): boolean =>
  protocolIn(hello) === PROTOCOL || FROZEN_METHODS.has(method);

export function otherProtocolError(older: 'daemon' | 'program', daemonVersion: string): MeshError {
  const daemon = `this machine's daemon (version ${daemonVersion})`;
  const text =
    older === 'daemon'
      ? `${daemon} is older than this program, and the two cannot work together: run \`${cliCommand('upgrade')}\``
      : `this program is older than ${daemon}, as after an upgrade, so it is refused and its jobs in the foreground end: restart the agent, or run the command again`;
  return new MeshError('protocol_mismatch', text);
}
