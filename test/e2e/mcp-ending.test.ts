import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Called, McpSession, RawMcp } from '../fixtures/mcp-client.ts';
import { processesNamed, sleepWords, TestMesh, TREE_GONE_MS_MAX } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { someOf } from '../fixtures/soak.ts';

/** However a call ends, none of its processes stays; however the daemon ends, the server goes on. */
let mesh: TestMesh;
let folder: string;
let shared: McpSession;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer']);
  folder = mesh.folder('project');
  shared = await McpSession.start(mesh.node('origin').home, folder);
});

afterAll(async () => {
  await shared.close();
  await mesh.stop();
});

/**
 * A line that starts two sleeping processes, one of them in a session of its own. No other process
 * has their `words`, so these find them in the list of processes.
 */
function processTree(): { readonly line: string; readonly words: string } {
  const words = sleepWords();
  return { words, line: `${words} & (setsid ${words} &) ; echo up; wait` };
}
const countRunning = (words: string): number =>
  processesNamed(words).filter(({ args }) => args === words).length;
const untilBothRun = (words: string): Promise<unknown> =>
  until(`${words} runs`, () => countRunning(words) === 2);
const untilGone = (words: string): Promise<unknown> =>
  until(`${words} is gone`, () => countRunning(words) === 0, TREE_GONE_MS_MAX);

/** None of the calls that are ended is over by itself. */
const CALL_S = 110;
const onPeer = (line: string) => ({
  name: 'offload_to',
  arguments: { command: line, node_id: 'peer', wait_s: CALL_S },
});

describe('the end of a call', () => {
  describe('a call that is cancelled', () => {
    const { line, words } = processTree();

    beforeAll(async () => {
      const controller = new AbortController();
      const call = shared.call('offload_to', onPeer(line).arguments, { signal: controller.signal });
      const refused = expect(call).rejects.toThrow();
      await untilBothRun(words);
      controller.abort();
      await refused;
    });

    it('the cancellation of a call ends its remote processes', async () => {
      await untilGone(words);
    });

    it('the server goes on after the cancellation of a call', async () => {
      const { document } = await shared.call('cluster_bash', { command: 'echo on' });
      expect(document['stdout']).toBe('on\n');
    });
  });

  it('the cancellation of a batch leaves none of it running or waiting', async () => {
    const words = sleepWords();
    const controller = new AbortController();
    const commands = Array.from({ length: 100 }, () => words);
    const call = shared.call(
      'parallel_execute',
      { commands, wait_s: CALL_S },
      { signal: controller.signal },
    );
    const refused = expect(call).rejects.toThrow();
    await until('some run', () => countRunning(words) > 1);
    controller.abort();
    await refused;
    await untilGone(words);
    await until('none waits', async () => {
      const status = await shared.call('cluster_status', {});
      const nodes = status.document['nodes'] as { jobs_queued: number; jobs_running: number }[];
      return nodes.every(({ jobs_queued, jobs_running }) => jobs_queued + jobs_running === 0);
    });
    expect(countRunning(words)).toBe(0);
  });

  it.each(someOf(['SIGTERM', 'SIGINT', 'SIGKILL', 'a closed stdin'] as const, 1))(
    'the end of the MCP server by %s ends the remote processes of its call',
    async (how) => {
      const raw = new RawMcp(mesh.node('origin').home, folder);
      await raw.initialize();
      const { line, words } = processTree();
      raw.send('tools/call', onPeer(line));
      await untilBothRun(words);
      if (how === 'a closed stdin') raw.running.child.stdin?.end();
      else raw.running.child.kill(how);
      await untilGone(words);
      const ran = await raw.running.done;
      expect(() => raw.messages(), 'all that it wrote is JSON-RPC').not.toThrow();
      expect({ code: ran.code, signal: ran.signal }).toEqual(
        how === 'SIGKILL' ? { code: null, signal: 'SIGKILL' } : { code: 0, signal: null },
      );
    },
  );
});

/** A mesh of one node, with a server that can start that node's daemon again. */
async function startAlone() {
  const mine = await TestMesh.start(['alone']);
  const alone = mine.node('alone');
  const cwd = mine.folder('project');
  const session = await McpSession.start(alone.home, cwd, {
    MESHWORK_MDNS: 'false',
    MESHWORK_LISTEN: '127.0.0.1:0',
    MESHWORK_FACTS_FILE: alone.factsPath,
  });
  const stop = async (): Promise<void> => {
    await session.close();
    await mine.stop();
  };
  return { alone, cwd, session, stop };
}

describe('a daemon that crashes during a call, and that nobody else starts', () => {
  let during: Called;
  let next: Called;

  beforeAll(async () => {
    const { alone, cwd, session, stop } = await startAlone();
    const words = sleepWords();
    const go = join(cwd, 'go');
    const command = `echo half; ${words} & until [ -e ${go} ]; do sleep 0.1; done; echo whole; exit 3`;
    const call = session.call('cluster_bash', { command, wait_s: CALL_S });
    await until('it runs', () => countRunning(words) === 1);

    await alone.crash();
    writeFileSync(go, '');
    during = await call;
    next = await session.call('cluster_bash', { command: 'echo again' });

    await untilGone(words);
    await stop();
  });

  it('a call goes on, since the MCP server starts a crashed daemon again', () => {
    expect(during).toMatchObject({
      isError: false,
      document: { return_code: 3, stdout: 'half\nwhole\n', reason: 'exited' },
    });
  });

  it('the daemon that the MCP server has started after a crash serves the next call', () => {
    expect(next).toMatchObject({ isError: false, document: { stdout: 'again\n' } });
  });
});

describe('`down` during a call', () => {
  let during: Called;
  let next: Called;

  beforeAll(async () => {
    const { alone, session, stop } = await startAlone();
    const words = sleepWords();
    const call = session.call('cluster_bash', { command: words, wait_s: CALL_S });
    await until('it runs', () => countRunning(words) === 1);

    await alone.down();
    during = await call;
    await untilGone(words);

    next = await session.call('cluster_bash', { command: 'echo again' });
    await stop();
  });

  it('`down` cancels the calls under way', () => {
    expect(during).toMatchObject({ isError: true, document: { success: false } });
  });

  it('the next call after `down` starts a daemon', () => {
    expect(next).toMatchObject({ isError: false, document: { stdout: 'again\n' } });
  });
});
