/** A build that ends with 0 leaves no older product here, whatever an editor does meanwhile. */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { diskClockMovedOn } from '../../fixtures/disk-clock.ts';
import { BUILD, type JobOptions } from '../../fixtures/played-project.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';
import { sharedRun } from '../../fixtures/shared-run.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const nodes = new RoundsInProcess();
const temporaryFolder = temporaryFolders();

const CHECK: JobOptions = { through: './check' };
const CARGO_RUN: JobOptions = { through: 'true || cargo run; eval "$LINE"' };
const FILES = {
  '.gitignore': 'build\ndist\n*.tsbuildinfo\n*.ini\n',
  'main.c': 'first\n',
  check: '#!/usr/bin/env bash\neval "$LINE"\n',
};
const SAVE = 'echo second > main.c';
const link = (text: string): string => `printf "$MAGIC ${text}" > build/app`;
const note = (who: string): string => `echo ${who} >> build/.ninja_log`;

/** A job that has linked the program and written a bundle, and has not ended yet. */
async function startBuilding(options: JobOptions) {
  const p = await nodes.project(FILES);
  await p.here.only('chmod +x check');
  await p.here.only(`mkdir build dist; ${link('old')}; ${note('old')}; echo old > dist/a.js`);
  const job = await p.start('n1', options);
  await job.only(`${link('new')}; ${note('job')}; echo new > dist/a.js`);
  return { p, job, program: () => p.text('build/app')?.split(' ').at(-1) };
}

async function buildBeside(lineHere: string, options = BUILD) {
  const { p, job, program } = await startBuilding(options);
  await p.here.only(lineHere);
  const result = await job.end();
  return { p, result, program: program() };
}

describe('a build folder', () => {
  it.each([
    { job: 'a build', options: BUILD, here: "a tool's state", line: note('editor') },
    { job: 'a check', options: CHECK, here: "a tool's state", line: note('editor') },
    { job: '`cargo run`', options: CARGO_RUN, here: 'a state', line: note('editor') },
    { job: 'a build', options: BUILD, here: 'the same program', line: link('of-editor') },
    { job: 'a build', options: BUILD, here: 'a source and a state', line: `${SAVE}; ${note('a')}` },
  ])('the program of $job arrives although an editor writes $here', async ({ options, line }) => {
    const { result, program } = await buildBeside(line, options);
    expect(program).toBe('new');
    expect(result).toMatchObject({ success: true, notices: [] });
  });

  it('what only an editor has written into a build folder stays beside the new program', async () => {
    const { p } = await buildBeside(`${note('editor')}; echo symbols > build/index`);
    expect(p.text('build/index')).toBe('symbols\n');
  });

  it('`undo` brings back what a build has replaced in a build folder', async () => {
    const { p, result } = await buildBeside(note('editor'));
    await p.undo(result.job_id);
    expect(p.text('build/.ninja_log')).toBe('old\neditor\n');
  });

  it('a source that was saved during a build becomes newer than what an editor has made of it', async () => {
    const { p } = await buildBeside(`${SAVE}; ${note('editor')}; echo symbols > build/index`);
    const timeOf = (path: string): number => statSync(join(p.root, path)).mtimeMs;
    expect(timeOf('main.c')).toBeGreaterThan(timeOf('build/index'));
  });

  it("a check on another node does not take a build's program back", async () => {
    const { p, job, program } = await startBuilding(BUILD);
    const check = await p.start('n2', CHECK);
    await job.end();
    await check.only(note('check'));
    await check.end();
    expect(program()).toBe('new');
  });

  it('a build waits until a program here has closed the state of its build folder', async () => {
    const { p, job, program } = await startBuilding(BUILD);
    await p.here.appendAndKeepOpen('build/.ninja_log', 'editor\n');
    const ending = job.end();
    await until('a round has brought what it can', () => p.text('dist/a.js') === 'new\n');
    await p.here.close('build/.ninja_log');
    expect(await ending).toMatchObject({ success: true, notices: [], changes: { held_back: [] } });
    expect(program()).toBe('new');
  });
});

describe('two jobs in one tree', () => {
  it("a command is not blamed for a build's lost program", async () => {
    const { p, job } = await startBuilding(BUILD);
    const other = await p.start('n1');
    await job.only(link('newer'));
    await p.here.only(`${SAVE}; ${link('of-newer-sources')}`);
    await job.end();
    expect((await other.end()).success).toBe(true);
  });

  it("a build does not wait for another job's build folder", async () => {
    const { p, job } = await startBuilding(BUILD);
    const other = await p.start('n1', BUILD);
    await other.appendAndKeepOpen('build/.ninja_log', 'other\n');
    await other.only(link('of-other'));
    expect((await job.end()).success).toBe(true);
    await other.end();
  });
});

describe('products that lose', () => {
  const rebuilt = sharedRun(async () => {
    const { result, program } = await buildBeside(`${SAVE}; ${link('of-newer-sources')}`);
    return { result, program };
  });

  it('a program that was built here from newer sources stays', async () => {
    expect((await rebuilt()).program).toBe('of-newer-sources');
  });

  it('a build whose program has lost is no success, and names what is on the shelf', async () => {
    const { success, error, job_id: job } = (await rebuilt()).result;
    expect(success).toBe(false);
    expect(error?.message).toMatch(
      new RegExp(`build on n1 is not here.* was saved.*apply ${job} build`),
    );
  });

  it('an unknown command whose build folder has lost is no success', async () => {
    const { result } = await buildBeside(note('editor'), {});
    expect(result.error?.code).toBe('incomplete');
  });

  it('a check whose build folder has lost has still passed', async () => {
    const { result } = await buildBeside(`${SAVE}; ${link('of-newer-sources')}`, CHECK);
    expect(result.success).toBe(true);
  });
});

describe('other ignored files', () => {
  const WATCHER = 'echo of-watcher > dist/a.js';

  it("a build's bundle replaces that of a watcher, as a conflict", async () => {
    const { p, result } = await buildBeside(WATCHER);
    expect(p.text('dist/a.js')).toBe('new\n');
    expect(result).toMatchObject({ success: true, changes: { conflicts: ['dist/a.js'] } });
  });

  it("a build is no success if a watcher's bundle of newer sources stays", async () => {
    const { p, result } = await buildBeside(`${SAVE}; ${WATCHER}`);
    expect(p.text('dist/a.js')).toBe('of-watcher\n');
    expect(result.success).toBe(false);
  });

  it("a build's record does not arrive without the bundle that it describes", async () => {
    const { p, job } = await startBuilding(BUILD);
    await job.only('echo built > a.tsbuildinfo');
    await p.here.only(`${SAVE}; ${WATCHER}`);
    await job.end();
    expect(p.text('a.tsbuildinfo')).toBeNull();
  });

  it.each([
    { file: 'an ignored file among the sources', path: 'local.ini', head: '' },
    { file: 'a database without a journal', path: 'dist/dev.db', head: 'SQLite format 3\\0' },
  ])('a build does not replace $file that was changed here', async ({ path, head }) => {
    const { p, job } = await startBuilding(BUILD);
    await job.only(`printf '${head}theirs' > ${path}`);
    await p.here.only(`printf '${head}mine' > ${path}`);
    await job.end();
    expect(p.text(path)).toMatch(/mine$/);
  });

  it.each([
    { job: 'a check', options: CHECK },
    { job: 'an unknown command', options: {} },
  ])('$job passes, and replaces no ignored file that was changed here', async ({ options }) => {
    const { p, result } = await buildBeside(WATCHER, options);
    expect(p.text('dist/a.js')).toBe('of-watcher\n');
    expect(result.success).toBe(true);
  });
});

describe('products beyond the limit for ignored files', () => {
  async function buildLargeBundleAfter(lineHere: string): Promise<string> {
    const root = temporaryFolder();
    sh(root, `git init -q .; echo dist > .gitignore; ${lineHere}`);
    // A node does not trust the hash of a file that was written just before it was sent, and would
    // take that file for rebuilt.
    await diskClockMovedOn(root);
    const options = { ignored: { bytesMax: 1000, filesMax: 10 }, isBuild: true };
    const build = 'mkdir -p dist; head -c 5000 /dev/zero > dist/a.js';
    await new RoundTrips(temporaryFolder()).run(root, build, options);
    return join(root, 'dist/a.js');
  }

  it('a build beyond the limit comes home if an older one is here', async () => {
    const bundle = await buildLargeBundleAfter('mkdir dist; echo old > dist/a.js');
    expect(statSync(bundle).size).toBe(5000);
  });

  it('a build beyond the limit stays on its node if no older one is here', async () => {
    expect(existsSync(await buildLargeBundleAfter('mkdir dist; touch dist/notes'))).toBe(false);
  });
});
