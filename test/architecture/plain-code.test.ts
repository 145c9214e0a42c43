import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const ROOT = resolve(import.meta.dirname, '../../src');
const COMMENT = /^\s*(?:\/\/|\/?\*|#\s).*$/gm;
const FILES = readdirSync(ROOT, { recursive: true, encoding: 'utf8' }).filter((name) =>
  /\.\w+$/.test(name),
);
const CODE = FILES.map((name) => ({
  name,
  code: readFileSync(join(ROOT, name), 'utf8').replace(COMMENT, ''),
}));
/** These files know Perl as a program of the user's, and never run it. */
const NAMES_PERL = /\/rules\/|^platform\/machine\/version-questions\.ts$/;

const filesWith = (pattern: RegExp): string[] =>
  CODE.filter(({ code }) => pattern.test(code)).map(({ name }) => name);

it.each([
  ["changes V8's options while it runs", /setFlagsFromString|expose[-_]gc/],
  ['has WebAssembly', /WebAssembly/],
  ["writes past the system's cache", /\bO_DIRECT\b/],
])('no source file %s', (_, pattern) => {
  expect(filesWith(pattern)).toEqual([]);
});

it('no source file runs Perl', () => {
  expect(filesWith(/\bperl\b/).filter((name) => !NAMES_PERL.test(name))).toEqual([]);
});

it('no source file is Perl or WebAssembly by its name', () => {
  expect(FILES.filter((name) => /\.(?:pl|pm|wasm)$/.test(name))).toEqual([]);
});
