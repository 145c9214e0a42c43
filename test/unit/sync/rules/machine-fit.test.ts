import { expect, test } from 'vitest';
import { homesOf } from '../../../../src/protocol/mesh/hello.ts';
import {
  homeDifference,
  libraryDifference,
  runsProgramsOf,
} from '../../../../src/sync/rules/machine-fit.ts';

type Tools = Record<string, string>;

const WITHOUT_LIBSTDCXX = { ldd: '2.36', 'c++': '12.2.0' };
const DEBIAN = { ...WITHOUT_LIBSTDCXX, 'libstdc++': '6.0.30' };
const linux = (tools: Tools, overridden = false) => ({ os: 'linux', tools, overridden }) as const;
const mac = (version: string) =>
  ({ os: 'darwin', tools: { sw_vers: version }, overridden: false }) as const;
const UNKNOWN = 'may have other system libraries (a version of ldd is not known)';

test.each<[string, Tools, string]>([
  ['a newer glibc', { ...DEBIAN, ldd: '2.41' }, 'has glibc 2.41 instead of glibc 2.36'],
  ['an older glibc', { ...DEBIAN, ldd: '2.31' }, 'has glibc 2.31 instead of glibc 2.36'],
  ['musl', { ...DEBIAN, ldd: '1.2.5' }, 'has musl 1.2 instead of glibc 2.36'],
  [
    'a newer libstdc++',
    { ...DEBIAN, 'libstdc++': '6.0.33' },
    'has libstdc++ 6.0.33 instead of libstdc++ 6.0.30',
  ],
  [
    'no known libstdc++ and a newer compiler',
    { ...WITHOUT_LIBSTDCXX, 'c++': '14.2.0' },
    'has c++ 14 instead of c++ 12',
  ],
  ['a C library whose version it has yet to learn', { ...DEBIAN, ldd: '' }, UNKNOWN],
  ['no ldd', { 'libstdc++': '6.0.30' }, UNKNOWN],
])('machine code does not pass to or from a node with %s', (_, tools, difference) => {
  expect(libraryDifference(linux(DEBIAN), linux(tools))).toBe(difference);
});

test.each<[string, Tools, boolean]>([
  ['an older glibc', { ...DEBIAN, ldd: '2.9' }, true],
  ['a newer glibc', { ...DEBIAN, ldd: '2.41' }, false],
  ['a newer libstdc++', { ...DEBIAN, 'libstdc++': '6.0.33' }, false],
  ['musl', { ...DEBIAN, ldd: '1.2.5' }, false],
  ['an unknown C library', { ...DEBIAN, ldd: '' }, false],
])('only libraries that are no newer let programs start here: %s', (_, tools, starts) => {
  expect(runsProgramsOf(linux(DEBIAN), linux(tools))).toBe(starts);
});

test.each<[string, Tools]>([
  ['the same libraries', DEBIAN],
  ['the same libraries and another compiler', { ...DEBIAN, 'c++': '13.1.0' }],
  ['the same system and no known libstdc++', WITHOUT_LIBSTDCXX],
])('machine code passes to and from a node with %s', (_, tools) => {
  expect(libraryDifference(linux(DEBIAN), linux(tools))).toBeNull();
});

test('a library that a facts file leaves out is no difference', () => {
  expect(libraryDifference(linux(DEBIAN), linux({}, true))).toBeNull();
});

test('machine code passes between Macs whose macOS differs by an update', () => {
  expect(libraryDifference(mac('15.3.1'), mac('15.5'))).toBeNull();
});

test('machine code does not pass between two releases of macOS', () => {
  expect(libraryDifference(mac('14.7'), mac('15.5'))).toBe('has macOS 15 instead of macOS 14');
});

const ANN = homesOf({ HOME: '/home/ann' });
const BOB = homesOf({ HOME: '/home/bob' });

test('a build that records no home passes between accounts of any name', () => {
  expect(homeDifference([], ANN, BOB)).toBeNull();
});

test("a build that records Cargo's packages does not pass to an account of another name", () => {
  expect(homeDifference(['cargo'], ANN, BOB)).toBe(
    "has Cargo's packages at /home/bob/.cargo instead of /home/ann/.cargo",
  );
});

test("a build that records Cargo's packages passes between accounts with the same CARGO_HOME", () => {
  const withCargoHome = (HOME: string) => homesOf({ HOME, CARGO_HOME: '/opt/cargo' });
  const difference = homeDifference(
    ['cargo'],
    withCargoHome('/home/ann'),
    withCargoHome('/home/bob'),
  );
  expect(difference).toBeNull();
});
