/** Machines that have docker's client, but no engine that answers. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { barePath } from '../../fixtures/bare-machine.ts';
import { type Engines, IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig, Said } from '../../fixtures/container-rig.ts';
import { folderOfRun } from '../../fixtures/run-folder.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const PORT = 8093;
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
};
const MAKEFILE = `test:\n\t@docker run --rm ${IMAGE} echo passed\n`;
const AWAY = '/run/away.sock';
const FAILED_FOLLOWERS = 3;

export function declareEngines(rig: ContainerRig, engines: Engines | null): void {
  afterEach(() => rig.removeContainers());

  async function run(cwd: string, env: Record<string, string>, words: string): Promise<Said> {
    const { code, stdout, stderr } = await rig.desk.run(['run', ...words.split(' ')], { cwd, env });
    return { code, stdout: stdout.toString(), stderr: stderr.toString() };
  }

  /** The variables of a shell at the desk that has the real client, whose engine is closed. */
  function closedEngine(): Record<string, string> {
    const bin = folderOfRun('client-');
    symlinkSync(join(engines?.packages ?? '', 'usr/bin/docker'), join(bin, 'docker'));
    return { PATH: `${bin}:${barePath}`, DOCKER_HOST: `unix://${bin}/closed.sock` };
  }

  async function whileEngineIsAway<T>(act: () => Promise<T>): Promise<T> {
    await rig.asRoot(`mv /run/docker.sock ${AWAY}`);
    try {
      return await act();
    } finally {
      await rig.asRoot(`mv ${AWAY} /run/docker.sock`);
    }
  }

  it('`make test` goes to the builder if the engine here is closed', async () => {
    const ran = await run(rig.project({ Makefile: MAKEFILE }), closedEngine(), '-- make test');

    expect(ran).toMatchObject({ code: 0, stdout: 'passed\n' });
  });

  it('a client whose engine is closed tells its own contexts', async () => {
    const env = closedEngine();

    const ran = await run(rig.project(SERVICE), env, '-- docker context ls');

    expect(ran.stdout).toContain(env['DOCKER_HOST']);
  });

  it("a clean-up with a closed engine leaves the builder's own container alone", async () => {
    const own = await rig.onBuilder(`docker create ${IMAGE} true`);
    const line = 'docker rm -f $(docker ps -aq); docker volume prune -f';
    const options = { cwd: rig.project(SERVICE), env: closedEngine() };

    const { stderr } = await rig.desk.run(['run', '--', line], options);

    expect(await rig.onBuilder('docker ps -aq --no-trunc')).toBe(own);
    expect(stderr.toString()).toContain('no running engine for docker, but builder has');
  });

  it('`compose config` runs here with a closed engine, although .env is undecided', async () => {
    const Makefile = 'lint:\n\t-@docker compose config -q\n\t@echo linted\n';
    const project = rig.project({ ...SERVICE, Makefile, '.gitignore': '.env\n' });
    writeTree(project, { '.env': 'PASSWORD=word\n' });

    const ran = await run(project, closedEngine(), '--auto -- make lint');

    expect(ran).toMatchObject({ code: 0, stdout: 'linted\n' });
  });

  it("the builder uses its own engine, whatever the shell's DOCKER_CONTEXT is", async () => {
    const ran = await run(rig.project(SERVICE), { DOCKER_CONTEXT: 'colima' }, '-- docker ps');

    expect(ran).toMatchObject({ code: 0, stdout: expect.stringContaining('CONTAINER ID') });
  });

  it('a builder whose engine is away is refused with that reason, until it is back', async () => {
    const project = rig.project({ Makefile: MAKEFILE });

    const away = await whileEngineIsAway(() => run(project, {}, '-- docker ps'));
    const back = await run(project, {}, '-- make test');

    expect(away.stderr).toContain('its engine does not answer');
    expect(back).toMatchObject({ code: 0, stdout: 'passed\n' });
  });

  it('a port opens after `up -d`, also if the engine has been away', async () => {
    const project = rig.project(SERVICE);
    const endedFollowers = async (): Promise<number> => {
      const { jobs } = (await rig.desk.json(['jobs'])) as { jobs: Record<string, string>[] };
      const name = `containers: ${project.split('/').at(-1)}-web-1`;
      return jobs.filter(({ command, state }) => command === name && state === 'finished').length;
    };
    await run(project, {}, '-- docker compose up -d');
    await whileEngineIsAway(async () => {
      await rig.onBuilder(`DOCKER_HOST=unix://${AWAY} docker compose stop`, rig.treeOf(project));
      await until(
        'followers have failed',
        async () => (await endedFollowers()) >= FAILED_FOLLOWERS,
      );
    });

    await run(project, {}, '-- docker compose up -d');

    await expect.poll(() => rig.fetch(PORT)).toBe('hello\n');
  });
}
