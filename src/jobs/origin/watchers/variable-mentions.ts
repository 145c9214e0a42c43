// Many of a shell's variables are not sent to other nodes, and few of those matter to a command. So
// only those withheld variables count that the command, its output or its project mention.
import { dirname, join } from 'node:path';
import { MIB, RecentMap, wordsIn } from '../../../util/index.ts';
import { SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { outputOf, type Program, runProgram } from '../../../platform/run-program.ts';

const SEARCH_MS_MAX = 10_000;
const FOUND_BYTES_MAX = 4 * MIB;
/**
 * So much of a chunk of output is searched again with the next one, since a name may lie across
 * both.
 */
const OVERLAP_BYTES = 256;
/** The search costs processor time, so beyond this much output only the last few chunks get it. */
const HEAD_BYTES_MAX = 16 * MIB;
const TAIL_CHUNKS_MAX = 16;
/** An escape sequence for colours, without its first byte. */
const COLOUR_CODE = /\[[\d;]*m/g;
const NO_WORD = '';
const WITHOUT_DEPENDENCIES = ['node_modules', '.venv', 'venv'].map(
  (folder) => `:(exclude,glob)**/${folder}/**`,
);

export class VariableMentions {
  readonly #unmentioned: Set<string>;
  /** Most names are one word, but some are like `db.password`, and one may have no word at all. */
  readonly #byFirstWord: ReadonlyMap<string, readonly string[]>;
  /** Finds the words that begin as a name does, which spares a look at most words of the output. */
  readonly #likelyWords: RegExp;
  #overlap = Buffer.alloc(0);
  #readBytes = 0;
  readonly #unsearchedChunks: Uint8Array[] = [];

  constructor(names: readonly string[]) {
    this.#unmentioned = new Set(names);
    this.#byFirstWord = Map.groupBy(names, (name) => /\w+/.exec(name)?.[0] ?? NO_WORD);
    const initials = new Set(this.#byFirstWord.keys().map((word) => word.charAt(0)));
    this.#likelyWords = new RegExp(String.raw`\b[${[...initials].join('')}]\w*`, 'g');
  }

  /** Whether anything that was read so far mentions the name as a whole word. */
  readonly has = (name: string): boolean => {
    for (const bytes of this.#unsearchedChunks.splice(0)) this.#search(bytes);
    return !this.#unmentioned.has(name);
  };

  read(bytes: Uint8Array): void {
    this.#readBytes += bytes.byteLength;
    if (this.#readBytes <= HEAD_BYTES_MAX) return this.#search(bytes);

    this.#unsearchedChunks.push(bytes);
    if (this.#unsearchedChunks.length > TAIL_CHUNKS_MAX) this.#unsearchedChunks.shift();
  }

  #search(bytes: Uint8Array): void {
    if (this.#unmentioned.size === 0) return;
    const text = Buffer.concat([this.#overlap, bytes]);
    this.#overlap = text.subarray(-OVERLAP_BYTES);

    // Words have only ASCII, and Latin-1 is the fastest to decode.
    const words = text.toString('latin1').replaceAll(COLOUR_CODE, ' ').match(this.#likelyWords);
    for (const word of new Set(words).add(NO_WORD)) {
      for (const name of this.#byFirstWord.get(word) ?? [])
        if (name === word || hasWord(text, name)) this.#unmentioned.delete(name);
    }
  }
}

function hasWord(text: Buffer, word: string): boolean {
  if (!text.includes(word)) return false;

  const withoutColours = text.toString().replaceAll(COLOUR_CODE, ' ');
  return new RegExp(`(?<!\\w)${word.replaceAll(/\W/g, '.')}(?!\\w)`).test(withoutColours);
}

/** Prose, and the settings of CI services, editors and coding agents. */
export const UNREAD_BY_BUILDS = [
  ...wordsIn('*.md *.rst *.adoc .git* .mcp.json .travis.yml Jenkinsfile .goreleaser.*'),
  ...wordsIn('.git* .circleci .buildkite .devcontainer .vscode .idea .claude .codex .cursor').map(
    (folder) => `${folder}/**`,
  ),
].map((files) => `:(exclude,glob)**/${files}`);
const WHOLE_PROJECT = ['.'];

export interface Mention {
  readonly name: string;
  readonly root: string;
  readonly path: string;
}

/** Which sources of a project have which of the names. Null if git is missing or too slow. */
export async function namesInProject(
  root: string,
  names: readonly string[],
  searchPath = '',
  skipped: readonly string[] = UNREAD_BY_BUILDS,
  paths: readonly string[] = WHOLE_PROJECT,
): Promise<Mention[] | null> {
  if (paths.length === 0) return [];

  // Prints a path, a NUL and a name for each match of a whole word, whatever git's settings are.
  const format = ['-ozw', '--no-line-number', '--no-column', '--no-color'];
  const options = [...format, ...names.flatMap((name) => ['-e', name])];
  const pathspecs = [...paths.map((path) => `:(literal)${path}`), ...skipped];
  const found = await matchesOf(searchOfSources(root, options, pathspecs, searchPath));
  if (found === null) return null;
  return [...new Set(found.match(/[^\0]+\0.+\n/g))].map((match) => {
    const [path = '', name = ''] = match.trimEnd().split('\0');
    return { name, root, path };
  });
}

const MAKEFILE = /(?:^|\/)(?:GNUmake|[Mm]ake)file$|\.mk$/;
/** All from a makefile's first condition to the end of its last one. */
const CONDITIONAL_PART = /^ *ifn?(?:eq|def)\b.*^ *endif\b/ms;

/** Leaves out the mentions in makefiles that set the variable themselves, such as `SRC = main.c`. */
export async function inheritingAmong(mentions: readonly Mention[]): Promise<Mention[]> {
  const reader = new SmallFileReader();
  const isSet = async ({ name, root, path }: Mention): Promise<boolean> =>
    MAKEFILE.test(path) && setsItself((await reader.text(join(root, path))) ?? '', name);
  const areSet = await Promise.all(mentions.map(isSet));
  return mentions.filter((_, at) => !areSet[at]);
}

/** `SRC ?= a`, `SRC := $(SRC) a`, a condition on it and a recipe's `$$SRC` all see the shell's value. */
function setsItself(makefile: string, name: string): boolean {
  const word = RegExp.escape(name);
  const sets = String.raw`^(?:(?:export|override) +)*${word}[ \t]*:*=`;
  const inherits = String.raw`(?:${sets}.*|^\s*if.*|\$\$\{?)\b${word}\b`;
  const isAlwaysSet = new RegExp(sets, 'm').test(makefile.replace(CONDITIONAL_PART, ''));
  return isAlwaysSet && !new RegExp(inherits, 'm').test(makefile);
}

/** The exit code of `git grep` that has searched all, and found nothing. */
const NOTHING_FOUND = 1;

/** What a `git grep` has printed; null unless it has searched all. */
async function matchesOf(search: Program): Promise<string | null> {
  const end = await runProgram(search);
  const isComplete = end.kind === 'exited' && (end.code === 0 || end.code === NOTHING_FOUND);
  return isComplete ? end.stdout.toString() : null;
}

/** What a search of all sources has shown: no other file of this commit has one of the names. */
interface Baseline {
  readonly commit: string;
  readonly pathsToSearch: readonly string[];
  readonly untilMs: number;
}

const BASELINES_MAX = 64;
/** Git reports no change of a file that it was told to assume unchanged, so a baseline expires. */
const BASELINE_MS = 30 * 60_000;
/** With more paths than this, the whole project is searched. */
const PATHS_MAX = 1000;

/**
 * Searches a project's sources as they are now. Reading them all takes seconds in a large project,
 * so later searches read only the files that had a name, and those that git reports as changed.
 */
export class CurrentSources {
  readonly #baselines = new RecentMap<string, Baseline>(BASELINES_MAX);

  /** @returns as `namesInProject` */
  async namesIn(
    root: string,
    names: readonly string[],
    searchPath: string,
    skipped: readonly string[],
  ): Promise<Mention[] | null> {
    const key = [root, ...skipped, ...names].join('\0');
    const earlier = this.#baselines.get(key);
    if (earlier !== undefined && nowMs() < earlier.untilMs) {
      const changed = await changedSince(earlier.commit, root, searchPath);
      const paths = changed && [...new Set([...earlier.pathsToSearch, ...changed])];
      if (paths !== null) return namesInProject(root, names, searchPath, skipped, paths);
    }

    // Without a commit, or with very many changes, each search has to read all sources.
    const head = await outputOf(gitIn(root, ['rev-parse', '--verify', 'HEAD'], searchPath));
    const commit = head?.trim();
    const changed = commit === undefined ? null : await changedSince(commit, root, searchPath);
    if (commit === undefined || changed === null)
      return namesInProject(root, names, searchPath, skipped);

    const options = ['-lzw', ...names.flatMap((name) => ['-e', name])];
    const pathspecs = [...WHOLE_PROJECT, ...skipped];
    const withNames = pathsIn(
      await matchesOf(searchOfSources(root, options, pathspecs, searchPath)),
    );
    if (withNames === null) return null;

    // A file that is changed now may have a name again once it is as in the commit.
    const pathsToSearch = [...withNames, ...changed];
    this.#baselines.set(key, { commit, pathsToSearch, untilMs: nowMs() + BASELINE_MS });
    return namesInProject(root, names, searchPath, skipped, withNames);
  }
}

/**
 * The sources that are untracked, or may differ from those of the commit. A changed submodule is
 * named as a whole. Null if git can't tell, or if they are too many.
 */
async function changedSince(
  commit: string,
  root: string,
  searchPath: string,
): Promise<string[] | null> {
  const [tracked, untracked] = await Promise.all(
    [
      ['diff-index', '-z', '--name-only', '--ignore-submodules=none', commit, '--'],
      ['ls-files', '-z', '--others', '--exclude-standard', '--', ...WITHOUT_DEPENDENCIES],
    ].map((args) => outputOf(gitIn(root, args, searchPath))),
  );
  return tracked == null || untracked == null ? null : pathsIn(tracked + untracked);
}

/** Null if git has listed none, or paths that no command line can hold: too many, or not UTF-8. */
export function pathsIn(listing: string | null): string[] | null {
  if (listing === null || listing.includes('\uFFFD')) return null;
  const paths = listing.split('\0').slice(0, -1);
  return paths.length > PATHS_MAX ? null : paths;
}

/** Markdown does not count as a mention, since nothing runs it. */
export const SKIPPED_FOR_TEXTS = [':(exclude)*.md'];

/**
 * Prose and lockfiles start nothing. Python's files start nothing unless Python runs, and what
 * makefiles and package scripts start is known from reading them.
 */
export const SKIPPED_FOR_PROGRAMS = [
  '*.md',
  '*.rst',
  '*.txt',
  '*.lock',
  '*-lock.*',
  '*.py',
  '.git*',
  '.git*/**',
  '[Mm]akefile',
  'GNUmakefile',
  'package.json',
].map((files) => `:(exclude,glob)**/${files}`);

/** Whether `git grep` finds anything with these options. True also if git is missing or too slow. */
export async function mayBeInProject(
  root: string,
  options: readonly string[],
  skipped: readonly string[],
  searchPath = '',
): Promise<boolean> {
  const pathspecs = [...WHOLE_PROJECT, ...skipped];
  const end = await runProgram(searchOfSources(root, ['-q', ...options], pathspecs, searchPath));
  return end.kind !== 'exited' || end.code !== NOTHING_FOUND;
}

/** A `git grep` for literal texts, which skips ignored files, binary files and dependencies. */
function searchOfSources(
  root: string,
  options: readonly string[],
  pathspecs: readonly string[],
  searchPath: string,
): Program {
  const grep = ['grep', '--no-index', '--exclude-standard', '-IF', ...options];
  return gitIn(root, [...grep, '--', ...pathspecs, ...WITHOUT_DEPENDENCIES], searchPath);
}

export function gitIn(root: string, args: readonly string[], searchPath: string): Program {
  // A repository around the project may ignore it, and so knows nothing of its changes.
  const env = { PATH: searchPath, GIT_CEILING_DIRECTORIES: dirname(root), GIT_OPTIONAL_LOCKS: '0' };
  const bounds = { timeoutMs: SEARCH_MS_MAX, outputBytesMax: FOUND_BYTES_MAX, isUrgent: true };
  return { file: 'git', args: ['-C', root, ...args], env, ...bounds };
}
