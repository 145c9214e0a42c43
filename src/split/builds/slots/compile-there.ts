// Calls a compiler on a slot's file copies so that it makes the object that it would make here, and
// judges whether it has.
//
// The compiler reads the same text as here, so pragmas, macros, columns and warnings need no care.
// Only paths differ: each absolute one gets the root of the copies, and a map takes that out again.
// What comes of it is checked. The compiler must have read the very files that were listed here, all
// below that root, and the object must not have the root's path.
import { basename, isAbsolute } from 'node:path';
import { quoted, shortened } from '../../../util/index.ts';
import { shellWords } from '../../shell-lines.ts';
import type { CompileSlot } from './compile-slot.ts';
import {
  type Compilation,
  type Option,
  withRole,
  wordsOf,
} from '../compilers/compiler-arguments.ts';
import { isClang } from '../compilers/compilers.ts';
import type { CompileAnswer } from './distcc-messages.ts';
import type { KeptCause } from '../kept-causes.ts';
import { readMakeRule } from '../compilers/make-rule.ts';
import type { OwnCompiler } from '../compilers/own-compiler.ts';
import type { Parcel } from '../sources/parcel.ts';

const LIST_TARGET = 'meshwork-files';
const LIST_TO_STDOUT: readonly string[] = ['-MD', '-MF', '-', '-MT', LIST_TARGET];
const MESSAGE_CHARS_MAX = 200;
/** A shell ends with one of these if it can't start a program. */
const NOT_STARTED_CODES: readonly number[] = [126, 127];
/** In a status of wait(2), these hold the signal that has ended the process. */
const SIGNAL_BITS = 0x7f;

export type Outcome =
  | { readonly kind: 'object'; readonly object: Buffer }
  | { readonly kind: 'kept'; readonly cause: KeptCause }
  | { readonly kind: 'slot lost' }
  /** The compiler has not started, or it is not known which copies the slot has now. */
  | { readonly kind: 'slot broken'; readonly message: string };

/** @param program the compiler's path on the slot's node */
export async function compileThere(
  slot: Pick<CompileSlot, 'copies' | 'compile'>,
  program: string,
  parcel: Parcel,
): Promise<Outcome> {
  const { copies } = slot;
  const clashingMap = mapOfFolder(parcel.compilation, copies.folder);
  if (clashingMap !== undefined) return kept({ kind: 'option', subject: clashingMap.name });

  const { archive, root } = copies.pack(parcel.entries, (rootPath) =>
    commandOf(parcel, program, rootPath),
  );
  const answer = await slot.compile(archive);
  if (answer === null) return { kind: 'slot lost' };

  const wasKilled = (answer.status & SIGNAL_BITS) !== 0;
  const exitCode = answer.status >> 8;
  if (wasKilled || NOT_STARTED_CODES.includes(exitCode)) {
    const message = shortened(answer.output.trim(), MESSAGE_CHARS_MAX);
    return { kind: 'slot broken', message: message || 'its compiler was ended' };
  }
  return judge(answer, parcel, root);
}

const belowRoot = (root: string, path: string): string => (isAbsolute(path) ? root + path : path);

const kept = (cause: KeptCause): Outcome => ({ kind: 'kept', cause });

/** A map of the user's that would take the paths in this folder for the user's own. */
const mapOfFolder = ({ options }: Compilation, folder: string): Option | undefined =>
  withRole(options, 'prefix map').find(({ name }) => folder.startsWith(name.split('=')[1] ?? ''));

/** The shell line for compile-file.sh, which has the path of the object in `$object`. */
function commandOf({ compilation, compiler }: Parcel, program: string, root: string): string {
  const { cwd, source, options } = compilation;
  const moved = (path: string): string => belowRoot(root, path);
  const movedOption = (option: Option): Option =>
    ['header', 'header folder'].includes(option.role)
      ? { ...option, value: moved(option.value ?? '') }
      : option;

  const words = [
    program,
    ...prefixMaps(compilation, compiler, root),
    // -nostdinc also stops gcc from reading the header that it begins each source with.
    '-nostdinc',
    ...(isClang(compiler) ? [] : compiler.implicitFiles.flatMap((name) => ['-include', name])),
    ...wordsOf(options.filter((option) => isPassedOn(option, compiler)).map(movedOption)),
    ...compiler.headerFolders.flatMap(({ option, path }) => [option, moved(path)]),
    // This shows a use of the clock that macros have put together.
    '-Wdate-time',
    ...LIST_TO_STDOUT,
    '-c',
    moved(source),
  ];
  return `cd ${quoted(moved(cwd))} && export PWD && ${shellWords(words)} -o "$object"`;
}

function isPassedOn({ role, name }: Option, compiler: OwnCompiler): boolean {
  // It only chooses folders of headers, so clang would warn that it has no use.
  if (name.startsWith('-stdlib=')) return !isClang(compiler);
  // gcc would send its list of files into the pipe to the assembler.
  if (name === '-pipe') return false;
  return role !== 'dependency file' && role !== 'prefix map';
}

/** Of the maps that fit a path, a compiler takes the last or the longest. Here, both are the same. */
function prefixMaps({ options }: Compilation, compiler: OwnCompiler, root: string): string[] {
  const usersMaps = wordsOf(withRole(options, 'prefix map'));
  const mapsOfRoot = [
    `-fdebug-prefix-map=${root}=/`,
    `-fdebug-prefix-map=${root}/=/`,
    `-fmacro-prefix-map=${root}/=/`,
  ];
  const ofAbsolutePaths = usersMaps.filter((map) => /^[^=]*=\//.test(map));
  const movedBelowRoot = ofAbsolutePaths.map((map) => map.replace('=', () => `=${root}`));

  // A map for macros has a newer clang tidy `__FILE__`, which only a map of the user's may cause.
  const hasMapForMacros = usersMaps.some((map) => !map.startsWith('-fdebug-'));
  const againstTidying =
    compiler.tidiesMappedPaths && !hasMapForMacros ? ['-fno-file-reproducible'] : [];

  // The user's maps still count for the paths that a `#line` gives.
  return [...usersMaps, ...mapsOfRoot, ...movedBelowRoot, ...againstTidying];
}

function judge({ status, output, object }: CompileAnswer, parcel: Parcel, root: string): Outcome {
  if (status !== 0) return kept({ kind: 'failure there', subject: firstErrorIn(output, root) });

  const rule = output.startsWith(`${LIST_TARGET}:`) ? readMakeRule(output) : null;
  const hasPrintedOnlyRule = rule?.rest === '';
  if (!hasPrintedOnlyRule || object.length === 0) return kept({ kind: 'messages' });

  const stray = strayFileAmong(rule.files, parcel, root);
  if (stray !== undefined) return kept({ kind: 'other header there', subject: basename(stray) });
  return object.includes(root) ? kept({ kind: 'path in object' }) : { kind: 'object', object };
}

function firstErrorIn(output: string, root: string): string {
  const lines = output.replaceAll(root, '').split('\n');
  const line = lines.find((one) => /error/i.test(one)) ?? lines[0] ?? '';
  return shortened(line.replace(/^.*?error: /, ''), MESSAGE_CHARS_MAX);
}

/** A file that only one of the two compilers has read. */
function strayFileAmong(
  readThere: readonly string[],
  { listed, compiler }: Parcel,
  root: string,
): string | undefined {
  // clang lists the settings of its SDK, which the comparison of the compilers has covered.
  const isCompared = (path: string): boolean =>
    !isClang(compiler) || !compiler.implicitFiles.includes(basename(path));
  const expected = new Set(listed.filter(isCompared).map((path) => belowRoot(root, path)));
  const found = new Set(readThere.filter(isCompared));
  return [...found, ...expected].find((path) => !found.has(path) || !expected.has(path));
}
