import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import {
  type Daemon,
  DAEMON_ADDRESSES_MAX,
  HOME_PATH_CHARS_MAX,
  HOST_NAME_CHARS_MAX,
  OPAQUE_ID_CHARS,
} from '../../protocol/mesh/doubles.ts';
import type { MemberAddress } from '../../protocol/mesh/membership.ts';
import type { Home } from '../../settings/home-paths.ts';
import { DAY_MS, type Logger, type MeshId } from '../../util/index.ts';
import type { LoadedIdentity } from '../identity/identity.ts';
import { type Lineage, loadLineage, saveLineage } from '../identity/lineage.ts';
import { signText } from '../identity/signatures.ts';
import { daemonText } from '../rules/doubles/daemons.ts';

/** For this long a copied home looks for its original. After that it counts as moved. */
const SEARCH_MS_MAX = 7 * DAY_MS;

export interface OwnDaemonOptions {
  readonly home: Home;
  readonly log: Logger;
  readonly identity: Pick<LoadedIdentity, 'identity'>;
  readonly meshId: MeshId;
}

/** Keeps the signed description by which other nodes tell this daemon from a double. */
export class OwnDaemon {
  readonly #options: OwnDaemonOptions;
  readonly #run = randomBytes(OPAQUE_ID_CHARS / 2).toString('hex');
  readonly #lineage: Lineage;
  #signed: Daemon;

  constructor(options: OwnDaemonOptions) {
    const { home, identity, log } = options;
    this.#options = options;
    this.#lineage = loadLineage(home, identity.identity.nodeId, Date.now(), log);
    this.#signed = this.#sign([]);
  }

  get signed(): Daemon {
    return this.#signed;
  }

  /** Where the original's daemon has listened, if this home is a recent copy. */
  get addressesOfOriginal(): readonly MemberAddress[] {
    const { copied } = this.#lineage;
    return copied === null || Date.now() - copied.at_ms > SEARCH_MS_MAX ? [] : copied.from;
  }

  /** @returns false if these addresses were known already */
  noteAddresses(all: readonly MemberAddress[]): boolean {
    const addresses = all.slice(0, DAEMON_ADDRESSES_MAX);
    if (JSON.stringify(addresses) === JSON.stringify(this.#signed.addresses)) return false;

    this.#signed = this.#sign(addresses);
    saveLineage(this.#options.home, this.#lineage, addresses, this.#options.log);
    return true;
  }

  #sign(addresses: MemberAddress[]): Daemon {
    const { home, identity, meshId } = this.#options;
    const daemon = {
      node: identity.identity.nodeId,
      run: this.#run,
      homes: this.#lineage.homes,
      host: hostname().slice(0, HOST_NAME_CHARS_MAX),
      path: home.path.slice(-HOME_PATH_CHARS_MAX),
      addresses,
    };
    return { ...daemon, sig: signText(identity.identity, daemonText(meshId, daemon)) };
  }
}
