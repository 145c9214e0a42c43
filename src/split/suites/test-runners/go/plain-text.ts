// Turns the events of `go test -json` back into what go prints without that flag. No result depends
// on this text.
import { type GoEvent, type PackageRun, PROGRESS_LINE, RESULT_LINE } from './events.ts';

/** Go indents what `t.Log` and `t.Error` write, and a subtest's lines below those of its parent. */
const INDENT = '    ';
/** The first line of such a message names its place. The further ones are indented twice. */
const START_OF_MESSAGE = /^ {4}[^\s"].*?:\d+: /;

interface TextOptions {
  readonly isVerbose: boolean;
  /**
   * Whether the call names packages, as `go test ./...` does. If not, go also prints the output of
   * a package that passes, and no final `FAIL`.
   */
  readonly namesPackages: boolean;
}

export function plainTextOf(
  all: readonly GoEvent[],
  runs: readonly PackageRun[],
  options: TextOptions,
): string {
  const buildOutput = all
    .filter(({ Action }) => Action === 'build-output')
    .map(({ Output }) => Output);
  const finalFail =
    options.namesPackages && runs.some(({ hasFailed }) => hasFailed) ? 'FAIL\n' : '';
  return [...buildOutput, ...runs.map((run) => textOfPackage(run, options)), finalFail].join('');
}

export function textOfPackage(
  { events, hasFailed }: PackageRun,
  { isVerbose, namesPackages }: TextOptions,
): string {
  const printsOnlySummary = !hasFailed && !isVerbose && namesPackages;
  if (printsOnlySummary) return summaryLineOf(events);

  const text = new PackageText(isVerbose);
  for (const event of events) text.take(event);
  return text.printed.join('');
}

/** Go ends a package with a line such as `ok  example.com/app  0.01s`. A long one takes several events. */
function summaryLineOf(events: readonly GoEvent[]): string {
  const pieces = events.filter(({ Action }) => Action === 'output').map(({ Output }) => Output);
  const endOfLineBefore = pieces.slice(0, -1).findLastIndex((piece) => piece.endsWith('\n'));
  return pieces.slice(endOfLineBefore + 1).join('');
}

/**
 * Go holds back what a test logs until its result, which it prints only for a failure or under
 * `-v`.
 */
export class PackageText {
  readonly printed: string[] = [];
  readonly #isVerbose: boolean;
  /** For each running test, the lines that are held back. */
  readonly #held = new Map<string, string[]>();
  /** The last piece of output if a test has logged it, and null if it was printed. */
  #lastLogged: string | null = null;

  constructor(isVerbose: boolean) {
    this.#isVerbose = isVerbose;
  }

  take({ Action, Test: test, Output: output }: GoEvent): void {
    if (Action === 'run') this.#held.set(test, []);
    if (Action !== 'output' || (!this.#isVerbose && PROGRESS_LINE.test(output))) return;

    const held = this.#held.get(test);
    const [, result] = RESULT_LINE.exec(output) ?? [];
    if (held !== undefined && result !== undefined) {
      this.#held.delete(test);
      this.#lastLogged = null;
      if (result === 'FAIL' || this.#isVerbose)
        this.#addResult(test, [output.trimStart(), ...held]);
      return;
    }

    const isLogged = held !== undefined && !this.#isVerbose && this.#isOfMessage(output);
    this.#lastLogged = isLogged ? output : null;
    (isLogged ? held : this.printed).push(output);
  }

  /** What a test prints by itself may be indented, too. A long line takes several events. */
  #isOfMessage(output: string): boolean {
    if (START_OF_MESSAGE.test(output)) return true;
    if (this.#lastLogged === null) return false;
    return !this.#lastLogged.endsWith('\n') || output.startsWith(INDENT + INDENT);
  }

  #addResult(test: string, lines: readonly string[]): void {
    const text = lines.join('');
    const ofParent = linesOfParent(this.#held, test);
    if (ofParent === undefined) this.printed.push(text);
    else ofParent.push(text.replaceAll(/^(?=.)/gm, INDENT));
  }
}

/**
 * The name of a subtest may have slashes of its own, so its parent is the running test with the
 * longest such prefix.
 */
function linesOfParent(held: ReadonlyMap<string, string[]>, name: string): string[] | undefined {
  for (let end = name.lastIndexOf('/'); end > 0; end = name.lastIndexOf('/', end - 1)) {
    const lines = held.get(name.slice(0, end));
    if (lines !== undefined) return lines;
  }
  return undefined;
}
