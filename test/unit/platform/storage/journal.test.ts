import { appendFileSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openJournal } from '../../../../src/platform/storage/journal.ts';
import { MeshError } from '../../../../src/util/errors.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const file = (): string => join(folder(), 'a.journal');
const entriesOf = (path: string): readonly unknown[] => openJournal(path).entries;

/** The size of a record such as `{ n: 1 }`, with its checksum and newline. */
const RECORD_BYTES = 17;
const TORN_RECORD = '0badf00d {"n":';

describe('a journal', () => {
  it('a new journal is empty', () => {
    const { journal, entries, damage } = openJournal(file());
    expect({ entries, damage, bytes: journal.bytes }).toEqual({
      entries: [],
      damage: [],
      bytes: 0,
    });
  });

  it('a journal gives back what was appended, in order', async () => {
    const path = file();
    const { journal } = openJournal(path);
    journal.append({ n: 1, text: 'a\nb\0 \u2028 ü' });
    journal.append([2]);
    expect(journal.bytes).toBe(statSync(path).size);
    await journal.sync();
    await journal.close();
    expect(entriesOf(path)).toEqual([{ n: 1, text: 'a\nb\0 \u2028 ü' }, [2]]);
  });

  it('a journal is readable by its owner alone', () => {
    const path = file();
    openJournal(path).journal.append({ n: 1 });
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  function reopenWithTornEnd() {
    const path = file();
    openJournal(path).journal.append({ n: 1 });
    appendFileSync(path, TORN_RECORD);
    return { path, reopened: openJournal(path) };
  }

  it('a journal tells of a torn end, which it leaves out', () => {
    const { reopened } = reopenWithTornEnd();
    expect(reopened.entries).toEqual([{ n: 1 }]);
    expect(reopened.damage).toEqual([
      {
        line: 2,
        offset: RECORD_BYTES,
        bytes: TORN_RECORD.length,
        what: 'the last record is not whole',
      },
    ]);
  });

  it('a journal appends whole lines in place of a torn end', () => {
    const { path, reopened } = reopenWithTornEnd();
    reopened.journal.append({ n: 2 });
    expect(openJournal(path)).toMatchObject({ entries: [{ n: 1 }, { n: 2 }], damage: [] });
  });

  it('a journal keeps a last record that lacks only its newline', () => {
    const path = file();
    openJournal(path).journal.append({ n: 1 });
    writeFileSync(path, readFileSync(path).subarray(0, -1));
    const reopened = openJournal(path);
    expect(reopened).toMatchObject({ entries: [{ n: 1 }], damage: [] });
    reopened.journal.append({ n: 2 });
    expect(reopened.journal.bytes).toBe(statSync(path).size);
    expect(entriesOf(path)).toEqual([{ n: 1 }, { n: 2 }]);
  });

  it('a journal refuses a record that would take it beyond its bound, and stays as it was', () => {
    const path = file();
    const { journal } = openJournal(path, { bytesMax: 40 });
    journal.append({ n: 1 });
    expect(() => journal.append({ text: 'x'.repeat(40) })).toThrow(
      new MeshError('limit', `the journal ${path} is full (40 bytes)`),
    );
    journal.append({ n: 2 });
    expect(entriesOf(path)).toEqual([{ n: 1 }, { n: 2 }]);
  });

  it('a journal beyond its bound is cut to the records that fit, with the rest told as damage', () => {
    const path = file();
    const { journal } = openJournal(path);
    for (let n = 0; n < 10; n += 1) journal.append({ n });
    const reopened = openJournal(path, { bytesMax: 40 });
    expect(reopened.entries).toEqual([{ n: 0 }, { n: 1 }]);
    expect(reopened.damage).toMatchObject([
      { line: 3 },
      { offset: 40, bytes: 10 * RECORD_BYTES - 40 },
    ]);
    expect(statSync(path).size).toBe(2 * RECORD_BYTES);
  });

  it('a journal answers many syncs at once', async () => {
    const { journal } = openJournal(file());
    const syncs = Array.from({ length: 200 }, (_, n) => {
      journal.append({ n });
      return journal.sync();
    });
    const outcomes = await Promise.allSettled(syncs);
    await journal.close();

    expect(outcomes.filter(({ status }) => status === 'rejected')).toEqual([]);
  });

  it('a journal answers a sync that has nothing new to flush', async () => {
    const { journal } = openJournal(file());
    journal.append({ n: 1 });
    await journal.sync();

    await expect(journal.sync()).resolves.toBeUndefined();
    await journal.close();
  });

  it('a journal closes only after a sync that waits for its turn', async () => {
    const { journal } = openJournal(file());
    const synced: number[] = [];
    for (const n of [1, 2]) {
      journal.append({ n });
      void journal.sync().then(() => synced.push(n));
    }

    await journal.close();

    expect(synced).toEqual([1, 2]);
  });
});

describe('a rewrite', () => {
  it('the rewrite of a journal replaces what was there and keeps what is appended while it goes on', async () => {
    const path = file();
    const { journal } = openJournal(path);
    for (let n = 0; n < 100; n += 1) journal.append({ n });
    const before = journal.bytes;
    const rewritten = journal.rewrite([{ n: 98 }, { n: 99 }]);
    expect(journal.isRewriting).toBe(true);
    journal.append({ n: 100 });
    await journal.sync();
    // The old content is in use until the exchange.
    expect(readFileSync(path).byteLength >= before || entriesOf(path).length === 3).toBe(true);
    await rewritten;
    journal.append({ n: 101 });
    expect(journal.isRewriting).toBe(false);
    expect(journal.bytes).toBe(statSync(path).size);
    expect(statSync(path).mode & 0o777).toBe(0o600);
    await journal.close();
    expect(entriesOf(path)).toEqual([{ n: 98 }, { n: 99 }, { n: 100 }, { n: 101 }]);
  });

  it('a long rewrite of a journal loses nothing to a busy appender', async () => {
    const path = file();
    const { journal } = openJournal(path);
    const text = 'x'.repeat(10_000);
    const rewritten = journal.rewrite(Array.from({ length: 500 }, (_, n) => ({ n, text })));
    let appended = 500;
    while (journal.isRewriting && appended < 100_000) {
      journal.append({ n: appended });
      appended += 1;
      await new Promise((resolve) => setImmediate(resolve));
    }
    await rewritten;
    await journal.close();
    const numbers = entriesOf(path).map((entry) => (entry as { n: number }).n);
    expect(numbers).toEqual(Array.from({ length: appended }, (_, n) => n));
  });

  it('the rewrite of a journal that died midway leaves the old content, and its rest is removed', () => {
    const path = file();
    openJournal(path).journal.append({ n: 1 });
    writeFileSync(`${path}.new`, 'half');
    expect(entriesOf(path)).toEqual([{ n: 1 }]);
    expect(existsSync(`${path}.new`)).toBe(false);
  });

  it('the rewrite of a journal that fails leaves the old content in use', async () => {
    const path = file();
    const { journal } = openJournal(path);
    journal.append({ n: 1 });
    fs.mkdirSync(`${path}.new`);
    writeFileSync(join(`${path}.new`, 'in the way'), '');
    const failure = await journal.rewrite([{ n: 2 }]).catch((error: unknown) => error);
    expect(failure).toMatchObject({
      code: 'io',
      message: expect.stringContaining('cannot be rewritten'),
    });
    journal.append({ n: 3 });
    await journal.close();
    fs.rmSync(`${path}.new`, { recursive: true });
    expect(entriesOf(path)).toEqual([{ n: 1 }, { n: 3 }]);
  });
});
