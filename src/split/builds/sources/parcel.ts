// Finds out on this machine whether a file can compile on another node, and gathers all that such a
// node needs for it.
import { extname } from 'node:path';
import { err, ok, type Result } from '../../../util/index.ts';
import type { Compilation } from '../compilers/compiler-arguments.ts';
import type { CallPlace, OwnCompiler } from '../compilers/own-compiler.ts';
import type { KeptCause } from '../kept-causes.ts';
import { listFiles } from './header-list.ts';
import type { Entry } from './path-walk.ts';
import type { SourceFiles } from './source-files.ts';

const MAP_OF_ABSOLUTE_PATHS = /^-f\w+-prefix-map=\//;

export interface Parcel {
  readonly compilation: Compilation;
  readonly compiler: OwnCompiler;
  /** The source and its headers, as the compiler here spells them. */
  readonly listed: readonly string[];
  readonly entries: readonly Entry[];
}

export async function makeParcel(
  place: CallPlace,
  compilation: Compilation,
  compiler: OwnCompiler,
  sources: SourceFiles,
): Promise<Result<Parcel, KeptCause>> {
  const cause = causeInCompiler(compiler);
  if (cause !== null) return err(cause);

  const listed = await listFiles(place, compilation, compiler);
  if (!listed.ok) return listed;

  const entries = sources.gather(compilation, compiler, listed.value);
  if (!entries.ok) return entries;

  return ok({ compilation, compiler, listed: listed.value, entries: entries.value });
}

/** A script that stands for the compiler may add what no table of options has seen. */
function causeInCompiler({ furtherFiles, innerArgs }: OwnCompiler): KeptCause | null {
  const [file] = furtherFiles;
  if (file !== undefined) return { kind: 'further file', subject: extname(file) };

  // On another node, such a map would not fit the paths of the copies.
  const map = innerArgs.find((word) => MAP_OF_ABSOLUTE_PATHS.test(word));
  return map === undefined ? null : { kind: 'added option', subject: map };
}
