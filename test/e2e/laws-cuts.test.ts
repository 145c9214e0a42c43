/**
 * What was placed is known after any cut, and a home that was restored from a backup changes
 * nothing unasked.
 */
import { cpSync, lstatSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { isAlive } from '../fixtures/nodes.ts';
import { alsoForDaemon } from '../fixtures/daemon-options.ts';
import { until } from '../fixtures/until.ts';
import { LIVE, type PlayedProject } from '../fixtures/played-project.ts';
import { insertSecondLine } from '../fixtures/portable-lines.ts';
import { RoundsMesh } from '../fixtures/rounds-mesh.ts';

type Name = 'here' | 'n1';

const mesh = new RoundsMesh(['n1'], {
  NODE_OPTIONS: alsoForDaemon(
    `--require="${join(import.meta.dirname, '../fixtures/dies-after-placing.cjs')}"`,
  ),
});

const wordsOf = (text: string | null): string | null => text?.trim().replaceAll('\n', ' ') ?? null;

/**
 * The node's daemon is killed straight after `cause` has made it give the file that text, or remove
 * it.
 */
async function diesAt(
  name: Name,
  path: string,
  text: string | null,
  cause: () => Promise<unknown>,
): Promise<void> {
  const node = mesh.node(name);
  const { pid } = node;
  writeFileSync(join(node.home, 'dies-when'), JSON.stringify({ path, text }));
  await cause();
  await until(`the daemon ${name} has died`, () => pid === null || !isAlive(pid));
}

/**
 * Runs a command that does nothing.
 * @returns all that it was told
 */
async function nextCommand(p: PlayedProject): Promise<string> {
  const { code, stderr } = await p.cli('run', '--on', 'n1', '--', 'true');
  expect(code, stderr).toBe(0);
  return stderr;
}

describe('the daemon here is killed straight after it placed a file', () => {
  it.each([
    {
      what: 'a new file is edited',
      job: 'seq 5 > f.txt',
      user: 'perl -pi -e s/2/two/ f.txt',
      result: '1 two 3 4 5',
    },
    { what: 'a new file is deleted', job: 'seq 5 > f.txt', user: 'rm f.txt', result: null },
    {
      what: 'a change is reverted',
      old: '1\n',
      job: 'seq 5 > t; mv t f.txt',
      user: 'echo 1 > f.txt',
      result: '1',
    },
  ])(
    'nothing is lost or doubled if the daemon here is killed straight after it placed a file: $what',
    async ({ old, job: line, user, result }) => {
      const p = await mesh.project(old === undefined ? {} : { 'f.txt': old });
      const job = await p.start('n1', LIVE);
      await diesAt('here', join(p.root, 'f.txt'), '1\n2\n3\n4\n5\n', () => job.only(line));
      await p.here.only(user);
      await mesh.start('here');
      await job.round();
      expect(wordsOf(p.text('f.txt'))).toEqual(result);
      expect(wordsOf(job.text('f.txt'))).toEqual(result);
      await p.must('cancel', job.id);
      await nextCommand(p);
      expect((await p.cli('apply', job.id)).stderr).not.toContain('conflict');
      expect(wordsOf(p.text('f.txt'))).toBe(result);
    },
  );

  it('a second `apply` doubles no merged line after the daemon was killed during the first', async () => {
    const p = await mesh.project({ f: 'one\n' });
    const { job_id: job } = await p.runCancelled('n1', 'echo there >> f');
    await p.here.only('echo here >> f');
    await diesAt('here', join(p.root, 'f'), 'one\nhere\nthere\n', () => p.cli('apply', job));
    await mesh.start('here');
    await p.must('apply', job);
    expect(wordsOf(p.text('f'))).toBe('one here there');
    await p.must('undo', job);
    expect(wordsOf(p.text('f'))).toBe('one here');
  });
});

describe('the peer is killed straight after it placed a line that was appended here', () => {
  it('an appended line stays once, below one that the job inserts, if the peer is killed straight after placing it', async () => {
    const p = await mesh.project({ f: 'one\n' });
    const job = await p.start('n1', LIVE);
    await diesAt('n1', join(job.folder, 'f'), 'one\nhere\n', () => p.here.only('echo here >> f'));
    await job.only(insertSecondLine('there', 'f'));
    await mesh.start('n1');
    const { changes } = await job.end();
    expect(wordsOf(p.text('f'))).toBe('one there here');
    expect([...changes.held_back, ...changes.conflicts]).toEqual([]);
  });
});

describe('MESHWORK_HOME is restored from a backup that was made during a live job', () => {
  /**
   * Copies a node's home, or a part of it. Its daemon stays frozen until `mesh.mend`.
   * @returns what restores the copy, once the daemon is down
   */
  function backUp(name: Name, part = ''): () => void {
    const folder = join(mesh.node(name).home, part);
    const backup = `${mesh.node(name).home}.backup`;
    const options = { recursive: true, preserveTimestamps: true, verbatimSymlinks: true };
    mesh.freeze(name);
    cpSync(folder, backup, { ...options, filter: (path) => !lstatSync(path).isSocket() });
    onTestFinished(() => rmSync(backup, { recursive: true }));
    return () => {
      rmSync(folder, { recursive: true });
      cpSync(backup, folder, options);
    };
  }

  it('after the home here is restored from a backup, what differs in the tree waits for the `apply` that a notice names', async () => {
    const p = await mesh.project({ list: 'one\n', edited: 'old\n' });
    const job = await p.start('n1', LIVE);
    await job.round();
    const restore = backUp('here');
    await mesh.mend();
    await job.only('echo there >> list; echo new > edited; echo made > made');
    await job.round();
    await job.end();
    await mesh.node('here').down();
    await p.here.only(`${insertSecondLine('here', 'list')}; echo old > edited; rm made`);
    restore();
    await mesh.start('here');
    const said = await nextCommand(p);
    const texts = () => ({
      list: wordsOf(p.text('list')),
      edited: wordsOf(p.text('edited')),
      made: wordsOf(p.text('made')),
    });
    expect(texts()).toEqual({ list: 'one here there', edited: 'old', made: null });
    expect(said).toMatch(/restored from a backup.*edited, list, made/);
    await p.expectAlike();
    // The backup knows the job as running, and its daemon first waits for the job's client.
    await p.cli('wait', job.id);
    await p.must('apply', /apply (\w+)/.exec(said)?.[1] ?? '');
    expect(texts()).toEqual({ list: 'one there', edited: 'new', made: 'made' });
    await p.run('n1', 'echo again > edited');
    expect(p.text('edited')).toBe('again\n');
  });

  it("a deleted file does not return after the peer's home is restored from a backup", async () => {
    const p = await mesh.project({ edited: 'old\n' });
    const job = await p.start('n1', LIVE);
    await job.only('echo made > made');
    await job.round();
    const restore = backUp('n1', 'workspaces');
    await mesh.mend();
    await p.here.only('rm made; echo new > edited');
    await job.round();
    await job.end();
    await mesh.node('n1').down();
    restore();
    await mesh.start('n1');
    expect(await nextCommand(p)).toMatch(/restored from a backup.*edited, made/);
    expect(p.text('made')).toBeNull();
    expect(p.text('edited')).toBe('new\n');
    await p.expectAlike();
  });
});
