/** What people are told when the link between two machines is cut, and whether that is true. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { until } from '../fixtures/until.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';

const AWAY = /tower is unreachable; if it stays so, its foreground commands end in (\d+) s/;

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
  const { peer, begin, cut } = machines();

  it('a link that is cut for ten seconds is told by run, jobs and status, and loses no output, input, change or exit code', async () => {
    const root = peer.project({});
    const job = await begin(root, 'echo begun; sleep 1; seq 100000; cat > got; exit 7');
    cut();
    job.child.stdin?.end('typed meanwhile\n');
    await until('run tells of it', () => AWAY.test(job.errors()));
    const shown = await Promise.all(
      ['jobs', 'status'].map((word) => peer.type('desk', root, `meshwork ${word}`)),
    );
    for (const { stdout } of shown) expect(stdout).toMatch(AWAY);
    expect(shown[1]?.stdout).toMatch(/tower +unreachable /);
    await until('ten seconds are over', async () => {
      const { jobs } = await peer.node('desk').ask((api) => api.call('jobs', { all: false }));
      return (jobs[0]?.away?.in_ms ?? Infinity) <= 50_000;
    });
    peer.lan.heal();
    const { code, stdout } = await job.done;
    expect(job.errors()).toContain('meshwork: tower is back\n');
    expect(stdout.toString()).toBe(
      `begun\n${Array.from({ length: 100_000 }, (_, at) => `${at + 1}\n`).join('')}`,
    );
    expect([code, readFileSync(join(root, 'got'), 'utf8')]).toEqual([7, 'typed meanwhile\n']);
  });

  it('a link that is cut for ten seconds is not what `down` looks like: that node is stopped, and the command in the last line brings its changes', async () => {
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

  it('a link that is cut for good ends with the one command that helps, and the late result is told once', async () => {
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
    expect([commandsIn(last), more]).toEqual([[command], []]);
    expect(await type(command)).toMatchObject({
      code: 125,
      stderr: expect.stringContaining('nothing was changed'),
    });

    peer.lan.heal();
    const late = /has ended on tower: exit 3; .* is held/;
    await until('jobs tells the result', async () =>
      late.test((await type('meshwork jobs')).stdout),
    );
    expect((await type('meshwork run --on tower true')).stderr).toMatch(late);
    expect((await type('meshwork run --on tower true')).stderr).not.toMatch(late);
    expect(existsSync(join(root, 'made'))).toBe(false);
    expect((await type(command)).code).toBe(0);
    expect(readFileSync(join(root, 'made'), 'utf8')).toBe('whole\n');
    expect((await type('meshwork jobs')).stdout).not.toMatch(late);
  });
});
