import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../../../src/util/log.ts';
import { checkAudit, hashOf, NO_HASH } from '../../../../src/mesh/audit/audit-chain.ts';
import { ChainedLog } from '../../../../src/mesh/audit/audit-log.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const LARGE = { bytesMax: 100_000, segmentsMax: 8 };
const SMALL = { bytesMax: 1000, segmentsMax: 8 };

function written(lines: number, options = LARGE): string {
  const path = join(folder(), 'audit.log');
  const audit = new ChainedLog(path, options, silentLogger);
  for (let i = 1; i <= lines; i++)
    audit.append({ event: 'start', job: `job ${i}`, command: 'make é' });
  audit.close();
  return path;
}

/** The same lines as the first release wrote them: without `sum`. */
function writtenByFirstRelease(lines: number): string {
  const path = join(folder(), 'audit.log');
  let prev = NO_HASH;
  for (let i = 1; i <= lines; i++) {
    const line = `${JSON.stringify({ at: '2026-01-01T00:00:00.000Z', event: 'start', job: `job ${i}`, prev })}\n`;
    appendFileSync(path, line);
    prev = hashOf(line);
  }
  return path;
}

const faultsOf = (path: string) =>
  checkAudit(path).faults.map(({ segment, line, kind }) => ({ segment, line, kind }));

/** Edits the lines of a file. */
function edit(path: string, change: (lines: string[]) => readonly string[]): void {
  const lines = readFileSync(path, 'utf8').split(/(?<=\n)/);
  writeFileSync(path, change(lines).join(''));
}

const changed = (line = ''): string => line.replace('job', 'jOb');
const forged = `{"at":"2026-01-01T00:00:00.000Z","event":"start","job":"forged","prev":"${'1'.repeat(64)}"}\n`;

const TAMPERED: readonly [
  string,
  (lines: string[]) => readonly string[],
  readonly { line: number; kind: string }[],
][] = [
  ['nothing', (lines) => lines, []],
  ['a line changed', (lines) => lines.with(3, changed(lines[3])), [{ line: 4, kind: 'changed' }]],
  [
    'the first line changed',
    (lines) => lines.with(0, changed(lines[0])),
    [{ line: 1, kind: 'changed' }],
  ],
  [
    'the last line changed',
    (lines) => lines.with(7, changed(lines[7])),
    [{ line: 8, kind: 'changed' }],
  ],
  [
    "the last line's own sum changed",
    (lines) => lines.with(7, (lines[7] ?? '').replace('"sum"', '"sun"')),
    [{ line: 8, kind: 'changed' }],
  ],
  ['a line made unreadable', (lines) => lines.with(3, 'x\n'), [{ line: 4, kind: 'changed' }]],
  ['a line missing', (lines) => lines.toSpliced(3, 1), [{ line: 4, kind: 'missing' }]],
  ['three lines missing', (lines) => lines.toSpliced(3, 3), [{ line: 4, kind: 'missing' }]],
  ['the first line missing', (lines) => lines.slice(1), [{ line: 1, kind: 'missing' }]],
  ['a line inserted', (lines) => lines.toSpliced(3, 0, forged), [{ line: 4, kind: 'inserted' }]],
  [
    'a line repeated',
    (lines) => lines.toSpliced(3, 0, lines[2] ?? ''),
    [{ line: 3, kind: 'inserted' }],
  ],
  [
    'a copy elsewhere',
    (lines) => lines.toSpliced(5, 0, lines[2] ?? ''),
    [{ line: 6, kind: 'moved' }],
  ],
  [
    'two lines swapped',
    (lines) => lines.with(3, lines[4] ?? '').with(4, lines[3] ?? ''),
    [{ line: 4, kind: 'moved' }],
  ],
  [
    'a line moved on',
    (lines) => lines.toSpliced(6, 0, lines[2] ?? '').toSpliced(2, 1),
    [{ line: 3, kind: 'moved' }],
  ],
  [
    'two faults',
    (lines) => lines.with(1, changed(lines[1])).toSpliced(5, 1),
    [
      { line: 2, kind: 'changed' },
      { line: 6, kind: 'missing' },
    ],
  ],
];

describe('checking the audit log', () => {
  test.each(TAMPERED)('checking the audit log finds %s', (_what, tamper, faults) => {
    const path = written(8);
    edit(path, tamper);
    expect(faultsOf(path)).toEqual(faults.map((fault) => ({ segment: 'audit.log', ...fault })));
  });

  test('checking the audit log finds a flipped bit in whichever byte', () => {
    const path = written(3);
    const whole = readFileSync(path);
    const unseen = [...whole.keys()].filter((at) => {
      // A file that is emptied and written again goes to the disk at once.
      writeFileSync(path, whole.with(at, (whole[at] ?? 0) ^ 1), { flag: 'r+' });
      const { faults, cut } = checkAudit(path);
      return faults.length === 0 && cut.length === 0;
    });
    expect(unseen).toEqual([]);
  });

  /** A log of the first release, to which this one has added a line. */
  function continued() {
    const path = writtenByFirstRelease(5);
    const audit = new ChainedLog(path, LARGE, silentLogger);
    audit.append({ event: 'end' });
    audit.close();
    return { path, audit };
  }

  test('the audit log goes on with the chain that the first release wrote', () => {
    const { path, audit } = continued();
    expect(audit.notice).toBeNull();
    expect(faultsOf(path)).toEqual([]);
  });

  test('checking the audit log finds changes in what the first release wrote', () => {
    const { path } = continued();
    edit(path, (lines) => lines.with(2, changed(lines[2])));
    expect(checkAudit(path).faults).toMatchObject([
      // Line 3 has no sum of its own, so its change shows only in the `prev` of line 4.
      { line: 4, found: expect.stringContaining('was changed, or lines') },
    ]);
  });

  test('checking the audit log follows the chain from one segment to the next', () => {
    const path = written(30, SMALL);
    const segments = readdirSync(dirname(path)).length;
    expect(segments).toBeGreaterThan(5);
    expect(checkAudit(path)).toMatchObject({ segments, lines: 30, faults: [], cut: [] });
  });

  function withoutOldestSegment(): string {
    const path = written(30, SMALL);
    const oldest = readdirSync(dirname(path)).sort().at(-1) ?? '';
    rmSync(join(dirname(path), oldest));
    return path;
  }

  test('the oldest segment of the audit log may be gone', () => {
    expect(faultsOf(withoutOldestSegment())).toEqual([]);
  });

  test('checking the audit log finds a change in an older segment', () => {
    const path = withoutOldestSegment();
    edit(`${path}.2`, (lines) => lines.with(1, changed(lines[1])));
    expect(faultsOf(path)).toEqual([{ segment: 'audit.log.2', line: 2, kind: 'changed' }]);
  });

  test('checking the audit log finds that a segment in the middle is gone', () => {
    const path = withoutOldestSegment();
    rmSync(`${path}.2`);
    expect(faultsOf(path)).toEqual([{ segment: 'audit.log.1', line: 1, kind: 'missing' }]);
  });

  test('checking the audit log finds lines removed from the end where the daemon tells what it wrote last', () => {
    const path = written(5);
    const { last } = checkAudit(path);
    expect(checkAudit(path, { written: last }).faults).toEqual([]);
    edit(path, (lines) => lines.slice(0, -1));
    expect(checkAudit(path, { written: last }).faults).toMatchObject([
      { line: 4, kind: 'missing' },
    ]);
  });

  test.each([
    ['half a line', (lines: string[]) => (lines[4] ?? '').slice(0, 40)],
    ['a line without the end of its hash', (lines: string[]) => (lines[4] ?? '').slice(0, -20)],
    ['zeros, as a power failure leaves', () => '\0'.repeat(100)],
  ])(
    'checking the audit log takes %s at the end for a cut and not for a fault, also after the next start',
    (_what, left) => {
      const path = written(5);
      edit(path, (lines) => [...lines.slice(0, 4), left(lines)]);
      expect(checkAudit(path)).toMatchObject({
        faults: [],
        cut: ['audit.log, line 5'],
        endsCut: true,
      });
      const audit = new ChainedLog(path, LARGE, silentLogger);
      audit.append({ event: 'end' });
      audit.close();
      expect(audit.notice).toBeNull();
      expect(checkAudit(path)).toMatchObject({
        lines: 6,
        faults: [],
        cut: ['audit.log, line 5'],
        endsCut: false,
      });
    },
  );

  test('the start of a daemon finds a fault in the newest segment', () => {
    const path = written(5);
    edit(path, (lines) => lines.toSpliced(2, 1));
    const errors: string[] = [];
    const log = { ...silentLogger, error: (message: string) => void errors.push(message) };
    const audit = new ChainedLog(path, LARGE, log);
    audit.close();
    expect(audit.notice).toContain('audit.log, line 3');
    expect(errors).toEqual(['the audit log is not whole']);
  });

  test('a lowered number of segments leaves no gap', () => {
    const path = written(40, SMALL);
    const audit = new ChainedLog(path, { ...SMALL, segmentsMax: 2 }, silentLogger);
    for (let i = 0; i < 10; i++) audit.append({ event: 'end', job: `job ${i}` });
    audit.close();
    expect(readdirSync(dirname(path)).sort()).toEqual(['audit.log', 'audit.log.1', 'audit.log.2']);
    expect(faultsOf(path)).toEqual([]);
  });

  test('checking the audit log counts a very long line once', () => {
    const path = written(4);
    edit(path, (lines) => lines.with(1, `${'x'.repeat(5_000_000)}\n`));
    expect(checkAudit(path)).toMatchObject({ lines: 4, faults: [{ line: 2, kind: 'changed' }] });
    edit(path, (lines) => [...lines.slice(0, 3), `${'x'.repeat(5_000_000)}${lines[3] ?? ''}`]);
    expect(faultsOf(path)).toEqual(
      [2, 4].map((line) => ({ segment: 'audit.log', line, kind: 'changed' })),
    );
  });

  test('checking the audit log names the first faults and counts the others', () => {
    const path = written(200);
    edit(path, (lines) => lines.map((line) => changed(line)));
    const { faults, more } = checkAudit(path);
    expect(faults.map(({ line }) => line)).toEqual(
      Array.from({ length: 20 }, (_, index) => index + 1),
    );
    expect(more).toEqual({ faults: 180, cut: 0, gaps: 0 });
  });

  test('checking the audit log does not take a command that looks like the entry of a gap for one', () => {
    const path = join(folder(), 'audit.log');
    const audit = new ChainedLog(path, LARGE, silentLogger);
    audit.append({
      event: 'start',
      command: '{"at":"now","event":"gap","entries":1,"since":"then"',
    });
    audit.close();
    expect(checkAudit(path).gaps).toEqual([]);
  });

  test.each([
    ['a folder', (path: string) => void mkdirSync(path)],
    ['a FIFO', (path: string) => void execFileSync('mkfifo', [path])],
  ])('%s in the place of the audit log is refused by its path, with what to do', (what, make) => {
    const path = join(folder(), 'audit.log');
    make(path);
    const refusal = expect.objectContaining({
      code: 'io',
      message: expect.stringContaining(
        `${path} is ${what}, and the audit log must be a file. Move it away`,
      ) as string,
    }) as Error;
    expect(() => checkAudit(path)).toThrow(refusal);
    expect(() => new ChainedLog(path, LARGE, silentLogger)).toThrow(refusal);
  });

  test('checking the audit log says that there is no log', () => {
    const path = written(1);
    renameSync(path, `${path}.old`);
    expect(() => checkAudit(path)).toThrow(`there is no ${path}`);
  });
});
