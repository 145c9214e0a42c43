// Many of a shell's variables are not sent to other nodes, and few of those matter to a command. So
// notices name only the withheld variables that the command, its output or its project mention.
import { MIB } from '../../util/index.ts';
import { outputOf, type Program, runProgram } from '../../platform/run-program.ts';

const SEARCH_MS_MAX = 10_000;
const FOUND_BYTES_MAX = 4 * MIB;
/**
 * So much of a chunk of output is searched again with the next one, since a name may lie across
 * both.
 */
const OVERLAP_BYTES = 256;
/**
 * Each name costs a pass over the bytes, so beyond this much output only the last few chunks are
 * searched.
 */
const HEAD_BYTES_MAX = 16 * MIB;
const TAIL_CHUNKS_MAX = 16;
/** An escape sequence for colours, without its first byte. */
const COLOUR_CODE = /\[[\d;]*m/g;
const WITHOUT_DEPENDENCIES = ['node_modules', '.venv', 'venv'].map(
  (folder) => `:(exclude,glob)**/${folder}/**`,
);

/** Finds which of some variables the words of a command, its output or its project mention. */
export class VariableMentions {
  readonly #unmentioned: Set<string>;
  #overlap = Buffer.alloc(0);
  #readBytes = 0;
  readonly #unsearchedChunks: Uint8Array[] = [];

  constructor(names: readonly string[]) {
    this.#unmentioned = new Set(names);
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

    for (const name of this.#unmentioned) {
      if (hasWord(text, name)) this.#unmentioned.delete(name);
    }
  }
}

function hasWord(text: Buffer, word: string): boolean {
  if (!text.includes(word)) return false;

  const withoutColours = text.toString().replaceAll(COLOUR_CODE, ' ');
  return new RegExp(`(?<!\\w)${word.replaceAll(/\W/g, '.')}(?!\\w)`).test(withoutColours);
}

/**
 * Returns the names that occur in a project's sources, one per line. Empty also if git is missing
 * or too slow.
 */
export async function namesInProject(
  root: string,
  names: readonly string[],
  searchPath = '',
): Promise<string> {
  // Prints only the matches of the names as whole words.
  const options = ['-how', ...names.flatMap((name) => ['-e', name])];
  const found = await outputOf(searchOfSources(root, options, [], searchPath));
  return [...new Set(found?.split('\n'))].join('\n');
}

/** The exit code of `git grep` that has searched all, and found nothing. */
const NOTHING_FOUND = 1;

/**
 * Whether a project's sources have a text, in any case. Markdown does not count, since nothing runs
 * it. True also if git is missing or too slow.
 */
export async function mayBeInProject(
  root: string,
  text: string,
  searchPath = '',
): Promise<boolean> {
  const search = searchOfSources(root, ['-qi', '-e', text], [':(exclude)*.md'], searchPath);
  const end = await runProgram(search);
  return end.kind !== 'exited' || end.code !== NOTHING_FOUND;
}

/**
 * Prose and lockfiles start nothing. Python's files start nothing unless Python runs, and what
 * makefiles and package scripts start is known from reading them.
 */
const SKIPPED_FOR_PROGRAMS = [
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

/**
 * Whether a project's sources, except SKIPPED_FOR_PROGRAMS, name one of these programs. True also
 * if git is missing or too slow.
 */
export async function mayNamePrograms(
  root: string,
  programs: readonly string[],
  searchPath = '',
): Promise<boolean> {
  const options = ['-qw', ...programs.flatMap((program) => ['-e', program])];
  const end = await runProgram(searchOfSources(root, options, SKIPPED_FOR_PROGRAMS, searchPath));
  return end.kind !== 'exited' || end.code !== NOTHING_FOUND;
}

/** A `git grep` for literal texts, which skips ignored files, binary files and dependencies. */
function searchOfSources(
  root: string,
  options: readonly string[],
  excludes: readonly string[],
  searchPath: string,
): Program {
  const grep = ['grep', '--no-index', '--exclude-standard', '-IF', ...options];
  const bounds = { timeoutMs: SEARCH_MS_MAX, outputBytesMax: FOUND_BYTES_MAX, isUrgent: true };
  const args = ['-C', root, ...grep, '--', '.', ...WITHOUT_DEPENDENCIES, ...excludes];
  return { file: 'git', args, env: { PATH: searchPath }, ...bounds };
}
