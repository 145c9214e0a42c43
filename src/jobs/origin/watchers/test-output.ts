// Reads the output of a check or build for what its exit code does not tell: skipped tests, and signs
// that its node lacks something. It only keeps bytes while they flow, and searches them at the end.
import { skippedTestsIn } from '../../../commands/rules/test-summaries.ts';
import type { JobEnded } from '../../../protocol/jobs/jobs.ts';
import { HeadAndTail, MIB } from '../../../util/index.ts';
import { type SignsOfLack, signsOfLackIn } from '../../rules/tries/signs-of-lack.ts';
import { mayCountSkips } from '../../verdict/test-results.ts';
import type { ActiveJob } from '../active-job.ts';
import type { Watcher } from '../attempt.ts';
import type { OutputBytes } from '../origin-streams.ts';
import type { SentEnvironment } from '../sent-environment.ts';
import type { Watched } from './watched.ts';

/** So much of the start and of the end of each output is searched. */
export const KEPT_BYTES_MAX = 4 * MIB;
// oxlint-disable-next-line no-control-regex -- An escape sequence begins with a control character.
const ESCAPE_SEQUENCE = /\u001B(?:\[[\d;?]*[a-z]|\(B)/gi;

/**
 * Whether the attempt's node is to count skipped tests that the output does not show. That is done
 * only where the count can change a verdict. This includes a node that has passed the check before,
 * since a new test may skip itself there.
 */
export function needsCountOfSkips({ spec, prepared, attempt, secondTry }: ActiveJob): boolean {
  if (spec.counts_skips === true) return true;
  if (prepared?.checks?.testRun?.hidesSkips !== true || !mayCountSkips(prepared)) return false;
  if (secondTry === null) return attempt?.firstTry !== undefined;
  // A failure may be due to the counting itself, so its second try runs as it was typed.
  return secondTry.failed.outcome.skipped !== undefined || secondTry.first !== undefined;
}

/** For output that does not come through this daemon, see `logged-output.ts`. */
export function watchTestOutput({ active, attempt, isTakenOver }: Watched): Watcher | undefined {
  const { spec, prepared, streams } = active;
  if (prepared?.checks === undefined || streams === null || isTakenOver) return undefined;

  const output = new TestOutput({
    isTerminal: spec.terminal !== null,
    withheld: attempt.sent?.withheld,
  });
  attempt.seen.output = output;
  return output;
}

interface Options {
  readonly isTerminal: boolean;
  readonly withheld?: SentEnvironment['withheld'];
}

export class TestOutput implements Watcher {
  readonly #options: Options;
  readonly #kept = {
    stdout: new HeadAndTail(KEPT_BYTES_MAX, KEPT_BYTES_MAX),
    stderr: new HeadAndTail(KEPT_BYTES_MAX, KEPT_BYTES_MAX),
  };
  #countedSkips: number | undefined;
  #text: string | undefined;
  #skipped: number | null | undefined;
  #signs: SignsOfLack | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  read(bytes: Uint8Array, name: keyof OutputBytes): void {
    this.#kept[name].push(bytes);
  }

  lookLastTime({ counted_skips: count }: JobEnded): undefined {
    this.#countedSkips = count;
  }

  get isCut(): boolean {
    return Object.values(this.#kept).some(({ droppedBytes }) => droppedBytes > 0);
  }

  /** Null without a count. Like `signs`, ask for it only when the attempt has ended. */
  get skipped(): number | null {
    if (this.#skipped === undefined)
      this.#skipped = skippedTestsIn(this.#plainText, {
        ...this.#options,
        counted: this.#countedSkips,
      });
    return this.#skipped;
  }

  get signs(): SignsOfLack {
    return (this.#signs ??= signsOfLackIn(this.#plainText, this.#options.withheld?.()));
  }

  get #plainText(): string {
    return (this.#text ??= Object.values(this.#kept)
      .flatMap((output) => Object.values(output.kept()))
      .map((bytes) => new TextDecoder().decode(bytes).replaceAll(ESCAPE_SEQUENCE, ''))
      .join('\n'));
  }
}
