import { createHash } from 'node:crypto';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { type Logger, silentLogger } from '../../../../src/util/log.ts';
import { type AuditLog, ChainedLog } from '../../../../src/mesh/audit/audit-log.ts';
import { openDaemonLog } from '../../../../src/daemon/daemon-log.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const SMALL = { bytesMax: 1000, segmentsMax: 3 };

function errorsOf(): { readonly log: Logger; readonly errors: string[] } {
  const errors: string[] = [];
  return { errors, log: { ...silentLogger, error: (message) => void errors.push(message) } };
}

const write = (audit: AuditLog, count: number, from = 0): void => {
  for (let i = from; i < from + count; i++)
    audit.append({ event: 'start', job: `job ${i}`, command: 'make é' });
};

/** The lines of all segments, oldest first. */
function linesOf(path: string, segments = SMALL.segmentsMax): string[] {
  const paths = [...Array.from({ length: segments }, (_, i) => `${path}.${segments - i}`), path];
  return paths
    .filter((one) => existsSync(one))
    .flatMap((one) => readFileSync(one, 'utf8').split('\n').slice(0, -1));
}

/**
 * Index of the first line that does not continue the chain, or -1: what `audit verify` is to say.
 */
function brokenAt(lines: readonly string[]): number {
  const hashes = lines.map((line) => createHash('sha256').update(`${line}\n`).digest('hex'));
  return lines.findIndex((line, i) => i > 0 && !line.endsWith(`"prev":"${hashes[i - 1]}"}`));
}

describe('the audit log', () => {
  function written(count: number, rotation = SMALL): string {
    const path = join(folder(), 'audit.log');
    const audit = new ChainedLog(path, rotation, silentLogger);
    write(audit, count);
    audit.close();
    return path;
  }

  test('the first line of the audit log has no predecessor', () => {
    const [first = ''] = linesOf(written(2));
    expect(JSON.parse(first)).toMatchObject({ event: 'start', job: 'job 0', prev: '0'.repeat(64) });
  });

  test('the audit log chains its lines across restarts and segments', () => {
    const path = written(2, { bytesMax: 100_000, segmentsMax: 3 });
    const second = new ChainedLog(path, SMALL, silentLogger);
    write(second, 10, 2);
    second.close();

    const lines = linesOf(path);
    expect(lines.map((line) => (JSON.parse(line) as { job: string }).job)).toEqual(
      Array.from({ length: 12 }, (_, i) => `job ${i}`),
    );
    expect(brokenAt(lines)).toBe(-1);
    expect(existsSync(`${path}.1`)).toBe(true);
  });

  test('only its user can read a new segment of the audit log', () => {
    expect(statSync(written(12)).mode & 0o777).toBe(0o600);
  });

  test('the audit log keeps each segment and their number within bounds', () => {
    const path = written(100);
    expect(readdirSync(dirname(path)).sort()).toEqual([
      'audit.log',
      'audit.log.1',
      'audit.log.2',
      'audit.log.3',
    ]);
    for (const name of readdirSync(dirname(path)))
      expect(statSync(join(dirname(path), name)).size).toBeLessThanOrEqual(1000);
  });

  test('what is left of the audit log after many segments is one chain', () => {
    expect(brokenAt(linesOf(written(100)))).toBe(-1);
  });

  test('a start right after a turn-over continues the chain of the segment before', () => {
    const path = written(100);
    rmSync(path);
    const again = new ChainedLog(path, SMALL, silentLogger);
    write(again, 1);
    again.close();
    expect(brokenAt(linesOf(path))).toBe(-1);
  });

  test.each([
    ['changed', (lines: string[]) => lines.with(3, (lines[3] ?? '').replace('job 3', 'job X')), 4],
    ['removed', (lines: string[]) => lines.toSpliced(3, 1), 3],
    ['inserted', (lines: string[]) => lines.toSpliced(3, 0, lines[2] ?? ''), 3],
    ['swapped', (lines: string[]) => lines.with(3, lines[4] ?? '').with(4, lines[3] ?? ''), 3],
  ])('the audit log shows that a line was %s', (_what, tamper, at) => {
    const path = join(folder(), 'audit.log');
    const audit = new ChainedLog(path, { bytesMax: 100_000, segmentsMax: 1 }, silentLogger);
    write(audit, 8);
    audit.close();
    expect(brokenAt(tamper(linesOf(path)))).toBe(at);
  });

  test('the audit log goes on behind half a line that a crash left', () => {
    const path = join(folder(), 'audit.log');
    const audit = new ChainedLog(path, SMALL, silentLogger);
    write(audit, 2);
    audit.close();
    appendFileSync(path, '{"at":"20');
    const again = new ChainedLog(path, SMALL, silentLogger);
    write(again, 1, 2);
    again.close();
    const lines = linesOf(path);
    expect(lines).toHaveLength(4);
    // The half line is a link of the chain, which breaks without it.
    expect(brokenAt(lines.toSpliced(2, 1))).toBe(2);
    expect(JSON.parse(lines[3] ?? '')).toMatchObject({ job: 'job 2' });
  });

  test('an audit log that cannot turn over for a while costs one error, and not its chain', () => {
    const path = join(folder(), 'audit.log');
    const { log, errors } = errorsOf();
    const audit = new ChainedLog(path, SMALL, log);
    write(audit, 4);
    // A folder in the way of the oldest segment: it cannot be removed, as on a broken disk.
    mkdirSync(join(`${path}.3`, 'x'), { recursive: true });
    write(audit, 5, 4);
    expect(errors).toEqual(['the audit log cannot be written']);
    rmSync(`${path}.3`, { recursive: true });
    write(audit, 2, 9);
    audit.close();
    expect(errors).toHaveLength(1);
    expect(brokenAt(linesOf(path))).toBe(-1);
    expect(linesOf(path).at(-1)).toContain('job 10');
  });

  test('the audit log keeps only the beginning and the end of a long command', () => {
    const path = join(folder(), 'audit.log');
    const audit = new ChainedLog(path, { bytesMax: 100_000, segmentsMax: 1 }, silentLogger);
    audit.append({ event: 'start', command: `first ${'x'.repeat(100_000)} last` });
    audit.close();
    expect(statSync(path).size).toBeLessThan(10_000);
    expect(linesOf(path).at(-1)).toMatch(/"first x+".*"x+ last"/);
  });
});

describe("the daemon's log", () => {
  const open = (path: string, level: 'debug' | 'info' = 'info') =>
    openDaemonLog({ path, level, bytesMax: 2000, alsoStderr: false });

  /** A log that has turned over several times, and was written to after it was closed. */
  function busyLog(): string {
    const path = join(folder(), 'daemon.log');
    const { log, close } = open(path);
    for (let i = 0; i < 200; i++) log.info(`héllo ${i}`, { i });
    log.error('last', { why: 'test' });
    log.debug('unheard');
    close();
    log.error('too late');
    return path;
  }

  test("the daemon's log takes twice its bound at most", () => {
    const path = busyLog();
    expect(readdirSync(dirname(path)).sort()).toEqual(['daemon.log', 'daemon.log.1']);
    for (const name of [path, `${path}.1`]) expect(statSync(name).size).toBeLessThanOrEqual(2000);
  });

  test("the daemon's log has, as JSON lines, what is said at its level while it is open", () => {
    const lines = readFileSync(busyLog(), 'utf8')
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { msg: string });
    expect(lines.at(-1)).toMatchObject({ msg: 'last', why: 'test' });
  });

  test("only its user can read the daemon's log", () => {
    expect(statSync(busyLog()).mode & 0o777).toBe(0o600);
  });

  test("the daemon's log appends to what a run before wrote", () => {
    const path = join(folder(), 'daemon.log');
    for (const message of ['one', 'two']) {
      const { log, close } = open(path);
      log.info(message);
      close();
    }
    expect(readFileSync(path, 'utf8').match(/"msg":"\w+"/g)).toEqual([
      '"msg":"one"',
      '"msg":"two"',
    ]);
  });

  test("the daemon's log tells stderr once that it cannot be written, and goes on", () => {
    const path = join(folder(), 'daemon.log');
    const { log, close } = open(path);
    const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    mkdirSync(join(`${path}.1`, 'x'), { recursive: true });
    for (let i = 0; i < 50; i++) log.info(`a line of some length, ${i}`);
    rmSync(`${path}.1`, { recursive: true });
    log.info('again');
    const told = stderr.mock.calls.length;
    stderr.mockRestore();
    close();
    expect(told).toBe(1);
    expect(readFileSync(path, 'utf8')).toContain('again');
  });
});
