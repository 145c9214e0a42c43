import type { LocalDirectories } from '../platform/machine/directory-proofs.ts';
import type { NodeProbe } from '../platform/machine/system-probe.ts';
import type { LoadedIdentity } from '../mesh/identity/identity.ts';
import type { LeaseId } from '../util/ids.ts';
import type { Logger } from '../util/log.ts';
import type { Random } from '../util/random.ts';
import type { ClassLists } from '../commands/rules/classify.ts';
import type { Launcher } from '../processes/launcher-interface.ts';
import type { RunRequest } from '../processes/runner-interface.ts';
import type { LoginEnvironment } from '../platform/machine/machine-interface.ts';
import type { HistoryStore } from '../jobs/origin/history-store.ts';
import type { OpenAuditLog } from '../mesh/audit/audit-log.ts';
import type { Config } from '../settings/config-schema.ts';
import type { Home } from '../settings/home-paths.ts';

/** What the daemon has opened and found out before it joins the parts of its node. */
export interface LocalNodeOptions {
  readonly home: Home;
  readonly config: Config;
  readonly lists: ClassLists;
  readonly log: Logger;
  readonly audit: OpenAuditLog;
  readonly login: LoginEnvironment;
  readonly user: RunRequest['user'];
  readonly probe: NodeProbe;
  readonly launcher: Launcher;
  readonly directories: LocalDirectories;
  readonly identity: LoadedIdentity;
  readonly name: string;
  readonly random: Random;
  readonly history: HistoryStore;
  readonly newLeaseId: () => LeaseId;
  readonly runnerPath: string;
  readonly mdnsWorkerUrl: URL;
  readonly workspaceWorkerUrl: URL;
  /** The options of `up`. A daemon that is not `detached` is started again by whatever started it. */
  readonly startedWith: { readonly flags: readonly string[]; readonly detached: boolean };
}
