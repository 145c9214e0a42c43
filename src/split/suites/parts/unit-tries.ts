// A unit that fails on a node where it has never passed runs here again, as a whole job would
// (`src/jobs/rules/tries`). The track record of a suite's units is part of its call's history.
import type { ApiResults } from '../../../client/types.ts';
import { TrackRecord, type TrackSnapshot } from '../../../jobs/rules/tries/track-record.ts';
import type { Unit } from '../test-runner.ts';
import { hasFailure } from '../verdict.ts';
import type { UnitResult } from './known-here.ts';

/** By the id of each other node. Null if every failure is to count. */
type CircumstancesByNode = ApiResults['circumstances']['by_node'];

export class UnitTries {
  readonly #record: TrackRecord;
  readonly #circumstances: CircumstancesByNode;
  /** By unit, the node on which its first try has failed in this run. */
  readonly #failedOn = new Map<string, string>();

  constructor(snapshot: TrackSnapshot | undefined, circumstances: CircumstancesByNode) {
    this.#record = new TrackRecord(snapshot);
    this.#circumstances = circumstances;
  }

  /**
   * Whether the unit has not passed since it failed here, or one of the nodes is left out for it.
   */
  keepsHere({ id }: Unit): boolean {
    const circumstances = this.#circumstances;
    if (circumstances === null) return false;
    if (this.#record.failsHere(id)) return true;
    return this.#record.leftOutNodes(id, (node) => circumstances[node] ?? null).length > 0;
  }

  isFirstTry({ id }: Unit, node: string): boolean {
    return (
      this.#circumstances !== null && !this.#record.hasPassedOn(id, node, this.#lockfilesFor(node))
    );
  }

  /**
   * Notes a failure on another node, if it is that of a first try.
   * @returns whether it is, so that the unit has to run here again
   */
  takeFailedTry({ unit, cases }: UnitResult, node: string): boolean {
    const isFailedTry = hasFailure(cases) && this.isFirstTry(unit, node);
    if (isFailedTry) this.#failedOn.set(unit.id, node);
    return isFailedTry;
  }

  noteThere({ unit, cases, isCutShort }: UnitResult, node: string): void {
    if (!hasFailure(cases) && !isCutShort)
      this.#record.notePassThere(unit.id, node, this.#lockfilesFor(node));
  }

  noteHere({ unit: { id }, cases, isCutShort }: UnitResult): void {
    const failedOn = this.#failedOn.get(id);
    if (hasFailure(cases)) {
      if (failedOn !== undefined) this.#record.noteFailureHere(id);
      return;
    }
    if (isCutShort) return;

    this.#record.notePassHere(id);
    const circumstances = failedOn === undefined ? undefined : this.#circumstances?.[failedOn];
    if (failedOn !== undefined && circumstances !== undefined)
      this.#record.noteWrongFailure(id, failedOn, circumstances);
  }

  snapshot(): TrackSnapshot {
    return this.#record.snapshot();
  }

  #lockfilesFor(node: string): string {
    return this.#circumstances?.[node]?.lockfiles ?? '';
  }
}
