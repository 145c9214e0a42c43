import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { CommandTemplate } from '../../../../src/cli/map/command-template.ts';
import { HOSTILE_ARGUMENTS, PLACES, PLACES_OF_BASH } from '../../../fixtures/shell-places.ts';
import { drawSeed } from '../../../fixtures/seed.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
const itemOf = (arg: string) => ({ arg, seq: 7, slot: 3 });

describe("map's arguments", async () => {
  test.each([
    [['gzip -9'], 'a.log', ['gzip -9 a.log']],
    [['gzip -9\n'], 'a.log', ['gzip -9 a.log']],
    [['gzip {}'], 'a b.log', ["gzip 'a b.log'"]],
    [['cp {} "{}.bak"'], 'x', ['cp x "x.bak"']],
    [['echo'], '', ["echo ''"]],
    [['true #'], 'a\nb', ['true # {}']],
    [['{}'], 'A=b', ["'A=b'"]],
    [['{} x'], 'if', ["'if' x"]],
    [['ls [{}] ~{}'], 'a-z', ["ls ['a-z'] ~'a-z'"]],
    [['echo {1..{}} $(({} + {#})) ${v:{}}'], '-5', ['echo {1..-5} $((-5 + 7)) ${v:-5}']],
    [
      ['for ((i = 0; i < {#}; i++)); do echo {}; done'],
      'a b',
      ["for ((i = 0; i < 7; i++)); do echo 'a b'; done"],
    ],
    [['gzip', '-9'], 'a b', ['gzip', '-9', 'a b']],
    [['cp', '{}', '{}.bak'], "it's $&", ['cp', "it's $&", "it's $&.bak"]],
    [['echo', '{}'], '{#}', ['echo', '{#}']],
    [['convert {} {.}.png'], 'a b/c.tar.gz', ["convert 'a b/c.tar.gz' 'a b/c.tar'.png"]],
    [['cp', '{}', '{//}/x-{/}', '{/.}'], 'd.e/f', ['cp', 'd.e/f', 'd.e/x-f', 'f']],
    [['echo', '{.}', '{//}', '{///}'], 'a.c', ['echo', 'a', '.', '{///}']],
    [['rm -r out/{/}'], 'dir/', ['rm -r out/dir']],
    [['echo {#} {%}'], 'a', ['echo 7 3']],
    [['echo ${#} ${v%{.}} ${v:-${w}{#}} ${v}{#}'], 'a', ['echo ${#} ${v%{.}} ${v:-${w}{#}} ${v}7']],
    [['sh', '-c', 'echo ${#}'], 'a', ['sh', '-c', 'echo ${#}', 'a']],
  ])('the template %j with %j is %j', (command, arg, words) => {
    const template = new CommandTemplate(command);
    expect(template.faultOf(itemOf(arg))).toBeNull();
    expect(template.wordsFor(itemOf(arg))).toEqual(words);
  });

  test.each([
    [
      ['echo {1} "{2/.}" {= s/a/b/ =} {+.} >{-1}'],
      ['{1}', '{2/.}', '{= s/a/b/ =}', '{+.}', '{-1}'],
    ],
    [['grep -E "a{1}" {//} {/.} ${1} {1..3} {1,2}'], []],
    [['python3', '-c', 'print("a {0} b".format(1))', '{2}'], ['{2}']],
  ])(
    'in the template %j, the replacement strings %j are found to be unsupported',
    (command, unserved) => {
      expect(new CommandTemplate(command).unsupported).toEqual(unserved);
    },
  );

  test.each([
    'echo $(({}))',
    '(("{}"))',
    'echo $[{}]',
    'for ((i = {}; ; )); do :; done',
    'echo ${v[{}]}',
    'echo ${v:1:{}}',
    'v[{}]=1',
    'v=([{}]=1)',
    '[[ {} -eq 1 ]]',
    '[[ -v {} ]]',
    'echo >&{}',
    'cat <<EOF\n$(({}))\nEOF',
  ])('the template %j takes whole numbers only', (line) => {
    const template = new CommandTemplate([line]);
    expect(template.faultOf(itemOf('2'))).toBeNull();
    expect(template.faultOf(itemOf('a[$(touch pwned)]'))).toContain('no whole number');
  });

  test.each([
    'echo ${}',
    'echo "${}"',
    'echo "{}',
    'echo $(if {})',
    'cat <<{}\nx',
    'cat <<EOF\nx\nEOF',
    'echo `: \\{}`',
  ])('the template %j is refused whatever the argument', (line) =>
    expect(() => new CommandTemplate([line])).toThrow(/nothing was run/),
  );

  const seed = drawSeed();
  const unit = fc.oneof(
    fc.constantFrom(...`'"\\$\`!*?[]{}()<>|&;#~=%^ \t\n\r-`, ...HOSTILE_ARGUMENTS),
    fc.string({ unit: 'grapheme', minLength: 1, maxLength: 1 }),
  );
  const args = [
    ...HOSTILE_ARGUMENTS,
    ...(await fc.sample(fc.string({ unit, maxLength: 8 }), { numRuns: 15, seed })),
  ];
  /** Each is a template and what it prints, where `@` stands for the argument. */
  const quotedDocuments = [
    [`{ cat; printf '\\0'; } <<'EOF'\n{}\n$a "{}"\nEOF`, '@\n$a "@"\n'],
    [`{ cat; printf '\\0'; } <<-\\EOF\n\t{}F\n\tEOF`, '@F\n'],
  ];
  /**
   * In any here-document, dash drops a byte that is not ASCII if it follows a part of the delimiter
   * at the start of a line. A line of `map` meets dash only on a machine without bash.
   */
  const isDamagedByDash = (arg: string): boolean => /^\t*EO?\P{ASCII}/mu.test(arg);

  test.runIf(thorough).each([
    ...[...PLACES, ...quotedDocuments].flatMap((place) => [
      ['sh', ...place],
      ['bash', ...place],
    ]),
    ...PLACES_OF_BASH.map((place) => ['bash', ...place]),
  ])("map's arguments reach the program byte for byte through %s in %j", (shell, line, shown) => {
    const template = new CommandTemplate([line]);
    const mayRefuse = quotedDocuments.some(([text]) => text === line);
    const taken = [...args, 'EO']
      .filter((arg) => !mayRefuse || template.faultOf(itemOf(arg)) === null)
      .filter((arg) => !(mayRefuse && shell === 'sh' && isDamagedByDash(arg)));
    expect(taken).toContain('$(touch pwned).txt');
    // All in one shell, since starting one for each would take the time of the suite.
    const input = taken.map((arg) => `${template.wordsFor(itemOf(arg)).join()}\n`).join('');
    const cwd = temporary();
    const { stdout, stderr } = spawnSync(shell, [], { input, cwd, encoding: 'utf8' });
    expect(
      { stderr, made: readdirSync(cwd), shown: stdout.split('\0').slice(0, -1) },
      `seed ${seed}`,
    ).toEqual({
      stderr: '',
      made: [],
      shown: taken.map((arg) => shown.replaceAll('@', () => arg)),
    });
  });
});
