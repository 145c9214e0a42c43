/** Two Macs have a project of the same name, and use one builder. */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig, Said, SecondMac } from '../../fixtures/container-rig.ts';
import { sharedRun } from '../../fixtures/shared-run.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';

const COMPOSE = `services:
  db:
    image: ${IMAGE}
    command: httpd -f -p 80 -h /app
    stop_grace_period: 0s
    volumes: ['.:/app', 'data:/data']
    ports: ['\${PORT:-8091}:80']
volumes:
  data:
`;
const BUILT = `services:
  check:
    build: .
    network_mode: none
`;
const DOCKERFILE = `FROM ${IMAGE}\nCOPY whose /\n`;
const VOLUMES = 'docker volume ls --quiet';

type Mac = (line: string) => Promise<Said>;

export function declareTwoMacs(rig: ContainerRig): void {
  let second: SecondMac;
  beforeAll(async () => {
    second = await rig.addLaptop();
  });
  afterAll(async () => {
    await rig.removeContainers();
    await second.node.down();
  });

  /** Gives each Mac a clone of that name, whose file `whose` names the Mac. */
  function clones(name: string, compose = COMPOSE): { desk: Mac; laptop: Mac } {
    const cloneAt = (node: SecondMac['node']): Mac => {
      const cwd = rig.parts.mesh.folder(`${node.name}/${name}`);
      writeTree(cwd, { 'compose.yaml': compose, Dockerfile: DOCKERFILE, whose: node.name });
      execFileSync('git', ['init', '-q'], { cwd });
      return async (line) => {
        const { code, stdout, stderr } = await node.run(['run', '--', line], { cwd });
        return { code, stdout: stdout.toString(), stderr: stderr.toString() };
      };
    };
    return { desk: cloneAt(rig.desk), laptop: cloneAt(second.node) };
  }

  describe('with a project that compose names after its folder', () => {
    const day = sharedRun(async () => {
      const { desk, laptop } = clones('shop');
      await desk('docker compose up -d && docker compose exec -T db cp /app/whose /data');
      const onTakenPort = await laptop('docker compose up -d db');
      await laptop('PORT=8092 docker compose up -d db');
      await desk('docker compose up -d');
      const served = await rig.fetch(8092, '/whose', second.mac);
      const seen = await laptop('docker compose exec -T db cat /app/whose; docker compose down -v');
      const kept = await desk('docker exec shop-db-1 cat /data/whose');
      return { onTakenPort, served, seen, kept };
    });

    it("the laptop's `exec` runs on the laptop's files", async () => {
      expect((await day()).seen.stdout).toBe('laptop');
    });

    it("the laptop's `up -d db` opens its port at the laptop", async () => {
      expect((await day()).served).toBe('laptop');
    });

    it("the laptop is told that the desk's container has its port", async () => {
      expect((await day()).onTakenPort.stderr).toContain('shop-db-1 has the port 8091');
    });

    it("the desk keeps the plain name, and its data outlives the laptop's `down -v`", async () => {
      expect((await day()).kept.stdout).toBe('desk');
    });
  });

  it("a volume with a fixed name stops the laptop's `down -v`", async () => {
    const { desk, laptop } = clones('blog', `${COMPOSE}    name: posts\n`);
    await desk('docker compose create');

    const refused = await laptop('docker compose down -v');

    expect(refused).toMatchObject({ code: 125, stderr: expect.stringContaining('posts') });
    expect(await rig.onBuilder(VOLUMES)).toContain('posts');
  });

  it("an image with a fixed name stops the laptop's `run`", async () => {
    const { desk, laptop } = clones('news', `${BUILT}    image: team/news\n`);
    await desk('docker compose build');

    const refused = await laptop('docker compose run --rm check cat /whose');

    expect(refused).toMatchObject({ code: 125, stderr: expect.stringContaining('team/news') });
  });

  it('a volume of an earlier release stays with the desk, though the laptop comes first', async () => {
    const { desk, laptop } = clones('wiki');
    // A volume's time has whole seconds, so the pauses keep it apart from the laptop's commands.
    await desk('sleep 1; docker compose create && docker compose down; sleep 1');
    const names = join(rig.builder.home, 'workspaces/compose/names');
    for (const name of ['project.wiki', 'volume.wiki_data', 'network.wiki_default'])
      rmSync(join(names, `docker.${name}`), { force: true });

    expect(await laptop('docker compose down -v')).toMatchObject({ code: 0 });

    expect((await desk('docker compose config')).stdout).toContain('name: wiki_data');
    expect(await rig.onBuilder(VOLUMES)).toContain('wiki_data');
  });

  it("podman-compose, which runs without a view, leaves the desk's container alone", async () => {
    const { desk, laptop } = clones('mail');
    await desk('podman-compose up --no-start');

    expect((await laptop('podman-compose down')).stderr).toContain('mail-laptop_db_1');

    expect(await rig.onBuilder('podman ps --all')).toContain('mail_db_1');
  });
}
