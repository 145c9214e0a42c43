/** Products are never lost to a unit or a bound, and a tool's record of them is never older than they are. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { RoundsMesh } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsMesh(['n1', 'n2', 'mac', 'apart']);

const LARGE_BYTES = 70_000_000;
const WRITE_LARGE = `head -c ${LARGE_BYTES} /dev/zero > out/result.dat`;
const WITH_PROGRAM = 'mkdir out; printf "$MAGIC" > out/program';

describe('a folder that holds a program', () => {
  it('gets the results of all items of a map over two nodes', async () => {
    const p = await mesh.project({ '.gitignore': 'build\n' });
    await p.here.only('mkdir build; cp /bin/echo build/sim');
    const items = Array.from({ length: 12 }, (_, at) => String(at + 1));
    await p.must('map', '--need', 'label:kind=alike', '--', 'build/sim {} > build/r{}.txt', ':::', ...items);
    expect(items.map((item) => p.text(`build/r${item}.txt`))).toEqual(items.map((item) => `${item}\n`));
  });

  it('gets what two nodes wrote into it at once', async () => {
    const p = await mesh.project({ '.gitignore': 'out\n' });
    await p.here.line(WITH_PROGRAM);
    const jobs = [await p.start('n1'), await p.start('n2')];
    for (const job of jobs) await job.line(`echo ${job.name} > out/${job.name}.txt`);
    for (const job of jobs) await job.end();
    await p.expectOneFolder();
  });

  it('gets a large result while notes are saved in it here', async () => {
    const p = await mesh.project({ '.gitignore': 'out\n' });
    await p.here.only(WITH_PROGRAM);
    const job = await p.start('n1');
    await job.only(WRITE_LARGE);
    await p.here.only('echo mine > out/notes.txt');
    expect((await job.end()).changes.conflicts).toEqual([]);
    expect([p.text('out/notes.txt'), statSync(join(p.root, 'out/result.dat')).size]).toEqual(['mine\n', LARGE_BYTES]);
  });

  it('stays whole if both sides built the program, and `apply` brings the other with its large result', async () => {
    const p = await mesh.project({ '.gitignore': 'out\n' });
    await p.here.only(WITH_PROGRAM);
    const job = await p.start('n1');
    await job.only(`echo there >> out/program; ${WRITE_LARGE}`);
    await p.here.only('echo here >> out/program');
    expect((await job.end()).changes.conflicts).toEqual(['out']);
    expect(await p.here.only('ls out')).toBe('program\n');
    await p.must('apply', job.id, 'out');
    expect(statSync(join(p.root, 'out/result.dat')).size).toBe(LARGE_BYTES);
  });
});
