import { createHash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { readInstall } from '../../../../src/sync/packages/read-install.ts';
import { isJobId, type JobId, makeJobId, type NodeId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import type { AuditEntry } from '../../../../src/mesh/audit/audit-log.ts';
import { DependencyInstaller } from '../../../../src/sync/executor/dependency-installer.ts';
import type { PrepareRequest } from '../../../../src/sync/executor/prepare-request.ts';
import type { DetectedFacts } from '../../../../src/platform/machine/machine-interface.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import type { SiblingTree } from '../../../../src/sync/thread/executor-interface.ts';
import type { PrepareStep } from '../../../../src/protocol/sync/tree-session.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { BASE_ENV, makeRig, type Rig } from '../../processes/runner/rig.ts';
import { until } from '../../../fixtures/until.ts';

const folder = temporaryFolders();

/** Counts its runs in a file beside the project and makes node_modules. */
const NPM = `#!/bin/sh
echo "$PWD $*" >> "$LOG"
env > "$LOG.env"
echo one; printf '\\033[32mtwo\\033[0m\\n' >&2
[ "$FAIL" ] && exit "$FAIL"
[ "$HANG" ] && { echo hanging; sleep 1000 & echo $$ $! > "$LOG.new"; mv "$LOG.new" "$LOG.pids"; wait; }
mkdir -p node_modules && cat package-lock.json > node_modules/.locked
exit 0
`;

const STEP: PrepareStep = {
  folder: '',
  run: 'npm ci',
  tool: 'npm',
  inputs: ['package-lock.json', 'package.json'],
  makes: ['node_modules'],
};

let rig: Rig;
beforeAll(async () => {
  rig = await makeRig();
});
afterAll(() => rig.close());

let tree: string;
let bin: string;
let log: string;
let facts: DetectedFacts;
let note: string | null;
let siblings: readonly SiblingTree[];
let audited: AuditEntry[];
let hasTool: boolean;
let whenProbed: () => Promise<void>;
/** The running steps of the last call of `run`. */
let running: ReadonlySet<string>;

beforeEach(() => {
  tree = folder();
  bin = folder();
  log = join(folder(), 'log');
  tool('npm', NPM);
  put('package-lock.json', 'first');
  facts = {
    os: 'linux',
    arch: 'x64',
    cores: 1,
    memory_bytes: 1,
    tools: { npm: '10.0.0', node: '20.0.0' },
    labels: {},
    gpus: [],
    on_battery: false,
    overridden: false,
  };
  note = null;
  siblings = [];
  audited = [];
  hasTool = true;
  whenProbed = () => Promise.resolve();
});

function tool(name: string, text: string): void {
  writeFileSync(join(bin, name), text);
  chmodSync(join(bin, name), 0o755);
}

function put(path: string, text: string): void {
  mkdirSync(dirname(join(tree, path)), { recursive: true });
  writeFileSync(join(tree, path), text);
}

const runs = (): string[] => (existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : []);

/** The job id that marks the processes of the step that has run last. */
function cookieOfStep(): JobId {
  const cookie = /^MESHWORK_JOB_ID=(.*)$/m.exec(readFileSync(`${log}.env`, 'utf8'))?.[1] ?? '';
  if (!isJobId(cookie)) throw new Error(`the step ran with "${cookie}", which is no job id`);
  return cookie;
}

type Asked = Partial<
  Pick<PrepareRequest, 'signal' | 'onProgress'> &
    Pick<PrepareRequest['wish'], 'env' | 'builds'> & { deny: string[] }
>;

/** Each call has a preparer of its own, as after a restart of the daemon. */
function run(steps: readonly PrepareStep[] = [STEP], asked: Asked = {}) {
  const {
    env = {},
    builds,
    deny = [],
    signal = new AbortController().signal,
    onProgress = () => undefined,
  } = asked;
  const loginEnv = {
    ...BASE_ENV,
    PATH: `${bin}:${BASE_ENV['PATH']}`,
    LOG: log,
    NODE_ENV: 'production',
  };
  const preparer = new DependencyInstaller({
    runner: () => rig.runner,
    files: {
      digest: (_, paths) =>
        Promise.resolve(
          paths.map((path) =>
            existsSync(join(tree, path))
              ? createHash('sha256')
                  .update(readFileSync(join(tree, path)))
                  .digest('hex')
              : null,
          ),
        ),
      readInstall,
      beforeInstall: () => Promise.resolve(null),
      afterInstall: () => Promise.resolve(null),
      readNote: () => Promise.resolve(note),
      writeNote: (_, text) => {
        note = text;
        return Promise.resolve();
      },
      siblings: () => Promise.resolve(siblings),
    },
    probe: {
      facts: () => facts,
      whenProbed: () => whenProbed(),
      hasTool: () => Promise.resolve(hasTool),
    },
    exec: { mode: 'shell', allow: [], deny, env_allow: ['*'], timeout_max_s: 0 },
    login: { env: loginEnv, home: tree, user: 'me', warning: null },
    user: null,
    audit: { append: (entry) => audited.push(entry), close: () => undefined },
    log: silentLogger,
  });
  running = preparer.running;
  return preparer.prepare({
    by: 'origin' as NodeId,
    wish: { job: makeJobId(1, new Uint8Array(16)), prepare: [...steps], builds, env, umask: 0o022 },
    openedTree: { id: 'w', tree },
    place: { root: tree, enter: (command) => command },
    signal,
    onProgress: (line) => line === '' || onProgress(line),
  });
}

async function failure(...args: Parameters<typeof run>) {
  const result = await run(...args);
  if (result.ok) throw new Error('it went well');
  return result.error;
}

describe('a step', () => {
  it('a step of an install is run once, and not again while nothing changed', async () => {
    const first = await run();
    expect(first).toMatchObject({ ok: true });
    expect(first.ok && first.value.notices).toEqual([
      expect.stringMatching(/^prepared there: `npm ci` \(\d/),
    ]);
    expect(runs()).toEqual([`${tree} ci`]);
    const second = await run();
    expect(second).toMatchObject({ ok: true, value: { notices: [] } });
    expect(runs()).toHaveLength(1);
  });

  const envOfStep = (): string[] => readFileSync(`${log}.env`, 'utf8').split('\n');

  it('a step of an install runs in the environment of the job', async () => {
    await run([STEP], { env: { HOUSE: 'x' } });
    expect(envOfStep()).toEqual(expect.arrayContaining(['HOUSE=x', 'CI=true', `PWD=${tree}`]));
  });

  it('mise trusts the project during an install', async () => {
    await run();
    expect(envOfStep()).toContain(`MISE_TRUSTED_CONFIG_PATHS=${tree}`);
  });

  it('a node that restricts commands does not make mise trust the project', async () => {
    await run([STEP], { deny: ['rm'] });
    expect(envOfStep().filter((line) => line.startsWith('MISE_TRUSTED'))).toEqual([]);
  });

  it('a step of an install runs without NODE_ENV, which would make it install other packages', async () => {
    await run();
    expect(envOfStep().filter((line) => line.startsWith('NODE_ENV='))).toEqual([]);
  });

  it('a step of an install is written to the audit log under a job id of its own', async () => {
    await run();
    const cookie = cookieOfStep();
    expect(audited).toEqual([
      {
        event: 'start',
        job: cookie,
        attempt: 1,
        by: 'origin',
        command: 'npm ci',
        cwd: tree,
        user: 'me',
      },
      expect.objectContaining({ event: 'end', job: cookie, outcome: '{"kind":"exited","code":0}' }),
    ]);
  });

  it.runIf(thorough).each<[string, () => void]>([
    ['its lockfile is another', () => put('package-lock.json', 'second')],
    ['an input appears', () => put('package.json', '{}')],
    ['an input is gone', () => rmSync(join(tree, 'package-lock.json'))],
    ['what it makes is gone', () => rmSync(join(tree, 'node_modules'), { recursive: true })],
    ['the platform is another', () => (facts = { ...facts, arch: 'arm64' })],
    ['the tool is another', () => (facts = { ...facts, tools: { ...facts.tools, npm: '11.0.0' } })],
    [
      'what the tool runs on is another',
      () => (facts = { ...facts, tools: { ...facts.tools, node: '22.0.0' } }),
    ],
    ['the note is damaged', () => (note = '{"v":1,"entries":[{}]}')],
    ['the note is of another form', () => (note = '{"v":2}')],
    ['the note is torn', () => (note = '{"v":1,"ent')],
  ])('a step of an install is run again where %s', async (_, change) => {
    await run();
    change();
    expect(await run()).toMatchObject({ ok: true });
    expect(runs()).toHaveLength(2);
    await run();
    expect(runs()).toHaveLength(2);
  });

  it('a step of an install is not run again for a version that became known only after the node had started', async () => {
    const known = facts;
    facts = { ...facts, tools: { npm: '', node: '' } };
    whenProbed = () => {
      facts = known;
      return Promise.resolve();
    };
    await run();
    facts = known;
    await run();
    expect(runs()).toHaveLength(1);
  });

  it('a step of an install is run again where a tool whose version nobody asks for is another file', async () => {
    facts = { ...facts, tools: {} };
    await run();
    await run();
    expect(runs()).toHaveLength(1);
    tool('npm', `${NPM}# another\n`);
    await run();
    expect(runs()).toHaveLength(2);
  });

  const MAKING_TOO_LITTLE = { ...STEP, makes: ['node_modules', 'packages/a/node_modules'] };

  it('a step of an install that does not make a folder which the origin has says so', async () => {
    const first = await run([MAKING_TOO_LITTLE]);
    expect(first.ok && first.value.notices[1]).toBe(
      '`npm ci` did not make packages/a/node_modules, which this side has',
    );
  });

  it('a step of an install that does not make a folder which the origin has is not run again for that', async () => {
    await run([MAKING_TOO_LITTLE]);
    await run([MAKING_TOO_LITTLE]);
    expect(runs()).toHaveLength(1);
  });

  it('a step of an install of several lines or a long one is reported in short', async () => {
    const lines = ['echo one', `echo ${'x'.repeat(200)}`];
    const first = await run([{ ...STEP, run: ['set -e', ...lines].join('\n'), makes: [] }]);
    expect(first.ok && first.value.notices[0]).toMatch(
      /^prepared there: `echo one; echo x{80,90}…` \(/,
    );
  });

  const IN_FOLDER = {
    ...STEP,
    folder: 'a b',
    inputs: ['a b/package-lock.json'],
    makes: ['a b/node_modules'],
  };

  it('a step of an install runs in its folder, after those before it', async () => {
    put('a b/package-lock.json', 'x');
    expect(await run([STEP, IN_FOLDER])).toMatchObject({ ok: true });
    expect(runs()).toEqual([`${tree} ci`, `${tree}/a b ci`]);
  });

  it('of two steps of an install, only the one whose lockfile has changed is run again', async () => {
    put('a b/package-lock.json', 'x');
    await run([STEP, IN_FOLDER]);

    put('a b/package-lock.json', 'y');
    await run([STEP, IN_FOLDER]);
    expect(runs()).toEqual([`${tree} ci`, `${tree}/a b ci`, `${tree}/a b ci`]);
  });

  it('a step of an install is reported as it begins, so that the origin sees progress between two long silent steps', async () => {
    const quiet = { ...STEP, run: 'sleep 0', tool: '', inputs: [], makes: ['none'] };
    const lines: string[] = [];
    mkdirSync(join(tree, 'b\u001b'));
    const onProgress = (line: string) => lines.push(line);
    expect(await run([quiet, { ...quiet, folder: 'b\u001b' }], { onProgress })).toMatchObject({
      ok: true,
    });
    expect(lines).toEqual(['running `sleep 0`', 'running `sleep 0` in b\\u001b']);
  });
});

describe('another work tree of the repository', () => {
  /** Prepares in a tree, which is then the sibling of the next one. */
  async function prepareSibling(step = STEP): Promise<string> {
    const sibling = tree;
    await run([step]);
    put('node_modules/bin/tool', 'x');
    siblings = [{ tree: sibling, note, isInUse: false }];
    tree = folder();
    note = null;
    put('package-lock.json', 'first');
    return sibling;
  }

  it('another work tree of the repository gives a new one what it has installed', async () => {
    await prepareSibling();
    const copied = await run();
    expect(copied.ok && copied.value.notices).toEqual([
      expect.stringMatching(/^copied there from another work tree: node_modules \(\d/),
    ]);
    expect(readFileSync(join(tree, 'node_modules/bin/tool'), 'utf8')).toBe('x');
    expect(runs()).toHaveLength(1);
  });

  it('an install that was copied from another work tree counts as made here, until it is removed', async () => {
    await prepareSibling();
    await run();
    expect(await run()).toMatchObject({ ok: true, value: { notices: [] } });

    rmSync(join(tree, 'node_modules'), { recursive: true });
    siblings = [];
    await run();
    expect(runs()).toHaveLength(2);
  });

  it.each<[string, (sibling: string) => void]>([
    ['has another lockfile', () => put('package-lock.json', 'second')],
    [
      'has installed something else since',
      (sibling) => writeFileSync(join(sibling, 'package-lock.json'), 'x'),
    ],
    ['is gone', (sibling) => rmSync(sibling, { recursive: true })],
    [
      'is in use, maybe by an installation',
      () => (siblings = siblings.map((one) => ({ ...one, isInUse: true }))),
    ],
    ['has no note', () => (siblings = siblings.map((one) => ({ ...one, note: null })))],
    ['has a damaged note', () => (siblings = siblings.map((one) => ({ ...one, note: '{"v":1' })))],
  ])(
    'another work tree of the repository gives nothing where it %s: the step runs',
    async (_, change) => {
      change(await prepareSibling());
      expect(await run()).toMatchObject({ ok: true });
      expect(runs()).toHaveLength(2);
      expect(existsSync(join(tree, 'node_modules/.locked'))).toBe(true);
      expect(existsSync(join(tree, 'node_modules/bin/tool'))).toBe(false);
    },
  );

  it('another work tree of the repository gives nothing if a command begins there meanwhile', async () => {
    await prepareSibling();
    const onProgress = (): unknown =>
      (siblings = siblings.map((one) => ({ ...one, isInUse: true })));
    expect(await run([STEP], { onProgress })).toMatchObject({ ok: true });
    expect(runs()).toHaveLength(2);
    expect(existsSync(join(tree, 'node_modules/bin/tool'))).toBe(false);
  });

  it('another work tree of the repository leaves no half copy to the next one if it is cancelled', async () => {
    await prepareSibling();
    const half = join(tree, 'node_modules/half');
    writeFileSync(
      join(bin, 'cp'),
      `#!/bin/sh\nmkdir ${tree}/node_modules && echo x > ${half}\nsleep 98765\n`,
    );
    chmodSync(join(bin, 'cp'), 0o755);
    const cancelling = new AbortController();
    const preparing = run([STEP], { signal: cancelling.signal });
    await until('it is copying', () => existsSync(half));
    cancelling.abort();
    expect(await preparing).toMatchObject({ ok: false });
    // As if it had been killed before it had removed its half copy.
    mkdirSync(join(tree, 'node_modules'), { recursive: true });
    writeFileSync(half, 'x');
    expect(await run()).toMatchObject({ ok: true });
    expect(readdirSync(join(tree, 'node_modules'))).toEqual(['.locked']);
  });

  /** Builds in a tree, which is then the sibling of the next one. */
  function buildInSibling({ isInUse }: { isInUse: boolean }): void {
    put('target/CACHEDIR.TAG', 'Signature');
    put('target/debug/lib', 'built');
    const withoutBuild = { tree: folder(), note: null, isInUse: false };
    siblings = [withoutBuild, { tree, note: null, isInUse }];
    tree = folder();
  }

  const askForBuild = (): ReturnType<typeof run> => run([], { builds: ['target'] });

  it('another work tree of the repository gives its build folder, older than any source file', async () => {
    buildInSibling({ isInUse: false });
    const copied = await askForBuild();
    expect(copied.ok && copied.value.notices).toEqual([
      expect.stringMatching(/another work tree: target \(/),
    ]);
    expect(readFileSync(join(tree, 'target/debug/lib'), 'utf8')).toBe('built');
    expect(statSync(join(tree, 'target/debug/lib')).mtimeMs).toBeLessThan(Date.parse('1970-01-04'));
  });

  it('another work tree of the repository gives its build folder only once', async () => {
    buildInSibling({ isInUse: false });
    await askForBuild();
    expect(await askForBuild()).toMatchObject({ ok: true, value: { notices: [] } });
  });

  it('another work tree of the repository gives no build folder until its command has ended', async () => {
    buildInSibling({ isInUse: true });
    expect(await askForBuild()).toMatchObject({ ok: true, value: { notices: [] } });

    siblings = siblings.map((one) => ({ ...one, isInUse: false }));
    await askForBuild();
    expect(readFileSync(join(tree, 'target/debug/lib'), 'utf8')).toBe('built');
  });

  it('another work tree of the repository gives nothing that uv has made, which works only at its own path', async () => {
    const venv = { ...STEP, run: 'npm venv', tool: 'uv', makes: ['node_modules'] };
    await prepareSibling(venv);
    await run([venv]);
    expect(runs()).toHaveLength(2);
  });
});

describe('an environment of Python', () => {
  const VENV = {
    ...STEP,
    run: 'mkdir -p .venv && echo x >> .venv/log',
    tool: 'uv',
    inputs: [],
    makes: ['.venv'],
  };
  const lines = (): string => readFileSync(join(tree, '.venv/log'), 'utf8');

  const upgradeUv = (): void => void (facts = { ...facts, tools: { ...facts.tools, uv: '2' } });

  it('an environment of Python that no install has made in the tree is made anew', async () => {
    put('.venv/log', 'of another folder\n');
    await run([VENV]);
    expect(lines()).toBe('x\n');
  });

  it('an environment that is made anew keeps its folder, on which a container may have a volume', async () => {
    put('.venv/log', 'of another folder\n');
    const installed = await run([{ ...VENV, run: 'test -d .venv && test ! -e .venv/log' }]);
    expect(installed.ok).toBe(true);
  });

  it('an environment of Python that was made in the tree is brought up to date', async () => {
    await run([VENV]);
    upgradeUv();
    await run([VENV]);
    expect(lines()).toBe('x\nx\n');
  });

  it('an environment of Python that was made in another folder is made anew', async () => {
    await run([VENV]);
    note = (note ?? '').replaceAll(tree, '/elsewhere');
    put('.venv/log', 'of another folder\n');
    upgradeUv();
    await run([VENV]);
    expect(lines()).toBe('x\n');
  });
});

describe('a failure', () => {
  it('a failed install is reported with the command, its exit code and its last lines', async () => {
    const error = await failure([STEP], { env: { FAIL: '3' } });
    expect(error.code).toBe('prepare_failed');
    expect(error.message).toMatch(/^`npm ci` failed with exit code 3 after .*\none\ntwo$/);
  });

  it('after a failed install the next job installs again, even from the lockfile that went well before', async () => {
    await run();
    put('package-lock.json', 'second');
    await failure([STEP], { env: { FAIL: '3' } });

    put('package-lock.json', 'first');
    expect(await run()).toMatchObject({ ok: true });
    expect(runs()).toHaveLength(3);
  });

  it('after a failed step of an install, no later step runs', async () => {
    const after = { ...STEP, run: 'npm after' };
    await failure([STEP, after], { env: { FAIL: '1' } });
    expect(runs()).toEqual([`${tree} ci`]);
  });

  it('a failed install shows both ends of long output, without control characters', async () => {
    tool('npm', '#!/bin/sh\nseq 1 5000; printf "bell\\007\\n"; exit 1\n');
    const { message } = await failure();
    expect(message).toMatch(/\n1\n2\n.*\n8\n…\n4990\n.*\n5000\nbell\\u0007$/s);
    expect(message.split('\n')).toHaveLength(22);
  });

  it('a failed install leaves warnings out, unless there is nothing else', async () => {
    tool('npm', '#!/bin/sh\necho "npm warn old"; [ "$MORE" ] && echo "npm error E"; exit 1\n');
    expect((await failure([STEP], { env: { MORE: '1' } })).message).toMatch(
      / after [^\n]*\nnpm error E$/,
    );
    expect((await failure()).message).toMatch(/\nnpm warn old$/);
  });

  it('an install fails where its folder is not there', async () => {
    const error = await failure([{ ...STEP, folder: 'gone' }]);
    expect(error).toMatchObject({
      code: 'prepare_failed',
      message: expect.stringContaining('could not be started'),
    });
  });

  const ANOTHER_NODE_MAY_TRY = 'needs_prepare';

  it('a missing tool fails an install on this node alone, so that another may be tried', async () => {
    hasTool = false;
    const error = await failure();
    expect(error).toEqual({
      code: ANOTHER_NODE_MAY_TRY,
      message: '`npm ci` needs npm, which this node has not',
    });
    expect(runs()).toEqual([]);
  });

  it('a step that exec.deny forbids fails an install on this node alone, and is not run', async () => {
    const error = await failure([STEP], { deny: ['npm'] });
    expect(error).toEqual({
      code: ANOTHER_NODE_MAY_TRY,
      message: expect.stringMatching(/^`npm ci` is not run here: .*npm/),
    });
    expect(runs()).toEqual([]);
  });
});

describe('a running preparation', () => {
  /** Those that live of the hanging step's script and its child. */
  function stillHanging(): number[] {
    const pids = readFileSync(`${log}.pids`, 'utf8').split(' ').map(Number);
    return pids.filter((pid) => system.process(pid) !== null);
  }

  /** Starts a step that never ends by itself, and waits until it has printed something. */
  async function startHanging() {
    const cancelling = new AbortController();
    const progress: string[] = [];
    const failed = failure([STEP], {
      env: { HANG: '1' },
      signal: cancelling.signal,
      onProgress: (line) => progress.push(line),
    });
    await until('it tells something', () => progress.length > 1);
    await until('it hangs', () => existsSync(`${log}.pids`));

    const cancel = (): typeof failed => {
      cancelling.abort();
      return failed;
    };
    return { progress, cancel };
  }

  it('a running preparation tells its command, and then its last line', async () => {
    const { progress, cancel } = await startHanging();
    await cancel();
    expect(progress[0]).toBe('running `npm ci`');
    expect(['one', 'two', 'hanging']).toContain(progress[1]);
  });

  it('a running preparation that is cancelled is ended with all that it has started', async () => {
    const { cancel } = await startHanging();
    const cookie = cookieOfStep();
    expect([...running]).toEqual([cookie]);

    expect(await cancel()).toMatchObject({
      code: 'prepare_failed',
      message: expect.stringContaining('was cancelled'),
    });
    expect(stillHanging()).toEqual([]);
    expect(running.size).toBe(0);
  });

  it('a cancelled preparation is run again without the loss of a build folder', async () => {
    const { cancel } = await startHanging();
    await cancel();
    put('target/debug/lib', 'built');

    await run([STEP], { builds: ['target'] });
    expect(runs()).toHaveLength(2);
    expect(existsSync(join(tree, 'target/debug/lib'))).toBe(true);
  });

  /** Starts a step that never ends by itself. Any later call of `run` plays the next daemon. */
  async function startInEarlierDaemon() {
    const cancelling = new AbortController();
    const result = failure([STEP], { env: { HANG: '1' }, signal: cancelling.signal });
    await until('it hangs', () => existsSync(`${log}.pids`));
    return { result, cancelling };
  }

  it('a running preparation is left alone if the note that names it was copied from another tree', async () => {
    const { result, cancelling } = await startInEarlierDaemon();
    note = (note ?? '').replaceAll(tree, '/elsewhere');
    await run([{ ...STEP, run: 'true', makes: [] }]);
    const survivors = stillHanging();

    cancelling.abort();
    await result;
    expect(survivors.length).toBeGreaterThan(0);
  });

  it('a running preparation of an earlier daemon is ended before another begins', async () => {
    const { result } = await startInEarlierDaemon();
    expect(await run()).toMatchObject({ ok: true });
    expect(stillHanging()).toEqual([]);
    expect((await result).message).toMatch(/was killed by|failed with exit code/);
    expect(runs()).toHaveLength(2);
  });

  it('a preparation that is cancelled already runs no step', async () => {
    expect(await failure([STEP], { signal: AbortSignal.abort() })).toMatchObject({
      code: 'prepare_failed',
    });
    expect(runs()).toEqual([]);
  });
});
