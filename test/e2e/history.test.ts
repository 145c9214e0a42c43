import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { wasPassedOver } from '../fixtures/passed-over.ts';

/** What a node learns of how long commands take, and what it does with that, on two real nodes. */
let mesh: TestMesh;
let folder: string;
let session: McpSession;
const origin = (): TestNode => mesh.node('origin');

interface Explained {
  readonly would_run_on: string;
  readonly class: string;
  readonly route: string;
  readonly expected: { readonly seconds_here: number; readonly source: string };
}

beforeAll(async () => {
  const facts = { cores: 4, cpu_percent: 1 };
  mesh = await TestMesh.start(['origin', 'peer'], {
    facts: { origin: facts, peer: { ...facts, cores: 64 } },
  });
  folder = mesh.folder('project');
  writeFileSync(join(folder, 'Makefile'), 'test-quick:\n\t@true\ntest-fails:\n\t@false\n');
  session = await McpSession.start(origin().home, folder);
});

afterAll(async () => {
  await session.close();
  await mesh.stop();
});

const explain = async (command: string): Promise<Explained> =>
  (await session.call('explain_route', { command })).document as unknown as Explained;

describe('a heavy command', () => {
  const learned = sharedRun(async () => {
    const first = await session.call('cluster_bash', { command: 'make test-quick' });
    // On a machine that stands still for a moment the first run was not short: the median of some
    // is.
    const explained = await until('it is known to be short', async () => {
      const known = await explain('make test-quick');
      expect(known.expected.source).toBe('history');
      if (known.expected.seconds_here < 1) return known;
      await session.call('offload_to', { command: 'make test-quick', node_id: 'peer' });
      return null;
    });
    const second = await session.call('cluster_bash', { command: "make  'test-quick'" });
    return { first, explained, second };
  });

  it('a heavy command goes to the best node while nothing is known of it', async () => {
    const { first } = await learned();
    expect(first.document).toMatchObject({
      executed_on: wasPassedOver(first.document) ? 'origin' : 'peer',
      return_code: 0,
    });
  });

  it('a heavy command stays here once it is known to be short', async () => {
    const { explained, second } = await learned();
    expect(explained).toMatchObject({ would_run_on: 'origin', class: 'heavy' });
    expect(second.document['executed_on']).toBe('origin');
  });

  it('the route of a heavy command says that it stays here for being short', async () => {
    const { second } = await learned();
    expect(second.document['route']).toMatch(
      /^Runs locally: it takes only about \d+ ms, so sending it would save no time/,
    );
  });

  it('the time of a heavy command is not learned from a run that has failed', async () => {
    await learned();
    await session.call('cluster_bash', { command: 'make test-fails' });
    expect((await explain('make test-fails')).expected.source).toBe('class');
  });

  it.each([
    { how: 'with other words', command: 'make test-quick other' },
    { how: 'in another directory', command: 'cd sub && make test-quick' },
  ])('the learned time of a heavy command does not count $how', async ({ command }) => {
    await learned();
    expect((await explain(command)).expected.source).toBe('class');
  });

  it('a heavy command is still known after a restart of the daemon, although the history on the disk lacks its words', async () => {
    await learned();
    await origin().down();
    const path = join(origin().home, 'jobs', 'history.json');
    expect(existsSync(path)).toBe(true);
    expect(readFileSync(path, 'utf8')).not.toContain('quick');
    await origin().up();
    const again = (await origin().json([
      'explain',
      '--cwd',
      folder,
      '--',
      'make test-quick',
    ])) as Explained;
    expect(again.expected.source).toBe('history');
  });
});
