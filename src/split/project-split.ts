import { join } from 'node:path';
import type { JobSpec } from '../client/types.ts';
import { userFiles } from '../platform/files/user-files.ts';
import { withParents } from '../platform/files/with-parents.ts';
import { type ProjectSettings, readProjectSettings } from '../sync/origin/project-settings.ts';

const ROOT_MARKERS = ['.meshwork.toml', '.git', '.meshworkignore'];

export type SplitSettings = ProjectSettings['split'];

/**
 * @returns `root` is the command's folder if it lies in no project
 * @throws MeshError `bad_config`
 */
export async function splitSettingsAt(
  spec: JobSpec,
): Promise<{ root: string; settings: SplitSettings }> {
  const root = spec.sync?.root ?? (await rootOf(spec.cwd));
  return { root, settings: (await readProjectSettings(root)).split };
}

async function rootOf(cwd: string): Promise<string> {
  for (const folder of withParents(cwd))
    for (const marker of ROOT_MARKERS)
      if (await userFiles.exists(join(folder, marker))) return folder;
  return cwd;
}
