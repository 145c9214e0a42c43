/** The rules about times hold for a make that compares whole seconds, as Apple's does. */
import { describe, expect, it } from 'vitest';
import { applesMake, nextSecondBegins } from '../fixtures/apples-make.ts';
import { lacks } from '../fixtures/needs.ts';
import type { Place, PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess } from '../fixtures/rounds-mesh.ts';
import { BUILT, VERSIONED } from '../fixtures/small-projects.ts';

const inProcess = new RoundsInProcess();

/** `parser.c` is built, but not ignored. */
const GENERATED = {
  Makefile: 'app: parser.c\n\tcat parser.c > app\nparser.c: parser.y\n\tcat parser.y > parser.c\n',
  '.gitignore': 'app\n',
  'parser.y': 'old\n',
  'parser.c': 'old\n',
};

/** What make prints, which includes its warnings of times in the future, and then the product. */
const build = (place: Place, product = 'app'): Promise<string> =>
  place.only(`${applesMake()} -s 2>&1; cat ${product}`);

describe.skipIf(lacks('make', 'cc'))('a make of whole seconds', () => {
  async function editedDuringBuild(): Promise<PlayedProject> {
    const p = await inProcess.project(VERSIONED);
    const job = await p.start('n1');
    await p.here.only('echo 2 > version.c');
    await job.only("printf '1\\nmain\\n' > app");
    await job.end();
    return p;
  }

  it('a make of whole seconds misses an edit in the second of its build', async () => {
    const p = await inProcess.project(VERSIONED);
    await p.here.only('echo stale > app; touch -d 2020-01-01T00:00:00.1Z app');
    await p.here.only('touch -d 2020-01-01T00:00:00.2Z version.c main.c');
    expect(await build(p.here)).toBe('stale\n');
  });

  it('a make of whole seconds builds here what was edited during a build there', async () => {
    const p = await editedDuringBuild();
    expect(await build(p.here)).toBe('2\nmain\n');
  });

  it('a make of whole seconds builds only once what was edited during a build there', async () => {
    const p = await editedDuringBuild();
    await build(p.here);
    const job = await p.start('n1');
    expect(await job.only(`${applesMake()} 2>&1`)).toMatch(/^make: .app. is up to date.\n$/);
    await job.end();
  });

  it('a make of whole seconds builds an edit on a node that keeps its products', async () => {
    const p = await inProcess.project(BUILT);
    await nextSecondBegins();
    await p.run('mac', 'make -s');
    await p.here.only('echo edited > src/a.txt');
    const job = await p.start('mac');
    expect(await build(job, 'build/app')).toContain('edited');
    await job.end();
  });

  it('a make of whole seconds builds what `undo` has taken back', async () => {
    const p = await inProcess.project(VERSIONED);
    const { job_id: id } = await p.run('n1', 'echo 2 > version.c');
    await nextSecondBegins();
    await build(p.here);
    await p.undo(id);
    expect(await build(p.here)).toBe('1\nmain\n');
  });

  it('a make of whole seconds builds again what a cancelled job has built from a held source', async () => {
    const p = await inProcess.project(VERSIONED);
    await p.here.only('touch -t 202001010000 version.c main.c');
    await p.runCancelled('n1', 'echo half > version.c; make -s');
    expect(await build(p.here)).toBe('1\nmain\n');
  });

  it('a make of whole seconds generates a source again that was withdrawn from a cancelled job', async () => {
    const p = await inProcess.project(GENERATED);
    await p.here.only('touch -t 202001010000 parser.c; echo new > parser.y');
    await p.runCancelled('n1', 'make -s');
    expect(await build(p.here)).toBe('new\n');
  });
});
