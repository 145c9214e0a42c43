// Has the compiler of this machine list the files that a compilation reads. That expands no macro
// in the code, and so costs less than preprocessing. It also writes the build's dependency file.
import { existsSync, readFileSync } from 'node:fs';
import { err, ok, type Result } from '../../../util/index.ts';
import {
  type Compilation,
  named,
  pathFrom,
  valuesOf,
  withEnding,
  wordsOf,
} from '../compilers/compiler-arguments.ts';
import { isClang } from '../compilers/compilers.ts';
import type { KeptCause } from '../kept-causes.ts';
import { readMakeRule } from '../compilers/make-rule.ts';
import type { CallPlace, OwnCompiler } from '../compilers/own-compiler.ts';

/** clang takes a file with such an ending for the header that `-include` names. */
const PRECOMPILED_ENDINGS: readonly string[] = ['.pch', '.gch'];

interface Listing {
  /** The list goes into this file. */
  readonly file: string;
  readonly args: readonly string[];
}

/** @returns the source and its headers, as the compiler spells them */
export async function listFiles(
  place: CallPlace,
  compilation: Compilation,
  compiler: OwnCompiler,
): Promise<Result<string[], KeptCause>> {
  if (includesPrecompiled(compilation)) return err({ kind: 'precompiled header' });

  const listings = listingsFor(compilation, place.scratchFile);
  for (const listing of listings) {
    const ran = await runListing(place, compilation, listing, compiler);
    if (ran?.output.includes('pch_preprocess') === true) return err({ kind: 'precompiled header' });
    if (ran?.code !== 0) return err({ kind: 'not listed' });
    if (ran.output !== '') return err({ kind: 'messages' });
  }

  const rule = readMakeRule(readFileSync(pathFrom(compilation.cwd, listings[0].file), 'utf8'));
  return rule === null ? err({ kind: 'not listed' }) : ok(rule.files);
}

const includesPrecompiled = ({ cwd, options }: Compilation): boolean =>
  valuesOf(named(options, '-include')).some((header) =>
    PRECOMPILED_ENDINGS.some((ending) => existsSync(pathFrom(cwd, header + ending))),
  );

/** The first one lists all files. With -MD, that is the build's own dependency file. */
function listingsFor({ options, object }: Compilation, scratch: string): [Listing, ...Listing[]] {
  const complete = { file: scratch, args: ['-M'] };
  if (named(options, '-MD', '-MMD').length === 0) return [complete];

  // A compiler takes the default file and target from `-o`, which a listing must not have.
  const file = valuesOf(named(options, '-MF')).at(-1) ?? withEnding(object, '.d');
  const targets = wordsOf(named(options, '-MT', '-MQ'));
  const args = [
    ...(targets.length > 0 ? targets : ['-MQ', object]),
    ...wordsOf(named(options, '-MP')),
  ];

  if (named(options, '-MMD').length === 0) return [{ file, args: ['-M', ...args] }];
  return [complete, { file, args: ['-MM', ...args] }];
}

function preprocessingOptions({ options }: Compilation): string[] {
  const others = options.filter(({ role }) => role !== 'dependency file');
  // Warnings are left to the compilation, which sees the same text.
  return [...wordsOf(others), '-w', '-E'];
}

async function runListing(
  place: CallPlace,
  compilation: Compilation,
  { file, args }: Listing,
  compiler: OwnCompiler,
): ReturnType<CallPlace['runAside']> {
  const { program, source } = compilation;
  const words = [program, ...preprocessingOptions(compilation), ...args, '-MF', file, source];
  if (isClang(compiler)) return place.runAside([...words, '-Qunused-arguments']);

  // With this option, gcc prints a pragma for each precompiled header that it would use.
  const thorough = [...words, '-fpch-preprocess'];
  // Reading only directives saves a third of the time, but gcc refuses that for some sources. A
  // wrong list would do no harm, since the other node's compiler has to read the same files.
  const quick = await place.runAside([...thorough, '-fdirectives-only']);
  return quick?.code === 0 ? quick : place.runAside(thorough);
}
