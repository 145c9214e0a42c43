// Takes the arguments of `go test` apart as go does. Go can't be asked for that, but its grammar
// makes an unknown flag harmless: it belongs to the tests, and ends the list of packages.

const FLAGS_WITH_VALUE = new Set([
  'C',
  'asmflags',
  'bench',
  'benchtime',
  'blockprofile',
  'blockprofilerate',
  'buildmode',
  'compiler',
  'count',
  'covermode',
  'coverpkg',
  'coverprofile',
  'cpu',
  'cpuprofile',
  'exec',
  'fuzz',
  'fuzzminimizetime',
  'fuzztime',
  'gccgoflags',
  'gcflags',
  'installsuffix',
  'ldflags',
  'list',
  'memprofile',
  'memprofilerate',
  'mod',
  'modfile',
  'mutexprofile',
  'mutexprofilefraction',
  'o',
  'outputdir',
  'overlay',
  'p',
  'parallel',
  'pgo',
  'pkgdir',
  'run',
  'shuffle',
  'skip',
  'tags',
  'timeout',
  'toolexec',
  'trace',
  'vet',
]);
const SWITCHES = new Set([
  'a',
  'artifacts',
  'asan',
  'benchmem',
  'buildvcs',
  'c',
  'cover',
  'failfast',
  'fullpath',
  'h',
  'help',
  'json',
  'linkshared',
  'modcacherw',
  'msan',
  'n',
  'race',
  'short',
  'trimpath',
  'v',
  'work',
  'x',
]);
const FLAG = /^--?(?:test\.)?([^-=][^=]*)(?:=(.*))?$/s;
/** These are all the spellings of false in Go's `strconv.ParseBool`. */
const FALSE = /^(?:0|f|F|false|FALSE|False)$/;

export interface Flag {
  /** It has no dashes and no `test.`. It is empty for words that go passes on to the tests. */
  readonly name: string;
  readonly value: string;
  readonly words: readonly string[];
}

export interface GoArguments {
  /** The flag `-C` with its folder, which go takes only as the first flag; else empty. */
  readonly folderWords: readonly string[];
  /** The folder that go changes to, relative to the call's. */
  readonly folder: string;
  /**
   * The patterns of packages, or the files of one. Without any, go tests the package in its folder.
   */
  readonly packages: readonly string[];
  readonly flags: readonly Flag[];
}

/**
 * @param args those of the program `go`
 * @returns null if its command is not `test`
 */
export function goArgumentsOf(args: readonly string[]): GoArguments | null {
  const leading = flagAt(args, 0);
  const wordsBeforeCommand = leading?.name === 'C' ? leading.words : [];
  if (args[wordsBeforeCommand.length] !== 'test') return null;

  const { packages, flags } = packagesAndFlagsOf(args.toSpliced(wordsBeforeCommand.length, 1));
  const [first, ...others] = flags;
  if (first?.name !== 'C') return { folderWords: [], folder: '.', packages, flags };
  return { folderWords: first.words, folder: first.value, packages, flags: others };
}

function packagesAndFlagsOf(words: readonly string[]): Pick<GoArguments, 'packages' | 'flags'> {
  const packages: string[] = [];
  const flags: Flag[] = [];
  let areAllPackagesNamed = false;
  for (let at = 0; at < words.length;) {
    const word = words[at] ?? '';
    if (!word.startsWith('-') && !areAllPackagesNamed) {
      packages.push(word);
      at += 1;
      continue;
    }
    const flag = flagAt(words, at) ?? forTests(words.slice(at));
    flags.push(flag);
    areAllPackagesNamed ||= packages.length > 0 || flag.name === '';
    at += flag.words.length;
  }
  return { packages, flags };
}

const forTests = (words: readonly string[]): Flag => ({ name: '', value: '', words });

/** @returns null if go passes this word, and all that follow it, on to the tests */
function flagAt(words: readonly string[], at: number): Flag | null {
  const word = words[at] ?? '';
  const next = words[at + 1];
  const [, name, value] = FLAG.exec(word) ?? [];
  if (name === undefined || name === 'args') return null;
  if (SWITCHES.has(name)) return { name, value: value ?? 'true', words: [word] };

  const isKnown = FLAGS_WITH_VALUE.has(name);
  if (isKnown && value !== undefined) return { name, value, words: [word] };
  if (isKnown && next !== undefined) return { name, value: next, words: [word, next] };

  const isNextItsValue = value === undefined && next !== undefined && !next.startsWith('-');
  return forTests(isNextItsValue ? [word, next] : [word]);
}

/** The flags in the value of GOFLAGS, where each is one word, which may be quoted as a whole. */
export function defaultFlagsOf(goflags: string): Flag[] {
  const words = [...goflags.matchAll(/"([^"]*)"|'([^']*)'|\S+/g)].map(
    ([word, doubleQuoted, singleQuoted]) => doubleQuoted ?? singleQuoted ?? word,
  );
  return words.flatMap((word) => flagAt([word], 0) ?? []);
}

export const valueOf = (flags: readonly Flag[], name: string): string =>
  flags.findLast((flag) => flag.name === name)?.value ?? '';

export function isOn(flags: readonly Flag[], name: string): boolean {
  const value = valueOf(flags, name);
  return value !== '' && !(SWITCHES.has(name) && FALSE.test(value));
}

export const wordsWithout = (flags: readonly Flag[], names: readonly string[]): string[] =>
  flags.filter(({ name }) => !names.includes(name)).flatMap(({ words }) => words);
