import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { reconcile, type ReconcileRules } from '../../../../../src/sync/rules/round/reconcile.ts';
import {
  type MaybeEntry,
  FOLDER,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isSame,
  type States,
  atomicUnitsOf,
} from '../../../../../src/sync/rules/round/path-states.ts';
import type { Entry, FileEntry } from '../../../../../src/protocol/sync/file-entry.ts';
import { fewer } from '../../../../fixtures/short-run.ts';
import { thorough } from '../../../../fixtures/soak.ts';

type Tree = Readonly<Record<string, MaybeEntry>>;

const file = (hash: string, timeUs = 1, mode = 0o644): FileEntry => ({
  kind: 'file',
  size: 1,
  mode,
  timeUs,
  hash,
});
const mapOf = (tree: Tree) =>
  new Map(Object.entries(tree).filter((pair): pair is [string, Entry] => pair[1] !== undefined));

/** All below `build` is an ignored build folder. */
function decide(
  agreedTree: Tree,
  hereTree: Tree,
  thereTree: Tree,
  more: Partial<ReconcileRules> = {},
) {
  const agreed = mapOf(agreedTree);
  const here = mapOf(hereTree);
  const there = mapOf(thereTree);
  const paths = new Set([...agreed.keys(), ...here.keys(), ...there.keys()]);
  const differs = (path: string) =>
    [here, there].some((side) => !isSame(side.get(path), agreed.get(path)));
  const ignoredRootOf = (path: string) => (path.startsWith('build') ? 'build' : null);
  const states: States = {
    agreed,
    here,
    there,
    changed: new Set([...paths].filter(differs)),
    ignoredRootOf,
    builds: new Set(['build']),
  };
  const units = atomicUnitsOf(states);
  const rules: ReconcileRules = {
    units,
    holdReasons: new Set(),
    winnerAt: () => 'here',
    merged: new Map(),
    ...more,
  };
  const { plan, losers } = reconcile(states, rules);
  const result = mapOf({ ...agreedTree, ...Object.fromEntries(plan) });
  return {
    result: Object.fromEntries(result),
    lost: losers.map(({ path, side }) => `${path} ${side}`),
    losers,
  };
}

describe('the table', () => {
  const old = file('old');
  const mine = file('mine', 2);
  const theirs = file('theirs', 3);
  const both = file('both', 3);
  const ofNodes = { winnerAt: () => null };

  it.each<
    [string, MaybeEntry, MaybeEntry, MaybeEntry, Partial<ReconcileRules>, MaybeEntry, string[]]
  >([
    ['a change that waits', old, old, theirs, { holdReasons: new Set(['a']) }, old, []],
    ['the same content', old, file('new', 2), file('new', 3), {}, file('new', 3), []],
    ['a touch there', old, old, file('old', 5), {}, file('old', 5), []],
    ['a change here', old, mine, old, {}, mine, []],
    ['a deletion here', old, undefined, old, {}, undefined, []],
    ['a change there', old, old, theirs, {}, theirs, []],
    ['a deletion there', old, old, undefined, {}, undefined, []],
    ['a deletion here and a change there', old, undefined, theirs, {}, theirs, []],
    ['a change here and a deletion there', old, mine, undefined, {}, mine, []],
    ['a folder here and a file there', undefined, FOLDER, theirs, {}, FOLDER, ['a there']],
    ['a file here and a folder there', undefined, mine, FOLDER, {}, FOLDER, ['a here']],
    ['texts that merge', old, mine, theirs, { merged: new Map([['a', both]]) }, both, []],
    ["a person's edit", old, mine, theirs, {}, mine, ['a there']],
    ['the later of two nodes', old, mine, theirs, ofNodes, theirs, ['a here']],
    [
      'a mode here and a content there',
      old,
      file('old', 1, 0o755),
      theirs,
      {},
      file('theirs', 3, 0o755),
      [],
    ],
  ])('reconcile follows its table: %s', (_, agreed, here, there, rules, result, lost) => {
    const decided = decide({ a: agreed }, { a: here }, { a: there }, rules);
    expect([decided.result['a'], decided.lost]).toEqual([result, lost]);
  });

  it('reconcile gives a build folder to one side as a whole', () => {
    const agreed = { build: FOLDER, 'build/a': old, 'build/b': old };
    const here = { ...agreed, 'build/a': mine };
    const there = { ...agreed, 'build/a': theirs, 'build/b': theirs };
    expect(decide(agreed, here, there).result).toEqual(here);
    expect(decide(agreed, here, there, ofNodes).result).toEqual(there);
  });

  it.each<[string, Tree, Tree, 'joined' | 'whole']>([
    ['different files', { 'build/a': mine }, { 'build/b': theirs }, 'joined'],
    [
      'one file alike',
      { 'build/a': both, 'build/c': mine },
      { 'build/a': both, 'build/d': theirs },
      'joined',
    ],
    ['a deletion and another file', { 'build/a': undefined }, { 'build/c': theirs }, 'joined'],
    ['a state on one side', { 'build/c': mine }, { 'build/.ninja_log': theirs }, 'joined'],
    [
      'states of two trees',
      { 'build/x/.ninja_log': mine },
      { 'build/y/.ninja_log': theirs },
      'joined',
    ],
    [
      'states of one tree',
      { 'build/CMakeCache.txt': mine },
      { 'build/x/.ninja_log': theirs },
      'whole',
    ],
    [
      'a file and its deletion',
      { 'build/a': mine },
      { 'build/a': undefined, 'build/b': undefined },
      'whole',
    ],
  ])('reconcile follows its table in a build folder: %s', (_, ofHere, ofThere, outcome) => {
    const agreed = {
      build: FOLDER,
      'build/x': FOLDER,
      'build/y': FOLDER,
      'build/a': old,
      'build/b': old,
    };
    const { result } = decide(agreed, { ...agreed, ...ofHere }, { ...agreed, ...ofThere });
    expect(result).toEqual({ ...agreed, ...ofHere, ...(outcome === 'joined' ? ofThere : {}) });
  });

  it('reconcile keeps a change that waits out of a unit that wins', () => {
    const agreed = { build: FOLDER, 'build/a': old };
    const there = { ...agreed, 'build/a': theirs, 'build/waits': theirs };
    const { result } = decide(agreed, { build: FOLDER }, there, {
      holdReasons: new Set(['build/waits']),
    });
    expect(result).toEqual({ ...agreed, 'build/a': theirs });
  });

  it('reconcile never mixes a database with the journal of another version', () => {
    const { result, lost } = decide({ db: old }, { db: mine }, { db: old, 'db-wal': theirs });
    expect([result, lost]).toEqual([{ db: mine }, ['db there', 'db-wal there']]);
  });

  it('reconcile keeps a folder that was deleted there for a file that is new in it here', () => {
    const agreed = { d: FOLDER, 'd/old': old };
    expect(decide(agreed, { ...agreed, 'd/new': mine }, {}).result).toEqual({
      d: FOLDER,
      'd/new': mine,
    });
  });
});

describe('any three states', () => {
  const PATHS = ['a', 'a/x', 'a/x/y', 'a/z', 'b', 'b-wal', 'build', 'build/o', 'build/p'];
  const anyAt = fc.oneof(
    fc.constantFrom<MaybeEntry>(undefined, FOLDER, FOLDER, { kind: 'link', target: 't' }),
    fc.tuple(fc.constantFrom('1', '2', '3'), fc.nat(2)).map(([hash, timeUs]) => file(hash, timeUs)),
  );
  const anyChange = fc.dictionary(fc.constantFrom(...PATHS), anyAt, { noNullPrototype: true });
  const liesInFolders = (tree: Tree, path: string) =>
    foldersAbove(path).every((one) => tree[one]?.kind === 'folder');
  const sound = (tree: Tree): Tree =>
    Object.fromEntries([...mapOf(tree)].filter(([path]) => liesInFolders(tree, path)));
  const anyStates = fc.tuple(anyChange, anyChange, anyChange).map(([first, mine, theirs]) => {
    const agreed = sound({ a: FOLDER, build: FOLDER, ...first });
    return [agreed, sound({ ...agreed, ...mine }), sound({ ...agreed, ...theirs })] as const;
  });

  it.runIf(thorough)(
    'any three states give a tree in which every new content is, or is among the losers',
    () => {
      fc.assert(
        fc.property(
          anyStates,
          fc.constantFrom('here' as const, null),
          ([agreed, here, there], winner) => {
            const { result, losers } = decide(agreed, here, there, { winnerAt: () => winner });
            expect(result).toEqual(sound(result));
            for (const [path, entry] of [...Object.entries(here), ...Object.entries(there)]) {
              if (!isFileOrLink(entry) || hasSameContent(entry, agreed[path])) continue;
              const kept = [
                result[path],
                ...losers.filter((one) => one.path === path).map((one) => one.entry),
              ];
              expect(kept.some((one) => hasSameContent(one, entry))).toBe(true);
            }
          },
        ),
        { numRuns: 3000 },
      );
    },
  );

  it('any three states give the one side that changed', () => {
    fc.assert(
      fc.property(anyStates, ([agreed, changed]) => {
        expect(decide(agreed, changed, agreed)).toMatchObject({ lost: [] });
        expect(decide(agreed, changed, agreed).result).toEqual(changed);
        expect(decide(agreed, agreed, changed).result).toEqual(changed);
      }),
      { numRuns: fewer(1000) },
    );
  });
});
