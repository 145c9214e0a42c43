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
        { name: 'claude-code', seconds: 110 },
        { name: 'claude-ai', seconds: 45 },
        { name: 'Visual Studio Code', seconds: 45 },
      ],
      1,
    ),
  )(
    'a result advises $name to wait $seconds seconds in its next call',
    async ({ name, seconds }) => {
      const raw = await hello(name);
      const { next } = await raw.call('cluster_bash', { command: 'true', background: true });
      expect(next).toContain(`wait_s ${seconds}`);
      await raw.end();
    },
  );
});

describe('the text of a result', () => {
  async function statusFor(protocolVersion: string) {
    const raw = new RawMcp(mesh.node('origin').home, folder);
    await raw.initialize('old', {}, protocolVersion);
    const { result } = await raw.answer(
      raw.send('tools/call', { name: 'cluster_status', arguments: {} }),
    );
    const content = (result?.['content'] ?? []) as { text: string }[];
    await raw.end();
    return { told: JSON.parse(content[0]?.text ?? ''), document: result?.['structuredContent'] };
  }

  it('the text of a result is the whole document for a client from before structured content', async () => {
    const { told, document } = await statusFor('2025-03-26');
    expect(told).toEqual(document);
  });

  it('the text of a result is short for a client that reads structured content', async () => {
    const { told, document } = await statusFor('2025-06-18');
    expect(told).not.toHaveProperty('mesh_id');
    expect(document).toHaveProperty('mesh_id');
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

  describe('with one root that exists, and later with two', () => {
    let folders: { userHome: string; one: string; two: string };
    /** Where a command ran, or why it was refused, by the `cwd` that it was given. */
    let withOneRoot: Record<'none' | 'one' | 'two', unknown>;
    let withTwoRoots: typeof withOneRoot;

    beforeAll(async () => {
      const { raw, pwd, userHome, one, two } = await inHome({ roots: { listChanged: true } });
      folders = { userHome, one, two };
      const gone = pathToFileURL(join(userHome, 'gone')).href;
      await raw.giveRoots(
        pathToFileURL(one).href,
        gone,
        'vscode-vfs://github/a/b',
        'file:///a%2Fb',
        'file://host/a',
        7,
      );
      withOneRoot = { none: await pwd(), one: await pwd(one), two: await pwd(two) };

      // These calls are made before the client has answered.
      raw.line('{"jsonrpc":"2.0","method":"notifications/roots/list_changed"}');
      const calls = Promise.all([pwd(), pwd(one), pwd(two)]);
      await raw.giveRoots(`${pathToFileURL(one).href}/`, pathToFileURL(two).href);
      const [inNone, inOne, inTwo] = await calls;
      withTwoRoots = { none: inNone, one: inOne, two: inTwo };
      await raw.end();
    });

    it("a client's project without CLAUDE_PROJECT_DIR is the only root that it names", () => {
      expect(withOneRoot).toEqual({ none: folders.one, one: folders.one, two: 'cwd_not_allowed' });
    });

    it('a call may name any of the roots that its client has given since', () => {
      expect(withTwoRoots).toEqual({ none: folders.userHome, one: folders.one, two: folders.two });
    });
  });

  it.each([
    { does: 'names no roots', capabilities: {} },
    { does: 'does not answer', capabilities: { roots: {} } },
  ])(
    "a client's project without CLAUDE_PROJECT_DIR is where the server was started for one that $does",
    async ({ capabilities }) => {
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

  /** Starts a command that waits for the file `go`, and gives up its call. */
  async function giveUpCall(reason: string | undefined) {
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
    return { raw, words, go, listed };
  }

  it.each(['AbortError: remote-cancel', 'caller cancelled', undefined])(
    'a command ends if its client cancels the call with the reason %j',
    async (reason) => {
      const { raw, words, listed } = await giveUpCall(reason);
      await until('it is gone', () => living(words) === 0, TREE_GONE_MS_MAX);
      await until(
        'it counts as cancelled',
        async () => (await listed())?.['reason'] === 'cancelled',
      );
      await raw.end();
    },
  );

  it.each([
    'SdkError: Request timed out',
    'McpError: MCP error -32001: Request timed out',
    'timed out after 60.0s',
  ])(
    'a command goes on if its client gives up the call for a timeout, with the reason %j',
    async (reason) => {
      const { raw, go, listed } = await giveUpCall(reason);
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
    },
  );
});
