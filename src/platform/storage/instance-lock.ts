import { linkSync, readFileSync, renameSync, unlinkSync, writeFileSync } from 'node:fs';
import { ifThere, textIn } from '../files/if-there.ts';
import { system } from '../system/this-system.ts';

const ATTEMPTS_MAX = 10;

export type LockResult =
  | { readonly ok: true; readonly release: () => void }
  | { readonly ok: false; readonly holder: number };

/**
 * Takes the runner's lock unless its holder lives. Node.js has no flock, so the file has a pid and
 * a start time. The daemon's lock has another format. Both are frozen, since a runner outlives the
 * upgrade of its daemon.
 */
export function takeLock(file: string): LockResult {
  const self = system.process(process.pid);
  const content = `${process.pid} ${self?.startTag ?? ''}\n`;
  const draft = `${file}.${process.pid}`;
  const release = (): void =>
    void ifThere(() => readFileSync(file, 'utf8') === content && unlinkSync(file));
  writeFileSync(draft, content, { mode: 0o600 });
  try {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      // The file is written under another name and then hard-linked, so it appears with its whole
      // content.
      if (tryLink(draft, file)) return { ok: true, release };
      const foundContent = textIn(file);
      if (foundContent === null) continue;
      const holder = livingHolder(foundContent);
      if (holder !== null) return { ok: false, holder };
      removeStale(file, `${draft}.stale`, foundContent);
    }
    throw new Error(`cannot take the lock ${file}`);
  } finally {
    unlinkSync(draft);
  }
}

/** The pid of the living process that holds the lock; null if there is none. */
export const lockHolder = (file: string): number | null => livingHolder(textIn(file) ?? '');

const tryLink = (from: string, to: string): boolean =>
  ifThere(() => linkSync(from, to), ['EEXIST']) !== null;

function livingHolder(content: string): number | null {
  const [pidText = '', ...tag] = content.trim().split(' ');
  const pid = Number(pidText);
  if (!Number.isSafeInteger(pid) || pid < 1) return null;
  return system.isStillRunning(pid, tag.join(' ')) ? pid : null;
}

/**
 * Removes the lock file of a dead process. If another process has just taken the lock, puts its
 * file back.
 */
function removeStale(file: string, aside: string, staleContent: string): void {
  ifThere(() => {
    renameSync(file, aside);
    if (readFileSync(aside, 'utf8') !== staleContent) tryLink(aside, file);
    unlinkSync(aside);
  });
}
