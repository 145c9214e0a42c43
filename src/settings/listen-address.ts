import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import type { DialAddress } from '../protocol/mesh/membership.ts';
import { MeshError, messageOf, systemCodeOf } from '../util/index.ts';
import { formatHostPort } from './config-schema.ts';

const REMEDY = 'Choose another HOST:PORT by --listen, or by `listen` in config.toml';

/** @returns why the server does not listen; null if it does */
export async function listenAt(server: Server, address: DialAddress): Promise<MeshError | null> {
  try {
    await once(server.listen({ host: address.host, port: address.port }), 'listening');
    return null;
  } catch (error) {
    const at = formatHostPort(address);
    if (systemCodeOf(error) !== 'EADDRINUSE')
      return new MeshError('io', `cannot listen at ${at}: ${messageOf(error)}. ${REMEDY}`, error);
    const text = `${at} is in use by another program, so no peer could connect. ${REMEDY}, or stop what listens there`;
    return new MeshError('port_in_use', text, error);
  }
}

/** Why nothing can listen at this address; null if something can. */
export async function obstacleAt(address: DialAddress): Promise<MeshError | null> {
  const server = createServer((socket) => socket.destroy());
  const obstacle = await listenAt(server, address);
  if (obstacle === null) await once(server.close(), 'close');
  return obstacle;
}
