// Words what a caller can do about a folder whose files are not sent. The origin does that, since
// only it knows the caller, the line, and whether the folder could be a project.
import { mayAdviseHome } from '../../commands/rules/machine-questions.ts';
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import { holdsPath } from '../../util/index.ts';

type Call = Pick<JobSpec, 'command' | 'cwd' | 'sync' | 'from_mcp' | 'keeps_leftovers'>;

/** A model is to ask first, since the folder may be large, or hold what its user would not send. */
export function howToSendFolder(call: Call, home: string): string {
  const { cwd, sync, from_mcp: isModel, keeps_leftovers: isShimOrHook } = call;
  if (holdsPath(cwd, home)) return "A home folder is never sent, so work in a project's folder";
  if (sync === null)
    return `Only a project's files are sent, and none with ${isModel ? 'sync=false' : '--no-sync'}`;

  const byFile = 'An empty .meshwork.toml here would send this whole folder';
  if (isModel) return `${byFile}: ask your user first`;
  // Shims and hooks have no flags, and either a person or a model may read this.
  return isShimOrHook
    ? `${byFile}, which its owner should decide`
    : '`--sync .` sends this whole folder';
}

/** Nothing comes back from a node's home, so that is advised only for a line that may be meant for it. */
export function howToUseHome({ command, from_mcp: isModel }: Call): string | null {
  if (!mayAdviseHome(command)) return null;
  const option = isModel ? 'offload_to with cwd "~"' : '`--cwd ~`';
  return `${option} runs the command in that node's home, on its own files`;
}

/** The same for an item of a batch, or a group of them, for which meshwork chooses the node. */
export function howToSpreadToHomes({
  command,
  group,
  from_mcp: isModel,
}: Call & Pick<JobSpec, 'group'>): string | null {
  if (!(group?.commands ?? [command]).every(mayAdviseHome)) return null;
  const option = isModel ? 'cwd "~"' : "`--no-sync --cwd '~'`";
  return `${option} runs commands that need no files, such as this one, in the home of another node`;
}
