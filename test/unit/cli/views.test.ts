import { describe, expect, test } from 'vitest';
import { explainView } from '../../../src/cli/explain-command.ts';
import { statusView } from '../../../src/cli/status/status-view.ts';
import type { ExplainReport, NodeReport, StatusReport } from '../../../src/client/types.ts';
import { jobRecord } from '../../fixtures/job-record.ts';

const HOSTILE = 'x\u001B[2J\u202Ey';
const node = (changes: Partial<NodeReport>): NodeReport => ({
  id: 'a'.repeat(52),
  name: 'desk',
  state: 'alive',
  reachable: true,
  age_ms: 0,
  os: 'linux',
  arch: 'x64',
  cores: 8,
  slots: 4,
  jobs_running: 1,
  jobs_queued: 2,
  cpu_percent: 12.4,
  memory_percent: 50,
  load_1m: 0.5,
  status: 'healthy',
  capabilities: [],
  labels: {},
  addresses: ['10.0.0.1:47470'],
  version: '0.1.0',
  roles: ['submit', 'run'],
  ...changes,
});
const status = (
  nodes: readonly NodeReport[],
  changes: Partial<StatusReport> = {},
): StatusReport => ({
  mesh_id: 'm'.repeat(52),
  local_node: 'b'.repeat(52),
  daemon_pid: 1,
  notices: [],
  nodes,
  nearby: [],
  ...changes,
});
const lineOf = (view: string, name: string): string =>
  view.split('\n').find((line) => line.includes(name)) ?? '';
// oxlint-disable-next-line no-control-regex -- they are what must not be there
const CONTROLS = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202a-\u202e]/;

describe('the table of status', () => {
  test('the table of status has one line a node, this one first and marked, the others by name', () => {
    const local = node({ id: 'b'.repeat(52), name: 'zeta' });
    const view = statusView(
      status([node({ name: 'beta' }), node({ name: 'alfa' }), local]),
      [],
      null,
      false,
    );
    const [header, ...rows] = view.split('\n');
    expect(header).toMatch(/NODE +STATE +CPU/);
    expect(rows.map((row) => row.slice(0, 6))).toEqual(['* zeta', '  alfa', '  beta']);
  });

  test('the table of status says what matters of each', () => {
    const rows = [
      node({}),
      node({
        name: 'busy',
        status: 'overloaded',
        reachable: false,
        roles: ['submit', 'admin'],
        facts: 'overridden',
      }),
      node({ name: 'gone', state: 'dead' }),
      node({
        name: 'new',
        os: null,
        arch: null,
        cores: null,
        slots: null,
        cpu_percent: null,
        load_1m: null,
        addresses: [],
      }),
    ];
    const view = statusView(status(rows), [], null, false);
    expect(lineOf(view, 'desk')).toMatch(
      /alive +12% +50% +0\.50 +1\/4 \+2 queued +linux\/x64 8c +aaaaaaaa +10\.0\.0\.1$/,
    );
    expect(lineOf(view, 'busy')).toMatch(
      /overloaded .*no link, admin, submits only, facts overridden$/,
    );
    expect(lineOf(view, 'gone')).toMatch(/unreachable +- +- +- +- /);
    expect(lineOf(view, 'new')).toMatch(/alive +- +50% +- +1\/\? /);
  });

  test('the table of status fits a narrow terminal, and leaves out what matters least', () => {
    const rows = [
      node({ name: 'desktop-home', status: 'overloaded', roles: ['submit', 'run', 'admin'] }),
    ];
    const widest = (view: string): number =>
      Math.max(...view.split('\n').map((line) => line.length));
    expect(widest(statusView(status(rows), [], null, false))).toBeGreaterThan(94);
    const narrow = statusView(status(rows), [], 80, false);
    expect(widest(narrow)).toBeLessThanOrEqual(80);
    expect(narrow).toMatch(/STATE +CPU +MEM +1M +JOBS +PLATFORM +NOTES\n.*linux\/x64 8c +admin$/);
    expect(statusView(status(rows), [], 92, false)).toMatch(
      /PLATFORM +ADDRESS +NOTES\n.*10\.0\.0\.1 +admin$/,
    );
    const namesakes = [...rows, node({ id: 'c'.repeat(52), name: 'desktop-home' })];
    expect(statusView(status(namesakes), [], 80, false)).toMatch(/ cccccccc/);
    const labelled = statusView(
      status([node({ labels: { purpose: 'x'.repeat(90) } })]),
      [],
      80,
      false,
    );
    expect(widest(labelled)).toBe(80);
    expect(labelled).toMatch(/purpose=x+…$/);
  });

  test('the table of status breaks no word at 60 columns', () => {
    const rows = [
      node({ name: 'desktop-home', status: 'overloaded', reachable: false, roles: ['admin'] }),
      node({ name: 'n'.repeat(63), jobs_queued: 12 }),
    ];
    const notices = [
      'the node nas was refused: it speaks no version of the protocol that this node knows',
    ];
    const view = statusView(
      status(rows, { notices, nearby: [{ name: 'tv', address: '10.0.0.9' }] }),
      [],
      60,
      false,
    );
    for (const line of view.split('\n')) expect(line.length, line).toBeLessThanOrEqual(60);
    expect(view.replaceAll(/\n */g, ' ')).toContain(`! ${notices[0]}`);
  });

  test('the table of status says who can let in a machine nearby', () => {
    const nearby = [{ name: 'tv', address: '10.0.0.9' }];
    const said = (roles: readonly string[]): string => {
      const own = node({ id: 'b'.repeat(52), name: 'own', roles });
      return lineOf(
        statusView(status([node({ roles: ['admin'] }), own], { nearby }), [], null, false),
        'Nearby',
      );
    };
    expect(said(['admin'])).toContain('invite one with `meshwork invite`, then');
    expect(said(['run'])).toContain('invite one with `meshwork invite` on desk, then');
  });

  test('the table of status shows loads as bars where there is room, and the jobs that run', () => {
    const rows = [node({ cpu_percent: 50, memory_percent: 3 })];
    const jobs = [
      jobRecord({ state: 'running', command: 'make -j8' }),
      jobRecord({ state: 'queued', command: 'later' }),
    ];
    const view = statusView(status(rows), jobs, 130, false);
    expect(lineOf(view, 'desk')).toMatch(/alive +███ +50% +▏ +3% /);
    expect(view).toMatch(/^01ARZ3ND +a .* make -j8$/m);
    expect(view).not.toContain('later');
  });

  test('the table of status shows no control character of another node, and no colour unless asked', () => {
    const hostile = node({ name: HOSTILE, labels: { a: HOSTILE }, addresses: [HOSTILE] });
    const nearby = Array.from({ length: 25 }, () => ({ name: HOSTILE, address: HOSTILE }));
    const report = status([hostile], { notices: [`the node ${HOSTILE} was refused`], nearby });
    const view = statusView(report, [], null, false);
    expect(view).not.toMatch(CONTROLS);
    expect(view).toContain('! the node x\\u001b[2J\\u202ey was refused');
    expect(view).toContain('and 5 more');
    expect(statusView(report, [], null, true)).toContain('\u001B[1m');
  });
});

describe('the text of explain', () => {
  const report: ExplainReport = {
    notices: [`careful ${HOSTILE}`],
    class: 'heavy',
    class_reason: 'cargo build',
    tools: ['cargo'],
    would_run_on: 'desk',
    would_run_on_id: 'a'.repeat(52),
    route: 'desk: the best of 2',
    expected: { seconds_here: 12.34, source: 'history' },
    candidates: [
      {
        id: 'a'.repeat(52),
        name: 'desk',
        score_s: 1.23456,
        terms: { queue_wait: 0, run: 1.2 },
        slowness: 1,
        slowness_source: 'cores',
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
      route: `here: \`make\` is heavy, but stays here because ${text}`,
      rejected,
    });
    expect(view.split(text)).toHaveLength(2);
    expect(view).toMatch(/ lap {2}see above; is full\n +tower {2}see above; is full$/m);
  });

  test('the text of explain names the class, the place, every candidate with its terms, and every reason', () => {
    const view = explainView(report);
    expect(view).toMatch(
      /^This command runs on desk: the best of 2\.\n\nclass +heavy \(cargo build\)\ntools +cargo\n/,
    );
    expect(view).toContain('> desk  done in about 1.2 s  (3.0 MiB of files to send)');
    expect(view).toContain(
      '  lap  done in about 2.0 s: 1.5 s waiting, 500 ms running  (takes 5 × as long as here)  (has the files)',
    );
    expect(view).toContain('\ntakes     about 12.3 s here when idle (from earlier runs)\n');
    expect(view).toMatch(/not considered:\n.*; is full$/m);
    expect(view).not.toMatch(CONTROLS);
  });

  test('the text of explain says why nothing can run it', () => {
    const nowhere = {
      ...report,
      would_run_on: null,
      expected: null,
      candidates: [],
      error: { code: 'no_capable_node', message: 'none has a gpu' },
    };
    expect(explainView(nowhere)).toContain('runs on no node: none has a gpu.');
    expect(explainView(nowhere)).not.toContain('candidates');
    const listed = {
      ...nowhere,
      error: { code: 'x', message: 'none can, so nothing ran:\n  desk: has no gpu' },
    };
    expect(explainView(listed)).toMatch(/^This command runs on no node: none can\.\n\nclass/);
  });
});
