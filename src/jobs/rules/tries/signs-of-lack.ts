// A node that has passed a line is trusted with it and its parts. But a new test may need a program, a
// package or a server that no earlier one did, and the output then mostly says so.
import type { Outcome } from '../../../protocol/jobs/jobs.ts';
import { holdsPath } from '../../../util/index.ts';
import { signHashOf } from '../history/command-key.ts';

/** With more lines that have a sign, the others are not looked at. */
const LINES_MAX = 4096;
/** A shell ends with these codes if it can't start a program. */
const NOT_STARTED_CODES: readonly number[] = [126, 127];
/** Python and Rust report a missing program as they do a missing file, so that counts, too. */
const MISSING_PROGRAM =
  /command not found|(?:sh|\d): \S+: not found|\bENOENT\b|no such file or directory|executable (?:file not found|doesn't exist)/i;
const REFUSED_CONNECTION =
  /ECONNREFUSED|connection ?refused|(?:can ?not|can't|could not|couldn't|failed to) connect/i;
/**
 * A name with a dot means that its package was found, as when a test was written before its code.
 * `python -m` prints the name without quotes. Neither a warning nor `importorskip` fails a test.
 */
const MISSING_PYTHON_MODULE =
  /(?<!could not import '[\w.]+': )No module named(?<!(?:Warning: |WARNING|INFO|DEBUG).{0,512}) '?\w+['\s]/;
/** Ends Python's "cannot import name" if the module is an installed one, which may be too old. */
const OLDER_PYTHON_PACKAGE = /\/(?:site|dist)-packages\/[\w/]+\.py\)/;
/**
 * The words of Node.js, jest and vitest. A path, or an alias that begins with `@/`, `~` or `#`, names
 * a file of the project, which may not be written yet.
 */
const MISSING_NODE_PACKAGE =
  /(?:Cannot find (?:module|package) '|Failed to (?:load url |resolve import "))@?\w/;
/** The words of ld.so and of Apple's dyld. Some packages always warn of a library that they can spare. */
const MISSING_LIBRARY =
  /(?:cannot open shared object file|Library not loaded: |' \(no such file[,)])(?<!Warning: .{0,512})/;
/** Only pytest's own complaint of an unknown option has this line, and not that of a tested parser. */
const MISSING_PYTEST_PLUGIN = /^ {2}inifile: /m;
const MISSING_FIXTURE = /fixture '\w+' not found/;

const OTHER_SIGNS = [MISSING_PROGRAM, REFUSED_CONNECTION, MISSING_LIBRARY, MISSING_PYTEST_PLUGIN];
/** A test that is written before its module or fixture prints these, too. */
const SIGNS_OF_MODULES = [
  MISSING_PYTHON_MODULE,
  OLDER_PYTHON_PACKAGE,
  MISSING_FIXTURE,
  MISSING_NODE_PACKAGE,
];

/** Pytest shortens the lines of its summary, and behind `tail` nothing else may name the module. */
const SUMMARY_OF_MISSING_MODULE = / - ModuleN/;
const NAMED_MODULE = /No module named '[\w.]+'/;

/**
 * What differs between two runs that print the same message: temporary folders, also in a line that
 * is shortened, Python's temporary names, times and other numbers. A port of four digits stays, since
 * it is mostly that of a known server.
 */
const CHANGING =
  /\/(?:tmp|var\/folders)\/[^\s'"]{0,256}(?:\/|\.\.\.)|\btmp[a-z\d_]{8}\b|(?<![a-z\d])(?!(?<=:)\d{4}\b)\d+(?: ?m?s\b)?/g;
/**
 * mkdtemp makes a folder anywhere, and ends its name with six random characters, or eight in Python.
 * A plain word, as in `test-images`, is not taken for those.
 */
const RANDOM_FOLDER = /(?:tmp|[-_.](?![a-z_]+\/))(?:[a-zA-Z\d]{6}|[a-z\d_]{8})\//;
/** Of a path that pytest has shortened, all that is left may be a folder. */
const FOLDERS_OF_PATH = /(?<![^\s'"])[^\s'"]*(?:\/|\.\.\.)/g;

export interface SignsOfLack {
  /** A hash for each different line that has a sign. */
  readonly hashes: readonly string[];
  readonly areOnlyOfModules: boolean;
  /** Those lines that tell of a missing file or program. */
  readonly ofFiles?: readonly string[];
}

/**
 * @param output without escape sequences
 * @param withheld the names of secrets that were not sent
 */
export function signsOfLackIn(output: string, withheld: readonly string[] = []): SignsOfLack {
  const mayHideModule = !NAMED_MODULE.test(output);
  const ofModules = [...SIGNS_OF_MODULES, ...(mayHideModule ? [SUMMARY_OF_MISSING_MODULE] : [])];
  const moduleLines = ofModules.flatMap((sign) => linesWith(sign, output));
  const ofSecrets = withheld.map((name) => new RegExp(String.raw`\b${name}\b`));
  const otherLines = [...OTHER_SIGNS, ...ofSecrets].flatMap((sign) => linesWith(sign, output));

  const hashes = [...new Set([...moduleLines, ...otherLines])].map(hashOf);
  const areOnlyOfModules = otherLines.length === 0 && moduleLines.length > 0;
  const ofFiles = [...new Set(otherLines.filter((line) => MISSING_PROGRAM.test(line)))];
  return { hashes: [...new Set(hashes)], areOnlyOfModules, ofFiles };
}

const withoutFolders = (line: string, which: RegExp): string =>
  line.replaceAll(FOLDERS_OF_PATH, (folders) => (which.test(folders) ? '' : folders));

const hashOf = (line: string): string =>
  signHashOf(withoutFolders(line, RANDOM_FOLDER).replaceAll(CHANGING, '').replaceAll(/\W/g, ''));

/** Python and Node.js name the path behind these words, and Go and the shell before them. */
const MISSING_PATH =
  /(?:no such file or directory[:,] (?:\w+ )?|ENOENT.{0,64} path: )['"]([^'"]+)|(?<![^\s'"])([^\s'":]+)['"]?: no such file or directory(?!,)/i;
/** Node.js repeats the code on a line of its own, and pytest shortens the lines of its summary. */
const ECHO = /^\W*code: 'ENOENT',?\s*$|\.\.\.\s*$/;
const TEMPORARY_FOLDER = /^(?:\/private)?\/(?:tmp|var\/tmp|var\/folders)\//;
/** A name without a folder or an extension may be that of a program. */
const RELATIVE_PATH = /^(?!\.\.|~).*(?:\/|\.[a-z])/i;
const ABSOLUTE_PATH = /^\//;

/**
 * The hashes of a first try's signs that are due to the code under test: the second try has printed
 * them too, and they name a path that no machine brings along.
 * @param root the top of the project here
 */
export function signsOfTestedCode(first: SignsOfLack, second: SignsOfLack, root: string): string[] {
  const { ofFiles: there = [] } = first;
  // A folder of a cache may look random too, but has the same name in both tries.
  const isInNewFolder = (path: string): boolean => {
    const [name] = RANDOM_FOLDER.exec(path) ?? [];
    return name !== undefined && !there.some((line) => line.includes(name));
  };
  const namesOwnPath = (line: string): boolean => {
    const [, behind, before] = MISSING_PATH.exec(line) ?? [];
    const path = behind ?? before ?? '';
    if (!path.startsWith('/')) return RELATIVE_PATH.test(path);
    return holdsPath(root, path) || TEMPORARY_FOLDER.test(path) || isInNewFolder(path);
  };
  const { ofFiles: here = [] } = second;
  const own = here.filter(namesOwnPath);
  if (own.length === 0) return [];

  // A Mac has the project at another path.
  const likenessOf = (line: string): string => hashOf(withoutFolders(line, ABSOLUTE_PATH));
  const confirmed = new Set([...own, ...here.filter((line) => ECHO.test(line))].map(likenessOf));
  return there.filter((line) => confirmed.has(likenessOf(line))).map(hashOf);
}

function linesWith(sign: RegExp, output: string): string[] {
  const search = new RegExp(sign, `${sign.flags}g`);
  const lines: string[] = [];
  while (lines.length < LINES_MAX) {
    const at = search.exec(output)?.index;
    if (at === undefined) break;
    const end = output.indexOf('\n', at);
    search.lastIndex = end < 0 ? output.length : end;
    lines.push(output.slice(output.lastIndexOf('\n', at) + 1, search.lastIndex));
  }
  return lines;
}

/**
 * Whether the tests have run and failed, and nothing suggests that their node is the cause.
 * @param harmless the hashes of the signs that a pass has printed too, or that are due to the tested code
 */
export function isPlainFailure(
  outcome: Outcome,
  { hashes }: SignsOfLack,
  harmless: readonly string[] = [],
): boolean {
  if (outcome.kind !== 'exited' || hashes.some((hash) => !harmless.includes(hash))) return false;
  return outcome.code !== 0 && !NOT_STARTED_CODES.includes(outcome.code);
}
