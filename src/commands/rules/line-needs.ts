import type { Access } from '../../toolchains/forms/path-roles.ts';
import { INSTALLS, OUTPUT_IN_VALUE } from './files/program-files.ts';
import { type Use, usesIn } from './files/word-uses.ts';
import type { Invocation, Walk } from './shell/command-walk.ts';
import { pathsOf, PLACEHOLDER, resolvePaths } from './shell/word-paths.ts';
import { toolsOf } from './tools/needed-tools.ts';

export interface NamedFile {
  /**
   * The path is absolute, relative to where the line began, or begins with `~`. A `*` stands for
   * names that a shell fills in. A final `…` means that anything may follow, so `…` alone is a
   * wholly unknown path.
   */
  readonly path: string;
  readonly access: Access;
  /** The word that names the file, for messages. */
  readonly word?: string;
  /** False if it stands in the recipe of a file, or in an assignment of a makefile. */
  readonly isOfTask?: boolean;
}

/**
 * What a command line touches and which tools it needs, as far as its words and package scripts
 * tell.
 */
export interface LineNeeds {
  readonly files: readonly NamedFile[];
  /**
   * Executables that PATH must have, without builtins and files named by path. At most
   * REQUIRED_TOOLS_MAX.
   */
  readonly tools: readonly string[];
  /** A program of the line that installs into places which no word names; null if there is none. */
  readonly installer: string | null;
  /**
   * Why the line may do more than these fields say, for messages; null if the line is understood.
   */
  readonly doubt: string | null;
}

export const isChange = ({ access }: NamedFile): boolean => !isReadOrUnknown(access);

const isReadOrUnknown = (access: Access): boolean =>
  access === 'search' || access === 'read' || access === 'name';

/** Matches devices and descriptors. Writing to them changes no file. */
const STREAM =
  /^\/dev\/(?:null|zero|full|u?random|tty|std(?:in|out|err))$|^\/(?:dev\/(?:fd|tcp|udp)|proc\/self\/fd)\//;

export function needsOf(walk: Walk): LineNeeds {
  const named = usesIn(walk).flatMap(filesIn);
  const distinct = new Map(named.map((file) => [`${file.access} ${file.path}`, file]));

  return {
    files: [...distinct.values()].filter(({ path }) => !STREAM.test(path)),
    tools: toolsOf(walk.invocations),
    installer: installerAmong(walk.invocations),
    doubt: doubtOf(walk),
  };
}

export const changesFiles = (invocation: Invocation): boolean =>
  usesIn({ invocations: [invocation], otherWords: [] })
    .flatMap(filesIn)
    .some((file) => isChange(file) && !STREAM.test(file.path));

export const installerAmong = (invocations: readonly Invocation[]): string | null =>
  invocations.find(installs)?.name ?? null;

const installs = ({ name, args }: Invocation): boolean =>
  INSTALLS.get(name)?.test(args.map(({ text }) => text).join(' ')) === true;

/**
 * Matches a program whose path is unknown at both ends. `$(npm bin)/jest` and `./$(cat name)` are
 * known enough.
 */
const UNKNOWN_PROGRAM = /^\0\?(?:.*\0\?)?$/;

function doubtOf({ invocations, hasSyntaxError, hasHitLimit }: Walk): string | null {
  if (hasSyntaxError || hasHitLimit) return 'the line is not understood, and may change any file';

  const programs = invocations.flatMap(({ argv }) => argv[0]?.paths ?? []);
  if (!programs.some((path) => UNKNOWN_PROGRAM.test(path))) return null;
  return 'it runs a command that is known only when it runs, and may change any file';
}

const URL = /^(?!file:)[a-z][a-z\d+.-]*:\/\//i;
/** What may stand before a path in a value: `@`, `KEY=`, or an option within `CFLAGS`. */
const BEFORE_PATH = /^(?:[-+\w.]+=)+@?|^-[A-Za-z](?=[./\0])|^@/;
/** `//x` is a target of Bazel, and `/` alone mostly a separator. */
const NO_PATH = /^(?:\/?$|\/\/)/;
const MAY_LEAD_OUT = /^[/\0]|\.\./;
/**
 * Finds quoted paths that lead out of the directory in a program's text, such as the text after
 * `python -c`.
 */
const QUOTED_PATH = /(?<=["'>] ?)(?:\/[\w.-]+|~|\.\.)\/[^"'\s]*/g;
const CHANGES_FILES =
  /write|append|dump|save|unlink|remove|\brm|mkdir|makedirs|touch|rename|copy|move|system|exec|[^=-]> ?["'/]|["'][wax]b?\+?["']/i;

/** A path as a word gives it: maybe relative, and with the markers of PLACEHOLDER. */
type PathInWord = Pick<NamedFile, 'path' | 'access'>;

/** The files that a word may name. What the line has made with `mktemp` is left out. */
function filesIn({ word, role, folders }: Use): NamedFile[] {
  if (role === 'text' || role === 'folder' || word.text === '-') return [];

  const inWord =
    role === 'code'
      ? pathsInCode(word.text)
      : pathsOf(word).flatMap((value) => pathsInValue(value, role));
  return inWord.flatMap(({ path, access }) =>
    resolvePaths(folders, [path])
      .filter((place) => !place.startsWith(PLACEHOLDER.temporary) || access === 'owner')
      .map((place) => ({ path: displayPath(place), access, word: word.text })),
  );
}

function pathsInCode(code: string): PathInWord[] {
  const access = CHANGES_FILES.test(code) ? 'name' : 'search';
  const paths = code.match(QUOTED_PATH) ?? [];
  return paths.map((path) => ({ path: path.replace(/^~/, PLACEHOLDER.home), access }));
}

function pathsInValue(marked: string, access: Access): PathInWord[] {
  const value = marked.replaceAll(PLACEHOLDER.ofCaller, '');
  if (value === '') return [];
  if (!isReadOrUnknown(access)) return [{ path: value, access }];

  const output = OUTPUT_IN_VALUE.exec(value)?.[1];
  if (output !== undefined) return [{ path: output, access: 'write' }];

  // Each node has its own value of variables such as JAVA_HOME. If a variable is not sent, a notice
  // says so.
  const hasVariableOfCaller = value !== marked;
  const isReadByVariable = hasVariableOfCaller && access !== 'name';
  if (isReadByVariable || URL.test(value) || value.startsWith(PLACEHOLDER.unknown)) return [];

  const pieces = value.replace(BEFORE_PATH, '').split(/[:,]/);
  const paths = pieces.filter((piece) => !NO_PATH.test(piece));
  const isSinglePath = pieces.length === 1 && !/\s/.test(value);
  if (isSinglePath) return paths.map((path) => ({ path, access }));

  // The value is a search path, `file:../x`, `-Wl,-rpath,/x` or a sentence. Its pieces count only if
  // they exist.
  return paths
    .filter((path) => MAY_LEAD_OUT.test(path))
    .map((path) => ({ path, access: 'search' }));
}

const UNKNOWN_OR_TEMPORARY = /\0[?t]/;
const HOME_OR_START = /^\0([~.])/;
const ANY_PLACEHOLDER = /\0./g;

/** Replaces the markers of PLACEHOLDER by the `~`, `*` and `…` that `NamedFile.path` uses. */
function displayPath(place: string): string {
  const [knownStart = '', unknownRest] = place.split(UNKNOWN_OR_TEMPORARY, 2);
  const filled = knownStart
    .replaceAll(PLACEHOLDER.ofCaller, '')
    .replace(HOME_OR_START, '$1')
    .replaceAll(ANY_PLACEHOLDER, '*');
  const path = filled.replace(/^(?:\.\/)+(?=[^~/])/, '').replace(/(?<=.)\/\.$/, '');
  return unknownRest === undefined ? path : `${path}…`;
}
