/** What the user does here while a job runs leaves the rest of the project alone. */
import { describe, expect, it } from 'vitest';
import { filesOf } from '../../fixtures/folder-state.ts';
import { lacks } from '../../fixtures/needs.ts';
import type { PlayedProject } from '../../fixtures/played-project.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';

const nodes = new RoundsInProcess();

const FILES = {
  Makefile: 'app: $(sort $(wildcard old/*.c src/*.c))\n\tcat $^ > app\n',
  '.gitignore': 'app\n*.log\n*.swp\n*~\n\\#*\n.#*\n',
  'old/a.c': 'a\n',
  'old/b.c': 'b\n',
  'old/c.c': 'c\n',
  'src/main.c': 'main\n',
  'src/main.y': 'main\n',
};
const OLD_TIMES = 'touch -t 202001010000 old/*; touch -t 202101010000 Makefile .gitignore src/*';

async function oldProject(): Promise<PlayedProject> {
  const p = await nodes.project(FILES);
  await p.here.only(OLD_TIMES);
  return p;
}

/** The sources that no longer have a time of OLD_TIMES. */
function redated(p: PlayedProject): string[] {
  const recentNs = BigInt(Date.parse('2022-01-01')) * 1_000_000n;
  const sources = [...filesOf(p.root)].filter(([path]) => /\.[cy]$|^Makefile$/.test(path));
  return sources.filter(([, { timeNs }]) => timeNs > recentNs).map(([path]) => path);
}

describe.each([
  { when: 'before a round', waits: true },
  { when: 'just before the end', waits: false },
])('an old file that goes during a build, $when', ({ waits }) => {
  async function during(line: string): Promise<PlayedProject> {
    const p = await oldProject();
    const job = await p.start('n1');
    await p.here.only(line);
    if (waits) await job.round();
    await job.only('echo stale > app');
    await job.end();
    return p;
  }

  it('is alone in getting a later time if it is renamed', async () => {
    expect(redated(await during('mv old/a.c old/z.c'))).toEqual(['old/z.c']);
  });

  it('gives one source beside it a later time if it is deleted', async () => {
    expect(redated(await during('rm old/a.c'))).toEqual([expect.stringMatching(/^old\//)]);
  });

  it.skipIf(lacks('make'))('is missing from the next build', async () => {
    const p = await during('rm old/a.c');
    expect(await p.here.only('make -s; cat app')).toBe('b\nc\nmain\n');
  });

  it('leaves an edit newer than the source that is generated from it', async () => {
    const p = await oldProject();
    await p.here.only('touch -t 202101010000 src/gone.c');
    const job = await p.start('n1');
    await p.here.only('echo edited > src/main.y');
    if (waits) await job.round();
    await p.here.only('rm src/gone.c');
    await job.only('echo stale > app');
    await job.end();
    expect(await p.here.only('find src/main.y -newer src/main.c')).toBe('src/main.y\n');
  });
});

describe("an editor's file", () => {
  it.each(['.main.c.swp', 'main.c~', '#main.c#'])(
    '%s gives a saved source no later time',
    async (name) => {
      const p = await oldProject();
      const job = await p.start('n1');
      await p.here.only(`echo saved > src/main.c; echo typed > 'src/${name}'`);
      const timeNs = () => filesOf(p.root).get('src/main.c')?.timeNs;
      const savedNs = timeNs();
      await job.round();
      await job.end();
      expect(timeNs()).toBe(savedNs);
    },
  );
});

describe('a source that a job has changed', () => {
  async function formattedAnd(line: string) {
    const p = await nodes.project(FILES);
    await p.here.only('echo draft > src/new.c');
    const job = await p.start('n1');
    await job.only('echo formatted > src/new.c');
    await p.here.only(line);
    return { p, result: await job.end() };
  }

  it.each(['rm src/new.c', 'mv src/new.c src/other.c', 'rm -r src', 'git stash -qu'])(
    'stays gone after `%s`',
    async (line) => {
      const { p, result } = await formattedAnd(line);
      expect(p.text('src/new.c')).toBeNull();
      expect(result.changes.conflicts).toEqual(['src/new.c']);
    },
  );

  it('fails the job as any lost conflict does if it is gone here', async () => {
    const { result } = await formattedAnd('rm src/new.c');
    const remedy = `apply ${result.job_id} src/new.c`;
    expect(result.error).toEqual({ code: 'incomplete', message: expect.stringContaining(remedy) });
  });

  it('comes by `apply` if it is gone here', async () => {
    const { p, result } = await formattedAnd('rm -r src');
    await p.apply(result.job_id, 'src/new.c');
    expect(p.text('src/new.c')).toBe('formatted\n');
  });

  it('comes back if another node has deleted it', async () => {
    const p = await nodes.project(FILES);
    const job = await p.start('n1');
    await job.only('echo formatted > old/a.c');
    await p.run('n2', 'rm old/a.c');
    expect(await job.end()).toMatchObject({ success: true, changes: { returned: ['old/a.c'] } });
  });

  it('stays gone if another node had deleted only an earlier file of that name', async () => {
    const p = await nodes.project(FILES);
    await p.run('n2', 'rm old/a.c');
    await p.here.only('git checkout -q old/a.c');
    const job = await p.start('n1');
    await job.only('echo formatted > old/a.c');
    await p.here.only('rm old/a.c');
    await job.end();
    expect(p.text('old/a.c')).toBeNull();
  });
});

it.each(['app', 'run.log'])(
  '%s comes back if a job has changed it, and it is deleted here',
  async (path) => {
    const p = await nodes.project(FILES);
    await p.run('n1', `echo first > ${path}`);
    const job = await p.start('n1');
    await job.only(`echo other > ${path}`);
    await p.here.only(`rm ${path}`);
    expect(await job.end()).toMatchObject({ success: true });
    expect(p.text(path)).toBe('other\n');
  },
);
