import { mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { ProjectRegistry } from '../../../../src/sync/origin/project-registry.ts';
import {
  type ReloadOptions,
  reloadProjectInUse,
} from '../../../../src/sync/origin/reload-in-use.ts';
import { PROJECT_FILE, storesIn } from '../../../../src/sync/round/state/store-paths.ts';
import { IN_USE_MS } from '../../../../src/sync/thread/projects-in-use.ts';
import type { NodeId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { ok } from '../../../../src/util/result.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const TOWER = 'a'.repeat(52) as NodeId;
const KEY = '1'.repeat(32);

/** @returns how often each side was asked to scan a project that has run on the tower */
async function scansWhenLinking({
  node = TOWER,
  usedAgoMs = 0,
  isLoaded = false,
  keyNow = KEY,
  stage = 'returned',
}) {
  const workspaces = folder();
  const root = folder();
  const store = join(storesIn(workspaces), KEY);
  const usedAt = new Date(Date.now() - usedAgoMs);
  mkdirSync(store, { recursive: true });
  writeFileSync(join(store, PROJECT_FILE), '{}');
  utimesSync(join(store, PROJECT_FILE), usedAt, usedAt);
  const registry = new ProjectRegistry(join(workspaces, 'projects.json'), silentLogger);
  registry.noteSent({ key: KEY, root }, TOWER);

  const send = vi.fn();
  const survey = vi.fn();
  await reloadProjectInUse(node, {
    registry,
    jobs: { all: [{ stage, terms: { scan: { project: { key: KEY } } } }] },
    home: { workspaces },
    log: silentLogger,
    link: () => ({ send }),
    projects: { scanRequest: () => ({}) },
    files: {
      survey,
      isLoaded: async () => isLoaded,
      findProject: async () => ok({ key: keyNow, root, kind: 'git' }),
    },
  } as unknown as ReloadOptions);
  return { here: survey.mock.calls.length, there: send.mock.calls.length };
}

it('a project in use is loaded on both sides when its node links up', async () => {
  expect(await scansWhenLinking({})).toEqual({ here: 1, there: 1 });
});

it('a project that is still in memory here is scanned only there when its node links up', async () => {
  expect(await scansWhenLinking({ isLoaded: true })).toEqual({ here: 0, there: 1 });
});

it('a project with a running job is not scanned ahead of its round when a node links up', async () => {
  expect(await scansWhenLinking({ stage: 'running' })).toEqual({ here: 0, there: 0 });
});

it('a folder that now belongs to another project is not scanned here when a node links up', async () => {
  expect(await scansWhenLinking({ keyNow: '2'.repeat(32) })).toEqual({ here: 0, there: 1 });
});

it('a project that is no longer in use is not loaded when its node links up', async () => {
  expect(await scansWhenLinking({ usedAgoMs: 2 * IN_USE_MS })).toEqual({ here: 0, there: 0 });
});

it('nothing is loaded when a node links up that has run no project', async () => {
  expect(await scansWhenLinking({ node: 'b'.repeat(52) as NodeId })).toEqual({ here: 0, there: 0 });
});
