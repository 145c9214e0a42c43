// Deletes what is kept of ended attempts. Three places have to agree on that: the runner has the
// output, the journal has the record, and the state machine has the result.
import { attemptKey } from '../../util/index.ts';
import type { AttemptFacts } from '../rules/executor/attempt-records.ts';
import type { ExecutorInput } from '../rules/executor/executor-state.ts';
import { removeNotes } from './attempt-notes.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';

type RetentionOptions = Pick<
  ExecutorServiceOptions,
  'attempts' | 'runner' | 'home' | 'user' | 'log'
>;

export class AttemptRetention {
  readonly #options: RetentionOptions;
  readonly #post: (input: ExecutorInput) => void;

  constructor(options: RetentionOptions, post: (input: ExecutorInput) => void) {
    this.#options = options;
    this.#post = post;
  }

  /**
   * Drops the attempts that are too many, too old or too large to be kept, unless the runner is
   * being restarted.
   */
  dropExpired(): void {
    if (this.#options.runner() === null) return;
    for (const expired of this.#options.attempts.records.expired(Date.now())) this.drop(expired);
  }

  drop(attempt: AttemptFacts): void {
    const key = attemptKey(attempt);
    this.#options.runner()?.drop(key);
    removeNotes(this.#options, key);
    this.#options.attempts.record({ e: 'dropped', ...key, at_ms: Date.now(), mesh: attempt.mesh });
    this.#post({ kind: 'dropped', ...key });
  }
}
