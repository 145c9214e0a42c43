// Decides which results of another node don't count, so that their units run here again.
// `known-here.ts` doubts skipped and missing tests, and `unit-tries.ts` failures.
import { append, countOf, namesOf } from '../../../util/index.ts';
import { idsOf, type Piece, unitsOf } from '../planning/pieces.ts';
import type { SuiteNode } from '../planning/suite-nodes.ts';
import type { Report, Suite, TestCase, Unit } from '../test-runner.ts';
import { hasFailure } from '../verdict.ts';
import type { KnownHere, UnitResult } from './known-here.ts';
import { resultsByPiece } from './part-results.ts';
import type { UnitTries } from './unit-tries.ts';

/** The report of a part, sorted into what counts and what does not. */
export interface SiftedReport {
  readonly counted: readonly UnitResult[];
  /** The tests that count, also those that belong to no unit. */
  readonly cases: readonly TestCase[];
  /** These run here again. */
  readonly superseded: readonly Piece[];
}

export class Doubts {
  readonly #knownHere: KnownHere;
  readonly #tries: UnitTries;
  /**
   * If the user has ruled this node out, the other nodes' results are the ones that were asked for.
   */
  readonly #canRunHere: boolean;
  /** The units that run here again, by what their node did, such as `tower skipped tests`. */
  readonly #doubted = new Map<string, string[]>();

  constructor(knownHere: KnownHere, tries: UnitTries, nodes: readonly SuiteNode[]) {
    this.#knownHere = knownHere;
    this.#tries = tries;
    this.#canRunHere = nodes.some(({ isHere }) => isHere);
  }

  /** Whether a failure of one of these pieces would not count on that node. */
  hasFirstTries(node: SuiteNode, pieces: readonly Piece[]): boolean {
    const isFirstTry = (unit: Unit): boolean => this.#tries.isFirstTry(unit, node.id);
    return this.#mayDoubt(node) && (node.isShared || unitsOf(pieces).some(isFirstTry));
  }

  /** Also remembers each doubt, for the notices and for the second try. */
  sift(node: SuiteNode, pieces: readonly Piece[], report: Report): SiftedReport {
    const results = resultsByPiece(pieces, report);
    const resultsOf = (piece: Piece): UnitResult[] => results.get(piece) ?? [];
    const inDoubt = pieces.filter((piece) => this.#takeDoubt(node, resultsOf(piece)));

    // If the failure that stopped a part is in doubt, the tests that it kept from running are due
    // again, too.
    const superseded = report.hasStoppedEarly === true && inDoubt.length > 0 ? pieces : inDoubt;
    const supersededIds = new Set(idsOf(superseded));

    return {
      counted: pieces.flatMap(resultsOf).filter(({ unit }) => !supersededIds.has(unit.id)),
      cases: report.cases.filter(({ unit }) => !supersededIds.has(unit)),
      superseded,
    };
  }

  /** Remembers results that count, by which later ones are doubted or trusted. */
  learn(node: SuiteNode, results: readonly UnitResult[]): void {
    for (const result of results) {
      if (node.isHere) {
        this.#knownHere.note(result);
        this.#tries.noteHere(result);
      } else this.#tries.noteThere(result, node.id);
    }
  }

  notices(noun: Suite['noun']): string[] {
    return [...this.#doubted].map(
      ([why, ids]) => `${countOf(ids.length, noun)} ran here again, since ${why}: ${namesOf(ids)}`,
    );
  }

  #mayDoubt(node: SuiteNode): boolean {
    return !node.isHere && this.#canRunHere;
  }

  /** @returns whether any of the results of one piece is in doubt */
  #takeDoubt(node: SuiteNode, results: readonly UnitResult[]): boolean {
    if (!this.#mayDoubt(node)) return false;

    // Each result is asked, since each failed try has to be noted.
    const why = results.map((result) => this.#whyInDoubt(node, result)).find((one) => one !== null);
    if (why === undefined) return false;

    for (const { unit } of results) append(this.#doubted, `${node.name} ${why}`, unit.id);
    return true;
  }

  #whyInDoubt(node: SuiteNode, result: UnitResult): string | null {
    const isFailedTry = this.#tries.takeFailedTry(result, node.id);
    const whyUnlikeHere = this.#knownHere.whyInDoubt(result);
    if (whyUnlikeHere !== null) return whyUnlikeHere;
    if (isFailedTry) return 'failed what it has never passed';

    // The tests of another part may have used the same port or file.
    return node.isShared && hasFailure(result.cases) ? 'failed beside other parts' : null;
  }
}
