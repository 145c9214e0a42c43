import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { unifiedDiff, type Version } from '../../../../src/sync/files/unified-diff.ts';
import { bytesOfText } from '../../../../src/util/byte-text.ts';
import { FRAME_BYTES_MAX } from '../../../../src/protocol/streams/framing.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { firstOf } from '../../../fixtures/short-run.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const file = (text: string | Buffer, mode = 0o644): Version => ({
  kind: 'file',
  mode,
  content: Buffer.from(text),
});
const link = (target: string): Version => ({ kind: 'link', target });
const lines = (count: number, word: string): string =>
  Array.from({ length: count }, (_, i) => `${word} ${i}\n`).join('');

/** Puts `before` into a new folder, has the tool apply the patch, and reads what is there then. */
function patched(
  tool: readonly string[],
  name: string,
  before: Version | null,
  after: Version | null,
): Version | null {
  const folder = newFolder();
  const path = join(folder, name);
  if (before?.kind === 'link') fs.symlinkSync(before.target, path);
  else if (before !== null) fs.writeFileSync(path, before.content ?? '', { mode: before.mode });
  const input = unifiedDiff(bytesOfText(name), before, after);
  const env = { ...process.env, GIT_CEILING_DIRECTORIES: tmpdir() };
  execFileSync(tool[0] ?? '', tool.slice(1), { cwd: folder, input, env, stdio: 'pipe' });
  const stats = fs.lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return null;
  if (stats.isSymbolicLink()) return link(fs.readlinkSync(path));
  return file(fs.readFileSync(path), (stats.mode & 0o100) === 0 ? 0o644 : 0o755);
}

const CHANGES: readonly (readonly [string, Version | null, Version | null])[] = [
  ['edited', file(lines(30, 'a')), file(lines(30, 'a').replace('a 3\n', '').replace('a 25', 'ü'))],
  ['new', null, file('one\n', 0o755)],
  ['deleted', file('one\ntwo'), null],
  ['new and empty', null, file('')],
  ['deleted and empty', file(''), null],
  ['emptied', file('one\n'), file('')],
  ['mode', file('one\n'), file('one\n', 0o755)],
  ['newline', file('one\ntwo'), file('one\ntwo\n')],
  ['marked', file('\ufeffone\n'), file('\ufefftwo\n')],
  ['with space', file('one\n'), file('two')],
  ['odd "ü"\t\\\n', file('one\n'), file('two\n')],
  ['new link', null, link('a')],
  ['link', link('a'), link('b')],
  ['kind', file('one\n'), link('b')],
  [
    'rewritten',
    file(`${lines(9, 's')}${lines(1500, 'a')}${lines(9, 'e')}`),
    file(`${lines(9, 's')}${lines(1500, 'b')}${lines(9, 'e')}`),
  ],
  ['long and new', null, file(`${lines(2500, 'a')}end`)],
];

describe('unifiedDiff', () => {
  // The `patch` of macOS knows nothing of git's modes, links and quoted names.
  describe.each([['git', 'apply'], ...(lacks('GNU patch') ? [] : [['patch', '-p1']])])(
    'is taken by %s %s',
    (...tool) => {
      it.each(firstOf(CHANGES, 3))(
        'a unified diff can be applied as a patch: %j',
        (name, before, after) => expect(patched(tool, name, before, after)).toEqual(after),
      );
    },
  );

  it.each([
    {
      change: 'a line among equal ones',
      old: 'a\nx\nx\nx\nx\nb\nc\nd\ne\n',
      now: 'a\nx\nx\nx\nx\nx\nb\nc\nd\ne\n',
      hunks: '@@ -3,6 +3,7 @@\n x\n x\n x\n+x\n b\n c\n d\n',
    },
    {
      change: 'the first line',
      old: 'a\nb\nc',
      now: 'b\nc',
      hunks: '@@ -1,3 +1,2 @@\n-a\n b\n c\n\\ No newline at end of file\n',
    },
    {
      change: 'two distant lines',
      old: lines(20, 'a'),
      now: lines(20, 'a').replace('a 4\n', '').replace('a 15\n', 'b\n'),
      hunks:
        '@@ -2,7 +2,6 @@\n a 1\n a 2\n a 3\n-a 4\n a 5\n a 6\n a 7\n' +
        '@@ -13,7 +12,7 @@\n a 12\n a 13\n a 14\n-a 15\n+b\n a 16\n a 17\n a 18\n',
    },
  ])('unifiedDiff gives three lines of context around $change', ({ old, now, hunks }) =>
    expect(unifiedDiff('a', file(old), file(now))).toBe(
      `diff --git a/a b/a\n--- a/a\n+++ b/a\n${hunks}`,
    ),
  );

  it('unifiedDiff keeps carriage returns', () => {
    expect(patched(['git', 'apply'], 'dos', file('a\r\nb\r\n'), file('a\r\nc\r\n'))).toEqual(
      file('a\r\nc\r\n'),
    );
  });

  it('unifiedDiff is empty for versions that differ only in a mode that git does not record', () =>
    expect(unifiedDiff('a', file('x'), file('x', 0o600))).toBe(''));

  it.each<[string, Version]>([
    ['has a zero byte', file('a\0')],
    ['is not UTF-8', file(Buffer.from([0xe4, 10]))],
    ['comes without its content', { kind: 'file', mode: 0o644, content: null }],
  ])('unifiedDiff says only that binary files differ if a version %s', (_, after) =>
    expect(unifiedDiff('a', file('x'), after)).toBe(
      'diff --git a/a b/a\nBinary files a/a and b/a differ\n',
    ),
  );

  it.runIf(thorough)('unifiedDiff fits into a frame, however large the texts are as JSON', () => {
    const patch = unifiedDiff('a', file('\x01\n'.repeat(200_000)), file('\x02\n'.repeat(200_000)));
    expect(JSON.stringify(patch).length).toBeLessThan(FRAME_BYTES_MAX);
  });
});
