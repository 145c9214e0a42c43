// Asks a compiler of this machine, with the variables and in the folder of a call, what it is and
// where it finds its headers.
import { basename, extname } from 'node:path';
import type { CaughtProgram } from '../catching/caught-programs.ts';
import { type Compilation, withRole, wordsOf } from './compiler-arguments.ts';
import {
  answersIn,
  type Compiler,
  compilerOf,
  type CompilerUse,
  identifyWords,
} from './compilers.ts';
import { readMakeRule } from './make-rule.ts';

/** identify-compiler.sh puts this folder before those of the system. */
const FIRST_OF_SYSTEM = '/dev';
const FRAMEWORK_SUFFIX = ' (framework directory)';

/** Runs commands as the caller of a compiler would. */
export type CallPlace = Pick<CaughtProgram, 'runAside' | 'scratchFile'>;

interface HeaderFolder {
  /** The option that has a compiler search this folder in the same way. */
  readonly option: '-I' | '-isystem' | '-iframework';
  readonly path: string;
}

export interface OwnCompiler extends Compiler {
  /** Those that it searches without an option, because of its defaults or a variable like CPATH. */
  readonly headerFolders: readonly HeaderFolder[];
  /** The names of the files that it reads unasked: gcc's stdc-predef.h, or the settings of an SDK. */
  readonly implicitFiles: readonly string[];
  /** The names of the files that it writes unasked, beside an object. */
  readonly furtherFiles: readonly string[];
  /** With any map of prefixes, clang 15 and later also drop the `./` of `__FILE__`. */
  readonly tidiesMappedPaths: boolean;
}

export const useOf = ({ program, source, options }: Compilation): CompilerUse => ({
  program,
  ending: extname(source) === '.c' ? '.c' : '.cc',
  options: wordsOf(withRole(options, 'code')),
});

/** @returns null if the catcher has gone, or the program does not answer as gcc and clang do */
export async function identifyInCall(
  place: CallPlace,
  use: CompilerUse,
): Promise<OwnCompiler | null> {
  const ran = await place.runAside(['/bin/sh', '-c', ...identifyWords('here', use)]);
  const description = ran?.output ?? '';
  const compiler = compilerOf(use, description);
  const searched = answersIn(description, 'searches');
  const rule = readMakeRule(answersIn(description, 'reads').join('\n'));
  if (compiler === null || rule === null || !searched.includes(FIRST_OF_SYSTEM)) return null;

  return {
    ...compiler,
    headerFolders: headerFoldersOf(searched),
    implicitFiles: rule.files
      .map((path) => basename(path))
      .filter((name) => name !== `sample${use.ending}`),
    furtherFiles: answersIn(description, 'writes'),
    tidiesMappedPaths: answersIn(description, 'knows').includes('-fno-file-reproducible'),
  };
}

function headerFoldersOf(searched: readonly string[]): HeaderFolder[] {
  const systemAt = searched.indexOf(FIRST_OF_SYSTEM);
  const ofSystem = (line: string): HeaderFolder =>
    line.endsWith(FRAMEWORK_SUFFIX)
      ? { option: '-iframework', path: line.slice(0, -FRAMEWORK_SUFFIX.length) }
      : { option: '-isystem', path: line };
  return [
    ...searched.slice(0, systemAt).map((path): HeaderFolder => ({ option: '-I', path })),
    ...searched.slice(systemAt + 1).map(ofSystem),
  ];
}
