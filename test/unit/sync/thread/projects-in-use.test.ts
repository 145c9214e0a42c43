import { expect, it } from 'vitest';
import {
  IN_USE_MS,
  KEPT_PATHS_MAX,
  unloadUnused,
} from '../../../../src/sync/thread/projects-in-use.ts';

const NOW_MS = 10 * IN_USE_MS;

/**
 * @param projects by name, how long ago each was scanned and how many paths it has; null if it was
 *   never scanned
 */
function unloadAmong(
  projects: Record<string, { agoMs: number; paths: number; isAhead?: true } | null>,
) {
  const unloaded: string[] = [];
  const loaded = Object.entries(projects).map(([name, scan]) => ({
    lastScan: scan && { atMs: NOW_MS - scan.agoMs, paths: scan.paths },
    isAhead: scan?.isAhead ?? false,
    unload: () => void unloaded.push(name),
  }));
  return { nextExpiryMs: unloadUnused(loaded, NOW_MS), unloaded: unloaded.toSorted() };
}

const SCANNED_LATELY = {
  fresh: { agoMs: 1000, paths: 10 },
  older: { agoMs: IN_USE_MS - 5, paths: 10 },
};

it('the sync thread keeps the projects that were scanned lately', () => {
  expect(unloadAmong(SCANNED_LATELY).unloaded).toEqual([]);
});

it('the sync thread says when the first of its projects expires', () => {
  expect(unloadAmong(SCANNED_LATELY).nextExpiryMs).toBe(5);
});

it('the sync thread unloads the projects that are not in use, whether or not they were ever scanned', () => {
  const projects = { expired: { agoMs: IN_USE_MS, paths: 10 }, unscanned: null };
  expect(unloadAmong(projects)).toEqual({ nextExpiryMs: null, unloaded: ['expired', 'unscanned'] });
});

it('the sync thread keeps the project that was used last, however large it is', () => {
  const projects = {
    small: { agoMs: 2000, paths: 10 },
    huge: { agoMs: 1000, paths: 2 * KEPT_PATHS_MAX },
  };
  expect(unloadAmong(projects).unloaded).toEqual(['small']);
});

it('the sync thread unloads the projects that would exceed the bound on paths, the longest unused first', () => {
  const paths = 0.4 * KEPT_PATHS_MAX;
  const projects = {
    third: { agoMs: 3, paths },
    first: { agoMs: 1, paths },
    second: { agoMs: 2, paths },
  };
  expect(unloadAmong(projects).unloaded).toEqual(['third']);
});

it('the sync thread unloads no project for one that was only sent ahead', () => {
  const paths = 0.6 * KEPT_PATHS_MAX;
  const projects = {
    used: { agoMs: 2, paths },
    ahead: { agoMs: 1, paths, isAhead: true as const },
  };
  expect(unloadAmong(projects).unloaded).toEqual(['ahead']);
});

it('a project that was only sent ahead does not put off the expiry of an older one', () => {
  const ahead = { agoMs: 1, paths: 10, isAhead: true as const };
  expect(unloadAmong({ ...SCANNED_LATELY, ahead }).nextExpiryMs).toBe(5);
});
