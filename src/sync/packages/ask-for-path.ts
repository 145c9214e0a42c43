import { execFile } from 'node:child_process';
import { posix } from 'node:path';
import type { Variables } from '../../util/index.ts';

const ANSWER_MS_MAX = 30_000;

interface Asking {
  readonly cwd: string;
  readonly env: Variables;
  readonly limitMs?: number;
}

/** The path, as bytes, that a package manager prints as its last line; undefined if it fails. */
export function askForPath(
  program: string,
  question: readonly string[],
  { cwd, env, limitMs = ANSWER_MS_MAX }: Asking,
): Promise<string | undefined> {
  const options = { cwd, env, timeout: limitMs, encoding: 'latin1' } as const;
  return new Promise((resolve) => {
    execFile(program, question, options, (error, stdout) => {
      const path = stdout.trimEnd().split('\n').at(-1) ?? '';
      resolve(error === null && posix.isAbsolute(path) ? path : undefined);
    });
  });
}
