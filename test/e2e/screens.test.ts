/**
 * Nothing of meshwork's overwrites or joins a command's output. The screens are those of tmux, 80
 * columns wide.
 */
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { CLI, cleanEnv, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import { Tmux } from '../fixtures/tmux.ts';

const RAN = expect.stringMatching(/^ran on tower in /);
const PROMPT = 'here$';
let mesh: TestMesh;
let project: string;
let gate: string;
let env: Record<string, string>;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
  project = mesh.folder('app');
  gate = join(mesh.folder('bin'), 'gate');
  writeScript(join(mesh.folder('bin'), 'mw'), `exec '${process.execPath}' '${CLI}' "$@"`);
  writeScript(join(project, 'pass-gate'), `until [ -e ${gate} ]; do sleep 0.05; done`);
  writeTree(project, {
    Makefile: 'all:\n\t@printf made\n',
    '.meshwork.toml': '[split]\nlist = "echo a; echo b"\nrun = "sh unit.sh {}"\n',
    'unit.sh': 'printf "unit $1"\n',
  });
  execFileSync(
    'sh',
    [
      '-ec',
      'git init -q; git config user.name a; git config user.email a@b; git add -A; git commit -qm start',
    ],
    { cwd: project },
  );
  env = {
    MESHWORK_HOME: mesh.node('desk').home,
    PATH: `${mesh.folder('bin')}:${cleanEnv()['PATH']}`,
    LANG: 'C.UTF-8',
  };
});
beforeEach(() => rmSync(gate, { force: true }));
afterAll(() => mesh.stop());

const shell = (line: string) => startProgram('bash', ['-c', line], { cwd: project, env }).done;
const openGate = (): void => writeFileSync(gate, '');

/** Runs a line in a new window, whose screen then has only what the line prints. */
async function begin(line: string): Promise<Tmux> {
  const script = join(mesh.folder('bin'), 'line');
  writeFileSync(script, `printf '\\033[H\\033[2J'\n${line}\n`);
  const tmux = await Tmux.open(shell);
  tmux.enter(`. ${script}; PS1='${PROMPT} done'`);
  return tmux;
}

/** The rows above the next prompt. */
async function rowsAtEnd(tmux: Tmux): Promise<string[]> {
  await tmux.shows(/^[^.]*here\$ done$/m);
  return tmux.rows
    .join('\n')
    .replace(/\n?here\$ done$/, '')
    .split('\n');
}

const rowsOf = async (line: string): Promise<string[]> => rowsAtEnd(await begin(line));

describe.each(['--tty', '--no-tty'])('the line that says where a command ran with %s', (flag) => {
  const WIDE = '漢'.repeat(40);
  /** Each of these is printed by a run of its own. */
  const ENDINGS: readonly (readonly [command: string, rows: readonly string[]])[] = [
    ['printf abc', ['abc']],
    ['printf abc >&2', ['abc']],
    [String.raw`printf "100%%\r"`, ['100%']],
    ['printf %080d 0', ['0'.repeat(80)]],
    [`printf ${WIDE}`, [WIDE]],
    [String.raw`printf "\e[1mbold\n\e[m"`, ['bold']],
    [String.raw`printf "one\ntwo\n\e[2A"`, ['one', 'two']],
  ];

  it('the line that says where a command ran follows any end of its output on the next row', async () => {
    const line = ENDINGS.map(([command]) => `mw run --on tower ${flag} -- '${command}'`).join('\n');
    expect(await rowsOf(line)).toEqual(ENDINGS.flatMap(([, rows]) => [...rows, RAN]));
  });
});

describe('a line of progress', () => {
  it('a line of progress stands below the unfinished line of a command whose changes come back', async () => {
    const lock = join(project, '.git/index.lock');
    const command = `echo 1 > r.txt; git add r.txt; printf "RESULT 42"; ./pass-gate`;
    const tmux = await begin(`mw run --on tower -- '${command}'`);
    await tmux.shows(/^RESULT 42/);
    // The way home waits while git is busy here.
    writeFileSync(lock, '');
    openGate();
    await tmux.shows(/^RESULT 42\nbrings changes back from tower/).finally(() => rmSync(lock));
    expect((await rowsAtEnd(tmux)).slice(0, 2)).toEqual(['RESULT 42', RAN]);
  });

  it('a line of progress leaves no trace between what a script has printed before and the output', async () => {
    await shell(`mw run --on tower --lock turn --background -- ./pass-gate`);
    const tmux = await begin(`printf 'Building: '; mw run --on tower --lock turn -- echo built`);
    await tmux.shows(/^Building: *\nwaits /).finally(openGate);
    expect(await rowsAtEnd(tmux)).toEqual(['Building:', 'built', RAN]);
  });

  it.each(['', '| cat'])(
    'a line of progress of `map --bar %s` takes nothing from items without a newline',
    async (pipe) => {
      const tmux = await begin(
        `mw map --bar --on tower -- 'test {} = a || ./pass-gate; printf {}' ::: a b ${pipe}`,
      );
      await tmux.shows(/^a *\n\[#+ +\] 50%/).finally(openGate);
      const rows = await rowsAtEnd(tmux);
      expect(rows[0]).toBe('a');
      expect(rows.join('\n')).not.toContain('50%');
      // The reader of a pipe may show the last item after the last line of progress.
      expect(rows).toEqual(
        expect.arrayContaining([pipe === '' ? 'b' : expect.stringMatching(/(?:^b|b$)/)]),
      );
    },
  );
});

describe("meshwork's lines begin on a row of their own", () => {
  it("after output through a pipe, meshwork's line adds a row only if that output has reached the terminal", async () => {
    const run = `mw run --on tower -- 'printf abc; ./pass-gate'`;
    const tmux = await begin(`${run} | cat; ${run} | cat >/dev/null`);
    await tmux.shows(/^abc/).finally(openGate);
    expect(await rowsAtEnd(tmux)).toEqual(['abc', RAN, RAN]);
  });

  it("meshwork's lines begin on a row of their own as tags of map", async () => {
    expect(await rowsOf(`mw map --tag --on tower -- 'printf out{}' ::: 1 2`)).toEqual([
      '1       out1',
      '2       out2',
    ]);
  });

  it("meshwork's lines begin on a row of their own behind a shim", async () => {
    const rows = await rowsOf('(eval "$(mw shims bash)"; make)');
    expect(rows).toEqual(['made', expect.stringMatching(/^ran (?:here|on tower) in /)]);
  });

  it.each(['', '--no-tty'])(
    "meshwork's lines begin on a row of their own in a run with --split %s, also if the command prints after its suite",
    async (flag) => {
      const rows = await rowsOf(
        `mw run --split ${flag} -- 'printf before; sh unit.sh; printf after; sleep 0.2'`,
      );
      expect(rows.join('\n')).toMatch(/^before/);
      expect(
        rows.filter((row) => row.includes('meshwork:') && !row.startsWith('meshwork:')),
      ).toEqual([]);
      expect(rows.join('\n')).toMatch(/after\nmeshwork: /);
    },
  );

  it.each([
    ['attach --from-start', /^meshwork: attached [^]*\nabc\nmeshwork: .*cancelled/],
    ['logs -f', /abc$/],
  ])("meshwork's lines begin on a row of their own after `%s`", async (words, screen) => {
    const { stdout } = await shell(`mw run --on tower --background -- 'printf abc; ./pass-gate'`);
    const job = stdout.toString().trim();
    const tmux = await begin(`mw ${words} ${job}`);
    await tmux.shows(/^abc/m).finally(() => shell(`mw cancel ${job}`));
    expect((await rowsAtEnd(tmux)).join('\n')).toMatch(screen);
  });
});

it('without a terminal the output stays exact', async () => {
  const quiet = await shell(String.raw`mw run --on tower -- 'printf "out\r"; printf err >&2'`);
  expect({ stdout: quiet.stdout.toString(), stderr: quiet.stderr.toString() }).toEqual({
    stdout: 'out\r',
    stderr: 'err',
  });
});

it('without a terminal, a line of meshwork ends an unfinished one only if both go to one place', async () => {
  const leaves = `mw run --on tower -- 'sleep 600 & printf out'`;
  const apart = await shell(leaves);
  expect({ stdout: apart.stdout.toString(), stderr: apart.stderr.toString() }).toEqual({
    stdout: 'out',
    stderr: expect.stringMatching(/^meshwork: 1 process/),
  });
  expect((await shell(`${leaves} 2>&1`)).stdout.toString()).toMatch(/^out\nmeshwork: 1 process/);
});

describe('the summary of a split run without a terminal', () => {
  // The command writes to one stream alone, since two pipes may be read in either order.
  it.each(['printf after', 'printf after >&2'])(
    'the summary of a split run without a terminal begins a line of its own after `%s`',
    async (after) => {
      const { stdout } = await shell(`mw run --split -- '${after}' 2>&1`);
      expect(stdout.toString()).toMatch(/after\nmeshwork: .*\n$/);
      expect(stdout.toString()).not.toMatch(/.meshwork: /);
    },
  );

  it('the summary of a split run without a terminal begins a line of its own after the last unit', async () => {
    const { stdout } = await shell('mw run --split -- sh unit.sh 2>&1');
    // The heading of a part takes the other pipe, so it may arrive after the part's output.
    expect(stdout.toString()).toMatch(
      /unit [ab]\n(?:meshwork: 1 unit on \w+:\n+)*meshwork: 2 units .*\n$/,
    );
  });

  it('the summary of a split run without a terminal begins a line of its own in the log of a job in the background', async () => {
    const { stdout } = await shell(
      `mw logs -f $(mw run --split --background -- 'printf after >&2') 2>&1`,
    );
    expect(stdout.toString()).toMatch(/after\nmeshwork: /);
  });
});

it.each(['printf before', 'printf before >&2'])(
  'without a terminal, the first line about a split call is not joined to `%s`',
  async (before) => {
    // Only a test runner that the PATH finds is caught in the midst of a line.
    const root = mesh.folder('own-runner');
    writeTree(root, {
      '.meshwork.toml': '[split]\nlist = "echo a; echo b"\nrun = "own-tests {}"\n',
    });
    writeScript(join(mesh.folder('bin'), 'own-tests'), 'echo "unit $1"');
    const { stdout } = await shell(`cd ${root}; mw run --split -- '${before}; own-tests' 2>&1`);
    expect(stdout.toString()).toMatch(/^before\nmeshwork: the units are listed by /);
  },
);
