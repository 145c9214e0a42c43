import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { z } from 'zod';
import { err, messageOf, ok, type Result, systemCodeOf } from '../../util/index.ts';
import { replaceFile, replaceFileAsync } from './replace-file.ts';

interface JsonFault {
  /** Words for people, which follow the file's path in a sentence. */
  readonly what: string;
  readonly cause?: unknown;
}

/**
 * Reads a small JSON file of meshwork's own. The value is null if there is no such file. Never
 * throws.
 */
export function readJsonFile<T>(
  path: string,
  schema: z.ZodType<T>,
  bytesMax = Infinity,
): Result<T | null, JsonFault> {
  try {
    if (statSync(path).size > bytesMax) return err({ what: `is larger than ${bytesMax} bytes` });
    const parsed = schema.safeParse(JSON.parse(readFileSync(path, 'utf8')));
    if (parsed.success) return ok(parsed.data);
    const issue = parsed.error.issues[0];
    const what = `is malformed at "${issue?.path.join('.') ?? ''}": ${issue?.message ?? 'unknown'}`;
    return err({ what, cause: parsed.error });
  } catch (cause) {
    if (systemCodeOf(cause) === 'ENOENT') return ok(null);
    const what = cause instanceof SyntaxError ? 'is not JSON' : 'cannot be read';
    return err({ what: `${what} (${messageOf(cause)})`, cause });
  }
}

interface WriteOptions {
  /** Spaces for each level, in a file that people may read. */
  readonly indent?: number;
  readonly flush?: boolean;
  readonly makesFolder?: boolean;
}

/**
 * Replaces the whole file or nothing, as `replaceFile` does.
 * @throws the file system's error
 */
export function writeJsonFile(path: string, value: unknown, options: WriteOptions = {}): void {
  if (options.makesFolder === true) mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  replaceFile(path, textOf(value, options.indent), options);
}

/**
 * Like `writeJsonFile`, but other work goes on while the file is written and forced to the disk.
 * @throws the file system's error
 */
export function writeJsonFileAsync(path: string, value: unknown): Promise<void> {
  return replaceFileAsync(path, textOf(value));
}

const textOf = (value: unknown, indent?: number): string =>
  `${JSON.stringify(value, null, indent)}\n`;
