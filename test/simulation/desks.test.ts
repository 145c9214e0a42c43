// Holds the promise that a mesh is never slower than none, on desks of unequal machines.
import { describe, expect, it } from 'vitest';
import { seededRandom, sumOf } from '../../src/util/index.ts';
import { drawSeed } from '../fixtures/seed.ts';
import { sized, thorough } from '../fixtures/soak.ts';
import {
  allHere,
  bestChoice,
  type Desk,
  DeskWorld,
  type Machine,
  meshwork,
  type Run,
  waitOf,
} from './desk-world.ts';
import { machine, randomDesk, SHORT_SUITE, stepsOf } from './desks.ts';

const OF_ALL_HERE_MAX = 1.1;
const OF_BEST_MAX = 1.25;

const play = (desk: Desk): Run[] => new DeskWorld(desk).play(meshwork(desk));

/** Sending is meshwork's own cost, which the promise leaves out. */
function keepsPromise(desk: Desk): boolean {
  const ours = sumOf(play(desk), (run) => run.seconds);
  const here = sumOf(new DeskWorld(desk).play(allHere()), waitOf);
  const best = sumOf(new DeskWorld(desk).play(bestChoice()), waitOf);
  return ours <= OF_ALL_HERE_MAX * here && ours <= OF_BEST_MAX * best;
}

function deskOf(machines: Machine[], { agents = 1, steps = 24, suite = SHORT_SUITE } = {}): Desk {
  const random = seededRandom(1);
  return { machines, agents: Array.from({ length: agents }, () => stepsOf(random, steps, suite)) };
}

const laptop = machine('laptop', 8, 1);
const slowLaptop = machine('laptop', 8, 0.5);
const workstation = machine('workstation', 20, 1, { claim: 0.9 });
const server = machine('server', 24, 0.33, { claim: 0.4 });
const boaster = machine('boaster', 16, 0.35, { claim: 1.4 });

it.each([
  { desk: 'a laptop beside an old server', machines: [laptop, server] },
  {
    desk: 'a busy workstation beside a slow laptop',
    machines: [{ ...workstation, load: [[0, 9]] as const }, machine('laptop', 4, 0.5)],
  },
  {
    desk: 'a laptop beside its faster twin',
    machines: [slowLaptop, machine('tower', 8, 1, { claim: 0.8 })],
  },
  {
    desk: 'a small laptop beside many slower cores',
    machines: [machine('laptop', 4, 1), machine('server', 32, 0.6)],
  },
  { desk: 'four agents on a laptop', machines: [laptop, workstation, server], agents: 4 },
  { desk: 'four agents on a workstation', machines: [workstation, laptop, server], agents: 4 },
])('the promise holds from the first command for $desk', ({ machines, agents }) => {
  expect(keepsPromise(deskOf(machines, { agents }))).toBe(true);
});

describe('a node that is slower than it says', () => {
  it('gets only a few commands', () => {
    const there = play(deskOf([laptop, boaster])).filter((run) => run.machine === 1);
    expect(there.length).toBeLessThanOrEqual(4);
  });

  it('is timed again only with short commands', () => {
    const suite = { ...SHORT_SUITE, serial: 10, parallel: 400 };
    const later = play(deskOf([laptop, boaster], { steps: 100, suite })).slice(10);
    const there = later.filter((run) => run.machine === 1);
    expect(new Set(there.map(({ step }) => step.parallel))).toEqual(new Set([0]));
  });

  it('gets the commands again once it has recovered', () => {
    const tower = machine('tower', 8, 1, {
      speed: [
        [0, 0.2],
        [150, 1],
      ],
    });
    const last = play(deskOf([slowLaptop, tower], { steps: 70 })).slice(-10);
    expect(last.map((run) => run.machine)).not.toContain(0);
  });
});

it('a node that slows down loses the commands within three of them', () => {
  const tower = machine('tower', 8, 1, {
    speed: [
      [0, 1],
      [200, 0.15],
    ],
  });
  const since = play(deskOf([slowLaptop, tower], { steps: 70 })).filter((run) => run.beganS > 200);
  expect(since.findIndex((run) => run.machine === 0)).toBeOneOf([0, 1, 2, 3]);
});

it('a suite that is seen to use one core comes back from many slower ones', () => {
  const suite = { ...SHORT_SUITE, line: 'pytest', serial: 30, parallel: 0 };
  const runs = play(deskOf([machine('laptop', 4, 1), machine('server', 32, 0.7)], { suite }));
  const suitesThere = runs.filter((run) => run.step.line === 'pytest' && run.machine === 1);
  expect(suitesThere).toHaveLength(1);
});

// The bounds on misses leave room for chance. Each test prints its share.
describe.runIf(thorough)('on random desks with long commands and changing load', () => {
  const DESKS = sized(500, 100);

  function expectFewMisses(shareMax: number, keeps: (seed: number) => boolean): void {
    const seeds = Array.from({ length: DESKS }, (_, at) => (at % 2 === 0 ? at + 1 : drawSeed()));
    const missed = seeds.filter((seed) => !keeps(seed));
    const found = `${missed.length} of ${DESKS} desks miss, with the seeds ${missed.join(' ')}`;
    console.log(found);
    expect(missed.length, found).toBeLessThanOrEqual(shareMax * DESKS);
  }

  it('the promise holds from the first command', () => {
    expectFewMisses(0.1, (seed) => keepsPromise(randomDesk(seed, false)));
  });

  it('the promise mostly holds from the first command beside a node that claims far too much', () => {
    expectFewMisses(0.4, (seed) => keepsPromise(randomDesk(seed, true)));
  });
});
