import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LocalProjects, type LocalProjectsOptions } from '../../../src/daemon/local-projects.ts';
import { ensureHome } from '../../../src/settings/ensure-home.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { storesIn } from '../../../src/sync/round/state/store-paths.ts';
import { HOUR_MS } from '../../../src/util/index.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../fixtures/this-node.ts';

const folder = temporaryFolders();

/** A node whose sync thread only notes its calls, and reports one job's changes as overdue. */
function startedNode() {
  vi.useFakeTimers();
  const home = homeAt(join(folder(), 'home'));
  ensureHome(home);
  const calls: string[] = [];
  const overdue = [{ name: 'app', root: '/app', waiting: ['job'] }];
  const operation = (name: string) => async () => {
    calls.push(name);
    return name === 'overdueChanges' ? overdue : [];
  };
  const projects = new LocalProjects({
    ...fakeNode({ home, mesh: () => ({ trust: { members: new Map() } }) }),
    files: new Proxy({}, { get: (_, name: string) => operation(name) }),
    ageLimits: { daysByClock: (days: number) => days },
    views: { isLongUnused: false },
  } as unknown as LocalProjectsOptions);
  projects.start();
  onTestFinished(() => {
    projects.stop();
    vi.useRealTimers();
  });
  return { home, projects, calls, passHour: () => vi.advanceTimersByTimeAsync(HOUR_MS) };
}

it('a node without projects does not start its sync thread to sweep', async () => {
  const { calls, passHour } = startedNode();
  await passHour();
  expect(calls).toEqual([]);
});

it('the store of a project is swept, although no job has used it since the start', async () => {
  const { home, calls, passHour } = startedNode();
  await passHour();
  mkdirSync(join(storesIn(home.workspaces), 'project'), { recursive: true });
  await passHour();
  expect(calls).toContain('sweepProjects');
});

it("another node's trees are swept, although no job has used them since the start", async () => {
  const { home, calls, passHour } = startedNode();
  mkdirSync(join(home.trees, 'origin'), { recursive: true });
  await passHour();
  expect(calls).toContain('sweep');
});

it('the notice of overdue changes ends when the last store is gone', async () => {
  const { home, projects, passHour } = startedNode();
  const store = join(storesIn(home.workspaces), 'project');
  mkdirSync(store, { recursive: true });
  await passHour();
  expect(projects.notices).toHaveLength(1);

  rmSync(store, { recursive: true });
  await passHour();
  expect(projects.notices).toEqual([]);
});
