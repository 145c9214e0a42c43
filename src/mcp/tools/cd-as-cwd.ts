// Agents begin a line with `cd /their/work-tree &&` where they could give `cwd`. A job's project is
// the one around its `cwd`, so such a line would work outside of its project, and could never leave.
import { isAbsolute, resolve } from 'node:path';
import { jobTemplateOf } from '../../client/job-spec.ts';
import { checkProjectSettings } from '../../client/settings/project-settings.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { leadingCdOf } from '../../commands/rules/shell/leading-cd.ts';
import { parseWholeLine } from '../../commands/rules/shell/shell-line.ts';
import { repositoryAround } from '../callers/work-trees.ts';
import { realFolderAt } from '../callers/working-directory.ts';
import type { ToolCall } from '../tool.ts';
import type { PlacementArguments } from './run-arguments.ts';

type LineArguments = PlacementArguments & { readonly command: string };

/** These lead back to the folder before the `cd`, which the line would no longer know. */
const GOES_BACK = /OLDPWD|~-|\bcd\s+(?:--\s+)?["']?-(?![\w-])/;

/**
 * Turns a leading `cd` into the call's `cwd`, if it leads into a work tree of the caller's repository.
 * In any other case the call is returned as it is, to run or be refused as it was given.
 */
export async function withCdAsCwd<Arguments extends LineArguments>(
  args: Arguments,
  call: ToolCall,
): Promise<Arguments> {
  const script = parseWholeLine(args.command);
  const cd = script === null ? null : leadingCdOf(script);
  if (cd === null || GOES_BACK.test(args.command)) return args;

  const allowedFolder = (cwd: string | undefined): Promise<string | null> =>
    call.directory.resolve(cwd, call).catch(nullIfRefused);
  const start = await allowedFolder(args.cwd);
  const isRelative = !isAbsolute(cd.directory);
  if (start === null && args.cwd !== undefined) return args;

  const base = start ?? (await call.directory.usualFolder(call));
  const from = await repositoryOf(base);
  if (from === null) return args;
  // A call that does not tell its work tree may be meant for any of them.
  const target = resolve(base, cd.directory);
  const leadsElsewhere = (folder: string): boolean => resolve(folder, cd.directory) !== target;
  if (start === null && from.worktrees.some(leadsElsewhere)) return args;

  const cwd = await allowedFolder(target);
  if (cwd === null) return args;
  const to = await repositoryOf(cwd);
  if (to === null || !from.worktrees.includes(to.workTreeRoot)) return args;

  // Within one work tree, a line with a relative `cd` can leave as it is. And `outputs` are relative
  // to the folder before the `cd`, so another `cwd` would make them name other files.
  const isWithinWorkTree = start !== null && from.workTreeRoot === to.workTreeRoot;
  if (isWithinWorkTree && (isRelative || args.outputs !== undefined)) return args;
  // A fault in those settings would refuse a job of that work tree, while the line as it is runs here.
  if (!(await checkProjectSettings(to.workTreeRoot)).ok) return args;

  // An uncommitted .meshwork.toml is missing in other work trees, and so are its locks.
  const command = args.command.slice(cd.end);
  const needed = start === null ? [] : await locksOf(args.command, start, call);
  const kept = needed.length === 0 ? [] : await locksOf(command, cwd, call);
  return needed.every((lock) => kept.includes(lock)) ? { ...args, command, cwd } : args;
}

/** Stands for the locks of settings with a fault, about which the daemon refuses to answer. */
const UNKNOWN_LOCK = '?';

async function locksOf(line: string, cwd: string, call: ToolCall): Promise<readonly string[]> {
  const { api } = await call.connection.daemon();
  const submitter = call.caller.session;
  const template = jobTemplateOf({ cwd, env: {}, submitter, requires: {}, sync: {} });
  const spec = { ...template, command: { kind: 'line', line } } as const;
  const classified = await api.call('classify', { spec }).catch(nullIfRefused);
  return classified === null ? [UNKNOWN_LOCK] : (classified.locks ?? []);
}

async function repositoryOf(folder: string): ReturnType<typeof repositoryAround> {
  const real = await realFolderAt(folder);
  return real === null ? null : repositoryAround(real);
}
