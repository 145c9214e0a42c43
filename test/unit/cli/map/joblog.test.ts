import { describe, expect, test } from 'vitest';
import { joblogEnd, joblogLine, parseJoblog } from '../../../../src/cli/map/joblog.ts';
import { MeshError } from '../../../../src/util/errors.ts';
import { refusalReport } from '../../../../src/client/run-reports.ts';
import { runObject } from '../../../fixtures/fake-batch-api.ts';

describe('the joblog', () => {
  const run = runObject({ executed_on: 'desk', stdout_bytes: 5 });
  const entry = { seq: 7, startMs: 1_388_569_200_123, runtimeMs: 1, run };

  test('the joblog has a line as GNU parallel has it', () => {
    const line = joblogLine({ ...entry, command: 'echo a\techo b\necho c' });
    expect(line).toBe('7\tdesk\t1388569200.123\t     0.001\t0\t5\t0\t0\techo a\techo b\0echo c');
  });

  test('the joblog is read back up to its last whole line', () => {
    const line = joblogLine({ ...entry, command: 'echo a\techo b\necho c' });
    const text = `Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n${line}\n7\tcut`;
    const { jobs, incompleteLine } = parseJoblog(text, 'x');
    expect([...jobs]).toEqual([[7, { succeeded: true, command: 'echo a\techo b\necho c' }]]);
    expect(incompleteLine).toBe('7\tcut');
  });

  test.each([
    { how: 'an exit code', result: runObject({ return_code: 3 }), exitCode: 3, signal: 0 },
    {
      how: 'a signal',
      result: runObject({ reason: 'signaled', signal: 'SIGKILL', return_code: null }),
      exitCode: 0,
      signal: 9,
    },
    { how: 'a time-out', result: runObject({ reason: 'timeout' }), exitCode: 124, signal: 0 },
    { how: 'a cancel', result: runObject({ reason: 'cancelled' }), exitCode: 0, signal: 15 },
    {
      how: 'a refusal',
      result: refusalReport(new MeshError('no_capable_node', 'x'), '/'),
      exitCode: 125,
      signal: 0,
    },
  ])(
    'the joblog notes $how as Exitval $exitCode and Signal $signal',
    ({ result, exitCode, signal }) => {
      expect(joblogEnd(result)).toEqual({ exitCode, signal });
    },
  );

  test.each([
    'Seq Host\n',
    'x',
    'Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\nnot a line\n',
  ])('the joblog %j is refused before anything runs', (text) => {
    expect(() => parseJoblog(text, 'x')).toThrow(/nothing was run/);
  });
});
