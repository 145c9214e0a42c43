import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lstat, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Run } from '../../jobs/verdict/compare-runs.ts';
import { NO_ACCESS, whenThere } from '../../platform/files/if-there.ts';
import { outputOf } from '../../platform/run-program.ts';
import { MIB, MS_PER_SECOND } from '../../util/index.ts';

const LIST_MS_MAX = 60 * MS_PER_SECOND;
const LIST_BYTES_MAX = 64 * MIB;

type Sources = Run['sources'];

/**
 * Reads the sources that differ from git's index, and `paths`. Without git, only `paths` are read.
 * The contents are named as in `held_sources` of a diff.
 */
export async function readSources(root: string, paths: Iterable<string> = []): Promise<Sources> {
  const listed = await outputOf({
    file: 'git',
    args: ['ls-files', '-z', '--modified', '--others', '--exclude-standard'],
    cwd: root,
    env: process.env,
    timeoutMs: LIST_MS_MAX,
    outputBytesMax: LIST_BYTES_MAX,
    isUrgent: true,
  });
  const sources = new Map<string, string>();
  for (const path of new Set([...paths, ...(listed?.split('\0').filter(Boolean) ?? [])]))
    sources.set(path, (await whenThere(contentNameOf(join(root, path)), NO_ACCESS)) ?? 'deleted');
  return sources;
}

async function contentNameOf(path: string): Promise<string | null> {
  const found = await lstat(path);
  if (found.isSymbolicLink()) return `link ${await readlink(path)}`;
  if (!found.isFile()) return null;

  const hash = createHash('sha256');
  for await (const bytes of createReadStream(path)) hash.update(bytes as Buffer);
  return hash.digest('hex');
}

/** A source that `before` lacks was as in git's index then, or did not exist. */
export async function changedSince(root: string, before: Sources): Promise<Sources> {
  const now = await readSources(root, before.keys());
  return new Map(now.entries().filter(([path, content]) => before.get(path) !== content));
}
