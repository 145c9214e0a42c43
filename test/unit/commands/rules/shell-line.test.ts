import * as fc from 'fast-check';
import { forEachChild, type SyntaxNode } from 'unbash';
import { describe, expect, it } from 'vitest';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { classify } from '../../../../src/commands/rules/classify.ts';
import {
  isPlainCommand,
  parseShellLine,
  readWord,
} from '../../../../src/commands/rules/shell/shell-line.ts';
import { anyCharacter } from '../../../fixtures/any-text.ts';
import { fewer } from '../../../fixtures/short-run.ts';
import { someOf, thorough } from '../../../fixtures/soak.ts';

const LINE_CHARS = 120_000;
/** How many substitutions the parser is given in a line of that length. */
const SUBSTITUTIONS_MAX = 8;

/**
 * The words of a line's commands and the targets of its redirections, each with the text at its
 * place, as `written → read`. A `~` marks a word that is known only when the line runs.
 */
function wordsWithPlaces(line: string): string[] {
  const found: string[] = [];
  const visit = (node: SyntaxNode): void => {
    if (node.type === 'Word') {
      const { text, dynamic } = readWord(node);
      found.push(`${line.slice(node.pos, node.end)} → ${dynamic ? '~' : ''}${text}`);
    }
    forEachChild(node, visit);
  };
  const script = parseShellLine(line);
  if (script !== null) visit(script);
  return found;
}

describe('the words of a shell line', () => {
  it.each<[string, string[]]>([
    [`a "b c" 'd'e\\ f`, ['a → a', '"b c" → b c', `'d'e\\ f → de f`]],
    [`$'\\x67it' $"x"`, [`$'\\x67it' → git`, '$"x" → x']],
    [
      'ls *.c [ab] {a,b} {} [',
      ['ls → ls', '*.c → ~*.c', '[ab] → ~[ab]', '{a,b} → ~{a,b}', '{} → {}', '[ → ['],
    ],
    ['echo "$x" ${y}z', ['echo → echo', '"$x" → ~$x', '${y}z → ~${y}z']],
    ['a $(b c) `d`', ['a → a', '$(b c) → ~$(…)', 'b → b', 'c → c', '`d` → ~`…`', 'd → d']],
    ['a > "b c" 2>> $d', ['a → a', '"b c" → b c', '$d → ~$d']],
    ['a $[1', ['a → a', '$[1 → ~$[1']],
  ])('the shell line `%s` is split into its words', (line, expected) => {
    expect(wordsWithPlaces(line)).toEqual(expected);
  });

  it('a quoted text is read as one word, unchanged', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: anyCharacter, maxLength: 200 }), (text) => {
        const quoted = `'${text.replaceAll("'", "'\\''")}'`;
        expect(wordsWithPlaces(`a ${quoted}`)).toEqual(['a → a', `${quoted} → ${text}`]);
      }),
    );
  });
});

const NOT_PLAIN: readonly string[] = [
  [
    'a;',
    'a &',
    'a|b',
    'a&&b',
    'a\nb',
    'a\n',
    '(a)',
    '{ a; }',
    'a >b',
    'a <b',
    'a <<<b',
    'a <(b)',
    '',
    ' ',
  ],
  [
    'a $b',
    'a "$b"',
    'a $(b)',
    'a `b`',
    'a *',
    'a {b,c}',
    'a ~',
    'a=1 b',
    'a=1',
    '! a',
    'time a',
    'if a',
    'a # b',
  ],
  [
    'a "b',
    "a 'b",
    'a (',
    'a (b',
    'a(b c',
    'a )',
    'a $[1',
    'a "${b"',
    '[[ a ]]',
    'coproc a',
    'function a',
    'a() b',
  ],
].flat();

describe('a plain command', () => {
  const isPlain = (line: string): boolean => {
    const script = parseShellLine(line);
    return script !== null && isPlainCommand(line, script);
  };

  it.each(['make -j8', ` a  "b c" d\\ e 'f' `, `a "b;c" '$(d)' '$['`, 'a {} [ {b,c'])(
    '%j is a plain command',
    (line) => {
      expect(isPlain(line)).toBe(true);
    },
  );

  it.each(NOT_PLAIN)('%j is no plain command', (line) => {
    expect(isPlain(line)).toBe(false);
  });
});

const PIECES = [
  [
    '$(',
    ')',
    '((',
    '))',
    '$((',
    '${',
    '}',
    '{ ',
    '`',
    '"',
    "'",
    '\\',
    '\n',
    ' ',
    ';',
    ';;',
    '&',
    '&&',
    '|',
    '<',
    '>',
  ],
  [
    '<<',
    '<<-',
    '<<<',
    '<(',
    '>(',
    '#',
    '! ',
    '[[ ',
    ']]',
    '[',
    ']',
    '$',
    "$'",
    'a=',
    'a=(',
    '*',
    '?',
    '{a,',
    '${a:-',
  ],
  [
    'if ',
    'then ',
    'elif ',
    'for ',
    'do ',
    'while ',
    'case x in ',
    'esac ',
    'function ',
    'time ',
    'coproc ',
    'f() ',
  ],
  [
    '"$(',
    '"${a:-"',
    '`a`',
    '$(a) ',
    '$((1)) ',
    '((x) ',
    'a[',
    'a[$(',
    '<<x ',
    '<<x\n',
    '<<$(',
    '<<"$(',
    '$(<<$(',
  ],
  [
    '$((a)',
    '$((1+',
    '$[',
    '(a;',
    '$\\\n(',
    '\0',
    '\r',
    'é',
    '\u{1F600}',
    '\uD800',
    'bash -c ',
    'eval ',
  ],
].flat();

describe('any text at all', () => {
  const classOf = (line: string): string =>
    classify({ kind: 'line', line }, { scripts: () => null, lists: defaultClassLists }).class;

  it('any text is parsed without an exception', async () => {
    const pieces = fc.array(fc.constantFrom(...PIECES), { maxLength: 80 });
    await fc.assert(
      fc.property(pieces, fc.constantFrom('', ' '), (words, gap) => void classOf(words.join(gap))),
      {
        numRuns: fewer(500),
      },
    );
  });

  it
    .runIf(thorough)
    .each(
      someOf(
        [
          '$(',
          '( ',
          '{ ',
          '"$(',
          '<(',
          'if ',
          '${a:-',
          '$((',
          'f() ',
          'coproc ',
          'function ',
          '<<$(',
        ],
        4,
      ),
    )('any text is bound where it nests too deeply, here %j', (opening) => {
    expect(classOf(opening.repeat(LINE_CHARS / opening.length))).toBe('bound');
    expect(classOf(`cat <<E\n$(a; ${opening.repeat(20_000 / opening.length)}\nE\n`)).toBe('bound');
  });

  /** A line of LINE_CHARS at most that begins with that many of the piece. */
  const longLine = (piece: string, count: number): string =>
    piece.repeat(count) + 'a;'.repeat((LINE_CHARS - count * piece.length) / 2);

  it.each(['$(a) ', '<(a) ', '>(a) ', '$\\\n(a) '])(
    'a long line with one substitution %j too many is not parsed',
    (piece) => {
      expect(parseShellLine(longLine(piece, SUBSTITUTIONS_MAX + 1))).toBeNull();
    },
  );

  it.runIf(thorough)('a long line with as many substitutions as it may have is parsed', () => {
    expect(parseShellLine(longLine('$(a) ', SUBSTITUTIONS_MAX)) === null).toBe(false);
  });

  // Work that grows with the square of the length takes minutes, which is more than the test's time
  // limit.
  it.runIf(thorough).each(someOf(PIECES, 2))(
    'any text gets a class however long it is, here %j',
    (piece) => {
      for (const line of [
        piece.repeat(LINE_CHARS / piece.length),
        longLine(piece, SUBSTITUTIONS_MAX),
      ]) {
        expect(['bound', 'heavy', 'other', 'light']).toContain(classOf(line));
      }
    },
  );
});
