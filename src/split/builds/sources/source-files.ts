// Gathers all that a slot must have for a compilation to find there what it finds here: the
// listed files, the folders and links on their paths, and the headers whose mere existence counts.
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, isAbsolute } from 'node:path';
import { err, MIB, ok, RecentMap, type Result, sumOf } from '../../../util/index.ts';
import {
  type Compilation,
  pathFrom,
  valuesOf,
  withRole,
  wordsOf,
} from '../compilers/compiler-arguments.ts';
import { isClang } from '../compilers/compilers.ts';
import type { KeptCause } from '../kept-causes.ts';
import { nameOnAnyDisk } from '../slots/file-copies.ts';
import type { OwnCompiler } from '../compilers/own-compiler.ts';
import { type Entry, type FileEntry, PathWalk } from './path-walk.ts';
import { findingsIn, type TextFindings } from './source-text.ts';

const SOURCES_BYTES_MAX = 512 * MIB;
const TEXTS_REMEMBERED_MAX = 50_000;

/** A listed file, or the macros of the command line. */
interface Text extends TextFindings {
  readonly name: string;
}

/** Remembers what it has read, since the files of a build share most of their headers. */
export class SourceFiles {
  readonly #findings = new RecentMap<string, TextFindings>(TEXTS_REMEMBERED_MAX);

  /** @param listed the source and its headers, as the compiler spells them */
  gather(
    compilation: Compilation,
    compiler: OwnCompiler,
    listed: readonly string[],
  ): Result<Entry[], KeptCause> {
    const walk = new PathWalk();
    const folders = searchedFolders(compilation, compiler);
    for (const folder of [compilation.cwd, ...folders]) walk.follow(folder);

    const files = followFiles(walk, compilation.cwd, listed);
    if (!files.ok) return files;

    const texts = [macrosOf(compilation), ...files.value.map((file) => this.#textOf(file))];
    const cause = causeInTexts(texts, listed) ?? (isClang(compiler) ? null : causeForGcc(texts));
    if (cause !== null) return err(cause);

    if (!isClang(compiler)) {
      const neighbours = listed.map((path) => dirname(pathFrom(compilation.cwd, path)));
      for (const path of askedPaths(texts, folders, neighbours)) walk.follow(path);
      for (const path of includedPaths(texts, folders, files.value)) walk.follow(path);
    }

    const { pathAboveRoot, entries } = walk;
    if (pathAboveRoot !== null) return err({ kind: 'odd path', subject: pathAboveRoot });
    return ok(entries);
  }

  #textOf({ path, stamp }: FileEntry): Text {
    const read = (): TextFindings => findingsIn(readFileSync(path, 'latin1'));
    const findings = stamp === null ? read() : this.#findings.getOrCreate(stamp, read);
    return { ...findings, name: basename(path) };
  }
}

const searchedFolders = ({ cwd, options }: Compilation, compiler: OwnCompiler): string[] =>
  [
    ...valuesOf(withRole(options, 'header folder')),
    ...compiler.headerFolders.map(({ path }) => path),
  ].map((folder) => pathFrom(cwd, folder));

function followFiles(
  walk: PathWalk,
  cwd: string,
  listed: readonly string[],
): Result<FileEntry[], KeptCause> {
  const files = new Set<FileEntry>();
  const seen = new Set<string>();
  for (const path of listed) {
    const entry = walk.follow(pathFrom(cwd, path));
    if (entry.kind !== 'file') return err({ kind: 'odd path', subject: path });
    if (files.has(entry)) continue;

    // Copying makes two files of a hard link, and may make one of two names that differ in case.
    const keys = [entry.identity, nameOnAnyDisk(entry)];
    if (keys.some((key) => seen.has(key))) return err({ kind: 'odd path', subject: path });
    for (const key of keys) seen.add(key);
    files.add(entry);
  }

  const totalBytes = sumOf([...files], ({ bytes }) => bytes);
  return totalBytes > SOURCES_BYTES_MAX ? err({ kind: 'too large' }) : ok([...files]);
}

function macrosOf({ options }: Compilation): Text {
  const lines = wordsOf(withRole(options, 'macro')).map(
    (word) => `#define ${word.replace('=', ' ')}`,
  );
  return { ...findingsIn(lines.join('\n')), name: 'a macro of -D' };
}

function causeInTexts(texts: readonly Text[], listed: readonly string[]): KeptCause | null {
  for (const { name, namesClock, readsFileInAssembly, includes } of texts) {
    if (namesClock) return { kind: 'clock', subject: name };
    if (readsFileInAssembly) return { kind: 'file in assembly' };
    // Such a path leads another node out of its file copies.
    if (includes.some((path) => isAbsolute(path) && listed.includes(path)))
      return { kind: 'absolute include', subject: name };
  }
  return null;
}

/** A name from `__has_include` is kept with its opening `<` or `"`. */
const withoutOpeningMark = (header: string): string => header.slice(1);

/** clang lists each header that `__has_include` has found, but for gcc the text has to tell. */
function causeForGcc(texts: readonly Text[]): KeptCause | null {
  for (const { name, askedHeaders } of texts) {
    if (askedHeaders === null) return { kind: 'computed header', subject: name };
    if (askedHeaders.some((header) => isAbsolute(withoutOpeningMark(header))))
      return { kind: 'absolute include', subject: name };
  }
  return null;
}

/**
 * The paths by which the texts may include the listed files. gcc lists a system's header behind a
 * link by its real path. If a link is missed, the file fails there and compiles here.
 */
function includedPaths(
  texts: readonly Text[],
  folders: readonly string[],
  files: readonly FileEntry[],
): string[] {
  const realPaths = new Set(files.map(({ path }) => path));
  const trial = new PathWalk();
  return [...new Set(texts.flatMap(({ includes }) => includes))]
    .flatMap((name) => folders.map((folder) => `${folder}/${name}`))
    .filter((path) => existsSync(path) && realPaths.has(trial.follow(path).path));
}

/**
 * All places at which gcc may look for the headers that the texts ask for.
 * @param neighbours the folders of the listed files, in which a name in quotes is looked for, too
 */
function askedPaths(
  texts: readonly Text[],
  folders: readonly string[],
  neighbours: readonly string[],
): string[] {
  const forQuoted = [...new Set([...folders, ...neighbours])];
  const headers = new Set(texts.flatMap(({ askedHeaders }) => askedHeaders ?? []));
  return [...headers].flatMap((header) => {
    // The text was read byte by byte.
    const name = Buffer.from(withoutOpeningMark(header), 'latin1').toString();
    return (header.startsWith('"') ? forQuoted : folders).map((folder) => `${folder}/${name}`);
  });
}
