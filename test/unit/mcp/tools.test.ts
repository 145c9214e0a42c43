import { beforeAll, describe, expect, it } from 'vitest';
import { MeshError } from '../../../src/util/errors.ts';
import {
  clusterStatus,
  explainDocument,
  statusDocument,
} from '../../../src/mcp/tools/mesh-tools.ts';
import { clientNamed, RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { clusterBash, offloadTo, parallelExecute } from '../../../src/mcp/tools/run-tools.ts';
import type { ToolResult } from '../../../src/mcp/tool.ts';
import type {
  ExplainReport,
  NodeReport,
  RunObject,
  StatusReport,
} from '../../../src/client/types.ts';
import { ENDED, FakeDaemon, of, serverOpening, quiet } from './fake-daemon.ts';
import { PLAIN_JOB, SHIPPED } from '../../fixtures/plain-spec.ts';

/** How many commands of a batch the server has under way at once. */
const UNDER_WAY_MAX = 64;

it.each([
  { name: 'cluster_bash', tool: clusterBash, args: { command: 'ls' }, sole: true },
  { name: 'offload_to', tool: offloadTo, args: { command: 'ls', node_id: 'tower' }, sole: true },
  { name: 'parallel_execute', tool: parallelExecute, args: { commands: ['ls'] }, sole: undefined },
])('a job of $name has a batch id, and `sole` is $sole', async ({ tool, args, sole }) => {
  const daemon = new FakeDaemon();
  await tool(of(daemon)).run(args, quiet());
  expect(daemon.specs.map((spec) => [spec.batch, spec.sole])).toEqual([[expect.any(String), sole]]);
});

describe('parallel_execute with cwd "~"', () => {
  it('parallel_execute with cwd "~" keeps the default folder for this machine', async () => {
    const daemon = new FakeDaemon();
    const tool = parallelExecute(of(daemon));
    await tool.run({ commands: ['./load'] }, quiet());
    await tool.run({ commands: ['./load'], cwd: '~' }, quiet());
    expect(daemon.specs[1]).toMatchObject({ cwd: daemon.specs[0]?.cwd, in_home: true, sync: null });
  });

  it('parallel_execute with cwd "~" refuses a line that would empty the home of a node', async () => {
    const asked = { commands: ['rm -rf ./*'], cwd: '~' };
    const { document } = await parallelExecute(of(new FakeDaemon())).run(asked, quiet());
    expect(document).toMatchObject({ results: [{ error: { code: 'refused' } }] });
  });
});

it('parallel_execute shows the notice of one command among very many', async () => {
  const notices = ['this folder is not sent'];
  const daemon = new FakeDaemon(({ command }) => {
    const hasNotice = command.kind === 'line' && command.line === 'job 7';
    return Promise.resolve(hasNotice ? { ...ENDED, notices } : ENDED);
  });
  const commands = Array.from({ length: 600 }, (_, at) => `job ${at}`);
  const { document } = await parallelExecute(of(daemon)).run({ commands }, quiet());
  expect(JSON.stringify(document)).toContain(notices[0]);
});

it('parallel_execute is an error if updates were lost, although no command has failed', async () => {
  const lost = { ...ENDED, notice_facts: { lost_update: 'rows are lost' } };
  const daemon = new FakeDaemon(() => Promise.resolve(lost));
  expect(await parallelExecute(of(daemon)).run({ commands: ['a', 'b'] }, quiet())).toMatchObject({
    isError: true,
    document: { failed: 0, notices: [expect.stringMatching(/^rows are lost: .*offload_to/)] },
  });
});

describe('cluster_bash', () => {
  it('cluster_bash submits a shell line with the time limit of the settings, without stdin', async () => {
    const daemon = new FakeDaemon((_, io) => {
      void io.onStdout(Buffer.from('out\n'));
      return Promise.resolve(ENDED);
    });
    daemon.mcpSettings = { timeout_s: 7 };
    const result = await clusterBash(of(daemon)).run({ command: 'make' }, quiet());
    expect(result).toMatchObject({ isError: false, document: { stdout: 'out\n', return_code: 0 } });
    expect(daemon.specs[0]).toMatchObject({
      command: { kind: 'line', line: 'make' },
      target: { kind: 'bash' },
      timeout_ms: 7000,
      stdin: false,
      ...PLAIN_JOB,
      sync: SHIPPED,
      submitter: quiet().caller.session,
    });
  });

  it('cluster_bash submits what it is told to reserve, and the priority', async () => {
    const daemon = new FakeDaemon();
    const asked = { command: 'make', cpus: 4, mem: '2G', priority: -3 };
    await clusterBash(of(daemon)).run(asked, quiet());
    expect(daemon.specs[0]).toMatchObject({
      requires: { cpus: 4, memory_bytes: 2 * 1024 ** 3 },
      priority: -3,
    });
  });

  it.each([
    { mem: 512 },
    { mem: 'much' },
    { sync: false, outputs: ['a'] },
    { cwd: '~', sync: false },
    { cwd: '~' },
    { command: 'uptime', cwd: '~', outputs: ['a'] },
  ])('cluster_bash refuses %j', async (asked) => {
    const result = await clusterBash(of(new FakeDaemon())).run(
      { command: 'make', ...asked },
      quiet(),
    );
    expect(result.document).toMatchObject({ error: { code: 'bad_argument' } });
  });

  it('cluster_bash stays here where routing is off', async () => {
    const daemon = new FakeDaemon();
    await clusterBash(of(daemon)).run({ command: 'make', auto_route: false }, quiet());
    expect(daemon.specs[0]?.target).toEqual({ kind: 'local' });
  });

  it('cluster_bash returns the end of the job that it cancels with its call', async () => {
    let end: (run: RunObject) => void = () => undefined;
    const daemon = new FakeDaemon(() => new Promise((resolve) => (end = resolve)));
    const controller = new AbortController();
    const call = clusterBash(of(daemon)).run({ command: 'make' }, quiet(controller.signal));
    await expect.poll(() => daemon.specs.length).toBe(1);
    controller.abort();
    expect(daemon.cancelled).toBe(1);
    end({ ...ENDED, reason: 'cancelled', success: false });
    expect(await call).toMatchObject({ isError: true, document: { reason: 'cancelled' } });
  });

  it('cluster_bash submits nothing where the call was cancelled before', async () => {
    const daemon = new FakeDaemon();
    const result = await clusterBash(of(daemon)).run(
      { command: 'make' },
      quiet(AbortSignal.abort()),
    );
    expect(result).toMatchObject({ isError: true, document: { reason: 'cancelled' } });
    expect(daemon.specs).toEqual([]);
  });

  /** The tool's first daemon is lost in the middle of a job. */
  function losingFirstDaemon() {
    const first = new FakeDaemon((_, io) => {
      void io.onStdout(Buffer.from('half'));
      first.closed = true;
      return Promise.reject(new MeshError('lost', 'gone'));
    });
    const second = new FakeDaemon();
    const daemons = [first, second];
    const tool = clusterBash(serverOpening(() => Promise.resolve(daemons.shift() ?? second)));
    return { tool, second };
  }

  it('cluster_bash keeps what it has of a job whose daemon is lost', async () => {
    const { tool } = losingFirstDaemon();
    expect(await tool.run({ command: 'make' }, quiet())).toMatchObject({
      isError: true,
      document: { reason: 'lost', stdout: 'half', job_id: 'JOB1', error: { code: 'lost' } },
    });
  });

  it('cluster_bash connects anew for the call after a lost daemon', async () => {
    const { tool, second } = losingFirstDaemon();
    await tool.run({ command: 'make' }, quiet());
    expect(await tool.run({ command: 'make' }, quiet())).toMatchObject({ isError: false });
    expect(second.specs).toHaveLength(1);
  });

  function failingFirstStart() {
    let tries = 0;
    return clusterBash(
      serverOpening(() => {
        tries += 1;
        return tries === 1
          ? Promise.reject(new MeshError('port_in_use', 'port 1 is taken'))
          : Promise.resolve(new FakeDaemon());
      }),
    );
  }

  it('cluster_bash says why the daemon cannot be reached', async () => {
    expect(await failingFirstStart().run({ command: 'make' }, quiet())).toMatchObject({
      isError: true,
      document: { reason: 'refused', error: { code: 'port_in_use', message: 'port 1 is taken' } },
    });
  });

  it('cluster_bash tries again to reach the daemon at the next call', async () => {
    const tool = failingFirstStart();
    await tool.run({ command: 'make' }, quiet());
    expect(await tool.run({ command: 'make' }, quiet())).toMatchObject({ isError: false });
  });
});

describe('parallel_execute', () => {
  describe('with 300 commands, of which one is empty and one is no string', () => {
    const commands: unknown[] = Array.from({ length: 300 }, (_, at) => `echo ${at}`);
    commands[5] = '';
    commands[6] = 6;

    let underWay = 0;
    let mostUnderWay = 0;
    const daemon = new FakeDaemon(async () => {
      underWay += 1;
      mostUnderWay = Math.max(mostUnderWay, underWay);
      await new Promise((resolve) => setImmediate(resolve));
      underWay -= 1;
      return ENDED;
    });
    let result: ToolResult;
    let entries: { command: string; error?: { code: string } }[];

    beforeAll(async () => {
      result = await parallelExecute(of(daemon)).run({ commands }, quiet());
      entries = result.document['results'] as typeof entries;
    });

    it('parallel_execute keeps the order of its commands', () => {
      expect(entries.map(({ command }) => command)).toEqual(
        commands.map((command) => `${command}`),
      );
    });

    it('parallel_execute has at most 64 commands under way', () => {
      expect(mostUnderWay).toBe(UNDER_WAY_MAX);
    });

    it('parallel_execute lets a bad command spoil only its own entry', () => {
      expect(result).toMatchObject({ isError: false, document: { succeeded: 298, failed: 2 } });
      expect(entries[5]?.error?.code).toBe('bad_command');
      expect(entries[6]?.error?.code).toBe('bad_command');
    });

    it('parallel_execute lets each command go to any node', () => {
      expect(daemon.specs.every(({ target }) => target.kind === 'any')).toBe(true);
    });
  });

  it('parallel_execute submits only the commands that are not destructive', async () => {
    const daemon = new FakeDaemon();
    await parallelExecute(of(daemon)).run({ commands: ['rm -rf ~', 'make'] }, quiet());
    expect(daemon.specs.map(({ command }) => command)).toEqual([{ kind: 'line', line: 'make' }]);
  });

  it('parallel_execute submits a destructive command if the settings allow it', async () => {
    const daemon = new FakeDaemon();
    daemon.mcpSettings = { allow_destructive: true };
    await parallelExecute(of(daemon)).run({ commands: ['mkfs.ext4 /dev/sdz9'] }, quiet());
    expect(daemon.specs).toHaveLength(1);
  });

  it('parallel_execute is an error where meshwork could run none of it', async () => {
    const daemon = new FakeDaemon(() => Promise.reject(new MeshError('no_capable_node', 'none')));
    expect(await parallelExecute(of(daemon)).run({ commands: ['a', 'b'] }, quiet())).toMatchObject({
      isError: true,
      document: { succeeded: 0, failed: 2 },
    });
  });

  it('parallel_execute starts nothing more once the daemon is gone', async () => {
    const daemon: FakeDaemon = new FakeDaemon(() => {
      daemon.closed = true;
      return Promise.reject(new MeshError('lost', 'gone'));
    });
    const { document } = await parallelExecute(of(daemon)).run(
      { commands: Array(100).fill('true') },
      quiet(),
    );
    expect(daemon.specs.length).toBeLessThanOrEqual(UNDER_WAY_MAX);
    expect(document).toMatchObject({ failed: 100 });
  });
});

const node = (id: number, fields: Partial<NodeReport> = {}): NodeReport => ({
  id: `node-${id}`.padEnd(52, 'x'),
  name: `name-${id}`,
  state: 'alive',
  reachable: true,
  age_ms: 1,
  os: 'linux',
  arch: 'x64',
  cores: 8,
  slots: 8,
  jobs_running: 0,
  jobs_queued: 0,
  cpu_percent: 1,
  memory_percent: 1,
  load_1m: 0,
  status: 'healthy',
  capabilities: ['tool:git', 'tool:node'],
  labels: { room: 'office' },
  addresses: ['192.0.2.1:47470'],
  version: '0.1.0',
  roles: ['submit', 'run'],
  ...fields,
});
const status = (count: number): StatusReport => ({
  mesh_id: 'm',
  local_node: node(0).id,
  daemon_pid: 1,
  notices: [],
  nodes: Array.from({ length: count }, (_, id) => node(id)),
  nearby: [{ name: 'evil\u001b name', address: '192.0.2.9:1' }],
});

describe('cluster_status', () => {
  it('cluster_status shows a node that is off as unreachable, without a load', () => {
    const nodes = [node(0), node(1, { state: 'dead', reachable: false, status: 'overloaded' })];
    expect(statusDocument({ ...status(2), nodes }, RESULT_CHARS_MAX)['nodes']).toMatchObject([
      { status: 'healthy', cpu_percent: 1 },
      { status: 'unreachable', cpu_percent: null, jobs_running: null, cores: 8 },
    ]);
  });

  it('cluster_status leaves out the names of machines that are not joined', () => {
    const document = statusDocument(status(2), RESULT_CHARS_MAX);
    expect(document['nearby']).toEqual([{ address: '192.0.2.9:1' }]);
  });

  it('cluster_status shows the capabilities of a few nodes', () => {
    const document = statusDocument(status(2), RESULT_CHARS_MAX);
    expect(document).toMatchObject({ nodes: [{ capabilities: ['tool:git', 'tool:node'] }, {}] });
  });

  it('cluster_status leaves out capabilities above ten nodes', () => {
    const keys = (count: number): string[] =>
      Object.keys(
        (statusDocument(status(count), RESULT_CHARS_MAX)['nodes'] as NodeReport[])[0] ?? {},
      );
    expect(keys(10)).toContain('capabilities');
    expect(keys(11)).not.toContain('capabilities');
    expect(keys(11)).toContain('labels');
  });

  async function statusWithTools(clientName: string): Promise<ToolResult> {
    const nodes = [
      node(0, { capabilities: ['tool:ar', 'tool:gcc', 'tool:nm', 'tool:tar'] }),
      node(1, { capabilities: ['tool:ar', 'tool:docker', 'tool:gcc', 'tool:strip', 'gpu'] }),
    ];
    const daemon = new FakeDaemon(undefined, { status: () => ({ ...status(2), nodes }) });
    return clusterStatus(of(daemon)).run({}, { ...quiet(), client: clientNamed(clientName, {}) });
  }

  it('cluster_status shows a model only the tools by which a machine is chosen', async () => {
    expect((await statusWithTools('claude-code')).summary).toMatchObject({
      all_have: ['tool:gcc'],
      nodes: [{ also_has: [] }, { also_has: ['tool:docker', 'gpu'] }],
    });
  });

  it('cluster_status shows every tool to any other client', async () => {
    expect(await statusWithTools('script')).toMatchObject({
      document: { nodes: [{ capabilities: ['tool:ar', 'tool:gcc', 'tool:nm', 'tool:tar'] }, {}] },
      summary: { all_have: ['tool:ar', 'tool:gcc'] },
    });
  });

  /** Every other node is reachable, but not this one. */
  function statusOfManyNodes() {
    const report = status(500);
    const nodes = report.nodes.map((one, at) => ({ ...one, reachable: at % 2 === 1 }));
    const document = statusDocument({ ...report, nodes }, RESULT_CHARS_MAX);
    return { report, document, shown: document['nodes'] as NodeReport[] };
  }

  it('cluster_status counts the nodes that do not fit into a result', () => {
    const { document, shown } = statusOfManyNodes();
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(document['nodes_left_out']).toBe(500 - shown.length);
  });

  it('cluster_status shows this node and reachable ones if not all fit', () => {
    const { report, shown } = statusOfManyNodes();
    expect(shown[0]?.id).toBe(report.local_node);
    expect(shown.slice(1).every(({ reachable }) => reachable)).toBe(true);
  });

  it('cluster_status says so where the connection stays lost', async () => {
    let opened = 0;
    const tool = clusterStatus(
      serverOpening(() => {
        opened += 1;
        return Promise.resolve(new FakeDaemon());
      }),
    );
    expect(await tool.run({}, quiet())).toMatchObject({
      isError: true,
      document: { nodes: [], error: { code: 'lost' } },
    });
    expect(opened).toBe(1);
  });

  it('cluster_status refuses any argument', async () => {
    const tool = clusterStatus(of(new FakeDaemon()));
    expect(await tool.run({ x: 1 }, quiet())).toMatchObject({
      isError: true,
      document: { error: { code: 'bad_argument' } },
    });
  });
});

describe('explain_route', () => {
  const report: ExplainReport = {
    notices: [],
    class: 'heavy',
    class_reason: 'a build',
    tools: [],
    would_run_on: null,
    would_run_on_id: null,
    route: '',
    expected: null,
    candidates: [],
    rejected: Array.from({ length: 400 }, (_, id) => ({
      id: node(id).id,
      name: `name-${id}`,
      reasons: [{ code: 'unreachable', text: 'has no link\u001b to this node' }],
    })),
    error: { code: 'no_capable_node', message: 'none\n'.repeat(5000) },
  };

  it('explain_route counts the nodes that do not fit into a result', () => {
    const document = explainDocument(report, RESULT_CHARS_MAX);
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    const shown = document['rejected'] as ExplainReport['rejected'];
    expect(shown.length).toBeGreaterThan(100);
    expect(document['rejected_left_out']).toBe(400 - shown.length);
  });

  it('explain_route escapes the reasons of nodes', () => {
    const shown = explainDocument(report, RESULT_CHARS_MAX)[
      'rejected'
    ] as ExplainReport['rejected'];
    expect(shown[0]?.reasons[0]?.text).toContain('\\u001b');
  });
});
