/** Recognises files that work only on the platform, or at the path, where they were made. */

import { wordsIn } from '../../util/index.ts';
import { anyOfNames, namesFromToolchains } from '../../toolchains/tables/collect.ts';
import type { ArchName } from '../../protocol/mesh/facts.ts';

/** How many of a file's first bytes `isMachineCode` needs. */
export const HEAD_BYTES = 1024;

/** With 32 and 64 bits, in both orders of bytes. */
const MACH_O = /^(?:\xfe\xed\xfa[\xce\xcf]|[\xce\xcf]\xfa\xed\xfe)/;

const SIGNATURES: readonly string[] = [
  '\x7fELF',
  '!<arch>\n',
  '!<thin>\n',
  // LLVM bitcode, bare and in Apple's wrapper.
  'BC\xc0\xde',
  '\xde\xc0\x17\x0b',
];
/**
 * Precompiled headers of GCC (with language and version) and of Clang (binary from the fifth byte
 * on).
 */
const PRECOMPILED = /^(?:gpch[CoO+]\d{3}|CPCH[^\t\n\r -~])/;
const FAT_MACH_O = /^\xca\xfe\xba[\xbe\xbf]\0\0\0/;
/**
 * A Java class begins like a fat Mach-O file, but has its version, from 45 up, in place of the
 * number of platforms.
 */
const JAVA_VERSION_MIN = 45;
/** Where the lowest byte of that version or number lies. */
const PLATFORM_COUNT_AT = 7;
/** Where a DOS header says at which byte the PE header begins. */
const PE_POINTER_AT = 0x3c;

/** The values of `e_machine` in an ELF header, which are two bytes from the nineteenth on. */
const ARCH_BY_ELF_MACHINE: Readonly<Record<string, ArchName>> = {
  '\x3e\0': 'x64',
  '\xb7\0': 'arm64',
};
const ELF_MACHINE_AT = 18;
/** How many of a file's first bytes `cannotRunInImage` needs. */
export const PLATFORM_BYTES = ELF_MACHINE_AT + 2;

const isMachO = (head: string): boolean =>
  MACH_O.test(head) ||
  (FAT_MACH_O.test(head) && head.charCodeAt(PLATFORM_COUNT_AT) < JAVA_VERSION_MIN);

/**
 * Whether this is a program for macOS, or for a Linux with none of these processors. A program for
 * Windows does not count, since the assemblies of .NET look like one and run anywhere.
 */
export function cannotRunInImage(head: string, archs: readonly ArchName[]): boolean {
  const machine = head.startsWith('\x7fELF') ? head.slice(ELF_MACHINE_AT, PLATFORM_BYTES) : '';
  const arch = ARCH_BY_ELF_MACHINE[machine];
  return isMachO(head) || (arch !== undefined && !archs.includes(arch));
}

/**
 * WebAssembly and Java classes run anywhere, so they don't count.
 * @param head the first bytes, one character each
 */
export function isMachineCode(head: string): boolean {
  if (SIGNATURES.some((signature) => head.startsWith(signature)) || PRECOMPILED.test(head))
    return true;
  if (isMachO(head)) return true;

  const peHeaderAt = head.charCodeAt(PE_POINTER_AT) + 256 * head.charCodeAt(PE_POINTER_AT + 1);
  return head.startsWith('MZ') && head.startsWith('PE\0\0', peHeaderAt);
}

const STATE_FILES = [
  ...namesFromToolchains(({ machineCode }) => machineCode?.buildState),
  ...wordsIn('meson-private/coredata.dat .sconsign.dblite c4che/_cache.py'),
];
const BUILD_STATE = new RegExp(`(?:^|/)(?:${anyOfNames(STATE_FILES)})$`);

/**
 * The first lines of makefiles and scripts that CMake and configure generate. These may lie among
 * the sources.
 */
const GENERATED =
  /^(?:# CMAKE generated file|# CMake generated Testfile|# Install script for directory: |(?:#.*\n){0,3}#.* Generated from \S+ by configure\.)/;

/** Whether a file with these first bytes works only at the place where it was made. */
export const isUnportableContent = (head: string): boolean =>
  isMachineCode(head) || GENERATED.test(head);

/** Whether a build tool notes absolute paths or its platform in a file of this name. */
export const isBuildState = (path: string): boolean => BUILD_STATE.test(path);

export const isDotnetProject = (path: string): boolean => /\.(?:cs|fs|vb)proj$/.test(path);

const COMPILED_EXTENSIONS = [
  ...namesFromToolchains(({ machineCode }) => machineCode?.sources),
  ...wordsIn('asm hs ml f f90 cu nim cr adb pas vala pyx'),
];
const COMPILED_SOURCE = new RegExp(String.raw`\.(?:${anyOfNames(COMPILED_EXTENSIONS)})$`, 'i');

/**
 * Whether a file of this name is written in a language that is compiled to machine code, or
 * describes such a build.
 */
export const isCompiledSource = (path: string): boolean =>
  COMPILED_SOURCE.test(path) || path.endsWith('CMakeLists.txt') || isDotnetProject(path);
