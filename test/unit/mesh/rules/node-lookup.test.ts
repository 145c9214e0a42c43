import { describe, expect, test } from 'vitest';
import { lookupNode } from '../../../../src/mesh/rules/node-lookup.ts';
import { candidate } from '../../jobs/rules/scheduling/nodes.ts';

const nodes = [candidate('alpha'), candidate('alphb'), candidate('beta'), candidate('bete')];

describe('lookup by name and id prefix', () => {
  test.each([
    ['alpha', 'alpha'],
    ['beta', 'beta'],
    [nodes[2]?.id ?? '', 'beta'],
  ])('looking up %s finds %s', (typed, name) => {
    const found = lookupNode(typed, nodes);
    expect(found.ok && found.value.name).toBe(name);
  });

  test("a node that calls itself by the beginning of another's id, or by all of it, gets none of its jobs", () => {
    const beta = nodes[2];
    if (beta === undefined) throw new Error('four nodes');
    const short = { ...candidate('zeta'), name: beta.id.slice(0, 8) };
    const found = lookupNode(short.name, [short, ...nodes]);
    expect(found.ok ? null : found.error.code).toBe('ambiguous_node');
    const long = { ...candidate('zeta'), name: beta.id };
    expect(lookupNode(beta.id, [long, ...nodes])).toMatchObject({
      ok: true,
      value: { name: 'beta' },
    });
  });

  test('a name that begins its own id is no second match', () => {
    const named = { ...candidate('zeta'), name: candidate('zeta').id.slice(0, 4) };
    expect(lookupNode(named.name, [...nodes, named])).toMatchObject({
      ok: true,
      value: { id: named.id },
    });
  });

  test('a name that fits several nodes is refused with a list of them', () => {
    const found = lookupNode('alph', nodes);
    expect(found.ok ? null : found.error.code).toBe('ambiguous_node');
    expect(found.ok ? '' : found.error.message).toMatch(/alpha \(alpha.{3}\), alphb \(alphb.{3}\)/);
  });

  const gone = { ...candidate('old'), name: 'alpha', state: 'dead' as const };

  test('of two nodes with one name, the one that is not dead is found', () => {
    const found = lookupNode('alpha', [gone, ...nodes]);
    expect(found.ok && found.value.state).toBe('alive');
  });

  test('the name of two nodes is ambiguous if one of them is only suspect', () => {
    const found = lookupNode('alpha', [{ ...gone, state: 'suspect' }, ...nodes]);
    expect(found.ok ? null : found.error.code).toBe('ambiguous_node');
  });

  test.each([
    ['btea', /"btea" \(did you mean beta or bete\?\)/],
    ['labtop', /"labtop" \(did you mean laptop\?\)/],
    ['LATPOP', /"LATPOP" \(did you mean laptop\?\)/],
    ['table', /"table"; nodes/],
  ])(
    'the refusal of the unknown name %s suggests only names that are at most two typos away',
    (typed, message) => {
      const found = lookupNode(typed, [
        ...nodes,
        candidate('pc'),
        candidate('Pc'),
        candidate('laptop'),
      ]);
      expect(found.ok ? null : found.error).toMatchObject({
        code: 'unknown_node',
        message: expect.stringMatching(message),
      });
    },
  );

  test.each([
    'alp',
    '',
    'nobody',
    '../etc/passwd',
    '-oProxyCommand=x',
    'b; rm -rf /',
    '\u001b[31m',
    'x'.repeat(5000),
  ])('the unknown name %j is refused with a list of the nodes', (typed) => {
    const found = lookupNode(typed, nodes);
    expect(found.ok ? null : found.error.code).toBe('unknown_node');
    const message = found.ok ? '' : found.error.message;
    expect(message).toContain('alpha (');
    expect(message).toContain('bete (');
    expect(message.length).toBeLessThan(400);
    expect(message).not.toContain('\u001b');
  });
});
