import {
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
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

function captureLongOutput() {
  const files = new OutputFiles(join(temporary(), 'outputs'));
  const capture = new OutputCapture(100, () => files.create('job.stdout'));
  const bytes = Buffer.from(
    Array.from({ length: 1000 }, (_, at) => `line ${at} \u001b é\n`).join(''),
  );
  for (let at = 0; at < bytes.byteLength; at += 7) capture.push(bytes.subarray(at, at + 7));
  const whole = capture.saveToFile();
  capture.close();
  return { capture, whole, bytes };
}

function captureOnFullDisk(): OutputCapture {
  const capture = new OutputCapture(4, () => {
    throw new Error('no space left');
  });
  capture.push(Buffer.from('123456789'));
  return capture;
}

describe('an output capture', () => {
  it('an output capture keeps a short output whole, without a file', () => {
    const capture = new OutputCapture(100, () => {
      throw new Error('no file is wanted');
    });
    capture.push(Buffer.from('one\n'));
    capture.push(Buffer.from('two\n'));
    expect(capture.text()).toEqual({ head: 'one\ntwo\n', tail: null });
    expect(capture.totalBytes).toBe(8);
  });

  it('an output capture knows the last line, in whatever pieces it has come', () => {
    const capture = new OutputCapture(100, () => null);
    for (const piece of ['one\n', 'two\n']) capture.push(Buffer.from(piece));
    expect(capture.lastLine()).toBe('two');
    for (const piece of ['three ', 'four', '\n']) capture.push(Buffer.from(piece));
    expect(capture.lastLine()).toBe('three four');
  });

  it('an output capture takes no end of a colour for the last line', () => {
    const capture = new OutputCapture(100, () => null);
    capture.push(Buffer.from('\u001b[31merror\r\u001b[0m\n'));
    expect(capture.lastLine()).toBe('error');
  });

  it('an output capture keeps a long output in a file, byte for byte', () => {
    const { whole, bytes } = captureLongOutput();
    expect(whole?.truncated).toBe(false);
    expect(readFileSync(whole?.path ?? '').equals(bytes)).toBe(true);
  });

  it("the file of an output capture is for its user's eyes only", () => {
    const { whole } = captureLongOutput();
    expect(statSync(whole?.path ?? '').mode & 0o777).toBe(0o600);
  });

  it('an output capture keeps the ends of a long output in memory', () => {
    const { capture } = captureLongOutput();
    const { head, tail } = capture.text();
    expect(head).toMatch(/^line 0/);
    expect(tail?.endsWith('line 999 \u001b é\n')).toBe(true);
    expect(`${head}${tail}`).not.toContain('\uFFFD');
  });

  it('an output capture writes a short output when it is asked for, once', () => {
    const files = new OutputFiles(join(temporary(), 'outputs'));
    const capture = new OutputCapture(100, () => files.create('job.stdout'));
    capture.push(Buffer.from('short'));
    const path = capture.saveToFile()?.path ?? '';
    expect(capture.saveToFile()?.path).toBe(path);
    capture.close();
    expect(readFileSync(path, 'utf8')).toBe('short');
  });

  it('an output capture says why its file could not be made', () => {
    const capture = captureOnFullDisk();
    expect(capture.saveToFile()).toBeNull();
    expect(capture.fileError).toBe('no space left');
  });

  it('an output capture keeps its ends where the disk fails', () => {
    const capture = captureOnFullDisk();
    expect(capture.text()).toEqual({ head: '12', tail: '89' });
  });

  it('an output capture shows what is not UTF-8 as U+FFFD', () => {
    const capture = new OutputCapture(100, () => null);
    capture.push(Uint8Array.of(0x61, 0xff, 0x62));
    expect(capture.text().head).toBe('a\uFFFDb');
  });
});

describe('the folder of outputs', () => {
  it('the folder of outputs bounds one file', () => {
    const files = new OutputFiles(temporary());
    const file = files.create('big');
    const chunk = new Uint8Array(OUTPUT_FILE_BYTES_MAX / 2);
    for (let at = 0; at < 3; at++) file.write(chunk);
    file.close();
    expect(file.truncated).toBe(true);
    expect(statSync(file.path).size).toBe(OUTPUT_FILE_BYTES_MAX);
  });

  it('the folder of outputs bounds a file to the smaller size that is asked for', () => {
    const files = new OutputFiles(temporary());
    const small = files.create('small', 1000);
    small.write(new Uint8Array(OUTPUT_FILE_BYTES_MAX / 2));
    small.close();
    expect(small.truncated).toBe(true);
    expect(statSync(small.path).size).toBe(1000);
  });

  it('the folder of outputs removes the oldest files by count', () => {
    const folder = temporary();
    const files = new OutputFiles(folder);
    for (let at = 0; at < OUTPUT_FILES_MAX + 5; at++) {
      const file = files.create(`file-${at}`);
      file.close();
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
    new OutputFiles(folder).create('new').close();
    expect(readdirSync(folder).sort()).toEqual(['new', 'old-1', 'old-2']);
  });

  it('the folder of outputs never gives two writers one file', () => {
    const files = new OutputFiles(temporary());
    files.create('same');
    expect(() => files.create('same')).toThrow(/EEXIST/);
  });
});
