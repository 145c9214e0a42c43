import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLogger } from '../../../src/util/log.ts';
import { LoadHistory } from '../../../src/daemon/load-history.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const START_S = 1_800_000_000;
const load = (cpu: number, slotsInUse = 0) => ({
  cpu_percent: cpu,
  memory_percent: 50,
  jobs_running: slotsInUse + 1,
  jobs_slotless: 1,
});
const samplesOf = (history: LoadHistory, lastS: number) =>
  history.last(lastS).map(([atS, cpu, memory, slots]) => ({ atS, cpu, memory, slots }));

/** One daemon has measured twice within ten seconds, and the next one a minute later. */
function afterRestart(): LoadHistory {
  const path = join(folder(), 'load');
  writeFileSync(path, 'no samples');
  const first = new LoadHistory(path, silentLogger);
  first.note(load(10, 3), START_S * 1000);
  first.note(load(30, 1), (START_S + 9) * 1000);
  first.write();
  const second = new LoadHistory(path, silentLogger);
  second.note(load(99), (START_S + 60) * 1000);
  return second;
}

it('a sample of load has the mean use and the most slots of ten seconds, also after a restart', () => {
  expect(samplesOf(afterRestart(), 3600)).toEqual([
    { atS: START_S, cpu: 20, memory: 50, slots: 3 },
    { atS: START_S + 60, cpu: 99, memory: 50, slots: 0 },
  ]);
});

it('the history of load gives only the samples of the time that is asked for', () => {
  expect(samplesOf(afterRestart(), 30)).toMatchObject([{ atS: START_S + 60 }]);
});

it('the history of load has one day in a file of fixed size, however long it runs', () => {
  const path = join(folder(), 'load');
  const history = new LoadHistory(path, silentLogger);
  for (let atS = 0; atS < 2 * 86_400; atS += 10) history.note(load(1), (START_S + atS) * 1000);
  const SAMPLES_PER_DAY = 8640;
  const SAMPLE_BYTES = 8;
  const samples = history.last(7 * 86_400);
  expect(samples).toHaveLength(SAMPLES_PER_DAY);
  const [oldestAtS] = samples[0] ?? [];
  expect(oldestAtS).toBe(START_S + 86_400);
  expect(statSync(path).size).toBe(SAMPLES_PER_DAY * SAMPLE_BYTES);
});
