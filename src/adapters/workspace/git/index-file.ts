import { createHash } from 'node:crypto';
import { chownSync, copyFileSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { err, ok, type Result } from '../../../base/result.ts';
import { GIT_CONFIG_BYTES_MAX, sanitiseGitConfig } from '../../../core/workspace/git-config.ts';
import { type GitIndex, type IndexTools, normaliseGitIndex } from '../../../core/workspace/git-index.ts';
import { below } from '../../../wire/tree-path.ts';
import { lookThroughLinks, pathOf, readBytes } from '../files/byte-files.ts';
import type { Git } from './command.ts';

/** An index of this size describes about a million files. With a larger one, `.git` is not sent. */
export const GIT_INDEX_BYTES_MAX = 256 * 1024 * 1024;
const NO_INDEX: GitIndex = { bytes: new Uint8Array(0), files: [], submodules: [] };

export const SHA1_TOOLS: IndexTools = toolsOf('sha1', 20);
export const SHA256_TOOLS: IndexTools = toolsOf('sha256', 32);

function toolsOf(algorithm: 'sha1' | 'sha256', hashBytes: number): IndexTools {
  return {
    hashBytes,
    hash: (bytes) => createHash(algorithm).update(bytes).digest(),
    text: (bytes, start, end) => bufferOf(bytes).toString('latin1', start, end),
  };
}

const bufferOf = (bytes: Uint8Array): Buffer =>
  bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/** Reads the index as it travels. Formats not parsed here (version 4, split, sparse) are converted by git in a copy. */
export async function readGitIndex(own: string, git: Git, tools: IndexTools): Promise<Result<GitIndex, string>> {
  const file = below(own, 'index');
  const source = readBytes(file, GIT_INDEX_BYTES_MAX);
  if (source === null) return lookThroughLinks(file) === null ? ok(NO_INDEX) : err("its index can't be read");
  const read = normaliseGitIndex(source, tools);
  if (read.ok) return read;
  if (read.error === 'damaged') return err('its index is damaged');
  const folder = mkdtempSync(join(tmpdir(), 'meshwork-index-'));
  try {
    const copy = join(folder, 'index');
    copyFileSync(pathOf(below(own, 'index')), copy);
    const owner = statSync(pathOf(own));
    if (process.getuid?.() === 0 && owner.uid !== 0)
      for (const path of [folder, copy]) chownSync(path, owner.uid, owner.gid);
    const args = ['-c', 'index.sparse=false', '-c', 'core.splitIndex=false', 'update-index', '--no-split-index'];
    const written = await git.run([...args, '--force-write-index', '--index-version', '2'], { GIT_INDEX_FILE: copy });
    if (!written.ok) return err(`its index can't be read: ${written.error}`);
    const again = normaliseGitIndex(readFileSync(copy), tools);
    return again.ok ? again : err(`its index can't be read (${again.error})`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The index without git's inode numbers and times, as it travels. Null if the content has no known format. */
export function normalisedIndex(content: Uint8Array): Uint8Array | null {
  const tools = toolsFitting(content);
  if (tools === null) return null;
  const read = normaliseGitIndex(content, tools);
  return read.ok ? read.value.bytes : null;
}

/** SHA-1 or SHA-256? An index ends with the hash of everything before it, or with zeros (index.skipHash). */
export function toolsFitting(content: Uint8Array): IndexTools | null {
  const fitting = [SHA1_TOOLS, SHA256_TOOLS].find((tools) => {
    const end = content.length - tools.hashBytes;
    return end > 0 && Buffer.from(tools.hash(content.subarray(0, end))).equals(content.subarray(end));
  });
  if (fitting !== undefined) return fitting;
  return content.length > SHA1_TOOLS.hashBytes && content.subarray(-SHA1_TOOLS.hashBytes).every((byte) => byte === 0)
    ? SHA1_TOOLS
    : null;
}

/** A `.git/config` from another node is written only if sanitising changes nothing: so it runs no program. */
export function isPlainGitConfig(content: Uint8Array): boolean {
  if (content.length > GIT_CONFIG_BYTES_MAX) return false;
  const text = Buffer.from(content).toString('latin1');
  return sanitiseGitConfig(text) === text;
}
