/** A copy of `desk`'s MESHWORK_HOME runs on another machine, in a mesh with `tower` and `attic`. */
import { describe, expect, test } from 'vitest';
import type { LinkEnd } from '../../src/mesh/rules/doubles/sightings.ts';
import { pick } from '../../src/util/index.ts';
import { DoublesWorld, type Machine } from './doubles-world.ts';
import { runSeed, shareOfSeeds } from './seeds.ts';

/** A silent link is closed, a lost double is forgotten, and all have dialled again. */
const SETTLE_MS = 60_000;
const ENDS: readonly LinkEnd[] = ['stopped', 'lost', 'silent'];
const BOTH = ['copy', 'desk'];

type Scene = Readonly<
  Record<'desk' | 'tower' | 'attic', Machine> & { world: DoublesWorld; settle: () => void }
>;

/** Plays a scene with several seeds. Only `tower` and `attic` run at its beginning. */
function play(act: (scene: Scene) => void): void {
  for (const seed of shareOfSeeds(0.15))
    runSeed(seed, () => {
      const world = new DoublesWorld(seed);
      const desk = world.add('desk');
      const tower = world.add('tower');
      const attic = world.add('attic');
      world.start(tower, attic);
      act({ world, desk, tower, attic, settle: () => world.runFor(SETTLE_MS) });
    });
}

/** Starts the original, then its copy, and lets the mesh settle after each. */
function startBoth({ world, desk, settle }: Scene): Machine {
  const copy = world.copy(desk, 'copy');
  for (const machine of [desk, copy]) {
    world.start(machine);
    settle();
  }
  return copy;
}

function forbidPartners(world: DoublesWorld, machine: Machine): void {
  world.onStep = () => {
    const partners = world.partnersOf(machine);
    if (partners.length > 0) throw new Error(`${machine.name} has a link with ${partners.join()}`);
  };
}

function forbidDoubles(world: DoublesWorld, observers: readonly Machine[]): void {
  world.onStep = () => {
    const misled = observers.find((machine) => world.doublesSeenBy(machine).length > 0);
    if (misled !== undefined) throw new Error(`${misled.name} sees a double`);
  };
}

function expectOriginalServes({ world, desk, tower, attic }: Scene, copy: Machine): void {
  for (const machine of [desk, copy, tower, attic])
    expect(world.doublesSeenBy(machine), machine.name).toEqual(BOTH);
  expect(world.partnersOf(desk)).toContain('tower');
  expect(world.partnersOf(copy)).toEqual([]);
}

describe('a copy beside its original', () => {
  test('a copy that starts after the original never gets a link', () =>
    play((scene) => {
      const { world, desk, settle } = scene;
      const copy = world.copy(desk, 'copy');
      world.start(desk);
      settle();
      forbidPartners(world, copy);
      world.start(copy);
      settle();
      expectOriginalServes(scene, copy);
    }));

  test('a copy that starts before the original gives way to it', () =>
    play((scene) => {
      const { world, desk, settle } = scene;
      const copy = world.copy(desk, 'copy');
      world.start(copy);
      settle();
      world.start(desk);
      settle();
      expectOriginalServes(scene, copy);
    }));

  test('a copy that starts while the original sleeps gives way when that wakes', () =>
    play((scene) => {
      const { world, desk, settle } = scene;
      const copy = world.copy(desk, 'copy');
      world.start(desk);
      settle();
      world.sleep(desk);
      world.start(copy);
      settle();
      world.wake(desk);
      settle();
      expectOriginalServes(scene, copy);
    }));

  test('a copy is found although no node sees both, and the two do not see each other', () =>
    play((scene) => {
      const { world, desk, tower, attic, settle } = scene;
      const copy = world.copy(desk, 'copy');
      world.separate(desk, copy);
      world.separate(desk, attic);
      world.separate(copy, tower);
      world.start(desk, copy);
      settle();
      expectOriginalServes(scene, copy);
    }));

  test('a copy and its original find each other without a third node', () =>
    play((scene) => {
      const { world, desk, tower, attic } = scene;
      for (const machine of [tower, attic]) world.stop(machine, 'stopped');
      const copy = startBoth(scene);
      for (const machine of [desk, copy]) expect(world.doublesSeenBy(machine)).toEqual(BOTH);
    }));

  test('a known copy gets no link while the original sleeps', () =>
    play((scene) => {
      const { world, desk } = scene;
      forbidPartners(world, startBoth(scene));
      world.sleep(desk);
      world.runFor(5 * SETTLE_MS);
    }));

  test('a known copy gets no link while either daemon restarts', () =>
    play((scene) => {
      const { world, desk, settle } = scene;
      const copy = startBoth(scene);
      forbidPartners(world, copy);
      for (const machine of [desk, copy]) {
        world.stop(machine, 'lost');
        world.runFor(2000);
        world.start(machine);
        settle();
      }
      expectOriginalServes(scene, copy);
    }));

  test.each(ENDS)(
    'the original is linked, and no double any more, after the copy has ended as %s',
    (end) =>
      play((scene) => {
        const { world, desk, tower, attic, settle } = scene;
        world.stop(startBoth(scene), end);
        settle();
        for (const machine of [desk, tower, attic])
          expect(world.doublesSeenBy(machine)).toEqual([]);
        expect(world.partnersOf(desk)).toEqual(['attic', 'tower']);
      }),
  );

  test('a copy takes the place of an original that was stopped', () =>
    play((scene) => {
      const { world, desk, settle } = scene;
      const copy = startBoth(scene);
      world.stop(desk, 'stopped');
      settle();
      expect(world.partnersOf(copy)).toEqual(['attic', 'tower']);
    }));

  test('a copy that is stopped and started takes the place of an original that has vanished', () =>
    play((scene) => {
      const { world, desk, settle } = scene;
      const copy = startBoth(scene);
      world.stop(desk, 'silent');
      settle();
      world.stop(copy, 'stopped');
      world.runFor(2000);
      world.start(copy);
      settle();
      expect(world.partnersOf(copy)).toEqual(['attic', 'tower']);
    }));
});

describe('two clones of a disk', () => {
  function startClones(
    { world, desk, settle }: Scene,
    { seeEachOther }: { seeEachOther: boolean },
  ): Machine {
    const copy = world.cloneDisk(desk, 'copy');
    if (!seeEachOther) world.separate(desk, copy);
    world.start(desk, copy);
    settle();
    return copy;
  }

  test.each([true, false])(
    'neither clone gets a link to another node (they see each other: %s)',
    (seeEachOther) =>
      play((scene) => {
        const { world, desk, tower, attic } = scene;
        const copy = startClones(scene, { seeEachOther });
        for (const machine of [desk, copy, tower])
          expect(world.doublesSeenBy(machine)).toEqual(BOTH);
        expect(world.partnersOf(tower)).toEqual(['attic']);
        expect(world.partnersOf(attic)).toEqual(['tower']);
      }),
  );

  test.each(ENDS)('a clone gets its links back after the other one has ended as %s', (end) =>
    play((scene) => {
      const { world, desk, settle } = scene;
      world.stop(startClones(scene, { seeEachOther: true }), end);
      settle();
      expect(world.partnersOf(desk)).toEqual(['attic', 'tower']);
    }),
  );
});

describe('one daemon at a time', () => {
  test.each(ENDS)('a home that is moved after its daemon has ended as %s is no double', (end) =>
    play(({ world, desk, tower, attic, settle }) => {
      const moved = world.copy(desk, 'moved');
      forbidDoubles(world, [moved, tower, attic]);
      world.start(desk);
      settle();
      world.stop(desk, end);
      world.start(moved);
      settle();
      expect(world.partnersOf(moved)).toEqual(['attic', 'tower']);
    }),
  );

  test('no restart, crash, power cut or sleep is taken for a double', () =>
    play(({ world, desk, tower, attic, settle }) => {
      // The others tell of a home that was once moved, so their late reports play a part, too.
      const moved = world.copy(desk, 'moved');
      const machines = [moved, tower, attic];
      forbidDoubles(world, machines);
      world.start(moved);

      for (let trouble = 0; trouble < 30; trouble++) {
        const machine = pick(world.random, machines) ?? moved;
        const end = pick(world.random, [...ENDS, 'sleeps'] as const) ?? 'lost';
        if (end === 'sleeps') world.sleep(machine);
        else world.stop(machine, end);
        world.runFor(world.random.next() ** 3 * 30_000);
        if (end === 'sleeps') world.wake(machine);
        else world.start(machine);
        world.runFor(world.random.next() * 10_000);
      }

      settle();
      expect(world.partnersOf(moved)).toEqual(['attic', 'tower']);
    }));
});
