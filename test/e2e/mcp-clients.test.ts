import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RawMcp } from '../fixtures/mcp-client.ts';
import { processesNamed, sleepWords, TestMesh, TREE_GONE_MS_MAX } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { endOf, logOf } from '../fixtures/side-steps.ts';
import { someOf } from '../fixtures/soak.ts';

/** What the clients of the market differ in, played as they were seen to behave. */
let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin']);
  folder = mesh.folder('project');
});

afterAll(() => mesh.stop());

const hello = async (name: string, capabilities: Record<string, unknown> = {}): Promise<RawMcp> => {
  const raw = new RawMcp(mesh.node('origin').home, folder);
  await raw.initialize(name, capabilities);
  return raw;
};

describe('how long a call waits', () => {
  it.each(
    someOf(
      [
        ['claude-code', 110],
        ['claude-ai', 45],
        ['Visual Studio Code', 45],
      ],
      1,
    ),
  )('a call of %s waits %i seconds', async (name, seconds) => {
    const raw = await hello(name);
    const { next } = await raw.call('cluster_bash', { command: 'true', background: true });
    expect(next).toContain(`wait_s ${seconds}`);
    await raw.end();
  });
});

describe('the text of a result', () => {
  it('the text of a result is the whole document for clients from before structured content, and short for all others', async () => {
    const texts = ['2025-03-26', '2025-06-18'].map(async (version) => {
      const raw = new RawMcp(mesh.node('origin').home, folder);
      await raw.initialize('old', {}, version);
      const { result } = await raw.answer(
        raw.send('tools/call', { name: 'cluster_status', arguments: {} }),
      );
      const content = (result?.['content'] ?? []) as { text: string }[];
      await raw.end();
      return { told: JSON.parse(content[0]?.text ?? ''), document: result?.['structuredContent'] };
    });
    const [old, recent] = await Promise.all(texts);
    expect(old?.told).toEqual(old?.document);
    expect(recent?.told).not.toHaveProperty('mesh_id');
    expect(recent?.document).toHaveProperty('mesh_id');
  });
});

/** Editors start their servers in the user's home. */
describe("a client's project, without CLAUDE_PROJECT_DIR", () => {
  const inHome = async (capabilities: Record<string, unknown>) => {
    const userHome = mesh.folder('home');
    const [one, two] = ['my project é', 'other'].map((name) => join(userHome, name));
    for (const path of [one, two]) mkdirSync(path ?? '', { recursive: true });
    const raw = new RawMcp(mesh.node('origin').home, userHome, { HOME: userHome });
    await raw.initialize('Visual Studio Code', capabilities);
    const pwd = async (cwd?: string): Promise<unknown> => {
      const { stdout, error } = await raw.call('cluster_bash', { command: 'pwd', cwd });
      return error === undefined ? String(stdout).trim() : (error as { code: string }).code;
    };
    return { raw, pwd, userHome, one: one ?? '', two: two ?? '' };
  };

  it("a client's project without CLAUDE_PROJECT_DIR is the only root that it names, and any of several may be named", async () => {
    const { raw, pwd, userHome, one, two } = await inHome({ roots: { listChanged: true } });
    const gone = pathToFileURL(join(userHome, 'gone')).href;
    await raw.giveRoots(
      pathToFileURL(one).href,
      gone,
      'vscode-vfs://github/a/b',
      'file:///a%2Fb',
      'file://host/a',
      7,
    );
    expect(await pwd()).toBe(one);
    expect(await pwd(one)).toBe(one);
    expect(await pwd(two)).toBe('cwd_not_allowed');
    raw.line('{"jsonrpc":"2.0","method":"notifications/roots/list_changed"}');
    const both = Promise.all([pwd(), pwd(one), pwd(two)]);
    await raw.giveRoots(`${pathToFileURL(one).href}/`, pathToFileURL(two).href);
    expect(await both).toEqual([userHome, one, two]);
    await raw.end();
  });

  it.each([
    ['names no roots', {}],
    ['does not answer', { roots: {} }],
  ])(
    "a client's project without CLAUDE_PROJECT_DIR is where the server was started for one that %s",
    async (_, capabilities) => {
      const { raw, pwd, userHome, one } = await inHome(capabilities);
      expect(await pwd()).toBe(userHome);
      expect(await pwd(one)).toBe('cwd_not_allowed');
      await raw.end();
    },
  );
});

describe('a call that its client gives up', () => {
  const living = (words: string): number =>
    processesNamed(words).filter(({ args }) => args === words).length;

  it.each([
    ['SdkError: Request timed out', 'goes on'],
    ['McpError: MCP error -32001: Request timed out', 'goes on'],
    ['timed out after 60.0s', 'goes on'],
    ['AbortError: remote-cancel', 'ends'],
    ['caller cancelled', 'ends'],
    [undefined, 'ends'],
  ])('a call that its client gives up with the reason %j %s', async (reason, then) => {
    const raw = await hello('claude-code');
    const words = sleepWords();
    const go = join(folder, words.replace(' ', '-'));
    const command = `${words} & until [ -e ${go} ]; do sleep 0.1; done; echo whole; exit 3`;
    const requestId = raw.send('tools/call', {
      name: 'cluster_bash',
      arguments: { command, wait_s: 110 },
    });
    await until('it runs', () => living(words) === 1);
    raw.line(
      JSON.stringify({
        jsonrpc: '2.0',
        method: 'notifications/cancelled',
        params: { requestId, reason },
      }),
    );
    const listed = async (): Promise<Record<string, unknown> | undefined> => {
      const { jobs } = await raw.call('job_list', {});
      return (jobs as Record<string, unknown>[]).find((job) =>
        String(job['command']).includes(words),
      );
    };
    if (then === 'ends') {
      await until('it is gone', () => living(words) === 0, TREE_GONE_MS_MAX);
      await until(
        'it counts as cancelled',
        async () => (await listed())?.['reason'] === 'cancelled',
      );
      await raw.end();
      return;
    }
    // It outlives the server, too: only then is it known not to hang on the call any more.
    const { job_id } = await until('it is listed', listed);
    await raw.end();
    writeFileSync(go, '');
    const job = String(job_id);
    expect(await endOf(mesh.node('origin'), job)).toMatchObject({
      return_code: 3,
      reason: 'exited',
    });
    expect(await logOf(mesh.node('origin'), job)).toBe('whole\n');
  });
});
