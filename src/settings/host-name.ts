// Stores and reads what a node is named after, so that its name stays the same across restarts.
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { isNodeName } from '../util/index.ts';
import { NO_ACCESS, textIn } from '../platform/files/if-there.ts';
import { replaceFile } from '../platform/files/replace-file.ts';
import type { Home } from './home-paths.ts';

/**
 * The host name at the node's first start. A Mac's host name changes with the network; the node's
 * name must not.
 */
export const firstHostName = (home: Home, ignoredCodes?: string[]): string =>
  textIn(home.hostName, ignoredCodes)?.trim() || hostname();

/** The last `--name` of `up` or `restart`; null if there was none. */
export function givenName(home: Home): string | null {
  const name = textIn(home.givenName, NO_ACCESS)?.trim() ?? '';
  return isNodeName(name) ? name : null;
}

export function ensureHostName(home: Home): string {
  const name = firstHostName(home);
  if (!existsSync(home.hostName)) replaceFile(home.hostName, `${name}\n`);
  return name;
}
