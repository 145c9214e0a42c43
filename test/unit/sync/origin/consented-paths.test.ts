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
])('the paths to which a command consents are found in %s', (line, paths) => {
  expect(consented(line).named).toEqual(paths);
});

it.each([
  ['rm -rf build src/old; touch new', ['build', 'src/old'], ['build', 'src/old']],
  ['cd sub && rm --recursive ./out/', ['sub/out'], ['sub/out']],
  ['rm -f a; rmdir b; unlink c; rm -vR d', ['a', 'b', 'c', 'd'], ['d']],
  ['rm -rf . /p .. "$DIR" /', [], []],
  ['cd "$DIR" && rm -rf src', [], []],
])('the paths to whose removal a command consents are found in %s', (line, removed, cleared) => {
  expect(consented(line)).toEqual({ named: [], removed, cleared });
});

it('consented paths are relative to the command, and to the root of its project', () => {
  expect(consented('touch CLAUDE.md ../AGENTS.md', 'a/b').named).toEqual([
    'a/b/CLAUDE.md',
    'a/AGENTS.md',
  ]);
  expect(
    consentedPaths(typed({ kind: 'argv', argv: ['touch', '/p/CLAUDE.md'] }), '/p', 'a').named,
  ).toEqual(['CLAUDE.md']);
});

it.each([
  ['cat build/.env', '', ['build/.env', '.env']],
  ['cd build && cat .env', '', ['build/.env', '.env']],
  ['docker run --env-file=./.env x', 'build', ['build/.env', '.env']],
  ['make', '', ['.env']],
])(
  'a secret in an ignored folder is reported to a command that names it: %s',
  (line, folder, told) => {
    const scan = { undecided: ['.env'], withheldInside: ['build/.env', 'build/other.key'] };
    expect(withheldFrom(scan, typed(line), '/p', folder)).toEqual(told);
  },
);

it('consented paths count for each item of a group as they would alone', () => {
  const line = Array.from({ length: 128 }, (_, at) => `(rm ${at}.a ${at}.b)`).join('; ');
  expect(consentedPaths(typed(line), '/p', '', 128).removed).toHaveLength(256);
});
