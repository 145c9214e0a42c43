import { describe, expect, it } from 'vitest';
import { LIVE, type PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess } from '../fixtures/rounds-mesh.ts';

/** What a command takes away from the paths that travel is still to be had here. */
const inProcess = new RoundsInProcess();
const RESULT = 'result\n';
const BINARY = 'printf "$MAGIC%0100d" 0';

/** An earlier command has made `out/result`. */
async function withResult(): Promise<PlayedProject> {
  const p = await inProcess.project({
    '.gitignore': 'out\nbuild\nnode_modules\n__pycache__\n*.log\n',
    '.meshworkignore': 'archive\n',
    'docs/text': 'text\n',
    a: 'a\n',
    b: 'b\n',
    c: 'c\n',
  });
  await p.play('mac', 'mkdir out; echo result > out/result');
  return p;
}

describe('a move to a place that does not travel', () => {
  it.each([
    { place: 'a left-out folder', line: 'mkdir archive; mv out/result archive/old' },
    { place: 'a left-out folder, with its folder,', line: 'mkdir archive; mv out archive' },
    { place: 'an excluded folder', line: 'mkdir tmp; mv out/result tmp', exclude: ['tmp'] },
    { place: 'dependencies that stay', line: 'mkdir node_modules; mv out node_modules' },
    { place: 'a cache', line: 'mv out __pycache__' },
    { place: 'a build that stays', line: `mkdir build; ${BINARY} > build/app; mv out build` },
  ])('a result that is moved into $place stays here', async ({ line, exclude = [] }) => {
    const p = await withResult();
    const { changes } = await p.play('mac', line, { sync: { exclude } });
    expect(p.text('out/result')).toBe(RESULT);
    expect(changes).toMatchObject({ deleted: [], held_back: ['out/result'] });
  });

  it('a folder of sources that is moved away stays here, until `apply` deletes it', async () => {
    const p = await withResult();
    const { job_id: job } = await p.play('mac', 'mv docs archive');
    expect(p.text('docs/text')).toBe('text\n');
    await p.apply(job);
    expect(await p.here.only('ls')).toBe('a\nb\nc\nout\n');
  });

  it('a file with the size and time of one that was moved away is deleted', async () => {
    const p = await withResult();
    await p.here.only('touch -r a b');
    const { changes } = await p.play('mac', 'mkdir archive; mv b archive/old; rm a');
    expect(changes).toMatchObject({ deleted: ['a'], held_back: ['b'] });
  });

  it('a file of which an earlier command has left a copy there is deleted', async () => {
    const p = await withResult();
    await p.play('mac', `mkdir build; ${BINARY} > build/app; cp -p a build`);
    await p.play('mac', 'true');
    expect((await p.play('mac', 'rm a')).changes).toMatchObject({ deleted: ['a'], held_back: [] });
  });

  it.each(['rm a', 'mv a renamed'])(
    '`%s` is no move into the installed package that shares the file',
    async (line) => {
      const p = await withResult();
      await p.play('mac', 'mkdir -p node_modules/lib; ln a node_modules/lib');
      await p.play('mac', 'true');
      const { changes } = await p.play('mac', line);
      expect(changes).toMatchObject({ deleted: ['a'], held_back: [] });
    },
  );

  it('a file that a live job moves away again, after it was sent back, is deleted here', async () => {
    const p = await withResult();
    const job = await p.start('mac', LIVE);
    await job.only('mkdir archive; mv a archive');
    await job.round();
    await job.only('mv a archive');
    await job.end();
    expect(p.text('a')).toBeNull();
  });
});

describe('a product that a round deletes here', () => {
  it.each([
    { how: 'removed', line: 'rm -r out' },
    { how: 'copied and removed', line: 'mkdir archive; cp out/result archive; rm out/result' },
    { how: 'moved and changed', line: 'mv out archive; echo more >> archive/result' },
    { how: 'moved out of the tree', line: 'mv out/result "$KEEP"' },
  ])('`undo` brings back a result that was $how', async ({ line }) => {
    const p = await withResult();
    await p.play('mac', line);
    expect(p.text('out/result')).toBeNull();
    await p.must('undo');
    expect(p.text('out/result')).toBe(RESULT);
  });

  it('`undo` brings back a large result that lay beside a program', async () => {
    const p = await withResult();
    await p.play(
      'n1',
      `mkdir build; ${BINARY} > build/app; head -c 2000000 /dev/zero > build/model`,
    );
    const { job_id: job } = await p.play('n1', 'mv build/model "$KEEP"');
    await p.undo(job);
    expect(p.text('build/model')?.length).toBe(2_000_000);
  });
});

describe('a report that a part of a split run hands over', () => {
  const PART = { sync: { exclude: ['report.log'], handed_over: ['report.log'] } };

  it('a live job in the same tree does not bring the report of a part home', async () => {
    const p = await withResult();
    const live = await p.start('n1', LIVE);
    const part = await p.start('n1', PART);
    await part.only('echo there > report.log');
    await live.round();
    expect(p.text('report.log')).toBeNull();
    await part.only('rm report.log');
  });

  it('a part that takes its report out of the tree deletes none here', async () => {
    const p = await withResult();
    await p.here.only('echo here > report.log');
    const live = await p.start('n1', LIVE);
    await p.play('n1', 'echo there > report.log; rm report.log', PART);
    await live.end();
    expect(p.text('report.log')).toBe('here\n');
  });
});
