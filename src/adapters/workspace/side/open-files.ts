import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync, type Stats, statSync } from 'node:fs';
import { ifThere, UNREADABLE } from '../../../host/if-there.ts';
import { nameOf } from '../../../wire/tree-path.ts';

/** O_WRONLY or O_RDWR. The kernel shows the flags as an octal number. */
const WRITING = 0o3;
/** So many paths fit on a command line of lsof. */
const PATHS_PER_LSOF_MAX = 256;
const LSOF_MS_MAX = 10_000;

export interface FileToAsk {
  /** Absolute, as bytes. */
  readonly path: string;
  readonly stat: Pick<Stats, 'dev' | 'ino' | 'nlink'>;
}

/** Those of the files that a process has open for writing, as far as this account may see other processes. */
export function openForWriting<T extends FileToAsk>(files: readonly T[], system = process.platform): T[] {
  if (files.length === 0) return [];
  const inodes = system === 'linux' ? inodesByProc(files) : inodesByLsof(files);
  return files.filter(({ stat }) => inodes.has(stat.ino));
}

/** Compares inodes, since processes may see a tree at other paths. Names come first: they never wait for a mount. */
function inodesByProc(files: readonly FileToAsk[]): ReadonlySet<number> {
  const names = new Set(files.map(({ path }) => nameOf(path)));
  const hasOtherNames = files.some(({ stat }) => stat.nlink > 1);
  const wanted = new Set(files.map(({ stat }) => `${stat.dev} ${stat.ino}`));
  const open = new Set<number>();
  for (const pid of readdirSync('/proc')) {
    if (!/^\d+$/.test(pid) || Number(pid) === process.pid) continue;
    for (const fd of ifThere(() => readdirSync(`/proc/${pid}/fd`), UNREADABLE) ?? []) {
      const target = ifThere(() => readlinkSync(`/proc/${pid}/fd/${fd}`, 'latin1'), UNREADABLE) ?? '';
      // A file that was linked aside and replaced still shows its old name, as deleted.
      const mayBe = hasOtherNames || names.has(nameOf(target)) || target.endsWith(' (deleted)');
      if (!target.startsWith('/') || !mayBe) continue;
      const info = ifThere(() => readFileSync(`/proc/${pid}/fdinfo/${fd}`, 'utf8'), UNREADABLE) ?? '';
      if ((Number.parseInt(/^flags:\s*(\d+)/m.exec(info)?.[1] ?? '0', 8) & WRITING) === 0) continue;
      const stat = ifThere(() => statSync(`/proc/${pid}/fd/${fd}`), UNREADABLE);
      if (stat !== null && wanted.has(`${stat.dev} ${stat.ino}`)) open.add(stat.ino);
    }
  }
  return open;
}

/** Systems without /proc, such as macOS, have lsof. Without it no file counts as open. */
function inodesByLsof(files: readonly FileToAsk[]): ReadonlySet<number> {
  const open = new Set<number>();
  const paths = files.map(({ path }) => Buffer.from(path, 'latin1').toString());
  // For more paths, one list of all open files is quicker than lsof's search for each of them.
  const named = paths.length > PATHS_PER_LSOF_MAX ? [] : ['--', ...paths];
  const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' };
  const options = { env, encoding: 'latin1', timeout: LSOF_MS_MAX, maxBuffer: Number.POSITIVE_INFINITY } as const;
  const said: string | null = spawnSync('lsof', ['-w', '-n', '-P', '-F', 'fai', ...named], options).stdout;
  // lsof(8), "Output for other programs": `f` begins a file, `a` is its access and `i` its inode.
  let isWritten = false;
  for (const line of (said ?? '').split('\n')) {
    if (line.startsWith('f')) isWritten = false;
    else if (line.startsWith('a')) isWritten = line === 'aw' || line === 'au';
    else if (line.startsWith('i') && isWritten) open.add(Number(line.slice(1)));
  }
  return open;
}
