import { expect, test } from 'vitest';
import { LinkMeter, METERED_BYTES } from '../../../../src/mesh/rules/link-meter.ts';

const RTT_MS = 60;

function meterWith(rttsMs: readonly number[]): LinkMeter {
  const meter = new LinkMeter();
  for (const ms of rttsMs) meter.onControlPong(0, ms);
  return meter;
}

test.each([
  ['none before the third pong', [60, 60], {}],
  ['the shortest', [900, 61, 60, 200], { rttMs: 60 }],
  [
    'that of a link which has become slower',
    [1, ...Array.from({ length: 15 }, () => 60)],
    { rttMs: 60 },
  ],
])('the round trip of a link is measured: %s', (_, rttsMs, speed) => {
  expect(meterWith(rttsMs).speedAt(0)).toEqual(speed);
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

test.each([
  ['that of the link if bytes wait for it', 5, [50, 50, 50, 50], 20 * METERED_BYTES],
  ['the same although the receiver stalls once', 5, [50, 50, 2000, 0, 50, 50], 20 * METERED_BYTES],
  ['none if the sender is slower than the link', 55, [50, 50, 50, 50, 50], undefined],
  ['none after few bytes', 5, [50, 50, 50], undefined],
])('the rate of a link is measured: %s', (_, sendMs, linkMs, bytesPerS) => {
  expect(afterSending(sendMs, linkMs).speedAt(3000).bytesPerS).toBe(bytesPerS);
});

test('an old rate is forgotten', () => {
  expect(afterSending(5, [50, 50, 50, 50]).speedAt(3_600_000)).toEqual({ rttMs: RTT_MS });
});
