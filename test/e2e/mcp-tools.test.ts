import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Called, McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { PATIENT_LIMIT_S, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { wasPassedOver } from '../fixtures/passed-over.ts';
import { sized } from '../fixtures/soak.ts';

/**
 * The tools over the official client library, on two real nodes. Every result is checked against
 * its outputSchema.
 */
const RESULT_CHARS_MAX = 45_000;
const PROGRESS_CHARS_MAX = 200;
const HEAVY = 'node --test a.test.mjs';

let mesh: TestMesh;
let folder: string;
let session: McpSession;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer']);
  await mesh.node('origin').answer('skip');
  folder = mesh.folder('project');
  writeFileSync(
    join(folder, 'a.test.mjs'),
    "import { writeFileSync } from 'node:fs';\nwriteFileSync('tested', '');\n",
  );
  session = await McpSession.start(mesh.node('origin').home, folder, {
    LANG: 'C.UTF-8',
    GIVEN: 'by name',
    SECRET: 'no',
  });
});

afterAll(async () => {
  await session.close();
  await mesh.stop();
});

const bash = (command: string, args: Record<string, unknown> = {}) =>
  session.call('cluster_bash', { command, ...args });

/** A result that is too long to be shown has a notice, which names a file with the whole of it. */
const fileNamedIn = (notice: string): string => / in (\S+) on this machine/.exec(notice)?.[1] ?? '';

describe('cluster_bash', () => {
  it('cluster_bash runs a shell line, with its own exit code and both outputs', async () => {
    const { document, isError } = await bash(
      'cd / && pwd && echo "a b" | tr a-z A-Z; echo no >&2; exit 7',
    );
    expect(isError).toBe(false);
    expect(document).toMatchObject({
      return_code: 7,
      stdout: '/\nA B\n',
      stderr: 'no\n',
      success: false,
      cwd: folder,
    });
  });

  it('cluster_bash keeps nothing between calls', async () => {
    await bash('cd / && export KEPT=1');
    expect((await bash('pwd; echo "[$KEPT]"')).document['stdout']).toBe(`${folder}\n[]\n`);
  });

  it('cluster_bash gives an empty stdin that has ended', async () => {
    expect((await bash('cat')).document).toMatchObject({ return_code: 0, stdout: '' });
  });

  describe('on an overloaded node', () => {
    let away: Called;
    let here: Called;

    beforeAll(async () => {
      mesh.node('origin').setFacts({ cpu_percent: 95 });
      await mesh
        .node('origin')
        .sees('its own load', ({ nodes }) => nodes.some((node) => node.status === 'overloaded'));

      away = await until('the peer answers in time', async () => {
        const { document } = await session.call('explain_route', { command: HEAVY });
        if (document['would_run_on'] !== 'peer') return null;
        const ran = await bash(HEAVY);
        return wasPassedOver(ran.document) ? null : ran;
      });
      here = await bash(HEAVY, { auto_route: false });
    });

    afterAll(async () => {
      mesh.node('origin').setFacts({});
      await mesh
        .node('origin')
        .sees('its load gone', ({ nodes }) => nodes.every((node) => node.status === 'healthy'));
    });

    it('cluster_bash sends a heavy command away from an overloaded node', () => {
      expect(away.document).toMatchObject({
        executed_on: 'peer',
        auto_routed: true,
        return_code: 0,
      });
    });

    it('cluster_bash stays here with auto_route false, whatever the load', () => {
      expect(here.document).toMatchObject({ executed_on: 'origin', auto_routed: false });
    });
  });

  it.each([
    { env: { SET: 'x y' }, stdout: 'C.UTF-8|by name|x y|no\n' },
    { env: ['GIVEN', 'SET=1=2'], stdout: 'C.UTF-8|by name|1=2|no\n' },
  ])(
    "cluster_bash lays the variables $env over the server's environment",
    async ({ env, stdout }) => {
      const { document } = await bash('echo "$LANG|$GIVEN|$SET|$SECRET"', { env });
      expect(document['stdout']).toBe(stdout);
    },
  );

  it('cluster_bash ends a command after timeout_s, with its output so far', async () => {
    const { document, isError } = await bash('echo before; sleep 600 & wait', {
      timeout_s: PATIENT_LIMIT_S,
    });
    expect(isError).toBe(false);
    expect(document).toMatchObject({
      reason: 'timeout',
      return_code: 124,
      stdout: 'before\n',
      success: false,
    });
  });

  it('cluster_bash shows control characters and escape sequences, and what is not UTF-8, without harm', async () => {
    const { document, text } = await bash(
      String.raw`printf 'a\033[31mred\033[0m\r\nb\tc\000\377\302\233'`,
    );
    expect(document['stdout']).toBe('a\\u001b[31mred\\u001b[0m\\u000d\nb\tc\\u0000\uFFFD\\u009b');
    expect(JSON.parse(text)).toMatchObject({ stdout: document['stdout'] });
  });

  describe('with two long outputs', () => {
    const STREAMS = ['stdout', 'stderr'];
    let long: Called;

    beforeAll(async () => {
      long = await bash('seq 1 60000; seq 1 60000 >&2');
    });

    it('cluster_bash cuts long outputs to the size of a result', () => {
      expect(long.text.length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
      expect(long.document).toMatchObject({ return_code: 0, truncated: true });
    });

    it.each(STREAMS)('cluster_bash keeps both ends of a long %s', (stream) => {
      expect(long.document[stream]).toMatch(/^1\n2\n/);
      expect(long.document[stream]).toMatch(/\n59999\n60000\n$/);
    });

    it.each(STREAMS)('cluster_bash puts all of a long %s into a file', (stream) => {
      const whole = Array.from({ length: 60_000 }, (_, at) => `${at + 1}\n`).join('');
      const notice =
        (long.document['notices'] as string[]).find((line) => line.startsWith(stream)) ?? '';
      const path = fileNamedIn(notice);
      expect(path.startsWith(join(mesh.node('origin').home, 'jobs'))).toBe(true);
      expect(readFileSync(path, 'utf8')).toBe(whole);
    });
  });

  async function expectRefusal(args: Record<string, unknown>, code: string): Promise<void> {
    const { document, isError } = await session.call('cluster_bash', {
      command: 'touch x',
      ...args,
    });
    expect(document).toMatchObject({ reason: 'refused', return_code: null, error: { code } });
    expect(isError).toBe(true);
    expect(existsSync(join(folder, 'x'))).toBe(false);
  }

  it.each([
    { what: 'an empty command', args: { command: '' }, code: 'bad_command' },
    { what: 'a blank command', args: { command: ' \n\t' }, code: 'bad_command' },
    { what: 'an option as a command', args: { command: '-rf /' }, code: 'bad_command' },
    { what: 'a NUL byte', args: { command: 'echo \0' }, code: 'bad_command' },
    {
      what: 'a command of 200 KB',
      args: { command: `echo ${'x'.repeat(200_000)}` },
      code: 'bad_argument',
    },
    {
      what: 'a tool that no node has',
      args: { requires: ['tool:no-such-tool'] },
      code: 'no_capable_node',
    },
    { what: 'an unknown capability', args: { requires: ['nonsense'] }, code: 'no_capable_node' },
    {
      what: 'a system that no node has',
      args: { requires_os: 'windows' },
      code: 'no_capable_node',
    },
    { what: 'a cwd outside the project', args: { cwd: '/' }, code: 'cwd_not_allowed' },
    { what: "a bad variable's name", args: { env: { 'A-B': '1' } }, code: 'bad_argument' },
  ])('cluster_bash refuses $what before anything runs', ({ args, code }) =>
    expectRefusal(args, code),
  );

  it('cluster_bash refuses a cwd that does not exist before anything runs', () =>
    expectRefusal({ cwd: join(folder, 'gone') }, 'cwd_missing'));

  it('the refusal of an empty command names no directory', async () => {
    expect((await bash('')).document['cwd']).toBeNull();
  });

  it('cluster_bash runs a command of 90 KB', async () => {
    const long = 'é'.repeat(45_000);
    expect((await bash(`printf %s '${long}' | wc -c | tr -d ' '`)).document['stdout']).toBe(
      '90000\n',
    );
  });

  it('cluster_bash runs a command in unicode', async () => {
    expect((await bash(`echo '日本 😀'`)).document['stdout']).toBe('日本 😀\n');
  });

  it('cluster_bash runs calls at the same time', async () => {
    // Each waits for the other to run.
    const commands = ['touch one; until [ -e two ]', 'touch two; until [ -e one ]'];
    const both = await Promise.all(commands.map((line) => bash(`${line}; do sleep 0.05; done`)));
    expect(both.map(({ document }) => document['return_code'])).toEqual([0, 0]);
  });

  describe('for a client that asks for progress', () => {
    const told: { progress: number; message?: string | undefined }[] = [];
    let result: Called;

    beforeAll(async () => {
      const go = join(folder, 'told');
      const call = session.call(
        'cluster_bash',
        {
          command: `echo working; until [ -e ${go} ]; do sleep 0.05; done; echo ${'x'.repeat(400)}`,
          wait_s: 110,
        },
        { onprogress: ({ progress, message }) => told.push({ progress, message }) },
      );
      await until(
        'it was told twice',
        () => told.filter(({ message }) => message?.includes('working')).length >= 2,
      );
      writeFileSync(go, '');
      result = await call;
    });

    it('cluster_bash returns its result after messages of progress', () => {
      expect(result.document['return_code']).toBe(0);
    });

    it('no message of progress is longer than clients show', () => {
      for (const { message } of told)
        expect(message?.length).toBeLessThanOrEqual(PROGRESS_CHARS_MAX);
    });

    it('the value of progress never falls from message to message', () => {
      const values = told.map(({ progress }) => progress);
      expect(values).toEqual(values.toSorted((a, b) => a - b));
    });
  });
});

describe('offload_to', () => {
  it('offload_to runs on the node that is named, by its name or the start of its id', async () => {
    const named = await session.call('offload_to', { command: 'pwd', node_id: 'PEER' });
    expect(named.document).toMatchObject({
      executed_on: 'peer',
      stdout: `${folder}\n`,
      auto_routed: false,
    });
    const id = String(named.document['executed_on_id']);
    const byId = await session.call('offload_to', { command: 'true', node_id: id.slice(0, 10) });
    expect(byId.document).toMatchObject({ executed_on: 'peer', return_code: 0 });
  });

  it.each(['nobody', '../etc/passwd', 'b; rm -rf /', '-oProxyCommand=touch x', ' '])(
    'offload_to refuses %j as an unknown node',
    async (node_id) => {
      const { document, isError } = await session.call('offload_to', {
        command: 'touch offloaded',
        node_id,
      });
      expect(isError).toBe(true);
      expect(document).toMatchObject({ reason: 'refused', error: { code: 'unknown_node' } });
    },
  );
});

describe('parallel_execute', () => {
  describe('with five commands, of which one fails and one is empty', () => {
    const commands = ['sleep 0.3; echo first', 'echo second', 'exit 4', '', 'echo "$SET"'];
    let batch: Called;
    let results: Record<string, unknown>[];

    beforeAll(async () => {
      batch = await session.call('parallel_execute', { commands, env: { SET: 'set' } });
      results = batch.document['results'] as typeof results;
    });

    it('parallel_execute gives the results in the order of the commands', () => {
      expect(results).toMatchObject([
        { command: commands[0], stdout: 'first\n', return_code: 0 },
        { command: commands[1], stdout: 'second\n', return_code: 0 },
        { command: commands[2], stdout: '', return_code: 4 },
        { command: commands[3], stdout: '', return_code: null },
        { command: commands[4], stdout: 'set\n', return_code: 0 },
      ]);
    });

    it('a bad command of parallel_execute spoils only its own entry', () => {
      expect(batch).toMatchObject({ isError: false, document: { succeeded: 3, failed: 2 } });
      expect(results[3]).toMatchObject({ error: { code: 'bad_command' } });
    });
  });

  it('parallel_execute runs more commands in one call than a result can show', async () => {
    const commandCount = sized(1000, 240);
    const failingIndexes = [59, 119, 179, 239];
    const commands = Array.from({ length: commandCount }, (_, at) =>
      failingIndexes.includes(at) ? `echo bad ${at} >&2; exit 1` : `echo ${at}`,
    );
    const { document, text, isError } = await session.call('parallel_execute', {
      commands,
      wait_s: 110,
    });
    expect(isError).toBe(false);
    expect(document).toMatchObject({
      succeeded: commandCount - failingIndexes.length,
      failed: failingIndexes.length,
    });
    expect(text.length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    const results = document['results'] as Record<string, unknown>[];
    const failures = results.filter((entry) => entry['return_code'] === 1);
    expect(failures.map((entry) => entry['stderr'])).toEqual(
      failingIndexes.map((at) => `bad ${at}\n`),
    );

    const notices = (document['notices'] as string[]).join();
    const fileOfAllResults = fileNamedIn(notices);
    const lines = readFileSync(fileOfAllResults, 'utf8').trimEnd().split('\n');
    expect(lines.map((line) => (JSON.parse(line) as { command: string }).command)).toEqual(
      commands,
    );
  });

  it.each([
    {},
    { commands: [] },
    { commands: 'ls' },
    { commands: ['ls'], halt: 'now' },
    { commands: ['ls'], outputs: '*' },
  ])('parallel_execute refuses the whole call %j', async (args) => {
    const { document, isError } = await session.call('parallel_execute', args);
    expect(isError).toBe(true);
    expect(document).toMatchObject({ results: [], error: { code: 'bad_argument' } });
  });
});

describe("a project's files", () => {
  describe('of a command on another node', () => {
    let project: string;
    let ran: Called;
    let changes: { returned: string[]; left_there: unknown[] };

    beforeAll(async () => {
      project = join(folder, 'shipped');
      mkdirSync(project);
      writeFileSync(join(project, '.meshworkignore'), 'dist/\n');
      writeFileSync(join(project, 'in'), 'as it is now\n');

      const command =
        'cp in out; mkdir dist tmp; cp in dist/p; cp in dist/q; echo > .mcp.json; pwd';
      ran = await session.call('offload_to', {
        command,
        node_id: 'peer',
        cwd: project,
        outputs: ['dist/p'],
      });
      changes = ran.document['changes'] as typeof changes;
    });

    it("a project's files go along with a command", () => {
      expect(ran).toMatchObject({
        isError: false,
        document: { return_code: 0, changes: { deleted: [], conflicts: [] } },
      });
      expect(readFileSync(join(project, 'out'), 'utf8'), 'its copy of `in`').toBe('as it is now\n');
      if (!lacks('views')) expect(ran.document['stdout']).toBe(`${project}\n`);
    });

    it.each([
      { path: 'out', what: 'a new source' },
      { path: 'dist/p', what: 'a product that outputs names' },
    ])('$what comes back from another node', ({ path }) => {
      expect(changes.returned).toContain(path);
      expect(readFileSync(join(project, path), 'utf8')).toBe('as it is now\n');
    });

    it('a product that outputs does not name stays on the other node', () => {
      expect(changes.left_there).toHaveLength(1);
      expect(existsSync(join(project, 'dist/q'))).toBe(false);
    });

    it('a new .mcp.json from another node is held back', () => {
      expect(changes).toMatchObject({ held_back: ['.mcp.json'] });
      expect(existsSync(join(project, '.mcp.json'))).toBe(false);
    });

    it('the notices of a result name what was held back before what has stayed there', () => {
      expect((ran.document['notices'] as string[]).join('\n')).toMatch(
        /\.mcp\.json.*meshwork apply[^]*files stayed on peer/,
      );
    });
  });

  it('the file that each command of a batch makes is in the project afterwards', async () => {
    const project = join(folder, 'batch');
    mkdirSync(project);
    writeFileSync(join(project, '.meshworkignore'), '');
    const commands = [1, 2, 3, 4].map((number) => `echo ${number} > made-${number}`);
    const { document } = await session.call('parallel_execute', { commands, cwd: project });
    expect(document).toMatchObject({ succeeded: 4, failed: 0 });
    for (const number of [1, 2, 3, 4])
      expect(readFileSync(join(project, `made-${number}`), 'utf8')).toBe(`${number}\n`);
  });
});

describe('cluster_status and explain_route', () => {
  it('the text of cluster_status names a tool that all nodes have only once', async () => {
    const { text } = await session.call('cluster_status', {});
    expect(text.match(/"tool:node"/g)).toHaveLength(1);
  });

  it('cluster_status shows every node, this one included', async () => {
    const { document } = await session.call('cluster_status', {});
    const nodes = document['nodes'] as Record<string, unknown>[];
    expect(nodes.map(({ name }) => name).sort()).toEqual(['origin', 'peer']);
    expect(nodes.find(({ id }) => id === document['local_node'])).toMatchObject({
      name: 'origin',
      reachable: true,
    });
  });

  it('explain_route says where a heavy command would run, without running it', async () => {
    rmSync(join(folder, 'tested'), { force: true });
    // Not HEAVY itself: that is known to be short by now, and so would stay here.
    const explain = () => session.call('explain_route', { command: `${HEAVY} --test-only` });
    // A node that does not answer within 2 s is no candidate then.
    const { document, isError } = await until('every node has answered', async () => {
      const explained = await explain();
      return /did not answer in time/.test(explained.text) ? null : explained;
    });
    expect(isError).toBe(false);
    expect(document).toMatchObject({ class: 'heavy', rejected: [], expected: { source: 'class' } });
    expect(document['candidates']).toHaveLength(2);
    expect(existsSync(join(folder, 'tested'))).toBe(false);
  });

  it('explain_route calls a command bound that is tied to this machine', async () => {
    expect((await session.call('explain_route', { command: 'git push' })).document['class']).toBe(
      'bound',
    );
  });
});
