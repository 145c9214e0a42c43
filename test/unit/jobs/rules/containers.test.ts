import { expect, it } from 'vitest';
import { mayRunInForegroundOf, seesTree, tieOf } from '../../../../src/jobs/rules/containers.ts';

const ATTEMPT = {
  startedAtMs: 100,
  cwd: '/trees/a/app/web',
  tree: '/trees/a/app',
  allTrees: '/trees',
  startWords: [],
};
const NEW = {
  id: '0a1b2c3d',
  name: 'db',
  image: 'docker.io/library/postgres:16',
  isDetached: true,
  startedAtMs: 150,
  mounts: [],
  composeFolder: null,
};
const OLD = { ...NEW, startedAtMs: 50 };

it.each([
  { what: 'an old one that mounts the tree', one: { ...OLD, mounts: ['/trees/a/app/src'] } },
  { what: "an old one of the tree's compose file", one: { ...OLD, composeFolder: '/trees/a/app' } },
])('of the containers, $what belongs to the attempt by its tree', ({ one }) => {
  expect(tieOf(one, ATTEMPT)).toBe('tree');
});

it.each([
  { line: 'run -d -v /var/run/docker.sock:/sock postgres:16' },
  { line: 'run -itd $IMAGE' },
  { line: 'start db' },
  { line: 'restart 0a1b2' },
])('a new container that mounts no tree may be that of `docker $line`', ({ line }) => {
  expect(tieOf(NEW, { ...ATTEMPT, startWords: line.split(' ') })).toBe('words');
});

it.each([
  { what: 'that is older than the command', one: OLD },
  { what: 'that starts beside `docker logs -f`', one: NEW, line: '' },
  { what: 'of another image', one: NEW, line: 'run -d -v $PWD:/src redis' },
  { what: 'that is detached, beside a `run` that is not', one: NEW, line: 'run postgres' },
  { what: 'that mounts another tree', one: { ...NEW, mounts: ['/trees/a/app2'] } },
  { what: 'of another compose file', one: { ...NEW, composeFolder: '/srv/x' } },
])("a container $what is not the attempt's", ({ one, line = 'run -d postgres' }) => {
  expect(tieOf(one, { ...ATTEMPT, startWords: line.split(' ') })).toBeNull();
});

it.each([
  { mount: '/trees/a/app/init.sql', sees: true },
  { mount: '/trees/a', sees: true },
  { mount: '/trees/a/app2', sees: false },
  { mount: '/etc/localtime', sees: false },
])('a container that mounts $mount sees the tree: $sees', ({ mount, sees }) => {
  expect(seesTree([mount], ATTEMPT.tree)).toBe(sees);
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
