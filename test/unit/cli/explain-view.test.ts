import { describe, expect, test } from 'vitest';
import { explainView } from '../../../src/cli/explain-command.ts';
import { noNodeText } from '../../../src/jobs/rules/scheduling/route-text.ts';
import type { ExplainReport } from '../../../src/client/types.ts';

const HOSTILE = 'x\u001B[2J\u202Ey';
// oxlint-disable-next-line no-control-regex -- they are what must not be there
const CONTROLS = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202a-\u202e]/;

describe('the text of explain', () => {
  const report: ExplainReport = {
    notices: [`careful ${HOSTILE}`],
    class: 'heavy',
    class_reason: 'cargo build',
    tools: ['cargo'],
    would_run_on: 'desk',
    would_run_on_id: 'a'.repeat(52),
    route: 'Runs on desk: the best of 2',
    expected: { seconds_here: 12.34, source: 'history' },
    candidates: [
      {
        id: 'a'.repeat(52),
        name: 'desk',
        score_s: 1.23456,
        terms: { queue_wait: 0, run: 1.2 },
        slowness: 1,
        slowness_source: 'cores',
        core_slowness: 1,
        sync_bytes: 3 * 2 ** 20,
        chosen: true,
      },
      {
        id: 'b'.repeat(52),
        name: 'lap',
        score_s: 2,
        terms: { queue_wait: 1.5, run: 0.5, sync: 0 },
        slowness: 5,
        slowness_source: 'history',
        core_slowness: 1,
        sync_bytes: 0,
        chosen: false,
      },
    ],
    rejected: [
      {
        id: 'c'.repeat(52),
        name: HOSTILE,
        reasons: [
          { code: 'os', text: `runs ${HOSTILE}` },
          { code: 'full', text: 'is full' },
        ],
      },
    ],
  };

  test('`explain` gives no reason for a node that the caller has named', () => {
    const route = 'Runs on desk: you named that node';
    expect(explainView({ ...report, route })).toMatch(/^Runs on desk\.\n/);
  });

  test('`explain` does not count as sent what a node copies from another work tree', () => {
    const sizes = { sync_bytes: 411 * 2 ** 20, sibling_bytes: 408 * 2 ** 20 };
    const candidates = report.candidates.map((one) => ({ ...one, ...sizes }));
    expect(explainView({ ...report, candidates })).toContain(
      '(3.0 MiB of files to send, 408.0 MiB of dependencies to copy from another work tree there)',
    );
  });

  test('the text of explain shows the speed of a link that adds to the score', () => {
    const speed = {
      terms: { run: 1, sync: 3.3, rtt: 0.24 },
      rtt_ms: 60.2,
      link_bytes_per_s: 2 ** 20,
    };
    const view = explainView({
      ...report,
      candidates: report.candidates.map((one) => ({ ...one, ...speed })),
    });
    expect(view).toContain(
      '240 ms on the network  (3.0 MiB of files to send)  (link: 60 ms there and back, 1.0 MiB/s)',
    );
    expect(view).toContain('(has the files)  (link: 60 ms there and back)');
  });

  test('the text of explain says once what keeps the command here', () => {
    const text = '.env is not tracked, and nobody has decided';
    const rejected = ['lap', 'tower'].map((name) => ({
      id: name,
      name,
      reasons: [
        { code: 'secrets' as const, text },
        { code: 'full' as const, text: 'is full' },
      ],
    }));
    const view = explainView({
      ...report,
      route: `Runs locally: ${text}`,
      kept_here_by: text,
      rejected,
    });
    const timesSaid = view.split(text).length - 1;
    expect(timesSaid).toBe(1);
    expect(view).toMatch(/ lap {2}see above; is full\n +tower {2}see above; is full$/m);
  });

  test('the text of explain begins with the place, the class and the tools', () => {
    expect(explainView(report)).toMatch(
      /^Runs on desk: the best of 2\.\n\nclass +heavy \(cargo build\)\ntools +cargo\n/,
    );
  });

  test.each([
    { what: 'the chosen node', line: '> desk  done in about 1.2 s  (3.0 MiB of files to send)' },
    {
      what: 'the terms of another candidate',
      line: '  lap  done in about 2.0 s: 1.5 s waiting, 500 ms running  (takes 5 × as long as here)  (has the files)',
    },
    {
      what: 'the expected time',
      line: '\ntakes     about 12.3 s here when idle (from earlier runs)\n',
    },
  ])('the text of explain shows $what', ({ line }) => {
    expect(explainView(report)).toContain(line);
  });

  test('the text of explain gives every reason against a node', () => {
    expect(explainView(report)).toMatch(/not considered:\n.* runs x.*; is full$/m);
  });

  test('the text of explain shows no control character of another node', () => {
    expect(explainView(report)).not.toMatch(CONTROLS);
  });

  const nowhere = (message: string): ExplainReport => ({
    ...report,
    would_run_on: null,
    expected: null,
    candidates: [],
    error: { code: 'no_capable_node', message },
  });

  test('the text of explain says why nothing can run it, in place of candidates', () => {
    const view = explainView({ ...nowhere('no node is called tower'), rejected: [] });
    expect(view).toContain("Can't run: no node is called tower.");
    expect(view).not.toContain('candidates');
  });

  test("the text of explain keeps an error's list of reasons out of its first line", () => {
    const view = explainView(nowhere(noNodeText(['  desk: has no gpu'])));
    expect(view).toMatch(/^Can't run: no node can take this command\.\n\nclass/);
  });
});
