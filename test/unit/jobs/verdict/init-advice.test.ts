import { expect, test } from 'vitest';
import { type RunHere, wouldInitHelp } from '../../../../src/jobs/verdict/init-advice.ts';

const PASSED = { kind: 'exited', code: 0 } as const;
const FAILED = { kind: 'exited', code: 1 } as const;
const UNDECIDED = {
  kind: 'secret file',
  question: { root: '/app', cause: 'nobody has decided', send: ['.env'], skip: ['.env'] },
} as const;

type Row = { what: string } & Partial<RunHere>;
const helps = (run: Row): boolean => wouldInitHelp({ durationMs: 20_000, outcome: PASSED, ...run });

test.each<Row>([
  { what: 'an undecided secret', keptHereBy: UNDECIDED },
  { what: 'a script that is only named like a check', keptHereBy: { kind: 'only a name' } },
  { what: 'a failure that ran twice', firstTry: FAILED, outcome: FAILED },
])('init is proposed for $what', (run) => {
  expect(helps(run)).toBe(true);
});

test.each<Row>([
  { what: 'a command that was fastest here' },
  { what: 'a short command', keptHereBy: UNDECIDED, durationMs: 900 },
  { what: 'a secret that the user has skipped', keptHereBy: { kind: 'skipped file' } },
  { what: 'a program that is no check', keptHereBy: { kind: 'unknown program' } },
  { what: 'a command that needs a local server', keptHereBy: { kind: 'local server' } },
  { what: 'a failure that only the other node has', firstTry: FAILED },
  { what: 'a full disk', firstTry: { ...FAILED, mishap: 'disk' }, outcome: FAILED },
  { what: 'a node that has passed it', firstTry: { ...FAILED, may_lack: true }, outcome: FAILED },
])('init is not proposed for $what', (run) => {
  expect(helps(run)).toBe(false);
});
