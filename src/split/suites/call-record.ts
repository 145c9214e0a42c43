// Collects what happens to a caught call on the way to its verdict. That may lead through parts,
// and then through a whole run.
import type { RunReport } from '../../client/types.ts';
import { joinedChanges, NO_CHANGES } from '../../protocol/sync/changes.ts';
import type { PartReport } from '../split-facts.ts';
import type { CallResult, Verdict } from './call-result.ts';
import type { Suite } from './test-runner.ts';

/** Why a call is not split. `why` completes the words of `describeUnsplit`. */
type Unsplit =
  | { readonly kind: 'no gain'; readonly node: string; readonly why: string }
  | { readonly kind: 'not possible'; readonly why: string };

export function describeUnsplit(unsplit: Unsplit): string {
  if (unsplit.kind === 'no gain') return `the suite ran whole on ${unsplit.node}: ${unsplit.why}`;
  return `the suite runs whole: ${unsplit.why}`;
}

export class CallRecord {
  /** Every job of the call that has ended. */
  readonly runs: RunReport[] = [];
  readonly parts: PartReport[] = [];
  /** Null until the test runner has listed it. */
  suite: Suite | null = null;
  /** Of several reasons, only the last is told. */
  unsplit: Unsplit | null = null;
  /** As in `CallResult`. */
  aloneMs: number | null = null;
  explainedPaths: CallResult['explainedPaths'];
  readonly #notices = new Set<string>();

  /** Each notice is told once. */
  notify(...notices: readonly string[]): void {
    for (const notice of notices) this.#notices.add(notice);
  }

  resultWith(verdict: Verdict): CallResult {
    const notices = [...this.#notices];
    if (this.unsplit !== null) notices.push(describeUnsplit(this.unsplit));

    const unitsWithCases = new Set(verdict.cases?.map(({ unit }) => unit));
    return {
      ...verdict,
      noun: this.suite?.noun ?? 'file',
      units: this.suite?.units.length ?? unitsWithCases.size,
      notices,
      explainedPaths: this.explainedPaths,
      parts: this.parts,
      changes: this.runs.reduce((all, { changes }) => joinedChanges(all, changes), NO_CHANGES),
      aloneMs: this.aloneMs,
    };
  }
}
