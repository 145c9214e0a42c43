import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PROTOCOLS } from '../../src/protocol/version.ts';
import { RUN_KEYS } from '../fixtures/job-record.ts';
import {
  CLI,
  processesNamed,
  run,
  sleepWords,
  startProgram,
  TestMesh,
  TREE_GONE_MS_MAX,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { sized, someOf } from '../fixtures/soak.ts';

/**
 * What the commands print: the JSON shapes of docs/reference/json.md, what a person reads, and
 * map's order.
 */
let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer'], {
    facts: {
      origin: { tools: { git: '2.39.5', bash: '5.2.15', sh: '', cargo: '1.80.0', make: '4.3' } },
      peer: {
        labels: { room: 'b' },
        cpu_percent: 95,
        tools: { git: '2.39.5', bash: '5.2.15', sh: '' },
      },
    },
  });
  folder = mesh.folder('ground');
});

afterAll(() => mesh.stop());

/**
 * A node that is too busy to be heard for some seconds is suspect, and then not: what is asked of
 * it waits for that.
 */
const peerIsAlive = () =>
  mesh.node('origin').sees('the peer', ({ nodes }) =>
    nodes.some(({ name, state, reachable, status }) => {
      return name === 'peer' && state === 'alive' && reachable && status === 'overloaded';
    }),
  );

const origin = (args: readonly string[], input?: string, env: Record<string, string> = {}) =>
  mesh.node('origin').run(args, { cwd: folder, env, ...(input === undefined ? {} : { input }) });

// oxlint-disable-next-line no-control-regex
const ESCAPE = /\u001B/;

/** Type names of a JSON value. */
function typeOf(value: unknown): string {
  if (Array.isArray(value)) return 'list';
  return value === null ? 'null' : typeof value;
}

describe('status', () => {
  const NODE_KEYS: Readonly<Record<string, string>> = {
    id: 'string',
    name: 'string',
    state: 'string',
    reachable: 'boolean',
    age_ms: 'number',
    os: 'string',
    arch: 'string',
    cores: 'number',
    slots: 'number',
    jobs_running: 'number',
    jobs_slotless: 'number',
    jobs_queued: 'number',
    cpu_percent: 'number',
    memory_percent: 'number',
    load_1m: 'number',
    core_speed: 'number',
    status: 'string',
    capabilities: 'list',
    labels: 'object',
    addresses: 'list',
    version: 'string',
    roles: 'list',
    facts: 'string',
  };

  it('status --json has every key of docs/reference/json.md, for both nodes', async () => {
    const status = await peerIsAlive();
    expect(Object.keys(status).slice(0, 6)).toEqual([
      'mesh_id',
      'local_node',
      'daemon_pid',
      'notices',
      'nodes',
      'nearby',
    ]);
    expect(status.daemon_pid).toBe(mesh.node('origin').pid);
    expect(status.nodes.map(({ name }) => name).toSorted()).toEqual(['origin', 'peer']);
    for (const node of status.nodes) {
      const types = Object.fromEntries(
        Object.entries(node).map(([key, value]) => [key, typeOf(value)]),
      );
      // The figures of a link are there only once they are measured, and GPUs if the machine has some.
      const { rtt_ms: _trip, link_bytes_per_s: _rate, gpus: _gpus, ...always } = types;
      expect(always).toEqual(
        node.name === 'peer'
          ? { ...NODE_KEYS, protocol: 'number', linked_at: 'string' }
          : NODE_KEYS,
      );
    }
  });

  it('status --json gives the state, load and facts of both nodes', async () => {
    const status = await peerIsAlive();
    const [self] = status.nodes.filter(({ id }) => id === status.local_node);
    expect(self).toMatchObject({
      name: 'origin',
      reachable: true,
      state: 'alive',
      status: 'healthy',
      slots: 4,
    });
    expect(status.nodes.find(({ name }) => name === 'peer')).toMatchObject({
      reachable: true,
      state: 'alive',
      status: 'overloaded',
      cpu_percent: 95,
      memory_percent: 10,
      core_speed: 1000,
      labels: { room: 'b' },
      capabilities: ['tool:bash', 'tool:git', 'tool:sh', 'label:room=b'],
      facts: 'overridden',
      roles: ['submit', 'run'],
    });
  });

  it('`status` shows the same mesh from the other side', async () => {
    const [here, there] = await Promise.all(mesh.nodes.map((node) => node.status()));
    expect(there?.mesh_id).toBe(here?.mesh_id);
    expect(there?.local_node).not.toBe(here?.local_node);
    expect(there?.nodes.map(({ id }) => id).toSorted()).toEqual(
      here?.nodes.map(({ id }) => id).toSorted(),
    );
  });

  it('the output of `status` is a table that a person reads, this node first, in no colour', async () => {
    await peerIsAlive();
    const ran = await origin(['status']);
    expect(ran.code).toBe(0);
    const text = ran.stdout.toString();
    expect(text).not.toMatch(ESCAPE);
    const [head = '', first = '', second = ''] = text.split('\n');
    expect(head).toMatch(/^ {2}NODE +STATE +CPU +MEM/);
    expect(first).toMatch(/^\* origin +alive +1% +10% +0\.10 +0\/4 .* admin/);
    expect(second).toMatch(/^ {2}peer +overloaded +95% +10% +0\.10 +0\/4 .* room=b/);
    expect(head.indexOf('NOTES')).toBeLessThanOrEqual(100);
    expect(ran.stderr.toString()).toBe('');
  });

  it('the output of `status` is coloured on a terminal, unless NO_COLOR is set', async () => {
    const words = `'${process.execPath}' '${CLI}' --home ${mesh.node('origin').home} status`;
    const onTerminal = (env: Record<string, string>) =>
      startProgram('script', ['-qec', words, '/dev/null'], { env: { TERM: 'xterm', ...env } }).done;
    expect((await onTerminal({})).stdout.toString()).toMatch(ESCAPE);
    const plain = (await onTerminal({ NO_COLOR: '1' })).stdout.toString();
    expect(plain).toMatch(/origin +alive/);
    expect(plain).not.toMatch(ESCAPE);
  });

  it('status --watch prints again and again until it is stopped', async () => {
    const watching = mesh.node('origin').start(['--json', 'status', '--watch']);
    // Whole ones: behind the last line's end is nothing yet.
    const lines = (): string[] => watching.stdoutSoFar().toString().split('\n').slice(0, -1);
    await until('two documents', () => lines().length >= 2);
    watching.child.kill('SIGINT');
    await watching.done;
    for (const line of lines()) {
      expect(JSON.parse(line)).toHaveProperty('nodes');
    }
  });
});

describe('run --json', () => {
  const CHANGES = { returned: [], deleted: [], conflicts: [], held_back: [], left_there: [] };

  it('`run --json` prints the run object, its keys in the order of docs/reference/json.md', async () => {
    const ran = await origin([
      'run',
      '--json',
      '--on',
      'peer',
      '--',
      'echo out; echo err >&2; exit 3',
    ]);
    expect(ran.code).toBe(3);
    expect(ran.stderr.toString()).toBe('');
    const result = JSON.parse(ran.stdout.toString()) as Record<string, unknown>;
    // On a slow machine even this command lasts long enough for its memory to be measured.
    expect(Object.keys(result).filter((key) => key !== 'memory_peak_bytes')).toEqual([...RUN_KEYS]);
    const { nodes } = await mesh.node('origin').status();
    expect(result).toMatchObject({
      notices: [],
      state: 'finished',
      return_code: 3,
      executed_on: 'peer',
      executed_on_id: nodes.find(({ name }) => name === 'peer')?.id,
      cwd: folder,
      stdout: 'out\n',
      stderr: 'err\n',
      changes: CHANGES,
      success: false,
      signal: null,
      reason: 'exited',
      os: 'linux',
      auto_routed: false,
      attempts: 1,
      stdout_bytes: 4,
      stderr_bytes: 4,
      truncated: false,
      sync_ms: 0,
      tools: {},
    });
    expect(result['job_id']).toMatch(/^[0-9A-HJKMNP-TV-Z]{26}$/);
    expect(result['route']).toMatch(/peer.*named/);
    for (const key of ['queue_ms', 'dispatch_ms', 'duration_ms'])
      expect(typeOf(result[key])).toBe('number');
  });

  it.each([
    {
      what: 'a signal',
      line: 'kill -KILL $$',
      flags: [],
      code: 137,
      expected: { reason: 'signaled', signal: 'SIGKILL', return_code: 137, success: false },
    },
    {
      what: 'a time limit',
      line: 'sleep 97531',
      flags: ['--timeout', '300ms'],
      code: 124,
      expected: { reason: 'timeout', return_code: 124, success: false },
    },
    {
      what: 'success',
      line: 'true',
      flags: [],
      code: 0,
      expected: { reason: 'exited', signal: null, return_code: 0, success: true },
    },
    {
      what: 'bytes that are not UTF-8',
      line: "printf 'a\\377b'",
      flags: [],
      code: 0,
      expected: { stdout: 'a\uFFFDb', stdout_bytes: 3 },
    },
  ])('`run --json` reports $what', async ({ line, flags, code, expected }) => {
    const ran = await origin(['run', '--json', '--on', 'peer', ...flags, '--', line]);
    expect(ran.code).toBe(code);
    expect(JSON.parse(ran.stdout.toString())).toMatchObject(expected);
  });

  it('a job that never ran has error and no exit code', async () => {
    const ran = await origin(['run', '--json', '--on', 'nobody', '--', 'true']);
    expect(ran.code).toBe(125);
    const result = JSON.parse(ran.stdout.toString()) as Record<string, unknown>;
    expect(Object.keys(result)).toEqual([...RUN_KEYS, 'error']);
    expect(result).toMatchObject({
      return_code: null,
      success: false,
      reason: 'refused',
      executed_on: null,
      attempts: 0,
      error: { code: 'unknown_node' },
    });
  });

  it('run --json keeps head and tail of much output and says so', async () => {
    // 16 MiB are kept. A NUL takes six characters in JSON, so NULs alone make a document of 100 MB.
    const zeros = sized(20_000_000, 1_000_000);
    const ran = await origin([
      'run',
      '--json',
      '--on',
      'peer',
      '--',
      `echo first; head -c ${zeros} /dev/zero; yes ${'x'.repeat(99)} | head -c ${20_000_000 - zeros}; echo last`,
    ]);
    const result = JSON.parse(ran.stdout.toString()) as {
      stdout: string;
      stdout_bytes: number;
      truncated: boolean;
    };
    expect(result).toMatchObject({ truncated: true, stdout_bytes: 20_000_011 });
    expect(result.stdout.startsWith('first\n')).toBe(true);
    expect(result.stdout.endsWith('last\n')).toBe(true);
    expect(result.stdout).toMatch(/bytes left out/);
  });
});

describe('explain', () => {
  it('explain --json gives class, candidates with terms, and every reason against the others', async () => {
    await peerIsAlive();
    const text = await mesh
      .node('origin')
      .must(['explain', '--json', '--', 'cargo build'], { cwd: folder });
    const report = JSON.parse(text) as Record<string, unknown>;
    expect(report).toMatchObject({
      class: 'heavy',
      tools: ['cargo'],
      would_run_on: 'origin',
      notices: [],
    });
    expect(report['candidates']).toMatchObject([
      { name: 'origin', chosen: true, terms: { queue_wait: 0 } },
    ]);
    expect(report['rejected']).toMatchObject([
      { name: 'peer', reasons: [{ code: 'tool_missing' }] },
    ]);
  });

  it('`explain` tells a person the class, the candidates and the reasons, and runs nothing', async () => {
    const text = await mesh
      .node('origin')
      .must(['explain', '--', 'make -j8 > made'], { cwd: folder });
    expect(text).toMatch(/class +heavy/);
    expect(text).toMatch(/origin .* s/);
    expect(text).toMatch(/peer .*has no make/);
    expect((await startProgram('ls', ['-A', folder]).done).stdout.toString()).toBe('');
  });
});

describe('help', () => {
  const NODE_COMMANDS = [
    'up',
    'down',
    'restart',
    'invite',
    'join',
    'leave',
    'status',
    'explain',
    'mcp',
  ];
  const COMMANDS = [...NODE_COMMANDS, 'run', 'map', 'jobs', 'logs', 'wait', 'cancel'];

  it.each(someOf(COMMANDS, 3))('%s --help has an example and exits 0', async (command) => {
    const ran = await run('/nowhere', [command, '--help']);
    expect(ran.code).toBe(0);
    expect(ran.stdout.toString()).toMatch(new RegExp(`Examples?:\\n +\\$ .*${command}`));
    expect(ran.stderr.toString()).toBe('');
  });

  it('--help lists the commands without a home', async () => {
    const help = await run('/nowhere', ['--help']);
    expect(help.code).toBe(0);
    for (const command of COMMANDS)
      expect(help.stdout.toString()).toMatch(new RegExp(`  ${command} `));
  });

  it('--version names the release, the commit and the protocol without a home', async () => {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
    const lines = (await run('/nowhere', ['--version'])).stdout.toString().split('\n');
    expect(lines).toEqual([
      version,
      expect.stringMatching(`^commit ([0-9a-f]{8}|unknown), protocol ${PROTOCOLS.newest}$`),
      '',
    ]);
  });

  it('MESHWORK_HOME is the home where no --home is given', async () => {
    const env = { MESHWORK_HOME: mesh.node('origin').home };
    const ran = await startProgram(process.execPath, [CLI, '--json', 'status'], { env }).done;
    expect(JSON.parse(ran.stdout.toString())).toMatchObject({
      daemon_pid: mesh.node('origin').pid,
    });
  });

  it('--json may stand before or behind the command', async () => {
    for (const args of [
      ['--json', 'status'],
      ['status', '--json'],
    ]) {
      expect(JSON.parse((await origin(args)).stdout.toString())).toHaveProperty('mesh_id');
    }
  });

  it('--json behind `--` is a word of the command', async () => {
    expect((await origin(['run', '--on', 'peer', '--', 'echo', '--json'])).stdout.toString()).toBe(
      '--json\n',
    );
  });
});

describe('map', () => {
  const map = (
    flags: readonly string[],
    command: readonly string[],
    args: readonly string[] | null,
    input?: string,
  ) =>
    origin(['map', ...flags, '--', ...command, ...(args === null ? [] : [':::', ...args])], input);

  it('`map` prints in the order of the arguments, whatever ends first', async () => {
    // Each job waits for the next one's file: they end in the reverse order.
    const command =
      'until [ {} = 4 ] || [ -e f$(({}+1)) ]; do sleep 0.02; done; echo job {}; touch f{}';
    const ran = await map([], [command], ['1', '2', '3', '4']);
    expect(ran.stdout.toString()).toBe('job 1\njob 2\njob 3\njob 4\n');
    expect(ran.code).toBe(0);
    await startProgram('bash', ['-c', 'rm -f f?'], { cwd: folder }).done;
  });

  const odd = ['a b', "it's", '$(touch x)', '*', '', ';rm', 'ü', '{}', '-n'];

  it('`map` replaces {} by one quoted word in a shell line', async () => {
    const line = await map([], ['printf "[%s]" {} x{}; echo'], odd);
    expect(line.stdout.toString()).toBe(odd.map((arg) => `[${arg}][x${arg}]\n`).join(''));
  });

  it('`map` replaces {} by the word itself in an argv', async () => {
    const argv = await map([], ['printf', '[%s]', '{}', 'x{}'], odd);
    expect(argv.stdout.toString()).toBe(odd.map((arg) => `[${arg}][x${arg}]`).join(''));
  });

  it('`map` appends the argument to an argv without {}', async () => {
    const appended = await map([], ['printf', '[%s]'], ['a b', 'c']);
    expect(appended.stdout.toString()).toBe('[a b][c]');
  });

  it('`map` appends the argument to a shell line without {}', async () => {
    const behind = await map([], ['printf "[%s]"'], ['a b', 'c']);
    expect(behind.stdout.toString()).toBe('[a b][c]');
  });

  it('`map` takes lines of stdin without :::', async () => {
    const ran = await map([], ['echo', 'got'], null, 'one\ntwo words\r\n\nlast');
    expect(ran.stdout.toString()).toBe('got one\ngot two words\ngot last\n');
  });

  it('`map` runs nothing for an empty stdin', async () => {
    expect((await map([], ['echo', 'got'], null, '')).stdout.toString()).toBe('');
  });

  it('--tag starts every line with the argument', async () => {
    const ran = await map(['--tag'], ['true {}; echo a; echo b; echo e >&2'], ['x', 'y z']);
    expect(ran.stdout.toString()).toBe('x\ta\nx\tb\ny z\ta\ny z\tb\n');
    expect(ran.stderr.toString()).toBe('x\te\ny z\te\n');
  });

  it.each([
    [0, ['0', '0', '0']],
    [2, ['0', '1', '7']],
    [3, ['9', '9', '9']],
  ])('exit code %i is the number of failed jobs', async (code, args) => {
    expect((await map([], ['exit {}'], args)).code).toBe(code);
  });

  it('`map` exits with 101 for more than 100 failed jobs', async () => {
    const args = Array.from({ length: 103 }, () => '1');
    expect((await map([], ['exit {}'], args)).code).toBe(101);
  });

  it('output of 200 jobs is grouped and in order', async () => {
    const args = Array.from({ length: 200 }, (_, index) => String(index));
    const ran = await map(
      ['-j', '16'],
      ['echo {} begins; echo {} on stderr >&2; echo {} ends'],
      args,
    );
    expect(ran.stdout.toString()).toBe(args.map((arg) => `${arg} begins\n${arg} ends\n`).join(''));
    expect(ran.stderr.toString()).toBe(args.map((arg) => `${arg} on stderr\n`).join(''));
    expect(ran.code).toBe(0);
  });

  it('`map -j 1` runs one job at a time', async () => {
    const line = 'mkdir r{}; ls -d r* | wc -l; sleep 0.05; rmdir r{}';
    const ran = await map(['-j', '1'], [line], ['1', '2', '3', '4', '5']);
    expect(ran.stdout.toString().split('\n').filter(Boolean).map(Number)).toEqual([1, 1, 1, 1, 1]);
  });

  it('--json prints a line a job, in order, with its argument', async () => {
    const ran = await map(['--json'], ['echo {}; exit {}'], ['0', '3']);
    expect(ran.code).toBe(1);
    const lines = ran.stdout
      .toString()
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown);
    expect(lines).toMatchObject([
      { arg: '0', return_code: 0, stdout: '0\n', reason: 'exited' },
      { arg: '3', return_code: 3, stdout: '3\n', success: false },
    ]);
  });

  it('a job that no node can take counts as failed and says why', async () => {
    const ran = await map(['--need', 'label:no=where'], ['echo {}'], ['a', 'b']);
    expect(ran.code).toBe(2);
    expect(ran.stderr.toString()).toMatch(/a: no node can take.*peer: has no label no/s);
  });

  it('Ctrl-C ends all jobs of a `map`', async () => {
    const words = sleepWords();
    const running = mesh
      .node('origin')
      .start(['map', '--', `${words}; echo {}`, ':::', '1', '2', '3', '4', '5', '6'], {
        cwd: folder,
      });
    await until(
      'some run',
      () => processesNamed(words).filter(({ args }) => args === words).length >= 2,
    );
    running.child.kill('SIGINT');
    expect((await running.done).code).toBe(130);
    await until('all are gone', () => processesNamed(words).length === 0, TREE_GONE_MS_MAX);
  });
});

describe('where the reader goes away', () => {
  const bash = (line: string, args: readonly string[]) => {
    const home = mesh.node('origin').home;
    return startProgram('bash', [
      '-c',
      line,
      'bash',
      process.execPath,
      CLI,
      '--home',
      home,
      ...args,
    ]).done;
  };

  it.each(someOf(['--help', '--version', 'run --help', 'status'], 2))(
    '`meshwork %s` ends without a trace when its reader goes away',
    async (words) => {
      const ran = await bash('"$@" | true; echo "${PIPESTATUS[0]}"', words.split(' '));
      expect({ out: ran.stdout.toString(), err: ran.stderr.toString() }).toEqual({
        out: '0\n',
        err: '',
      });
    },
  );

  it('status --watch ends when its reader goes away', async () => {
    const ran = await bash('"$@" | head -1; echo "${PIPESTATUS[0]}"', ['status', '--watch']);
    expect(ran.stdout.toString()).toMatch(/^ {2}NODE .*\n0\n$/);
  });
});
