// Lists the programs that a command runs, by also reading the makefiles and shell scripts that it
// calls.
import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { parseJson, RecentMap, type Variables } from '../../util/index.ts';
import { SHELLS } from '../rules/shell/inner-commands.ts';
import { canonicalName, operandsOf } from '../../settings/rules/command-pattern.ts';
import { type Invocation, walkCommand } from '../rules/shell/command-walk.ts';
import { isChange, type NamedFile, needsOf } from '../rules/line-needs.ts';
import { type Recipes, recipesOf, splitMakeOption } from '../rules/makefile.ts';
import { PLACEHOLDER, pathsOf } from '../rules/shell/word-paths.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';
import { PIN_FILES, type PinFile } from '../rules/tools/compatible-versions.ts';
import { withParents } from '../../platform/with-parents.ts';

/**
 * A program that a command runs, itself or by way of a package script, a makefile or a shell
 * script.
 */
export interface ToolCall {
  /** The program as the command calls it. */
  readonly name: string;
  /** The program's canonical name. */
  readonly program: string;
  readonly words: readonly string[];
  readonly operands: readonly string[];
  /** The absolute path of the folder in which it works. */
  readonly folder: string;
  readonly invocation: Invocation;
  /**
   * What the call's makefile or shell script writes and removes. Relative paths begin at `folder`.
   */
  readonly changes?: readonly NamedFile[];
  readonly goalKinds?: Recipes['goalKinds'];
  /**
   * The variables that the line, a makefile or the call's words set. What only a shell knows is
   * `${UNKNOWN}`.
   */
  readonly variables: Variables;
  /**
   * The variables that the call's makefile uses, that its words set, or that name its program, as
   * in `$CC x.c`.
   */
  readonly taken: ReadonlySet<string>;
}

/** What a makefile or a shell script runs. */
interface Followed extends Omit<Recipes, 'lines'> {
  readonly invocations: readonly Invocation[];
  readonly changes: readonly NamedFile[];
}

const CALLS_MAX = 512;
const FILES_FOLLOWED_MAX = 16;
/** Larger scripts are generated ones, such as `configure`, and take long to parse. */
const SCRIPT_CHARS_MAX = 32 * 1024;
const WALKS_KEPT_MAX = 64;
const MAKEFILES = ['GNUmakefile', 'makefile', 'Makefile'];
const SHELL_SCRIPT = /^#!.*\b(?:ba|da|z|k)?sh\b/;
const SCRIPT_FOLDER = /\$\(dirname (?:-- )?"?\$\{?(?:0|BASH_SOURCE(?:\[0\])?)\}?"?\)/g;
const FOLDER_OPTION = /^(?:-C|--directory|--prefix|--dir|--cwd|--project-dir|--project)$/;
const MANIFEST_OPTION = /^(?:-f|--file|--manifest-path)$/;
/**
 * These programs take variables as words: `make CC=clang`, `cmake -DCMAKE_C_COMPILER:STRING=clang`.
 */
const ACCEPTS_VARIABLES = new Set(['make', 'cmake', 'configure']);
const ACCEPTS_FOLDER = new Set([
  'make',
  'cargo',
  'go',
  'git',
  'npm',
  'pnpm',
  'yarn',
  'bun',
  'uv',
  'poetry',
  'mvn',
  'gradle',
]);

/** Caches what each makefile or script runs, by its path and goals. */
const walks = new RecentMap<string, { readonly of: string; readonly found: Followed }>(
  WALKS_KEPT_MAX,
);

export async function callsOf(
  invocations: readonly Invocation[],
  cwd: string,
  reader: SmallFileReader,
  env: Variables = {},
): Promise<ToolCall[]> {
  const calls: ToolCall[] = [];
  const followed = new Set<string>();
  const pending = invocations
    .slice(0, CALLS_MAX)
    .map((invocation) => ({ invocation, from: cwd, inherited: {} }));
  for (const { invocation, from, inherited } of pending) {
    const call = callOf(invocation, from, inherited, env['HOME'] ?? homedir());
    const { folder, variables, taken } = call;
    const source = followed.size < FILES_FOLLOWED_MAX ? await sourceOf(call, reader) : null;
    const isNew = source !== null && !followed.has(source.key);
    const inner = isNew ? await follow(source, folder, reader, { ...env, ...variables }) : null;
    calls.push(
      inner === null
        ? call
        : {
            ...call,
            changes: inner.changes,
            goalKinds: inner.goalKinds,
            taken: new Set([...taken, ...inner.taken]),
          },
    );
    if (source === null || inner === null) continue;
    followed.add(source.key);
    const within = { from: folder, inherited: { ...variables, ...inner.exported } };
    for (const one of inner.invocations.slice(0, CALLS_MAX - pending.length))
      pending.push({ invocation: one, ...within });
  }
  return calls;
}

function callOf(
  invocation: Invocation,
  from: string,
  inherited: Variables,
  home: string,
): ToolCall {
  const { name, directory, assigned, argv } = invocation;
  const program = canonicalName(name);
  const args = program === 'make' ? invocation.args.flatMap(splitMakeOption) : invocation.args;
  const words = args.map(({ text }) => text);
  // `directory` is where a `cd` led. A NUL in it means unknown. In a variable's value, a NUL begins
  // a PLACEHOLDER.
  const start =
    directory === null || directory.includes('\0') ? from : directoryFrom(from, directory);
  const folder = ACCEPTS_FOLDER.has(program) ? folderOf(program, words, start) : start;
  const given = (ACCEPTS_VARIABLES.has(program) ? args : []).flatMap((word) => {
    const [, variable, value = ''] =
      /^(?:-D)?([A-Za-z_]\w*)(?::\w*)?=([^]*)/.exec(pathsOf(word).at(-1) ?? '') ?? [];
    return variable === undefined ? [] : [[variable, value] as const];
  });
  const marks: Variables = {
    [PLACEHOLDER.home]: home,
    [PLACEHOLDER.start]: from,
    [PLACEHOLDER.ofCaller]: '',
  };
  const own = [...Object.entries(assigned), ...given].map(
    ([variable, value]) =>
      [variable, value.replaceAll(/\0./g, (mark) => marks[mark] ?? '${UNKNOWN}')] as const,
  );
  const variables = { ...inherited, ...Object.fromEntries(own) };
  const ofProgram = /^\$\{?(\w+)/.exec(argv[0]?.written ?? '')?.slice(1) ?? [];
  const taken = new Set([...given.map(([variable]) => variable), ...ofProgram]);
  return {
    name,
    program,
    words,
    operands: operandsOf(program, args).operands,
    folder,
    invocation,
    variables,
    taken,
  };
}

export function directoryFrom(cwd: string, named: string): string {
  if (named === '~' || named.startsWith('~/')) return join(homedir(), named.slice(1));
  return resolve(cwd, named);
}

function valueOf(words: readonly string[], option: RegExp): string | undefined {
  const parts = words.flatMap((word) => /^(--[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word);
  return parts.find((part, at) => option.test(parts[at - 1] ?? '') && !/[$\0]/.test(part));
}

function folderOf(program: string, words: readonly string[], start: string): string {
  const manifest =
    program === 'cargo' || program === 'mvn' ? valueOf(words, MANIFEST_OPTION) : undefined;
  const named = manifest?.match(/\.(?:toml|xml)$/)
    ? dirname(manifest)
    : (manifest ?? valueOf(words, FOLDER_OPTION));
  return resolve(start, named ?? '.');
}

interface Source {
  readonly key: string;
  readonly text: string;
  /** Null for a shell script. */
  readonly goals: readonly string[] | null;
}

/** The makefile or shell script that a call runs; null if it runs none. */
async function sourceOf(call: ToolCall, reader: SmallFileReader): Promise<Source | null> {
  const { program, words, operands, folder, invocation } = call;
  if (program === 'make') {
    const named = valueOf(words, MANIFEST_OPTION);
    const read = (names: readonly string[]) =>
      Promise.all(names.map((name) => reader.text(resolve(folder, name))));
    const own =
      (await read(named === undefined ? MAKEFILES : [named])).find((text) => text !== null) ?? '';
    const included = [...own.matchAll(/^[-s]?include[ \t]+([^\s$]+)/gm)].map(
      ([, name = '']) => name,
    );
    const text = [own, ...(await read(included.slice(0, FILES_FOLLOWED_MAX)))].join('\n');
    const isJobCount = (word: string): boolean =>
      /^\d+$/.test(word) || (/^[$`]/.test(word) && words[words.indexOf(word) - 1] === '-j');
    const goals = operands.filter((operand) => !isJobCount(operand));
    return { key: `${folder} ${named} ${goals.join(' ')}`, text, goals };
  }
  // The wrapper scripts `mvnw` and `gradlew` count as Maven and Gradle themselves, so they are not
  // read.
  const isTool = ACCEPTS_FOLDER.has(program) || SHELLS.has(program);
  const isSourced = program === 'source' || program === '.';
  const path = invocation.argv[isSourced ? 1 : 0]?.text ?? '';
  if (!isSourced && (isTool || !path.includes('/') || !/^[^.]*(?:\.(?:ba)?sh)?$/.test(program)))
    return null;
  const text = await reader.text(resolve(folder, path), SCRIPT_CHARS_MAX);
  if (text === null || !(path.endsWith('sh') || SHELL_SCRIPT.test(text))) return null;
  const own = /^[\w./-]+$/.test(path) ? dirname(path) : '$UNKNOWN';
  return { key: `${folder} ${path}`, text: text.replaceAll(SCRIPT_FOLDER, () => own), goals: null };
}

async function follow(
  source: Source,
  folder: string,
  reader: SmallFileReader,
  all: Variables,
): Promise<Followed> {
  const { key, text, goals } = source;
  const scripts = /\b(?:p?npm|yarn|bun)\b/.test(text) ? await readScripts(folder, reader) : {};
  const env = Object.fromEntries(Object.entries(all).filter(([name]) => text.includes(name)));
  const of = text + JSON.stringify([scripts, env]);
  const known = walks.get(key);
  if (known?.of === of) return known.found;
  // DESTDIR counts as empty if it is unset, so that `$DESTDIR/usr` is a known path.
  const context = {
    env: { DESTDIR: '', ...env },
    scripts: (name: string) => (Object.hasOwn(scripts, name) ? (scripts[name] ?? null) : null),
  };
  const { lines, ...rest } =
    goals === null
      ? { lines: [text], taken: new Set<string>(), exported: {}, goalKinds: new Map() }
      : recipesOf(text, goals, env);
  const walked = lines.map((line) => walkCommand({ kind: 'line', line }, context));
  const found = {
    ...rest,
    invocations: walked.flatMap(({ invocations }) => invocations),
    changes: walked.flatMap((walk) => needsOf(walk).files.filter(isChange)),
  };
  walks.set(key, { of, found });
  return found;
}

/** How many parent folders are searched. No real project is nested deeper. */
const LEVELS_UP_MAX = 32;

/** The scripts of the nearest package.json at or above `folder`, by name. */
export async function readScripts(
  folder: string,
  reader = new SmallFileReader(),
): Promise<Record<string, string>> {
  for (const here of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const manifest = await reader.text(join(here, 'package.json'));
    if (manifest !== null) return scriptsOf(manifest);
  }
  return {};
}

/** The files at or above `folder` that pin versions of tools, the nearest first. */
export async function readPins(folder: string, reader = new SmallFileReader()): Promise<PinFile[]> {
  const read = withParents(folder)
    .slice(0, LEVELS_UP_MAX)
    .flatMap((here) =>
      PIN_FILES.map(async (name) => ({ name, text: await reader.text(join(here, name)) })),
    );
  return (await Promise.all(read)).flatMap(({ name, text }) =>
    text === null ? [] : { name, text },
  );
}

const manifestSchema = z.object({ scripts: z.record(z.string(), z.unknown()) });

function scriptsOf(manifest: string): Record<string, string> {
  const all = Object.entries(manifestSchema.safeParse(parseJson(manifest)).data?.scripts ?? {});
  return Object.fromEntries(
    all.flatMap(([name, line]) => (typeof line === 'string' ? [[name, line]] : [])),
  );
}
