import { describe, expect, it } from 'vitest';
import type { RunReport } from '../../../src/client/run-reports.ts';
import { NAMED, staysText } from '../../../src/jobs/rules/scheduling/route-text.ts';
import { batchDocument } from '../../../src/mcp/results/batch-report.ts';
import { entryForModels, formForModels, resultText } from '../../../src/mcp/results/short-forms.ts';
import { outcomeOf, TERMS } from './fixtures.ts';

type Fields = Partial<RunReport>;

const WARNING = '.env is not tracked and may be secret. If you are an agent, ask your user';
const NOTICE = `ran here: ${WARNING}`;
const stayingRoute = (although = ''): string => `Runs locally: ${staysText(WARNING, although)}`;
const SHORTENED_ROUTE = 'Runs locally: … (see notices)';

const ON_DESK = { executed_on: 'desk', route: 'here: it should end soonest here' };
const ON_TOWER = { executed_on: 'tower', route: 'tower: it should end soonest there' };

/** The route of a short command that has passed is not shown at all. */
const longRun = (fields: Fields) => outcomeOf({ duration_ms: 5000, ...fields });

function batchOf(runs: readonly Fields[], shorten?: typeof entryForModels) {
  const entries = runs.map((run, index) => ({ index, command: 'make', outcome: longRun(run) }));
  const openFile = (): never => expect.unreachable('nothing is cut');
  return batchDocument(entries, { ...TERMS, wallMs: 1, shorten, openFile });
}

const shortBatchOf = (...runs: Fields[]) => formForModels(batchOf(runs, entryForModels));
const ofItems = (batch: Record<string, unknown>, field: string): unknown[] =>
  (batch['results'] as Record<string, unknown>[]).map((item) => item[field]);

describe('the short form of a batch', () => {
  it('a batch states the route that the items of each node share once', () => {
    const batch = shortBatchOf(ON_DESK, ON_TOWER, ON_DESK, ON_TOWER);
    expect(batch['routes']).toEqual({ desk: ON_DESK.route, tower: ON_TOWER.route });
    expect(ofItems(batch, 'route')).toEqual([undefined, undefined, undefined, undefined]);
  });

  it('an item of a batch keeps a route that no other has', () => {
    const route = 'here: git is tied to this machine';
    const batch = shortBatchOf({ ...ON_DESK, route }, ON_DESK, ON_DESK, ON_TOWER);
    expect(batch['routes']).toEqual({ desk: ON_DESK.route });
    expect(ofItems(batch, 'route')).toEqual([route, undefined, undefined, ON_TOWER.route]);
  });

  it('a batch states a notice once if all of its items have it', () => {
    const batch = shortBatchOf({ notices: ['of all', 'of one'] }, { notices: ['of all'] });
    expect(batch['notices']).toEqual(['of all']);
    expect(ofItems(batch, 'notices')).toEqual([['of one'], undefined]);
  });

  it('a notice stays with its items if another item of the batch lacks it', () => {
    const batch = shortBatchOf({ notices: ['of two'] }, { notices: ['of two'] }, {});
    expect(ofItems(batch, 'notices')).toEqual([['of two'], ['of two'], undefined]);
  });

  it('a batch gives a warning once that stands in one notice and in every route', () => {
    const route = stayingRoute();
    const batch = shortBatchOf({ route, notices: [NOTICE] }, { route }, { route });
    expect(batch['routes']).toEqual({ desk: SHORTENED_ROUTE });
    expect(JSON.stringify(batch).split(WARNING)).toHaveLength(2);
  });

  it('the text of a batch for any other client has the route and notices in each item', () => {
    const run = { route: stayingRoute(), notices: [NOTICE] };
    expect(JSON.parse(resultText(batchOf([run, run])))).toMatchObject({ results: [run, run] });
  });
});

describe('the route in the short form of one command', () => {
  const routeOf = (fields: Fields): unknown => formForModels({ ...longRun(fields).run })['route'];

  it('a route does not repeat the warning of a notice', () => {
    expect(routeOf({ route: stayingRoute(), notices: [NOTICE] })).toBe(SHORTENED_ROUTE);
  });

  it('a model that has named the node is not told so', () => {
    expect(routeOf({ route: `Runs on tower: ${NAMED}` })).toBeUndefined();
  });

  it('a route keeps a warning that no notice gives', () => {
    expect(routeOf({ route: stayingRoute(), notices: ['a: user'] })).toBe(stayingRoute());
  });

  it('a route stays whole if it says more about the warning than the notice does', () => {
    const route = stayingRoute(', although the newest products are on tower');
    expect(routeOf({ route, notices: [NOTICE] })).toBe(route);
  });
});
