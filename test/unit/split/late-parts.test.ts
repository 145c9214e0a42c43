/** A suite on two nodes whose speeds change from run to run, on a virtual clock. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { refusalReport, type RunReport } from '../../../src/client/run-reports.ts';
import type { CallHistory } from '../../../src/split/suites/call-history.ts';
import type { PartRequest, StartedPart } from '../../../src/split/suites/parts/part-jobs.ts';
import { PartOutput } from '../../../src/split/suites/parts/part-output.ts';
import { Parts } from '../../../src/split/suites/parts/parts.ts';
import { historyAfterRun } from '../../../src/split/suites/planning/planned-suite.ts';
import type { Schedule, Suite } from '../../../src/split/suites/test-runner.ts';
import { sumOf } from '../../../src/util/index.ts';
import { planPassingSuite, suiteNodeOf } from '../../fixtures/planned-suite.ts';
import { thorough } from '../../fixtures/soak.ts';

const SILENT = { write: () => undefined, announce: () => undefined, showProgress: () => undefined };
/** These times are like those of the bench. A part takes longer to start than the listing does. */
const LISTING_MS = 1500;
const START_MS = 3000;
const REPLAY_MS = 1500;
const TIMES = new Map(
  Array.from({ length: 186 }, (_, at) => [
    `f${at}`,
    at % 10 === 0 ? 1000 + 5 * at : 240 + (at % 7) * 20,
  ]),
);
const IDS = [...TIMES.keys()];
const msOf = (id: string): number => TIMES.get(id) ?? 0;
const WHOLE_MS = START_MS + sumOf(IDS, msOf);

type Speeds = Readonly<Record<string, number>>;
const EQUAL: Speeds = { here: 1, there: 1 };

interface Order {
  readonly ids: readonly string[];
  readonly schedule?: Schedule;
}

/** The units that a test runner with one worker runs at this speed. */
function unitsRunBy({ ids, schedule }: Order, speed: number, startMs: number): readonly string[] {
  if (schedule === undefined) return ids;
  const beginMsOf = (at: number): number => (startMs + sumOf(ids.slice(0, at), msOf)) / speed;
  const begun = ids.filter((_, at) => at === 0 || beginMsOf(at) < schedule.dueMs);
  const restMs = sumOf(schedule.costsMs.slice(begun.length), (ms) => ms);
  return restMs >= schedule.lateCostMs ? begun : ids;
}

/** @returns also the run's time, as a share of the whole suite's at the speed 1 */
async function play(speeds: Speeds, earlier: Partial<CallHistory>, startMs = START_MS) {
  const begunUnits: string[] = [];
  let handBacks = 0;
  const { error: _, ...blank } = refusalReport(new Error('none'), '/');

  const start = ({ text, spec }: PartRequest): StartedPart => {
    const speed = speeds[spec.cwd ?? ''] ?? 1;
    const order = JSON.parse(text) as Order;
    const ran = unitsRunBy(order, speed, startMs);
    if (ran.length < order.ids.length) handBacks += 1;
    begunUnits.push(...ran);

    const output = Object.assign(new PartOutput(null), { beganMs: performance.now() });
    const files = { ...output.files, report: () => JSON.stringify({ ran, speed }) };
    vi.spyOn(output, 'files', 'get').mockReturnValue(files);
    const ms = (startMs + sumOf(ran, msOf)) / speed;
    const run: RunReport = { ...blank, reason: 'exited', return_code: 0, duration_ms: ms };
    return { output, ended: new Promise((end) => setTimeout(end, ms, run)) };
  };

  const nodes = Object.keys(speeds).map((name) => {
    const measured = earlier.speeds?.[name];
    return suiteNodeOf(name, {
      expectedSpeed: measured ?? 1,
      isSpeedMeasured: measured !== undefined,
    });
  });
  const planned = planPassingSuite(IDS, nodes, earlier, LISTING_MS);
  const suite: Suite = {
    ...planned.suite,
    partLine: (ids, _isHere, _workers, schedule) => JSON.stringify({ ids, schedule }),
    read(files, ids) {
      const { ran, speed } = JSON.parse(files.report()) as { ran: string[]; speed: number };
      return {
        cases: planned.suite.read(files, ran).cases,
        ran: new Map(ran.map((id) => [id, msOf(id) / speed])),
        handedBack: ids.filter((id) => !ran.includes(id)),
      };
    },
  };

  const beganMs = performance.now();
  const running = new Parts({
    ...planned,
    suite,
    api: { call: vi.fn() },
    jobs: { start, stop: () => Promise.resolve() },
    // A job's folder stands for its node.
    specOn: ({ name }) => ({ cwd: name }),
    streams: SILENT,
    files: null,
    mayRunInPlace: true,
    isIndependent: false,
  })
    .run()
    .then((outcome) => ({ ...outcome, tookMs: performance.now() - beganMs }));
  await vi.advanceTimersByTimeAsync(2 * WHOLE_MS);
  const { counted, reports, tookMs } = await running;

  const history = historyAfterRun(planned, counted.cases, counted.longestUnitMs);
  const share = (LISTING_MS + tookMs + REPLAY_MS) / WHOLE_MS;
  return { share, reports, handBacks, begunUnits, counted, history };
}

/** Plays two runs on equal nodes, and then one at each of these speeds. */
async function lastRunOf(...runs: readonly Speeds[]): ReturnType<typeof play> {
  let run = await play(EQUAL, {});
  for (const speeds of [EQUAL, ...runs]) run = await play(speeds, run.history);
  return run;
}

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

const SLOW_THERE: Speeds = { here: 1, there: 0.5 };
const SLOW_HERE: Speeds = { here: 0.5, there: 1 };

it.runIf(thorough).each([
  { when: 'the other node has become half as fast', runs: [SLOW_THERE], shareMax: 0.85 },
  { when: 'this node has become half as fast', runs: [SLOW_HERE], shareMax: 0.85 },
  { when: 'the other node stays half as fast', runs: [SLOW_THERE, SLOW_THERE], shareMax: 0.75 },
  {
    when: 'the other node has become ten times slower',
    runs: [{ here: 1, there: 0.1 }],
    shareMax: 1.2,
  },
])('a split suite takes at most $shareMax of the whole if $when', async ({ runs, shareMax }) => {
  expect((await lastRunOf(...runs)).share).toBeLessThanOrEqual(shareMax);
});

it.runIf(thorough).each([1, 0.8])(
  'each node needs only one part if the other has %d of its speed',
  async (there) => {
    expect((await lastRunOf({ here: 1, there })).reports).toHaveLength(2);
  },
);

it.runIf(thorough)(
  'no part hands units back if both nodes take 1.4 times as long as before',
  async () => {
    expect((await lastRunOf({ here: 0.7, there: 0.7 })).handBacks).toBe(0);
  },
);

it.runIf(thorough)(
  'a slow node hands units back only once if its parts start far slower than the listing',
  async () => {
    const startMs = 5 * LISTING_MS;
    const { history } = await play(EQUAL, {}, startMs);
    expect((await play(SLOW_THERE, history, startMs)).handBacks).toBe(1);
  },
);

it('each unit of a late part runs once, and counts once', async () => {
  const { begunUnits, counted, reports } = await lastRunOf(SLOW_THERE);
  expect({
    begun: begunUnits.toSorted(),
    judged: counted.cases.map(({ unit }) => unit).toSorted(),
    listed: sumOf(reports, ({ units }) => units),
  }).toEqual({ begun: IDS.toSorted(), judged: IDS.toSorted(), listed: IDS.length });
});
