import type { LocalDirectories } from '../adapters/os/directories.ts';
import type { NodeProbe } from '../adapters/os/system-probe.ts';
import type { LoadedIdentity } from '../adapters/tls/identity.ts';
import type { LeaseId } from '../base/ids.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { ClassLists } from '../core/policy/classify.ts';
import type { Launcher } from '../ports/launcher.ts';
import type { RunRequest } from '../ports/runner.ts';
import type { LoginEnvironment } from '../ports/system.ts';
import type { HistoryStore } from './origin/history-store.ts';
import type { OpenAuditLog } from './runtime/audit-log.ts';
import type { Config } from './runtime/config-schema.ts';
import type { Home } from './runtime/home.ts';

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
