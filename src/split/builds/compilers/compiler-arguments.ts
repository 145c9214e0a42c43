// Reads a compiler's arguments, and tells whether its object depends on nothing but the source and
// its headers. The tables list the options of which that is known. With any other, a file compiles
// here: the option may read or write a further file, or look at the machine.
import { basename, extname, isAbsolute } from 'node:path';
import { err, ok, type Result, wordSet } from '../../../util/index.ts';
import { textIn, UNREADABLE } from '../../../platform/files/if-there.ts';
import type { KeptCause } from '../kept-causes.ts';

const SOURCE_ENDINGS = wordSet('.c .cc .cp .cpp .cxx .c++ .C');
const OBJECT_ENDINGS = wordSet('.o .obj .lo .os');
const LANGUAGES = wordSet('c c++');

const QUOTE_OR_ESCAPE = /['"\\]/;
const PLAINLY_QUOTED = /"[^'"\\\n]+"/g;
const WORD_IN_FILE = /(?:[^ \t\r\n"]|"[^"]+")+/g;

/** What an option is about. `code` stands for all that shapes the object and names no file. */
type OptionRole =
  | 'output'
  | 'dependency file'
  | 'header folder'
  | 'header'
  | 'macro'
  | 'prefix map'
  | 'warning'
  | 'code';

export interface Option {
  readonly role: OptionRole;
  /** The whole word, unless the option takes a value. */
  readonly name: string;
  readonly value?: string;
}

/** A call that makes one object of one source. Its paths are as the arguments give them. */
export interface Compilation {
  readonly program: string;
  readonly cwd: string;
  readonly source: string;
  readonly object: string;
  /** In their order, without `-c` and `-o`. */
  readonly options: readonly Option[];
}

/** The value of these options is the rest of the word, or else the next argument. */
const WITH_VALUE: ReadonlyMap<string, OptionRole> = new Map([
  ['-o', 'output'],
  ['-MF', 'dependency file'],
  ['-MT', 'dependency file'],
  ['-MQ', 'dependency file'],
  ['-I', 'header folder'],
  ['-isystem', 'header folder'],
  ['-iquote', 'header folder'],
  ['-idirafter', 'header folder'],
  ['-include', 'header'],
  ['-imacros', 'header'],
  ['-D', 'macro'],
  ['-U', 'macro'],
  ['-x', 'code'],
  ['-isysroot', 'code'],
]);

/** `-I-` and `-include-pch` are other options, and `-I=dir` is a path in the system's root. */
const PLAIN_VALUE = /^(?!$|[-=@]|\$SYSROOT)/;

/** The value of these options is always the next argument. */
const BEFORE_VALUE = new Set(['--sysroot', '-arch', '-target', '--param']);

/** The names of options that begin with -f. Each may have a value, and `.*` stands for any rest. */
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
  'visibility.*',
  'function-sections',
  'data-sections',
  'strict-.*',
  'wrapv',
  'trapv',
  'signed-char',
  'unsigned-char',
  'short-enums',
  'short-wchar',
  'stack-protector.*',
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
  'unroll-.*',
  'inline.*',
  'tree-.*',
  'align-.*',
  'vectorize',
  'merge-.*',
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
  'template-.*',
  'constexpr-.*',
  'ms-extensions',
  'gnu89-inline',
  'diagnostics-color',
  'color-diagnostics',
  'diagnostics-show-.*',
  'message-length',
  'max-errors',
  'error-limit',
];
const FEATURE = new RegExp(`^-f(?:${FEATURES.join('|')})(?:=|$)`);

const PLAIN_OPTIONS = new Set([
  '-pipe',
  '-pthread',
  '-ansi',
  '-nostdinc',
  '-nostdinc++',
  '-undef',
  '-Qunused-arguments',
  '-Wa,--noexecstack',
]);

const OPTION_FAMILIES: readonly (readonly [RegExp, OptionRole])[] = [
  [/^-c$/, 'output'],
  [/^-M(?:D|MD|P)$/, 'dependency file'],
  [/^-Wp(?:,-[DU][^,]+)+$/, 'macro'],
  [/^-f(?:file|debug|macro)-prefix-map=.*=/, 'prefix map'],
  [/^-(?:w|W[^,]*|pedantic|pedantic-errors)$/, 'warning'],
  [/^-(?:O|-?std=|stdlib=|-sysroot=|-target=|-param=)/, 'code'],
  [/^-g(?:gdb|dwarf|dwarf-)?\d?$/, 'code'],
  [/^-m(?!llvm|odule|.*native)[\w.,+=-]+$/, 'code'],
  [/^-fno-/, 'code'],
  [FEATURE, 'code'],
];

/** `resolve` would take `..` by its letters, where the compiler follows links. */
export const pathFrom = (folder: string, path: string): string =>
  isAbsolute(path) ? path : `${folder}/${path}`;

export const withEnding = (path: string, ending: string): string =>
  path.slice(0, path.length - extname(path).length) + ending;

export const wordsOf = (options: readonly Option[]): string[] =>
  options.flatMap(({ name, value }) => (value === undefined ? [name] : [name, value]));

export const withRole = (options: readonly Option[], ...roles: readonly OptionRole[]): Option[] =>
  options.filter(({ role }) => roles.includes(role));

export const valuesOf = (options: readonly Option[]): string[] =>
  options.flatMap(({ value }) => value ?? []);

export const named = (options: readonly Option[], ...names: readonly string[]): Option[] =>
  options.filter(({ name }) => names.includes(name));

interface CompilerCall {
  readonly program: string;
  readonly cwd: string;
  readonly args: readonly string[];
}

export function readCompilation(call: CompilerCall): Result<Compilation, KeptCause> {
  const { program, cwd } = call;
  const args = call.args.flatMap((word) => argumentsInFile(word, cwd) ?? word);
  if (args.some((word) => word.includes('\uFFFD'))) return err({ kind: 'not UTF-8' });

  const parsed = inputsAndOptionsIn(args);
  if (!parsed.ok) return parsed;
  const { inputs, options } = parsed.value;

  const [source = ''] = inputs;
  if (inputs.length !== 1 || named(options, '-c').length === 0)
    return err({ kind: 'not one source' });
  if (!SOURCE_ENDINGS.has(extname(source))) return err({ kind: 'other language' });

  const object = valuesOf(named(options, '-o')).at(-1) ?? withEnding(basename(source), '.o');
  if (!OBJECT_ENDINGS.has(extname(object))) return err({ kind: 'no object' });

  // The compiler has something to say of such an option without -MD or -MMD.
  const [dependencyOption] = withRole(options, 'dependency file');
  if (dependencyOption !== undefined && named(options, '-MD', '-MMD').length === 0)
    return err({ kind: 'option', subject: dependencyOption.name });

  const others = options.filter(({ role }) => role !== 'output');
  return ok({ program, cwd, source, object, options: others });
}

/** The words that `@file` stands for. Null for any other word, and for all but plain quoting. */
function argumentsInFile(word: string, cwd: string): string[] | null {
  if (!word.startsWith('@')) return null;
  const text = textIn(pathFrom(cwd, word.slice(1)), UNREADABLE);
  if (text === null || QUOTE_OR_ESCAPE.test(text.replaceAll(PLAINLY_QUOTED, ''))) return null;
  return (text.match(WORD_IN_FILE) ?? []).map((one) => one.replaceAll('"', ''));
}

function inputsAndOptionsIn(
  args: readonly string[],
): Result<{ inputs: string[]; options: Option[] }, KeptCause> {
  const inputs: string[] = [];
  const options: Option[] = [];
  const words = args.values();
  for (const word of words) {
    if (word.startsWith('@')) return err({ kind: 'file of arguments', subject: word.slice(1) });
    if (!word.startsWith('-')) {
      inputs.push(word);
      continue;
    }

    const option = readOption(word, () => words.next().value ?? '');
    // A language counts only for the sources behind it.
    const isLateLanguage = option?.name === '-x' && inputs.length > 0;
    if (option === null || isLateLanguage) return err({ kind: 'option', subject: word });
    options.push(option);
  }
  return ok({ inputs, options });
}

/** @returns null if the option is not known to be harmless */
function readOption(word: string, takeNext: () => string): Option | null {
  if (PLAIN_OPTIONS.has(word)) return { role: 'code', name: word };
  if (BEFORE_VALUE.has(word)) return { role: 'code', name: word, value: takeNext() };

  for (const [name, role] of WITH_VALUE) {
    if (!word.startsWith(name)) continue;
    const value = word.slice(name.length) || takeNext();
    const isKnown = name === '-x' ? LANGUAGES.has(value) : PLAIN_VALUE.test(value);
    return isKnown ? { role, name, value } : null;
  }

  const role = OPTION_FAMILIES.find(([family]) => family.test(word))?.[1];
  return role === undefined ? null : { role, name: word };
}
