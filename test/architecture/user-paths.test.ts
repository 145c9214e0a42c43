import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, it } from 'vitest';

const ROOT = resolve(import.meta.dirname, '../..');
/**
 * The files on the main threads of daemon and runner that may use `node:fs`, by what they touch. No path that a user or a
 * peer names is among that: such a call may never return, and goes through `src/host/user-files.ts`.
 */
const MAY_TOUCH: Record<string, string> = {
  'what is in MESHWORK_HOME': `runner/* node/runtime/* adapters/journal/* adapters/tls/* node/old-executors/* node/cluster/*
    node/old-origins/change-packs node/api/client node/control/server node/daemon node/drain-control node/mesh/node-state
    node/origin/history-store node/origin/job-values node/projects/book node/projects/secret-decisions
    node/projects/tree-jobs adapters/process/instance-lock adapters/process/runner-start adapters/process/made-paths
    adapters/workspace/workspace-thread host/disk-room host/file-fault host/plain-path host/replace-file host/ssh`,
  'the trees in MESHWORK_HOME': `adapters/workspace/files/* adapters/process/path-views node/workspaces/place
    node/workspaces/prepare-stamps node/workspaces/sessions`,
  'descriptors, terminals and control groups': `adapters/process/control-groups adapters/process/pipe-pool
    adapters/process/spawn adapters/process/suspend-key adapters/process/terminal`,
  'the system, and the account that runs commands': `host/process-table host/system/* host/run-program adapters/os/cgroup
    adapters/os/exec-user adapters/os/facts-file adapters/os/hardware adapters/os/listening-ports adapters/os/load
    adapters/os/login-environment adapters/os/system-probe node/origin/environment-passing`,
  'the current directory, for fronts only': 'host/current-folder',
  'any path, on other threads': 'host/user-files',
};
/** These functions of the files above take any path, so only the named files may call them. */
const LENT: Record<string, string> = {
  directoryAsShown: 'host/current-folder',
  readSettingsFile: 'node/runtime/*',
  'lookAt|lookThroughLinks|readBytes|readByteText|resolveLinks': 'adapters/workspace/files/* node/workspaces/preparer',
};

const { metafile } = buildSync({
  absWorkingDir: ROOT,
  entryPoints: ['src/node/daemon.ts', 'src/runner/main.ts'],
  outdir: 'unwritten',
  bundle: true,
  write: false,
  metafile: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
});

const filesWith = (pattern: RegExp, except: string): string[] =>
  Object.keys(metafile.inputs)
    .filter((file) => pattern.test(readFileSync(resolve(ROOT, file), 'utf8')))
    .filter(
      (file) => !except.split(/\s+/).some((name) => new RegExp(`^src/${name.replace('*', '.*')}\\.ts$`).test(file)),
    );

it('lets the daemon and the runner touch only their own files directly', () => {
  const usesFiles = /^import (?!type |\{ constants \})[^;]*'node:fs(\/promises)?';/m;
  expect(filesWith(usesFiles, Object.values(MAY_TOUCH).join(' '))).toEqual([]);
});

it.each(Object.entries(LENT))('lets few files call %s', (names, callers) => {
  expect(filesWith(new RegExp(`import \\{[^}]*\\b(${names})\\b`), callers)).toEqual([]);
});
