import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { base32, makeJobId, type JobId, type NodeId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { endedEntry, startedEntry } from '../../../../src/jobs/rules/executor/attempt-records.ts';
import { emptyResult } from '../../../../src/protocol/jobs/jobs.ts';
import { AttemptJournal } from '../../../../src/jobs/executor/attempt-journal.ts';
import type { AttemptEntry } from '../../../../src/protocol/jobs/journal-entries.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const ORIGIN = base32(new Uint8Array(33).fill(1)).slice(0, 52) as NodeId;
const BOUNDS = { ageMsMax: 1e9, bytesMax: 1e9, attemptsMax: 100, logBytesMax: 1e6 };
const jobId = (number: number): JobId => makeJobId(number, new Uint8Array(16));

function started(number: number, command = 'make'): AttemptEntry {
  const grant = { cpus: 0, memoryBytes: 0, parent: null, lender: null };
  const shown = { cwd: '/', command, instance: 'i', startedAtMs: 0 };
  return startedEntry({
    job: jobId(number),
    attempt: 1,
    from: ORIGIN,
    isBackground: true,
    nesting: 0,
    grant,
    ...shown,
  });
}
const ended = (number: number): AttemptEntry =>
  endedEntry(
    { job: jobId(number), attempt: 1 },
    emptyResult({ kind: 'unknown', message: 'it is a test' }),
    1,
  );

describe('the journal of attempts', () => {
  test('the journal of attempts tells the next daemon what the last one wrote', async () => {
    const path = join(folder(), 'executor.journal');
    const journal = AttemptJournal.open(path, BOUNDS, silentLogger);
    for (const entry of [started(1), started(2), ended(1)])
      expect(journal.record(entry)).toBe(true);
    await journal.close();
    const next = AttemptJournal.open(path, BOUNDS, silentLogger);
    expect(next.notice).toBeNull();
    expect(next.records.find('').map(({ job, end }) => ({ job, hasEnded: end !== null }))).toEqual([
      { job: jobId(1), hasEnded: true },
      { job: jobId(2), hasEnded: false },
    ]);
    await next.close();
  });

  /** Writes the starts of three jobs, and flips a bit in that of the second. */
  async function damagedJournal(): Promise<string> {
    const path = join(folder(), 'executor.journal');
    const journal = AttemptJournal.open(path, BOUNDS, silentLogger);
    for (const number of [1, 2, 3]) journal.record(started(number));
    await journal.close();

    const bytes = readFileSync(path);
    const middle = Math.floor(bytes.byteLength / 2);
    bytes[middle] = (bytes[middle] ?? 0) ^ 1;
    writeFileSync(path, bytes);
    return path;
  }

  test('a damaged journal of attempts keeps the lines that are whole', async () => {
    const journal = AttemptJournal.open(await damagedJournal(), BOUNDS, silentLogger);
    expect(journal.records.find('').map(({ job }) => job)).toEqual([jobId(1), jobId(3)]);
    await journal.close();
  });

  test('a damaged journal of attempts says that it is damaged', async () => {
    const errors: string[] = [];
    const log = { ...silentLogger, error: (text: string) => void errors.push(text) };

    const journal = AttemptJournal.open(await damagedJournal(), BOUNDS, log);

    const isComplete = journal.updateCompleteness('runner');
    expect(isComplete).toBe(false);
    expect(journal.notice).toMatch(/executor\.journal was damaged: 1 line could not be read/);
    expect(errors).toEqual(['the journal of attempts is damaged']);
    await journal.close();
  });

  test('a damaged journal of attempts is whole the next time', async () => {
    const path = await damagedJournal();
    const damaged = AttemptJournal.open(path, BOUNDS, silentLogger);
    damaged.updateCompleteness('runner');
    await damaged.close();

    const next = AttemptJournal.open(path, BOUNDS, silentLogger);

    expect(next.notice).toBeNull();
    expect(next.records.find('')).toHaveLength(2);
    await next.close();
  });

  test('the journal of attempts takes a line of another shape for damage, and reads on', () => {
    const file = new MemoryJournalFile();
    const { journal } = file.open();
    journal.append({ e: 'started', job: 'x' });
    journal.append(started(1));
    const read = new AttemptJournal(file.open(), BOUNDS, silentLogger, 'executor.journal');
    expect(read.notice).toMatch(/damaged/);
    expect(read.records.find('')).toHaveLength(1);
  });

  test('a journal of attempts that cannot be opened goes on in memory, with a notice', () => {
    const nowhere = AttemptJournal.open('/proc/none/executor.journal', BOUNDS, silentLogger);
    expect(nowhere.notice).toMatch(/cannot be opened/);
    expect(nowhere.record(started(1))).toBe(false);
    expect(nowhere.records.find('')).toHaveLength(1);
  });

  test('the journal of attempts goes on in memory on a full disk, with one warning', () => {
    const file = new MemoryJournalFile();
    const errors: string[] = [];
    const log = { ...silentLogger, warn: (text: string) => void errors.push(text) };
    const journal = new AttemptJournal(file.open(), BOUNDS, log, 'executor.journal');
    file.full = true;
    expect(journal.record(started(1))).toBe(false);
    expect(journal.record(ended(1))).toBe(false);
    file.full = false;
    expect(journal.record(started(2))).toBe(true);
    expect(errors).toEqual(['the journal of attempts cannot be written']);
    expect(journal.records.find('')).toHaveLength(2);
  });

  test.runIf(thorough)(
    'the journal of attempts is written anew when it has grown far beyond what it tells',
    async () => {
      const file = new MemoryJournalFile();
      const journal = new AttemptJournal(file.open(), BOUNDS, silentLogger, 'executor.journal');
      let most = 0;
      for (let number = 1; number < 3000; number++) {
        journal.record(started(number, 'x'.repeat(1500)));
        journal.record(ended(number));
        for (const { job, attempt } of journal.records.expired(1))
          journal.record({ e: 'dropped', job, attempt, at_ms: 1 });
        // The next turn, in which a rewrite is done.
        await Promise.resolve();
        most = Math.max(most, file.bytes);
      }
      expect(most).toBeLessThan(2 * 1024 * 1024);
      const again = new AttemptJournal(file.open(), BOUNDS, silentLogger, 'executor.journal');
      expect(again.records.entries()).toEqual(journal.records.entries());
    },
  );
});
