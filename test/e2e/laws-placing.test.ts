/**
 * How files are put in place: on any disk, never over an only copy, and as the kind of change that
 * was made.
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { folderOnOtherDisk } from '../fixtures/other-disk.ts';
import {
  LIVE,
  type Place,
  type PlayedProject,
  type ProjectFiles,
} from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';
import { STEP_MS_MAX } from '../fixtures/step-shell.ts';
import { treesFolderOf } from '../fixtures/tree-places.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();

const projectOnOtherDisk = (files: ProjectFiles): Promise<PlayedProject> =>
  mesh.project(files, join(folderOnOtherDisk(), 'project'));

/** By path, the text of each of these files here; null for one that is missing. */
const textsOf = (project: PlayedProject, paths: readonly string[]) =>
  Object.fromEntries(paths.map((path) => [path, project.text(path)]));

describe('a project on another file system than MESHWORK_HOME', () => {
  it('a project on another file system than MESHWORK_HOME gets every kind of change back, and `undo` takes them back', async () => {
    const p = await projectOnOtherDisk({
      '.gitignore': 'out/\n',
      a: 'a\n',
      b: 'b\n',
      gone: 'x\n',
      'out/o': 'o\n',
    });
    await p.run('n1', 'echo edited > a');
    expect(p.text('a')).toBe('edited\n');
    const { job_id: job } = await p.run(
      'n1',
      'perl -pi -e s/b/c/ b; rm gone; echo new > new; ln -sf b a; perl -pi -e s/o/p/ out/o',
    );
    await p.expectAsIfAllRanHere();
    await p.undo(job);
    expect(textsOf(p, ['a', 'b', 'gone', 'new'])).toEqual({
      a: 'edited\n',
      b: 'b\n',
      gone: 'x\n',
      new: null,
    });
    expect(await p.here.only('find . -name ".meshwork-*"')).toBe('');
  });

  it('a project on another file system than MESHWORK_HOME loses the folders that a command removes or replaces', async () => {
    const p = await projectOnOtherDisk({ 'gone/below/a': 'a\n', 'replaced/b': 'b\n' });
    await p.run('n1', 'rm -r gone replaced; echo file > replaced');
    expect(existsSync(join(p.root, 'gone'))).toBe(false);
    expect(p.text('replaced')).toBe('file\n');
    await p.expectAsIfAllRanHere();
  });
});

describe('the only copy of a file', () => {
  it('the only copy of a file is on the shelf before `--out` replaces it in a build folder', async () => {
    const p = await inProcess.project({ '.gitignore': 'out/\n' });
    const build = (result: string): string =>
      `mkdir -p out; printf "$MAGIC" > out/sim; echo ${result} > out/result`;
    await p.here.only(build('mine'));
    const { job_id: job } = await p.run('mac', build('theirs'), {
      sync: { outputs: ['out/result'] },
    });
    expect(p.text('out/result')).toBe('theirs\n');
    await p.undo(job);
    expect(p.text('out/result')).toBe('mine\n');
  });
});

/** A new file may get the number of the one that it replaces. */
const inodeOf = (folder: string, path: string): string => {
  const { ino, birthtimeNs } = statSync(join(folder, path), { bigint: true });
  return `${ino} ${birthtimeNs}`;
};

describe('a change arrives as the kind of change that it was', () => {
  const IN_PLACE = {
    longer: 'echo "a longer text than before" > longer',
    shorter: 'echo s > shorter',
    emptied: ': > emptied',
    appended: 'echo more >> appended',
    'out/product': 'echo new > out/product',
    large: 'printf X | dd of=large bs=1 seek=2000000 conv=notrunc status=none; seq 99999 >> large',
  };
  const REPLACED = {
    renamed: 'perl -pi -e s/old/new/ renamed',
    remade: 'rm remade; echo new > remade',
    locked: 'chmod u+w locked; echo new > locked; chmod u-w locked; cp locked l; mv -f l locked',
  };
  const PATHS = Object.keys({ ...IN_PLACE, ...REPLACED });
  const LINE = Object.values({ ...IN_PLACE, ...REPLACED }).join('; ');

  async function project(): Promise<PlayedProject> {
    const files = Object.fromEntries(PATHS.map((path) => [path, 'the old text\n']));
    const p = await inProcess.project({
      ...files,
      '.gitignore': 'out/\n',
      large: 'a line\n'.repeat(500_000),
    });
    for (const node of ['n1', 'n2'] as const) await p.run(node, 'true');
    return p;
  }

  /** @returns what tells the paths that still have their inodes */
  function watchInodes(folder: string): () => string[] {
    const before = new Map(PATHS.map((path) => [path, inodeOf(folder, path)]));
    return () => PATHS.filter((path) => inodeOf(folder, path) === before.get(path));
  }

  it('a change made here arrives on every node as the kind of change that it was', async () => {
    const p = await project();
    const watched = [watchInodes(p.treeOn('n1')), watchInodes(p.treeOn('n2'))];
    await p.here.line(LINE);
    await p.expectAlike();
    for (const kept of watched) expect(kept()).toEqual(Object.keys(IN_PLACE));
  });

  it("a node's change arrives here and on the next node as the kind that it was", async () => {
    const p = await project();
    const watched = [watchInodes(p.root), watchInodes(p.treeOn('n2'))];
    await p.run('n1', LINE);
    await p.expectAsIfAllRanHere();
    await p.expectAlike();
    for (const kept of watched) expect(kept()).toEqual(Object.keys(IN_PLACE));
  });

  it('`undo` takes a change of a source back as the kind that it was', async () => {
    const p = await project();
    const sources = () => p.stateOf(p.root, (path) => !path.startsWith('out'));
    const old = await sources();
    const watched = [watchInodes(p.root), watchInodes(p.treeOn('n2'))];
    const { job_id: job } = await p.run('n1', LINE);
    await p.settle();
    await p.undo(job);
    expect(await sources()).toEqual(old);
    for (const kept of watched) expect(kept()).toEqual(Object.keys(IN_PLACE));
  });

  it('no change is written through a hard link from outside', async () => {
    const p = await mesh.project({ linked: 'old\n' });
    await p.here.only('ln linked ../outside');
    await p.run('n1', 'true');
    await p.run('n1', 'echo new > linked');
    expect(textsOf(p, ['linked', '../outside'])).toEqual({
      linked: 'new\n',
      '../outside': 'old\n',
    });
  });

  it('a change of a program comes home although it runs here', async () => {
    const p = await mesh.project({});
    await p.here.only('cp "$(command -v sleep)" sleep');
    await p.run('n1', 'true');
    const pid = await p.here.only('./sleep 600 > /dev/null 2>&1 & echo $!');
    onTestFinished(() => void process.kill(Number(pid)));
    await p.run('n1', 'echo text > sleep');
    expect(p.text('sleep')).toBe('text\n');
  });

  /**
   * Starts a program in the background.
   * @returns what waits until it has printed a text
   */
  async function follow(place: Place, line: string): Promise<(text: string) => Promise<unknown>> {
    const [output, pid] = (await place.only(`f=$(mktemp); ${line} > $f 2>&1 & echo $f $!`))
      .trim()
      .split(' ');
    const printed = (): Promise<string> => place.only(`cat ${output}`);
    if (place.name === 'here') onTestFinished(() => void process.kill(Number(pid)));
    return (text) => expect.poll(printed).toContain(text);
  }

  it('`node --watch` there sees every save made here', async () => {
    const p = await mesh.project({ 'main.js': 'console.log("save 0")\n' });
    const printed = await follow(await p.start('n1'), `'${process.execPath}' --watch main.js`);
    for (const save of [1, 2, 3]) {
      await printed(`save ${save - 1}\nCompleted`);
      await p.here.only(`echo 'console.log("save ${save}")' > main.js`);
    }
    await printed('save 3');
  });

  it('`tail -f` goes on through rounds, in both directions', async () => {
    const p = await mesh.project({ 'events.jsonl': '0\n' });
    const places = [p.here, await p.start('n1', LIVE)];
    const tails = await Promise.all(places.map((place) => follow(place, 'tail -f events.jsonl')));
    let lines = '0\n';
    for (const [at, place] of [...places, ...places].entries()) {
      await place.only(`echo ${at + 1} >> events.jsonl`);
      lines += `${at + 1}\n`;
      for (const printed of tails) await printed(lines);
    }
  });
});

describe('a write in place that is cut off is taken back', () => {
  const FIRST_BYTES = 'first\n'.length;

  it.each([
    ['run.log', 'here'],
    ['run.log', 'n1'],
    ['data', 'here'],
    ['data', 'n1'],
  ] as const)(
    '%s ends up whole on both sides if the daemon %s is killed during a write in place',
    async (path, victim) => {
      const p = await mesh.project({ '.gitignore': '*.log\n', [path]: 'first\n' });
      await p.run('n1', 'true');
      const written = join(victim === 'here' ? p.root : p.treeOn('n1'), path);
      const line = `${path === 'data' ? 'echo FIRST > data; ' : ''}seq 4000000 >> ${path}`;
      if (victim === 'n1') await p.here.only(line);
      const { ended } = await p.submit('n1', victim === 'here' ? line : 'true');
      const over = Promise.allSettled([ended]);
      for (
        const untilMs = Date.now() + STEP_MS_MAX;
        statSync(written).size === FIRST_BYTES && Date.now() < untilMs;
      )
        await setImmediate();
      await mesh.restart(victim, 'killed');
      await over;
      await p.settle();
      const sum = `(echo ${path === 'data' ? 'FIRST' : 'first'}; seq 4000000) | cksum`;
      for (const folder of [p.root, p.treeOn('n1')])
        expect((await p.inFolder(folder, `cksum < ${path}`)).stdout).toBe(await p.here.only(sum));
      expect(
        p.results.flatMap(({ changes }) => [...changes.conflicts, ...changes.held_back]),
      ).toEqual([]);
    },
  );

  it.skipIf(lacks('mount namespaces'))(
    'a write in place is taken back when the disk fills',
    async () => {
      const small = (folder: string): string =>
        `mkdir -p ${folder} && mount -t tmpfs -o size=8m tmpfs ${folder}`;
      const trees = (root: string): string => treesFolderOf({ home: join(root, 'there') });
      const unshare = ['unshare', '--mount', '--propagation', 'private', 'sh', '-c'];
      const own = await TestMesh.start(['here', 'there'], {
        launcherOf: (root) => ({ there: [...unshare, `${small(trees(root))} && exec "$@"`, 'sh'] }),
      });
      onTestFinished(() => own.stop());
      const cwd = own.folder('project');
      const there = async (line: string) => {
        const { code, stdout } = await own
          .node('here')
          .run(['run', '--on', 'there', '--', line], { cwd });
        return { code, stdout: stdout.toString() };
      };
      const onItsDisk = (line: string): string =>
        execFileSync(
          'nsenter',
          [`--target=${own.node('there').pid}`, '--mount', 'sh', '-c', line],
          {
            encoding: 'utf8',
          },
        );
      const added = 'a line\n'.repeat(700_000);
      writeFileSync(join(cwd, '.meshworkignore'), '');
      for (const name of ['data', 'run.log']) writeFileSync(join(cwd, name), 'first\n');
      await there('true');

      // There is room for the new content once, but not twice. So a file is replaced instead.
      appendFileSync(join(cwd, 'data'), added);
      expect(await there("wc -c < data | tr -d ' '; rm data")).toEqual({
        code: 0,
        stdout: `${FIRST_BYTES + added.length}\n`,
      });

      appendFileSync(join(cwd, 'run.log'), added);
      expect(await there('true')).toEqual({ code: 125, stdout: '' });
      expect(onItsDisk(`cat ${trees(own.root)}/*/*/*/*/run.log | wc -c | tr -d ' '`)).toBe(
        `${FIRST_BYTES}\n`,
      );
      onItsDisk(`mount -o remount,size=50m ${trees(own.root)}`);
      expect(await there("wc -c < run.log | tr -d ' '")).toEqual({
        code: 0,
        stdout: `${FIRST_BYTES + added.length}\n`,
      });
      expect(readFileSync(join(cwd, 'run.log'), 'utf8') === `first\n${added}`).toBe(true);
    },
  );
});
