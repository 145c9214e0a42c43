/** Inputs that aim at the ways in which another node could make another object. */
import { hash } from 'node:crypto';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { compareCompiler } from '../../../src/split/builds/compilers/compilers.ts';
import type { KeptCause } from '../../../src/split/builds/kept-causes.ts';
import { identifyInCall } from '../../../src/split/builds/compilers/own-compiler.ts';
import { findInPath } from '../../../src/split/variables.ts';
import {
  apiOfChildren,
  CompileBench,
  OTHER_NODE,
  placeOfCall,
  type Variables,
} from '../../fixtures/compile-bench.ts';
import { lacks } from '../../fixtures/needs.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

const GCC = ['gcc'];
const CLANG = ['clang', 'clang-19'];
const LONG_NAME = 'a folder with a long name, #1 of $few'.repeat(4);

/** `@` in the source or an argument stands for the path of the project. */
interface Input {
  readonly what: string;
  readonly source: string;
  readonly files?: Readonly<Record<string, string>>;
  /** A shell line that runs in the project first, with the compiler in `$0`. */
  readonly setup?: string;
  /** They follow `-g -c -o a.o`, and the default is the source's name. */
  readonly args?: readonly string[];
  /** An option that a script in the place of the compiler adds, on both nodes. */
  readonly added?: string;
  readonly folder?: string;
  readonly variables?: Variables;
  readonly compilers?: readonly string[];
}

const PAIR = 'struct pair { char c; int n; };\nint size = sizeof(struct pair);\n';
const BY_SSE = '#ifdef __SSE4_2__\nint level = 42;\n#else\nint level = 2;\n#endif\n';
const PLACES = {
  'a.c': '#include "near.h"\n#include <far.h>\nconst char *a[] = { __FILE__, __BASE_FILE__ };\n',
  'near.h': 'const char *near = __FILE__; int depth = __INCLUDE_LEVEL__, count = __COUNTER__;\n',
  'include/far.h': 'const char *far(void) { return &__FILE__[__COUNTER__]; }\n',
};
const X86_GCC = process.arch === 'x64' ? GCC : [];
const ofPlaces = (what: string, args: readonly string[], more: Partial<Input> = {}): Input => ({
  what,
  source: '',
  files: PLACES,
  args,
  ...more,
});

const SAME: readonly Input[] = [
  {
    what: 'a macro in #pragma pack',
    source: `#define N 1\n#pragma pack(push, N)\n${PAIR}#pragma pack(pop)\n`,
    compilers: CLANG,
  },
  {
    what: 'a macro of -D in #pragma pack',
    source: `#pragma pack(N)\n${PAIR}`,
    args: ['-DN=2', 'a.c'],
    compilers: CLANG,
  },
  {
    what: 'a macro in #pragma redefine_extname',
    source:
      '#define NEW other\n#pragma redefine_extname f NEW\nint f(void);\nint g(void) { return f(); }\n',
  },
  {
    what: 'a _Pragma that macros put together',
    source: `#define DO(x) _Pragma(#x)\nDO(pack(1))\n${PAIR}`,
  },
  {
    what: 'push_macro',
    source:
      '#define N 1\n#pragma push_macro("N")\n#undef N\n#define N 2\nint a = N;\n_Pragma("pop_macro(\\"N\\")")\nint b = N;\n',
  },
  {
    what: 'the macros of #pragma GCC target',
    source: `#pragma GCC target("sse4.2")\n${BY_SSE}`,
    compilers: X86_GCC,
  },
  {
    what: 'the macros of a target in _Pragma',
    source: `#define DO(x) _Pragma(#x)\nDO(GCC target("avx2"))\n${BY_SSE}`,
    compilers: X86_GCC,
  },
  {
    what: 'the macros of #pragma GCC optimize',
    source: '#pragma GCC optimize("O2")\n#ifdef __OPTIMIZE__\nint fast;\n#endif\nint any;\n',
    compilers: GCC,
  },
  {
    what: '__builtin_LINE in a macro call of several lines',
    source:
      '#define PASS(x) x\nint f(void) { return PASS(\n\n  __builtin_LINE()\n); }\nconst char *g(void) { return __builtin_FILE(); }\n',
    args: ['-ffile-prefix-map=@=/src', '@/a.c'],
  },
  {
    what: '__builtin_COLUMN behind a macro',
    source: '#define LONG 1 + 2 + 3\nint f(void) { return LONG +    __builtin_COLUMN(); }\n',
    compilers: CLANG,
  },
  {
    what: 'a macro with goto',
    source:
      '#define CHECK(x) do { if (x) goto out; } while (0)\nint f(int n) {\n  CHECK(n);\n  CHECK(\n n > 2);\n  n++;\nout:\n  return n;\n}\n',
  },
  {
    what: 'a #line with an absolute path',
    source: '#line 7 "@/a.y"\nconst char *f(void) { return __FILE__; }\n',
    args: ['-ffile-prefix-map=@=.', 'a.c'],
  },
  {
    what: '__COUNTER__ in a directive',
    source: '#if __COUNTER__ == 0\nint a = __COUNTER__;\n#endif\n',
    compilers: GCC,
  },
  ofPlaces('the macros of places, with relative paths', ['-Iinclude', './a.c']),
  ofPlaces('the macros of places, with absolute paths', ['-I@/include', '@/a.c']),
  ofPlaces('a map of prefixes for macros', ['-fmacro-prefix-map=@/=', '-I@/include', 'a.c']),
  ofPlaces('two maps of prefixes', [
    '-fdebug-prefix-map=@/include=/i',
    '-fdebug-prefix-map=@=/p',
    '-I@/include',
    '@/a.c',
  ]),
  ofPlaces('a folder that is reached by a link', ['-I../../include', '../../a.c'], {
    setup: 'mkdir -p deep/build && ln -s "$PWD/deep/build" link',
    folder: 'link',
  }),
  ofPlaces('headers that CPATH leads to', ['a.c'], { variables: { CPATH: 'include' } }),
  ofPlaces('a dependency file', ['-MD', '-MP', '-Iinclude', 'a.c']),
  ofPlaces('a dependency file without the system', [
    '-MMD',
    '-MT',
    'all',
    '-MF',
    'a.d',
    '-isystem',
    'include',
    'a.c',
  ]),
  {
    what: 'a long path with odd characters',
    source: '#include <b.h>\n',
    files: { [`${LONG_NAME}/b.h`]: 'int b;\n' },
    setup: 'ln -s a\\ f* link',
    args: ['-MD', `-I@/${LONG_NAME}`, '-Ilink', 'a.c'],
  },
  {
    what: 'a link among the headers of the system',
    source: '#include <longer.h>\n',
    files: { 'system/b.h': 'int b;\n' },
    setup: 'ln -s b.h system/longer.h',
    args: ['-isystem', '@/system', 'a.c'],
  },
  {
    what: 'the linked asm/errno.h of Debian 13',
    source: '#include <asm/errno.h>\nstruct inner one;\n',
    files: { 'uapi/errno.h': 'struct inner { int b; };\n' },
    setup: 'mkdir -p system/asm && ln -s ../../uapi/errno.h system/asm/errno.h',
    args: ['-g', '-MD', '-isystem', '@/system', 'a.c'],
  },
  {
    what: '__has_include of headers that it does not include',
    source:
      '#if __has_include("b.h") && __has_include(<sys/un.h>) && !__has_include(<none.h>)\nint found;\n#endif\nint any;\n',
    files: { 'b.h': '' },
  },
  {
    what: '__has_include of a computed name',
    source: '#define NAME "b.h"\n#if __has_include(NAME)\nint found;\n#endif\n',
    files: { 'b.h': '' },
    compilers: CLANG,
  },
  {
    what: '-D, -U, -include and -imacros',
    source: '#ifndef GONE\nint a = ONE + TWO + THREE;\n#endif\n',
    files: { 'two.h': '#define TWO 2\n', 'three.h': '#define THREE 3\n' },
    args: ['-DONE=1', '-DGONE', '-UGONE', '-include', '@/two.h', '-imacros', 'three.h', 'a.c'],
  },
  {
    what: 'the macros in -g3',
    source: '#include <stdio.h>\n#define N 1\nint a = N;\n',
    args: ['-g3', '-O2', '-DM', 'a.c'],
  },
  {
    what: 'CRLF and bytes that are not UTF-8',
    source: '',
    setup: String.raw`printf '/* \344 */\r\n#define N \\\r\n 1\r\nint a = N + __LINE__;\r\n' >a.c`,
  },
  {
    what: '#embed',
    source: 'char logo[] = {\n#embed "logo"\n};\n',
    files: { logo: 'abc' },
    args: ['-std=c23', 'a.c'],
    compilers: ['clang-19'],
  },
  {
    what: '-Wpedantic and -Wunused-macros',
    source: '#include <assert.h>\nvoid f(int n) { assert(n); }\n',
    args: ['-Wpedantic', '-Wunused-macros', '-Werror', 'a.c'],
  },
  {
    what: 'a comment that allows a fall-through',
    source:
      'int f(int n) { switch (n) { case 1: n++;\n/* fall through */\ncase 2: n++; } return n; }\n',
    args: ['-Wextra', 'a.c'],
    compilers: GCC,
  },
  { what: '-pipe', source: 'int a;\n', args: ['-pipe', '-MD', 'a.c'] },
  { what: '-nostdinc++', source: 'int a;\n', args: ['-x', 'c++', '-nostdinc++', 'a.c'] },
  {
    what: '__has_include behind a byte order mark',
    source: '\uFEFF#if __has_include("b.h")\nint found;\n#endif\nint any;\n',
    files: { 'b.h': '' },
    compilers: GCC,
  },
  {
    what: '__has_include behind a comment of two lines',
    source: '#if 1 /* one\ntwo */ && __has_include("b.h")\nint found;\n#endif\nint any;\n',
    files: { 'b.h': '' },
    compilers: GCC,
  },
  {
    what: '#pragma once in two headers that differ only in their times',
    source: '#include "b.h"\n#include "c.h"\n',
    files: { 'b.h': '#pragma once\nint b;\n', 'c.h': '#pragma once\nint b;\n' },
    setup: 'touch -t 202001010000 b.h',
    compilers: GCC,
  },
  {
    what: 'C++20 with a source_location',
    source:
      '#include <source_location>\nauto at = std::source_location::current();\nauto f = [] { return at.column(); };\nint n = f();\n',
    args: ['-x', 'c++', '-std=c++20', '@/a.c'],
    compilers: ['gcc', 'clang-19'],
  },
];

const KEPT: readonly (Input & { readonly kind: KeptCause['kind'] })[] = [
  { what: '__TIME__', kind: 'clock', source: 'char *built = __TIME__;\n', compilers: GCC },
  {
    what: 'an unused macro for the date in a header',
    kind: 'clock',
    source: '#include "b.h"\nint a;\n',
    files: { 'b.h': '#define BUILT __DATE__\n' },
    compilers: GCC,
  },
  {
    what: '__DATE__ in -D',
    kind: 'clock',
    source: 'char *built = WHEN;\n',
    args: ['-DWHEN=__DATE__', 'a.c'],
    compilers: GCC,
  },
  {
    what: '__TIME__ and no warnings',
    kind: 'clock',
    source: '#include "b.h"\nchar *built = BUILT;\n',
    files: { 'b.h': '#define BUILT __TIME__\n' },
    args: ['-w', 'a.c'],
  },
  {
    what: 'a script that adds a map of prefixes',
    kind: 'added option',
    source: 'char *file = __FILE__;\n',
    added: '-ffile-prefix-map=@=.',
    args: ['@/a.c'],
    compilers: ['gcc', 'clang'],
  },
  {
    what: 'a script that adds a dependency file',
    kind: 'further file',
    source: 'int a;\n',
    added: '-MD',
    compilers: ['gcc', 'clang'],
  },
  {
    what: 'a script that adds a report on the stack',
    kind: 'further file',
    source: 'int a;\n',
    added: '-fstack-usage',
    compilers: GCC,
  },
  {
    what: 'a __DATE__ that a macro puts together',
    kind: 'messages',
    source: '#define JOIN(a, b) a##b\nchar *built = JOIN(__DA, TE__);\n',
  },
  {
    what: '.incbin',
    kind: 'file in assembly',
    source: String.raw`__asm__(".incbin \"@/a.c\"");`,
    compilers: GCC,
  },
  {
    what: 'an #include of an absolute path',
    kind: 'absolute include',
    source: '#include "@/b.h"\n',
    files: { 'b.h': 'int b;\n' },
  },
  {
    what: 'an absolute path that a macro gives to #include',
    kind: 'other header there',
    source: '#define NAME "/usr/include/alloca.h"\n#include NAME\n',
  },
  {
    what: '__has_include of a computed name',
    kind: 'computed header',
    source: '#define NAME "b.h"\n#if __has_include(NAME)\n#endif\n',
    compilers: GCC,
  },
  {
    what: 'a header that only a target pragma includes',
    kind: 'failure there',
    source: '#pragma GCC target("sse4.2")\n#ifdef __SSE4_2__\n#include "b.h"\n#endif\n',
    files: { 'b.h': '' },
    compilers: X86_GCC,
  },
  {
    what: 'a precompiled header',
    kind: 'precompiled header',
    source: 'int a = N;\n',
    files: { 'b.h': '#define N 1\n' },
    setup: '$0 -g -x c-header b.h -o b.h.gch',
    args: ['-include', 'b.h', 'a.c'],
  },
  {
    what: 'a precompiled header that #include finds',
    kind: 'precompiled header',
    source: '#include "b.h"\n',
    files: { 'b.h': 'int b;\n' },
    setup: '$0 -g -x c-header b.h',
    compilers: GCC,
  },
  {
    what: 'a header under two names of a hard link',
    kind: 'odd path',
    source: '#include "b.h"\n#include "c.h"\n',
    files: { 'b.h': 'int b;\n' },
    setup: 'ln b.h c.h',
    compilers: GCC,
  },
  {
    what: 'a path above the root',
    kind: 'odd path',
    source: 'int a;\n',
    args: ['-I/../usr', 'a.c'],
    compilers: GCC,
  },
  {
    what: 'a map of all paths',
    kind: 'option',
    source: 'int a;\n',
    args: ['-ffile-prefix-map=/=/all/', 'a.c'],
    compilers: GCC,
  },
  {
    what: 'the path of a lambda in a name',
    kind: 'path in object',
    source:
      'template <class T> const char *name(T) { return __PRETTY_FUNCTION__; }\nconst char *a = name([] {});\n',
    args: ['-x', 'c++', '@/a.c'],
    compilers: ['clang'],
  },
  {
    what: 'an unused macro',
    kind: 'messages',
    source: '#define IDLE\nint a;\n',
    args: ['-Wunused-macros', 'a.c'],
  },
  {
    what: 'a misleading indentation',
    kind: 'messages',
    source: 'int f(int n) {\n  if (n)\n    n++;\n    n++;\n  return n;\n}\n',
    args: ['-Wall', 'a.c'],
  },
];

const newFolder = temporaryFolders();

function scriptThatAdds(option: string, compiler: string): string {
  // Under root, distccd compiles as nobody, who could not enter a private TMPDIR.
  const folder = mkdtempSync('/tmp/mw-compiler-');
  onTestFinished(() => rmSync(folder, { recursive: true }));
  chmodSync(folder, 0o755);
  writeScript(join(folder, compiler), `exec ${compiler} ${option} "$@"`);
  return join(folder, compiler);
}

describe.skipIf(lacks('Linux', 'distccd', 'gcc'))('another node', () => {
  let bench: CompileBench;
  beforeAll(() => void (bench = new CompileBench()));
  afterAll(() => bench.close());

  async function prepare(compiler: string, input: Input) {
    const { source, files, setup = '', args = ['a.c'], added, folder = '', variables = {} } = input;
    const root = newFolder();
    const withRoot = (text: string): string => text.replaceAll('@', root);
    writeTree(root, { 'a.c': withRoot(source), ...files });
    expect(await placeOfCall(root).runAside(['sh', '-c', setup, compiler])).toMatchObject({
      code: 0,
    });

    const cwd = join(root, folder);
    const program = added === undefined ? compiler : scriptThatAdds(withRoot(added), compiler);
    const words = [program, '-g', '-c', '-o', 'a.o', ...args.map(withRoot)];
    const dependencies = (): string | null =>
      args.some((word) => /^-MM?D$/.test(word)) ? readFileSync(join(cwd, 'a.d'), 'utf8') : null;
    return {
      root,
      async there() {
        const outcome = await bench.compile(cwd, words, variables);
        if (outcome.kind !== 'object') return outcome;
        return { object: hash('sha256', outcome.object), dependencies: dependencies() };
      },
      async here() {
        expect(await placeOfCall(cwd, variables).runAside(words)).toMatchObject({ code: 0 });
        return {
          object: hash('sha256', readFileSync(join(cwd, 'a.o'))),
          dependencies: dependencies(),
        };
      },
    };
  }

  for (const compiler of [...GCC, ...CLANG]) {
    const isMeant = ({ compilers }: Input): boolean => compilers?.includes(compiler) ?? true;

    it.skipIf(lacks(compiler)).each(SAME.filter(isMeant))(
      `another node makes the object that ${compiler} makes here, with $what`,
      async (input) => {
        const file = await prepare(compiler, input);
        expect(await file.there()).toEqual(await file.here());
      },
    );

    it.skipIf(lacks(compiler)).each(KEPT.filter(isMeant))(
      `another node makes no object for ${compiler} with $what`,
      async (input) => {
        const file = await prepare(compiler, input);
        expect(await file.there()).toMatchObject({ cause: { kind: input.kind } });
      },
    );
  }

  it.each([
    {
      change: 'is rewritten',
      source: '#include "b.h"\n',
      act: (path: string) => writeFileSync(path, 'int c;\n'),
    },
    { change: 'is removed', source: '#if __has_include("b.h")\nint found;\n#endif\n', act: rmSync },
  ])('another node follows a header that $change during a build', async ({ source, act }) => {
    const file = await prepare('gcc', { what: '', source, files: { 'b.h': 'int b;\n' } });
    await file.there();
    act(join(file.root, 'b.h'));
    expect(await file.there()).toEqual(await file.here());
  });
});

/** Scripts that stand before the real programs, each with the lines that it runs first. */
type Wrappers = Readonly<Record<string, string>>;

interface Pairing {
  readonly what: string;
  readonly here?: Wrappers;
  readonly there?: Wrappers;
  readonly options?: readonly string[];
  readonly variables?: Variables;
}

describe.skipIf(lacks('Linux', 'distccd', 'gcc'))("another node's compiler", () => {
  function pathWith(wrappers: Wrappers = {}): Variables {
    const folder = newFolder();
    for (const [name, line] of Object.entries(wrappers))
      writeScript(join(folder, name), line, `exec ${findInPath(name, process.env)} "$@"`);
    return { PATH: `${folder}:${process.env['PATH']}` };
  }

  async function compare({ here, there, options = [], variables }: Pairing) {
    const place = placeOfCall(newFolder(), { ...pathWith(here), ...variables });
    const ours = await identifyInCall(place, { program: 'gcc', ending: '.c', options });
    if (ours === null) throw new Error('gcc has not answered');
    const api = apiOfChildren(pathWith(there));
    return compareCompiler(api, OTHER_NODE, { submitter: 'test' }, { ...ours, path: 'gcc' });
  }

  const WRAPV = 'set -- -fwrapv "$@"';
  const BY_SDK = { gcc: `[ -z "$SDKROOT" ] || ${WRAPV}` };

  it.each<Pairing & { says: RegExp }>([
    {
      what: 'a script here adds an option',
      here: { gcc: WRAPV },
      says: /-fwrapv only on this machine/,
    },
    {
      what: 'a script there adds an option',
      there: { gcc: WRAPV },
      says: /-fwrapv only on that node/,
    },
    {
      what: 'a script adds an option to -O2',
      here: { gcc: `case $* in *-O2*) ${WRAPV} ;; esac` },
      options: ['-O2'],
      says: /-fwrapv/,
    },
    {
      what: "the call's SDKROOT changes it",
      here: BY_SDK,
      there: BY_SDK,
      variables: { SDKROOT: '/sdk' },
      says: /-fwrapv/,
    },
    {
      what: 'its assembler has another version',
      there: { as: 'case $* in *--version*) echo as 1.0; exit ;; esac' },
      says: /another assembler: "as 1.0"/,
    },
    {
      what: 'a script adds an option to its assembler',
      there: { as: 'set -- --defsym mark=1 "$@"' },
      says: /makes another object/,
    },
  ])("another node's compiler does not count as the same if $what", async (pairing) => {
    expect(await compare(pairing)).toEqual({
      kind: 'unfit',
      text: expect.stringMatching(pairing.says),
    });
  });

  it.each<Pairing>([
    { what: 'both scripts add the same option', here: { gcc: WRAPV }, there: { gcc: WRAPV } },
    { what: 'a script only starts it', there: { gcc: ':' }, options: ['-O2', '-g'] },
  ])("another node's compiler counts as the same if $what", async (pairing) => {
    expect(await compare(pairing)).toMatchObject({ kind: 'same' });
  });
});
