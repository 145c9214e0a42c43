/** What of a job's ignored files is here while it runs, and what follows if two runs choose one name. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { BUILD, type JobOptions, LIVE } from '../../fixtures/played-project.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';
import { until } from '../../fixtures/until.ts';

const nodes = new RoundsInProcess();

const CHECK: JobOptions = { through: './check' };
const FILES = {
  '.gitignore': 'logs\ntmp\nbuild\ntarget\nnode_modules\n__pycache__\n.cache\n',
  check: 'eval "$LINE"\n',
};

async function running(options: JobOptions = {}, before = 'true') {
  const p = await nodes.project(FILES);
  await p.here.only(`chmod +x check; ${before}`);
  const job = await p.start('n1', options);
  const isHere = (path: string): boolean => existsSync(join(p.root, path));
  return { p, job, isHere };
}

describe('a new ignored folder of a running script', () => {
  it('appears here without its files', async () => {
    const { p, job } = await running();
    await job.only('mkdir -p logs/version_0; echo half > logs/version_0/model');
    await job.round();
    expect(readdirSync(join(p.root, 'logs/version_0'))).toEqual([]);
  });

  it('is not listed in the result beside its files', async () => {
    const { job } = await running();
    await job.only('mkdir -p logs/version_0');
    await job.round();
    await job.only('echo weights > logs/version_0/model');
    expect((await job.end()).changes.returned).not.toContain('logs/version_0');
  });

  it('goes again while the script runs', async () => {
    const { job, isHere } = await running();
    await job.only('mkdir -p tmp/lock');
    await job.round();
    await job.only('rm -r tmp');
    await job.round();
    expect(isHere('tmp')).toBe(false);
  });

  it.each(['end', 'cancel'] as const)('goes if it is removed just before the %s', async (stop) => {
    const { job, isHere } = await running();
    await job.only('mkdir -p tmp/work; echo a > tmp/work/a');
    await job.round();
    await job.only('rm -r tmp');
    await job[stop]();
    expect(isHere('tmp')).toBe(false);
  });

  it('stays there if it is of a tool, has its own ignore rules, or is one of very many', async () => {
    const { job, isHere } = await running();
    const folders = ['node_modules', '__pycache__', '.cache', 'target', 'own', 'tmp'];
    // One move shows each folder whole, whenever a round looks.
    await job.only(`mkdir -p .cache/new; cd .cache/new; mkdir -p ${folders.join(' ')} own/logs tmp/{1..300}
      echo '*' > own/.gitignore; mv own tmp node_modules __pycache__ target ../..`);
    await job.round();
    expect(folders.filter(isHere)).toEqual([]);
  });

  it('arrives as a rename if it is one', async () => {
    const { p, job } = await running({}, 'mkdir -p logs/last; echo a > logs/last/a');
    const { ino } = statSync(join(p.root, 'logs/last'));
    await job.only('mv logs/last logs/old');
    await job.round();
    await job.end();
    expect(statSync(join(p.root, 'logs/old')).ino).toBe(ino);
  });

  it('gets its repository if it is a clone', async () => {
    const { p, job } = await running();
    await job.only('git clone -q . tmp/clone');
    await job.round();
    await job.end();
    expect(await p.here.only('test -d tmp/clone/.git; git -C tmp/clone status -s')).toBe('');
  });
});

it("a running script's removal of an ignored folder with files waits for its end", async () => {
  const { p, job } = await running({}, 'mkdir -p logs/old; echo a > logs/old/a');
  await job.only('rm -r logs');
  await job.round();
  expect(p.text('logs/old/a')).toBe('a\n');
});

it('a new ignored folder of a check waits for its end, since the check may run again here', async () => {
  const { job, isHere } = await running(CHECK);
  await job.only('mkdir logs');
  await job.round();
  expect(isHere('logs')).toBe(false);
});

describe('an ignored file that both sides have made with different contents', () => {
  const MODEL = 'logs/version_0/model';
  const write = (path: string, text: string): string =>
    `mkdir -p "$(dirname ${path})"; echo ${text} > ${path}`;

  async function madeOnBothSides(path: string, options?: JobOptions, before?: string) {
    const { p, job } = await running(options, before);
    await job.only(write(path, 'there'));
    await p.here.only(write(path, 'here'));
    return job.end();
  }

  it('fails a script, which names the way to its version', async () => {
    const { error, job_id: job } = await madeOnBothSides(MODEL);
    const remedy = `apply ${job} ${MODEL}`;
    expect(error).toEqual({ code: 'incomplete', message: expect.stringContaining(remedy) });
  });

  it("fails a script that displaces another node's version", async () => {
    const { p, job: first } = await running();
    const second = await p.start('n2');
    for (const job of [first, second]) await job.only(write(MODEL, job.name));
    await first.end();
    expect((await second.end()).error?.code).toBe('incomplete');
  });

  it.each([
    { what: 'a check', path: MODEL, options: CHECK },
    { what: 'a build', path: MODEL, options: BUILD },
    { what: 'a live job', path: MODEL, options: LIVE },
    { what: 'a script, if it is a log', path: 'logs/run.log' },
    { what: 'a script, if it is a cache', path: 'tmp/cache/index' },
    { what: 'a script, if it is not new', path: MODEL, before: write(MODEL, 'old') },
  ])('does not fail $what', async ({ path, options, before }) => {
    expect((await madeOnBothSides(path, options, before)).error).toBeUndefined();
  });
});

describe('an ignored file that a job keeps open', () => {
  const EVENTS = 'logs/events.out';

  it('grows here in place up to the end of a live job', async () => {
    const { p, job } = await running(LIVE);
    await job.shell.inside(String.raw`mkdir logs; exec 9>> ${EVENTS}; printf '\0a' >&9`);
    await job.round();
    const { ino } = statSync(join(p.root, EVENTS));
    await job.shell.inside(String.raw`printf '\0b' >&9`);
    await job.round();
    expect(p.text(EVENTS)).toBe('\0a\0b');

    await job.shell.inside(String.raw`printf '\0c' >&9; exec 9>&-`);
    await job.end();
    expect(p.text(EVENTS)).toBe('\0a\0b\0c');
    expect(statSync(join(p.root, EVENTS)).ino).toBe(ino);
  });

  it('arrives although a live job never pauses in writing it', async () => {
    const { job, isHere } = await running(LIVE);
    const writer = `while [ ! -e stop ]; do printf a; sleep 0.001; done >> ${EVENTS}`;
    await job.shell.inside(`mkdir logs; { ${writer} & }`);
    await until('the file is here', () => isHere(EVENTS));
    await job.only('touch stop');
  });

  it('keeps its old content here while a live job writes it anew', async () => {
    const { p, job } = await running(LIVE, `mkdir logs; echo old > ${EVENTS}`);
    await job.shell.inside(`exec 9> ${EVENTS}; printf 'half of the new' >&9`);
    await job.round();
    expect(p.text(EVENTS)).toBe('old\n');
  });

  it('stays there if it lies in a build folder', async () => {
    const { job, isHere } = await running(LIVE);
    await job.only('mkdir build; printf "$MAGIC" > build/app');
    await job.appendAndKeepOpen('build/library', 'half');
    await job.round();
    expect(isHere('build/library')).toBe(false);
  });

  it('stays there if the job is not live, although another command has a round', async () => {
    const { p, job, isHere } = await running();
    await job.appendAndKeepOpen(EVENTS, 'half');
    await p.run('n1', 'true');
    expect(isHere(EVENTS)).toBe(false);
  });
});
