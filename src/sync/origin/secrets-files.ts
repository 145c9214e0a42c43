import type { z } from 'zod';
import { MeshError, messageOf } from '../../util/index.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';

export function writeSecretsFile(path: string, value: unknown): void {
  try {
    writeJsonFile(path, value, { indent: 1, makesFolder: true });
  } catch (error) {
    const why =
      fileFault(error, path)?.message ?? `${path} cannot be written (${messageOf(error)})`;
    throw new MeshError('io', `${why}; nothing was changed`, error);
  }
}

/** Null if there is no such file. */
export function readSecretsFile<T>(path: string, schema: z.ZodType<T>): T | null {
  const stored = readJsonFile(path, schema);
  if (stored.ok) return stored.value;

  const { cause } = stored.error;
  const what = `${path} cannot be read (${messageOf(cause).slice(0, 200)})`;
  throw new MeshError(
    'bad_config',
    `${what}: correct or remove it; nothing was sent or run`,
    cause,
  );
}
