import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { loadLineage, saveLineage } from '../../../../src/mesh/identity/lineage.ts';
import { type Home, homeAt } from '../../../../src/settings/home-paths.ts';
import type { NodeId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';

const DESK = 'd'.repeat(52) as NodeId;
const ADDRESSES = [{ host: '10.0.0.1', port: 47_470 }];
const NOW_MS = 1000;

const lineageOf = (home: Home, node = DESK) => loadLineage(home, node, NOW_MS, silentLogger);

/** A home in which a daemon has run, and a free place for another. */
function usedHome() {
  const root = mkdtempSync(join(tmpdir(), 'lineage-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const home = homeAt(join(root, 'home'));
  const other = homeAt(join(root, 'other'));
  mkdirSync(home.identity, { recursive: true });
  saveLineage(home, lineageOf(home), ADDRESSES, silentLogger);
  return { home, other, before: lineageOf(home) };
}

test('a home that is renamed is no copy', () => {
  const { home, other, before } = usedHome();
  renameSync(home.path, other.path);
  expect(lineageOf(other)).toEqual(before);
});

test('a copy of a home knows its original, and where that has listened', () => {
  const { home, other, before } = usedHome();
  cpSync(home.path, other.path, { recursive: true, preserveTimestamps: true });
  expect(lineageOf(other)).toMatchObject({
    homes: [...before.homes, expect.any(String)],
    copied: { from: ADDRESSES, at_ms: NOW_MS },
  });
});

test('a copy that has got a new key has no original', () => {
  const { home, other } = usedHome();
  cpSync(home.path, other.path, { recursive: true });
  expect(lineageOf(other, 'e'.repeat(52) as NodeId).copied).toBeNull();
});

test('a home whose file of the lineage is damaged keeps the id by which its copies know it', () => {
  const { home, before } = usedHome();
  writeFileSync(home.lineage, '{');
  expect(lineageOf(home).homes).toEqual(before.homes);
});
