import { mkdirSync, readdirSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { OutputCapture } from '../../../src/mcp/output/output-capture.ts';
import {
  OUTPUT_FILE_BYTES_MAX,
  OUTPUT_FILES_MAX,
  OUTPUT_FOLDER_BYTES_MAX,
  OutputFiles,
} from '../../../src/mcp/output/output-files.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

describe('an output capture', () => {
  it('an output capture keeps a short output whole', () => {
    const capture = new OutputCapture(100);
    capture.push(Buffer.from('one\n'));
    capture.push(Buffer.from('two\n'));
    expect(capture.text()).toEqual({ head: 'one\ntwo\n', tail: null });
    expect(capture.totalBytes).toBe(8);
  });

  it('an output capture knows the last line, in whatever pieces it has come', () => {
    const capture = new OutputCapture(100);
    for (const piece of ['one\n', 'two\n']) capture.push(Buffer.from(piece));
    expect(capture.lastLine()).toBe('two');
    for (const piece of ['three ', 'four', '\n']) capture.push(Buffer.from(piece));
    expect(capture.lastLine()).toBe('three four');
  });

  it('an output capture keeps the ends of a long output in memory', () => {
    const capture = new OutputCapture(100);
    const bytes = Buffer.from(
      Array.from({ length: 1000 }, (_, at) => `line ${at} \u001b é\n`).join(''),
    );
    for (let at = 0; at < bytes.byteLength; at += 7) capture.push(bytes.subarray(at, at + 7));
    const { head, tail } = capture.text();
    expect(head).toMatch(/^line 0/);
    expect(tail?.endsWith('line 999 \u001b é\n')).toBe(true);
    expect(`${head}${tail}`).not.toContain('\uFFFD');
  });

  it('an output capture shows what is not UTF-8 as U+FFFD', () => {
    const capture = new OutputCapture(100);
    capture.push(Uint8Array.of(0x61, 0xff, 0x62));
    expect(capture.text().head).toBe('a\uFFFDb');
  });
});

describe('the folder of outputs', () => {
  it('the folder of outputs bounds one file', () => {
    const half = 'x'.repeat(OUTPUT_FILE_BYTES_MAX / 2);
    const file = new OutputFiles(temporary()).save('big', [half, half, half]);
    expect(file.truncated).toBe(true);
    expect(statSync(file.path).size).toBe(OUTPUT_FILE_BYTES_MAX);
  });

  it("a file in the folder of outputs is for its user's eyes only", () => {
    const { path } = new OutputFiles(temporary()).save('batch', []);
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it('the folder of outputs removes the oldest files by count', () => {
    const folder = temporary();
    const files = new OutputFiles(folder);
    for (let at = 0; at < OUTPUT_FILES_MAX + 5; at++) {
      const file = files.save(`file-${at}`, []);
      utimesSync(file.path, at, at);
    }
    const left = readdirSync(folder);
    expect(left).toHaveLength(OUTPUT_FILES_MAX);
    expect(left).not.toContain('file-4');
    expect(left).toContain(`file-${OUTPUT_FILES_MAX + 4}`);
  });

  it('the folder of outputs removes the oldest files by their size', () => {
    const folder = join(temporary(), 'outputs');
    mkdirSync(folder);
    for (let at = 0; at < 3; at++) {
      const path = join(folder, `old-${at}`);
      writeFileSync(path, '');
      // Sparse: no such space is taken on the disk.
      truncateSync(path, Math.floor(OUTPUT_FOLDER_BYTES_MAX / 3));
      utimesSync(path, at, at);
    }
    new OutputFiles(folder).save('new', []);
    expect(readdirSync(folder).sort()).toEqual(['new', 'old-1', 'old-2']);
  });

  it('the folder of outputs never writes over a file', () => {
    const files = new OutputFiles(temporary());
    files.save('same', []);
    expect(() => files.save('same', [])).toThrow(/EEXIST/);
  });
});
