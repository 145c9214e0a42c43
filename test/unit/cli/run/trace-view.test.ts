import { expect, test } from 'vitest';
import { traceView } from '../../../../src/cli/run/trace-view.ts';
import { runObjectOf } from '../../../../src/jobs/rules/run-object.ts';
import { ended, jobRecord } from '../../../fixtures/job-record.ts';

const changes = {
  returned: ['a', 'b'],
  deleted: ['c'],
  conflicts: [],
  held_back: [],
  left_there: [],
};
const result = runObjectOf(jobRecord({ ...ended, executed_on: 'laptop', changes }));

test('a trace lists the steps that took place in their order, below the time that none of them took', () => {
  const sent = { sending_ms: 340, sent_files: 1200, sent_bytes: 50_000 };
  const trace = {
    reading_ms: 18,
    choosing_ms: 3,
    ...sent,
    starting_ms: 9,
    running_ms: 4100,
    returning_ms: 60,
  };
  const wholeMs = 4620;
  expect(traceView(trace, result, wholeMs).split('\n')).toEqual([
    'starting meshwork and asking its daemon   90 ms',
    'reading the command and its project       18 ms',
    'choosing a node                            3 ms  laptop',
    'sending files                            340 ms  1,200 files, 48.8 KiB',
    'starting the command                       9 ms',
    'running it                                4.1 s',
    'bringing changes back                     60 ms  3 files',
    'the whole                                 4.6 s',
  ]);
});

test('the trace of a job that no node took names neither a node nor files', () => {
  const refused = runObjectOf(jobRecord({ ...ended, reason: 'refused', executed_on: null }));
  const lines = traceView({ reading_ms: 18, waiting_ms: 70_000 }, refused, 10).split('\n');
  expect(lines.map((line) => line.split(/ {2,}/))).toEqual([
    ['starting meshwork and asking its daemon', '0 ms'],
    ['reading the command and its project', '18 ms'],
    ['waiting for a slot', '1 min 10 s'],
    ['the whole', '10 ms'],
  ]);
});
