/** What people are told when the link between two machines is cut, and whether that is true. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { DEFAULT_TIMEOUTS } from '../../src/protocol/timings.ts';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { until } from '../fixtures/until.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const AWAY =
  /tower is unreachable \(silent for \d+ s\); if it stays so, its foreground commands end in (\d+) s/;

function machines(env: Readonly<Record<string, string>> = {}) {
  const peer = new ForeignPeer({ hasLan: true, env });
  /** Starts a line on the tower, and waits for its first output. */
  const begin = async (root: string, line: string) => {
    const running = peer.start('desk', root, `exec meshwork run --on tower -- '${line}'`, {
      input: 'pipe',
    });
    let errors = '';
    running.child.stderr?.on('data', (chunk: Buffer) => (errors += chunk.toString()));
    await until('it runs', () => running.stdoutSoFar().length > 0);
    return { ...running, errors: () => errors };
  };
  const cut = (): void => {
    peer.lan.partition([peer.lan.host(0)], [peer.lan.host(1)]);
    onTestFinished(() => peer.lan.heal());
  };
  return { peer, begin, cut };
}

const commandsIn = (text: string): string[] =>
  [...text.matchAll(/`([^`]+)`/g)].map(([, command = '']) => command);
const lastLineOf = (text: string): string => text.trimEnd().split('\n').at(-1) ?? '';

describe('a link that is cut for ten seconds', () => {
  const CUT_MS = 10_000;
  const { peer, begin, cut } = machines();

  const runThroughCut = sharedRun(async () => {
    const root = peer.project({});
    const job = await begin(root, 'echo begun; sleep 1; seq 100000; cat > got; exit 7');
    cut();
    job.child.stdin?.end('typed meanwhile\n');
    await until('run tells of it', () => AWAY.test(job.errors()));
    const [shownByJobs, shownByStatus] = await Promise.all([
      peer.type('desk', root, 'meshwork jobs'),
      peer.type('desk', root, 'meshwork status'),
    ]);
    await until('ten seconds are over', async () => {
      const { jobs } = await peer.node('desk').ask((api) => api.call('jobs', { all: false }));
      const untilGivenUpMs = jobs[0]?.away?.in_ms ?? Infinity;
      return DEFAULT_TIMEOUTS.reconnectMs - untilGivenUpMs >= CUT_MS;
    });
    peer.lan.heal();
    const { code, stdout } = await job.done;
    return {
      root,
      code,
      output: stdout.toString(),
      errors: job.errors(),
      shownByJobs,
      shownByStatus,
    };
  });

  it('`jobs` tells of a link that is cut', async () => {
    expect((await runThroughCut()).shownByJobs.stdout).toMatch(AWAY);
  });

  it('`status` tells of a link that is cut', async () => {
    const { shownByStatus } = await runThroughCut();

    expect(shownByStatus.stdout).toMatch(AWAY);
    expect(shownByStatus.stdout).toMatch(/tower +unreachable /);
  });

  it('`run` tells when a link that was cut is back', async () => {
    expect((await runThroughCut()).errors).toContain('meshwork: tower is back\n');
  });

  it('a command loses nothing through a link that is cut for ten seconds', async () => {
    const { root, code, output } = await runThroughCut();
    const numbers = Array.from({ length: 100_000 }, (_, at) => `${at + 1}\n`).join('');

    expect(output).toBe(`begun\n${numbers}`);
    expect(code).toBe(7);
    expect(readFileSync(join(root, 'got'), 'utf8')).toBe('typed meanwhile\n');
  });

  it('the last line of a run whose node was stopped by `down` names the command that brings its changes', async () => {
    const root = peer.project({});
    const job = await begin(root, 'echo half > made; echo begun; sleep 600');
    await peer.node('tower').down();
    expect((await job.done).code).toBe(125);
    expect((await peer.type('desk', root, 'meshwork status')).stdout).toMatch(/tower +stopped /);
    await peer.node('tower').up();
    await peer.linked();
    await peer.type('desk', root, commandsIn(lastLineOf(job.errors())).join('\n'));
    expect(readFileSync(join(root, 'made'), 'utf8')).toBe('half\n');
  });
});

describe('a link that is cut for good', () => {
  const { peer, begin, cut } = machines({ MESHWORK_JOBS_RECONNECT_S: '20' });

  it('the late result of a run whose link stayed cut is held until the command in its last line brings it', async () => {
    const root = peer.project({});
    const type = (line: string) => peer.type('desk', root, line);
    const gate = join(folderOfRun('gate-'), 'open');
    const waiting = `until [ -e ${gate} ]; do sleep 0.1; done`;
    const job = await begin(root, `echo begun; ${waiting}; echo whole > made; exit 3`);
    cut();
    await until('run tells of it', () => AWAY.test(job.errors()));
    writeFileSync(gate, '');
    expect((await job.done).code).toBe(125);
    const last = lastLineOf(job.errors());
    expect(last).toMatch(
      /tower has stayed unreachable: .*may have run.* stays there; once tower is back/,
    );
    const [command = '', ...more] = commandsIn(job.errors());
    expect(commandsIn(last)).toEqual([command]);
    expect(more).toEqual([]);
    expect(await type(command)).toMatchObject({
      code: 125,
      stderr: expect.stringContaining('nothing was changed'),
    });

    peer.lan.heal();
    const late = /has ended on tower: exit 3; .* is held/;
    await until('jobs tells the result', async () =>
      late.test((await type('meshwork jobs')).stdout),
    );
    const nextRun = await type('meshwork run --on tower true');
    expect(nextRun.stderr).toMatch(late);
    const runAfterThat = await type('meshwork run --on tower true');
    expect(runAfterThat.stderr).not.toMatch(late);
    expect(existsSync(join(root, 'made'))).toBe(false);
    expect((await type(command)).code).toBe(0);
    expect(readFileSync(join(root, 'made'), 'utf8')).toBe('whole\n');
    expect((await type('meshwork jobs')).stdout).not.toMatch(late);
  });
});
