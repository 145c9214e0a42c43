// Tells whether two failed tries of a check, on two nodes, end with the same words. What differs
// between any two runs is left out first. Counts stay, and so does whatever no pattern here knows:
// the tries then differ, and the check stays here.

export interface TryOutput {
  /** The end of the stream. */
  readonly stdout: string;
  readonly stderr: string;
  /** The paths of the project and the home on that try's node, as far as they are known. */
  readonly paths: readonly string[];
}

const COMPARED_LINES = 20;
/** Behind `tail -3`, a missing library and a missing function print the same. */
export const MIN_FILTERED_LINES = 8;

const COLOUR = new RegExp(String.raw`\x1B\[[\d;]*[mK]`, 'g');

/** Lines of progress and of passed tests, without their indentation. */
const DROPPED_LINES = [
  // Cargo.
  /^(?:Compiling|Checking|Downloading|Downloaded|Updating|Locking|Adding|Blocking|Fresh) /,
  /^Finished .*target\(s\) in /,
  /^test .* \.\.\. ok$/,
  // Go.
  /^(?:ok\s|\?\s|=== (?:RUN|PAUSE|CONT|NAME) |--- PASS: |PASS$|go: downloading )/,
  // Vitest, Jest and Mocha.
  /^(?:[✓✔√] |PASS |Duration |Time: )/,
  // Pytest.
  /\[ *\d+%\]/,
];

/** What differs between any two runs. Each pattern takes linear time. */
const MASKS = [
  // Homes and temporary folders.
  /(?<![\w.])\/(?:(?:home|Users)\/[\w.-]+|root\b)/g,
  /(?<![\w.])\/(?:tmp|var\/tmp|var\/folders)\/[^\s'":]+/g,
  // Times and durations, with their brackets, since some tools print only a long duration.
  /\(?(?<![\w:])(?:\d{4}[-/]\d\d[-/]\d\d[T ])?\d\d?:\d\d:\d\d(?:[.,]\d+)?\)?/g,
  /\(?\b(?:\d+m ?)?\d+(?:\.\d+)? ?(?:[nµm]?s|seconds?)\b\)?/g,
  // Addresses in memory, ports that the system chose, and the hashes in the names of Cargo's programs.
  /\b0x[\da-f]{5,}|(?<=127\.0\.0\.1:|localhost:)\d{5}\b|-[\da-f]{16}\b/g,
  // Processes and threads.
  /(?<=\b(?:pid[ =:]|pid: |process |goroutine |node:))\d+|(?<=' )\(\d+\)(?= panicked)/gi,
  /\[gw\d+\]|using \d+ threads/g,
  // Padding.
  /[-=_!─⎯]{3,}/g,
];

/** The streams are compared apart, since the order in which their lines arrive is not stable. */
export function haveSameEnding(
  first: TryOutput,
  second: TryOutput,
  { isFiltered }: { isFiltered: boolean },
): boolean {
  let sharedLines = 0;
  for (const stream of ['stdout', 'stderr'] as const) {
    const one = readEnding(first[stream], first.paths);
    const other = readEnding(second[stream], second.paths);
    const [shorter, longer] = one.lines.length <= other.lines.length ? [one, other] : [other, one];

    // `tail` counts the dropped lines too, so it cuts more from the try that printed more of them.
    const isCutSooner = isFiltered && shorter.printedLines >= longer.printedLines;
    const count = isCutSooner ? Math.min(shorter.lines.length, COMPARED_LINES) : COMPARED_LINES;
    if (!endAlike(shorter.lines, longer.lines, count)) return false;
    if (failuresIn(one) !== failuresIn(other)) return false;
    sharedLines += shorter.lines.length;
  }
  return sharedLines >= (isFiltered ? MIN_FILTERED_LINES : 1);
}

/** Go prints no count at its end, so only these lines show that a further test has failed. */
const failuresIn = ({ lines }: Ending): string =>
  lines
    .filter((line) => line.startsWith('FAIL'))
    .toSorted()
    .join('\n');

/** The words of pytest, Go, Cargo, Mocha, Gradle and Maven for a run that has ended before all its tests began. */
const EARLY_ENDS = [
  /errors? during collection|while loading conftest|stopping after \d+ failures/,
  /\[(?:build|setup) failed\]/,
  /could not compile|failed, to rerun pass/,
  /Exception during run/,
  /Compilation (?:failed|failure|error)/,
];
/** A file's name, as it stands before the number of a line or the name of a test. */
const NAMED_FILE = /(?<![\w-])[\w-]+\.\w+(?=:[\d:])/g;
/** All errors of one kind share the frames of the tool that reports them. */
const FRAME_OF_TOOL = /\/(?:site-packages|lib\/python[\d.]*|node_modules)\//;
const FILES_MAX = 16;

/** The files that a failure's last lines blame, and whether it has kept tests from running. */
export function blameOf({ stdout, stderr, paths }: TryOutput): {
  readonly files: readonly string[];
  readonly hasEndedEarly: boolean;
} {
  const { lines } = readEnding(`${stdout}\n${stderr}`, paths);
  const text = lines.filter((line) => !FRAME_OF_TOOL.test(line)).join('\n');
  const files = [...new Set(text.match(NAMED_FILE))].slice(-FILES_MAX);
  return { files, hasEndedEarly: EARLY_ENDS.some((words) => words.test(text)) };
}

/** Tests in threads report in any order, which is no difference if all the lines are the same. */
function endAlike(one: readonly string[], other: readonly string[], count: number): boolean {
  return (
    one.slice(-count).join('\n') === other.slice(-count).join('\n') ||
    one.toSorted().join('\n') === other.toSorted().join('\n')
  );
}

interface Ending {
  /** The masked lines that tell of the failure. */
  readonly lines: readonly string[];
  readonly printedLines: number;
}

function readEnding(text: string, paths: readonly string[]): Ending {
  const printed = withoutPaths(text.replace(COLOUR, ''), paths).split('\n');
  const lines = printed
    .map((line) => line.trim())
    .filter((line) => !DROPPED_LINES.some((pattern) => pattern.test(line)))
    .map((line) => MASKS.reduce((masked, pattern) => masked.replace(pattern, ' '), line))
    .map((line) => line.replace(/\s+/g, ' ').trim())
    .filter((line) => line !== '');
  return { lines, printedLines: printed.length };
}

/** Each path becomes a home, which is then masked by its form. A project may lie in its home. */
function withoutPaths(text: string, paths: readonly string[]): string {
  const withoutPrivate = (words: string): string =>
    words.replace(/\/private(?=\/(?:tmp|var)\/)/g, '');
  return paths
    .filter((path) => path.length > 1)
    .map(withoutPrivate)
    .toSorted((one, other) => other.length - one.length)
    .reduce((masked, path) => masked.replaceAll(path, '/root'), withoutPrivate(text));
}
