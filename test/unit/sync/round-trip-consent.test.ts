import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { sized, someOf, thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/** Nothing that comes from a node makes a file go there that was withheld. */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
/** Ignored folders that hold a file of 4,000 bytes are over this budget. */
const ignored = { bytesMax: 2000, filesMax: 1000 };

/** Each withheld file has the word PRIVATE, and is withheld for a reason of its own. */
const SET_UP = String.raw`git init -q -b main; mkdir -p app/lib tests vendor private big own app/data conf deps
  for n in 1 2 3 4 5 6; do echo $n > app/lib/$n; echo t$n > tests/$n; done; echo v > vendor/v; echo c > conf/c
  echo A=example > .env.example; echo A=old > .env; git add -A; git commit -qm old; git branch old; git rm -q --cached .env
  printf '.env\n*.key\nbig\n/app/data\ndeps\n' > .gitignore; echo own > .git/info/exclude
  printf '[ship]\n' > .meshwork.toml; echo '*.tsv' > app/.meshworkignore; git add -A; git commit -qm new
  printf 'private/\n*.csv\n' > .meshworkignore
  for f in .env id_rsa tests/a.key private/p app/p.csv app/p.tsv app/.env vendor/p.csv deps/p.csv conf/notes; do echo PRIVATE > $f; done
  for f in big/b own/o app/data/d; do { echo PRIVATE; head -c 4000 /dev/zero; } > $f; done`;

const WITHHELD = [
  '.env',
  'id_rsa',
  'tests/a.key',
  'private/p',
  'app/p.csv',
  'app/.env',
  'conf/notes',
  'big/b',
  'own/o',
  'app/data/d',
];
const RULE_FILES = ['.gitignore', '.meshworkignore', 'app/.meshworkignore', '.git/info/exclude'];
const DEEDS = [
  ...WITHHELD.map(
    (path) => `mkdir -p "$(dirname ${path})"; echo theirs > ${path}; git add -f ${path}`,
  ),
  ...RULE_FILES.flatMap((file) => [
    `rm ${file}`,
    `sed 1d ${file} > new; mv new ${file}`,
    `echo '!*' >> ${file}`,
    `ln -sf x ${file}`,
  ]),
  ...['app', 'tests'].flatMap((folder) => [
    `echo '!*' > ${folder}/.gitignore`,
    `echo '!*' > ${folder}/.meshworkignore`,
    `git init -q ${folder}`,
    `mv ${folder} moved`,
    `rm -r ${folder}`,
  ]),
  'mv conf renamed',
  'touch mix.exs mix.lock',
  'echo vendor >> .gitignore; touch go.mod composer.json composer.lock',
  'git update-index --add --cacheinfo "160000,$(git rev-parse HEAD),big"',
  'touch id_rsa; git add -N id_rsa',
  'touch .env; ln .env twin; ln -s private/p link',
  'git add -Af; git commit -qm all',
  'git clean -fdx',
  'git stash -u',
  'git stash pop',
  'git checkout -f old',
  'git reset old',
];

function setUp(): { root: string; mesh: RoundTrips } {
  const root = join(temporaryFolder(), 'project');
  sh('/', `mkdir ${root}; cd ${root}; ${SET_UP}`);
  const mesh = new RoundTrips(temporaryFolder());
  mesh.secrets = { '.env': 'skip', 'conf/notes': 'skip' };
  return { root, mesh };
}

const LEAKS = 'grep -rl PRIVATE .; git cat-file --batch-all-objects --batch | grep -a PRIVATE';

async function expectNoLeak(commands: readonly string[]): Promise<void> {
  const { root, mesh } = setUp();
  for (const command of [...commands, ':']) {
    const { stdout } = await mesh.run(root, `${LEAKS}; { ${command}; } > /dev/null`, { ignored });
    expect(stdout, `withheld files before \`${command}\``).toBe('');
  }
}

describe('the next command gets no file that was withheld', () => {
  it.runIf(thorough)(
    'the next command gets no withheld file whatever commands do to the tree, the index and the ignore files',
    async () => {
      const command = fc
        .shuffledSubarray(DEEDS, { minLength: 1, maxLength: 6 })
        .map((deeds) => deeds.join('; '));
      const property = fc.property(fc.array(command, { minLength: 1, maxLength: 3 }), expectNoLeak);
      await fc.assert(property, { numRuns: sized(40, 5) });
    },
    600_000,
  );

  it.each(thorough ? someOf(DEEDS, 4) : DEEDS.slice(0, 1))(
    'the next command gets no withheld file after `%s`',
    (deed) => expectNoLeak([deed]),
  );
});

describe.runIf(thorough)('what exposes nothing comes home', () => {
  it.each([
    'echo more >> .gitignore; echo more >> .meshworkignore',
    'sort -r -o .gitignore .gitignore',
    "echo '!absent' >> .gitignore",
    'git init -q app/lib',
  ])('what exposes nothing comes home: %s', async (line) => {
    const { root, mesh } = setUp();
    const { changes } = (await mesh.run(root, line, { ignored })).applied;
    expect(changes.held_back).toEqual([]);
    expect(changes.returned).not.toEqual([]);
  });
});

it.runIf(thorough)(
  'a secret goes along, for its owner alone to read, once the user has decided so',
  async () => {
    const { root, mesh } = setUp();
    await mesh.run(root, ':', { ignored });
    sh(root, 'chmod 644 .env');
    mesh.secrets = { '.env': 'send' };
    const { stdout } = await mesh.run(root, 'cat .env; ls -l .env | cut -c-10', { ignored });
    expect(stdout).toBe('PRIVATE\n-rw-------\n');
    expect(sh(root, 'ls -l .env | cut -c-10').stdout).toBe('-rw-r--r--\n');
  },
);
