import { describe, expect, it } from 'vitest';
import { QuerySchedule, WAIT_MS_MAX } from '../../../../src/mesh/discovery/query-schedule.ts';

describe('QuerySchedule', () => {
  it('QuerySchedule doubles every wait at least, however late the looks are, up to an hour', () => {
    const schedule = new QuerySchedule();
    const asked: number[] = [];
    // Looks at uneven times, up to 30 s apart.
    for (let nowMs = 0; nowMs < 24 * 3_600_000; nowMs += 500 + ((nowMs * 7) % 29_500)) {
      if (!schedule.isDue(nowMs)) continue;
      schedule.noteQuery(nowMs);
      asked.push(nowMs);
    }
    const waits = asked.slice(1).map((atMs, index) => atMs - (asked[index] ?? 0));
    expect(waits[0]).toBeGreaterThanOrEqual(1000);
    for (const [index, wait] of waits.entries()) {
      const before = waits[index - 1] ?? 0;
      expect(wait).toBeGreaterThanOrEqual(Math.min(2 * before, WAIT_MS_MAX));
      expect(wait).toBeLessThan(WAIT_MS_MAX + 30_000);
    }
    expect(waits.length).toBeGreaterThan(24);
  });

  it('QuerySchedule does not wait less after a question that was asked too early', () => {
    const schedule = new QuerySchedule();
    // The waits are 1, 2 and 4 s. The last question comes after 1 ms of those 4 s.
    for (const atMs of [0, 1000, 3000, 3001]) schedule.noteQuery(atMs);
    expect(schedule.waitMs).toBe(8000);
  });
});
