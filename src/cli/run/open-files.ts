// A command may use another descriptor of its caller, as in `cat <(echo one)` or `cat <&3`. A job
// can't have those, so such a command runs as a child of this process, or is refused.
import { fstatSync, lstatSync, readdirSync, type Stats } from 'node:fs';
import { MeshError } from '../../util/index.ts';
import { askDaemon, type Connect } from '../command-context.ts';
import type { JobOptions } from '../job-options.ts';
import { resolveNode } from '../../client/nodes.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { namedDescriptors } from '../../platform/named-descriptors.ts';

/** A command without a job obeys these, or has no use for them, since nothing is sent. */
type OfPlace = 'on' | 'local' | 'auto' | 'priority' | 'retry' | 'idempotent' | 'ports';
type OfFiles = 'sync' | 'out' | 'include' | 'exclude' | 'live';
type OfProcess = 'cwd' | 'env' | 'merge' | 'n' | 'stdin' | 'tty' | 'nohup' | 'shim' | 'isShell';
type OfReport = 'notify' | 'trace' | 'record' | 'junit' | `split${string}`;

/** These options work only for a job. */
const NEEDING_JOB = {
  background: '--background',
  timeout: '--timeout',
  lock: '--lock',
  cpus: '--cpus',
  mem: '--mem',
  need: '--need',
  os: '--os',
  arch: '--arch',
  return: '--no-return',
  clean: '--clean',
} satisfies Record<Exclude<keyof JobOptions, OfPlace | OfFiles | OfProcess | OfReport>, string>;

/**
 * Finds the caller's descriptors above 2 that the words name. Call this while no connection to the
 * daemon is open, since that socket would be mistaken for an inherited descriptor.
 */
export function referencedFds(words: readonly string[]): number[] {
  const text = words.join(' ');
  const isOpenedByLine = (fd: number): boolean =>
    new RegExp(`(?:^|[\\s;&|(])${fd}(?:<|>)(?!&${fd}\\b)`).test(text);
  return namedDescriptors(text).filter((fd) => !isOpenedByLine(fd) && isInherited(fd));
}

/**
 * Distinguishes inherited descriptors from those of Node.js, which are not files, or are pipes with
 * both ends here.
 */
function isInherited(fd: number): boolean {
  const stats = statsOf(fd);
  if (stats === null) return false;
  if (!stats.isFIFO())
    return stats.isFile() || stats.isDirectory() || stats.isSocket() || stats.isCharacterDevice();

  const endsOfPipe = readdirSync('/dev/fd')
    .map(Number)
    .filter((other) => statsOf(other)?.ino === stats.ino);
  // The mode of a link in /dev/fd tells whether that end of the pipe is for reading or for writing.
  const directions = new Set(endsOfPipe.map((end) => lstatSync(`/dev/fd/${end}`).mode));
  return directions.size === 1;
}

const statsOf = (fd: number): Stats | null => ifThere(() => fstatSync(fd), ['EBADF']);

export const openFilesText = ([fd]: readonly number[]): string =>
  `the command uses /dev/fd/${fd}, a file that is open only in the calling shell`;

/**
 * @param what names the thing that can't have the descriptors, such as a node or a job with some
 *   option
 */
export function openFilesRefusal(openFds: readonly number[], what: string): MeshError {
  const remedy =
    "Put the whole line in quotes, as in 'cat <(echo one)', or use a file of the project";
  return new MeshError(
    'refused',
    `${openFilesText(openFds)}, and ${what} cannot have it; nothing was run. ${remedy}`,
  );
}

/** @throws MeshError `refused` if the options name another node, or need a job */
export async function checkRunsHere(
  openFds: readonly number[],
  options: JobOptions,
  connect: Connect,
): Promise<void> {
  const { on } = options;
  if (on !== undefined) {
    const status = await askDaemon(connect, 'status', {});
    const named = resolveNode(on, status);
    const namesThisNode = named.ok && named.value.id === status.local_node;
    if (!namesThisNode) throw openFilesRefusal(openFds, on);
  }

  for (const [name, flag] of Object.entries(NEEDING_JOB)) {
    const value = options[name as keyof JobOptions];
    // `--no-return` sets `return` to false. `--os any` and `--arch any` ask for nothing.
    const isGiven = name === 'return' ? value === false : value !== undefined && value !== 'any';
    if (isGiven) throw openFilesRefusal(openFds, `a job with ${flag}`);
  }
}
