import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { CLI } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const ONE_SLOT = ['--slots', '1'];
const peer = new ForeignPeer({ upFlags: { desk: ONE_SLOT, tower: ONE_SLOT } });
const type = (root: string, line: string) => peer.type('desk', root, line);

describe('jobs without a slot', () => {
  it('light commands run on a full node, while items of a batch wait', async () => {
    const line = `job=$(meshwork run --on tower --background -- sleep 600)
      until meshwork --json jobs | grep -q '"running"'; do sleep 0.1; done
      meshwork map --on tower -- echo {} ::: item & batch=$!
      until meshwork --json jobs | grep -q '"queued"'; do sleep 0.1; done
      for i in 1 2 3 4; do meshwork run --on tower -- ls & all="$all $!"; done; wait $all
      meshwork explain --on tower -- ls | grep -c '^slot  *none'
      meshwork cancel $job >/dev/null; wait $batch`;
    expect((await type(peer.project({}), line)).stdout).toBe(`${'README\n'.repeat(4)}1\nitem\n`);
  });
});

describe('the preparation of a project', () => {
  const NOTICE = 'tower will first run `touch /opt/prepared`, as [prepare] in .meshwork.toml says';
  const isPrepared = async () =>
    (await peer.type('tower', '/', 'test -e /opt/prepared')).code === 0;

  const lightAndHeavyCommands = sharedRun(async () => {
    const root = peer.project({
      '.meshwork.toml': '[prepare]\nrun = "touch /opt/prepared"\n',
      'build.sh': 'echo built >&2',
    });
    const light = await peer.run(root, 'ls', '--on tower');
    const explained = await type(root, 'meshwork explain --on tower -- sh build.sh');
    const wasPreparedEarly = await isPrepared();
    const first = await type(root, 'meshwork run --on tower -- sh build.sh');
    const wasPrepared = await isPrepared();
    const second = await peer.run(root, 'sh build.sh', '--on tower');
    return { light, explained, wasPreparedEarly, first, wasPrepared, second };
  });

  it('the preparation of a project is left out for a light command', async () => {
    const { light, wasPreparedEarly } = await lightAndHeavyCommands();
    expect(light).toMatchObject({ return_code: 0, notices: [] });
    expect(wasPreparedEarly).toBe(false);
  });

  it('`explain` announces the preparation of a project', async () => {
    const { explained } = await lightAndHeavyCommands();
    expect(explained.stdout).toContain(NOTICE);
  });

  it('the preparation of a project is announced before its first run, and only then', async () => {
    const { first, wasPrepared, second } = await lightAndHeavyCommands();
    expect(first.stderr.replace(/meshwork: prepared there.*\n/, '')).toBe(
      `meshwork: ${NOTICE}\nbuilt\n`,
    );
    expect(wasPrepared).toBe(true);
    expect(second.notices).toEqual([]);
  });
});

describe('open files of the calling shell', () => {
  it.each([
    ['run -- cat <(echo one) <(echo two)', 'one\ntwo\n', /uses \/dev\/fd\/63.*runs here/],
    ["run --local -- 'cat <&3' 3<README", 'A project.\n', /^$/],
    ['run --on desk -- cat /proc/self/fd/7 7< <(echo one)', 'one\n', /^$/],
    ["run --on tower -- 'cat <(echo one); exec 4<README; cat <&4'", 'one\nA project.\n', /^$/],
    [
      'run --on tower -- echo /dev/fd/{3..9}',
      '/dev/fd/3 /dev/fd/4 /dev/fd/5 /dev/fd/6 /dev/fd/7 /dev/fd/8 /dev/fd/9\n',
      /^$/,
    ],
    ["explain -- cat <(echo one) | grep -c '^Runs locally: .*/dev/fd/63'", '1\n', /^$/],
  ])('open files of the calling shell work: %s', async (words, stdout, stderr) => {
    const ran = await type(peer.project({}), `meshwork ${words}`);
    expect(ran).toEqual({ code: 0, stdout, stderr: expect.stringMatching(stderr) });
  });

  it.each([
    'run --on tower -- cat',
    'run --background -- cat',
    'run --json -- cat',
    'map -- cat {} :::',
  ])('open files of the calling shell are refused with a reason: %s', async (words) => {
    const { code, stderr } = await type(peer.project({}), `meshwork ${words} <(echo one)`);
    expect({ code, stderr }).toEqual({
      code: 125,
      stderr: expect.stringMatching(/\/dev\/fd\/63.*nothing was run/),
    });
  });
});

describe('descriptors that the client shares', () => {
  const areNonBlocking = (pid: number): boolean[] =>
    [0, 1, 2].map((fd) => {
      const flags =
        /flags:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/fdinfo/${fd}`, 'utf8'))?.[1] ?? '';
      return (Number.parseInt(flags, 8) & constants.O_NONBLOCK) !== 0;
    });
  const PIPES = 'exec < <(exec cat) > >(exec cat) 2> >(exec cat >&2);';
  const UNBLOCK = `perl -MFcntl -e 'fcntl $_, F_SETFL, O_NONBLOCK for STDIN, STDOUT, STDERR';`;
  const start = (before: string, line: string) => {
    const words = [
      process.execPath,
      CLI,
      '--home',
      peer.node('desk').home,
      'run',
      '--local',
      '--',
      line,
    ];
    return spawn('bash', ['-c', `${before} exec "$@"`, 'bash', ...words], { cwd: '/' });
  };

  it.each([
    ['sockets', '', false],
    ['pipes', PIPES, false],
    ['non-blocking sockets', UNBLOCK, true],
    ['non-blocking pipes', PIPES + UNBLOCK, true],
  ])(
    'descriptors that the client shares keep their flags, and pass all bytes: %s',
    async (_kind, before, isNonBlocking) => {
      const child = start(before, 'echo a >&2; cat');
      let bytes = 0;
      child.stdout.on('data', (chunk: Buffer) => (bytes += chunk.length));
      child.stdin.write(Buffer.alloc(5_000_000));
      await Promise.all([once(child.stderr, 'data'), once(child.stdout, 'data')]);
      const flags = areNonBlocking(child.pid ?? 0);
      child.stdin.end();
      const [code] = await once(child, 'close');
      expect({ flags, code, bytes }).toEqual({
        flags: [isNonBlocking, isNonBlocking, isNonBlocking],
        code: 0,
        bytes: 5_000_000,
      });
    },
  );

  it('descriptors that the client shares do not keep it alive while nobody writes', async () => {
    const [code, signal] = await once(start('', 'true'), 'exit');
    expect({ code, signal }).toEqual({ code: 0, signal: null });
  });

  it('descriptors that the client shares do not keep Ctrl-C from working while nobody reads', async () => {
    const child = start('', 'yes');
    await once(child.stdout, 'readable');
    const again = setInterval(() => child.kill('SIGINT'), 100);
    const [code, signal] = await once(child, 'exit').finally(() => clearInterval(again));
    expect([130, 'SIGINT']).toContain(code ?? signal);
  });

  it.each([
    ['yes', '141'],
    ['yes; exit 3', '3'],
  ])('`%s` ends with the code %s and no complaint when its reader goes', async (line, code) => {
    const typed = `meshwork run --on tower -- '${line}' | head -1; echo "\${PIPESTATUS[0]}"`;
    expect(await type(peer.project({}), typed)).toEqual({
      code: 0,
      stdout: `y\n${code}\n`,
      stderr: '',
    });
  });

  it.each([
    ['the writing end of its output', 'exec > >(exec cat) 0>&1;'],
    [
      'a socket of datagrams',
      `set -- perl -MSocket -e 'socketpair A, B, AF_UNIX, SOCK_DGRAM, 0; open STDIN, "<&A"; exec @ARGV' "$@";`,
    ],
  ])(
    'descriptors that the client shares count as an empty stdin if that is %s',
    async (_kind, before) => {
      const child = start(before, 'echo a; cat');
      const [stdout, [code, signal]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
      expect({ stdout, code, signal }).toEqual({ stdout: 'a\n', code: 0, signal: null });
    },
  );

  it('changes come home although the reader has gone', async () => {
    const root = peer.project({});
    const line = `meshwork run --on tower -- 'touch made; echo done' | true; exit "\${PIPESTATUS[0]}"`;
    const endedBySigpipe = 141;

    const ran = await type(root, line);

    // The command may end before or after it learns that its reader has gone.
    expect(ran).toEqual({ code: expect.toBeOneOf([0, endedBySigpipe]), stdout: '', stderr: '' });
    expect(existsSync(join(root, 'made'))).toBe(true);
  });
});

describe('a restart', () => {
  it('a watcher leaves the slot to others, also after a restart', async () => {
    onTestFinished(() => peer.startAnew('desk'));
    const line = `job=$(meshwork run --local --background -- tail -f README)
      until meshwork logs $job | grep -q project; do sleep 0.1; done
      meshwork restart >/dev/null
      meshwork status --short
      meshwork run --local --cpus 1 -- echo ran
      meshwork status | grep -c '0/1 +1 without a slot'
      meshwork cancel $job >/dev/null`;
    expect((await type(peer.project({}), line)).stdout).toMatch(
      /^meshwork: 0\/1 slots here.*\nran\n1\n$/,
    );
  });
});
