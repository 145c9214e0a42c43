import { readFileSync } from 'node:fs';
import type * as fsModule from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/util/log.ts';
import { checkAudit } from '../../../../src/mesh/audit/audit-chain.ts';
import { ChainedLog } from '../../../../src/mesh/audit/audit-log.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const disk = vi.hoisted(() => ({ full: false }));

// A disk that takes a part of what is written and then no more, as a full one does.
vi.mock('node:fs', async (importOriginal) => {
  const fs = await importOriginal<typeof fsModule>();
  const writeSync = (fd: number, data: Uint8Array, at = 0): number => {
    if (!disk.full) return fs.writeSync(fd, data, at);
    if (at > 0)
      throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' });
    return fs.writeSync(fd, data, 0, 10);
  };
  return { ...fs, writeSync };
});

const folder = temporaryFolders();

test('a full disk costs the audit log whole lines, never half ones, and the chain goes on behind them', () => {
  const path = join(folder(), 'audit.log');
  const errors: string[] = [];
  const log = { ...silentLogger, error: (message: string) => void errors.push(message) };
  const audit = new ChainedLog(path, { bytesMax: 100_000, segmentsMax: 1 }, log);
  audit.append({ event: 'start', job: 'before' });
  disk.full = true;
  audit.append({ event: 'start', job: 'lost' });
  audit.append({ event: 'end', job: 'lost' });
  disk.full = false;
  audit.append({ event: 'start', job: 'after' });
  audit.close();
  const lines = readFileSync(path, 'utf8').trimEnd().split('\n');
  const entries = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  expect(entries).toMatchObject([
    { job: 'before' },
    { event: 'gap', entries: 2, since: expect.any(String) as string },
    { job: 'after' },
  ]);
  expect(errors).toEqual(['the audit log cannot be written']);
  const { at: until, since } = entries[1] ?? {};
  expect(checkAudit(path)).toMatchObject({
    lines: 3,
    faults: [],
    gaps: [{ segment: 'audit.log', line: 2, entries: 2, since, until }],
  });
});

/** A log that has lost one entry. The disk is still full. */
function withLostEntry() {
  const path = join(folder(), 'audit.log');
  const audit = new ChainedLog(path, { bytesMax: 100_000, segmentsMax: 1 }, silentLogger);
  onTestFinished(() => void (disk.full = false));
  expect(audit.lossNotice()).toBeNull();
  disk.full = true;
  audit.append({ event: 'start', job: 'lost' });
  return { path, audit };
}

test('a loss of audit entries is told while the disk is full', () => {
  const { path, audit } = withLostEntry();
  expect(audit.lossNotice()).toMatch(
    /cannot be written, and lacks 1 entry since .*: its disk is full: make room there/,
  );
  expect(checkAudit(path).lines).toBe(0);
  audit.close();
});

test('a loss of audit entries is still told after the disk has room again', () => {
  const { audit } = withLostEntry();
  disk.full = false;
  expect(audit.lossNotice()).toMatch(/lacks 1 entry since .* can be again/);
  expect(audit.lossNotice()).toMatch(/lacks 1 entry since/);
  audit.close();
});

test('a loss of audit entries is noted once in the log when there is room', () => {
  const { path, audit } = withLostEntry();
  audit.lossNotice();
  disk.full = false;
  audit.lossNotice();
  audit.lossNotice();
  audit.close();
  expect(checkAudit(path)).toMatchObject({
    lines: 1,
    faults: [],
    gaps: [{ entries: 1 }],
    last: audit.lastHash(),
  });
});
