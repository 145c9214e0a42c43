// Nothing that a node sends is written through a link. So a command whose `--out` names a path
// below a link that leads out of the project is refused before it runs. What only a wildcard leads
// to is named after the command instead.
import { join } from 'node:path';
import { escapeControls } from '../../../util/index.ts';
import { UNREADABLE, whenThere } from '../../../platform/files/if-there.ts';
import { realPathOrNull, userFiles } from '../../../platform/files/user-files.ts';
import type { JobProject } from '../job-project.ts';

const WILDCARD = /[*?[{\\]/;

/** Why the outputs that a job names itself can't come home; null if nothing speaks against it. */
export async function whyOutputsAreRefused({
  project,
  outputs,
  settings,
}: JobProject): Promise<string | null> {
  const namedByJob = outputs.slice(settings.outputs.length);
  for (const glob of namedByJob) {
    const link = glob.startsWith('!') ? null : await linkLeadingOut(project.root, glob);
    if (link === null) continue;
    const why = `${escapeControls(link)} is a link that leads out of the project, and --out writes nothing through a link`;
    return `${why}. Let the command write into a folder of the project, or run it here`;
  }
  return null;
}

async function linkLeadingOut(root: string, glob: string): Promise<string | null> {
  let path = '';
  for (const name of glob.split('/').filter((one) => one !== '')) {
    if (WILDCARD.test(name)) return null;
    path = join(path, name);
    const stat = await whenThere(userFiles.lstat(join(root, path)), UNREADABLE);
    if (stat === null) return null;
    if (!stat.isSymbolicLink()) continue;

    const target = await realPathOrNull(join(root, path));
    const staysInside = target !== null && `${target}/`.startsWith(`${root}/`);
    if (!staysInside) return path;
  }
  return null;
}
