import { describe, expect, test } from 'vitest';
import type {
  Candidate,
  UnseenMember,
} from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { place } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import { candidate, idOf, type Overrides, request, RULES, self } from './nodes.ts';

const INTEL = 'TigerLake-LP GT2 [Iris Xe Graphics]';
const NVIDIA = 'NVIDIA GeForce RTX 4090';

const laptop = (...gpus: string[]): Candidate => self({ facts: { gpus } });
const tower = (overrides: Overrides = {}): Candidate =>
  candidate('tower', { facts: { gpus: [NVIDIA] }, ...overrides });

/** The nodes that are asked to run a job with `--need gpu`, or else why it is refused. */
function askedAmong(nodes: Candidate[], unseen: UnseenMember[] = []): string[] | string {
  const context = { nodes, unseen, rules: RULES, random: seededRandom(1) };
  const placement = place(request({ requires: { capabilities: ['gpu'] } }), context);
  if (placement.kind === 'impossible') return placement.message;
  return placement.ordered.map(({ name }) => name).toSorted();
}

// The names are those of lspci without the maker, as systeminformation gives them, and of macOS.
describe('the names of GPUs', () => {
  test.each([
    INTEL,
    'CoffeeLake-H GT2 [UHD Graphics 630]',
    '3rd Gen Core processor Graphics Controller',
    'Meteor Lake-P [Intel Arc Graphics]',
    'Lunar Lake [Intel Arc Graphics 130V / 140V]',
    'Panther Lake [Arc B390]',
    'Intel UHD Graphics 630',
    'Intel Iris Pro',
    'Raphael',
    'Phoenix1',
    'Barcelo',
    'Cezanne [Radeon Vega Series / Radeon Vega Mobile Series]',
    'Picasso/Raven 2 [Radeon Vega Series / Radeon Vega Mobile Series]',
    'Granite Ridge [Radeon Graphics]',
    'Rembrandt [Radeon 680M]',
    'Strix [Radeon 880M / 890M]',
    'AMD Radeon 780M',
    'Device 7d55',
  ])('%s does not meet `gpu` beside a member with a graphics card', (name) => {
    expect(askedAmong([laptop(name), tower()])).toEqual(['tower']);
  });

  test.each([
    'DG2 [Arc A770]',
    'DG1 [Iris Xe MAX Graphics]',
    'Battlemage G21 [Arc B580]',
    'Navi 31 [Radeon RX 7900 XT/7900 XTX/7900 GRE/7900M]',
    'Ellesmere [Radeon RX 470/480/570/570X/580/580X/590]',
    'Vega 10 XL/XT [Radeon RX Vega 56/64]',
    'AMD Radeon Pro 5500M',
    'Apple M3 Max',
    'NVIDIA GeForce RTX 4060 Laptop GPU',
    'NVIDIA Graphics Device',
    'Tesla T4',
    'gpu:a100:4',
  ])('%s meets `gpu` beside a member with a graphics card', (name) => {
    expect(askedAmong([laptop(name), tower()])).toEqual(['here', 'tower']);
  });
});

describe('integrated graphics', () => {
  test('a laptop that also has a graphics card meets `gpu`', () => {
    const both = laptop(INTEL, 'Navi 33 [Radeon RX 7600]');
    expect(askedAmong([both, tower()])).toEqual(['here', 'tower']);
  });

  test('integrated graphics meet `gpu` if no member has another GPU', () => {
    const nodes = [laptop(INTEL), tower({ facts: { gpus: ['Raphael'] } }), candidate('nas')];
    expect(askedAmong(nodes)).toEqual(['here', 'tower']);
  });

  test('integrated graphics meet `gpu` once the member with the card has left the mesh', () => {
    expect(askedAmong([laptop(INTEL), tower({ node: { state: 'left' } })])).toEqual(['here']);
  });

  test('a job that needs a GPU waits for the member with the card if that is busy', () => {
    const busy = tower({ load: { slots_free: 0, jobs_running: 4, overloaded: true } });
    expect(askedAmong([laptop(INTEL), busy])).toEqual(['tower']);
  });

  test('integrated graphics do not stand in for a member that is away', () => {
    const away = tower({ node: { state: 'dead', reachable: false } });
    expect(askedAmong([laptop(INTEL), away])).toContain(
      `has only integrated graphics (${INTEL}), while tower has another GPU`,
    );
  });

  test('integrated graphics do not stand in for a member whose hardware is not known', () => {
    expect(askedAmong([laptop(INTEL)], [{ id: idOf('tower'), name: 'tower' }])).toContain(
      'while tower may have another GPU',
    );
  });
});
