// A test that another node skips, or does not find, may run and fail here: it may need a secret
// that is not sent, or a tool that only this machine has. So such a result counts only if the same
// is known from here.
import { hash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { SecretsReport } from '../../../client/types.ts';
import { ifThere, UNREADABLE } from '../../../platform/files/if-there.ts';
import { DAY_MS, MIB } from '../../../util/index.ts';
import type { CallHistory, SeenHere } from '../call-history.ts';
import type { Suite, TestCase, TestRunnerCall, Unit } from '../test-runner.ts';

/**
 * A skip may depend on what no hash covers, such as a server that runs here, so it is checked again
 * after this time.
 */
const SKIPS_KNOWN_MS_MAX = DAY_MS;
const SEARCHED_BYTES_MAX = 4 * MIB;

/** What one unit did in one part. */
export interface UnitResult {
  readonly unit: Unit;
  readonly cases: readonly TestCase[];
  readonly makeup: string | undefined;
  /** Its test runner stopped at a failure, so tests may be missing. */
  readonly isCutShort: boolean;
}

const skipsIn = (cases: readonly TestCase[]): string[] =>
  cases
    .filter((one) => one.status === 'skipped' && one.isSkippedEverywhere !== true)
    .map(({ name }) => name);

function withheldIn({ variables = [], answers }: SecretsReport): string[] {
  const allAreSent = answers.every(({ decision }) => decision === 'send');
  return variables
    .filter(
      ({ decision, by_answer: isByAnswer }) => !(isByAnswer ? allAreSent : decision === 'send'),
    )
    .map(({ name }) => name);
}

export class KnownHere {
  readonly #cwd: string;
  readonly #areUnitsFiles: boolean;
  readonly #seen: Map<string, SeenHere>;
  readonly #withheldVariables: readonly string[];
  /**
   * What this machine has and other nodes may lack. If any of it changes, so may the tests that are
   * skipped.
   */
  readonly #surroundings: string;

  /** @param secrets null if the call runs in no project */
  constructor(
    call: TestRunnerCall,
    suite: Suite,
    history: CallHistory,
    secrets: SecretsReport | null,
  ) {
    this.#cwd = call.cwd;
    this.#areUnitsFiles = suite.noun === 'file';
    this.#seen = new Map(history.seen_here);
    this.#withheldVariables = secrets === null ? [] : withheldIn(secrets);

    const namesOfSetVariables = Object.keys(call.env).filter((name) => call.env[name]);
    const secretStamps = (secrets?.files ?? []).map(({ path }) => [
      path,
      stampOf(resolve(secrets?.root ?? '', path)),
    ]);
    this.#surroundings = JSON.stringify([
      suite.settings,
      namesOfSetVariables.toSorted(),
      secretStamps,
    ]);
  }

  /**
   * Whether a unit has to run here from the start. If its file names a variable that is not sent,
   * it may define other tests without it, or return early, and no report would show that.
   */
  needsThisMachine(unit: Unit): boolean {
    if (this.#withheldVariables.length === 0) return false;
    return this.#filesOf(unit).some((file) => {
      const text = searchableTextOf(file);
      return this.#withheldVariables.some((name) => text.includes(name));
    });
  }

  /**
   * Whether the unit skipped tests last time, and another node's skips of them would no longer
   * count.
   */
  hasOutdatedSkips(unit: Unit): boolean {
    return (
      (this.#seen.get(unit.id)?.skips.length ?? 0) > 0 && this.#seenIfStillValid(unit) === null
    );
  }

  /**
   * @returns why this result from another node does not count, as words after that node's name;
   *   null if it does
   */
  whyInDoubt({ unit, cases, makeup, isCutShort }: UnitResult): string | null {
    const hasFailedAsWhole = cases.some(({ status, name }) => status === 'failed' && name === '');
    if (hasFailedAsWhole) return 'could not run them';

    const knownSkips = new Set([
      ...(unit.skips ?? []),
      ...(this.#seenIfStillValid(unit)?.skips ?? []),
    ]);
    if (skipsIn(cases).some((name) => !knownSkips.has(name))) return 'skipped tests';

    if (unit.makeup !== undefined && makeup !== undefined && makeup !== unit.makeup)
      return 'found other tests';
    return cases.length < this.#testsExpectedOf(unit) && !isCutShort ? 'found fewer tests' : null;
  }

  /** An outdated count costs at most one more run here, which corrects it. */
  #testsExpectedOf({ id, tests, makeup }: Unit): number {
    // A unit with a makeup, such as a package, may have no test at all.
    const atLeast = makeup === undefined ? 1 : 0;
    return tests ?? this.#seen.get(id)?.tests ?? atLeast;
  }

  /** Remembers what a unit did on this machine. */
  note({ unit, cases, isCutShort }: UnitResult): void {
    if (isCutShort) return;
    const circumstances = this.#circumstancesOf(unit);
    this.#seen.set(unit.id, {
      tests: cases.length,
      skips: skipsIn(cases),
      circumstances,
      at_ms: Date.now(),
    });
  }

  /** What is to be stored of the units that still exist. */
  toStore(units: readonly Unit[]): CallHistory['seen_here'] {
    return units.flatMap(({ id }) => {
      const seen = this.#seen.get(id);
      return seen === undefined ? [] : [[id, seen] as const];
    });
  }

  #seenIfStillValid(unit: Unit): SeenHere | null {
    const seen = this.#seen.get(unit.id);
    if (seen === undefined || Math.abs(Date.now() - seen.at_ms) > SKIPS_KNOWN_MS_MAX) return null;
    return seen.circumstances === this.#circumstancesOf(unit) ? seen : null;
  }

  #circumstancesOf(unit: Unit): string {
    const content = [unit.makeup, ...this.#filesOf(unit).map(stampOf)].join('\0');
    return hash('sha256', `${this.#surroundings}\0${content}`, 'base64');
  }

  #filesOf({ id, sources }: Unit): string[] {
    const ownFile = this.#areUnitsFiles ? [id] : [];
    return (sources ?? ownFile).map((file) => resolve(this.#cwd, file));
  }
}

/** It is empty for a file that is too large or can't be read. */
function searchableTextOf(file: string): string {
  const read = (): string =>
    statSync(file).size > SEARCHED_BYTES_MAX ? '' : readFileSync(file, 'latin1');
  return ifThere(read, [...UNREADABLE, 'EISDIR']) ?? '';
}

function stampOf(file: string): string {
  const stat = ifThere(() => statSync(file), UNREADABLE);
  return stat === null ? '' : `${stat.size} ${stat.mtimeMs}`;
}
