import { execFile } from 'node:child_process';
import { posix } from 'node:path';
import type { Variables } from '../../util/index.ts';

const ANSWER_MS_MAX = 30_000;

/** The path, as bytes, that a package manager prints as its last line; undefined if it fails. */
export function askForPath(
  program: string,
  question: readonly string[],
  cwd: string,
  env: Variables,
): Promise<string | undefined> {
  const options = { cwd, env, timeout: ANSWER_MS_MAX, encoding: 'latin1' } as const;
  return new Promise((resolve) => {
    execFile(program, question, options, (error, stdout) => {
      const path = stdout.trimEnd().split('\n').at(-1) ?? '';
      resolve(error === null && posix.isAbsolute(path) ? path : undefined);
    });
  });
}
