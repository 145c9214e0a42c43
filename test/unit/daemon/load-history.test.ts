import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLogger } from '../../../src/util/log.ts';
import { LoadHistory } from '../../../src/daemon/load-history.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const START_S = 1_800_000_000;
const load = (cpu: number, jobs = 0) => ({
  cpu_percent: cpu,
  memory_percent: 50,
  jobs_running: jobs + 1,
  jobs_slotless: 1,
});

it('the history of load keeps the mean of ten seconds over a restart, with a gap for the time between', () => {
  const path = join(folder(), 'load');
  writeFileSync(path, 'no samples');
  const first = new LoadHistory(path, silentLogger);
  first.note(load(10, 3), START_S * 1000);
  first.note(load(30, 1), (START_S + 9) * 1000);
  first.write();
  const second = new LoadHistory(path, silentLogger);
  second.note(load(99), (START_S + 60) * 1000);
  expect(second.last(3600)).toEqual([
    [START_S, 20, 50, 3],
    [START_S + 60, 99, 50, 0],
  ]);
  expect(second.last(30)).toHaveLength(1);
});

it('the history of load has one day in a file of fixed size, however long it runs', () => {
  const path = join(folder(), 'load');
  const history = new LoadHistory(path, silentLogger);
  for (let atS = 0; atS < 2 * 86_400; atS += 10) history.note(load(1), (START_S + atS) * 1000);
  const samples = history.last(7 * 86_400);
  expect(samples).toHaveLength(8640);
  const [oldestAtS] = samples[0] ?? [];
  expect(oldestAtS).toBe(START_S + 86_400);
  expect(statSync(path).size).toBe(69_120);
});
