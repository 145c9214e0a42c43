import { describe, expect, it } from 'vitest';
import {
  durationKeysOf,
  type ProjectLocation,
} from '../../../../../src/jobs/rules/history/command-key.ts';

const PLACE: ProjectLocation = { id: '/home/u/p', root: '/home/u/p', prefix: '' };
const keyOf = (line: string, place: ProjectLocation = PLACE) =>
  durationKeysOf(place, { kind: 'line', line });

describe('the key of a command', () => {
  it.each([
    ['cargo test  -p a', "cargo test -p 'a'"],
    ['make -C /home/u/p/sub', 'make -C ./sub'],
    ['tar xf /tmp/a.Xy12/b.tar', 'tar xf /tmp/other/c'],
    [
      'deploy --id 0b0e7a62-3f9e-4f0e-9d0a-6e1f0c0b8a11',
      'deploy --id 1c1e7a62-3f9e-4f0e-9d0a-6e1f0c0b8a22',
    ],
    ['git archive 03a187b', 'git archive e40ad23'],
  ])('the key of a command is the same for %s and %s', (one, other) => {
    expect(keyOf(one)).toEqual(keyOf(other));
  });

  it.each([
    ['cargo test -p a', 'cargo test -p b'],
    ['python2 t.py', 'python3 t.py'],
    ['make -j8', 'make -j4'],
    ['npm test', 'npm run build'],
  ])('the key of a command is another for %s than for %s', (one, other) => {
    expect(keyOf(one).general).not.toBe(keyOf(other).general);
    expect(keyOf(one).exact).not.toBe(keyOf(other).exact);
  });

  it.each([
    ['sleep 1', 'sleep 90'],
    ['test --shard 3/8', 'test --shard 4/8'],
    ['./work part-3.txt 0.25', './work part-17.txt 1'],
  ])('the key of a command tells %s from %s, but knows that they are alike', (one, other) => {
    expect(keyOf(one).exact).not.toBe(keyOf(other).exact);
    expect(keyOf(one).general).toBe(keyOf(other).general);
  });

  it('the key of a command is the same in each work tree of a project', () => {
    const linked: ProjectLocation = { id: '/home/u/p', root: '/home/u/p-feature', prefix: '' };
    expect(keyOf('make /home/u/p-feature/x', linked)).toEqual(keyOf('make /home/u/p/x'));
  });

  it('the key of a command is another in another directory or project', () => {
    expect(keyOf('make', { ...PLACE, prefix: 'sub' })).not.toEqual(keyOf('make'));
    expect(keyOf('make', { ...PLACE, id: '/home/u/q' })).not.toEqual(keyOf('make'));
  });

  it('the key of a command takes an argv for the line that people would type', () => {
    expect(durationKeysOf(PLACE, { kind: 'argv', argv: ['cargo', 'test'] })).toEqual(
      keyOf('cargo test'),
    );
  });

  it('the key of a command is a short hash, whatever the command', () => {
    for (const line of ['x', 'a '.repeat(60_000), '🦀\u0000"']) {
      expect(keyOf(line).exact).toMatch(/^[0-9a-f]{16}$/);
    }
  });

  it('50,000 different commands have 50,000 different keys', () => {
    const keys = new Set(Array.from({ length: 50_000 }, (_, n) => keyOf(`job x${n}y`).exact));
    expect(keys.size).toBe(50_000);
  });
});

describe('the kind of a command', () => {
  it.each([
    ['pytest tests/test_a.py', 'pytest tests/test_other.py 2>&1 | tail -20'],
    ['pytest tests/test_a.py::test_x -k one', 'pytest tests/test_b.py::test_y -k two'],
    ['cd web && npx vitest run src/a.test.ts', 'cd web && npx vitest run lib/b.test.ts'],
    ['cargo test -p parser', 'cargo test -p lexer'],
    ['./scripts/test.sh a.py', './scripts/test.sh b.py'],
  ])('is the same for %s and %s', (one, other) => {
    expect(keyOf(one).kind).toBe(keyOf(other).kind);
  });

  it.each([
    ['pytest tests/test_a.py', 'pytest tests'],
    ['pytest tests/unit/', 'pytest tests/'],
    ['go test ./parser', 'go test ./...'],
    ['python short.py', 'python long.py'],
    ['uv run short.py', 'uv run long.py'],
    ['make -j1', 'make -j8'],
    ['make lint 2>&1 | tail -5', 'make lint 2>&1 | tail -5 && make test'],
    ['make -C docs/api', 'make -C src/core'],
  ])('is another for %s than for %s', (one, other) => {
    expect(keyOf(one).kind).not.toBe(keyOf(other).kind);
  });
});

it.each([
  {
    line: 'make',
    exact: '685d1b2b4a8831da',
    general: '300622e209422b7e',
    kind: 'd8eb0e4ef87726bb',
  },
  {
    line: 'pytest -n 4 /home/u/tree/tests/a.py 2>&1 | tail',
    exact: '71212d03e7bea686',
    general: 'd30de4b8b39874c5',
    kind: 'bc94c7d1feba6c98',
  },
  {
    line: './bench  "größe" 8f3411da2 > /tmp/log',
    exact: '8912efe5dbcd3380',
    general: '2a3429209d33dc2f',
    kind: 'd0d59a37736b6d68',
  },
])(
  'in a folder of a work tree, $line has the hashes that 1.6.0 has stored',
  ({ line, ...hashes }) => {
    expect(keyOf(line, { id: '/home/u/p', root: '/home/u/tree', prefix: 'api' })).toEqual(hashes);
  },
);
