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

  interface Row {
    readonly agreed: MaybeEntry;
    readonly here: MaybeEntry;
    readonly there: MaybeEntry;
    readonly rules?: Partial<ReconcileRules>;
    readonly result: MaybeEntry;
    /** The versions that lose, each as its path and its side. */
    readonly lost?: readonly string[];
  }

  it.each<[string, Row]>([
    [
      'a change that waits',
      {
        agreed: old,
        here: old,
        there: theirs,
        rules: { holdReasons: new Set(['a']) },
        result: old,
      },
    ],
    [
      'the same content',
      { agreed: old, here: file('new', 2), there: file('new', 3), result: file('new', 3) },
    ],
    ['a touch there', { agreed: old, here: old, there: file('old', 5), result: file('old', 5) }],
    ['a change here', { agreed: old, here: mine, there: old, result: mine }],
    ['a deletion here', { agreed: old, here: undefined, there: old, result: undefined }],
    ['a change there', { agreed: old, here: old, there: theirs, result: theirs }],
    ['a deletion there', { agreed: old, here: old, there: undefined, result: undefined }],
    [
      'a deletion here and a change there',
      { agreed: old, here: undefined, there: theirs, result: theirs },
    ],
    [
      'a change here and a deletion there',
      { agreed: old, here: mine, there: undefined, result: mine },
    ],
    [
      'a folder here and a file there',
      { agreed: undefined, here: FOLDER, there: theirs, result: FOLDER, lost: ['a there'] },
    ],
    [
      'a file here and a folder there',
      { agreed: undefined, here: mine, there: FOLDER, result: FOLDER, lost: ['a here'] },
    ],
    [
      'texts that merge',
      {
        agreed: old,
        here: mine,
        there: theirs,
        rules: { merged: new Map([['a', both]]) },
        result: both,
      },
    ],
    [
      "a person's edit",
      { agreed: old, here: mine, there: theirs, result: mine, lost: ['a there'] },
    ],
    [
      'the later of two nodes',
      { agreed: old, here: mine, there: theirs, rules: ofNodes, result: theirs, lost: ['a here'] },
    ],
    [
      'a mode here and a content there',
      { agreed: old, here: file('old', 1, 0o755), there: theirs, result: file('theirs', 3, 0o755) },
    ],
  ])('reconcile follows its table: %s', (_, { agreed, here, there, rules, result, lost = [] }) => {
    const decided = decide({ a: agreed }, { a: here }, { a: there }, rules);
    expect(decided.result['a']).toEqual(result);
    expect(decided.lost).toEqual(lost);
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

  it('reconcile leaves a held change out of a build folder that wins', () => {
    const agreed = { build: FOLDER, 'build/a': old };
    const there = { ...agreed, 'build/a': theirs, 'build/waits': theirs };
    const { result } = decide(agreed, { build: FOLDER }, there, {
      holdReasons: new Set(['build/waits']),
    });
    expect(result).toEqual({ ...agreed, 'build/a': theirs });
  });

  it('reconcile never mixes a database with the journal of another version', () => {
    const { result, lost } = decide({ db: old }, { db: mine }, { db: old, 'db-wal': theirs });
    expect(result).toEqual({ db: mine });
    expect(lost).toEqual(['db there', 'db-wal there']);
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
    'whatever the three states are, every new content is in the resulting tree or among the losers',
    async () => {
      await fc.assert(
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

  it('whatever has changed on one side alone, the result is that side', async () => {
    await fc.assert(
      fc.property(anyStates, ([agreed, changed]) => {
        expect(decide(agreed, changed, agreed)).toMatchObject({ lost: [] });
        expect(decide(agreed, changed, agreed).result).toEqual(changed);
        expect(decide(agreed, agreed, changed).result).toEqual(changed);
      }),
      { numRuns: fewer(1000) },
    );
  });
});
