// Tells from a compiler's arguments whether its object depends on nothing but the preprocessed
// source. The tables list the options of which that is known. With any other, a file compiles here:
// the option may read or write a further file, or look at the machine.
import { basename, extname } from 'node:path';
import { wordSet } from '../../../commands/rules/word-lists.ts';

const SOURCE_ENDINGS = wordSet('.c .cc .cp .cpp .cxx .c++ .C');
const OBJECT_ENDINGS = wordSet('.o .obj .lo .os');

/** The value of these options is the next argument. */
const BEFORE_VALUE = new Set([
  '-o',
  '-D',
  '-U',
  '-I',
  '-MF',
  '-MT',
  '-MQ',
  '-include',
  '-imacros',
  '-isystem',
  '-iquote',
  '-idirafter',
  '-isysroot',
  '--sysroot',
  '-arch',
  '-target',
  '--param',
]);

const PLAIN_OPTIONS = new Set([
  '-c',
  '-w',
  '-pipe',
  '-pthread',
  '-ansi',
  '-pedantic',
  '-pedantic-errors',
  '-nostdinc',
  '-nostdinc++',
  '-undef',
  '-MD',
  '-MMD',
  '-MP',
  '-Qunused-arguments',
  '-Wa,--noexecstack',
]);

const OPTION_FAMILIES: readonly RegExp[] = [
  /^-(?:[oDUIO]|M[FTQ]|isystem|iquote|-?std=|stdlib=|-sysroot=|-target=|-param=)/,
  /^-g(?:gdb|dwarf|dwarf-)?\d?$/,
  // A preprocessed source no longer tells which of its macros are unused.
  /^-W(?!(?:error=)?unused-macros)[^,]*$/,
  /^-Wp(?:,-[DU][^,]+)+$/,
  /^-m(?!llvm|odule|.*native)[\w.,+=-]+$/,
  /^-fno-/,
];

/** The names of options that begin with -f. Each may have a value, and `*` stands for any rest. */
const FEATURES = [
  'PIC',
  'PIE',
  'pic',
  'pie',
  'plt',
  'common',
  'builtin',
  'freestanding',
  'hosted',
  'exceptions',
  'rtti',
  'non-call-exceptions',
  'asynchronous-unwind-tables',
  'unwind-tables',
  'omit-frame-pointer',
  'visibility*',
  'function-sections',
  'data-sections',
  'strict-*',
  'wrapv',
  'trapv',
  'signed-char',
  'unsigned-char',
  'short-enums',
  'short-wchar',
  'stack-protector*',
  'stack-clash-protection',
  'cf-protection',
  'trivial-auto-var-init',
  'zero-call-used-regs',
  'fast-math',
  'finite-math-only',
  'math-errno',
  'rounding-math',
  'fp-contract',
  'excess-precision',
  'float-store',
  'unsafe-math-optimizations',
  'unroll-*',
  'inline*',
  'tree-*',
  'align-*',
  'vectorize',
  'merge-*',
  'semantic-interposition',
  'tls-model',
  'openmp',
  'openmp-simd',
  'permissive',
  'coroutines',
  'concepts',
  'char8_t',
  'sized-deallocation',
  'aligned-new',
  'threadsafe-statics',
  'template-*',
  'constexpr-*',
  'ms-extensions',
  'gnu89-inline',
  'file-prefix-map',
  'debug-prefix-map',
  'macro-prefix-map',
  'diagnostics-color',
  'color-diagnostics',
  'diagnostics-show-*',
  'message-length',
  'max-errors',
  'error-limit',
];
const FEATURE = new RegExp(`^-f(?:${FEATURES.join('|').replaceAll('*', '.*')})(?:=|$)`);

export interface SendableFile {
  /** The path of the object, as the arguments give it. */
  readonly object: string;
  /**
   * distcc preprocesses without `-o`, from which a compiler takes the name and the target of the
   * dependency file. These further arguments give both.
   */
  readonly dependencyArgs: readonly string[];
}

const isKnownOption = (word: string): boolean =>
  PLAIN_OPTIONS.has(word) ||
  FEATURE.test(word) ||
  OPTION_FAMILIES.some((family) => family.test(word));

const withEnding = (path: string, ending: string): string =>
  path.slice(0, path.length - extname(path).length) + ending;

/** @returns instead, if the file has to compile here, the cause, to follow "because of" */
export function readCompilerArguments(args: readonly string[]): SendableFile | string {
  if (args.some((word) => word.includes('\uFFFD'))) return 'an argument that is not UTF-8';
  const options: string[] = [];
  const inputs: string[] = [];
  const words = args.values();
  for (const word of words) {
    if (BEFORE_VALUE.has(word)) options.push(word + (words.next().value ?? ''));
    else if (isKnownOption(word)) options.push(word);
    else if (word.startsWith('@')) return 'a file of arguments';
    else if (word.startsWith('-')) return word;
    else inputs.push(word);
  }
  const [source = ''] = inputs;
  if (inputs.length !== 1 || !options.includes('-c')) return 'a call that is not for one source';
  if (!SOURCE_ENDINGS.has(extname(source))) return 'a source that is neither C nor C++';
  const named = options.findLast((option) => option.startsWith('-o'))?.slice('-o'.length);
  const object = named ?? withEnding(basename(source), '.o');
  if (!OBJECT_ENDINGS.has(extname(object))) return 'an output that is no object file';
  return { object, dependencyArgs: dependencyArgsOf(options, object) };
}

function dependencyArgsOf(options: readonly string[], object: string): string[] {
  const has = (pattern: RegExp): boolean => options.some((option) => pattern.test(option));
  if (!has(/^-MM?D$/)) return [];
  return [
    ...(has(/^-MF/) ? [] : ['-MF', withEnding(object, '.d')]),
    ...(has(/^-M[TQ]/) ? [] : ['-MQ', object]),
  ];
}

/** Whether an option, or a pragma in the preprocessed source, turns a warning into an error. */
export const mayFailByWarning = (args: readonly string[], source: Buffer): boolean =>
  args.some((word) => word.startsWith('-Werror') || word === '-pedantic-errors') ||
  [' diagnostic error', ' diagnostic fatal'].some((pragma) => source.includes(pragma));

/** Whether a source has the assembler read a file, of which a node may have another version. */
export const readsFileInAssembly = (source: Buffer): boolean =>
  ['.incbin', '.include ', '.include\\'].some((directive) => source.includes(directive));
