/** What a spread build reads of arguments, sources and answers, without a compiler. */
import { describe, expect, it } from 'vitest';
import { readCompilation } from '../../../src/split/builds/compilers/compiler-arguments.ts';
import type { Compiler } from '../../../src/split/builds/compilers/compilers.ts';
import { AnswerReader } from '../../../src/split/builds/slots/distcc-messages.ts';
import { readMakeRule } from '../../../src/split/builds/compilers/make-rule.ts';
import { NodeProofs } from '../../../src/split/builds/compilers/node-proof.ts';
import { findingsIn } from '../../../src/split/builds/sources/source-text.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();

describe("a compiler's arguments", () => {
  const read = (line: string, cwd = '/') =>
    readCompilation({ program: 'cc', cwd, args: line.split(' ') });
  const readWithFile = (text: string) => {
    const cwd = newFolder();
    writeTree(cwd, { more: text });
    return read('@more -c a.c', cwd);
  };

  it.each([
    { line: '-c src/a.c', object: 'a.o' },
    {
      line: '-O2 -g -Wall -fPIC -std=c++17 -march=x86-64-v2 -I x.c -c a.cc -oout/a.o',
      object: 'out/a.o',
    },
    { line: '-MMD -c a.c -o out/a.c.o', object: 'out/a.c.o' },
    { line: '-MD -MT a -MF deps -c a.c', object: 'a.o' },
    { line: '-Wunused-macros -x c++ -c a.c', object: 'a.o' },
  ])("a compiler's arguments let the file of `$line` go to another node", ({ line, object }) => {
    expect(read(line)).toMatchObject({ ok: true, value: { object } });
  });

  it.each([
    '-march=native',
    '-mcpu=native',
    '-fprofile-use=x',
    '--coverage',
    '-fmodules-ts',
    '-gsplit-dwarf',
    '-fstack-usage',
    '-save-temps',
    '-Wa,-al=list',
    '-I-',
    '-I=/include',
    '-include-pch',
    '-xassembler',
    '-MP',
    '-fof-a-later-compiler',
  ])("a compiler's arguments keep the file here with %s", (option) => {
    expect(read(`${option} -c a.c`)).toMatchObject({ error: { kind: 'option', subject: option } });
  });

  it.each([
    { line: '-c a.c b.c', kind: 'not one source' },
    { line: '-c a.S', kind: 'other language' },
    { line: '-c a.h', kind: 'other language' },
    { line: '-c @missing a.c', kind: 'file of arguments' },
    { line: '-c a.c -x c++', kind: 'option' },
    { line: '-c a.c -o -', kind: 'option' },
    { line: '-c a.c -o a.s', kind: 'no object' },
  ])("a compiler's arguments keep the call `$line` here", ({ line, kind }) => {
    expect(read(line)).toMatchObject({ error: { kind } });
  });

  it("a compiler's arguments may stand in a file", () => {
    expect(readWithFile('-O2\n-I"my headers"\n')).toMatchObject({
      value: { options: [{ name: '-O2' }, { name: '-I', value: 'my headers' }] },
    });
  });

  it.each([String.raw`-DA=\"a\"`, "-DA='a b'", '-DA="a', '@deeper'])(
    "a compiler's arguments keep the file here if a file of them has %s",
    (text) => {
      expect(readWithFile(text)).toMatchObject({ error: { kind: 'file of arguments' } });
    },
  );
});

describe('the text of a source', () => {
  it.each([
    { text: String.raw`asm(".incbin \"/logo\"");`, reads: true },
    { text: String.raw`asm(".INC" "BIN \"/logo\"");`, reads: true },
    { text: String.raw`asm("nop\n.include \"macros.s\"");`, reads: true },
    { text: 'options.include_all = 1;', reads: false },
    { text: 'puts("see options.include ");', reads: false },
  ])('the text `$text` has the assembler read a file: $reads', ({ text, reads }) => {
    expect(findingsIn(text).readsFileInAssembly).toBe(reads);
  });

  it.each([
    { text: 'puts("/*" __TIMESTAMP__ "*/");', names: true },
    { text: '/* Do not use __DATE__. */', names: false },
  ])('the text `$text` names the clock: $names', ({ text, names }) => {
    expect(findingsIn(text).namesClock).toBe(names);
  });

  it.each([
    {
      text: '#if __has_include(<a.h>) && \\\n __has_include_next ("b.h")',
      asked: ['<a.h', '"b.h'],
    },
    { text: '#if defined(__has_include) // not __has_include(X)', asked: [] },
    { text: '#define __has_include(name) 0', asked: [] },
    { text: '#define MY_HAS_INCLUDE(x) __has_include(x)\n#if MY_HAS_INCLUDE(<a>)', asked: ['<a'] },
    // Null means that a macro computes a name, so that the headers are unknown.
    { text: '#define HAS(x) __has_include(x)', asked: null },
    { text: '#define HAS __has_include', asked: null },
    { text: '#define MY_HAS_INCLUDE(x) __has_include(#x)', asked: null },
    { text: '#if __has_include(CONFIG_FILE)', asked: null },
    { text: '#if MY_HAS_INCLUDE(CONFIG_FILE)', asked: null },
  ])('the text $text asks for the headers $asked', ({ text, asked }) => {
    expect(findingsIn(text).askedHeaders).toEqual(asked);
  });
});

it("a compiler's rule for make gives its files, however they are escaped", () => {
  expect(readMakeRule('a.o \\\n a.d: my\\ a.c \\\n  \\#$$.h\nb.h:\n')).toEqual({
    files: ['my a.c', '#$.h'],
    rest: 'b.h:\n',
  });
});

describe("distcc's messages", () => {
  it("distcc's messages are read when they come byte by byte", () => {
    const success = 'DONE00000001STAT00000000SERR00000001xSOUT00000000DOTO00000003elf';
    const failure = 'DONE00000001STAT00000100SERR00000000SOUT00000002noDOTO00000000';
    const reader = new AnswerReader();
    const bytes = [...Buffer.from(success + failure)];
    expect(bytes.flatMap((byte) => [...reader.push(Uint8Array.of(byte))])).toEqual([
      { status: 0, output: '', object: Buffer.from('elf') },
      { status: 256, output: 'no', object: Buffer.alloc(0) },
    ]);
  });

  it.each(['Welcome to this machine', 'DOTO00000000', 'DONE00000001STAT00000000SERRffffffff'])(
    'the text "%s" is refused as an answer of distccd',
    (text) => {
      expect(() => [...new AnswerReader().push(Buffer.from(text))]).toThrow(/distcc/);
    },
  );
});

// A node's objects count only after some files have compiled to the same objects there and here.
describe("a node's proof", () => {
  const FILES_OWED_AT_FIRST = 3;
  const FIRST = { project: '/project', node: 'tower', stamp: 'first' };
  const compilerWith = (stamp: string) => ({ version: 'cc 1', stamp }) as Compiler;
  const proofOf = (suites: string, { project, node, stamp } = FIRST) =>
    new NodeProofs({ suites }, project).of({ id: node }, compilerWith('ours'), compilerWith(stamp));
  const afterThreeFiles = async (): Promise<string> => {
    const suites = newFolder();
    const proof = await proofOf(suites);
    for (const tookMs of [10, 10, 10]) proof.countSame(tookMs);
    await proof.save();
    return suites;
  };

  it("a node's proof is not asked for again by a later build", async () => {
    expect((await proofOf(await afterThreeFiles())).owedFiles).toBe(0);
  });

  it.each([{ project: '/other' }, { node: 'desk' }, { stamp: 'installed anew' }])(
    "a node's proof does not count with %j",
    async (change) => {
      expect((await proofOf(await afterThreeFiles(), { ...FIRST, ...change })).owedFiles).toBe(
        FILES_OWED_AT_FIRST,
      );
    },
  );

  it("a node's proof needs only one file if that takes 5 s to compile", async () => {
    const proof = await proofOf(newFolder());
    proof.countSame(5000);
    expect(proof.owedFiles).toBe(0);
  });

  it("a node's proof takes 30 files instead of 3 in the builds after a difference", async () => {
    const suites = newFolder();
    const proof = await proofOf(suites);
    proof.countDifference();
    await proof.save();
    expect((await proofOf(suites)).owedFiles).toBe(30);
  });
});
