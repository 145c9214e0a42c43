/**
 * What a command wrote and did not bring home has a name and a way home, and `--out` loses nothing
 * here.
 */
import { closeSync, existsSync, lstatSync, openSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { lacks } from '../fixtures/needs.ts';
import { BUILD as AS_BUILD, type PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();

const LINK_OUT = 'mkdir ../bigdisk; ln -s ../bigdisk results';
const WRITE_RESULT = 'mkdir -p results/run2; echo 42 > results/run2/score';
const BUILD = 'mkdir -p out; printf "$MAGIC" > out/program';
const writeKey = (word: string): string =>
  `printf -- '-----BEGIN PRIVATE KEY-----\\n${word}\\n' > server.key`;

const leftPaths = ({ changes }: RunObject): string[] => changes.left_there.map(({ path }) => path);
const isLink = (p: PlayedProject, path: string): boolean =>
  lstatSync(join(p.root, path)).isSymbolicLink();

/** Types the command that the notice about this path advises. */
async function followAdvice(p: PlayedProject, { notices }: RunObject, path: string): Promise<void> {
  const notice = notices.find((one) => one.startsWith(`${path} stays on `)) ?? '';
  const words = /`\S*meshwork (.+?)`/.exec(notice)?.[1];
  expect(words, `a command for ${path} in ${JSON.stringify(notices)}`).toBeDefined();
  await p.must(...(words ?? '').split(' '));
}

describe('what a command wrote and did not bring home', () => {
  describe.each([
    ['that leads out', {}],
    ['that .meshworkignore names', { '.meshworkignore': 'results\n' }],
  ])('a link %s', (kind, files) => {
    const writtenAndFetched = sharedRun(async () => {
      const p = await mesh.project(files);
      await p.here.only(LINK_OUT);
      const ran = await p.play('n1', WRITE_RESULT);
      await followAdvice(p, ran, 'results');
      // The advised command puts the node's name before that of the link.
      const fetched = { score: p.text('n1-results/run2/score'), isLinkKept: isLink(p, 'results') };
      return { ran, fetched, ranNext: await p.play('n1', 'true') };
    });

    it(`a file that stays there below a link ${kind} is reported with its reason`, async () => {
      const { ran } = await writtenAndFetched();
      expect(ran.changes.left_there).toEqual([{ path: 'results', files: 1, bytes: 3 }]);
      expect(ran.notices.join('\n')).toContain('results stays on n1, since it is a link here');
    });

    it(`the advised command brings a file below a link ${kind} home, beside the link`, async () => {
      expect((await writtenAndFetched()).fetched).toEqual({ score: '42\n', isLinkKept: true });
    });

    it(`a file below a link ${kind} is not reported again once it was fetched`, async () => {
      expect(leftPaths((await writtenAndFetched()).ranNext)).toEqual([]);
    });
  });

  it('a new key that --out matches only by a wildcard replaces the one here only by the advised command, with a way back', async () => {
    const p = await mesh.project({});
    await p.here.only(`${writeKey('old')}; chmod 600 server.key; echo old > server.crt`);
    const ran = await p.play('n1', `${writeKey('new')}; echo new > server.crt`, {
      sync: { outputs: ['server.*'] },
    });
    expect(leftPaths(ran)).toEqual(['server.key']);
    expect(p.text('server.crt')).toBe('new\n');
    expect(p.text('server.key')).toContain('old');
    await followAdvice(p, ran, 'server.key');
    expect(p.text('server.key')).toContain('new');
    expect(statSync(join(p.root, 'server.key')).mode & 0o777).toBe(0o600);
    await p.must('undo');
    expect(p.text('server.key')).toContain('old');
  });

  it('a file that --exclude has left there comes home by the command that its notice advises', async () => {
    const p = await mesh.project({});
    const options = { sync: { exclude: ['results'] } };
    const ran = await p.play('n1', WRITE_RESULT, options);
    expect(leftPaths(ran)).toEqual(['results']);
    expect(leftPaths(await p.play('n1', 'true', options))).toEqual([]);
    await followAdvice(p, ran, 'results');
    expect(p.text('results/run2/score')).toBe('42\n');
  });

  it('a file that did not come home is named if it lies where a work tree is here, or is a FIFO, but not if it is a cache', async () => {
    const p = await mesh.project({ '.gitignore': '__pycache__\n' });
    await p.here.only('git worktree add -q side');
    const ran = await p.play(
      'n1',
      'mkdir side __pycache__; echo 1 | tee side/a __pycache__/a.pyc; mkfifo pipe',
    );
    expect(leftPaths(ran)).toEqual(['side', 'pipe']);
    await followAdvice(p, ran, 'side');
    expect(p.text('n1-side/a')).toBe('1\n');
    expect(leftPaths(await p.play('n1', 'true'))).toEqual([]);
  });

  it('a file that did not come home is named although it was unpacked or moved there with old times', async () => {
    const p = await inProcess.project({
      '.gitignore': 'out\n',
      '.meshworkignore': 'kept\n',
      'set/a': 'a\n',
      b: '',
      c: '',
    });
    const ran = await p.play('mac', `${BUILD}; touch -t 200101010000 out/program`);
    expect(leftPaths(ran)).toEqual(['out']);
    expect(leftPaths(await p.play('mac', 'mkdir kept; mv set kept'))).toEqual(['kept']);
    expect(leftPaths(await p.play('mac', 'true'))).toEqual([]);
  });

  it('a key that a second command renews is the same on both sides after the advised command', async () => {
    const p = await mesh.project({});
    await p.play('n1', writeKey('first'));
    await followAdvice(p, await p.play('n1', writeKey('second')), 'server.key');
    const { stdout, notices } = await p.play('n1', 'cat server.key');
    expect(stdout).toContain('second');
    expect(p.text('server.key')).toEqual(stdout);
    expect(notices.join('\n')).not.toContain('changed here');
  });

  it('a file that did not come home is named if it lies in a folder that is too large to be searched whole', async () => {
    const p = await inProcess.project({ '.meshworkignore': 'data\nruns\n' });
    const onNode = async (line: string): Promise<RunObject> => (await p.submit('n1', line)).ended;
    // A search enters no further folder once it has visited 20,000 paths.
    await onNode('mkdir -p data/old/more data/new runs; cd data/old; seq 21000 | xargs touch');
    await p.nextStep();
    expect((await onNode('true')).notices.join('\n')).toContain(
      'data is left out, and too large to search',
    );
    expect(leftPaths(await onNode('echo 12 > data/new/a; echo 1 > runs/a'))).toEqual([
      'data',
      'runs',
    ]);
  });

  it('a file that did not come home is named if a program there still writes to it', async () => {
    const p = await mesh.project({ '.gitignore': 'state\n' });
    const job = await p.start('n1');
    await job.only('echo half > state');
    const writer = openSync(join(job.folder, 'state'), 'a');
    const ran = await job.end().finally(() => closeSync(writer));
    expect(leftPaths(ran)).toEqual(['state']);
    expect(p.text('state')).toBeNull();
    expect(ran.notices.join('\n')).toContain('state stays on n1 for now');
    await p.play('n1', 'true');
    expect(p.text('state')).toBe('half\n');
  });

  it('a script is refused for the files behind a link, and runs once `--exclude` names that', async () => {
    const p = await mesh.project({});
    await p.here.only(`${LINK_OUT}; echo 1 > results/rows; echo 'echo ran' > train.sh`);

    const refused = await p.cli('run', '--on', 'n1', '--', 'sh train.sh');
    const excluded = await p.cli('run', '--on', 'n1', '--exclude', 'results', '--', 'sh train.sh');

    expect(refused).toMatchObject({ code: 125, stdout: '' });
    expect(refused.stderr).toMatch(/--sync.*--exclude results/);
    expect(excluded).toMatchObject({ code: 0, stdout: 'ran\n' });
  });

  it('the notice of a file below a link that leads out does not advise --out', async () => {
    const p = await mesh.project({});
    await p.here.only(LINK_OUT);
    const { stderr } = await p.cli('run', '--on', 'n1', '--', WRITE_RESULT);
    expect(stderr).toContain('results stays on n1');
    expect(stderr).not.toContain('--out');
  });
});

describe.skipIf(lacks('views', 'mount namespaces'))('a folder that was made for the view', () => {
  const WRITE_SITE =
    'site=$(dirname "$PWD")/site; mkdir -p $site/docs; echo page > $site/docs/index.html';

  it('a build that writes beside the project fails, also if it only rewrites its files', async () => {
    const p = await mesh.project({});
    const incomplete = { code: 'incomplete', message: expect.stringContaining('../site') };
    expect((await p.play('n1', WRITE_SITE, AS_BUILD)).error).toMatchObject(incomplete);
    expect((await p.play('n1', WRITE_SITE, AS_BUILD)).error).toMatchObject(incomplete);
  });

  it('a script that writes beside the project is told, and no later build fails for it', async () => {
    const p = await mesh.project({});
    expect(await p.play('n1', WRITE_SITE)).toMatchObject({
      success: true,
      notices: expect.arrayContaining([expect.stringContaining('../site stays on n1')]),
    });
    const next = await p.play(
      'n1',
      'echo made > result; date > $(dirname "$PWD")/make.log',
      AS_BUILD,
    );
    expect(next.success).toBe(true);
  });
});

describe('--out', () => {
  it('--out is refused before anything runs if it names a path below a link that leads out', async () => {
    const p = await mesh.project({});
    await p.here.only(LINK_OUT);
    const ran = await p.cli(
      'run',
      '--on',
      'n1',
      '--out',
      'results/run2',
      '--',
      `echo ran; ${WRITE_RESULT}`,
    );
    expect(ran.code).toBe(125);
    expect(ran.stdout).toBe('');
    expect(isLink(p, 'results')).toBe(true);
    expect(ran.stderr).toMatch(/nothing ran:\n.*results is a link that leads out/);
  });

  it('--out leaves a link alone that only a wildcard leads to, and names what is below it', async () => {
    const p = await inProcess.project({});
    await p.here.only(LINK_OUT);
    await p.play('n1', WRITE_RESULT);
    const ran = await p.play('n1', 'true', { sync: { outputs: ['**/score'] } });
    expect(leftPaths(ran)).toEqual(['results']);
    expect(isLink(p, 'results')).toBe(true);
    expect(existsSync(join(p.root, '../bigdisk/run2'))).toBe(false);
  });

  it('--out brings a changed file of equal size and time', async () => {
    const p = await inProcess.project({ '.meshworkignore': 'dist\n' });
    const write = (word: string): string =>
      `mkdir -p dist; echo ${word} > dist/a; touch -t 200101010000 dist/a`;
    for (const word of ['one', 'two']) {
      await p.play('n1', write(word), { sync: { outputs: ['dist'] } });
      expect(p.text('dist/a')).toBe(`${word}\n`);
    }
  });

  it('--out brings a file that the command unpacked with an older time than the one here', async () => {
    const p = await inProcess.project({ '.meshworkignore': 'dist\n', 'dist/a': 'mine\n' });
    await p.play('n1', 'mkdir dist; echo theirs > dist/a; touch -t 200101010000 dist/a', {
      sync: { outputs: ['dist'] },
    });
    expect(p.text('dist/a')).toBe('theirs\n');
  });

  it.skipIf(lacks('views'))(
    '--out keeps a way back to a file that had come from a node',
    async () => {
      const p = await inProcess.project({ '.gitignore': 'out\n' });
      await p.play('n1', `${BUILD}; echo first > out/result`);
      const { job_id: job } = await p.play('mac', `${BUILD}; echo second > out/result`, {
        sync: { outputs: ['out'] },
      });
      expect(p.text('out/result')).toBe('second\n');
      await p.must('undo', job);
      expect(p.text('out/result')).toBe('first\n');
    },
  );
});

describe('a link here in the place of a folder there', () => {
  it('a link here in the place of a folder there is back after `undo` if the command itself replaced it, although git ignores both', async () => {
    const p = await inProcess.project({ '.gitignore': 'results\n', 'first/a': '' });
    await p.here.only('ln -s first results');
    const { job_id: job } = await p.play('n1', `rm results; ${WRITE_RESULT}`);
    expect(p.text('results/run2/score')).toBe('42\n');
    await p.must('undo', job);
    expect(isLink(p, 'results')).toBe(true);
  });

  it('a link here in the place of a folder there is neither replaced nor written through by `apply`', async () => {
    const p = await inProcess.project({});
    const { job_id: job } = await p.runCancelled('n1', WRITE_RESULT);
    await p.here.only(LINK_OUT);
    expect((await p.cli('apply', job)).code).not.toBe(0);
    expect(isLink(p, 'results')).toBe(true);
    expect(existsSync(join(p.root, '../bigdisk/run2'))).toBe(false);
  });
});

describe('a file that was sent before it was left out', () => {
  const OUTDATED = /data\/set.* changed here/;

  async function sentAndLeftOut(): Promise<PlayedProject> {
    const p = await inProcess.project({});
    await p.here.only('mkdir data; echo old | tee data/set data/other');
    await p.play('n1', 'true');
    await p.here.only('echo data > .meshworkignore');
    return p;
  }

  it.each([
    { what: 'has changed here', here: 'echo new > data/set', read: 'old\n', isNamed: true },
    { what: 'was only touched here', here: 'touch data/set', read: 'old\nold\n', isNamed: false },
    { what: 'was deleted here', here: 'rm data/set', read: 'old\nold\n', isNamed: true },
  ])(
    'a left-out file that $what leaves a command $read to read',
    async ({ here, read, isNamed }) => {
      const p = await sentAndLeftOut();
      await p.here.only(here);
      const { stdout, notices } = await p.play('n1', 'cat data/*');
      expect({ stdout, isNamed: OUTDATED.test(notices.join()) }).toEqual({ stdout: read, isNamed });
    },
  );

  it('a left-out file whose old copy was removed stays here, and can be sent anew', async () => {
    const p = await sentAndLeftOut();
    await p.here.only('echo new > data/set');
    await p.play('n1', 'true');
    await p.here.only('rm .meshworkignore');
    expect(await p.play('n1', 'cat data/set')).toMatchObject({ stdout: 'new\n', notices: [] });
  });

  it('a left-out file that a command has changed is named to each command until it is gone', async () => {
    const p = await sentAndLeftOut();
    await p.play('n1', 'echo one > data/set');
    await p.here.only('echo two > data/set');
    const removal = await p.play('n1', 'cat data/set; rm data/set');
    expect(removal).toMatchObject({ stdout: 'one\n', notices: [expect.stringMatching(OUTDATED)] });
    expect((await p.play('n1', 'true')).notices).toEqual([]);
  });

  it('the first command after a folder is no longer left out finds the changes of both sides in it', async () => {
    const p = await inProcess.project({ 'data/set': 'old\n' });
    await p.play('n1', 'true');
    await p.here.only('echo data > .meshworkignore');
    await p.play('n1', 'echo made > data/result');
    await p.here.only('echo new > data/set; rm .meshworkignore');
    const next = await p.play('n1', 'cat data/set data/result');
    expect(next).toMatchObject({ stdout: 'new\nmade\n', notices: [] });
    expect(p.text('data/result')).toBe('made\n');
  });

  it('a file that was sent before it was left out is not called old once --out has brought what a command made of it', async () => {
    const p = await inProcess.project({});
    await p.here.only('mkdir data; echo old > data/set');
    await p.play('n1', 'true');
    await p.here.only('echo data > .meshworkignore');
    await p.play('n1', 'echo made > data/set', { sync: { outputs: ['data'] } });
    expect((await p.play('n1', 'true')).notices.join('\n')).not.toMatch(OUTDATED);
  });
});
