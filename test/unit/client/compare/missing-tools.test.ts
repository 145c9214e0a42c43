import { expect, it } from 'vitest';
import { namesMissedIn } from '../../../../src/client/compare/missing-tools.ts';

it.each([
  'sh: 1: ffmpeg: not found',
  'bash: line 1: ffmpeg: command not found',
  'zsh: command not found: ffmpeg',
  'make: ffmpeg: No such file or directory',
  'Error: spawnSync ffmpeg ENOENT',
  "FileNotFoundError: [Errno 2] No such file or directory: 'ffmpeg'",
  'exec: "ffmpeg": executable file not found in $PATH',
  'SKIPPED [14] test_video.py:9: needs ffmpeg',
  'skipped: ffmpeg is not installed',
])('finds ffmpeg in the line: %s', (line) => {
  expect(namesMissedIn(line)).toContain('ffmpeg');
});

it('does not take each word of a failure for a program', () => {
  const output = "ENOENT: no such file or directory, open 'a.txt'\n code: 'ENOENT'\nexit code 1";
  expect(namesMissedIn(output).filter((name) => ['open', 'code'].includes(name))).toEqual([]);
});
