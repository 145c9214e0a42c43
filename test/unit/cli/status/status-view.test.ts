import { describe, expect, test } from 'vitest';
import { statusView } from '../../../../src/cli/status/status-view.ts';
import type { NodeReport, StatusReport } from '../../../../src/client/types.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';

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

interface Shown {
  readonly jobs?: Parameters<typeof statusView>[1];
  /** Null: there is no terminal. */
  readonly columns?: number | null;
  readonly colour?: boolean;
}
const viewOf = (
  report: StatusReport,
  { jobs = [], columns = null, colour = false }: Shown = {},
): string => statusView(report, jobs, columns, colour);
const lineOf = (view: string, name: string): string =>
  view.split('\n').find((line) => line.includes(name)) ?? '';
// oxlint-disable-next-line no-control-regex -- they are what must not be there
const CONTROLS = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202a-\u202e]/;

describe('the table of status', () => {
  test('the table of status lists this node first, with a mark, and then the others by name', () => {
    const local = node({ id: 'b'.repeat(52), name: 'zeta' });
    const view = viewOf(status([node({ name: 'beta' }), node({ name: 'alfa' }), local]));
    const [header, ...rows] = view.split('\n');
    expect(header).toMatch(/NODE +STATE +CPU/);
    expect(rows.map((row) => row.slice(0, 6))).toEqual(['* zeta', '  alfa', '  beta']);
  });

  test('the table of status names each GPU, and counts equal ones', () => {
    const gpus = ['NVIDIA L4', 'NVIDIA L4', 'Tesla T4'];
    expect(viewOf(status([node({ gpus })]))).toMatch(/ gpu NVIDIA L4 \(2\), gpu Tesla T4$/);
  });

  test('the table of status notes the speed of a core', () => {
    expect(viewOf(status([node({ core_speed: 1240 })]))).toMatch(/ core speed 1240$/);
  });

  test.each([
    {
      name: 'desk',
      row: /alive +12% +50% +0\.50 +1\/4 \+2 queued +linux\/x64 8c +aaaaaaaa +10\.0\.0\.1$/,
    },
    { name: 'busy', row: /overloaded .*no link, admin, submits only, facts overridden$/ },
    { name: 'gone', row: /unreachable +- +- +- +- / },
    { name: 'new', row: /alive +- +50% +- +1\/\? / },
  ])('the table of status says what matters of the node $name', ({ name, row }) => {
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
    const view = viewOf(status(rows));
    expect(lineOf(view, name)).toMatch(row);
  });

  const ADMIN = node({
    name: 'desktop-home',
    status: 'overloaded',
    roles: ['submit', 'run', 'admin'],
  });
  const viewIn = (columns: number | null, ...nodes: NodeReport[]): string =>
    viewOf(status(nodes), { columns });
  const widest = (view: string): number => Math.max(...view.split('\n').map((line) => line.length));

  test('the table of status takes all the width that it needs without a terminal', () => {
    expect(widest(viewIn(null, ADMIN))).toBeGreaterThan(94);
  });

  test('the table of status fits 80 columns by leaving out id and address', () => {
    const view = viewIn(80, ADMIN);
    expect(widest(view)).toBeLessThanOrEqual(80);
    expect(view).toMatch(/STATE +CPU +MEM +1M +JOBS +PLATFORM +NOTES\n.*linux\/x64 8c +admin$/);
  });

  test('the table of status leaves out the id before the address', () => {
    expect(viewIn(92, ADMIN)).toMatch(/PLATFORM +ADDRESS +NOTES\n.*10\.0\.0\.1 +admin$/);
  });

  test('a narrow table of status keeps the ids if two nodes have one name', () => {
    const namesake = node({ id: 'c'.repeat(52), name: ADMIN.name });
    expect(viewIn(80, ADMIN, namesake)).toMatch(/ cccccccc/);
  });

  test('the table of status cuts a long label to the terminal', () => {
    const view = viewIn(80, node({ labels: { purpose: 'x'.repeat(90) } }));
    expect(widest(view)).toBe(80);
    expect(view).toMatch(/purpose=x+…$/);
  });

  test('the table of status breaks no word at 60 columns', () => {
    const rows = [
      node({ name: 'desktop-home', status: 'overloaded', reachable: false, roles: ['admin'] }),
      node({ name: 'n'.repeat(63), jobs_queued: 12 }),
    ];
    const notices = [
      'the node nas was refused: it speaks no version of the protocol that this node knows',
    ];
    const view = viewOf(status(rows, { notices, nearby: [{ name: 'tv', address: '10.0.0.9' }] }), {
      columns: 60,
    });
    for (const line of view.split('\n')) expect(line.length, line).toBeLessThanOrEqual(60);
    expect(view.replaceAll(/\n */g, ' ')).toContain(`! ${notices[0]}`);
  });

  test.each([
    { role: 'admin', advice: 'invite one with `meshwork invite`, then' },
    { role: 'run', advice: 'invite one with `meshwork invite` on desk, then' },
  ])(
    'the table of status tells a node with the role $role who can let in a machine nearby',
    ({ role, advice }) => {
      const own = node({ id: 'b'.repeat(52), name: 'own', roles: [role] });
      const nearby = [{ name: 'tv', address: '10.0.0.9' }];
      const view = viewOf(status([node({ roles: ['admin'] }), own], { nearby }));
      expect(lineOf(view, 'Nearby')).toContain(advice);
    },
  );

  test('the table of status shows loads as bars where there is room', () => {
    const view = viewIn(130, node({ cpu_percent: 50, memory_percent: 3 }));
    expect(lineOf(view, 'desk')).toMatch(/alive +███ +50% +▏ +3% /);
  });

  test('the table of status is followed by only those jobs that run', () => {
    const jobs = [
      jobRecord({ state: 'running', command: 'make -j8' }),
      jobRecord({ state: 'queued', command: 'later' }),
    ];
    const view = viewOf(status([node({})]), { jobs, columns: 130 });
    expect(view).toMatch(/^01ARZ3ND +a .* make -j8$/m);
    expect(view).not.toContain('later');
  });

  const HOSTILE_MESH = status(
    [node({ name: HOSTILE, labels: { a: HOSTILE }, addresses: [HOSTILE] })],
    {
      notices: [`the node ${HOSTILE} was refused`],
      nearby: Array.from({ length: 25 }, () => ({ name: HOSTILE, address: HOSTILE })),
    },
  );

  test('the table of status escapes every control character of another node', () => {
    const view = viewOf(HOSTILE_MESH);
    expect(view).not.toMatch(CONTROLS);
    expect(view).toContain('! the node x\\u001b[2J\\u202ey was refused');
  });

  test('the table of status only counts the machines nearby beyond twenty', () => {
    expect(viewOf(HOSTILE_MESH)).toContain('and 5 more');
  });

  test('the table of status has colours if they are asked for', () => {
    expect(viewOf(HOSTILE_MESH, { colour: true })).toContain('\u001B[1m');
  });
});
