import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/util/ids.ts';
import {
  type AuditEntry,
  REFUSALS_BURST_MAX,
  REFUSALS_PER_S,
  REFUSING_ORIGINS_MAX,
  AuditedRefusals,
} from '../../../../src/mesh/audit/audit-log.ts';

const origin = (number: number): NodeId => String(number).padStart(52, 'a') as NodeId;

function rig() {
  const entries: AuditEntry[] = [];
  const clock = { nowMs: 0 };
  const audit = { append: (entry: AuditEntry) => void entries.push(entry), close: () => undefined };
  return { entries, clock, trail: new AuditedRefusals(audit, () => clock.nowMs) };
}

function flooded() {
  const node = rig();
  for (let i = 0; i < 10_000; i++) node.trail.append(origin(1), { event: 'refused', command: 'x' });
  return node;
}

test('a flood of refused requests gets only one burst of lines into the audit log', () => {
  expect(flooded().entries.length).toBe(REFUSALS_BURST_MAX);
});

test("a flood of refused requests hides no other origin's refusal", () => {
  const { entries, trail } = flooded();
  trail.append(origin(2), { event: 'refused', command: 'y' });
  expect(entries.at(-1)).toEqual({ event: 'refused', command: 'y' });
});

test('a flood of refused requests is counted in the next line that its rate allows', () => {
  const { entries, clock, trail } = flooded();
  clock.nowMs = 1000 / REFUSALS_PER_S;
  trail.append(origin(1), { event: 'refused', command: 'z' });
  expect(entries.at(-1)).toEqual({
    event: 'refused',
    command: 'z',
    unsaid: 10_000 - REFUSALS_BURST_MAX,
  });
  trail.append(origin(1), { event: 'refused' });
  expect(entries.length).toBe(REFUSALS_BURST_MAX + 1);
});

test('the trail of refusals forgets the longest unused origin beyond its bound', () => {
  const { entries, trail } = rig();
  for (let i = 0; i < REFUSALS_BURST_MAX + 1; i++) trail.append(origin(0), { event: 'refused' });
  for (let i = 1; i <= REFUSING_ORIGINS_MAX; i++) trail.append(origin(i), { event: 'refused' });
  const before = entries.length;
  trail.append(origin(0), { event: 'refused' });
  expect(entries.length).toBe(before + 1);
});
