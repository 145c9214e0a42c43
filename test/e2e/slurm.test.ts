import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { LAUNCH_FILES } from '../../src/protocol/jobs/launch-files.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import {
  CLI,
  PATIENT,
  run,
  type RunOptions,
  startProgram,
  TestMesh,
  TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { TypedLine } from '../fixtures/same-line.ts';
import { SLURM_NEEDS, TestSlurm } from '../fixtures/slurm.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { sized, someOf } from '../fixtures/soak.ts';
import { sharedRun, stepsInOrder } from '../fixtures/shared-run.ts';

const ON = ['--on', 'hpc'];
/** The name that `sbatch --wrap` gives the job with which tests fill the cluster. */
const FILLER_NAME = 'wrap';
const FILES = { 'a.txt': 'one\n', 'sub/b.txt': 'two\n' };
const ON_C1 = ['--need', 'label:fast'];
const ON_C2 = ['--need', 'label:slow'];

/** Makes the files in the folder $1 that `CHANGE` changes. */
const MAKE = `mkdir $1; cd $1; mkdir moved swapped spare folder; : > empty; chmod +x empty; ln -s edited link
  for f in edited deleted renamed replaced file moved/f spare/f swapped/f; do echo $f > $f; done`;
const CHANGE = `cd $1; echo more | tee -a edited empty > 'new é'; rm deleted; mv renamed name; mv moved place
  echo other > x; mv x replaced; rm -r swapped; mv spare swapped; ln -sf name link
  rm file; mkdir file; echo inner > file/f; rmdir folder; echo plain > folder`;
/** Asks for each name in the folder $1, as `make` does. It lists no folder and opens no file. */
const LOOK = `cd $1; for f in edited empty 'new é' deleted renamed name moved/f place/f replaced swapped/f spare link file/f folder
  do if [ -f "$f" ]; then LC_ALL=C stat -c '%N %s' "$f"; elif [ -d "$f" ]; then echo "$f/"; fi; done`;
const inFolder = (folder: string, script: string): string => `(set -- ${folder}; ${script})`;

describe.skipIf(lacks(...SLURM_NEEDS))('a Slurm cluster as one node', () => {
  let slurm: TestSlurm;
  let mesh: TestMesh;
  let project: TypedLine;
  /** Whether tests have left the cluster, or its node, unfit for the others. */
  let isSpoiled = false;

  async function startCluster(): Promise<void> {
    slurm = new TestSlurm({ PATH: barePath, HOME: '/nonexistent' });
    await slurm.start();
    mesh = await TestMesh.start(['desk', 'hpc'], {
      env: {
        desk: PATIENT,
        hpc: {
          ...slurm.nodeEnv,
          MESHWORK_EXEC_LAUNCHER_OPTIONS: '--partition=short,--mem-per-cpu=10M',
        },
      },
      homes: { hpc: slurm.nodeHome },
      upFlags: { hpc: ['--slots', '2'] },
      facts: { desk: { cpu_percent: 95 }, hpc: { cores: 1, cpu_percent: 99, load_1m: 50 } },
    });
    project = new TypedLine(mesh, 'app', FILES);
    await desk().sees('the cluster', ({ nodes }) =>
      nodes.some(({ cores, status }) => cores === 4 && status === 'healthy'),
    );
    await untilPathsAre('own');
  }
  const stopCluster = (): Promise<void> => mesh.stop().finally(() => slurm.stop());

  beforeAll(startCluster);
  beforeEach(async () => {
    if (!isSpoiled) return;
    isSpoiled = false;
    await stopCluster();
    await startCluster();
  });
  afterAll(stopCluster);

  const desk = (): TestNode => mesh.node('desk');
  const there = (line: string, flags: readonly string[] = [], options: RunOptions = {}) =>
    desk().start(['run', ...ON, ...flags, '--', line], { cwd: project.root, ...options });
  const json = async (words: readonly string[]): Promise<Record<string, unknown>> =>
    JSON.parse(
      (await desk().run(['--json', ...words], { cwd: project.root })).stdout.toString(),
    ) as never;
  const record = (line: string, flags: readonly string[] = []) =>
    json(['run', ...ON, ...flags, '--', line]);
  const jobs = async () => (await desk().ask((api) => api.call('jobs', { all: false }))).jobs;
  const queue = (format = '%j') => slurm.ask('squeue', '-h', '-o', format);
  const emptied = () => until('squeue is empty', async () => (await queue()) === '');
  const told = (text: string) =>
    desk().sees(text, ({ notices }) => notices.some((notice) => notice.includes(text)));
  const untilPathsAre = (kind: 'own' | 'other') =>
    desk().sees('its paths', ({ nodes }) =>
      nodes.some(
        (node) =>
          node.name === 'hpc' &&
          node.reachable &&
          (node.other_paths === true) === (kind === 'other'),
      ),
    );
  const fill = async (): Promise<string> => {
    const id = await slurm.ask(
      'sbatch',
      '--parsable',
      '--nodes=2',
      '--exclusive',
      '-o',
      '/dev/null',
      '--wrap',
      'exec sleep 600',
    );
    await until('the cluster is full', async () => (await queue('%T')) === 'RUNNING');
    return id;
  };

  it('a Slurm node tells the size of the cluster, and not the load of the login machine', async () => {
    const hpc = (await desk().status()).nodes.find(({ name }) => name === 'hpc');
    expect(hpc).toMatchObject({ cores: 4, slots: 2, status: 'healthy', labels: { fast: 'yes' } });
    expect(hpc?.capabilities).toContain('gpu');
  });

  it.each([
    `f() { echo "f $1"; }; export -f f; umask 027; ulimit -Sn 300; export TZ=Asia/Tokyo V="it's"$'\\n' SLURM_NTASKS=3
     mw 'f "$V"; umask; ulimit -Sn; date +%Z; cat a.txt > c.txt; rm sub/b.txt; sleep 0.1 & wait
       echo err >&2; printf "no end"; exit 3'`,
    `mw no-such-program x 2>/dev/null; echo $?`,
    `mw yes | head -n 1`,
  ])('a Slurm node gives what a shell gives: %s', async (line) => {
    expect(await project.play(line, ON)).toEqual(await project.play(line, null));
  });

  const ordinary = sharedRun(async () => {
    const input = drawBytes(300_000);
    const line = 'cat; pwd -P >&2; squeue -h -j $SLURM_JOB_ID -o %l >&2';
    const { stdout, stderr } = await there(line, ['--timeout', '1h'], { input }).done;
    const [folder, timeLimit] = String(stderr).trimEnd().split('\n').slice(-2);
    return { input, stdout, folder, timeLimit };
  });

  it('a Slurm node passes bytes on', async () => {
    const { input, stdout } = await ordinary();
    expect(stdout.equals(input)).toBe(true);
  });

  it('a Slurm node shows the project at its own path', async () => {
    expect((await ordinary()).folder).toBe(project.root);
  });

  it('a Slurm node tells signals from exit codes', async () => {
    const [signaled, exited] = await Promise.all([record('kill -SEGV $$'), record('exit 139')]);
    expect(signaled).toMatchObject({ reason: 'signaled', signal: 'SIGSEGV', stderr: '' });
    expect(exited).toMatchObject({ reason: 'exited', return_code: 139, stderr: '' });
  });

  it('a Slurm node begins a line of its own for what Slurm says of the end', async () => {
    const saidBySrun = `${slurm.uncachedNodeHome}/launches/*/${LAUNCH_FILES.said}`;
    const line = `scontrol notify $SLURM_JOB_ID farewell
      until grep -q farewell ${saidBySrun}; do sleep 0.1; done; printf unfinished >&2; exit 3`;
    expect((await record(line))['stderr']).toMatch(/unfinished\nmeshwork: Slurm says: .*farewell/);
  });

  it('a Slurm node tells what Slurm says of a job that `scancel` has ended', async () => {
    // After `scancel`, srun kills the job at once. So the command has no time for a trap, and a
    // process that it forked just then would keep the cluster's machine busy.
    const running = there('echo $SLURM_JOB_ID; exec sleep 600');
    const id = await until('it runs', () => /^(\d+)\n/.exec(String(running.stdoutSoFar()))?.[1]);
    await slurm.ask('scancel', id);
    expect(String((await running.done).stderr)).toMatch(/^meshwork: Slurm says: /m);
    await emptied();
  });

  it('a Slurm node gives a terminal, which can be attached to', async () => {
    // A `read` whose time runs out drops what it has read of a line. With a time of 0 it only
    // looks.
    const ask = 'until read -t 0; do printf "ready?"; sleep 0.2; done';
    const line = `test -t 0 && test -t 2 && ${ask} && read a && echo "got $a"; exit 4`;
    const { job_id: job } = await record(line, ['--background', '--tty']);
    const attach = `'${process.execPath}' '${CLI}' --home '${desk().home}' attach ${String(job)}`;
    const typed = startProgram('script', ['-qec', attach, '/dev/null'], { input: 'pipe' });
    await until('it asks', () => typed.stdoutSoFar().includes('ready?'));
    typed.child.stdin?.write('x\r');
    const { code, stdout } = await typed.done;
    expect(code).toBe(4);
    expect(stdout.toString()).toContain('got x');
  });

  it("a Slurm node submits a job under its id, with the command's needs", async () => {
    const flags = [
      '--cpus',
      '2',
      '--mem',
      '100MiB',
      '--need',
      'gpu',
      '--need',
      'label:fast',
      '--timeout',
      '90s',
    ];
    // The fields are name, partition, CPUs, memory, features, time limit and generic resources.
    // The limit is rounded up to minutes, and gets one to spare.
    const ran = await record(`squeue -h -j $SLURM_JOB_ID -o '%j %P %C %m %f %l %b'`, flags);
    expect(ran['stdout']).toMatch(
      new RegExp(`^${String(ran['job_id'])} short 2 100M fast 3:00 .*gpu:1`),
    );
  });

  it('a Slurm node refuses a command that needs more CPUs than the cluster has', async () => {
    expect(JSON.stringify(await record('true', ['--cpus', '5']))).toContain('5 are required');
  });

  it('a Slurm node asks for no more time than the partition allows', async () => {
    // The partition allows one hour. Otherwise Slurm would get more than the command's own limit.
    expect((await ordinary()).timeLimit).toBe('1:00:00');
  });

  it('a Slurm node takes no commands if srun rejects an option', async () => {
    const env = { typo: { ...slurm.nodeEnv, MESHWORK_EXEC_LAUNCHER_OPTIONS: '--acount=lab' } };
    const typo = new TestNode(mesh.folder('typo'), 'typo', { env });
    await typo.begin();
    try {
      const { nodes } = await typo.sees('the fault', ({ notices }) =>
        notices.join().includes('--acount=lab'),
      );
      expect(nodes).toMatchObject([{ status: 'overloaded' }]);
      expect((await typo.run(['run', '--local', '--', 'true'])).stderr.toString()).toContain(
        'takes no commands now',
      );
    } finally {
      await typo.end();
    }
  });

  it.concurrent('a Slurm node builds each edit, although its hosts cache attributes', async () => {
    const { root } = new TypedLine(mesh, 'built', {
      '.gitignore': 'product\n',
      // A read of the source ends its time in this cache, so the test looks at it once more.
      Makefile:
        'test: product\n\t@cat product; test -e source\nproduct: source\n\t@cp source product\n',
    });
    const edits = Array.from({ length: sized(20, 2) }, (_, at) => `edit ${at}\n`);
    const results: string[] = [];
    for (const edit of edits) {
      writeFileSync(join(root, 'source'), edit);
      results.push(await desk().must(['run', ...ON, ...ON_C1, '--', 'make test'], { cwd: root }));
    }
    expect(results).toEqual(edits);
  });

  /** Each writer changes a folder of its own, after `c1` has cached all of them. */
  const changedByAll = sharedRun(async () => {
    const install = `echo prepared$SLURM_JOB_ID > dep; if [ -d installed ]; then ${inFolder('installed', CHANGE)}; else ${inFolder('installed', MAKE)}; fi`;
    const { root } = new TypedLine(mesh, 'cached', {
      '.gitignore': 'dep\ninstalled\n',
      '.meshwork.toml': `[prepare]\nrun = ["sh install"]\ninputs = ["install"]\n`,
      install,
    });
    const here = async (line: string) =>
      String((await startProgram('bash', ['-c', line], { cwd: root }).done).stdout);
    const on = (host: readonly string[], line: string) =>
      desk().must(['run', ...ON, ...host, '--', line], { cwd: root });
    // No round carries or scans a folder in `.git`.
    const folders = ['desk', 'installed', 'c2', '.git/c2'];
    const lookAtAll = folders.map((folder) => inFolder(folder, LOOK)).join('; echo; ');

    await here(`${inFolder('desk', MAKE)}; ${inFolder('c2', MAKE)}`);
    await on(ON_C1, `make -v; ${inFolder('.git/c2', MAKE)}; ${lookAtAll}`);
    await here(`${inFolder('desk', CHANGE)}; echo >> install`);
    await on(ON_C2, `make -v; ${inFolder('c2', CHANGE)}; ${inFolder('.git/c2', CHANGE)}`);
    const seen = await on(ON_C1, `${lookAtAll}; echo; cat dep; make -v > /dev/null`);

    const [ofDesk, ofInstall, ofHost, unscanned, dep] = seen.split(/(?<=\n)\n/);
    const returned = await here(inFolder('c2', LOOK));
    const right = await here(inFolder('desk', LOOK));
    return { views: { ofDesk, ofInstall, ofHost, unscanned, returned }, right, dep };
  });

  it.concurrent.each([
    ['a command sees what the round has changed', 'ofDesk'],
    ['a command sees what an install has changed', 'ofInstall'],
    ['a command sees what another host has changed', 'ofHost'],
    ['a command sees what another host has changed where no round looks', 'unscanned'],
    ['the round sees what a command has changed', 'returned'],
  ] as const)('on a Slurm node whose hosts cache names, %s', async (_, view) => {
    const { views, right } = await changedByAll();
    expect(views[view]).toBe(right);
  });

  it.concurrent('a Slurm node prepares dependencies on the login machine', async () => {
    expect((await changedByAll()).dep).toBe('prepared\n');
  });

  it.concurrent('a Slurm node serves the MCP tools', async () => {
    const mcp = await McpSession.start(desk().home, project.root);
    const call = async (name: string, args: object) =>
      (await mcp.call(name, { cwd: project.root, ...args })).text;
    const command = 'echo on $(uname -n)';
    expect((await mcp.call('cluster_status', {})).text).toContain('hpc');
    const commands = [`${command} 1`, `${command} 2`];
    const [named, routed, all] = await Promise.all([
      call('offload_to', { node_id: 'hpc', command }),
      call('cluster_bash', { command, requires: ['gpu'] }),
      call('parallel_execute', { commands, requires: ['label:slow'] }),
    ]);
    expect(named).toMatch(/on c[12]/);
    expect(routed).toContain('on c1');
    for (const at of [1, 2]) expect(all).toContain(`on c2 ${at}`);
    await mcp.close();
  });

  it('a split suite has several parts in Slurm at once, each with a worker for each of its CPUs', async () => {
    const marks = mesh.folder('parts');
    // No file ends before all four have begun.
    const test = `const fs = require('fs');
      const { SLURMD_NODENAME: host, SLURM_CPUS_PER_TASK: cpus } = process.env;
      fs.writeFileSync('${marks}/' + require('path').basename(__filename), host + ' ' + cpus);
      const timer = setInterval(() => fs.readdirSync('${marks}').length === 4 && clearInterval(timer), 20);`;
    const files = ['a', 'b', 'c', 'd'].map((name) => [`${name}.test.js`, test] as const);
    const { root } = new TypedLine(mesh, 'suite', Object.fromEntries(files));

    await desk().must(['run', '--split', '--cpus', '2', ...ON, '--', 'node', '--test'], {
      cwd: root,
    });

    const places = readdirSync(marks).map((name) => readFileSync(join(marks, name), 'utf8'));
    expect(places.sort()).toEqual(['c1 2', 'c1 2', 'c2 2', 'c2 2']);
  });

  const cancelled = sharedRun(async () => {
    // The loops that run beside the command must outlast a signal to all its processes, as for a
    // checkpoint.
    const running = there(
      'trap : USR1; kill -USR1 0; trap "test -e $MW_VIEW/enter && echo bye; exit" TERM; echo $SLURM_JOB_NAME; sleep 600 & wait',
    );
    const job = await until(
      'it runs',
      () => /^(\w+)\n/.exec(running.stdoutSoFar().toString())?.[1],
    );
    const said = await desk().must(['cancel', job]);
    const { code } = await running.done;
    const log = await desk().must(['logs', job]);
    await emptied();
    return { job, said, code, log, launches: readdirSync(join(mesh.node('hpc').home, 'launches')) };
  });

  it('a Slurm node lets a command that is cancelled end by itself', async () => {
    const { job, code, log } = await cancelled();
    expect(code).toBe(130);
    expect(log).toBe(`${job}\nbye\n`);
  });

  it('`cancel` does not say that all processes on a cluster are gone', async () => {
    expect((await cancelled()).said).toContain('may still run');
  });

  it('a Slurm node leaves nothing of a command that is cancelled', async () => {
    expect((await cancelled()).launches).toEqual([]);
  });

  it('a Slurm node takes a job out of the queue whose srun was killed', async () => {
    const filler = await fill();
    const job = String((await record('true', ['--background']))['job_id']);
    await until('it waits', async () => (await queue()).includes(job));
    const srun = await startProgram('pgrep', ['-of', `^srun .*--job-name=${job}`]).done;
    process.kill(Number.parseInt(srun.stdout.toString(), 10), 'SIGKILL');
    const { code, stderr } = await desk().run(['wait', job]);
    expect(code, stderr.toString()).toBe(125);
    expect(stderr.toString()).toContain('SIGKILL before the command began [');
    await until('it has left the queue', async () => (await queue()) === FILLER_NAME);
    await slurm.ask('scancel', filler);
    await emptied();
  });

  // The crash comes first, since the fixture does not know the daemon's pid after a `restart`.
  const step = stepsInOrder();

  const crashedWhileFull = step(async () => {
    const filler = await fill();
    const marks = join(mesh.folder('marks'), 'ran');
    const submit = async (line: string, ...flags: string[]) =>
      String((await record(line, ['--background', ...flags]))['job_id']);
    const timed = await submit(`echo timed >> ${marks}; sleep 600`, '--timeout', '2s');
    const unwanted = await submit(`echo unwanted >> ${marks}`);
    await told('hpc: 2 jobs wait in Slurm');
    const submitted = submit(`echo last >> ${marks}`);
    await until('a third waits at home', async () =>
      (await jobs()).some(({ state }) => state === 'queued'),
    );
    const whileFull = {
      explained: await json(['explain', ...ON, '--', 'make']),
      listed: await desk().must(['jobs']),
      inSlurm: (await queue()).split('\n').sort(),
    };

    await desk().must(['cancel', unwanted]);
    const last = await submitted;
    await until('the next takes its slot', async () => (await queue()).includes(last));

    await mesh.node('hpc').crash();
    await mesh.node('hpc').up();
    await mesh.linked();
    // The job that tries views waits, too.
    await untilPathsAre('other');
    await slurm.ask('scancel', filler);
    await untilPathsAre('own');
    await until('all have ended', async () =>
      (await jobs()).every(({ state }) => state === 'finished'),
    );
    const all = await jobs();
    const reasonOf = (id: string) => all.find(({ job }) => job === id)?.reason;
    const reasons = { timed: reasonOf(timed), unwanted: reasonOf(unwanted), last: reasonOf(last) };
    const marked = readFileSync(marks, 'utf8').trimEnd().split('\n').sort();

    await emptied();
    await desk().sees('no fault', ({ notices }) => !notices.join().includes('Slurm'));
    return { timed, unwanted, whileFull, reasons, marked };
  });

  it('a Slurm node says why commands wait', async () => {
    const { explained, listed } = (await crashedWhileFull()).whileFull;
    expect(JSON.stringify(explained['notices'])).toContain('wait in Slurm');
    expect(listed).toMatch(/waits in Slurm: (Resources|Priority)/);
  });

  it('a Slurm node gives Slurm no more commands than it has slots', async () => {
    const { timed, unwanted, whileFull } = await crashedWhileFull();
    expect(whileFull.inSlurm).toEqual([timed, unwanted, FILLER_NAME]);
  });

  it('a Slurm node runs each waiting command once although the daemon restarts', async () => {
    const { reasons, marked } = await crashedWhileFull();
    expect(reasons).toEqual({ timed: 'timeout', unwanted: 'cancelled', last: 'exited' });
    expect(marked).toEqual(['last', 'timed']);
  });

  const restartedUnderJob = step(async () => {
    const go = join(mesh.folder('marks'), 'go');
    const running = there(
      `echo before; until [ -e ${go} ]; do sleep 0.1; done; sleep 2; echo after`,
    );
    await until('it runs', () => running.stdoutSoFar().length > 0);
    await mesh.node('hpc').must(['restart']);
    writeFileSync(go, '');
    const { code, stdout, stderr } = await running.done;

    await desk().sees('no fault', ({ notices }) => !notices.join().includes('Slurm'));
    await untilPathsAre('own');
    return { code, stdout: stdout.toString(), stderr: stderr.toString() };
  });

  it('a Slurm node keeps a command and its output through a restart', async () => {
    expect(await restartedUnderJob()).toMatchObject({ code: 0, stdout: 'before\nafter\n' });
  });

  it('a Slurm node does not forward the ports on which srun listens', async () => {
    expect((await restartedUnderJob()).stderr).not.toContain('localhost');
  });

  describe('while the cluster has faults', () => {
    // These steps leave the node with other paths, and Slurm with room for no job.
    const fault = stepsInOrder();
    afterAll(() => {
      isSpoiled = true;
    });

    const where = async () => (await there('pwd -P').done).stdout.toString().trim();

    const withoutNamespaces = fault(async () => {
      await untilPathsAre('own');
      slurm.allowNamespaces(false);
      try {
        const { code, stderr } = await there('touch made').done;
        await mesh.node('hpc').must(['restart']);
        await until('doctor says why', async () =>
          /other paths .unshare/.test((await mesh.node('hpc').run(['doctor'])).stdout.toString()),
        );
        await untilPathsAre('other');
        return { code, stderr: stderr.toString(), folderAfterRestart: await where() };
      } finally {
        slurm.allowNamespaces(true);
      }
    });

    it('a Slurm node runs nothing when the cluster no longer allows the namespace that it counts on', async () => {
      const { code, stderr } = await withoutNamespaces();
      expect(code, stderr).toBe(125);
      expect(stderr).toContain('Nothing was run');
    });

    it('a Slurm node has other paths where the cluster allows no namespace', async () => {
      expect((await withoutNamespaces()).folderAfterRestart).toContain(mesh.node('hpc').home);
    });

    const inUnseenFolder = fault(async () => {
      const cwd = join(slurm.unshared, 'work');
      mkdirSync(cwd);
      const ran = await mesh.node('hpc').run(['run', '--local', '--', 'touch made'], { cwd });
      const hasRun = existsSync(join(cwd, 'made'));
      return { cwd, code: ran.code, stderr: ran.stderr.toString(), hasRun };
    });

    it('a Slurm node runs nothing in a folder that the cluster does not see', async () => {
      const { cwd, code, stderr, hasRun } = await inUnseenFolder();
      expect(code, stderr).toBe(125);
      expect(stderr).toContain(`must see ${cwd}`);
      expect(hasRun).toBe(false);
    });

    const withUnseenHome = fault(async () => {
      const apart = new TestNode(slurm.unshared, 'apart', { env: { apart: slurm.nodeEnv } });
      await apart.begin();
      try {
        await apart.sees('the fault', ({ notices }) =>
          notices.join().includes(`mv ${apart.home} SHARED`),
        );
        const refusal = (await apart.run(['run', '--local', '--', 'true'])).stderr.toString();
        const doctorBefore = (await apart.run(['doctor'])).stdout.toString();

        await apart.down();
        const moved = join(mesh.folder('shared'), 'meshwork');
        renameSync(apart.home, moved);
        symlinkSync(moved, apart.home);
        await apart.up();
        const doctorAfter = (await apart.run(['doctor'])).stdout.toString();
        await apart.sees('no fault', ({ notices }) => !notices.join().includes('Slurm'));
        const output = await apart.must(['run', '--local', '--', 'echo $SLURMD_NODENAME']);
        return { refusal, doctorBefore, doctorAfter, output };
      } finally {
        await apart.end();
      }
    });

    it('a Slurm node refuses commands while the cluster does not see its home', async () => {
      const { refusal, doctorBefore } = await withUnseenHome();
      expect(refusal).toContain('do not see');
      expect(doctorBefore).toContain('do not see');
    });

    it('a Slurm node runs commands once its home is moved as it advises', async () => {
      const { doctorAfter, output } = await withUnseenHome();
      expect(doctorAfter).toContain('Slurm offers 4 CPUs');
      expect(output).toMatch(/^c[12]\n$/);
    });

    const withoutController = fault(async () => {
      await slurm.stopController();
      await mesh.node('hpc').must(['restart']);
      await mesh.linked();
      await told('hpc: Slurm');
      return record('true');
    });

    it('a Slurm node refuses while the controller does not answer', async () => {
      expect(JSON.stringify(await withoutController())).toContain(
        'takes no commands now, since Slurm',
      );
    });

    const withFullQueue = fault(async () => {
      // With this limit, Slurm has room for no job.
      await slurm.startController('MaxJobCount=1');
      await desk().sees(
        'Slurm again',
        ({ notices }) => !notices.some((notice) => notice.includes('hpc: Slurm')),
      );
      const { job_id: job } = await record('true', ['--background']);
      const { notices } = await told('in Slurm: its queue is full');
      await desk().must(['cancel', String(job)]);
      await until('it has ended', async () =>
        (await jobs()).every(({ state }) => state === 'finished'),
      );
      return notices;
    });

    it('a Slurm node waits while the queue of Slurm is full', async () => {
      expect((await withFullQueue()).join()).toContain('in Slurm: its queue is full');
    });
  });
});

describe.concurrent('another launcher', () => {
  let mesh: TestMesh;
  beforeAll(async () => {
    mesh = await TestMesh.start(['grid', 'typo'], {
      env: {
        grid: { MESHWORK_EXEC_LAUNCHER: 'env,JOB_ID=7' },
        typo: { MESHWORK_EXEC_LAUNCHER: 'no-such-launcher,-V' },
      },
    });
  });
  afterAll(async () => mesh.stop());

  it('a node with another launcher runs the command behind its words', async () => {
    const ran = await mesh
      .node('grid')
      .run(['run', '--local', '--', 'echo $JOB_ID; cat; exit 5'], { input: 'in' });
    expect(ran.code).toBe(5);
    expect(ran.stdout.toString()).toBe('7\nin');
  });

  it('a node with another launcher tells a command that it cannot call meshwork', async () => {
    const ran = await mesh
      .node('grid')
      .run(['run', '--local', '--', process.execPath, CLI, 'run', '--', 'true']);
    expect(ran.code, ran.stderr.toString()).toBe(125);
    expect(ran.stderr.toString()).toContain('cannot call meshwork, since');
  });

  it('a node with another launcher does not take a missing launcher for a missing command', async () => {
    const ran = await mesh.node('typo').run(['run', '--local', '--', 'true']);
    expect(ran.code, ran.stderr.toString()).toBe(125);
    expect(ran.stderr.toString()).toContain('exec.launcher cannot be started');
  });

  it.each(
    someOf(
      [
        ['launcher_options = ["--partition=short"]', 'without exec.launcher'],
        ['launcher = "pbs"', 'exec.launcher'],
        ['launcher = []', 'exec.launcher'],
        [
          `launcher = "slurm"\nuser = "${userInfo().username}"`,
          'exec.launcher and exec.user exclude each other',
        ],
      ] as const,
      2,
    ),
  )('a node does not start with the settings %s', async (lines, named) => {
    const home = mkdtempSync(join(mesh.folder('bad'), 'home-'));
    writeFileSync(join(home, 'config.toml'), `[exec]\n${lines}\n`);
    const ran = await run(home, ['up', '--no-mdns', '--listen', '127.0.0.1:0']);
    expect(ran.code, ran.stderr.toString()).toBe(125);
    expect(ran.stderr.toString()).toContain(named);
  });
});
