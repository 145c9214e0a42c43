import { describe, expect, it, onTestFinished } from 'vitest';
import { ForeignPeer, type Routed, ZONES } from '../fixtures/foreign-peer.ts';
import { PATIENT } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * What a command inherits besides variables goes along with it, to the tower and with `--local`.
 */
const machines = new ForeignPeer({ env: PATIENT, upFlags: { tower: ['--slots', '1'] } });
const PLACES = ['--on tower', '--local'];

const typed = async (line: string, root = machines.project({})) =>
  machines.type('desk', root, line);
const routed = async (line: string, root?: string) =>
  JSON.parse((await typed(line, root)).stdout) as Routed;
const atTower = async (line: string) => machines.type('tower', '/', line);

describe('exported functions', () => {
  const DEFINED = `g() { echo "<$1>"; }; f() { g "$1" | tr a-z A-Z; }; export -f f g\n`;

  it('exported functions are called by a line, by several words, by a batch and by an inner shell', async () => {
    const calls = [
      `meshwork run --on tower -- 'f a'`,
      `meshwork run --on tower -- f 'b c'`,
      `meshwork map --on tower 'f {}' ::: d`,
      `meshwork run --on tower -- bash -c 'f e'`,
      `meshwork run --auto -- f f`,
      `ulimit -s 4096; meshwork run --local -- f g`,
    ];
    expect((await typed(DEFINED + calls.join('\n'))).stdout).toBe(
      '<A>\n<B C>\n<D>\n<E>\n<F>\n<G>\n',
    );
  });

  const runFunction = (body: string) =>
    routed(`f() { ${body}; }; export -f f; meshwork --json run -- 'echo a | xargs bash -c f; f'`);

  it('an exported function is no missing tool', async () => {
    expect(await runFunction('cat /etc/timezone')).toMatchObject({
      executed_on: 'tower',
      return_code: 0,
    });
  });

  it('the words of an exported function count like those of the line', async () => {
    expect(await runFunction('git push')).toMatchObject({ executed_on: 'desk' });
  });

  it('exported functions go along beside one that is too long, whose own call is refused', async () => {
    const root = machines.project({ 'calls.sh': 'größe; a; z' });
    const defined = `eval "big() { : $(printf %0125000d 0); }"; a() { echo a; }; z() { echo z; }; größe() { echo 1; }
      export -f a big z größe\n`;
    const ran = await typed(
      `${defined} meshwork run --on tower -- bash calls.sh; meshwork run -- 'z; big'`,
      root,
    );
    expect(ran).toEqual({
      code: 125,
      stdout: '1\na\nz\n',
      stderr: expect.stringMatching(/big.*nothing was run/),
    });
  });

  it('an exported function that hands its namesake to meshwork runs that program, not itself again', async () => {
    const root = machines.project({ Makefile: 'all:\n\t@cat /etc/timezone\n' });
    const line = `make() { meshwork run $place -- make "$@"; }; export -f make; place='--on tower'; make; make all; place=--local make
      MESHWORK=off place=--auto make`;
    expect(await typed(line, root)).toEqual({
      code: 0,
      stdout: `${ZONES.tower}\n`.repeat(2) + `${ZONES.desk}\n`.repeat(2),
      stderr: '',
    });
  });
});

describe('limits', () => {
  it.each(PLACES)(
    "the caller's limits bind the command with %s, and not its output",
    async (place) => {
      // The 9000 lines of output are far more than `ulimit -f 1` lets a file hold.
      const show =
        'for o in s f n t u v; do ulimit -S -$o; done; ulimit -H -t; seq 9000 | tee /dev/stderr | wc -l';
      const set =
        'ulimit -s 65536 -f 1 -t 900 -u 9000 -v 64000000; ulimit -S -n 200; ulimit -S -t 800';
      const { stdout, stderr } = await typed(`${set}; meshwork run ${place} -- '${show}'; exit`);
      expect(stdout).toBe('65536\n1\n200\n800\n9000\n64000000\n900\n9000\n');
      expect(stderr).toContain('\n9000\n');
    },
  );

  it("the caller's limits bind a command that runs without a job", async () => {
    const line = `ulimit -S -n 200; MESHWORK=off meshwork run --auto -- 'ulimit -n'; exit`;
    expect((await typed(line)).stdout).toBe('200\n');
  });

  it("the caller's limits bind a command with a terminal, and one in the background", async () => {
    const { stdout } = await typed(`ulimit -s 2048
      script -qec "meshwork run --on tower -- 'test -t 1 && ulimit -s'" /dev/null
      meshwork logs -f "$(meshwork run --on tower --background -- 'ulimit -s')"`);
    expect(stdout.match(/2048/g)).toHaveLength(2);
  });
});

describe('the time zone', () => {
  /** Prints 11CEST in Berlin, the zone of the desk. The tower is in Tokyo. */
  const SUMMER = `date -d @1720000000 +%H%Z`;

  it('the time zone of a command is that of the caller', async () => {
    const root = machines.project({});
    expect(await machines.run(root, SUMMER, '--on tower')).toMatchObject({
      stdout: '11CEST\n',
      notices: [],
    });
  });

  it("the caller's TZ goes along with a command", async () => {
    const root = machines.project({});
    expect((await machines.run(root, SUMMER, '--on tower', { env: { TZ: 'UTC+3' } })).stdout).toBe(
      '06UTC\n',
    );
  });

  it('a command that stays here gets no TZ that its caller lacks', async () => {
    const root = machines.project({});
    expect((await machines.run(root, 'echo ${TZ-none}', '--local')).stdout).toBe('none\n');
  });

  it("a command keeps the caller's time zone on a node without the data of that zone, and is told so", async () => {
    await atTower('mount -t tmpfs tmpfs /usr/share/zoneinfo/Europe');
    const ran = await machines.run(machines.project({}), SUMMER, '--on tower');
    await atTower('umount /usr/share/zoneinfo/Europe');
    expect(ran).toMatchObject({
      stdout: '11CEST\n',
      notices: [expect.stringContaining('Europe/Berlin')],
    });
  });
});

it.each([...PLACES, '--auto'])(
  'a make within a recipe of make -j has a job server of its own, %s',
  async (place) => {
    // Each goal waits for the other, so the inner make ends only if it runs both at once.
    const meet = (own: string, other: string) =>
      `${own}:\n\t@touch ${own}.on; until [ -e ${other}.on ]; do sleep 0.1; done\n`;
    const outer = `outer:\n\t+@MESHWORK=${place === '--auto' ? 'off' : ''} meshwork run ${place} -- make a b\n`;
    const root = machines.project({
      Makefile: outer + meet('a', 'b') + meet('b', 'a'),
      '.gitignore': '*.on\n',
    });
    const { code, stderr } = await typed('make -s -j4', root);
    expect(code).toBe(0);
    expect(stderr).not.toMatch(/make(?:\[\d\])?:/);
  },
);

it('a terminal type that the node does not know becomes one that it knows', async () => {
  const root = machines.project({});
  const termAt = async (flags: string, TERM: string) =>
    (await machines.run(root, 'echo $TERM', flags, { env: { TERM } })).stdout.trim();
  expect(await termAt('--on tower', 'xterm-unheard')).toBe('xterm-256color');
  expect(await termAt('--on tower', 'vt100')).toBe('vt100');
  expect(await termAt('--local', 'xterm-unheard')).toBe('xterm-unheard');
});

describe("git's name and address", () => {
  const COMMITS = `cd "$(mktemp -d)"; git init -q; c() { git "$@" commit -q --allow-empty -m x; git log -1 --format='%an %ae'; }
    c; c -c user.name=Flag; GIT_AUTHOR_NAME=Variable c
    (export HOME=$PWD; printf '[user]\\nname=Home\\nemail=h@h' > .gitconfig; c)
    git config user.name Own; c; git config alias.mine; rm -rf "$PWD"`;
  const AUTHORS = 'Adä "A" L a@desk\nFlag a@desk\nVariable a@desk\nHome h@h\nOwn a@desk\n';

  it.each([
    ['none', ''],
    ['its own', '[user]\nname=Builder\nemail=b@tower\n'],
  ])("git's name and address rank as a global setting at an account with %s", async (_, own) => {
    writeTree(machines.homes.desk, {
      '.gitconfig': '[user]\nname="Adä \\"A\\" L"\nemail=a@desk\n',
    });
    writeTree(machines.homes.tower, { '.gitconfig': `${own}[alias]\nmine=status\n` });
    const { stdout } = await machines.run(
      machines.project({ 'test.sh': COMMITS }),
      'bash test.sh',
      '--on tower',
    );
    expect(stdout).toBe(`${AUTHORS}status\n`);
  });

  it("git's name and address follow includeIf, and a change of the file that it names", async () => {
    const root = machines.project({});
    const include = `[includeIf "gitdir:${root}/"]\npath=work\n[includeIf "gitdir:/nowhere/"]\npath=other\n`;
    const files = {
      '.gitconfig': `[user]\nemail=a@desk\n${include}`,
      other: '[user]\nemail=other@desk\n',
    };
    for (const email of ['a@work', 'ada@work']) {
      writeTree(machines.homes.desk, files);
      writeTree(machines.homes.desk, { work: `[user]\nemail=${email}\n` });
      expect((await machines.run(root, 'git -C / config user.email', '--on tower')).stdout).toBe(
        `${email}\n`,
      );
    }
  });
});

describe('the whole record', () => {
  const SET = `f() { ulimit -s; umask; date -d @1720000000 +%Z; git -C / config user.name; }; export -f f
    git config --global user.name Ada; ulimit -s 4096; umask 027\n`;
  const SHOWN = '4096\n0027\nCEST\nAda\n';

  it('what a command inherits goes along with the commands of the MCP server', async () => {
    const clientInfo = { name: 'test', version: '1' };
    const messages = [
      {
        id: 1,
        method: 'initialize',
        params: { protocolVersion: '2025-06-18', capabilities: {}, clientInfo },
      },
      {
        id: 2,
        method: 'tools/call',
        params: { name: 'offload_to', arguments: { node_id: 'tower', command: 'f' } },
      },
    ].map((message) => `'${JSON.stringify({ jsonrpc: '2.0', ...message })}'`);
    const line = `coproc meshwork mcp; printf '%s\\n' ${messages.join(' ')} >&"\${COPROC[1]}"
      grep -m1 structuredContent <&"\${COPROC[0]}"`;
    expect(JSON.parse((await typed(SET + line)).stdout)).toMatchObject({
      result: { structuredContent: { stdout: SHOWN } },
    });
  });

  it('what a command inherits stays with a job that waits while its daemon starts again', async () => {
    const root = machines.project({});
    onTestFinished(() => machines.startAnew('desk'));
    const line = `full=$(meshwork run --on tower --cpus 1 --background -- sleep 600)
      until meshwork --json jobs | grep -q '"running"'; do sleep 0.1; done
      job=$(${SET} meshwork run --on tower --cpus 1 --background -- f)
      meshwork --json jobs | grep -c '"queued"'
      meshwork restart >/dev/null; meshwork cancel $full >/dev/null; meshwork wait $job >/dev/null; meshwork logs $job`;
    expect((await typed(line, root)).stdout).toBe(`1\n${SHOWN}`);
  });
});
