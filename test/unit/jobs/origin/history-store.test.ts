import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../src/util/ids.ts';
import { silentLogger, type LogFields } from '../../../../src/util/log.ts';
import { HistoryStore } from '../../../../src/jobs/origin/history/history-store.ts';
import type { JobRecord } from '../../../../src/protocol/jobs/job-record.ts';
import type { Command, JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { durationKeysOf } from '../../../../src/jobs/rules/history/command-key.ts';
import { candidate } from '../rules/scheduling/nodes.ts';
import { ProjectLocator } from '../../../../src/jobs/origin/history/project-locator.ts';

const folder = temporaryFolders();
const SELF = 'a'.repeat(52) as NodeId;
const OTHER = 'b'.repeat(52) as NodeId;
const line = (text: string): Command => ({ kind: 'line', line: text });
const HAD_INPUT = true;
const HAD_NO_INPUT = false;

function logTo(lines: string[]) {
  const warn = (message: string, fields?: LogFields): void =>
    void lines.push(`${message} ${String(fields?.['error'])}`);
  return { ...silentLogger, warn };
}

describe('the history of durations', () => {
  const LOGIN = line('login --password hunter2');

  /** The file of a history that knows one run of `LOGIN`, in the project `/p`. */
  async function storedHistory(): Promise<string> {
    const path = join(folder(), 'history.json');
    const store = new HistoryStore(path, SELF, silentLogger);
    store.record('/p', LOGIN, SELF, 12.5);
    await store.close();
    return path;
  }

  it('the history of durations is there again after a restart, project by project', async () => {
    const again = new HistoryStore(await storedHistory(), SELF, silentLogger);
    expect(again.estimate('/p', LOGIN)).toBe(12.5);
    expect(again.estimate('/q', LOGIN)).toBeNull();
    await again.close();
  });

  it('the history of durations is readable by its owner alone', async () => {
    expect(statSync(await storedHistory()).mode & 0o777).toBe(0o600);
  });

  it('the history of durations stores no word of a command', async () => {
    expect(readFileSync(await storedHistory(), 'utf8')).not.toContain('hunter2');
  });

  it('the history of durations remembers how much memory a command took, beside a file of the first release', async () => {
    const path = join(folder(), 'history.json');
    writeFileSync(
      path,
      JSON.stringify({ version: 1, ids: [SELF], nodes: [], runs: [['0'.repeat(16), [0, 5]]] }),
    );
    const lines: string[] = [];
    const store = new HistoryStore(path, SELF, logTo(lines));
    const spec = { cwd: '/p', command: line('make'), terminal: null } as JobSpec;
    const record = {
      reason: 'exited',
      return_code: 1,
      duration_ms: 9,
      memory_peak_bytes: 6e9,
    } as JobRecord;
    store.onFinished(record, spec, HAD_NO_INPUT);
    await store.close();
    const again = new HistoryStore(path, SELF, logTo(lines));
    expect(again.memoryOf('/p', line('make'))).toBe(6e9);
    expect(again.memoryOf('/p', line('ls'))).toBeNull();
    expect(readFileSync(path, 'utf8')).toContain(`["${'0'.repeat(16)}",[0,5]]`);
    expect(lines).toEqual([]);
  });

  it.each([
    '',
    '{',
    '[]',
    '{"version":2}',
    '\0\0\0',
    '{"version":1,"ids":[],"nodes":[],"runs":[["zz",[0,1]]]}',
  ])('the history of durations that reads %j begins anew and says so', async (content) => {
    const path = join(folder(), 'history.json');
    writeFileSync(path, content);
    const lines: string[] = [];
    const store = new HistoryStore(path, SELF, logTo(lines));
    expect(lines).toEqual([expect.stringContaining('cannot be used and begins anew')]);
    store.record('/p', line('make'), SELF, 1);
    await store.close();
    expect(new HistoryStore(path, SELF, silentLogger).estimate('/p', line('make'))).toBe(1);
  });

  it('the history of durations goes on in memory where it cannot be written, with one warning', async () => {
    const inside = folder();
    const path = join(inside, 'gone', 'history.json');
    mkdirSync(join(inside, 'gone'));
    const lines: string[] = [];
    const store = new HistoryStore(path, SELF, logTo(lines));
    rmSync(join(inside, 'gone'), { recursive: true });
    for (const seconds of [1, 2]) {
      store.record('/p', line('make'), SELF, seconds);
      await store.close();
    }
    expect(lines).toEqual([expect.stringContaining('cannot be written')]);
    expect(store.estimate('/p', line('make'))).toBe(1.5);
  });

  const NODES = [
    candidate('here', { node: { id: SELF, isSelf: true } }),
    candidate('other', { node: { id: OTHER } }),
  ];
  const jobOf = (text: string) =>
    ({ command: line(text), cwd: { path: '/p' }, placement: { jobClass: 'heavy' } }) as const;

  it('the history of durations keeps the speeds of nodes over a restart', async () => {
    const path = join(folder(), 'history.json');
    const store = new HistoryStore(path, SELF, silentLogger);
    for (let n = 0; n < 9; n += 1) {
      store.record('/p', line('make'), SELF, 5);
      store.record('/p', line('make'), OTHER, 20);
    }
    await store.close();

    const again = new HistoryStore(path, SELF, silentLogger);
    expect(again.of(jobOf('make new'), NODES).coreSlownessOf(OTHER).factor).toBeCloseTo(4, 1);
  });

  it('the history of durations takes over what 1.4.0 has learned of a node', async () => {
    const path = join(folder(), 'history.json');
    const nodes = [
      { node: SELF, comparisons: [-1, -1, -1] },
      { node: OTHER, comparisons: [1, 1, 3] },
    ];
    const { exact } = durationKeysOf({ id: '/p', root: '/p', prefix: '' }, line('make'));
    writeFileSync(
      path,
      JSON.stringify({ version: 1, ids: [OTHER], nodes, runs: [[exact, [0, 40]]] }),
    );

    const store = new HistoryStore(path, SELF, silentLogger);
    expect(await store.estimates('/p', ['make', 'never'])).toEqual([expect.closeTo(10, 5), null]);
  });

  const MAKE = { cwd: '/p', command: line('make'), terminal: null } as JobSpec;
  const PASSED = {
    reason: 'exited',
    return_code: 0,
    executed_on_id: SELF,
    duration_ms: 3000,
  } as JobRecord;

  it.each([
    { run: 'has failed', facts: { return_code: 1 } },
    { run: 'has timed out', facts: { reason: 'timeout' } },
    { run: 'had no node', facts: { executed_on_id: null } },
    { run: 'took no time', facts: { duration_ms: 0 } },
  ])('the history of durations does not count a run that $run', ({ facts }) => {
    const store = new HistoryStore(join(folder(), 'history.json'), SELF, silentLogger);
    store.onFinished({ ...PASSED, ...facts } as JobRecord, MAKE, HAD_NO_INPUT);
    expect(store.estimate('/p', MAKE.command)).toBeNull();
  });

  it('the history of durations counts a run at a terminal only if it had no input', () => {
    const store = new HistoryStore(join(folder(), 'history.json'), SELF, silentLogger);
    const atTerminal = { ...MAKE, terminal: { columns: 80, rows: 24 } };
    store.onFinished(PASSED, atTerminal, HAD_INPUT);
    expect(store.estimate('/p', MAKE.command)).toBeNull();
    store.onFinished(PASSED, atTerminal, HAD_NO_INPUT);
    expect(store.estimate('/p', MAKE.command)).toBe(3);
  });
});

describe('the project of a directory', () => {
  /** The place of a directory in a folder with projects of every kind. */
  async function locate(directory: string) {
    const top = folder();
    writeTree(top, {
      'main/.git/HEAD': '',
      'main/sub/a/x': '',
      'linked/.git': `gitdir: ${top}/main/.git/worktrees/linked\n`,
      'linked/sub/x': '',
      'module/.git': 'gitdir: ../main/.git/modules/module\n',
      'marked/.meshwork.toml': '',
      'plain/deep/x': '',
    });
    return { top, place: await new ProjectLocator().load(join(top, directory)) };
  }

  it.each([
    {
      project: 'its work tree',
      directory: 'main/sub/a',
      id: 'main',
      root: 'main',
      prefix: 'sub/a',
    },
    {
      project: 'the main work tree',
      directory: 'linked/sub',
      id: 'main',
      root: 'linked',
      prefix: 'sub',
    },
    { project: 'its submodule', directory: 'module', id: 'module', root: 'module', prefix: '' },
    { project: 'its marked folder', directory: 'marked', id: 'marked', root: 'marked', prefix: '' },
    {
      project: 'itself',
      directory: 'plain/deep',
      id: 'plain/deep',
      root: 'plain/deep',
      prefix: '',
    },
  ])(
    'the project of the directory $directory is $project',
    async ({ directory, id, root, prefix }) => {
      const { top, place } = await locate(directory);
      expect(place).toEqual({ id: join(top, id), root: join(top, root), prefix });
    },
  );

  it('the root directory is its own project', async () => {
    expect(await new ProjectLocator().load('/')).toEqual({ id: '/', root: '/', prefix: '' });
  });
});
