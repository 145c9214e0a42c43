import { resolve } from 'node:path';
import type { Command as Program } from 'commander';
import type { SyncSpec } from '../client/types.ts';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX } from '../protocol/limits.ts';
import { badArgument, clash } from './bad-arguments.ts';

export interface SyncOptions {
  /** `--sync DIR`; false: `--no-sync`. */
  readonly sync?: string | boolean;
  readonly out?: readonly string[];
  readonly include?: readonly string[];
  readonly exclude?: readonly string[];
  readonly return?: boolean;
  readonly clean?: boolean;
  /** `--live`, which `map` does not have. */
  readonly live?: boolean;
  /** `--local`, with which no files travel. */
  readonly local?: boolean;
  readonly split?: boolean;
}

export function addSyncOptions(program: Program): void {
  program
    .option(
      '--sync <dir>',
      'use this folder as the project, or send it as well if it is elsewhere (../dep)',
    )
    .option('--no-sync', 'send no files: run only on nodes that have the same files already')
    // These take several values, because a shell may replace a pattern by the names of all files
    // that fit.
    .option(
      '--out <glob...>',
      'bring these git-ignored files back whatever their size or platform, such as "build/**"; may be repeated',
    )
    .option(
      '--include <glob...>',
      'send these files even if a rule leaves them out; may be repeated',
    )
    .option('--exclude <glob...>', 'do not send these files; may be repeated')
    .option('--no-return', 'run on a snapshot on another node, and bring back no changes')
    .option('--clean', 'run without git-ignored files');
  refuseSyncWithNoSync(program);
}

/** Both options set the same value, so without this check the last one would silently win. */
function refuseSyncWithNoSync(program: Program): void {
  const given = new Set<string>();
  for (const name of ['sync', 'no-sync']) {
    program.on(`option:${name}`, () => {
      given.add(name);
      if (given.size > 1) throw clash('--sync', '--no-sync');
    });
  }
}

/**
 * How a project's files are synced for a job, or null with `--no-sync`. `--sync` is relative to
 * `cwd`.
 */
export function syncSpecOf(options: SyncOptions, cwd: string): SyncSpec | null {
  refuseClashes(options);
  if (options.sync === false) return null;
  if (options.sync === '') throw badArgument('--sync is empty: give a folder');

  return {
    root: typeof options.sync === 'string' ? resolve(cwd, options.sync) : null,
    include: checkedRootGlobs('--include', options.include),
    exclude: checkedRootGlobs('--exclude', options.exclude),
    outputs: checkedGlobs('--out', options.out),
    returns: options.return !== false,
    clean: options.clean === true,
    ...(options.live === true ? { live: true } : {}),
  };
}

function refuseClashes(options: SyncOptions): void {
  if (options.live === true && options.sync === false)
    throw clash('--live', '--no-sync', '--live moves files both ways, and --no-sync sends none');
  if (options.live === true && options.return === false)
    throw clash('--live', '--no-return', '--live brings changes back, and --no-return brings none');

  const flags = flagsThatNeedSync(options);
  if (options.sync === false && flags[0] !== undefined) throw clash('--no-sync', flags[0]);

  const flagNeedingTree = flags.find((flag) => flag === '--no-return' || flag === '--clean');
  if (options.local === true && flagNeedingTree !== undefined)
    throw clash('--local', flagNeedingTree, 'here the command works on your files themselves');
  if (options.split === true && options.return === false)
    throw clash('--split', '--no-return', 'a split run also works on your files themselves');

  if (options.return === false && options.out !== undefined) throw clash('--no-return', '--out');
}

function flagsThatNeedSync(options: SyncOptions): string[] {
  const flags: string[] = [];
  if (options.out !== undefined) flags.push('--out');
  if (options.include !== undefined) flags.push('--include');
  if (options.exclude !== undefined) flags.push('--exclude');
  if (options.return === false) flags.push('--no-return');
  if (options.clean === true) flags.push('--clean');
  return flags;
}

function checkedGlobs(flag: string, globs: readonly string[] = []): string[] {
  if (globs.length > OUTPUT_GLOBS_MAX)
    throw badArgument(`${flag} is given ${globs.length} times: at most ${OUTPUT_GLOBS_MAX}`);
  for (const glob of globs) {
    if (glob === '') throw badArgument(`${flag} is empty: give a pattern, such as 'build/**'`);
    if (glob.length > GLOB_CHARS_MAX)
      throw badArgument(
        `${flag}: a pattern has at most ${GLOB_CHARS_MAX} characters, this one ${glob.length}`,
      );
  }
  return [...globs];
}

/**
 * Like `checkedGlobs`, but also refuses `..`, because these patterns are relative to the project's
 * root.
 */
function checkedRootGlobs(flag: string, globs: readonly string[] | undefined): string[] {
  const checked = checkedGlobs(flag, globs);
  const outside = checked.find((glob) => glob.split('/').includes('..'));
  if (outside === undefined) return checked;
  throw badArgument(
    `${flag} ${outside}: a pattern is relative to the project's root and leads nowhere above it`,
  );
}
