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

const NOT_AS_COMMITTED = [
  'ls-files -z --modified --others --exclude-standard',
  'diff -z --cached --name-only --no-renames --relative',
];
/** The length of the reflog tells of a switch to another branch and back. */
const OF_HEAD = [
  'rev-parse HEAD --symbolic-full-name HEAD',
  'rev-list --walk-reflogs --count HEAD',
];

/** Null without git, or if it has no answer. */
const askGit = (root: string, question: string): Promise<string | null> =>
  outputOf({
    file: 'git',
    args: question.split(' '),
    cwd: root,
    env: process.env,
    timeoutMs: LIST_MS_MAX,
    outputBytesMax: LIST_BYTES_MAX,
    isUrgent: true,
  });

/** A text that each commit, reset and switch of branches changes. */
export async function readHead(root: string): Promise<string> {
  const answers = await Promise.all(OF_HEAD.map((question) => askGit(root, question)));
  return answers.join('');
}

/** Without git, every source counts as tracked. */
export async function readTracked(root: string): Promise<(path: string) => boolean> {
  const listed = await askGit(root, 'ls-files -z --recurse-submodules');
  const tracked = new Set(listed?.split('\0'));
  return (path) => listed === null || tracked.has(path);
}

/**
 * Reads the sources that differ from the last commit, and `paths`. Without git, only `paths` are read.
 * The contents are named as in `held_sources` of a diff.
 */
export async function readSources(root: string, paths: Iterable<string> = []): Promise<Sources> {
  const lists = await Promise.all(NOT_AS_COMMITTED.map((question) => askGit(root, question)));
  const listed = lists.flatMap((list) => list?.split('\0').filter(Boolean) ?? []);
  const sources = new Map<string, string>();
  for (const path of new Set([...paths, ...listed]))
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

/** A source that `before` lacks was as in the last commit then, or did not exist. */
export async function changedSince(root: string, before: Sources): Promise<Sources> {
  const now = await readSources(root, before.keys());
  return new Map(now.entries().filter(([path, content]) => before.get(path) !== content));
}
