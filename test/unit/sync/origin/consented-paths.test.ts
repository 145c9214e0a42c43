import { expect, it } from 'vitest';
import { consentedPaths, withheldFrom } from '../../../../src/sync/origin/named-paths.ts';
import { typed } from '../../../fixtures/typed.ts';

const consented = (line: string, folder = '') => consentedPaths(typed(line), '/p', folder);

it.each([
  ['prettier --write CLAUDE.md README.md', ['CLAUDE.md']],
  ['echo x > docs/AGENTS.md', ['docs/AGENTS.md']],
  ['cd sub && sed -i s/a/b/ ./CLAUDE.md', ['sub/CLAUDE.md']],
  ['sh -c "rm -r .cursor"', ['.cursor']],
  ['tool --config=.codex/config.toml', ['.codex/config.toml']],
  ['cat /p/.zed/x /elsewhere/CLAUDE.md ../GEMINI.md', ['.zed/x']],
  ['prettier --write . docs', []],
  ['npm run format', []],
])('`%s` consents to changes of the protected paths %j', (line, paths) => {
  expect(consented(line).named).toEqual(paths);
});

it.each([
  {
    line: 'rm -rf build src/old; touch new',
    removed: ['build', 'src/old'],
    cleared: ['build', 'src/old'],
  },
  { line: 'cd sub && rm --recursive ./out/', removed: ['sub/out'], cleared: ['sub/out'] },
  { line: 'rm -f a; rmdir b; unlink c; rm -vR d', removed: ['a', 'b', 'c', 'd'], cleared: ['d'] },
  { line: 'rm -rf . /p .. "$DIR" /', removed: [], cleared: [] },
  { line: 'cd "$DIR" && rm -rf src', removed: [], cleared: [] },
])(
  '$line consents to the removal of $removed, and of all that lies in $cleared',
  ({ line, removed, cleared }) => {
    expect(consented(line)).toEqual({ named: [], removed, cleared });
  },
);

it("a relative path to which a command consents is read from the command's folder", () => {
  const { named } = consented('touch CLAUDE.md ../AGENTS.md', 'a/b');
  expect(named).toEqual(['a/b/CLAUDE.md', 'a/AGENTS.md']);
});

it('an absolute path to which a command consents is made relative to the root of its project', () => {
  const command = typed({ kind: 'argv', argv: ['touch', '/p/CLAUDE.md'] });
  expect(consentedPaths(command, '/p', 'a').named).toEqual(['CLAUDE.md']);
});

it.each([
  { line: 'cat build/.env', folder: '', told: ['build/.env', '.env'] },
  { line: 'cd build && cat .env', folder: '', told: ['build/.env', '.env'] },
  { line: 'docker run --env-file=./.env x', folder: 'build', told: ['build/.env', '.env'] },
  { line: 'make', folder: '', told: ['.env'] },
])(
  'a secret in an ignored folder is reported only to a command that names it: $line',
  ({ line, folder, told }) => {
    const scan = { undecided: ['.env'], withheldInside: ['build/.env', 'build/other.key'] };
    expect(withheldFrom(scan, typed(line), '/p', folder)).toEqual(told);
  },
);

/** A single command consents to the removal of at most this many paths. */
const CONSENTED_MAX = 64;
const ITEMS = 128;
const TWO_REMOVALS_EACH = Array.from({ length: ITEMS }, (_, at) => `(rm ${at}.a ${at}.b)`).join(
  '; ',
);

it('a single command consents to only a limited number of removals', () => {
  expect(consented(TWO_REMOVALS_EACH).removed).toHaveLength(CONSENTED_MAX);
});

it('the items of a group together may consent to more removals than a single command', () => {
  const { removed } = consentedPaths(typed(TWO_REMOVALS_EACH), '/p', '', ITEMS);
  expect(removed).toHaveLength(2 * ITEMS);
});
