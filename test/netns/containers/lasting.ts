/** Containers that outlive their command: their files, their ports and their end. */
import { afterEach, expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { ranOn } from '../../fixtures/unlike-machines.ts';

const COMPOSE_FILE = `services:
  web:
    image: ${IMAGE}
    command: httpd -f -p 80 -h /app
    volumes: ['.:/app']
    ports: ['8080:80']
`;

export function declareLasting(rig: ContainerRig): void {
  afterEach(() => rig.removeContainers());

  it('a service of `docker compose up -d` serves the project on the builder', async () => {
    const project = rig.project({ 'compose.yaml': COMPOSE_FILE, 'index.html': 'hello\n' });

    ranOn('builder', await rig.bash(project, 'docker compose up -d'));

    await expect
      .poll(() => rig.tryOnBuilder('curl -s 127.0.0.1:8080'))
      .toMatchObject({ stdout: 'hello\n' });
  });
}
