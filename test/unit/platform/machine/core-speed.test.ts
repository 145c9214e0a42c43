import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CoreSpeed, measureCore } from '../../../../src/platform/machine/core-speed.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** A daemon on a processor whose speed the test sets. */
function daemonOf(file = join(folder(), 'core-speed.json'), processor = 'x64 Xeon') {
  const machine = { speed: 0, nowMs: 0, measurements: 0 };
  const coreSpeed = new CoreSpeed({
    file,
    measure: async () => {
      machine.measurements += 1;
      return { processor, speed: machine.speed };
    },
    nowMs: () => machine.nowMs,
    log: silentLogger,
  });

  /** Lets time pass, in which the probe asks each minute. Gives the speed that counts then. */
  async function runAt(speed: number, { forMs = MINUTE_MS, onBattery = false } = {}) {
    machine.speed = speed;
    const endMs = machine.nowMs + forMs;
    for (; machine.nowMs < endMs; machine.nowMs += MINUTE_MS)
      await coreSpeed.measureIfDue({ onBattery });
    return coreSpeed.current;
  }
  return { file, machine, runAt };
}

it('a speed that was measured in a busy moment is mended within minutes', async () => {
  const { runAt } = daemonOf();
  await runAt(600);
  expect(await runAt(1000, { forMs: 3 * MINUTE_MS })).toBe(1000);
});

it('a busy day does not lower the speed', async () => {
  const { runAt } = daemonOf();
  await runAt(1000);
  expect(await runAt(600, { forMs: DAY_MS })).toBe(1000);
});

it('a machine that has become slower for good says so within days', async () => {
  const { runAt } = daemonOf();
  await runAt(1000);
  expect(await runAt(600, { forMs: 4 * DAY_MS })).toBe(600);
});

it('a node that has run for a day measures four times a day', async () => {
  const { runAt, machine } = daemonOf();
  await runAt(1000, { forMs: DAY_MS });
  const ofFirstDay = machine.measurements;
  await runAt(1000, { forMs: DAY_MS });
  expect(machine.measurements - ofFirstDay).toBe(4);
});

it('on battery a node measures only once', async () => {
  const { runAt, machine } = daemonOf();
  await runAt(600, { forMs: DAY_MS, onBattery: true });
  expect(machine.measurements).toBe(1);
});

it('a node measures again when mains power is back', async () => {
  const { runAt } = daemonOf();
  await runAt(600, { forMs: DAY_MS, onBattery: true });
  expect(await runAt(1000)).toBe(1000);
});

it('the best speed outlives a restart', async () => {
  const { runAt, file } = daemonOf();
  await runAt(1000);
  expect(await daemonOf(file).runAt(600)).toBe(1000);
});

it('the speeds of another processor do not count', async () => {
  const { runAt, file } = daemonOf();
  await runAt(1000);
  expect(await daemonOf(file, 'arm64 Cortex-A72').runAt(300)).toBe(300);
});

it('a damaged record of speeds is replaced', async () => {
  const { runAt, file } = daemonOf();
  writeFileSync(file, '{"processor":');
  await runAt(1000);
  expect(await daemonOf(file).runAt(600)).toBe(1000);
});

it('a measurement that the end of the daemon interrupts is no error', async () => {
  const stopped = new AbortController();
  const measurement = measureCore(stopped.signal);
  stopped.abort();
  expect(await measurement).toBeNull();
});
