/** Containers that outlive their command: their files, their ports and their end. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { sharedRun } from '../../fixtures/shared-run.ts';
import { someOf } from '../../fixtures/soak.ts';
import { ranOn } from '../../fixtures/unlike-machines.ts';
import { until } from '../../fixtures/until.ts';

const PORT = 8080;
const SERVICE = {
  'compose.yaml': `services:
  web:
    image: ${IMAGE}
    command: httpd -f -p 80 -h /app
    volumes: ['.:/app']
    ports: ['${PORT}:80']
    stop_signal: SIGKILL
`,
  'index.html': 'hello\n',
  '.gitignore': '*.db\n',
};
const SERVES = `-p ${PORT}:80 -v "$PWD":/app --stop-signal KILL ${IMAGE} httpd -f -p 80 -h /app`;
/** The service has the project's folder only as a label. */
const DATABASE = `services:
  db:
    image: ${IMAGE}
    command: sh -c 'echo inside > /data/index.html; exec httpd -f -p 80 -h /data'
    volumes: ['data:/data']
    ports: ['${PORT}:80']
    stop_signal: SIGKILL
volumes:
  data:
`;
const BOUND_VOLUME = `volumes:
  app:
    driver_opts: { type: none, o: bind, device: '\${PWD}' }
`;
/** As Testcontainers does, this hands a path of the project to the engine's socket. */
const SOCKET_USER = `const post = (path, body) =>
  new Promise((resolve, reject) => {
    const headers = { 'content-type': 'application/json' };
    require('node:http')
      .request({ socketPath: '/var/run/docker.sock', method: 'POST', path, headers }, (answer) =>
        answer.resume().on('end', resolve))
      .on('error', () => reject(new Error('Could not find a working container runtime strategy')))
      .end(JSON.stringify(body));
  });
const HostConfig = { Binds: [__dirname + '/data:/data'] };
post('/containers/create?name=suite', { Image: '${IMAGE}', Cmd: ['cp', '/data/in', '/data/out'], HostConfig })
  .then(() => post('/containers/suite/start'))
  .then(() => post('/containers/suite/wait'))
  .then(() => process.stdout.write(require('node:fs').readFileSync('data/out')));
`;

interface ListedJob {
  readonly job_id: string;
  readonly command: string;
  readonly state: string;
}

export function declareLasting(rig: ContainerRig): void {
  const followers = async (): Promise<ListedJob[]> => {
    const { jobs } = (await rig.desk.json(['jobs'])) as { jobs: ListedJob[] };
    return jobs.filter((job) => job.command.startsWith('containers') && job.state !== 'finished');
  };
  const followerIds = async () => (await followers()).map(({ job_id: id }) => id);
  const running = async (engine = 'docker') =>
    (await rig.onBuilder(`${engine} ps --format '{{.Names}}'`)).split('\n').filter(Boolean);
  const serves = (text: string) => until(text, async () => (await rig.fetch(PORT)) === text);
  const editArrives = async (project: string, text: string) => {
    writeFileSync(join(project, 'index.html'), text);
    await serves(text);
  };
  /** The service writes a file, while no command runs. */
  const serviceWrites = (name: string) =>
    rig.onBuilder(`docker exec $(docker ps -q) sh -c 'echo data > /app/${name}'`);
  const startService = async () => {
    const project = rig.project(SERVICE);
    const up = await rig.bash(project, 'docker compose up -d');
    ranOn('builder', up);
    return { project, up };
  };

  afterEach(async () => {
    await rig.removeContainers();
    await until('no job follows containers', async () => (await followers()).length === 0);
  });

  describe('a service of `docker compose up -d`', () => {
    const day = sharedRun(async () => {
      const { project, up } = await startService();
      const [follower] = await followers();
      await serves('hello\n');
      const builder = (await rig.builder.status()).nodes.find(({ name }) => name === 'builder');
      await editArrives(project, 'edited\n');

      await serviceWrites('app.db');
      await until('the file is home', () => existsSync(join(project, 'app.db')));
      const next = await rig.bash(project, 'docker compose exec -T web cat /app/app.db');

      ranOn('builder', await rig.bash(project, 'docker compose down'));
      const ended = await rig.desk.json(['wait', follower?.job_id ?? '']);
      return { up, follower, builder, next, ended, portAfterwards: await rig.fetch(PORT) };
    });

    it('is a job that the result names', async () => {
      const { up, follower } = await day();
      expect(follower?.command).toMatch(/^containers: app\d+-web-1$/);
      expect(up.notices).toContainEqual(expect.stringMatching(/web-1 still runs on .* cancel /));
    });

    it('takes no slot', async () => {
      expect((await day()).builder).toMatchObject({ jobs_running: 1, jobs_slotless: 1 });
    });

    it('keeps the file that it wrote, and the next command has nothing to say', async () => {
      expect((await day()).next).toMatchObject({ stdout: 'data\n', notices: [] });
    });

    it('ends with `docker compose down`, and so does its port', async () => {
      expect(await day()).toMatchObject({ ended: { reason: 'exited' }, portAfterwards: null });
    });
  });

  it('a service that compose makes anew keeps its port here', async () => {
    const { project } = await startService();

    ranOn('builder', await rig.bash(project, 'docker compose up -d --force-recreate'));

    await editArrives(project, 'edited\n');
    await expect.poll(followers).toHaveLength(1);
  });

  it('`docker compose up` in the foreground has its port here, and gets edits', async () => {
    const project = rig.project(SERVICE);
    const up = rig.desk.start(['run', '--', 'docker', 'compose', 'up'], { cwd: project });

    await editArrives(project, 'edited\n');
    await editArrives(project, 'edited again\n');

    up.child.kill('SIGINT');
    await up.done;
    expect(await running()).toEqual([]);
  });

  describe('`docker compose up` without -d, by an agent', () => {
    const day = sharedRun(async () => {
      const project = rig.project(SERVICE);
      const line = 'docker compose -f compose.yaml up';
      const up = await rig.bash(project, line, { background: true });
      await serves('hello\n');
      const builder = (await rig.builder.status()).nodes.find(({ name }) => name === 'builder');

      await serviceWrites('app.db');
      await until('the file is home', () => existsSync(join(project, 'app.db')));
      const { jobs } = (await rig.desk.json(['jobs'])) as { jobs: ListedJob[] };

      ranOn('builder', await rig.bash(project, 'docker compose down'));
      await rig.desk.run(['wait', up.job_id]);
      return { builder, whenFileCame: jobs.find(({ job_id: id }) => id === up.job_id) };
    });

    it('takes no slot', async () => {
      expect((await day()).builder).toMatchObject({ jobs_running: 1, jobs_slotless: 1 });
    });

    it("brings the service's files home while it runs", async () => {
      expect((await day()).whenFileCame).toMatchObject({ state: 'running' });
    });
  });

  it('beside a service that mounts nothing of the project, a cut-off change is held', async () => {
    const project = rig.project({ 'compose.yaml': DATABASE });
    ranOn('builder', await rig.bash(project, 'docker compose up -d db'));
    await serves('inside\n');
    const line = 'echo half > half.txt; echo written; sleep 600';
    const run = rig.desk.start(['run', '--on', 'builder', '--', line], { cwd: project });
    await until('the file is written', () => run.stdoutSoFar().length > 0);

    run.child.kill('SIGINT');

    expect((await run.done).stderr.toString()).toContain('meshwork apply');
    expect(existsSync(join(project, 'half.txt'))).toBe(false);
  });

  it('a service whose named volume is bound to the project gets edits', async () => {
    const compose = SERVICE['compose.yaml'].replace('.:/app', 'app:/app') + BOUND_VOLUME;
    const project = rig.project({ ...SERVICE, 'compose.yaml': compose });

    ranOn('builder', await rig.bash(project, 'docker compose up -d'));

    await editArrives(project, 'edited\n');
  });

  describe("a suite that uses docker's socket", () => {
    const day = sharedRun(async () => {
      const project = rig.project({ 'suite.cjs': SOCKET_USER, 'data/in': 'rows\n' });
      const run = await rig.bash(project, 'node suite.cjs', { requires: ['tool:docker'] });
      return { run, atMacsPath: await rig.tryOnBuilder(`test -e '${project}/data'`) };
    });

    it("mounts the project's files if it requires docker", async () => {
      expect(ranOn('builder', (await day()).run)).toBe('rows\n');
    });

    it("has nothing made at the Mac's path on the builder", async () => {
      expect((await day()).atMacsPath.code).toBe(1);
    });
  });

  it('`cancel` of its job stops a container', async () => {
    await startService();

    await rig.desk.must(['cancel', ...(await followerIds())]);

    expect(await running()).toEqual([]);
  });

  it('a container that is restarted on its node is followed again', async () => {
    const { project } = await startService();
    const [first = ''] = await followerIds();

    const id = await rig.onBuilder('docker stop $(docker ps -q)');
    await rig.desk.run(['wait', first]);
    await rig.onBuilder(`docker start ${id}`);

    await editArrives(project, 'edited\n');
  });

  it('the lock of a git that is killed beside a container holds up no edit', async () => {
    const { project } = await startService();
    const line = 'touch .git/index.lock; sleep 600';

    await rig.meshwork(project, 'run', '--on', 'builder', '--timeout', '1s', '--', line);

    await editArrives(project, 'edited\n');
  });

  it('its job outlasts a lost link and the restart of both daemons', async () => {
    const { project } = await startService();
    const before = await followerIds();

    await rig.withoutLink(async () => {
      await serviceWrites('app.db');
      await rig.desk.must(['restart']);
      await rig.desk.up();
    });
    await rig.restart(rig.builder);

    await editArrives(project, 'edited\n');
    await until('the file is home', () => existsSync(join(project, 'app.db')));
    expect(await followerIds()).toEqual(before);
  });

  const WAYS_DOWN = [
    { name: 'desk', flags: [] },
    { name: 'desk', flags: ['--drain'] },
    { name: 'builder', flags: [] },
    { name: 'builder', flags: ['--drain'] },
  ] as const;
  it.each(someOf(WAYS_DOWN, 2))(
    'after `down $flags` on $name a container runs on, and is followed again',
    async ({ name, flags }) => {
      const { project } = await startService();

      await rig[name].down(flags);
      await serviceWrites('app.db');
      await rig[name].up();
      await rig.linked();

      await editArrives(project, 'edited\n');
      await until('the file is home', () => existsSync(join(project, 'app.db')));
      expect(readFileSync(join(rig.treeOf(project), 'app.db'), 'utf8')).toBe('data\n');
    },
  );

  it.each([
    { line: `podman run -d ${SERVES}` },
    { line: 'podman-compose up -d' },
    { line: `docker run -d ${SERVES}` },
  ])('the container of `$line` serves the project here', async ({ line }) => {
    const project = rig.project(SERVICE);

    const run = await rig.bash(project, line);

    ranOn('builder', run);
    expect(run.notices.join('\n')).not.toContain('left running');
    await editArrives(project, 'edited\n');
  });

  it('a container without mounts has its port here, and another one is left alone', async () => {
    await rig.onBuilder(`docker run -d --name stranger ${IMAGE} sleep 600`);
    const project = rig.project(SERVICE);
    const server = 'echo inside > /tmp/index.html; exec httpd -f -p 80 -h /tmp';

    await rig.bash(project, `docker run -d --name own -p ${PORT}:80 ${IMAGE} sh -c '${server}'`);

    await serves('inside\n');
    expect(await followers()).toMatchObject([{ command: 'containers: own' }]);
  });

  it("a command does not take another command's container for one that it has left", async () => {
    const project = rig.project(SERVICE);
    const waits = `docker run --rm --name other -v "$PWD":/app ${IMAGE} sh -c 'until [ -e /app/gate ]; do sleep 0.1; done'`;
    const other = rig.desk.start(['run', '--', waits], { cwd: project });
    await expect.poll(() => running()).toEqual(['other']);

    const run = await rig.bash(project, `docker run --rm -v "$PWD":/app ${IMAGE} true`);

    expect(run.notices).toEqual([]);
    writeFileSync(join(project, 'gate'), '');
    await other.done;
  });

  it.each([
    { engine: 'docker', options: [], end: 'cancel' },
    { engine: 'podman', options: ['--init'], end: 'Ctrl-C' },
    { engine: 'docker', options: [], end: 'its time limit' },
  ])(
    'after $end, the result of `$engine run $options` says how to stop what runs on',
    async ({ engine, options, end }) => {
      const project = rig.project(SERVICE);
      const limit = end === 'its time limit' ? ['--timeout', '8s'] : [];
      const deaf = ['sh', '-c', 'trap "" INT TERM; echo ready; sleep 600'];
      const words = [engine, 'run', '--rm', '--name', 'deaf', '--stop-signal', 'KILL', ...options];
      const run = rig.desk.start(['run', ...limit, '--', ...words, IMAGE, ...deaf], {
        cwd: project,
      });
      await until('the container runs', () => run.stdoutSoFar().length > 0);

      const { jobs } = (await rig.desk.json(['jobs'])) as { jobs: ListedJob[] };
      if (end === 'cancel') await rig.desk.must(['cancel', jobs[0]?.job_id ?? '']);
      if (end === 'Ctrl-C') run.child.kill('SIGINT');
      const said = (await run.done).stderr.toString();

      const [, follower = said] = /deaf still runs on builder.* cancel (\w+)`/.exec(said) ?? [];
      await rig.desk.must(['cancel', follower]);
      expect(await running(engine)).toEqual([]);
    },
  );
}
