// Checks whether a command depends on what tools have stored on this machine, such as Maven's local
// repository.
import { join } from 'node:path';
import { withParents } from '../../platform/files/with-parents.ts';
import { isInProject } from '../outside-files.ts';
import type { ToolReads } from '../rules/tools/tool-entry.ts';
import { gradleArtefacts, mavenArtefacts } from './maven-repository.ts';
import type { NeedSearch, OutsideNeed } from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';

type StoreCheck = (call: ToolCall, search: NeedSearch) => Promise<OutsideNeed | null>;

/** For each store in TOOL_READS, a check for content that a call needs and only this machine has. */
export const STORES: Readonly<Record<NonNullable<ToolReads['store']>, StoreCheck>> = {
  node_modules: packagesAbove,
  maven: mavenArtefacts,
  mavenLocal: gradleArtefacts,
};

/**
 * A `node_modules` above the project counts if the project has no packages of its own, or if the
 * call's program comes from there.
 */
async function packagesAbove(
  { folder, name }: ToolCall,
  { job, reader }: NeedSearch,
): Promise<OutsideNeed | null> {
  let hasOwnPackages = false;
  for (const store of withParents(folder).map((above) => join(above, 'node_modules'))) {
    const hasPackages = (await reader.names(store)).some((entry) => !entry.startsWith('.'));
    const hasProgram = await reader.exists(join(store, '.bin', name));
    if (isInProject(job, store)) {
      if (hasProgram) return null;
      hasOwnPackages ||= hasPackages;
    } else if (hasProgram || (hasPackages && !hasOwnPackages)) {
      return { kind: 'file above', tool: name, path: store };
    }
  }
  return null;
}
