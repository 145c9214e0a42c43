// An ordinary account can't take over what a container or `sudo` has made in its folders, but a
// container engine can give it that. The engine runs this machine's own `chown`, and pulls no image.
import { existsSync } from 'node:fs';
import { fillScript, MINUTE_MS, ok, type Result } from '../util/index.ts';
import { type EngineAccount, runEngine, runningContainers } from './container-engines.ts';
import SCRIPT from './hand-back.sh' with { type: 'text' };

/** Docker comes first, since rootless podman has rights only over its own containers' users. */
const ENGINES = ['docker', 'podman'];
const SYSTEM_FOLDERS = ['/usr', '/bin', '/lib', '/lib64'];
const CONFINED = '--rm --read-only --network none --userns host --security-opt label=disable';
const CHANGE_MS_MAX = 2 * MINUTE_MS;

export interface Engines {
  /** The first one that answers; null if none does. */
  readonly engine: string | null;
  /** What the running containers of all engines mount. */
  readonly mounts: readonly string[];
}

export interface OwnerChange {
  /** The real path of a folder of the account's. Nothing outside of it changes. */
  readonly top: string;
  /** What changes at each path: it alone, all folders in it, or all in it that is root's. */
  readonly task: 'path' | 'folders' | 'of_root';
  /** Each is relative to `top`. Its new owner is one that this engine has named, or '' for the account. */
  readonly paths: readonly (readonly [owner: string, path: string])[];
}

export async function askEngines(account: EngineAccount): Promise<Engines> {
  const answers = await Promise.all(ENGINES.map((engine) => runningContainers(engine, account)));
  const containers = answers.flatMap((answer) => (answer.ok ? answer.value : []));
  return {
    engine: ENGINES.find((_, at) => answers[at]?.ok) ?? null,
    mounts: containers.flatMap(({ mounts }) => mounts),
  };
}

/** @returns the former owner of each path. Only the disk shows which paths have changed */
export async function changeOwners(
  engine: string,
  { top, task, paths }: OwnerChange,
  account: EngineAccount,
): Promise<Result<string[], string>> {
  const run = (...args: string[]) => runEngine(engine, args, account, CHANGE_MS_MAX);
  const shell = ['/bin/sh', '-c', fillScript(SCRIPT), 'sh', top, task, ...paths.flat()];
  const linesOf = (ran: Result<string, string>) => (ran.ok ? ok(ran.value.split('\n')) : ran);
  if (engine === 'podman') return linesOf(await run('unshare', ...shell));

  const imported = await run('import', '/dev/null');
  if (!imported.ok) return imported;
  const emptyImage = imported.value.trim();
  const system = SYSTEM_FOLDERS.filter(existsSync).map((folder) => `${mountOf(folder)},readonly`);
  const ran = await run(
    'run',
    ...CONFINED.split(' '),
    ...system,
    mountOf(top),
    emptyImage,
    ...shell,
  );
  await run('rmi', emptyImage);
  return linesOf(ran);
}

/** Docker reads the value as a line of CSV. */
function mountOf(folder: string): string {
  const quoted = folder.replaceAll('"', '""');
  return `--mount=type=bind,"source=${quoted}","target=${quoted}"`;
}

/**
 * Lets the account remove all that lies in a folder, unless a container that runs still mounts
 * something in `usedAt`. The removal itself shows whether that has worked.
 */
export async function handBackForRemoval(
  top: string,
  usedAt: string,
  account: EngineAccount,
): Promise<void> {
  const { engine, mounts } = await askEngines(account);
  if (engine === null || mounts.some((mount) => mount.startsWith(`${usedAt}/`))) return;
  await changeOwners(engine, { top, task: 'folders', paths: [['', '.']] }, account);
}
