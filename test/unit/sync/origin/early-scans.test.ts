import { expect, it } from 'vitest';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import {
  type EarlyScanOptions,
  requestEarlyScans,
} from '../../../../src/sync/origin/early-scans.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

const idOf = (name: string): string => name.padEnd(52, 'a');
const LINKED = ['first', 'second', 'last'];
/** The nodes that have a tree of a project. The one that ran it last comes last. */
const warm = (...names: string[]) => names.map((name) => ({ node: idOf(name) }));
const PROJECTS = [
  { key: 'shop', root: '/src/shop', warm: warm('first', 'second', 'last') },
  { key: 'inner', root: '/src/shop/inner', warm: warm('first', 'unlinked') },
];

/** @returns each node that is told to scan, with the project */
function toldFor(spec: Partial<JobSpec>): string[] {
  const told: string[] = [];
  const options = {
    registry: { all: PROJECTS },
    mesh: () => ({ trust: { members: new Map(LINKED.map((name) => [idOf(name), { name }])) } }),
    link: (id: string) => {
      const name = LINKED.find((one) => idOf(one) === id);
      const send = ({ project }: { project: string }) => told.push(`${name} ${project}`);
      return name === undefined ? null : { send };
    },
  };
  requestEarlyScans(
    lineSpec('make', { cwd: '/src/shop/lib', ...spec }),
    options as unknown as EarlyScanOptions,
  );
  return told;
}

it('with automatic routing, the two nodes that ran the project last are told to scan their trees', () => {
  expect(toldFor({})).toEqual(['second shop', 'last shop']);
});

it('a named node alone is told to scan its tree', () => {
  expect(toldFor({ target: { kind: 'node', node: 'first' } })).toEqual(['first shop']);
});

it('in a project inside another, only the linked nodes of the inner one are told to scan', () => {
  expect(toldFor({ cwd: '/src/shop/inner' })).toEqual(['first inner']);
});

it('nobody is told of a folder that belongs to no known project', () => {
  expect(toldFor({ cwd: '/src/shopping' })).toEqual([]);
});
