import { expect, it } from 'vitest';
import type { Entries, FileEntry } from '../../../../../src/protocol/sync/file-entry.ts';
import { fileOf, type States } from '../../../../../src/sync/rules/round/path-states.ts';
import { reconcile } from '../../../../../src/sync/rules/round/reconcile.ts';

const SOURCE = 'src/a.js';
const INSTALLED = 'node_modules/a/a.js';

function file(hash: string, twin?: string): FileEntry {
  return { kind: 'file', size: 1, mode: 0o644, timeUs: 1, hash, twin };
}

const linked = (hash: string): Entries =>
  new Map([
    [SOURCE, file(hash)],
    [INSTALLED, file(hash, SOURCE)],
  ]);

const parted = (source: string, installed: string): Entries =>
  new Map([
    [SOURCE, file(source)],
    [INSTALLED, file(installed)],
  ]);

function statesOf(agreed: Entries, here: Entries, there: Entries): States {
  const changed = new Set([SOURCE, INSTALLED]);
  return { agreed, here, there, changed, ignoredRootOf: () => null, builds: new Set() };
}

it.each([
  { cause: 'a round that placed only the first name', there: parted('new', 'old'), twin: SOURCE },
  { cause: 'a round that placed only the second name', there: parted('old', 'new'), twin: SOURCE },
  { cause: 'a copy', there: parted('old', 'old'), twin: undefined },
  { cause: 'a save by rename', there: parted('saved', 'old'), twin: undefined },
])(
  'after $cause has cut a hard link there, the plan links its second name to $twin',
  ({ there, twin }) => {
    const rules = {
      units: new Map(),
      holdReasons: new Set<string>(),
      winnerAt: () => null,
      merged: new Map(),
    };
    const { plan } = reconcile(statesOf(linked('old'), linked('new'), there), rules);
    expect(fileOf(plan.get(INSTALLED))?.twin).toBe(twin);
  },
);
