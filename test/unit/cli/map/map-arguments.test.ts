import { PassThrough } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { ARGUMENT_BYTES_MAX, argumentsIn } from '../../../../src/cli/map/map-arguments.ts';
import { commandText } from '../../../../src/cli/argument-bytes.ts';

const KIB = 1024;

describe('arguments', () => {
  const linesIn = async (...chunks: (string | Uint8Array)[]): Promise<string[]> => {
    const stream = new PassThrough();
    for (const chunk of chunks) stream.write(chunk);
    stream.end();
    const lines: string[] = [];
    for await (const line of argumentsIn(stream, '\n')) lines.push(line);
    return lines;
  };

  test('arguments are lines, whatever the pieces', async () => {
    const umlaut = Buffer.from('ü');
    expect(
      await linesIn('a\nb', 'c\r\n\n', umlaut.subarray(0, 1), umlaut.subarray(1), '\nlast'),
    ).toEqual(['a', 'bc', 'ü', 'last']);
  });

  test('an empty input has no arguments', async () => {
    expect(await linesIn('')).toEqual([]);
  });

  test('an input that has no LF within the longest argument is split at CR', async () => {
    const lines = await linesIn(
      ...Array.from({ length: 5 }, () => `${'x'.repeat(99)}\r`.repeat(600)),
      'last\n',
    );
    expect(lines).toHaveLength(5 * 600 + 1);
    expect(new Set(lines)).toEqual(new Set(['x'.repeat(99), 'last']));
  });

  test('an argument that is too long is cut off one byte above the limit', async () => {
    const [long = '', next] = await linesIn(
      ...Array.from({ length: 64 }, () => 'x'.repeat(64 * KIB)),
      '\nnext\n',
    );
    expect(long.length).toBe(ARGUMENT_BYTES_MAX + 1);
    expect(next).toBe('next');
  });

  test('an argument with too many bytes stays too long although it has few characters', async () => {
    // Cut and decoded it would have fewer characters than the bound.
    expect((await linesIn('€'.repeat(44 * KIB)))[0]?.length).toBe(ARGUMENT_BYTES_MAX + 1);
  });

  test('a command of one word is shown as that line', () => {
    expect(commandText(['echo a; b'])).toBe('echo a; b');
  });

  test('a command of several words is shown as one line with quotes', () => {
    expect(commandText(['echo', "it's", 'b'])).toBe(`echo 'it'\\''s' b`);
  });
});
