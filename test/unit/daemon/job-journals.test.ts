import { afterEach, describe, expect, it, vi } from 'vitest';
import { openAttemptJournal, openJobStore } from '../../../src/daemon/job-journals.ts';
import { endedEntry, startedEntry } from '../../../src/jobs/rules/executor/attempt-records.ts';
import { AgeLimits } from '../../../src/platform/storage/age-limits.ts';
import { emptyResult } from '../../../src/protocol/jobs/jobs.ts';
import { ensureHome } from '../../../src/settings/ensure-home.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { loadConfig } from '../../../src/settings/load-config.ts';
import { DAY_MS, HOUR_MS, makeJobId, type NodeId, silentLogger } from '../../../src/util/index.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { jobRecord } from '../../fixtures/job-record.ts';

const temporary = temporaryFolders();
afterEach(() => vi.restoreAllMocks());

const KEY = { job: makeJobId(1, new Uint8Array(16)), attempt: 1 };
const BOOT_MS = Date.UTC(2027, 0, 1);

/** A machine that has just booted, with a clock that the test sets. */
function bootedMachine() {
  const home = homeAt(temporary());
  ensureHome(home);
  const { config } = loadConfig(home.config, {});
  const clock = { wallMs: BOOT_MS + HOUR_MS, uptimeMs: HOUR_MS };
  vi.spyOn(Date, 'now').mockImplementation(() => clock.wallMs);
  const startDaemon = (): AgeLimits => new AgeLimits(home.boot, silentLogger, () => clock.uptimeMs);
  const options = { home, config, log: silentLogger, ageLimits: startDaemon() };
  return { clock, options, startDaemon };
}

describe.each([
  { what: 'after the clock is set ten days ahead', endedDays: 0, uptimeDays: 1, isKept: true },
  { what: 'after ten days of uptime', endedDays: 0, uptimeDays: 10, isKept: false },
  { what: 'if it ended before the boot', endedDays: -1, uptimeDays: 1, isKept: false },
])('a job that looks ten days old', ({ what, endedDays, uptimeDays, isKept }) => {
  const endedMs = BOOT_MS + HOUR_MS + endedDays * DAY_MS;
  const later = { wallMs: endedMs + 10 * DAY_MS, uptimeMs: uptimeDays * DAY_MS };
  const fate = isKept ? 'stays' : 'goes';

  it(`the output of a job ${fate} ${what}`, async () => {
    const { clock, options } = bootedMachine();
    const journal = openAttemptJournal(options);
    const grant = { cpus: 1, memoryBytes: 1, parent: null, lender: null };
    const given = { ...KEY, from: 'a'.repeat(52) as NodeId, isBackground: true, nesting: 0, grant };
    const shown = { cwd: '/', command: 'make', instance: 'i', startedAtMs: endedMs };
    journal.record(startedEntry({ ...given, ...shown }));
    journal.record(endedEntry(KEY, emptyResult({ kind: 'exited', code: 0 }), endedMs));
    Object.assign(clock, later);
    expect(journal.records.expired(Date.now())).toHaveLength(isKept ? 0 : 1);
    await journal.close();
  });

  it(`the record of a job ${fate} ${what}`, async () => {
    const { clock, options } = bootedMachine();
    const store = openJobStore(options);
    store.note({
      e: 'finished',
      record: jobRecord({ job: KEY.job, state: 'finished', finished_ms: endedMs }),
    });
    Object.assign(clock, later);
    store.dropOld();
    expect(store.finished.has(KEY.job)).toBe(isKept);
    await store.close();
  });
});

it('a later daemon of the same boot knows that the clock was behind', () => {
  const { clock, startDaemon } = bootedMachine();
  clock.wallMs += 10 * DAY_MS;
  expect(startDaemon().daysByClock(7)).toBeGreaterThan(10);
});
