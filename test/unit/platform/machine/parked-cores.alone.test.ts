import { type CpuInfo, cpus } from 'node:os';
import { expect, it, vi } from 'vitest';
import { LoadSampler } from '../../../../src/platform/machine/load.ts';

vi.mock('node:os', async (original) => ({ ...(await original<object>()), cpus: vi.fn() }));

const INTERVAL_MS = 1000;

function coreOf(user: number, idle: number): CpuInfo {
  return { model: '', speed: 0, times: { user, nice: 0, sys: 0, idle, irq: 0 } };
}
const BUSY = coreOf(INTERVAL_MS, 0);
const IDLE = coreOf(0, INTERVAL_MS);
const PARKED = coreOf(0, 0);

it.each([
  { state: 'one is busy and three are idle', cores: [BUSY, IDLE, IDLE, IDLE], percent: 25 },
  { state: 'one is busy and three are parked', cores: [BUSY, PARKED, PARKED, PARKED], percent: 25 },
  { state: 'all are busy', cores: [BUSY, BUSY, BUSY, BUSY], percent: 100 },
])('a Mac uses $percent % of four cores if $state', ({ cores, percent }) => {
  let nowMs = 0;
  vi.mocked(cpus).mockReturnValue(cores.map(() => PARKED));
  const sampler = new LoadSampler({
    hasProc: false,
    root: '/',
    nowMs: () => nowMs,
    memory: () => null,
  });

  nowMs += INTERVAL_MS;
  vi.mocked(cpus).mockReturnValue(cores);
  expect(sampler.sample().cpu_percent).toBe(percent);
});
