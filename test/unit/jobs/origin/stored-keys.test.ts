// The keys of commands lie on users' disks. The source of 1.6.0 has written the files in STORED, its
// history by the steps of `learn`. Don't write them anew with a later one.
import { cpSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { workFormOf } from '../../../../src/commands/rules/work-form.ts';
import { HistoryStore } from '../../../../src/jobs/origin/history/history-store.ts';
import { TrackStore } from '../../../../src/jobs/origin/history/track-store.ts';
import { MIB, type NodeId, silentLogger } from '../../../../src/util/index.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';
import { trackedLine } from '../../../fixtures/tracked-lines.ts';

const STORED = 'test/fixtures/jobs-of-1.6.0';
const DESK = 'a'.repeat(52) as NodeId;
const TOWER = 'b'.repeat(52) as NodeId;
const LOCKFILES = '0123456789abcdef';
const cwd = '/p';

const folder = temporaryFolders();

function specOf(line: string) {
  const spec = lineSpec(line, { cwd });
  const walk = walkCommand(spec.command);
  const form = workFormOf(walk, defaultClassLists, { cwd, resolve });
  return { ...spec, form };
}

function storesIn(jobs: string) {
  const history = new HistoryStore(join(jobs, 'history.json'), DESK, silentLogger);
  const node = fakeNode({
    home: { jobs },
    config: { jobs: { second_try: true } },
    log: silentLogger,
    self: () => DESK,
    factsOfNode: () => ({ tools: { go: '1.22' } }),
  });
  const projects = { hashOfLockfiles: async () => LOCKFILES };
  return { history, track: new TrackStore({ ...node, history, projects }) };
}

async function learn(jobs: string): Promise<void> {
  const { history } = storesIn(jobs);
  const passed = jobRecord({
    reason: 'exited',
    return_code: 0,
    executed_on_id: DESK,
    duration_ms: 30_000,
    memory_peak_bytes: 512 * MIB,
  });
  for (const line of ['./shard 1', './shard 2', './shard 3', 'pytest tests/a.py --log /tmp/a'])
    history.onFinished(passed, specOf(line), false);

  const named = specOf('./test.sh unit');
  history.recordWork(cwd, named.command, 60, 1, named.form);
  history.recordWork(cwd, specOf('./simulate').command, 60, 1);

  await history.close();
}

function openStored() {
  const jobs = folder();
  cpSync(STORED, jobs, { recursive: true });
  return storesIn(jobs);
}

const hashesIn = (path: string) => new Set(readFileSync(path, 'utf8').match(/"[0-9a-f]{16}"/g));

it('history.json gets the keys that 1.6.0 gave it', async () => {
  const jobs = folder();
  await learn(jobs);
  expect([...hashesIn(join(jobs, 'history.json'))]).toEqual(
    expect.arrayContaining([...hashesIn(join(STORED, 'history.json'))]),
  );
});

it.each([
  { line: 'pytest tests/b.py', seconds: null },
  { line: 'pytest "tests/a.py" --log /tmp/b', seconds: 30 },
  { line: './shard 4', seconds: 30 },
])('by the history of 1.6.0, $line takes $seconds s', ({ line, seconds }) => {
  expect(openStored().history.estimate(cwd, specOf(line).command)).toBe(seconds);
});

it('the history of 1.6.0 knows the time of a line of the same kind', () => {
  const { command } = specOf('pytest tests/b.py --log /tmp/a | tail');
  const job = { command, cwd: { path: cwd }, placement: { jobClass: 'heavy' } } as const;
  expect(openStored().history.of(job, []).ofKind?.usualS).toBe(30);
});

it.each(['./shard 1', './shard 4'])('the history of 1.6.0 knows the memory of %s', (line) => {
  expect(openStored().history.memoryOf(cwd, specOf(line).command)).toBe(512 * MIB);
});

it.each([
  { line: './simulate', hasEvidence: true },
  { line: './simulate more', hasEvidence: false },
  { line: 'CI=1 ./test.sh unit | tail', hasEvidence: true },
  { line: './shard 1', hasEvidence: false },
])('by the history of 1.6.0, $line has evidence: $hasEvidence', ({ line, hasEvidence }) => {
  const { command, form } = specOf(line);
  expect(openStored().history.worksLong(cwd, command, form)).toBe(hasEvidence);
});

it.each([
  { line: 'pytest', hasPassed: true },
  { line: 'pytest -k adds', hasPassed: false },
])('by the track record of 1.6.0, $line has passed: $hasPassed', ({ line, hasPassed }) => {
  expect(openStored().track.hasPassedOn(specOf(line), TOWER, LOCKFILES)).toBe(hasPassed);
});

it('a node that 1.6.0 has left out stays so', async () => {
  const line = await trackedLine('go test ./...', { cwd });
  const leftOut = await openStored().track.leftOutNodes(line);
  expect([...leftOut.keys()]).toEqual([TOWER]);
});

it.each([
  { line: 'make lint', id: 'ce39cc90cd22c17b' },
  { line: 'make mock', id: '12f71ebfef0a51b7' },
])('$line, which 1.6.0 has kept here, stays until `unmark $id`', ({ line, id }) => {
  expect(openStored().track.whyHere(specOf(line))?.step).toContain(`unmark ${id}`);
});
