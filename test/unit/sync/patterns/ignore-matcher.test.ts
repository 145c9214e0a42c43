import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { OutputGlobs } from '../../../../src/sync/patterns/output-globs.ts';
import { lacksCaseSensitiveDisk } from '../../../fixtures/needs.ts';
import { fewer } from '../../../fixtures/short-run.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';
import { Patterns } from '../../../../src/sync/patterns/ignore-matcher.ts';

const NAMES = [
  'a',
  'b',
  'ab',
  'a.log',
  'a.log.b',
  '.log',
  ...(lacksCaseSensitiveDisk() ? [] : ['B']),
  'build',
  'c d',
  '#x',
  '!y',
  'z[1]',
  '.e',
  'ä',
  ']',
  '-',
  'x ',
];
const name = fc.constantFrom(...NAMES);
const path = fc.array(name, { minLength: 1, maxLength: 4 }).map((parts) => parts.join('/'));
const literals = ['a', 'b', '.log', 'build', 'c d', 'ä', '.', ']', '-', '^'];
const wildcards = ['*', '**', '***', '?'];
const escapes = [
  String.raw`\!`,
  String.raw`\#`,
  String.raw`\*`,
  String.raw`\a`,
  String.raw`\\`,
  '\\',
  'z\\[1\\]',
];
const classes = [
  '[ab]',
  '[!a]',
  '[^b-z]',
  '[]a]',
  '[]-a]',
  '[a-]',
  '[--0]',
  '[z-a]',
  String.raw`[\]x]`,
  '[a/b]',
  '[',
  '[a',
];
const named = ['[[:alpha:]]', '[![:digit:]x]', '[[:upper:][:punct:]]', '[[:nothing:]]', '[[:al]'];
const token = fc.constantFrom(...literals, ...wildcards, ...escapes, ...classes, ...named);
const segment = fc.oneof(
  name,
  fc.array(token, { minLength: 1, maxLength: 3 }).map((parts) => parts.join('')),
);
const pattern = fc
  .tuple(
    fc.constantFrom('', '', '', '!'),
    fc.constantFrom('', '', '/', '**/'),
    fc.array(segment, { minLength: 1, maxLength: 3 }),
    fc.constantFrom('', '', '/', '/**', '/*', ' ', String.raw`\ `, '\r'),
  )
  .map(([negative, start, parts, end]) => `${negative}${start}${parts.join('/')}${end}`)
  // Of `**\/` git takes the slash for a character like others. Nobody writes that.
  .filter((text) => !text.includes(String.raw`*\/`));
const patterns = fc
  .array(pattern, { minLength: 1, maxLength: 5 })
  .map((lines) => `${lines.join('\n')}\n`);

interface Tree {
  readonly files: readonly string[];
  readonly rules: ReadonlyMap<string, string>;
}

function makeTree(root: string, tree: Tree): string[] {
  for (const folder of tree.rules.keys()) mkdirSync(join(root, folder), { recursive: true });
  for (const file of tree.files) {
    try {
      mkdirSync(join(root, dirname(file)), { recursive: true });
      writeFileSync(join(root, file), '');
    } catch (error) {
      // A name that is a folder already, or the other way round: the tree has one file less.
      expect(error).toHaveProperty('code');
    }
  }
  for (const [folder, text] of tree.rules) writeFileSync(join(root, folder, '.gitignore'), text);
  const all: string[] = [];
  const walk = (folder: string): void => {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      if (entry.name === '.git' || entry.name === '.gitignore') continue;
      const full = join(folder, entry.name);
      all.push(relative(root, full) + (entry.isDirectory() ? '/' : ''));
      if (entry.isDirectory()) walk(full);
    }
  };
  walk(root);
  return all;
}

function gitJudges(root: string, paths: readonly string[]): Set<string> {
  try {
    const input = `${paths.map((each) => each.replace(/\/$/, '')).join('\0')}\0`;
    // On a disk that ignores case, `git init` makes patterns ignore it, too.
    const settings = ['-C', root, '-c', 'core.ignoreCase=false'];
    const out = execFileSync('git', [...settings, 'check-ignore', '--no-index', '-z', '--stdin'], {
      input,
      stdio: ['pipe', 'pipe', 'ignore'],
    });
    return new Set(out.toString('utf8').split('\0').filter(Boolean));
  } catch (error) {
    // 1: none is ignored.
    expect(error).toHaveProperty('status', 1);
    return new Set();
  }
}

const temporary = temporaryFolders();
const bytes = (text: string): string => Buffer.from(text, 'utf8').toString('latin1');

function matcherOf(gitignores: Iterable<readonly [string, string]>): Patterns {
  const matcher = new Patterns();
  for (const [folder, text] of gitignores) matcher.add(bytes(folder), bytes(text));
  return matcher;
}

test('the matcher of patterns matches as git does, in trees with ignore files at any depth', async () => {
  await fc.assert(
    fc.property(
      fc.array(path, { minLength: 3, maxLength: 12 }),
      patterns,
      fc.option(
        fc.tuple(
          fc
            .array(fc.constantFrom('a', 'b', 'build', 'c d', 'ä'), { minLength: 1, maxLength: 2 })
            .map((parts) => parts.join('/')),
          patterns,
        ),
        { nil: null },
      ),
      (files, top, deeper) => {
        const root = temporary();
        execFileSync('git', ['init', '-q', root]);
        const rules = new Map([['', top], ...(deeper === null ? [] : [deeper])]);
        const paths = makeTree(root, { files, rules });
        const ignored = gitJudges(root, paths);
        const matcher = matcherOf(rules);
        const wrong = paths.filter((each) => {
          const plain = each.replace(/\/$/, '');
          return matcher.match(bytes(plain), each.endsWith('/')) !== ignored.has(plain);
        });
        expect(wrong, JSON.stringify([...rules])).toEqual([]);
      },
    ),
    {
      numRuns: Number(process.env['RUNS'] ?? fewer(sized(60, 20))),
      examples: [
        [['a', 'ä', 'b/a'], '***/*\n', null],
        // Git compares the `a` on its own, so that the stars stand for any number of folders after
        // all.
        [['a', 'ab/a.log', 'b/a'], '/ab/*\n!/a**\na**/*\n!a**/.log\n', null],
      ],
    },
  );
});

const LONG_NAME = 'a'.repeat(255);
const DEEP_PATH = Array.from({ length: 2000 }, () => 'a').join('/');
/** A plain search would try each of these for years. */
const COSTLY_PATTERNS = [
  { what: 'a few stars', text: '*a*a*a*a*a*a*a*a*b' },
  { what: 'many double stars', text: `${'**/a/'.repeat(100)}b` },
  { what: 'many stars', text: `/${'*a'.repeat(120)}b` },
  { what: 'a run of stars', text: `a${'*'.repeat(5000)}b` },
];

test.each(COSTLY_PATTERNS)(
  'the match of an ignore pattern with $what comes to an end',
  ({ text }) => {
    const matcher = new Patterns().add('', text).add('a', text);
    expect(matcher.match(LONG_NAME, false)).toBe(false);
    expect(matcher.match(DEEP_PATH, false)).toBe(false);
  },
);

test.each(COSTLY_PATTERNS)(
  'the match of a glob of outputs with $what comes to an end',
  ({ text }) => {
    const globs = new OutputGlobs([text]);
    expect(globs.matches(LONG_NAME)).toBe(false);
    expect(globs.matches(DEEP_PATH)).toBe(false);
    expect(globs.mayMatchBelow('x')).toBe(text.startsWith('**'));
  },
);

test.runIf(thorough)(
  'very long ignore patterns are matched',
  () => {
    const many = 100_000;
    const texts = ['*/', '[', '[a', '[a]*', String.raw`\ `, ' ', '?', String.raw`[\]`].map(
      (part) => `${part.repeat(many)}x`,
    );
    for (const text of [...texts, `*b\n${texts.join('\n')}`]) {
      const matcher = new Patterns().add('', text).add('a', text);
      expect(matcher.match('a/ab', false)).toBe(text.startsWith('*b'));
      expect(matcher.match('a'.repeat(255), false)).toBe(false);
    }
  },
  30_000,
);

test.runIf(thorough)(
  'a path is matched below 200 nested ignore files, of which the topmost has 20,000 rules',
  () => {
    const text = Array.from({ length: 20_000 }, (_, index) => `?${index}`).join('\n');
    const folders = Array.from({ length: 200 }, (_, depth) =>
      Array.from({ length: depth }, () => 'f').join('/'),
    );
    const matcher = matcherOf(
      folders.map((folder, depth) => [folder, depth === 0 ? text : `?x${depth}`]),
    );
    const deepest = folders.at(-1) ?? '';
    expect(matcher.match(`${deepest}/ax199`, false)).toBe(true);
    expect(matcher.match(`${deepest}/ax200`, false)).toBe(false);
  },
);

test('globs of outputs match the paths that they name', () => {
  const globs = new OutputGlobs([
    'dist/**',
    '*.tgz',
    'build/',
    '**/deep/*.o',
    'a[0-9]?.txt',
    '!dist/no*',
    String.raw`\*b`,
  ]);
  const yes = [
    'dist/a',
    'dist/a/b',
    'x.tgz',
    'build/x/y',
    'deep/a.o',
    'p/q/deep/a.o',
    'a1x.txt',
    '*b',
  ];
  const no = ['dist', 'x/x.tgz', 'abuild', 'deep/a.c', 'a1.txt', 'dist/no', 'dist/none', 'xb'];
  expect([...yes, ...no].filter((each) => globs.matches(each))).toEqual(yes);
});

test.each([
  { glob: 'dist\\', other: 'src/a.c' },
  { glob: 'out/dist\\', other: 'out/a.c' },
])('the backslash at the end of the glob $glob stands for itself', ({ glob, other }) => {
  const globs = new OutputGlobs([glob]);
  expect(globs.matches(other)).toBe(false);
  expect(globs.matches(`${glob}/a.o`)).toBe(true);
});
