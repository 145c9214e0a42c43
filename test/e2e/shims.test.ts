import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { cleanEnv, CLI, type RunOptions, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { jobsAt } from '../fixtures/side-steps.ts';

/**
 * `meshwork shims` in real shells. `desk` has no slots, so whatever becomes a job runs on `tower`.
 */
let mesh: TestMesh;
let project: string;
/** What `meshwork shims bash` prints in the project, with the usual environment. */
let usualStart: string;
const SHELLS = ['bash', 'zsh', 'fish'] as const;
type Shell = (typeof SHELLS)[number];
const has = (shell: string): boolean => toolFolder(shell) !== null;

/** Says where it runs: a job has the MESHWORK_HOME of its node. */
const WHERE =
  '#!/bin/sh\nif [ "$MESHWORK_JOB_ID" ]; then echo "$1 on ${MESHWORK_HOME##*/}"; else echo "$1 in place"; fi\n';
const FILES: Readonly<Record<string, string>> = {
  '.meshwork.toml': '',
  where: WHERE,
  gradlew: WHERE,
  'scripts/test': WHERE,
  '.venv/bin/pytest': WHERE,
  'bin/rails': WHERE,
  'vendor/bin/phpunit': WHERE,
  'package.json': JSON.stringify({
    scripts: { build: './gradlew build', test: '.venv/bin/pytest test$FOO' },
  }),
  'sub/Makefile': 'all:\n\t@../where sub\n',
  Makefile: `all:\n\t@./where all
test:\n\t@./where test | tee made.txt
test-fails:\n\t@./where fails; exit 3
test-reads:\n\t@./where "$$(cat)"
test-marks:\n\t@./where marks >mark.txt; echo done
test-endless:\n\t@while ./where endless; do sleep 0.05; done; exit 3
logs:\n\t@./where all >&3
test-nested:\n\t@npm -s test
starts:\n\t@bash -c 'eval "$$("${process.execPath}" "${CLI}" shims bash)"; ./where "$$PATH"; make -s'
test-path:\n\t@./where "$$PATH"
test-mixes:\n\t@for n in 1 2 3 4; do echo out; echo error >&2; done; ./where mixes
test-lasts:\n\t@./where lasts; until [ -e go ]; do sleep 0.1; done; echo ended
# GNU make exits with 2, and not by the signal, if its child dies at the moment when the signal comes.
test-waits:\n\t@trap 'sleep 1; exit 130' INT; ./where waits; while :; do sleep 0.1; done
`,
};

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], { upFlags: { desk: ['--slots', '0'] } });
  project = mesh.folder('app');
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text, { mode: 0o755 });
  }
  writeFileSync(
    join(mesh.folder('bin'), 'meshwork'),
    `#!/bin/sh\nexec '${process.execPath}' '${CLI}' "$@"\n`,
    {
      mode: 0o755,
    },
  );
  usualStart = await mesh
    .node('desk')
    .must(['shims', 'bash'], { cwd: project, env: environment() });
  // fish makes its folders in HOME at its first start, and complains if another fish does so at the
  // same moment.
  if (has('fish')) await startProgram('fish', ['-c', 'true'], { env: environment() }).done;
});
afterAll(() => mesh.stop());

const environment = (more: RunOptions['env'] = {}): NonNullable<RunOptions['env']> => ({
  MESHWORK_HOME: mesh.node('desk').home,
  PATH: [
    mesh.folder('bin'),
    cleanEnv()['PATH'],
    ...SHELLS.flatMap((shell) => toolFolder(shell) ?? []),
  ].join(':'),
  ...more,
});
const startLine = (shell: Shell): string =>
  shell === 'fish' ? 'meshwork shims fish | source' : `eval "$(meshwork shims ${shell})"`;

/**
 * Runs a line in a shell that has the shims. To save a process, the shell asks meshwork for them
 * only if it is named, or has other variables.
 */
async function typed(line: string, options: RunOptions = {}, shell?: Shell) {
  const isUsual = shell === undefined && options.env === undefined;
  const all = { cwd: project, ...options, env: environment(options.env) };
  const { code, stdout, stderr } = await startProgram(
    shell ?? 'bash',
    ['-c', `${isUsual ? usualStart : startLine(shell ?? 'bash')}\n${line}`],
    all,
  ).done;
  return { code, out: stdout.toString(), said: stderr.toString() };
}

const jobCount = async (): Promise<number> => (await jobsAt(mesh.node('desk'), true)).length;

describe.concurrent.each(SHELLS)('in %s', (shell) => {
  it.skipIf(!has(shell))(
    'heavy commands run on the other node, with their input and exit code',
    async () => {
      const callsByPath = [
        { line: './gradlew build', prints: 'build' },
        { line: '.venv/bin/pytest -q', prints: '-q' },
        { line: 'bin/rails test:models', prints: 'test:models' },
        { line: 'vendor/bin/phpunit -v', prints: '-v' },
        { line: 'scripts/test unit', prints: 'unit' },
        { line: 'bash scripts/test slow', prints: 'slow' },
      ];
      const calls = [
        ...(shell === 'fish' ? [] : callsByPath),
        { line: 'FOO=1 npm -s test', prints: 'test1' },
        { line: 'bash -lc make', prints: 'all' },
        { line: 'echo typed | make test-reads', prints: 'typed' },
        { line: 'make test-fails', prints: 'fails' },
      ];
      const codeOfFailedMake = 2;
      expect(await typed(calls.map(({ line }) => line).join('\n'), {}, shell)).toMatchObject({
        code: codeOfFailedMake,
        out: calls.map(({ prints }) => `${prints} on tower\n`).join(''),
      });
    },
  );

  it.skipIf(!has(shell))(
    'the folder of the shims is first in the PATH, and only once, if the line for it is repeated',
    async () => {
      const { out, said } = await typed(`${startLine(shell)}\nprintenv PATH`, {}, shell);
      expect(out).toMatch(/^[^:]*\/shims\/[^:]*:/);
      expect(out.match(/meshwork-shims-/g)).toHaveLength(1);
      expect(said).toBe('');
    },
  );

  it.skipIf(!has(shell))('neither git nor a missing program, bazelisk, gets a shim', async () => {
    const { out, said } = await typed(`${startLine(shell)}\ncommand -v bazelisk git`, {}, shell);
    expect(out).not.toMatch(/meshwork-shims-|bazelisk/);
    expect(said).toBe('');
  });
});

describe('a heavy command', () => {
  it.each([
    ['cd sub && make 2>&1 | tail -5', 'sub on tower\n'],
    ['npm -s run build && npm -s test', 'build on tower\ntest on tower\n'],
    [
      '! make test-fails && for i in 1 2; do make; done',
      'fails on tower\nall on tower\nall on tower\n',
    ],
    ['make & wait', 'all on tower\n'],
    ['$(readlink -f $(which make)) all', 'all on tower\n'],
    ['timeout 60 make && timeout 60 ./gradlew build', 'all on tower\nbuild on tower\n'],
  ])('a heavy command behind a shim runs there in `%s`', async (line, out) => {
    expect(await typed(line)).toMatchObject({ code: 0, out: expect.stringContaining(out) });
  });

  it('a heavy command behind a shim leaves its files here', async () => {
    expect((await typed('make test > log.txt')).code).toBe(0);
    for (const name of ['log.txt', 'made.txt'])
      expect(readFileSync(join(project, name), 'utf8')).toBe('test on tower\n');
  });

  it.each([
    'make test-nested',
    "meshwork run --auto -- 'make test-nested'",
    'meshwork run -- make starts',
  ])('a heavy command behind a shim is one job in `%s`', async (line) => {
    const before = await jobCount();
    const { out } = await typed(line);
    expect(out).toMatch(/ on tower\n$/);
    expect(out).not.toContain('meshwork-shims');
    expect(await jobCount()).toBe(before + 1);
  });

  it('a heavy command behind a shim has no shims in its PATH', async () => {
    const { out } = await typed(
      "make test-path; meshwork run --env PATH -- make test-path; meshwork run --auto -- 'echo $PATH'",
    );
    expect(out.match(/\/bin.*\n/g)).toHaveLength(3);
    expect(out).not.toContain('meshwork-shims');
  });

  it.skipIf(process.platform !== 'linux')(
    'a heavy command behind a shim leaves the lines of a loop to the loop',
    async () => {
      const loop = 'while read -r goal; do make $goal; done';
      const { out } = await typed(
        `printf 'all\\nall\\n' | tee ../goals | ${loop}; ${loop} < ../goals`,
      );
      expect(out.match(/^all /gm)).toHaveLength(4);
    },
  );

  it.skipIf(process.platform !== 'linux')(
    'a heavy command behind a shim leaves a loop the lines that come while it runs, too',
    async () => {
      const goals = 'echo all; until [ -s ../first ]; do sleep 0.05; done; echo all';
      const loop = 'while read -r goal; do make $goal >> ../first; echo $goal; done';
      expect((await typed(`{ ${goals}; } | ${loop}`)).out).toBe('all\nall\n');
      // Whether a job takes the late line is a matter of chance, so there must be no job before it
      // has come.
      expect(readFileSync(join(project, '../first'), 'utf8').split('\n')[0]).not.toContain('tower');
    },
  );

  it.each([
    { way: 'a shim', line: 'make test-mixes 2>&1 | cat' },
    { way: 'run --auto', line: 'meshwork run --auto -- make test-mixes 2>&1 | cat' },
    {
      way: 'run --on',
      line: 'meshwork run --on tower -- make test-mixes >../both 2>&1; cat ../both',
    },
  ])(
    'a command keeps the order of its two outputs where they are one, by $way',
    async ({ line }) => {
      expect((await typed(line)).out).toMatch(
        /^(?:out\nerror\n){4}mixes on tower\n(?:meshwork: ran on tower\n)?$/,
      );
    },
  );

  it('the log of a command keeps its two outputs apart if both go to /dev/null', async () => {
    const line =
      'meshwork run -- make test-mixes >/dev/null 2>&1; meshwork logs --stream stderr 2>&1';
    expect((await typed(line)).out).toBe('error\n'.repeat(4));
  });

  it.each(['make', 'meshwork run --auto -- make'])(
    'a heavy command does not succeed if its reader has gone, and its files come home: %s',
    async (make) => {
      const line = `{ until [ -e ../gone ]; do sleep 0.05; done; ${make} test-marks; } | { exec <&-; touch ../gone; }`;
      const { out } = await typed(`rm -f ../gone mark.txt; ${line}; echo "\${PIPESTATUS[0]}"`);
      expect(out).toBe('141\n');
      expect(readFileSync(join(project, 'mark.txt'), 'utf8')).toBe('marks on tower\n');
    },
  );

  it('a heavy command behind a shim fails at its next write once its reader has gone', async () => {
    const { out } = await typed('make test-endless | head -1; echo "${PIPESTATUS[0]}"');
    expect(out).toBe('endless on tower\n2\n');
  });

  it('a heavy command behind a shim outlasts a hangup under nohup', async () => {
    const hangUp = 'until [ -s ../log ]; do sleep 0.1; done; kill -HUP $!; touch go';
    const { out } = await typed(
      `nohup make test-lasts >../log & ${hangUp}; wait $!; echo $?; cat ../log; rm go`,
    );
    expect(out).toBe('0\nlasts on tower\nended\n');
  });

  it.each(SHELLS.filter(has))(
    'a heavy command behind a shim ends by Ctrl-C in %s, and so does its loop',
    async (shell) => {
      const loop =
        shell === 'fish'
          ? 'for goal in test-waits all; make $goal; end'
          : 'for goal in test-waits all; do make $goal; done';
      const words = { bash: 'bash --norc', zsh: 'zsh -f', fish: 'fish -N' }[shell];
      const env = environment({ TERM: 'dumb' });
      const { child, done, stdoutSoFar } = startProgram('script', ['-qec', words, '/dev/null'], {
        cwd: project,
        env,
        input: 'pipe',
      });
      child.stdin?.write(`${startLine(shell)}; ${loop}\n`);
      await until('it runs', () => stdoutSoFar().includes('waits on tower'));
      child.stdin?.write('\u0003');
      await until('it has ended', () => stdoutSoFar().includes('SIGINT on tower'));
      child.stdin?.write('exit\n');
      expect((await done).stdout.toString()).not.toContain('all on tower');
    },
  );
});

describe('the real program runs at once', () => {
  const IN_PLACE = { code: 0, out: 'all in place\n', said: '' };

  it.each(['MESHWORK', 'SANDBOX_RUNTIME', 'CODEX_SANDBOX', 'CODEX_SANDBOX_NETWORK_DISABLED'])(
    'a shim runs the real program at once with %s',
    async (name) => {
      expect(await typed('make', { env: { [name]: 'off' } })).toEqual(IN_PLACE);
    },
  );

  it('a shim runs the real program at once if it is given a further open file', async () => {
    expect(await typed('make logs 3>../third && cat ../third')).toEqual(IN_PLACE);
  });

  it('a shim runs the real program at once if its caller ignores a signal that would end a job', async () => {
    expect(await typed("trap '' TERM; make")).toEqual(IN_PLACE);
  });

  it('a shim runs the real program at once without a daemon', async () => {
    expect(
      await typed('make', { env: { MESHWORK_HOME: join(mesh.root, "nobody's home") } }),
    ).toEqual(IN_PLACE);
  });

  it('a shim runs the real program at once after the shims were removed', async () => {
    const env = { MESHWORK_HOME: join(mesh.root, 'purged') };
    const ran = await typed(
      'make >/dev/null; rm -r "$MESHWORK_HOME"; make && ./gradlew all >/dev/null',
      { env },
    );
    expect(ran).toEqual(IN_PLACE);
  });

  it('a shim runs the real program at once where nothing can be written beside the shims, as in a sandbox', async () => {
    const probe = join(mesh.node('desk').home, 'shims/writable');
    rmSync(probe, { force: true });
    mkdirSync(probe);
    const ran = await typed('make', {}, 'bash');
    rmSync(probe, { recursive: true });
    expect(ran).toEqual(IN_PLACE);
  });

  it("a shim runs the real program at once through a user's link to a shim, whatever its name", async () => {
    const links = mesh.folder('links');
    const link = `for name in make build; do ln -s "$(command -v make)" ${links}/$name; done`;
    const ran = await typed(`${link}; PATH=${links}:$PATH; make && build >/dev/null`, {
      timeoutMs: 60_000,
    });
    expect(ran).toEqual(IN_PLACE);
  });

  it('a shim runs the real program at once for light calls, which find the program that the PATH has now', async () => {
    const own = mesh.folder('own');
    for (const name of ['npm', 'cargo', 'python3', 'make'])
      writeFileSync(join(own, name), '#!/bin/sh\necho "$PPID"\n', { mode: 0o755 });
    const calls =
      'npm ls; npm install; cargo metadata; python3 -m json.tool; make -n; make --version; echo $$';
    const { out } = await typed(`PATH=${own}:$PATH; ${startLine('bash')}; ${calls}`);
    // Each of the six programs has printed the pid of its parent, and then the shell its own.
    expect(out).toMatch(/^(\d+\n)\1{6}$/);
  });
});

describe('with a blank in MESHWORK_HOME', () => {
  /** The node `desk` by another path. */
  function withBlank(name: string): Record<string, string> {
    const home = join(mesh.folder(name), 'Application Support');
    symlinkSync(mesh.node('desk').home, home);
    return { HOME: mesh.folder(name), MESHWORK_HOME: home };
  }

  it("a shim's path needs no quotes although MESHWORK_HOME has a blank", async () => {
    const ran = await typed('$(which make) && $(readlink -f $(which make))', {
      env: withBlank('mac'),
    });
    expect(ran).toMatchObject({ code: 0, out: 'all on tower\n'.repeat(2) });
  });
});

it('the shim of node leaves the shims to agents and scripts that node starts', async () => {
  expect((await typed('node -p process.env.PATH')).out).toMatch(/^[^:]*meshwork-shims-/);
});

describe.skipIf(process.platform !== 'linux')(
  "the real program gets the caller's environment",
  () => {
    const ODD = { 'a.b': '1', 'INPUT_MY-NAME': 'two\nlines' };
    const FUNCTIONS = 'greet() { echo hello; }; true() { echo shadowed; }; export -f greet true';

    it.each([
      ['in a light call', FUNCTIONS, 'npm ls'],
      ['in a call that the daemon leaves here', FUNCTIONS, 'npm --silent login'],
      [
        'with options and a start file of bash',
        'set -eu; export SHELLOPTS BASHOPTS BASH_ENV=$OWN/start',
        'npm ls',
      ],
    ])(
      "the real program behind a shim gets the caller's environment: %s",
      async (_, before, call) => {
        const own = mesh.folder('teller');
        writeFileSync(join(own, 'start'), 'echo started\n');
        writeFileSync(
          join(own, 'npm'),
          `#!/usr/bin/env -S '${process.execPath}'\nconsole.log(JSON.stringify(process.env))`,
          { mode: 0o755 },
        );
        const line = `PATH=$OWN:$PATH; ${startLine('bash')}; ${before}; $OWN/${call}; ${call}; :`;
        const { out, said } = await typed(line, { env: { ...ODD, OWN: own } });
        const [direct, shimmed] = out
          .split('\n', 2)
          .map((text) => ({ ...JSON.parse(text), PATH: '', _: '' }));
        expect(direct).toMatchObject(ODD);
        expect(shimmed).toEqual(direct);
        expect(said).toBe('');
      },
    );
  },
);

describe('the line for a start file', () => {
  it.skipIf(!has('dash'))(
    'the line for a start file puts the shims first in dash, too',
    async () => {
      const line = `set -eu; ${startLine('bash')}; make`;
      const ran = await startProgram('dash', ['-c', line], { cwd: project, env: environment() })
        .done;
      expect(ran.stdout.toString()).toBe('all on tower\n');
      expect(ran.stderr.toString()).toBe('meshwork: ran on tower\n');
    },
  );

  it('the line for a start file leaves a shell without a PATH as it is', async () => {
    const line = `set -eu; unset PATH; eval "$(${mesh.folder('bin')}/meshwork shims bash)"; echo "\${PATH-none}"`;
    expect(await typed(line)).toEqual({ code: 0, out: 'none\n', said: '' });
  });
});

it('a program whose folder was put before the shims runs in place until the line for a start file is repeated', async () => {
  const { out } = await typed(
    `PATH=$PWD/.venv/bin:$PATH; pytest -q; ${startLine('bash')}; pytest -q`,
  );
  expect(out).toBe('-q in place\n-q on tower\n');
});

describe.each(SHELLS)('in %s', (shell) => {
  const hasVenv = spawnSync('python3', ['-c', 'import venv']).status === 0;

  it.skipIf(!has(shell) || !hasVenv)(
    'a virtual environment of Python that is activated later comes behind the shims',
    async () => {
      const venv = mesh.folder(`venv-${shell}`);
      spawnSync('python3', ['-m', 'venv', '--without-pip', venv]);
      writeFileSync(join(venv, 'bin/tox'), '#!/bin/sh\necho its own\n', { mode: 0o755 });
      const activate = `source ${venv}/bin/activate${shell === 'fish' ? '.fish' : ''}`;
      const ran = await typed(
        `${activate}; command -v tox; tox --version; deactivate; printenv PATH`,
        {},
        shell,
      );
      expect(ran).toMatchObject({
        said: '',
        out: expect.stringMatching(/^.*meshwork-shims-\w+\/tox\nits own\n/),
      });
      expect(ran.out).not.toContain(venv);
    },
  );
});

describe('a wrapper that leads back to a shim', () => {
  const next =
    'IFS=:; for at in $PATH; do [ -x $at/node ] && [ $at/node != $0 ] && exec $at/node "$@"; done';
  const made = 'wrapped\nall in place\n';

  it.each([
    { how: 'has its path in its text', name: 'make', text: 'exec SHIM "$@"', out: made },
    { how: 'has its path in a variable', name: 'make', text: '"$SAVED" "$@"', out: made },
    {
      how: 'reads its path from a file',
      name: 'make',
      text: 'exec $(cat $0.path) "$@"',
      out: `wrapped\n(?:wrapped\n)?all in place\n`,
    },
    { how: 'runs the next node in the PATH', name: 'node', text: next, out: 'wrapped\n2\n' },
  ])(
    'a wrapper that leads back to a shim does not loop if it $how',
    async ({ how, name, text, out }) => {
      const file = join(mesh.folder(how.replaceAll(' ', '-')), name);
      writeFileSync(file, `#!/bin/sh\necho wrapped\n${text}\n`, { mode: 0o755 });
      const save = `export SAVED=$(command -v ${name}); echo $SAVED >${file}.path; perl -pi -e "s|SHIM|$SAVED|" ${file}`;
      const call = `MESHWORK=off ${name === 'make' ? 'make' : 'node -p 1+1'}`;
      // First the wrapper stands before the shims, then behind them.
      const ran = await typed(
        `${save}; PATH=${dirname(file)}:$PATH; ${call}; ${startLine('bash')}; ${call}`,
      );
      expect(ran).toEqual({ code: 0, out: expect.stringMatching(`^(?:${out}){2}$`), said: '' });
    },
  );

  it('a wrapper that leads back to a shim runs once, and its heavy call is a job', async () => {
    const file = join(mesh.folder('wrapper'), 'make');
    const write = `printf '#!/bin/sh\\necho wrapped; exec %s "$@"' $(command -v make) >${file}; chmod +x ${file}`;
    expect((await typed(`${write}; PATH=${dirname(file)}:$PATH; make`)).out).toBe(
      'wrapped\nall on tower\n',
    );
  });
});

it('a shim leaves `which node` to nvm, which tells the current version by it', async () => {
  const { out } = await typed('which node; which npm', { env: { NVM_DIR: mesh.folder('nvm') } });
  expect(out.match(/meshwork-shims-.*/g)).toEqual([expect.stringMatching(/\/npm$/)]);
});

describe.each(['bash', 'zsh'] as const)('in %s, with a stand-in for nvm', (shell) => {
  /** As the real one does, it changes the PATH, calls `\hash -r`, and only then sets NVM_BIN. */
  const NVM = String.raw`nvm() {
    export PATH="$NVM_DIR/versions/node/$2/bin:$PATH"; \hash -r
    export NVM_BIN="$NVM_DIR/versions/node/$2/bin"; echo "Now using $2"; return 3
  }`;

  /** Defines nvm, whose version v1 has a `node` and a `jest` of its own. */
  function loadNvm(): string {
    const folder = mesh.folder(`nvm-${shell}`);
    const bin = join(folder, 'versions/node/v1/bin');
    mkdirSync(bin, { recursive: true });
    for (const name of ['node', 'jest'])
      writeFileSync(join(bin, name), '#!/bin/sh\necho its own\n', { mode: 0o755 });
    return `NVM_DIR='${folder}'; ${NVM}`;
  }

  it.skipIf(!has(shell)).each(['before', 'after'])(
    'the shims come first again after `nvm use`, if nvm was loaded %s them',
    async (order) => {
      const start = order === 'before' ? startLine(shell) : '';
      const line = `${loadNvm()}\n${start}\nnvm use v1 >/dev/null; command -v jest; jest --version`;
      expect((await typed(line, {}, shell)).out).toMatch(/^.*meshwork-shims-\w+\/jest\nits own\n$/);
    },
  );

  it.skipIf(!has(shell))('`nvm use` keeps its output, its exit code and its `node`', async () => {
    expect(await typed(`${loadNvm()}\nnvm use v1; echo $?; which node`, {}, shell)).toMatchObject({
      out: expect.stringMatching(/^Now using v1\n3\n.*\/v1\/bin\/node\n$/),
      said: '',
    });
  });

  it.skipIf(!has(shell))('`nvm use` says nothing of a removed meshwork', async () => {
    const start = usualStart.replaceAll(CLI, '/removed/cli.js');
    const line = `${start}\n${loadNvm()}\nnvm use v1`;
    const { stderr } = await startProgram(shell, ['-c', line], { env: environment() }).done;
    expect(stderr.toString()).toBe('');
  });
});

describe.skipIf(lacks('direnv'))('with direnv', () => {
  /** Runs a line in a project whose `.envrc` is allowed, and changes the PATH. */
  function typedWithEnvrc(line: string) {
    const cwd = mesh.folder('with-envrc');
    writeFileSync(join(cwd, '.envrc'), 'export MODE=dev\nPATH_add bin\n');
    const env = { XDG_DATA_HOME: mesh.folder('direnv'), XDG_CONFIG_HOME: mesh.folder('direnv') };
    return typed(`direnv allow; ${line}`, { cwd, env });
  }

  it('the shims stay first in the PATH after `direnv export`', async () => {
    const { out } = await typedWithEnvrc(
      'eval "$(direnv export bash)"; echo $MODE; command -v make',
    );
    expect(out).toMatch(/^dev\n.*meshwork-shims-\w+\/make\n$/);
  });

  it('a named node runs `direnv exec`, and says what it may lack there', async () => {
    const line = `meshwork run --on tower -- bash -c 'direnv exec "$PWD" ./where it'`;
    expect(await typed(line)).toMatchObject({
      out: 'it on tower\n',
      said: expect.stringContaining('`direnv allow` gave on this machine: on tower'),
    });
  });

  it('what `direnv exec` starts in place meets no shim', async () => {
    const { out } = await typedWithEnvrc('direnv exec . printenv MODE PATH');
    expect(out).toMatch(/^dev\n(?!.*meshwork-shims-).+\n$/);
  });
});

it('a shim leaves exported functions to what timeout starts', async () => {
  expect(
    (await typed('greet() { echo hello; }; export -f greet; timeout 60 bash -c greet')).out,
  ).toBe('hello\n');
});
