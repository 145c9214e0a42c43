// pnpm's record of an install is left out of scans, since each side needs its own store in it. So
// it is copied after the plan is placed: to a side that got the install, or that lacks the record.
import { childPath, folderOf } from '../../../protocol/sync/tree-path.ts';
import { readPnpmRecord, writePnpmRecord } from '../../endpoint/install-records.ts';
import { pathsWhere, type Plan } from '../../rules/round/path-states.ts';
import { PNPM_RECORD } from '../../rules/sent-dependencies.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';

/** pnpm writes this list of the installed packages beside its record. It travels like any file. */
const INSTALLED_LIST = '.pnpm/lock.yaml';

/** @param sent the paths at which the round has changed the tree */
export async function copyPnpmRecords(
  { request: { kind, pnpmStore, starting }, store, syncState, tree }: Round,
  { scans: { here, there }, states }: Situation,
  plan: Plan,
  sent: readonly string[],
): Promise<void> {
  const records = [here, there].flatMap(({ excluded }) =>
    pathsWhere(excluded, (_, path) => path.endsWith(PNPM_RECORD)),
  );
  for (const path of new Set(records)) {
    const list = childPath(folderOf(path), INSTALLED_LIST);
    const isInstallOnBothSides = syncState.agreed.all.has(list);
    if (!isInstallOnBothSides) continue;

    const hasComeHome = plan.has(list) && plan.get(list) !== states.here.get(list);
    const isHere = here.excluded.has(path);
    // A node removes pnpm's record if it can't tell its store. So a missing record is sent only
    // before a command starts, when the node checks it again.
    const isWantedThere = starting.length > 0 && !there.excluded.has(path);
    if (isHere && (sent.includes(list) || isWantedThere)) {
      await tree.pnpmRecord(path, await readPnpmRecord(store.endpoint, path));
    } else if (kind === 'full' && (isHere ? hasComeHome : pnpmStore !== undefined)) {
      const record = { path, text: await tree.pnpmRecord(path) };
      await writePnpmRecord(store.endpoint, record, pnpmStore);
    }
  }
}
