/** Which commands go to the node that has the engine. */
import { afterEach, expect, it } from 'vitest';
import { writeTree } from '../../fixtures/temporary-folder.ts';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { ranOn } from '../../fixtures/unlike-machines.ts';

const COMPOSE = `services:
  web:
    image: ${IMAGE}
    command: httpd -f -p 80 -h /app
    stop_grace_period: 0s
    environment: [DATABASE_URL]
    volumes: ['.:/app']
    ports: ['8086:80']
`;
const FETCH = 'curl -fsS --retry 20 --retry-delay 1 --retry-all-errors localhost:8086';
const MAKEFILE = `COMPOSE ?= docker compose
test: up
\t@$(COMPOSE) exec -T web sh -c 'echo "url=$$DATABASE_URL"'
up:
\t@$(COMPOSE) up -d
lint:
\t@echo fine
`;
const WEB_APP = { 'compose.yaml': COMPOSE, 'index.html': 'served\n', Makefile: MAKEFILE };
const DATABASE_URL = 'postgres://app:word@localhost:8086/app';

export function declareRouting(rig: ContainerRig): void {
  afterEach(() => rig.removeContainers());

  /** Its node_modules has machine code of the Mac, so the builder would have to install its own. */
  function nodeProject(files: Readonly<Record<string, string>>): string {
    const project = rig.project({ 'package.json': '{}', '.gitignore': 'node_modules\n', ...files });
    writeTree(project, { 'node_modules/a/a.node': '\u007FELF\0\0' });
    return project;
  }

  function projectWithSecret(): string {
    const project = rig.project({ ...WEB_APP, '.gitignore': '.env\n' });
    writeTree(project, { '.env': `DATABASE_URL=${DATABASE_URL}\n` });
    return project;
  }

  it('`docker build` goes to the builder, and makes an image of the project', async () => {
    const project = rig.project({
      Dockerfile: `FROM ${IMAGE}\nCOPY greeting /\n`,
      greeting: 'hello\n',
    });

    ranOn('builder', await rig.bash(project, 'docker build -t greeter .'));

    expect(await rig.onBuilder('docker run --rm greeter cat /greeting')).toBe('hello\n');
  });

  it('a target that calls docker goes to the builder, and its neighbour stays', async () => {
    const project = rig.project(WEB_APP);

    expect(ranOn('builder', await rig.bash(project, 'make test'))).toContain('url=');
    ranOn('desk', await rig.bash(project, 'make lint'));
  });

  it('a target whose alternatives all call docker goes to the builder', async () => {
    const Makefile = `test:\n\t@docker start db 2>/dev/null || docker run --rm ${IMAGE} echo new\n`;

    expect(ranOn('builder', await rig.bash(rig.project({ Makefile }), 'make test'))).toBe('new\n');
  });

  it('`run --auto` sends a script that calls podman to the builder', async () => {
    const project = rig.project({
      'bin/greet': `#!/bin/sh\npodman run --rm ${IMAGE} echo hello\n`,
    });

    const ran = await rig.meshwork(project, 'run', '--auto', '--', 'bin/greet');

    expect(ran).toMatchObject({ code: 0, stdout: 'hello\n' });
  });

  it('a line that starts a service reaches its port, also when it is repeated', async () => {
    const project = rig.project(WEB_APP);
    const line = `docker compose up -d && ${FETCH}`;

    expect(ranOn('builder', await rig.bash(project, line))).toContain('served');
    expect(ranOn('builder', await rig.bash(project, line))).toContain('served');
  });

  it('an undecided .env stops `make test` with its one step, also under `--auto`', async () => {
    const ran = await rig.meshwork(projectWithSecret(), 'run', '--auto', '--', 'make', 'test');

    expect(ran.stderr).toContain('`meshwork secrets send .env`');
    expect(ran.code).toBe(125);
  });

  it('a service has the variables of a .env that was sent', async () => {
    const project = projectWithSecret();
    await rig.meshwork(project, 'secrets', 'send', '.env');

    expect(ranOn('builder', await rig.bash(project, 'make test'))).toContain(`url=${DATABASE_URL}`);
  });

  it('`docker ps` runs outside of a project', async () => {
    const ran = await rig.meshwork(rig.parts.mesh.folder('elsewhere'), 'run', '--', 'docker', 'ps');

    expect(ran).toMatchObject({ code: 0, stdout: expect.stringContaining('CONTAINER ID') });
  });

  it("a path after the image is the container's, also behind `source`", async () => {
    const project = rig.project({ 'settings.sh': 'FOLDER=/tmp\n' });
    const line = `. ./settings.sh && docker run --rm -v "$PWD":/tmp/app -w /tmp ${IMAGE} ls /tmp`;

    expect(ranOn('builder', await rig.bash(project, line))).toBe('app\n');
  });

  it('`docker ps` waits for no install', async () => {
    const project = nodeProject({ 'package-lock.json': 'broken' });

    const ran = await rig.meshwork(project, 'run', '--', 'docker', 'ps');

    expect(ran).toMatchObject({ code: 0, stderr: expect.not.stringContaining('npm ci') });
  });

  it.each([
    { what: 'a failed install', lockfile: 'package-lock.json', notice: '`npm ci` failed' },
    { what: 'a missing package manager', lockfile: 'bun.lock', notice: 'needs bun' },
    { what: 'a missing lockfile', lockfile: 'README', notice: 'no lockfile' },
  ])('$what is only a notice for `docker run`', async ({ lockfile, notice }) => {
    const project = nodeProject({ [lockfile]: 'broken' });

    const ran = await rig.meshwork(project, 'run', '--', `docker run --rm ${IMAGE} echo hello`);

    expect(ran).toMatchObject({ code: 0, stdout: 'hello\n' });
    expect(ran.stderr).toContain(notice);
  });
}
