import { execFileSync, spawn } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import * as fc from 'fast-check';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { makeWouldSeeEdits } from '../../fixtures/apples-make.ts';
import { diskClockMovedOn } from '../../fixtures/disk-clock.ts';
import { lacks, lacksByteNames } from '../../fixtures/needs.ts';
import { touchAt } from '../../fixtures/portable-lines.ts';
import { COMMAND_ENV, RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { sized, someOf, thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/** A project from one folder to another and back: the same commands here and there. */
const temporaryFolder = temporaryFolders();

const hasByteNames = !lacksByteNames();
const ODD_LETTER = Buffer.from('é', hasByteNames ? 'latin1' : 'utf8');

function newProject({ hasLargeFile = false } = {}): string {
  const root = temporaryFolder();
  const put = (path: string, content: string, mode = 0o644): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
    chmodSync(join(root, path), mode);
  };
  put('a.c', 'int main(void) { return 0; }\n');
  put('src/b.txt', 'b\n');
  put('src/deep/c.txt', 'c\n');
  put('run.sh', '#!/bin/sh\necho run\n', 0o755);
  put('.gitignore', 'build/\n*.o\n');
  put('build/old.bin', 'a product of this side\n');
  put('edited.txt', 'committed\n');
  put('new\nline.txt', 'n\n');
  if (hasLargeFile)
    put('big.bin', Array.from({ length: 400_000 }, (_, index) => String(index)).join('\n'));
  execFileSync(
    '/bin/sh',
    ['-c', 'ln -s src/b.txt link && git init -q -b main . && git add -A && git commit -qm first'],
    { cwd: root, env: COMMAND_ENV },
  );
  writeFileSync(Buffer.concat([Buffer.from(`${root}/caf`), ODD_LETTER]), 'latin1\n');
  put('edited.txt', 'uncommitted\n');
  put('untracked.txt', 'u\n');
  return root;
}

const timeNsOf = (root: string, path: string): bigint =>
  statSync(join(root, path), { bigint: true }).mtimeNs;

const COMMANDS = [
  'cat edited.txt untracked.txt; git status --porcelain -z; git describe --always --dirty; ls src *.c',
  'echo changed > a.c; rm src/b.txt; mkdir -p x/y; echo n > x/y/z; chmod 700 run.sh; exit 3',
  'rm -r src; mkdir src; ln -s ../a.c src/l; ln -sfn a.c link',
  'mv edited.txt renamed.txt; mv src moved; echo more >> moved/deep/c.txt',
  'rm link; mkdir link; echo f > link/f; rm -r src/deep; echo file > src/deep',
  'for i in 1 2 3; do echo $i > gen$i; done; echo >> big.bin; rm caf*',
  'mkdir -p build; echo product > build/out.bin; echo o > a.o; echo kept > kept.txt',
  'mkdir empty; rm -r src/deep; : > nothing; chmod 444 a.c',
  `printf x > "new\nline.txt"; printf y > "$(printf "b${hasByteNames ? '\\377' : 'ÿ'}d")"; sh ./run.sh`,
  'git stash -q; cat edited.txt; git stash pop -q; git status --porcelain',
];

describe('a command that ran there', () => {
  it.runIf(thorough).each(someOf(COMMANDS, 5))(
    'a command that ran there leaves the same tree, output and exit code as here: %j',
    async (line) => {
      const here = newProject({ hasLargeFile: line.includes('big.bin') });
      const there = temporaryFolder();
      execFileSync('cp', ['-a', `${here}/.`, there]);
      const local = sh(here, line);
      const trip = await new RoundTrips(temporaryFolder()).run(there, line);
      expect({ status: trip.status, stdout: trip.stdout }).toEqual(local);
      expect(trip.applied.changes.conflicts).toEqual([]);
      const expected = seenIn(here);
      // Ignored products stay there.
      for (const path of ['build/out.bin', 'a.o'])
        if (!existsSync(join(there, path))) delete expected[path];
      expect(seenIn(there)).toEqual(expected);
      expect(sh(there, 'git status --porcelain -z').stdout).toEqual(
        sh(here, 'git status --porcelain -z -- . :!build').stdout,
      );
    },
  );

  it
    .runIf(thorough)
    .each(
      someOf(
        [
          ...COMMANDS,
          'mkdir -p build/deep/er; echo 1 > build/deep/er/f; rm build/old.bin',
          'rm build/old.bin; mkdir build/old.bin; echo f > build/old.bin/f',
          'rm -r build; echo file > build; rm -r src; echo file > src',
          'mv build/old.bin build/new.bin; mkdir build/empty; ln -s new.bin build/link',
          'rm -r build; mkdir build',
        ],
        5,
      ),
    )('a command that ran there leaves ignored files, too, as it does here: %j', async (line) => {
    const here = newProject({ hasLargeFile: line.includes('big.bin') });
    const there = temporaryFolder();
    execFileSync('cp', ['-a', `${here}/.`, there]);
    const local = sh(here, line);
    const ignored = { bytesMax: 1e8, filesMax: 1000 };
    const { status, stdout, applied } = await new RoundTrips(temporaryFolder()).run(there, line, {
      ignored,
    });
    expect({ status, stdout }).toEqual(local);
    expect(applied.changes.conflicts).toEqual([]);
    expect(seenIn(there)).toEqual(seenIn(here));
  });

  it.runIf(thorough)(
    'a command that ran there leaves a link that leads out only on the shelf',
    async () => {
      const root = newProject();
      const mesh = new RoundTrips(temporaryFolder());
      const ignored = { bytesMax: 1e8, filesMax: 1000 };
      const made = await mesh.run(root, 'ln -s /srv/data build/data', { ignored });
      expect(made.applied.changes).toMatchObject({ returned: [], held_back: ['build/data'] });
      expect(sh(made.tree, 'ls build').stdout).toBe('old.bin\n');
      await mesh.take(root, 'apply', made.job);
      expect(sh(root, 'readlink build/data').stdout).toBe('/srv/data\n');
    },
  );

  it.runIf(thorough)(
    'a command that ran there brings a commit home at once, through git',
    async () => {
      const root = newProject();
      const { applied } = await new RoundTrips(temporaryFolder()).run(
        root,
        'git add -A && git commit -qm second && git tag v1',
      );
      expect(applied.changes).toMatchObject({ returned: ['.git'], conflicts: [], held_back: [] });
      expect(sh(root, 'git log --format=%s').stdout).toBe('second\nfirst\n');
      expect(
        sh(root, 'git fsck --strict && git describe --tags && git status --porcelain').stdout,
      ).toBe('v1\n');
    },
  );

  it.runIf(thorough)(
    'a command that ran there has changes that count as agreed for the next ones, until somebody edits them here',
    async () => {
      const root = newProject({ hasLargeFile: true });
      const mesh = new RoundTrips(temporaryFolder());
      const first = await mesh.run(root, 'echo 1 > made; date > stamp');
      expect(first.applied.changes.returned).toEqual(['made', 'stamp']);
      const second = await mesh.run(root, 'echo 2 > made; cat stamp > stamp2');
      expect(second.applied.changes).toMatchObject({ returned: ['made', 'stamp2'], conflicts: [] });
      expect(second.sentBytes).toBeLessThan(2000);
      const third = await mesh.run(root, 'echo 3 > made', {
        meanwhile: () => writeFileSync(join(root, 'made'), 'mine'),
      });
      expect(third.applied.changes).toMatchObject({ returned: [], conflicts: ['made'] });
      expect(readFileSync(join(root, 'made'), 'utf8')).toBe('mine');
      expect((await mesh.run(root, 'cat made')).stdout).toBe('mine');
    },
  );

  it.runIf(thorough)(
    'a command that ran there brings products that were asked for, again and again',
    async () => {
      const root = newProject();
      const homes = temporaryFolder();
      const mesh = new RoundTrips(homes);
      await diskClockMovedOn(root, homes);
      // One right after the other: what one brought is not taken for what somebody changed since the
      // next one's scan.
      for (const round of ['1', '2', '3', '4', '5']) {
        const trip = await mesh.run(root, `mkdir -p build; echo ${round} > build/old.bin`, {
          outputs: ['build/**'],
        });
        expect(trip.applied.changes).toMatchObject({ returned: ['build/old.bin'], conflicts: [] });
        expect(readFileSync(join(root, 'build/old.bin'), 'utf8')).toBe(`${round}\n`);
      }
    },
  );

  it.runIf(thorough)('a command that ran there works on hard links as it would here', async () => {
    const root = newProject();
    const mesh = new RoundTrips(temporaryFolder());
    const ignored = { bytesMax: 1e8, filesMax: 1000 };
    sh(root, 'ln a.c same.c && ln a.c last.c && ln build/old.bin build/same.bin');
    const one = await mesh.run(
      root,
      'echo 1 > a.c; echo 2 > build/same.bin; cat same.c build/old.bin',
      { ignored },
    );
    expect(one.stdout).toBe('1\n2\n');
    expect(sh(root, 'echo 3 >> last.c; cat a.c same.c build/old.bin').stdout).toBe(
      '1\n3\n1\n3\n2\n',
    );
    const parted = await mesh.run(
      root,
      'cat a.c; rm a.c; echo 4 > a.c; echo 5 > same.c; ln run.sh too.sh',
      {
        ignored,
      },
    );
    expect(parted).toMatchObject({ stdout: '1\n3\n', applied: { changes: { conflicts: [] } } });
    expect(sh(root, 'echo 6 > too.sh; echo 7 >> same.c; cat a.c last.c run.sh').stdout).toBe(
      '4\n5\n7\n6\n',
    );
  });

  it.runIf(thorough)(
    'a log that grows here without a pause goes along with each command, and makes no conflict',
    async () => {
      const root = newProject();
      const mesh = new RoundTrips(temporaryFolder());
      const writer = spawn('/bin/sh', ['-c', 'while :; do echo line; done >> server.log'], {
        cwd: root,
        stdio: 'ignore',
      });
      try {
        await expect.poll(() => statSync(join(root, 'server.log')).size).toBeGreaterThan(0);
        for (let round = 0; round < 5; round++) {
          const trip = await mesh.run(root, 'head -n 1 server.log; echo made > made');
          expect(trip).toMatchObject({ stdout: 'line\n', status: 0 });
          expect(trip.applied.changes.conflicts).toEqual([]);
        }
      } finally {
        writer.kill('SIGKILL');
      }
    },
  );

  it.runIf(thorough)(
    'an output that an earlier job has made comes home only while no newer one lies here',
    async () => {
      const root = newProject();
      const homes = temporaryFolder();
      const mesh = new RoundTrips(homes);
      await diskClockMovedOn(root, homes);
      await mesh.run(root, 'mkdir -p build; echo 1 > build/old.bin', { outputs: ['build/**'] });
      await diskClockMovedOn(root, homes);
      writeFileSync(join(root, 'build/old.bin'), 'made here');
      const made = await mesh.run(root, 'echo own > build/own', { outputs: ['build/**'] });
      expect(made.applied).toMatchObject({ changes: { returned: ['build/own'], conflicts: [] } });
      expect(readFileSync(join(root, 'build/old.bin'), 'utf8')).toBe('made here');
      await diskClockMovedOn(root, homes);
      const asked = await mesh.run(root, 'true', { outputs: ['build/**'] });
      expect(asked.applied).toMatchObject({
        changes: { returned: [], conflicts: [] },
        notices: [expect.stringContaining('build/old.bin is as new here')],
      });
      rmSync(join(root, 'build/old.bin'));
      const again = await mesh.run(root, 'true', { outputs: ['build/**'] });
      expect(again.applied.changes).toMatchObject({ returned: ['build/old.bin'] });
      expect(readFileSync(join(root, 'build/old.bin'), 'utf8')).toBe('1\n');
    },
  );

  it('a command that ran there leaves times as a command set them, also in the future', async () => {
    const root = newProject();
    const line = `echo > a.o; ${touchAt(4_000_000_000_250)} a.o; echo > old; ${touchAt(1_000_500)} old`;
    await new RoundTrips(temporaryFolder()).run(root, line, {
      ignored: { bytesMax: 1000, filesMax: 10 },
    });
    expect(statSync(join(root, 'a.o')).mtimeMs).toBe(4_000_000_000_250);
    expect(statSync(join(root, 'old')).mtimeMs).toBe(1_000_500);
  });

  it.runIf(thorough)(
    'an ignored file keeps its own version on each side while those here are over the budget',
    async () => {
      const root = newProject();
      const mesh = new RoundTrips(temporaryFolder());
      const ignored = { bytesMax: 1000, filesMax: 10 };
      await mesh.run(root, 'echo there > a.o', { ignored });
      sh(root, 'echo here > a.o; head -c 5000 /dev/zero > large.o');
      expect((await mesh.run(root, 'cat *.o', { ignored })).stdout).toBe('there\n');
      expect(sh(root, 'cat a.o').stdout).toBe('here\n');
    },
  );

  it.skipIf(!thorough || lacks('make'))(
    'a command that ran there lets make build only what was touched since',
    async () => {
      const root = temporaryFolder();
      writeFileSync(join(root, 'Makefile'), 'all: a.o b.o\n%.o: %.c\n\t@echo CC $<; cp $< $@\n');
      writeFileSync(join(root, '.gitignore'), '*.o\n');
      for (const name of ['a.c', 'b.c']) writeFileSync(join(root, name), name);
      sh(root, 'git init -q . && git add -A && git commit -qm x');
      const mesh = new RoundTrips(temporaryFolder());
      expect((await mesh.run(root, 'make')).stdout).toBe('CC a.c\nCC b.c\n');
      expect((await mesh.run(root, 'make')).stdout).toMatch(/Nothing to be done|up to date/);
      await makeWouldSeeEdits();
      sh(root, 'touch a.c');
      expect((await mesh.run(root, 'make')).stdout).toBe('CC a.c\n');
    },
  );
});

/**
 * What a job, or somebody at the keyboard, does to a tree; paths are few, so that kinds change into
 * each other.
 */
const PATHS = ['a', 'b', 'd/a', 'd/b', 'd/e/f', 'b/x', 'a/y/z', 'l', 'n\nl', 'ü'];
const anyPath = fc.constantFrom(...PATHS);
const quoted = (text: string): string => `'${text}'`;
const above = (path: string): string =>
  path.includes('/') ? path.slice(0, path.lastIndexOf('/')) : '.';
const ready = (path: string): string => `mkdir -p ${quoted(above(path))} 2>/dev/null`;
const anyStep = fc.oneof(
  fc
    .tuple(anyPath, fc.nat(3))
    .map(([path, content]) => `${ready(path)}; echo ${content} > ${quoted(path)}`),
  fc.tuple(anyPath, fc.nat(3)).map(([path, content]) => `echo ${content} >> ${quoted(path)}`),
  anyPath.map((path) => `rm -rf ${quoted(path)}`),
  anyPath.map((path) => `rm -rf ${quoted(path.split('/')[0] ?? path)}`),
  fc.tuple(anyPath, anyPath).map(([from, to]) => `${ready(to)}; mv ${quoted(from)} ${quoted(to)}`),
  fc
    .tuple(anyPath, fc.constantFrom('644', '755', '600'))
    .map(([path, mode]) => `[ -f ${quoted(path)} ] && chmod ${mode} ${quoted(path)}`),
  anyPath.map((path) => `rm -rf ${quoted(path)}; mkdir -p ${quoted(path)}`),
  anyPath.map(
    (path) => `[ -d ${quoted(path)} ] || { ${ready(path)}; ln -sfn ./b ${quoted(path)}; }`,
  ),
  anyPath.map((path) => `[ -f ${quoted(path)} ] && touch ${quoted(path)}`),
);
const anyScript = fc
  .array(anyStep, { maxLength: 6 })
  .map((steps) => ['exec 2>/dev/null', ...steps, 'true'].join('\n'));
const REPOSITORY = 'git init -q .; echo 1 > a; git add a; git commit -qm x';
const anyRound = fc.record({
  edits: anyScript,
  job: anyScript,
  node: fc.constantFrom('one', 'two'),
});

describe.runIf(thorough)('any commands, one after the other, with edits in between', () => {
  it.each([
    ['a repository', REPOSITORY, undefined],
    ['a plain folder', 'echo > .meshworkignore', undefined],
    [
      'a repository with ignored files',
      `printf 'd/\\nb\\n' > .gitignore; ${REPOSITORY}`,
      { bytesMax: 1e6, filesMax: 1000 },
    ],
  ])(
    'any commands with edits in between leave the same trees as here, in %s',
    async (_, setUp, ignored) => {
      await fc.assert(
        fc.property(fc.array(anyRound, { minLength: 1, maxLength: 4 }), async (rounds) => {
          const here = temporaryFolder();
          const there = temporaryFolder();
          const mesh = new RoundTrips(temporaryFolder());
          for (const root of [here, there]) sh(root, setUp);
          for (const { edits, job, node } of rounds) {
            for (const root of [here, there]) sh(root, edits);
            sh(here, job);
            const trip = await mesh.run(there, job, {
              node,
              ...(ignored === undefined ? {} : { ignored }),
            });
            expect(trip.applied.changes.conflicts).toEqual([]);
            expect(seenIn(there)).toEqual(seenIn(here));
          }
        }),
        { numRuns: sized(12, 4) },
      );
    },
  );

  it.each(['touch big.bin', 'mv big.bin moved.bin'])(
    'a round does not send a large file again after `%s` here',
    async (line) => {
      const here = newProject({ hasLargeFile: true });
      const trips = new RoundTrips(temporaryFolder());
      await trips.run(here, 'true');
      sh(here, line);
      const sum = 'git hash-object *.bin';
      const trip = await trips.run(here, sum);
      expect(trip.stdout).toBe(sh(here, sum).stdout);
      expect(trip.sentBytes).toBeLessThan(10_000);
    },
  );

  it('a round does not send there again what was made there, be it small or large', async () => {
    const here = newProject({ hasLargeFile: true });
    const trips = new RoundTrips(temporaryFolder());
    await trips.run(here, 'true');
    const made =
      'head -c 100000 /dev/urandom > small; head -c 5000000 /dev/urandom > large; printf x >> big.bin';
    expect((await trips.run(here, made)).applied.changes.returned).toEqual([
      'big.bin',
      'large',
      'small',
    ]);
    const sum = 'git hash-object small large big.bin';
    const trip = await trips.run(here, sum);
    expect(trip.stdout).toBe(sh(here, sum).stdout);
    expect(trip.sentBytes).toBeLessThan(10_000);
    // The other way of sending: what changed goes along unasked, where it did not come from there.
    await trips.run(here, 'true');
    await trips.run(here, 'head -c 100000 /dev/urandom > small');
    expect((await trips.run(here, 'true')).sentBytes).toBeLessThan(10_000);
  });
});

it('what a command changes comes home, although another one in its tree is interrupted meanwhile', async () => {
  const root = newProject();
  const mesh = new RoundTrips(temporaryFolder());
  const more = { ignored: { bytesMax: 1e8, filesMax: 1000 } };
  const whole = await mesh.begin(root, more);
  const interrupted = await mesh.begin(root, more);
  sh(whole.tree, 'echo x > fa; rm edited.txt; echo more >> a.c; echo o > build/new');
  const applied = await interrupted.end({ isInterrupted: true });
  expect(applied.notices).toEqual([expect.stringContaining('while others ran')]);
  await whole.end();
  expect(applied.changes).toMatchObject({
    returned: ['a.c', 'build/new', 'fa'],
    deleted: ['edited.txt'],
    conflicts: [],
  });
  expect(sh(root, 'cat fa edited.txt; tail -1 a.c').stdout).toBe('x\nmore\n');
});

it.runIf(thorough)(
  'a file that only its user changed stays as it is here, although it has a later time there',
  async () => {
    const root = newProject();
    const mesh = new RoundTrips(temporaryFolder());
    const more = { ignored: { bytesMax: 1e8, filesMax: 1000 } };
    const first = await mesh.begin(root, more);
    sh(root, 'echo new > n; echo 2 > edited.txt');
    await diskClockMovedOn(root);
    sh(first.tree, 'echo p > p');
    const second = await mesh.begin(root, more);
    sh(root, 'rm n; echo 3 > edited.txt');
    const applied = await first.end();
    expect(applied.changes.conflicts).toEqual([]);
    await second.end();
    expect(sh(root, 'ls n; cat p edited.txt').stdout).toBe('p\n3\n');
  },
);

it('an edit here during a build there is newer than its product, also if the build made the same bytes again', async () => {
  const root = newProject();
  sh(root, 'mkdir -p build; echo made > build/app');
  const trip = await new RoundTrips(temporaryFolder()).run(
    root,
    'sleep .01; echo made > build/app',
    {
      ignored: { bytesMax: 1e8, filesMax: 1000 },
      meanwhile: () => sh(root, `echo edited > a.c; ${touchAt(Date.now() - 60_000)} a.c`),
    },
  );
  expect(trip.applied.changes.conflicts).toEqual([]);
  expect(timeNsOf(root, 'a.c')).toBeGreaterThan(timeNsOf(root, 'build/app'));
});

it.runIf(thorough)(
  'after a command there, git here still sees an edit that kept the size and came right after a commit',
  async () => {
    const root = newProject();
    sh(root, 'git add -A; git commit -qm all; echo EDITED > untracked.txt; echo v > untracked.txt');
    await new RoundTrips(temporaryFolder()).run(root, 'sleep .01; echo x > x', {
      ignored: { bytesMax: 1e8, filesMax: 1000 },
    });
    expect(sh(root, 'git status --porcelain').stdout).toBe(' M untracked.txt\n?? x\n');
  },
);

it.runIf(thorough)(
  'what a command does to files that were made here since another one began comes home, whichever ends first',
  async () => {
    const root = newProject();
    const mesh = new RoundTrips(temporaryFolder());
    const more = { ignored: { bytesMax: 1e8, filesMax: 1000 } };
    const first = await mesh.begin(root, more);
    sh(root, 'echo x > f; echo x > g; echo 2 > edited.txt');
    const second = await mesh.begin(root, more);
    sh(second.tree, 'rm f; echo y >> g; echo 3 >> edited.txt');
    expect((await first.end()).changes.conflicts).toEqual([]);
    await second.end();
    expect(sh(root, 'ls f; cat g edited.txt').stdout).toBe('x\ny\n2\n3\n');
  },
);

describe.runIf(thorough)('edits here between the starts of two commands there', () => {
  async function editBetweenStarts() {
    const root = newProject();
    const mesh = new RoundTrips(temporaryFolder());
    const more = { ignored: { bytesMax: 1e8, filesMax: 1000 } };
    const first = await mesh.begin(root, more);
    sh(first.tree, 'echo there > edited.txt');
    sh(root, 'echo edited > a.c; rm edited.txt');
    const second = await mesh.begin(root, more);
    await diskClockMovedOn(root);
    sh(first.tree, 'mkdir -p build; echo old > build/app');
    await first.end();
    await second.end();

    return {
      sourceNs: timeNsOf(root, 'a.c'),
      productNs: timeNsOf(root, 'build/app'),
      textOfDeleted: sh(root, 'cat edited.txt').stdout,
    };
  }
  let played: ReturnType<typeof editBetweenStarts> | undefined;
  const outcome = () => (played ??= editBetweenStarts());

  it('an edit here between two commands there is newer than what the first one builds', async () => {
    const { sourceNs, productNs } = await outcome();
    expect(sourceNs).toBeGreaterThan(productNs);
  });

  it('a deletion here between two commands beats a change there', async () => {
    expect(await outcome()).toMatchObject({ textOfDeleted: '' });
  });
});
