import { expect, test } from 'vitest';
import { LinkMeter, METERED_BYTES } from '../../../../src/mesh/rules/link-meter.ts';

const RTT_MS = 60;

function meterWith(rttsMs: readonly number[]): LinkMeter {
  const meter = new LinkMeter();
  for (const ms of rttsMs) meter.onControlPong(0, ms);
  return meter;
}

test.each([
  { is: 'unknown before the third pong', rttsMs: [60, 60], speed: {} },
  { is: 'the shortest that was measured', rttsMs: [900, 61, 60, 200], speed: { rttMs: 60 } },
  {
    is: 'taken from the last 15 pongs only',
    rttsMs: [1, ...Array.from({ length: 15 }, () => 60)],
    speed: { rttMs: 60 },
  },
])('the round trip of a link is $is', ({ rttsMs, speed }) => {
  expect(meterWith(rttsMs).speedAt(0)).toEqual(speed);
});

test.each([
  { link: 'is quick', rttsMs: [60, 60, 400], lagMs: undefined },
  { link: 'has had one late pong', rttsMs: [60, 60, 3000], lagMs: undefined },
  { link: 'has a long queue', rttsMs: [60, 2500, 2000, 2400], lagMs: 2000 },
  { link: 'is quick again', rttsMs: [2500, 2500, 2500, 60], lagMs: undefined },
])('a link that $link lags by $lagMs ms', ({ rttsMs, lagMs }) => {
  expect(meterWith(rttsMs).speedAt(0).lagMs).toBe(lagMs);
});

test('a new link is pinged on after its first answers, which busy daemons have delayed', () => {
  const meter = meterWith([9, 7, 5]);
  for (let pings = 0; pings < 100 && meter.needsMorePings; pings++) meter.onControlPong(0, 1);
  expect(meter.speedAt(0)).toEqual({ rttMs: 1 });
  expect(meter.needsMorePings).toBe(false);
});

/** Sends a portion of bytes and a ping every `sendMs`. The link needs `linkMs` for each portion. */
function afterSending(sendMs: number, linkMs: readonly number[]): LinkMeter {
  const meter = meterWith([RTT_MS, RTT_MS, RTT_MS]);
  let leftAtMs = 0;
  for (const [at, ms] of linkMs.entries()) {
    leftAtMs = Math.max(leftAtMs, at * sendMs) + ms;
    meter.onBulkPong(at * sendMs, (at + 1) * METERED_BYTES, leftAtMs + RTT_MS);
  }
  return meter;
}

const PORTION_IN_50_MS = 20 * METERED_BYTES;

test.each([
  {
    is: 'measured if bytes wait for it',
    sendMs: 5,
    linkMs: [50, 50, 50, 50],
    bytesPerS: PORTION_IN_50_MS,
  },
  {
    is: 'not lowered by one stall',
    sendMs: 5,
    linkMs: [50, 50, 2000, 0, 50, 50],
    bytesPerS: PORTION_IN_50_MS,
  },
  {
    is: 'unknown if the sender is slower',
    sendMs: 55,
    linkMs: [50, 50, 50, 50, 50],
    bytesPerS: undefined,
  },
  { is: 'unknown after few bytes', sendMs: 5, linkMs: [50, 50, 50], bytesPerS: undefined },
])('the rate of a link is $is', ({ sendMs, linkMs, bytesPerS }) => {
  expect(afterSending(sendMs, linkMs).speedAt(3000).bytesPerS).toBe(bytesPerS);
});

test('an old rate is forgotten', () => {
  expect(afterSending(5, [50, 50, 50, 50]).speedAt(3_600_000)).toEqual({ rttMs: RTT_MS });
});
