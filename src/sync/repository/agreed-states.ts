// Stores, for each git repository of a project, the refs, index and settings that it had in common
// with a tree after their last round. A state is a map of keys such as `HEAD` to values. All
// repositories share one stored map.
import { deltaOf, type GitState, NO_STATE } from '../rules/git-state.ts';
import type { ObjectFormat } from '../../protocol/sync/git-calls.ts';
import type { StoredMap } from '../files/stored-map.ts';

export interface Agreement {
  /**
   * The repository's fingerprint here when both endpoints were last alike; null while something is
   * left to do.
   */
  readonly here: string | null;
  /** The fingerprint of the repository there in the agreed state; null if none is known. */
  readonly there: string | null;
  /** Tells the repository there from another one that a job puts in its place. */
  readonly identity: string;
  readonly format: ObjectFormat;
}

/**
 * A stored value; only this file knows the keys. Each key of a state is an entry, so `git add`
 * appends little.
 */
export type GitAgreed = string | readonly (readonly [repository: string, agreement: Agreement])[];

/** The key of the list of all agreements. No repository's folder begins with a slash. */
const AGREEMENTS = '/';

const storedKeyOf = (repository: string, key: string): string => `${repository}\0${key}`;

export class AgreedStates {
  readonly #stored: StoredMap<GitAgreed>;
  readonly #agreements: Map<string, Agreement>;
  readonly #states = new Map<string, GitState>();

  constructor(stored: StoredMap<GitAgreed>) {
    const agreements = stored.get(AGREEMENTS);
    this.#stored = stored;
    this.#agreements = new Map(typeof agreements === 'object' ? agreements : []);
  }

  get all(): ReadonlyMap<string, Agreement> {
    return this.#agreements;
  }

  stateOf(repository: string): GitState {
    const known = this.#states.get(repository);
    if (known !== undefined) return known;

    const state = new Map<string, string>();
    const prefix = storedKeyOf(repository, '');
    for (const [key, value] of this.#stored.all) {
      if (key.startsWith(prefix) && typeof value === 'string')
        state.set(key.slice(prefix.length), value);
    }
    this.#states.set(repository, state);
    return state;
  }

  /** A null agreement forgets the repository. */
  set(repository: string, agreement: Agreement | null, state: GitState = NO_STATE): void {
    const delta = deltaOf(this.stateOf(repository), state);
    const old = this.#agreements.get(repository);

    // A crash may leave only some keys written. So clear the fingerprints first, or they would
    // vouch for a mixed state.
    if (delta.length > 0 && old !== undefined)
      this.#storeAgreement(repository, { ...old, here: null, there: null });
    for (const [key, value] of delta) this.#stored.set(storedKeyOf(repository, key), value);
    this.#storeAgreement(repository, agreement);

    this.#states.set(repository, state);
    this.#stored.flush();
  }

  #storeAgreement(repository: string, agreement: Agreement | null): void {
    if (agreement === null) this.#agreements.delete(repository);
    else this.#agreements.set(repository, agreement);
    this.#stored.set(AGREEMENTS, this.#agreements.size === 0 ? null : [...this.#agreements]);
  }
}
