import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import {
  beginFamily,
  CHANGES_MAX,
  differenceSearch,
  noteChange,
  pathSearch,
  withChanges,
} from '../../../../src/sync/rules/related-maps.ts';
import { fewer } from '../../../fixtures/short-run.ts';

const manyPaths = (count: number, value: number | null) =>
  Array.from({ length: count }, (_, index) => [`${index}`, value] as const);
const changesOfOnePath = (count: number, value: number | null) =>
  Array.from({ length: count }, () => ['0', value] as const);
const value = fc.option(fc.nat(3));
const changes = fc.oneof(
  { weight: 60, arbitrary: fc.array(fc.tuple(fc.nat(8).map(String), value), { maxLength: 3 }) },
  { weight: 6, arbitrary: value.map((each) => manyPaths(100, each)) },
  { weight: 1, arbitrary: value.map((each) => changesOfOnePath(CHANGES_MAX - 2, each)) },
);
const step = fc.record({ changes, isInPlace: fc.boolean(), from: fc.nat(), searched: fc.nat() });

it('a search finds what a test of every path finds, in old and new maps of any history', async () => {
  const property = fc.property(fc.array(step, { minLength: 20 }), (steps) => {
    const findOnes = pathSearch<number>((number) => number === 1);
    const findDifferences = differenceSearch<number>(Object.is);
    const changing = new Map<string, number>();
    beginFamily(changing);
    const maps: ReadonlyMap<string, number>[] = [changing, new Map()];
    const mapAt = (index: number) => maps[index % maps.length] ?? changing;

    for (const one of steps) {
      const from = mapAt(one.from) === changing ? new Map(changing) : mapAt(one.from);
      if (!one.isInPlace) maps.push(withChanges(from, one.changes));
      for (const [path, number] of one.isInPlace ? one.changes : []) {
        if (number === null) changing.delete(path);
        else changing.set(path, number);
        noteChange(changing, path);
      }
      const map = mapAt(one.searched);
      const paths = [...new Set([...map.keys(), ...changing.keys()])].toSorted();
      // Vitest takes far longer to compare long lists than long texts.
      expect(findOnes(map).toSorted().join()).toBe(
        paths.filter((path) => map.get(path) === 1).join(),
      );
      expect(findDifferences(changing, map).toSorted().join()).toBe(
        paths.filter((path) => map.get(path) !== changing.get(path)).join(),
      );
    }
  });
  await fc.assert(property, { numRuns: fewer(30) });
});

it('a map with changes reads like a copy with those changes, and leaves the earlier map as it was', async () => {
  const contentOf = (map: ReadonlyMap<string, number>): string => {
    const visited: string[] = [];
    map.forEach((number, path) => visited.push(`${path},${number}`));
    const lists = [visited, [...map], [...map.keys()], [...map.values()]];
    const lookups = manyPaths(10, null).map(([path]) => [map.has(path), map.get(path)]);
    return JSON.stringify([map.size, lookups, lists.map((list) => list.map(String).toSorted())]);
  };
  const property = fc.property(fc.array(step, { minLength: 20 }), (steps) => {
    const first = { map: withChanges<number>(new Map(), []), copy: new Map<string, number>() };
    const pairs = [first];
    for (const one of steps) {
      const from = pairs[one.from % pairs.length] ?? first;
      const copy = new Map(from.copy);
      for (const [path, number] of one.changes) {
        if (number === null) copy.delete(path);
        else copy.set(path, number);
      }
      pairs.push({ map: withChanges(from.map, one.changes), copy });
    }
    for (const { map, copy } of pairs) expect(contentOf(map)).toBe(contentOf(copy));
  });
  await fc.assert(property, { numRuns: fewer(30) });
});

it('a second search tests only the paths that have changed', () => {
  const isOne = vi.fn((number: number) => number === 1);
  const findOnes = pathSearch(isOne);
  const map = withChanges(new Map<string, number>(), manyPaths(5000, 0));
  findOnes(map);
  isOne.mockClear();

  expect(findOnes(withChanges(map, [['7', 1]]))).toEqual(['7']);
  expect(isOne).toHaveBeenCalledTimes(1);
});

it('thousands of changes cost a search only once', () => {
  const isOne = vi.fn((number: number) => number === 1);
  const findOnes = pathSearch(isOne);
  const first = withChanges(new Map<string, number>(), manyPaths(20_000, 0));
  const built = withChanges(first, manyPaths(5000, 2));
  findOnes(first);
  isOne.mockClear();

  findOnes(built);
  findOnes(withChanges(built, [['7', 1]]));
  expect(isOne).toHaveBeenCalledTimes(5001);
});

it('a map whose owner notes no changes is searched whole each time', () => {
  const findOnes = pathSearch<number>((number) => number === 1);
  const map = new Map([['a', 1]]);
  findOnes(map);
  expect(findOnes(map.set('b', 1))).toEqual(['a', 'b']);
});
