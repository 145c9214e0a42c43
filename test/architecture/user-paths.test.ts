import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, it } from 'vitest';

const ROOT = resolve(import.meta.dirname, '../..');
/**
 * The files on the main threads of daemon and runner that may use `node:fs`, by what they touch. No
 * path that a user or a peer names is among that: such a call may never return, and goes through
 * `src/platform/files/user-files.ts`.
 */
const MAY_TOUCH: Record<string, string> = {
  'what is in MESHWORK_HOME': `processes/runner/* settings/* mesh/audit/* daemon/daemon-log daemon/migration/* daemon/load-history platform/program-hash platform/files/disk-clock commands/environment/git-identity commands/environment/time-zone platform/storage/* mesh/identity/* jobs/cluster/*
    client/api-client daemon/doctor/disks split/history split/split-facts daemon/control/server daemon/daemon daemon/drain-control daemon/local-projects mesh/stored-state
    jobs/executor/attempt-notes jobs/origin/history/tries-by-hand jobs/origin/history/history-file jobs/origin/journal/variable-files sync/origin/project-registry sync/origin/secret-decisions
    sync/origin/tree-jobs processes/copied-runner processes/runner-start processes/views/made-paths
    sync/thread/sync-thread platform/files/disk-space platform/files/file-fault platform/files/plain-path platform/files/replace-file platform/ssh
    platform/files/json-file sync/executor/compose/compose-wrappers split/catcher-folders platform/pass-through`,
  'the trees in MESHWORK_HOME': `sync/files/* processes/views/path-views processes/views/view-cache sync/executor/project-path
    sync/executor/prepare-stamps sync/executor/tree-sessions`,
  'descriptors, terminals and control groups': `processes/control-group* processes/pipe-pool
    platform/files/descriptors processes/spawn processes/terminal processes/terminal-keys`,
  'the system, and the account that runs commands': `platform/process-table platform/system/* platform/run-program platform/machine/cgroup
    platform/machine/hardware platform/machine/listening-ports platform/machine/load
    platform/machine/login-environment platform/machine/login-variables platform/machine/exec-user platform/machine/system-probe jobs/origin/sent-environment`,
  'the service of this node': 'client/system-service platform/service/*',
  'the package that runs': 'client/program-folder',
  'the current directory, for fronts only': 'platform/files/current-folder',
  'what the files of this table name': 'platform/files/if-there',
  'any path, on other threads': 'platform/files/file-calls',
};
/** These functions of the files above take any path, so only the named files may call them. */
const LENT: Record<string, string> = {
  directoryAsShown: 'platform/files/current-folder',
  readSettingsFile: 'settings/*',
  'namesIn|textIn': Object.values(MAY_TOUCH).join(' '),
  '(?:read|write)JsonFile(?:Async)?': `platform/files/json-file split/history mesh/identity/* mesh/stored-state jobs/origin/history/history-file jobs/origin/journal/variable-files
    sync/origin/project-registry sync/origin/secret-decisions sync/origin/tree-jobs client/system-service
    jobs/origin/history/track-store jobs/origin/journal/back-ports-file settings/network-wish platform/machine/facts-file platform/machine/core-speed
    jobs/containers/followed-containers sync/origin/secrets-files sync/origin/work-trees daemon/migration/*
    platform/storage/age-limits`,
  'lstatOrNull|statOrNull|readBytes|readByteText|resolveLinks':
    'sync/files/* sync/executor/preparation sync/executor/dependency-installer',
};

const { metafile } = buildSync({
  absWorkingDir: ROOT,
  entryPoints: ['src/daemon/daemon.ts', 'src/processes/runner/main.ts'],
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
      (file) =>
        !except
          .split(/\s+/)
          .some((name) => new RegExp(`^src/${name.replace('*', '.*')}\\.ts$`).test(file)),
    );

it('on the main threads of daemon and runner, only the listed files use node:fs', () => {
  const usesFiles = /^import (?!type |\{ constants \})[^;]*'node:fs(\/promises)?';/m;
  expect(filesWith(usesFiles, Object.values(MAY_TOUCH).join(' '))).toEqual([]);
});

it.each(Object.entries(LENT))(
  'in daemon and runner, only the listed files import %s',
  (names, callers) => {
    expect(filesWith(new RegExp(`import \\{[^}]*\\b(${names})\\b`), callers)).toEqual([]);
  },
);
