import { expect, it } from 'vitest';
import { mayRunInForegroundOf, tieOf } from '../../../../src/jobs/rules/containers.ts';

const ATTEMPT = {
  startedAtMs: 100,
  cwd: '/trees/a/app/web',
  tree: '/trees/a/app',
  allTrees: '/trees',
  startsAny: true,
};
const NEW = { startedAtMs: 150, mounts: [], composeFolder: null };
const OLD = { ...NEW, startedAtMs: 50 };

it.each([
  { what: 'an old one that mounts the tree', one: { ...OLD, mounts: ['/trees/a/app/src'] } },
  { what: "an old one of the tree's compose file", one: { ...OLD, composeFolder: '/trees/a/app' } },
])('of the containers, $what belongs to the attempt by its tree', ({ one }) => {
  expect(tieOf(one, ATTEMPT)).toBe('tree');
});

it('a new container that mounts no tree belongs to a command that may start one', () => {
  expect(tieOf({ ...NEW, mounts: ['/var/run/docker.sock'] }, ATTEMPT)).toBe('time');
});

it.each([
  { what: 'that is older than the command', one: OLD, startsAny: true },
  { what: 'that starts beside `docker logs -f`', one: NEW, startsAny: false },
  { what: 'that mounts another tree', one: { ...NEW, mounts: ['/trees/a/app2'] }, startsAny: true },
  { what: 'of another compose file', one: { ...NEW, composeFolder: '/srv/x' }, startsAny: true },
])("a container $what is not the attempt's", ({ one, startsAny }) => {
  expect(tieOf(one, { ...ATTEMPT, startsAny })).toBeNull();
});

const ATTACHED = {
  engine: 'docker' as const,
  id: 'a',
  name: 'a',
  age_ms: 10,
  is_detached: false,
  is_of_tree: true,
  ports: [],
};

it.each([
  { what: 'is of the same project', change: {}, hasSameProject: true, may: true },
  { what: 'is of another project', change: {}, hasSameProject: false, may: false },
  { what: 'mounts nothing', change: { is_of_tree: false }, hasSameProject: false, may: true },
  { what: 'is detached', change: { is_detached: true }, hasSameProject: true, may: false },
  { what: 'is older', change: { age_ms: 30 }, hasSameProject: true, may: false },
])(
  "a container that $what may be another command's foreground: $may",
  ({ change, hasSameProject, may }) => {
    const other = { ageMs: 20, hasSameProject };
    expect(mayRunInForegroundOf(other, { ...ATTACHED, ...change })).toBe(may);
  },
);
