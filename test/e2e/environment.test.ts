import { once } from 'node:events';
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, type Ran, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** A command sees the variables that it would see without meshwork. */
let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer']);
  folder = mesh.folder('project');
  writeFileSync(join(folder, '.meshwork.toml'), '');
  mkdirSync(join(folder, 'bin'));
  writeFileSync(join(folder, 'bin', 'own-tool'), '#!/bin/sh\necho "own tool, $MODE"\n');
  chmodSync(join(folder, 'bin', 'own-tool'), 0o755);
});

afterAll(() => mesh.stop());

/** What a shell gives its commands after that line. */
const after = (
  line: string,
  words: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<Ran> =>
  startProgram('bash', ['-c', `${line}\n"$@"`, 'bash', ...words], { cwd: folder, env }).done;

const meshwork = (...words: readonly string[]): string[] => {
  const { home } = mesh.node('origin');
  return [
    process.execPath,
    process.env['MESHWORK_TEST_CLI'] ?? join(process.cwd(), 'dist/cli.js'),
    '--home',
    home,
    ...words,
  ];
};

const withoutMeshwork = (ran: Ran): string[] => {
  const lines = ran.stdout.toString().split('\n').toSorted();
  return lines.filter((line) => !line.startsWith('MESHWORK_') && !line.startsWith('_='));
};

describe('a command that stays here', () => {
  it('a command that stays here gets the whole environment of its shell', async () => {
    const line =
      'export API_TOKEN=t FOO="a b" TMPDIR=/tmp; f() { echo f; }; export -f f; unset LOGNAME';
    const local = await after(line, ['env']);
    const ran = await after(line, meshwork('run', '--local', '--', 'env', '--'));
    expect(ran.stderr.toString()).toBe('');
    expect(withoutMeshwork(ran)).toEqual(withoutMeshwork(local));
  });

  it('a command that stays here finds the tools that its shell finds, by shell line and by argv', async () => {
    const line = 'export PATH="$PWD/bin:$PATH" MODE=fast';
    for (const words of [['own-tool'], ['own-tool', '--']]) {
      const ran = await after(line, meshwork('run', '--local', '--', ...words));
      expect(ran.stdout.toString()).toBe('own tool, fast\n');
    }
  });

  it('a command that stays here is where its shell is, also behind a link', async () => {
    symlinkSync(folder, `${folder}-link`);
    const ran = await after(`cd '${folder}-link'`, meshwork('run', '--local', '--', 'pwd'));
    expect(ran.stdout.toString()).toBe(`${folder}-link\n`);
  });

  it('a command that stays here finds the daemon of its node', async () => {
    const inner = meshwork('run', '--local', '--', 'echo inner').filter(
      (word) => word !== '--home',
    );
    const words = inner
      .filter((word) => word !== mesh.node('origin').home)
      .map((word) => `'${word}'`);
    const ran = await after('', meshwork('run', '--local', '--', words.join(' ')));
    expect(ran.stdout.toString()).toBe('inner\n');
  });

  it("a command that stays here gets the MCP server's environment, and over it the call's", async () => {
    const env = { GIVEN: 'by the server', SET: 'no' };
    const session = await McpSession.start(mesh.node('origin').home, folder, env);
    try {
      const args = {
        command: 'echo "$GIVEN|$SET|$HOME"',
        auto_route: false,
        env: { SET: 'x y' },
      };
      const { document } = await session.call('cluster_bash', args);
      expect(document['stdout']).toBe(`by the server|x y|${cleanEnv()['HOME']}\n`);
    } finally {
      await session.close();
    }
  });
});

describe('a command that goes to another node', () => {
  const there = (line: string, command: string, ...flags: readonly string[]): Promise<Ran> =>
    after(line, meshwork('--json', 'run', '--on', 'peer', ...flags, '--', command));
  const documentOf = (ran: Ran) =>
    JSON.parse(ran.stdout.toString()) as { stdout: string; notices: string[]; return_code: number };

  it('a command that goes to another node finds the tools of its project and the variables of its shell', async () => {
    const line = 'export PATH="$PWD/bin:$PATH" MODE=fast OWN_BIN="$PWD/bin" CC=/usr/bin/cc';
    const { stdout, notices } = documentOf(await there(line, 'own-tool; ls "$OWN_BIN"; echo $CC'));
    expect(stdout).toBe('own tool, fast\nown-tool\n/usr/bin/cc\n');
    expect(notices).toEqual([]);
  });

  it('a command that goes to another node gets variables whose names no shell can assign to, but for secrets', async () => {
    const sent = ['app.mode=slow', 'log-level=a b', '2FAST=1', 'größe=3'];
    const run = (...command: string[]): Promise<Ran> =>
      after('', [
        'env',
        ...sent,
        'api.key=hush',
        ...meshwork('--json', 'run', '--on', 'peer', '--', ...command),
      ]);
    const ofArgv = documentOf(await run('env', '--'));
    const ofLine = documentOf(await run('env; false api.key'));
    for (const { stdout } of [ofArgv, ofLine]) {
      expect(stdout.split('\n')).toEqual(expect.arrayContaining(sent));
      expect(stdout).not.toContain('hush');
    }
    expect(ofArgv.notices).toEqual([]);
    expect(ofLine.notices).toEqual([
      expect.stringMatching(/like secrets: api\.key; .*`env a\.b=VALUE`/),
    ]);
  });

  it("a command that goes to another node gets the user's choices for sudo, a browser and a proxy, and is told of those that it does not get", async () => {
    const line = `export SUDO_ASKPASS="$PWD/bin/own-tool" SUDO_PROMPT=p SUDO_USER=u BROWSER=none XDG_CONFIG_HOME="$PWD/bin"
      export http_proxy=http://proxy.invalid:3128 no_proxy=localhost,127.0.0.1:3000 ftp_proxy=http://localhost:1`;
    const command =
      '"$SUDO_ASKPASS"; echo "$SUDO_PROMPT|$SUDO_USER|$BROWSER|$no_proxy|$ftp_proxy"; false XDG_CONFIG_HOME';
    expect(documentOf(await there(line, command))).toMatchObject({
      stdout: 'own tool, \np||none|localhost,127.0.0.1:3000|\n',
      notices: [
        expect.stringContaining('each node has its own: XDG_CONFIG_HOME'),
        expect.stringContaining('a proxy on this machine: ftp_proxy'),
      ],
    });
  });

  it('a command that goes to another node has the home and the PATH of the login there', async () => {
    const line = 'export HOME=/tmp TMPDIR=/srv DISPLAY=:9';
    const { stdout } = documentOf(
      await there(line, 'echo "$HOME|$TMPDIR|$DISPLAY"; command -v node'),
    );
    expect(stdout).toContain(`${cleanEnv()['HOME']}||\n`);
    expect(stdout).toContain(`/node\n`);
  });

  it('a command that goes to another node is told of places that are here only', async () => {
    const { stdout, notices } = documentOf(await there('export DATA=/tmp/data', 'echo "[$DATA]"'));
    expect(stdout).toBe('[]\n');
    expect(notices).toEqual([expect.stringContaining('DATA (/tmp/data)')]);
  });

  it('a command that goes to another node gets a place of this machine that --env names', async () => {
    expect(
      documentOf(await there('export DATA=/tmp/data', 'echo "$DATA"', '--env', 'DATA')).stdout,
    ).toBe('/tmp/data\n');
  });

  const secretIsLetGo = sharedRun(async () => {
    const line = 'export API_TOKEN=hush';
    // A line that had the whole name would be refused.
    const printing = documentOf(await there(line, 'echo "[$(env | grep ^API_)]"'));
    const failing = documentOf(await there(line, 'printf "no API_%s" TOKEN; false'));
    const listed = (await after(line, meshwork('secrets'))).stdout.toString();
    const decision = await after('', meshwork('secrets', 'send', 'API_TOKEN'));
    const afterDecision = documentOf(await there(line, 'echo "[$API_TOKEN]"'));
    return { printing, failing, listed, decision, afterDecision };
  });

  it('a command that goes to another node is told of a secret that it does not get', async () => {
    const { printing, failing } = await secretIsLetGo();
    const notices = [expect.stringContaining('meshwork secrets send API_TOKEN')];
    expect(printing).toMatchObject({ stdout: '[]\n', notices });
    expect(failing.notices).toEqual(notices);
  });

  it('`secrets` lists a variable that nobody decided about', async () => {
    const { listed } = await secretIsLetGo();
    expect(listed).toContain('not decided  $API_TOKEN');
  });

  it('a command that goes to another node gets a secret once that is let go', async () => {
    const { decision, afterDecision } = await secretIsLetGo();
    expect(decision.code).toBe(0);
    expect(afterDecision).toMatchObject({ stdout: '[hush]\n', notices: [] });
  });
});

describe('automatic routing', () => {
  interface Explained {
    readonly would_run_on: string;
    readonly route: string;
    readonly rejected: readonly {
      readonly name: string;
      readonly reasons: readonly { readonly text: string }[];
    }[];
  }
  /**
   * With this node overloaded, so that the other one is better wherever it may take the command.
   */
  const explained = async (
    line: string,
    command: string,
    ...flags: readonly string[]
  ): Promise<Explained> => {
    const ran = await after(line, meshwork('--json', 'explain', ...flags, '--', command));
    return JSON.parse(ran.stdout.toString()) as Explained;
  };
  const reasons = ({ rejected }: Explained): string =>
    rejected.flatMap((node) => node.reasons.map(({ text }) => text)).join();

  beforeAll(async () => {
    mesh.node('origin').setFacts({ cpu_percent: 95 });
    await mesh
      .node('origin')
      .sees('its own load', ({ nodes }) => nodes.some(({ status }) => status === 'overloaded'));
  });

  it('automatic routing keeps a command here whose variables name a server of this machine', async () => {
    const server = createServer();
    const port = await new Promise<number>((settle) => {
      server.listen(0, '127.0.0.1', () => settle((server.address() as { port: number }).port));
    });
    const line = `export DATABASE_URL=postgres://me@localhost:${port}/x`;
    const kept = await explained(line, 'make -j8');
    // Both nodes are on this machine, so the port is taken at the peer, too.
    expect(kept.would_run_on).toBe('origin');
    expect(reasons(kept)).toContain(`can't lead its localhost:${port} back`);
    const named = await after(
      line,
      meshwork('--json', 'run', '--on', 'peer', '--', 'echo "$DATABASE_URL"'),
    );
    expect(JSON.parse(named.stdout.toString())).toMatchObject({
      stdout: `postgres://me@localhost:${port}/x\n`,
      notices: [expect.stringContaining(`localhost:${port}`)],
    });
    await new Promise((settle) => server.close(settle));
    expect(await explained(line, 'make -j8')).toMatchObject({ would_run_on: 'peer' });
  });

  describe("with the API of an agent's model on localhost", () => {
    const server = createServer();
    let line: string;

    beforeAll(async () => {
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const { port } = server.address() as { port: number };
      const names = ['OPENAI_BASE_URL', 'ANTHROPIC_BASE_URL', 'GOOGLE_GEMINI_BASE_URL'];
      line = `export ${names.map((name) => `${name}=http://localhost:${port}/v1`).join(' ')}`;
      writeFileSync(join(folder, 'AGENTS.md'), 'Notes for the agents of OpenAI and for Gemini.\n');
    });

    afterAll(() => void server.close());

    it("the address of a model's API keeps no command here that has no use for it", async () => {
      expect(await explained(line, 'make -j8')).toMatchObject({ would_run_on: 'peer' });
    });

    it("the address of a model's API gives no notice on a named node", async () => {
      const ran = await after(line, meshwork('--json', 'run', '--on', 'peer', '--', 'true'));
      expect(JSON.parse(ran.stdout.toString())).toMatchObject({ success: true, notices: [] });
    });

    // Both nodes are on this machine, so a port that is needed can't lead back.
    it.each([
      { command: 'make -j8', flags: ['--env', 'OPENAI_BASE_URL'] },
      { command: 'make -j8 API="$OPENAI_BASE_URL"', flags: [] },
    ])("a model's API is needed by $command with $flags", async ({ command, flags }) => {
      expect(reasons(await explained(line, command, ...flags))).toContain("can't lead its");
    });

    it("a model's API is needed by a project whose sources name its provider", async () => {
      const project = mesh.folder('chat');
      writeFileSync(join(project, '.meshwork.toml'), '');
      writeFileSync(join(project, 'chat.cs'), 'using OpenAI;\n');
      const { route } = await explained(`${line}; cd '${project}'`, 'make -j8');
      expect(route).toContain("since peer can't lead its localhost:");
    });
  });

  describe.skipIf(lacks('flock'))('with a command that takes a lock', () => {
    beforeAll(() => {
      writeFileSync(
        join(folder, 'Makefile'),
        'free:\n\techo flock\nlocked:\n\tflock test.lock true\n',
      );
      writeFileSync(join(folder, 'locked.sh'), 'exec 9>test.lock\nflock 9\nmake free\n');
    });

    it.each([
      'flock -n test.lock make free',
      'make locked',
      'sh locked.sh',
      '(flock 9; make free) 9>test.lock',
      `python3 -c 'import fcntl; fcntl.flock(0, 2)' && make free`,
    ])('automatic routing keeps `%s` here, since it takes a lock', async (command) => {
      expect(await explained('', command)).toMatchObject({
        would_run_on: 'origin',
        route: expect.stringContaining('takes a lock'),
      });
    });

    it('automatic routing lets a goal go that takes no lock, although another one does', async () => {
      expect(await explained('', 'make free')).toMatchObject({ would_run_on: 'peer' });
    });

    it('a lock that is held here excludes a command that is routed automatically', async () => {
      const second = meshwork('run', '--', 'flock -n -E 7 test.lock make free');
      expect((await after('', ['flock', 'test.lock', ...second])).code).toBe(7);
    });

    it('a named node says that a lock there excludes no command here', async () => {
      const named = await after('', meshwork('run', '--on', 'peer', '--', 'make locked'));
      expect(named.stderr.toString()).toContain(
        'on peer it does not hold off commands that run here',
      );
    });
  });

  it("automatic routing compares versions of the tools that the caller's PATH finds, and runs those", async () => {
    const other = join(folder, '..', 'other-node');
    mkdirSync(other);
    writeFileSync(join(other, 'node'), '#!/bin/sh\necho v4.9.1\n');
    chmodSync(join(other, 'node'), 0o755);
    const line = `export PATH='${other}':"$PATH"`;
    const command = 'node --test a.test.mjs';
    expect(await explained('', command)).toMatchObject({ would_run_on: 'peer' });
    const kept = await explained(line, command);
    expect(kept.would_run_on).toBe('origin');
    expect(reasons(kept)).toContain('instead of 4.9.1');
    expect((await after(line, meshwork('run', '--', command))).stdout.toString()).toBe('v4.9.1\n');
  });

  it('automatic routing does not require of a node a tool that the project brings along', async () => {
    const chosen = await explained('export PATH="$PWD/bin:$PATH"', 'make; own-tool');
    expect(reasons(chosen)).not.toContain('has no own-tool');
    expect(chosen.would_run_on).toBe('peer');
  });
});
