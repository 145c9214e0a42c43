// Plain `go test` does not tell of skipped tests. To count them, a call runs with `-json`, and its
// events are turned back into go's usual text while they come.
import { append, sumOf } from '../../../../util/index.ts';
import type { TestRunnerCall, ThisMachine } from '../../test-runner.ts';
import { defaultFlagsOf, type Flag, goArgumentsOf, isOn, wordsWithout } from './arguments.ts';
import { casesOf, endsPackage, eventsOf, type GoEvent, packageRunsOf } from './events.ts';
import { flagForOneRun } from './go.ts';
import { PackageText, textOfPackage } from './plain-text.ts';

/** Earlier versions can't tell a test's output from its result. */
const MINOR_VERSION_MIN = 20;

export interface CountedCall {
  /** They make go print events. */
  readonly words: readonly string[];
  readonly namesPackages: boolean;
}

export interface Printed {
  readonly stream: 'stdout' | 'stderr';
  readonly text: string;
}

/** With `-v` or `-json`, the output itself tells of skipped tests. */
const isPlain = (flags: readonly Flag[]): boolean =>
  !isOn(flags, 'v') && !isOn(flags, 'json') && flagForOneRun(flags) === undefined;

/** @returns null if the call has to run as it is */
export async function countedCallOf(
  { program, args }: TestRunnerCall,
  here: Pick<ThisMachine, 'ask'>,
): Promise<CountedCall | null> {
  const typed = goArgumentsOf(args);
  if (typed === null || !isPlain(typed.flags)) return null;

  const { folderWords, packages, flags } = typed;
  const settings = await here.ask([...program, 'env', ...folderWords, 'GOVERSION', 'GOFLAGS']);
  const [, minorVersion = 0, goflags = ''] = /go1\.(\d+).*\n(.*)/.exec(settings.stdout) ?? [];
  if (Number(minorVersion) < MINOR_VERSION_MIN) return null;
  if (!isPlain([...defaultFlagsOf(goflags), ...flags])) return null;

  // Flags that go does not know belong to the tests, and must follow the packages.
  const words = [...program, 'test', ...folderWords, ...packages, '-json'];
  return {
    words: [...words, ...wordsWithout(flags, ['json', 'v'])],
    namesPackages: packages.length > 0,
  };
}

/** Takes the lines of a counted call's stdout, and gives what go would have printed by then. */
export class CountedOutput {
  #skipped = 0;
  #hasFailed = false;
  /** The events of the packages that are yet to be printed, in the order in which go prints them. */
  readonly #waiting = new Map<string, GoEvent[]>();
  /** If the call names no package, go holds nothing back until the package's end. */
  readonly #live: PackageText | null;

  constructor({ namesPackages }: Pick<CountedCall, 'namesPackages'>) {
    this.#live = namesPackages ? null : new PackageText(false);
  }

  get skipped(): number {
    return this.#skipped;
  }

  take(line: string): Printed {
    const [event] = eventsOf(line);
    if (event === undefined) {
      this.#hasFailed ||= line.startsWith('FAIL\t');
      return { stream: 'stdout', text: `${line}\n` };
    }
    if (event.Package === '') return { stream: 'stderr', text: event.Output };

    append(this.#waiting, event.Package, event);
    this.#live?.take(event);
    const ofEnded = endsPackage(event) ? this.#takeEndedPackages() : '';
    return { stream: 'stdout', text: this.#live?.printed.splice(0).join('') ?? ofEnded };
  }

  end(): Printed {
    return { stream: 'stdout', text: this.#hasFailed && this.#live === null ? 'FAIL\n' : '' };
  }

  /** @returns the text of those before which no package still runs */
  #takeEndedPackages(): string {
    let text = '';
    for (const [id, events] of this.#waiting) {
      const [run] = packageRunsOf(events);
      if (run === undefined) break;
      this.#waiting.delete(id);
      this.#hasFailed ||= run.hasFailed;
      this.#skipped += sumOf(casesOf(run), ({ status, isSkippedEverywhere }) =>
        status === 'skipped' && isSkippedEverywhere !== true ? 1 : 0,
      );
      text += textOfPackage(run, { isVerbose: false, namesPackages: true });
    }
    return text;
  }
}
